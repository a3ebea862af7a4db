// Named locks.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { stat } from 'node:fs/promises';
import { test } from 'node:test';
import { DeadlockError, LockedError, LockLostError, RolledBackError, UsageError } from 'assent';
import { add, assertChange, bankA, makeClient, makeGate, txadmin, until } from './banks.mjs';

const client = makeClient({ transactionTimeoutMs: 3_600_000 });

test('a handle excludes others until its release', async () => {
  const lock = await client.lock('handle'), { signal } = lock;
  await lock.check();
  await assert.rejects(client.lock('handle', { waitMs: 0 }), LockedError);
  await client.transaction(t => assert.rejects(t.lock('handle', { waitMs: 0, shared: true }), LockedError));
  const waiting = client.lock('handle', { shared: true });
  await Promise.all([lock.check(), lock.release(), lock.release()]);
  const readers = [await waiting, await client.lock('handle', { shared: true })];
  assert.ok(readers[0].token > lock.token && signal.aborted);
  await Promise.all(readers.map(reader => reader.release()));
  await assert.rejects(lock.check(), UsageError);
});

test('a lost lock aborts its signal, and forbids the commit', async () => {
  const lock = await client.lock('lost'), lost = once(lock.signal, 'abort');
  const keepAlive = setInterval(() => {}, 1000);
  const work = async t => {
    await t.requireLock(lock);
    await (await t.connect('bank_a', bankA.pool)).query(add(20, 1));
    await txadmin('unlock', 'lost', '--yes');
    await lost;
  };
  await assertChange([bankA], 20, [0], () => assert.rejects(client.transaction(work), RolledBackError)).finally(() => clearInterval(keepAlive));
  assert.ok(lock.signal.reason instanceof LockLostError);
  await assert.rejects(lock.check(), LockLostError);
  await lock.release();
});

test('a refused request for a lock forbids the commit', async () => {
  const released = await client.lock('released'), foreign = await makeClient().lock('foreign');
  await released.release();
  const calls = [t => t.lock('x', { waitMs: -1 }), t => t.lock('x'.repeat(300)), ...[released, foreign, {}].map(lock => t => t.requireLock(lock))];
  for (const call of calls) await assert.rejects(client.transaction(t => assert.rejects(call(t), UsageError)), RolledBackError);
});

test('transactions of one thread are separate owners, and their deadlock is found', async () => {
  const gates = [makeGate(), makeGate()];
  const run = i =>
    client.transaction(async t => {
      await t.lock(`cycle ${i}`);
      gates[i].open();
      await gates[1 - i].opened;
      await t.lock(`cycle ${1 - i}`);
    });
  const failures = (await Promise.allSettled([run(0), run(1)])).filter(result => result.reason);
  assert.deepEqual(failures.map(({ reason }) => reason.constructor), [DeadlockError]);
});

test("waits leave libuv's pool free, and a signal withdraws them", async () => {
  const other = makeClient({ applicationName: 'node-waiter' }), lock = await client.lock('busy');
  const controller = new AbortController(), { signal } = controller;
  const waits = Array.from({ length: 5 }, () => [other.lock('busy', { signal }), other.transaction(t => t.lock('busy'), { signal })]);
  const results = Promise.allSettled(waits.flat());
  const countWaiters = async () => (await txadmin('locks', '--json')).split('node-waiter').length - 1;
  await until(async () => (await countWaiters()) === 10);
  assert.ok((await stat('.')).isDirectory());
  controller.abort();
  assert.deepEqual((await results).map(({ reason }) => reason), Array(10).fill(signal.reason));
  await until(async () => (await countWaiters()) === 0);
  await lock.release();
});

test('close() ends waits, lets a transaction finish, and releases the locks', async () => {
  const other = makeClient(), lock = await other.lock('closing');
  const waiting = assert.rejects(other.lock('closing'), /closed/);
  let closed;
  await assertChange([bankA], 20, [1], () =>
    other.transaction(async t => {
      closed = other.close();
      await waiting;
      await assert.rejects(other.transaction(assert.fail), /closed/);
      await t.requireLock(lock);
      await (await t.connect('bank_a', bankA.pool)).query(add(20, 1));
    }),
  );
  await closed;
  assert.ok(lock.signal.aborted);
  await (await client.lock('closing')).release();
});
