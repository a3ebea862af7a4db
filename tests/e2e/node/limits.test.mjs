// Time limits, silent databases, and connections that must leave their pools.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Client as TestingClient } from 'assent/testing';
import { outside } from 'assent';
import { add, assertChange, bankA, bankM, connectRaw, makeClient, makeGate, until } from './banks.mjs';

const ID = 65, HOUR_MS = 3_600_000;
const PATIENT = { transactionTimeoutMs: HOUR_MS, commitTimeoutMs: HOUR_MS };
const banks = [bankA, bankM];
const deposit = (client, { resource }, pool) => client.transaction(async t => (await t.connect(resource, pool)).query(add(ID, 1)));

for (const [kind, make] of Object.entries({ real: makeClient, testing: options => new TestingClient(options) })) {
  const client = make(PATIENT);

  test(`${kind}: the time limit frees the rows while the function waits`, () =>
    assertChange(banks, ID, [1, 1], async () => {
      let error, hasWritten = false;
      const work = async t => {
        for (const { resource, pool } of banks) await (await t.connect(resource, pool)).query(add(ID, 5));
        hasWritten = true;
        await makeGate().opened;
      };
      for (let ms = 500; !hasWritten; ms *= 2) error = await make({ transactionTimeoutMs: ms }).transaction(work).catch(error => error);
      assert.match(String(error), /^RolledBackError.*transactionTimeoutMs/);
      assert.equal(error.retryable, false);
      for (const bank of banks) await deposit(client, bank, bank.pool);
    }));

  test(`${kind}: a function that blocks beyond the time limit cannot commit`, async () => {
    const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150);
    await assert.rejects(make({ transactionTimeoutMs: 100 }).transaction(block), /RolledBackError.*timeout/i);
  });

  test(`${kind}: an abort does not wait for silent databases`, () =>
    assertChange(banks, ID, [1, 1], async () => {
      const controller = new AbortController();
      const work = async t => {
        for (const bank of banks) {
          const raw = await connectRaw(t, bank);
          await (await t.connect(bank.resource, bank.pool)).query(add(ID, 5));
          (raw.stream ?? raw.connection.stream).pause();
        }
        controller.abort();
      };
      await assert.rejects(client.transaction(work, { signal: controller.signal }), { name: 'AbortError' });
      for (const bank of banks) await deposit(client, bank, bank.pool);
    }));

  for (const bank of banks) {
    test(`${kind}, ${bank.driver}: a connection that is read-only or in a transaction leaves its pool`, async () => {
      const pool = bank.makePool({}, 1);
      const readOnly = bank === bankA ? 'SET default_transaction_read_only = on' : 'SET SESSION TRANSACTION READ ONLY';
      for (const statements of [[readOnly], ['BEGIN', add(ID, 5)], ['BEGIN', 'nonsense']]) {
        const connection = await (bank === bankA ? pool.connect() : pool.getConnection());
        for (const sql of statements) await connection.query(sql).catch(() => {});
        connection.release();
        await assertChange([bank], ID, [1], () => assert.rejects(deposit(client, bank, pool)).then(() => deposit(client, bank, pool)));
      }
    });
  }
}

test('mysql2: an abort stops a wait for a row after resetOnRelease', async () => {
  const client = makeClient(PATIENT), pool = bankM.makePool({ resetOnRelease: true }, 1), controller = new AbortController();
  const sql = `SET STATEMENT innodb_lock_wait_timeout = 3600 FOR ${add(ID, 1)}`;
  const countWaiters = () => bankM.value(`SELECT count(*) FROM information_schema.processlist WHERE info = '${sql}'`);
  const work = async t => Promise.all([(await t.connect('bank_m', pool)).query(sql), until(countWaiters).then(() => controller.abort())]);
  await deposit(client, bankM, pool);
  await client.transaction(async blocker => {
    await (await blocker.connect('bank_m', bankM.pool)).query(add(ID, 1));
    await assert.rejects(outside(() => client.transaction(work, { signal: controller.signal })), { name: 'AbortError' });
    await until(async () => (await countWaiters()) === 0);
  });
});

for (const [name, wait] of Object.entries({ lock: t => t.lock('free'), statement: t => t.execute('bank_a', 'SELECT 1') })) {
  test(`the time limit blames silent coordinators after a ${name}`, async () => {
    const client = makeClient({ transactionTimeoutMs: 1000, sessionTimeoutMs: 120_000 }), pid = Number(process.env.STAGE_COORDINATOR_PID);
    await (await client.lock('opens the session')).release();
    process.kill(pid, 'SIGSTOP');
    try {
      await until(() => readFileSync(`/proc/${pid}/status`, 'utf8').includes('(stopped)'));
      const error = await client.transaction(t => wait(t).catch(() => makeGate().opened)).catch(error => error);
      assert.match(String(error), /^RolledBackError.*more than 1000 ms.*the coordinators do not answer/);
      assert.doesNotMatch(String(error), /shorten/i);
      assert.equal(error.retryable, false);
    } finally {
      process.kill(pid, 'SIGCONT');
    }
  });
}

test('a lasting lock that times out blames silent coordinators', async () => {
  const client = makeClient({ transactionTimeoutMs: 1000, sessionTimeoutMs: 120_000 }), pid = Number(process.env.STAGE_COORDINATOR_PID);
  await (await client.lock('opens the session')).release();
  process.kill(pid, 'SIGSTOP');
  try {
    await until(() => readFileSync(`/proc/${pid}/status`, 'utf8').includes('(stopped)'));
    await assert.rejects(client.transaction(() => client.lock('free')), /the coordinators do not answer/);
  } finally {
    process.kill(pid, 'SIGCONT');
  }
});

test("mysql2: libtx's columns keep their names, because the driver compiles a parser for each new one", async () => {
  const client = makeClient(), pool = bankM.makePool({}, 1), names = new Set();
  const [[raw]] = await Promise.all([once(pool, 'acquire'), deposit(client, bankM, pool)]), query = raw.query.bind(raw);
  raw.query = (...request) => query(...request).on('fields', fields => fields?.forEach(({ name }) => names.add(name)));
  // A writer's requests have no result, but those for any other branch have.
  for (let round = 0; round < 3; round++) await client.transaction(async t => (await t.connect(bankM.resource, pool)).query('DO 0'));
  assert.equal(names.size, 1);
});
