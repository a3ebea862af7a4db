// Named locks.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { stat } from 'node:fs/promises';
import { test } from 'node:test';
import { DeadlockError, LockedError, LockLostError, outside, retry, RolledBackError, UnreachableError, UsageError } from 'assent';
import { Client as TestingClient } from 'assent/testing';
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
      await assert.rejects(outside(() => other.transaction(assert.fail)), /closed/);
      await t.requireLock(lock);
      await (await t.connect('bank_a', bankA.pool)).query(add(20, 1));
    }),
  );
  await closed;
  assert.ok(lock.signal.aborted);
  await (await client.lock('closing')).release();
});

for (const [kind, on] of Object.entries({ real: client, testing: new TestingClient() })) {
  const stranger = kind === 'real' ? makeClient() : new TestingClient();
  const isFree = name => stranger.lock(name, { waitMs: 0 }).then(lock => lock.release().then(() => true), () => false);
  const pass = async (name, options) => (await on.lock(name, options)).release();

  test(`${kind}: a lock may outlive the transaction in which it was taken`, async () => {
    const lock = await on.transaction(() => pass('kept').then(() => on.lock('kept')));
    await lock.check();
    await on.transaction(t => t.requireLock(lock));
    assert.equal(await isFree('kept'), false);
    await lock.release();
    await until(() => isFree('kept'));
  });

  test(`${kind}: a transaction's own work never waits for the lock that it keeps`, async () => {
    await on.transaction(async t => {
      await pass('own');
      await pass('own', { shared: true });
      await outside(() => pass('own'));
      await outside(() => on.transaction(inner => inner.lock('own').then(() => inner.lock('own'))));
      await t.lock('own');
    });
    await until(() => isFree('own'));
  });

  test(`${kind}: a background task waits for the transaction's own lock`, async () => {
    const [background] = await on.transaction(async t => {
      await t.lock('taken');
      await assert.rejects(pass('taken', { waitMs: 50 }), LockedError);
      return [pass('taken')];
    });
    await background;
    await until(() => isFree('taken'));
  });

  test(`${kind}: a transaction keeps the lock of another client too`, async () => {
    await on.transaction(async () => {
      await (await stranger.lock('second client')).release();
      await assert.rejects(pass('second client', { waitMs: 0 }), LockedError);
    });
    await pass('second client');
  });

  test(`${kind}: a shared lock becomes exclusive once its readers have released it`, async () => {
    const inside = () => outside(() => on.transaction(inner => pass('read', { shared: true }).then(() => inner.lock('read', { waitMs: 60_000 }))));
    for (const upgrade of [() => pass('read'), t => t.lock('read'), () => inside().then(() => pass('read'))]) {
      await on.transaction(async t => {
        const reader = await on.lock('read', { shared: true });
        await assert.rejects(on.lock('read', { waitMs: 0 }), LockedError);
        await Promise.all([upgrade(t), reader.release()]);
        await assert.rejects(stranger.lock('read', { shared: true, waitMs: 0 }), LockedError);
      });
      await until(() => isFree('read'));
    }
  });

  test(`${kind}: an inner transaction keeps the outer one's lock until its own end`, () => on.transaction(async () => {
    await pass('lent');
    const taken = makeGate(), mayEnd = makeGate();
    const inner = outside(() => on.transaction(() => pass('lent').then(taken.open).then(() => mayEnd.opened)));
    await taken.opened;
    await assert.rejects(pass('lent', { waitMs: 0 }), LockedError).finally(mayEnd.open);
    await inner;
    await pass('lent');
  }));

  test(`${kind}: a transaction that outlives the one whose lock it has used rolls back`, async () => {
    for (const take of [() => pass('deposit'), t => t.lock('deposit')]) {
      const hasRead = makeGate();
      const deposit = async (t, lock, onRead) => {
        await lock(t);
        const a = await t.connect('bank_a', bankA.pool), balance = await bankA.value('SELECT balance FROM accounts WHERE id = 20', a);
        onRead?.();
        await a.query(`UPDATE accounts SET balance = ${Number(balance) + 1} WHERE id = 20`);
      };
      await assertChange([bankA], 20, [1], async () => {
        const [background] = await on.transaction(async t => {
          await deposit(t, () => pass('deposit'));
          const started = outside(() => on.transaction(inner => deposit(inner, take, hasRead.open)));
          await hasRead.opened;
          return [assert.rejects(started, { name: 'RolledBackError', retryable: true })];
        });
        await background;
      });
    }
  });

  test(`${kind}: a wait for a turn has the limit and the signal of any wait, and survives the transaction`, async () => {
    const [first, waiting] = await on.transaction(async () => {
      const readers = await Promise.all([1, 2].map(() => on.lock('readers', { shared: true })));
      await Promise.all(readers.map(reader => reader.release()));
      const lock = await on.lock('turn');
      await assert.rejects(on.lock('turn', { waitMs: 0 }), LockedError);
      await assert.rejects(on.lock('turn', { signal: AbortSignal.timeout(1) }), { name: 'TimeoutError' });
      return [lock, on.lock('turn')];
    });
    await first.release();
    assert.ok((await waiting).token > first.token);
    await (await waiting).release();
  });

  test(`${kind}: two transactions that keep locks in opposite order both commit under retry()`, async () => {
    const gates = [makeGate(), makeGate()], errors = [];
    const run = i => retry(() => on.transaction(async () => {
      await pass(`order ${i}`);
      gates[i].open();
      await gates[1 - i].opened;
      await pass(`order ${1 - i}`).catch(error => Promise.reject(errors[errors.push(error) - 1]));
    }));
    await Promise.all([run(0), run(1)]);
    assert.ok(errors[0] instanceof DeadlockError);
  });
}

test("an aborted wait does not end the same transaction's other waits", async () => {
  const other = makeClient({ applicationName: 'node-sibling' }), locks = await Promise.all(['one', 'two'].map(name => client.lock(name)));
  const countWaiters = async () => (await txadmin('locks', '--json')).split('node-sibling').length - 1;
  await other.transaction(async () => {
    const controller = new AbortController(), aborted = assert.rejects(other.lock('one', { signal: controller.signal }));
    const waiting = other.lock('two');
    await until(async () => (await countWaiters()) === 2);
    controller.abort();
    await aborted;
    await until(async () => !(await txadmin('locks', 'one', '--json')).includes('node-sibling'));
    await Promise.all(locks.map(lock => lock.release()));
    await (await waiting).release();
  });
});

test('the loss of a kept lock forbids the commit, and the timeout ends a wait. Both are temporary', async () => {
  await assertChange([bankA], 20, [0], () => assert.rejects(client.transaction(async t => {
    const lock = await client.lock('broken');
    await (await t.connect('bank_a', bankA.pool)).query(add(20, 1));
    await lock.release();
    await txadmin('unlock', 'broken', '--yes');
  }), { name: 'RolledBackError', retryable: true }));
  const hasty = makeClient({ transactionTimeoutMs: 200 }), lock = await client.lock('slow');
  await assert.rejects(hasty.transaction(() => hasty.lock('slow')), { retryable: true });
  await lock.release();
});

test('a function that awaits its own lock fails for good at the timeout', () => {
  const hasty = makeClient({ transactionTimeoutMs: 1000 });
  return assert.rejects(hasty.transaction(t => t.lock('self').then(() => hasty.lock('self'))), { retryable: false, message: /t\.lock\(\)/ });
});

test('a kept lock that is only unconfirmed allows the commit', ({ mock }) =>
  assertChange([bankA], 20, [1], () => client.transaction(async t => {
    const lock = await client.lock('unconfirmed');
    mock.method(Object.getPrototypeOf(lock), 'check', () => Promise.reject(new UnreachableError('no coordinator answers')));
    await (await t.connect('bank_a', bankA.pool)).query(add(20, 1));
    await lock.release();
  })));
