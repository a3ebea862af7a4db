// Calls that are not awaited, come too late, or are cancelled.
import assert from 'node:assert/strict';
import { getEventListeners, once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { HazardError, HeuristicError, outside, UsageError } from 'assent';
import { add, assertChange, bankA, bankB, bankM, connectRaw, makeClient, makeGate, until } from './banks.mjs';

const client = makeClient({ transactionTimeoutMs: 3_600_000 });

for (const bank of [bankA, bankM]) {
  const { resource, driver } = bank;
  const pool = bank.makePool({}, 1);
  const awaitSleepers = count => until(async () => (await bank.value(bank.sleepers)) === count);

  /** Deposits 1 in this bank and in bank_b, and then does `work`. */
  function deposit(work, options) {
    return client.transaction(async t => {
      const connection = await t.connect(resource, pool);
      await connection.query(add(10, 1));
      await (await t.connect('bank_b', bankB.pool)).query(add(10, 1));
      return work(connection, t);
    }, options);
  }

  /** The second deposit shows that the row is free, and the pool fit for work. */
  function assertRollsBack(expected, work, options) {
    return assertChange([bank, bankB], 10, [1, 1], async () => {
      await assert.rejects(deposit(work, options), expected);
      await deposit(() => {});
    });
  }

  test(`${driver}: an unawaited query rolls back, whether it has succeeded or failed`, async () => {
    for (const [sql, hasCause] of [[add(10, 5), false], ['INSERT INTO accounts VALUES (1, 0)', true]]) {
      await assertRollsBack(
        error => /query\(\) was not awaited/.test(error.message) && !error.retryable && 'cause' in error === hasCause,
        async connection => {
          connection.query(sql);
          await connection.query('SELECT 1').catch(() => {});
        },
      );
    }
  });

  test(`${driver}: a query that is still running rolls back, and is cancelled`, async () => {
    await assertRollsBack({ name: 'RolledBackError', message: /still running/ }, async connection => {
      connection.query(bank.sleep);
      await awaitSleepers(1);
    });
    await awaitSleepers(0);
  });

  test(`${driver}: a failure cancels the other queries of Promise.all()`, async () => {
    const fail = () => Promise.reject(new RangeError());
    await assertRollsBack(RangeError, connection => Promise.all([connection.query(bank.sleep), awaitSleepers(1).then(fail)]));
    await awaitSleepers(0);
  });

  test(`${driver}: a query that the driver has given up cannot commit`, async () => {
    const slow = { text: bank.sleep, sql: bank.sleep, query_timeout: 1, timeout: 1 };
    await assertRollsBack({ message: /time limit/ }, async connection => {
      await assert.rejects(connection.query(slow));
      await awaitSleepers(1);
    });
    await awaitSleepers(0);
  });

  test(`${driver}: an old connection does not reach the next transaction`, async () => {
    const [old, oldT] = await deposit((...both) => both);
    await assertChange([bank], 10, [1], () =>
      deposit(async () => {
        await assert.rejects(old.query(add(10, 5)), UsageError);
        await assert.rejects(oldT.connect(resource, pool), UsageError);
        await assert.rejects(oldT.execute(resource, 'SELECT 1'), UsageError);
        assert.throws(() => oldT.export('stock'), UsageError);
      }),
    );
  });

  test(`${driver}: a stray query during the commit gives a warning, and changes nothing`, async () => {
    const warned = once(process, 'warning');
    await assertChange([bank], 10, [1], () => deposit(connection => void setImmediate(() => connection.query('ROLLBACK'))));
    assert.match((await warned)[0].message, /the transaction is over/);
  });

  test(`${driver}: the driver's other methods are refused`, () =>
    assertChange([bank], 10, [1], () =>
      deposit(connection => {
        for (const name of ['end', 'connect', ...(bank === bankM ? ['destroy', 'changeUser', 'prepare'] : ['setTypeParser'])]) {
          assert.throws(() => connection[name](), { name: 'UsageError', message: new RegExp(`^${name}\\(\\).*Use query`) });
        }
      })));

  test(`${driver}: a signal cancels a running query`, async () => {
    const controller = new AbortController(), reason = new Error('enough');
    const work = connection => Promise.all([connection.query(bank.sleep), awaitSleepers(1).then(() => controller.abort(reason))]);
    await assertRollsBack(error => error === reason, work, { signal: controller.signal });
    await awaitSleepers(0);
  });

  test(`${driver}: a signal cancels a remote statement`, async () => {
    const controller = new AbortController();
    const work = t => Promise.all([t.execute(resource, bank.sleep), awaitSleepers(1).then(() => controller.abort())]);
    await assert.rejects(client.transaction(work, { signal: controller.signal }), { name: 'AbortError' });
    await awaitSleepers(0);
  });

  test(`${driver}: a signal ends the wait for a pool, which keeps its connection`, async () => {
    await deposit(async () => {
      const controller = new AbortController();
      const work = t => Promise.all([t.connect(resource, pool), nextTurn().then(() => controller.abort())]);
      await assert.rejects(outside(() => client.transaction(work, { signal: controller.signal })), { name: 'AbortError' });
    });
    await assertChange([bank], 10, [1], () => deposit(() => {}));
  });

  test(`${driver}: a signal during the commit changes nothing`, async () => {
    const controller = new AbortController(), { signal } = controller;
    const work = () => setImmediate(() => controller.abort()) && 'value';
    await assertChange([bank, bankB], 10, [1, 1], async () => assert.equal(await deposit(work, { signal }), 'value'));
    assert.ok(signal.aborted);
    assert.deepEqual(getEventListeners(signal, 'abort'), []);
    await assert.rejects(client.transaction(assert.fail, { signal }), { name: 'AbortError' });
  });
}

test('unawaited calls on the transaction roll back, and leave no unhandled rejection', async () => {
  const unhandled = [], note = error => unhandled.push(error);
  process.on('unhandledRejection', note);
  const calls = [
    t => t.connect('bank_a', bankA.pool),
    t => t.execute('bank_a', add(10, 1)),
    t => t.execute('jobs', 'LPUSH', ['guard', 'x']),
    t => t.lock('guard'),
  ];
  for (const call of calls) {
    for (const work of [t => void call(t), async t => void (await t.connect('bank_b', bankB.pool), call(t))]) {
      await assert.rejects(client.transaction(work), { name: 'RolledBackError' });
    }
  }
  await until(() => bankA.pool.idleCount === bankA.pool.totalCount);
  await nextTurn();
  process.off('unhandledRejection', note);
  assert.deepEqual(unhandled, []);
});

test('mysql2: beginTransaction(), commit() and rollback() are refused, and forbid the commit', async () => {
  const run = (method, message) =>
    client.transaction(async t => {
      const m = await t.connect('bank_m', bankM.pool);
      await m.query(add(11, 1));
      await assert.rejects(m[method](), { name: 'UsageError', message });
    });
  for (const [method, message] of [['beginTransaction', /Use SAVEPOINT/], ['commit', /throw to roll back/], ['rollback', /throw to roll back/]]) {
    await assertChange([bankM], 11, [0], () => assert.rejects(run(method, message), { name: 'RolledBackError', message }));
  }
});

test('mysql2: `await using` leaves the connection in its transaction', () =>
  assertChange([bankM], 11, [1], () =>
    client.transaction(async t => {
      const m = await t.connect('bank_m', bankM.pool);
      await m[Symbol.asyncDispose]();
      await m.query(add(11, 1));
    })));

test("pg: a query builder's BEGIN is refused, and forbids the commit", () => assert.rejects(
  client.transaction(async t => assert.rejects((await t.connect('bank_a', bankA.pool)).query({ text: 'begin' }), /SAVEPOINT/)),
  { name: 'RolledBackError', message: /SAVEPOINT/ }));

test('a signal does not wait for the function, and does not hide a heuristic outcome', async () => {
  const controller = new AbortController();
  const work = async t => {
    await (await connectRaw(t, bankA)).query(`${add(11, 1)}; COMMIT`);
    controller.abort();
    await makeGate().opened;
  };
  // It is a hazard if the server is so slow that the abort closes the connection.
  const isHeuristic = error => (error instanceof HeuristicError || error instanceof HazardError) && error.cause === controller.signal.reason;
  await assert.rejects(client.transaction(work, { signal: controller.signal }), isHeuristic);
});

test('a signal ends the wait for a silent coordinator', async () => {
  const controller = new AbortController(), sockets = [];
  const server = createServer(socket => controller.abort(sockets.push(socket))).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const lonely = makeClient({ coordinators: `tcp://127.0.0.1:${server.address().port}`, connectTimeoutMs: 3_600_000 });
  await assert.rejects(lonely.transaction(assert.fail, { signal: controller.signal }), reason => reason === 1);
  // close() waits for the attempt to open a session, so let that succeed.
  const { hostname, port } = new URL(process.env.ASSENT_COORDINATORS);
  const forward = socket => pipeline(socket, connect(Number(port), hostname), socket, () => {});
  sockets.forEach(forward);
  server.on('connection', forward);
  await lonely.close();
  server.close();
});

test('mysql2: a cancel kills no session that it cannot recognize, as behind a load balancer', async () => {
  const controller = new AbortController(), blocker = await bankM.admin.getConnection();
  let session;
  const waiting = () => bankM.value(
    `SELECT count(*) FROM information_schema.processlist WHERE id = ${session} AND command = 'Query' AND info LIKE 'UPDATE%'`);
  await blocker.query('BEGIN');
  await blocker.query(add(10, 1));
  const work = async t => {
    const connection = await t.connect('bank_m', bankM.pool);
    session = await bankM.value(bankM.session, connection);
    await connection.query('DO RELEASE_ALL_LOCKS()');
    await Promise.all([connection.query(add(10, 1)), until(waiting).then(() => controller.abort())]);
  };
  try {
    await assert.rejects(client.transaction(work, { signal: controller.signal }), { name: 'AbortError' });
    assert.equal(await waiting(), 1);
  } finally {
    await blocker.query('ROLLBACK');
    blocker.release();
  }
});
