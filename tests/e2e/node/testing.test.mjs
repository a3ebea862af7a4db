// assent/testing, on real databases.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import {
  DeadlockError, HazardError, HeuristicError, InDoubtError, LockedError, NotFoundError, RefusedError, retry, RolledBackError, UsageError,
} from 'assent';
import { Client } from 'assent/testing';
import { add, assertChange, bankA, bankB, bankM, connectRaw, makeClient, makeGate } from './banks.mjs';

const ID = 62;
const banks = [bankM, bankA];
const client = new Client();
const assertMoved = (amount, action) => assertChange(banks, ID, [amount, amount], action);

function deposit(then, on = client, pools = banks.map(bank => bank.pool)) {
  return on.transaction(async t => {
    const [m, a] = await Promise.all(banks.map((bank, i) => t.connect(bank.resource, pools[i])));
    await Promise.all([m.query(add(ID, 1)), a.query(add(ID, 1))]);
    await then?.({ t, m, a });
    return t.id;
  });
}

test('it commits, and knows the outcome', () =>
  assertMoved(1, async () => {
    const id = await deposit(async ({ t }) => assert.equal(await client.outcome(t.id), 'pending'));
    assert.equal(await client.outcome(id), 'committed');
    await assert.rejects(client.outcome('other'), NotFoundError);
  }));

test('an exception, an ignored error and an unawaited query roll back', () =>
  assertMoved(0, async () => {
    await assert.rejects(deposit(() => assert.fail('mishap')), /mishap/);
    await assert.rejects(deposit(({ a }) => a.query('nonsense').catch(() => {})), { name: 'RolledBackError', resource: 'bank_a' });
    await assert.rejects(deposit(({ m }) => void m.query('SELECT 1')), RolledBackError);
  }));

test('a deferred constraint fails before anything is committed', async () => {
  await bankA.pool.query('CREATE TABLE node_deferred (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)');
  const violate = ({ a }) => a.query('INSERT INTO node_deferred VALUES (1), (1)');
  await assertMoved(0, () => assert.rejects(deposit(violate), { name: 'RolledBackError', sqlstate: '23505', retryable: false }));
});

test('a commit needs no right on pg_transform', async context => {
  await bankA.admin.query('REVOKE ALL ON pg_transform FROM PUBLIC');
  context.after(() => bankA.admin.query('GRANT SELECT ON pg_transform TO PUBLIC'));
  await assertMoved(1, () => deposit(({ a }) => a.query('SAVEPOINT s; ROLLBACK TO s; RESET ALL')));
});

test('a lost connection rolls back, and is retryable', async () => {
  const kill = async ({ a }) => bankA.admin.query(bankA.kill(await bankA.value(bankA.session, a)));
  await assertMoved(0, () => assert.rejects(deposit(kill), { name: 'RolledBackError', retryable: true }));
});

test('a commit that fails after another one is heuristic', () =>
  assertChange([bankB, bankA], ID, [1, 0], async () => {
    const work = async t => {
      const a = await connectRaw(t, { ...bankA, pool: bankA.makePool() }), query = a.query.bind(a);
      await (await t.connect('bank_b', bankB.pool)).query(add(ID, 1));
      await query(add(ID, 1));
      a.query = (request, done) => query(request.text === 'COMMIT' ? 'SELECT 1 / 0' : request, done);
    };
    await assert.rejects(client.transaction(work), HeuristicError);
  }));

for (const [kind, options, retryable, outcome] of [
  [RolledBackError, {}, false, 'aborted'],
  [RolledBackError, { retryable: true }, true, 'aborted'],
  [DeadlockError, {}, true, 'aborted'],
  [InDoubtError, {}, false, 'aborted'],
  [InDoubtError, { committed: true }, false, 'committed'],
]) {
  test(`failNextCommit(${kind.name}, ${JSON.stringify(options)})`, async () => {
    client.failNextCommit(kind, options);
    await assertMoved(Number(outcome === 'committed'), async () => {
      const error = await deposit().catch(error => error);
      assert.deepEqual([error.constructor, error.retryable, await client.outcome(error.transactionId)], [kind, retryable, outcome]);
    });
    client.failNextCommit(kind, { ...options, times: 2 });
    await assertMoved(Number(retryable || outcome === 'committed'), () => (retryable ? retry(deposit) : assert.rejects(retry(deposit), kind)));
    client.clearFailures();
    await deposit();
  });
}

test('wrong arguments are refused', async () => {
  for (const args of [[Error], [RolledBackError, { times: 0 }], [RolledBackError, { committed: true }], [InDoubtError, { retryable: true }]]) {
    assert.throws(() => client.failNextCommit(...args), UsageError);
  }
  for (const options of [{ join: 'yes' }, { coordinator: 'x' }]) assert.throws(() => new Client(options), UsageError);
  await assert.rejects(client.transaction(t => t.connect('no spaces', bankA.pool)), UsageError);
  await assert.rejects(client.lock(''), UsageError);
});

test('committed commands of Redis are recorded, and remote SQL forbids the commit', async () => {
  const push = ({ t }) => t.execute('jobs', 'LPUSH', ['mail', 4711, Buffer.of(255)]);
  client.failNextCommit(DeadlockError);
  await retry(() => deposit(push));
  assert.deepEqual(client.redisCommands, [['jobs', 'LPUSH', 'mail', '4711', Buffer.of(255)]]);
  const remote = ({ t }) => assert.rejects(t.execute('bank_b', 'SELECT 1'), RefusedError);
  await assertMoved(0, () => assert.rejects(deposit(remote), RolledBackError));
});

test('locks exclude, share, wait and outlast their release while they are required', async () => {
  const [first, second] = [await client.lock('x', { shared: true }), await new Client().lock('x', { shared: true })];
  assert.ok(second.token > first.token);
  await second.release();
  await assert.rejects(client.lock('x', { signal: AbortSignal.timeout(1) }), { name: 'TimeoutError' });
  await assert.rejects(client.transaction(t => t.lock('x'), { signal: AbortSignal.timeout(1) }), { name: 'TimeoutError' });
  const waiter = client.transaction(t => t.lock('x'));
  await client.transaction(async t => {
    await t.requireLock(first);
    await first.release();
    await assert.rejects(t.lock('x', { waitMs: 0 }), LockedError);
  });
  await waiter;
  await (await client.lock('x', { waitMs: 0 })).release();
});

test('a branch that has only made a temporary object cannot commit beside a writer', async () => {
  for (const on of [client, makeClient()]) {
    for (const sql of ['CREATE TEMP TABLE z (i int); DROP TABLE z', 'CREATE TEMP TABLE z (i int) ON COMMIT DROP']) {
      const run = change => on.transaction(async t => {
        await (await t.connect('bank_a', bankA.pool)).query(sql);
        await (await t.connect('bank_b', bankB.pool)).query(change);
      });
      await assert.rejects(run(add(ID, 1)), { name: 'RolledBackError', sqlstate: '0A000' });
      await run('SELECT 1');
    }
  }
});

test('a deadlock of locks has one victim', async () => {
  const gates = [makeGate(), makeGate()];
  const cross = i =>
    client.transaction(async t => {
      await t.lock(`cross ${i}`);
      gates[i].open();
      await gates[1 - i].opened;
      await t.lock(`cross ${1 - i}`);
    });
  const results = await Promise.allSettled([cross(0), cross(1)]);
  assert.deepEqual(results.flatMap(({ reason }) => reason?.name ?? []), ['DeadlockError']);
});

test("with join, the test's rollback undoes everything", async () => {
  const joined = new Client({ join: true });
  const pools = banks.map(bank => bank.makePool(bank === bankA ? { idleTimeoutMillis: 0 } : {}, 1));
  const read = () => Promise.all(banks.map((bank, i) => bank.value(`SELECT balance FROM accounts WHERE id = ${ID}`, pools[i])));
  const send = sql => Promise.all(pools.map(pool => pool.query(sql)));
  for (const [i, bank] of banks.entries()) await assert.rejects(joined.transaction(t => t.connect(bank.resource, pools[i])), /send BEGIN/);
  await assertMoved(0, async () => {
    await send('BEGIN');
    const before = await read();
    await deposit(undefined, joined, pools);
    await assert.rejects(deposit(({ a }) => a.query('nonsense').catch(() => {}), joined, pools), RolledBackError);
    await assert.rejects(deposit(({ a }) => a.query(`SET TRANSACTION READ ONLY; ${add(ID, 1)}`), joined, pools), { code: '25006' });
    await assert.rejects(deposit(({ a }) => a.query('NOTIFY x'), joined, pools), { sqlstate: '0A000' });
    assert.deepEqual(await read(), before.map(balance => balance + 1));
    await send('ROLLBACK');
  });
  await send('BEGIN');
  await assert.rejects(deposit(({ m }) => m.query("EXECUTE IMMEDIATE 'COMMIT'"), joined, pools), HazardError);
  await send('ROLLBACK');
});

test("without join, it does not commit the test's transaction", async () => {
  for (const bank of banks) {
    const pool = bank.makePool({}, 1);
    await assertChange([bank], ID, [0], async () => {
      for (const sql of ['BEGIN', add(ID, 1)]) await pool.query(sql);
      await assert.rejects(client.transaction(t => t.connect(bank.resource, pool)), /in a transaction already|outside global/);
    });
  }
});

test('it needs no addon, and refuses to run outside of tests', async () => {
  const run = (env, options = '') => {
    const script = `new (require('assent/testing').Client)(${options}).transaction(t => t.lock('x'))`;
    return promisify(execFile)(process.execPath, ['--no-addons', '-e', script], { env });
  };
  await run({ NODE_ENV: 'test' });
  await run({}, '{ unsafeOutsideTests: true }');
  await assert.rejects(run({}), /not a test run/);
  await assert.rejects(run({ NODE_ENV: 'production', VITEST: 'true' }), /not a test run/);
});
