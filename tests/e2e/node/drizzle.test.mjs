// Drizzle on a transaction's connections. manual.test.mjs runs a transfer with it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DeadlockError, retry, RolledBackError, UsageError } from 'assent';
import { sql } from 'drizzle-orm';
import { drizzle as drizzleMysql } from 'drizzle-orm/mysql2';
import { drizzle as drizzlePg } from 'drizzle-orm/node-postgres';
import { add, assertChange, bankA, bankM, makeClient, makeGate } from './banks.mjs';
import { accountsA, accountsM } from './tables.mjs';

const ID = 63;
const banks = [bankA, bankM];
const client = makeClient();

const open = async (t, bank) => (bank === bankA ? drizzlePg : drizzleMysql)(await t.connect(bank.resource, bank.pool));

function deposit(then, order = banks, between) {
  return client.transaction(async t => {
    for (const bank of order) {
      await (await open(t, bank)).execute(add(ID, 1));
      await between?.();
    }
    return then?.(t);
  });
}

for (const [bank, accounts] of [[bankA, accountsA], [bankM, accountsM]]) {
  const increment = db => db.update(accounts).set({ balance: sql`balance + 1` }).where(sql`id = ${ID}`);

  test(`${bank.driver}: Drizzle reads the transaction's own work, and its error rolls back everything`, () =>
    assertChange(banks, ID, [0, 0], async () => {
      const work = async t => {
        const db = await open(t, bank), [row] = await db.select().from(accounts).where(sql`id = ${ID}`);
        assert.equal(row.balance, (await bank.balance(ID)) + 1);
        await db.insert(accounts).values(row);
      };
      await assert.rejects(deposit(work), error => /duplicate/i.test(error.cause.message));
    }));

  test(`${bank.driver}: Drizzle's own transaction fails before its function runs`, async () => {
    for (const options of [undefined, { isolationLevel: 'serializable' }, { accessMode: 'read write' }]) {
      const nest = async t => (await open(t, bank)).transaction(increment, options);
      await assertChange(banks, ID, [0, 0], () => assert.rejects(deposit(nest), /Failed query: (begin|s\w+ transaction)/));
    }
    const ignore = async t => assert.rejects((await open(t, bank)).transaction(increment));
    await assertChange(banks, ID, [0, 0], () => assert.rejects(deposit(ignore), RolledBackError));
  });

  test(`${bank.driver}: an unawaited query of Drizzle rolls back, and a late one is refused`, () =>
    assertChange(banks, ID, [0, 0], async () => {
      let db;
      const work = async t => void (db = await open(t, bank)).execute(bank.sleep).catch(() => {});
      await assert.rejects(deposit(work), RolledBackError);
      await assert.rejects(increment(db).execute(), error => error.cause instanceof UsageError);
    }));
}

test("retry() looks through Drizzle's wrapper", () =>
  assertChange(banks, ID, [1, 1], () => {
    const failures = [
      [bankA, "DO $$ BEGIN RAISE SQLSTATE '40001'; END $$"],
      [bankM, "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213"],
    ];
    const fail = async (t, [bank, text]) => (await open(t, bank)).execute(text);
    return retry(() => deposit(t => failures.length > 0 && fail(t, failures.pop())));
  }));

test('the victim of a deadlock across databases gets DeadlockError', () =>
  assertChange(banks, ID, [1, 1], async () => {
    const gate = makeGate();
    let arrived = 0;
    const meet = () => (++arrived === 2 ? gate.open() : gate.opened);
    const results = await Promise.allSettled([banks, [bankM, bankA]].map(order => deposit(undefined, order, meet)));
    assert.deepEqual(results.flatMap(({ reason }) => reason?.constructor ?? []), [DeadlockError]);
  }));
