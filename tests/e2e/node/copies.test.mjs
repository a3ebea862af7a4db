// Two copies of the package in one process.
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { attach, DeadlockError, outside, retry, RolledBackError, UsageError } from 'assent';
import { add, assertChange, bankA, bankM, makeClient, makeGate } from './banks.mjs';

const ID = 65;
const require = createRequire(import.meta.url);
const client = makeClient();
const mishap = new Error('mishap');

function loadCopy(version) {
  const folder = mkdtempSync(`${tmpdir()}/copy-`);
  cpSync('build/node', `${folder}/build/node`, { recursive: true });
  writeFileSync(`${folder}/package.json`, JSON.stringify({ version }));
  return require(`${folder}/build/node`);
}

const twin = loadCopy(require('assent/package.json').version), stranger = loadCopy('99.0.0');

for (const bank of [bankA, bankM]) {
  const check = (name, amount, action) => test(`${bank.driver}: ${name}`, () => assertChange([bank], ID, [amount], action));

  check("a copy's pool and hooks take part in the transaction", 1, async () => {
    const pool = twin.attach(bank.resource, bank.makePool());
    let hooks = 0;
    const work = () => pool.query(add(ID, 1)).then(() => twin.afterCommit(() => hooks++));
    await assert.rejects(client.transaction(() => work().then(() => Promise.reject(mishap))), mishap);
    await client.transaction(work);
    assert.equal(hooks, 1);
  });

  check('both copies may attach one pool, as after a reload', 2, async () => {
    const pool = twin.attach(bank.resource, attach(bank.resource, bank.makePool({}, 1))), other = new twin.Client();
    for (const each of [client, other]) await each.transaction(t => t.connect(bank.resource, pool).then(() => pool.query(add(ID, 1))));
    await other.close();
  });

  check('another version refuses to work in the transaction, but works beside it', 2, async () => {
    const pool = stranger.attach(bank.resource, bank.makePool()), deposit = async () => pool.query(add(ID, 1));
    const refusal = { name: 'UsageError', message: /assent 99\.0\.0 in a transaction or retry\(\) of assent \d.*npm ls/ };
    await assert.rejects(client.transaction(deposit), refusal);
    await assert.rejects(retry(deposit), refusal);
    await client.transaction(() => outside(deposit));
    await deposit();
  });
}

test("a copy's retry() sees the other one's transactions and writes", async () => {
  const pool = attach('bank_a', bankA.makePool());
  const conflict = () => client.transaction(() => pool.query("DO $$ BEGIN RAISE SQLSTATE '40001'; END $$"));
  for (const [expected, before] of [[2, async () => {}], [1, () => client.transaction(() => {})], [1, () => pool.query(add(ID, 1))]]) {
    let runs = 0;
    await assert.rejects(twin.retry(() => (runs++, before().then(conflict)), { attempts: 2 }), { code: '40001' });
    assert.equal(runs, expected);
  }
});

test('another version can leave a transaction, and begin its own after that one has ended', async () => {
  const pool = stranger.attach('bank_a', bankA.makePool()), other = new stranger.Client(), ended = makeGate();
  const deposit = async () => pool.query(add(ID, 1));
  await assertChange([bankA], ID, [3], async () => {
    const [late] = await client.transaction(async () => {
      await assert.rejects(other.transaction(deposit), UsageError);
      await stranger.outside(deposit);
      return [ended.opened.then(async () => {
        await assert.rejects(deposit(), UsageError);
        await (await other.lock('late')).release();
        await other.transaction(deposit);
        await stranger.retry(() => other.transaction(deposit));
      })];
    });
    ended.open();
    await late;
  }).finally(() => other.close());
});

test("a copy's errors are instances of the same classes", () => {
  class Mine extends RolledBackError {}
  const error = new stranger.DeadlockError();
  assert.deepEqual([DeadlockError, RolledBackError, UsageError, Mine].map(kind => error instanceof kind), [true, true, false, false]);
  assert.deepEqual([new Mine() instanceof Mine, new Mine() instanceof twin.AssentError, null instanceof UsageError], [true, true, false]);
});
