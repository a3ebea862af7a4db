// Commits, rollbacks, errors, remote statements and pools.
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { AssentError, Client, DeadlockError, NotFoundError, RolledBackError, StatementError, UsageError } from 'assent';
import { add, assertChange, bankA, bankB, bankM, makeClient, makeGate, txadmin, until } from './banks.mjs';

const client = makeClient();

function transfer(poolA, poolM, options) {
  return client.transaction(async t => {
    const [a, m] = await Promise.all([t.connect('bank_a', poolA), t.connect('bank_m', poolM)]);
    await Promise.all([a.query(add(1, -10)), m.query(add(1, 10))]);
    return t.id;
  }, options);
}

const assertTransfer = (...pools) => assertChange([bankA, bankM], 1, [-10, 10], () => transfer(...pools));

test('a transfer commits, and its outcome can be looked up', async () => {
  await assertTransfer(bankA.pool, bankM.pool);
  const [a, m] = await Promise.all([bankA.balance(1), bankM.balance(1)]);
  const id = await transfer(bankA.pool, bankM.pool, { wait: false, name: 'ü'.repeat(200) });
  assert.match(await client.outcome(id), /^(committed|forgotten)$/);
  await until(async () => (await bankA.balance(1)) === a - 10 && (await bankM.balance(1)) === m + 10);
  await assert.rejects(client.outcome('nonsense'), UsageError);
});

test("mysql2's callback pool works too", () => assertTransfer(bankA.pool, bankM.pool.pool));

test('an exception rolls back, and is passed on', () =>
  assertChange([bankA, bankM], 1, [0, 0], async () => {
    const mishap = new Error('mishap');
    const work = async t => {
      for (const bank of [bankA, bankM]) await (await t.connect(bank.resource, bank.pool)).query(add(1, 1));
      throw mishap;
    };
    await assert.rejects(client.transaction(work), error => error === mishap);
  }));

test('an error has its class and its cause', async () => {
  let id;
  const ignoreFailure = async t => {
    id = t.id;
    await (await t.connect('bank_a', bankA.pool)).query('SELECT 1/0').catch(() => {});
  };
  await assert.rejects(client.transaction(ignoreFailure), error => {
    assert.ok(error instanceof RolledBackError && error instanceof AssentError);
    assert.deepEqual({ ...error }, { code: -11, retryable: false, resource: 'bank_a', sqlstate: '25P02', transactionId: id });
    assert.match(error.stack, /RolledBackError/);
    return true;
  });
  const execute = (...statement) => client.transaction(t => t.execute(...statement));
  await assert.rejects(execute('bank_m', 'INSERT INTO accounts VALUES (1, 0)'), { name: 'StatementError', number: 1062 });
  await assert.rejects(execute('bank_a', "SELECT 'x'::int"), StatementError);
  await assert.rejects(execute('nowhere', 'SELECT 1'), NotFoundError);
});

test('the victim of a deadlock gets DeadlockError, even through a wrapper, and txadmin shows its name', async () => {
  const gates = [makeGate(), makeGate()];
  const run = (i, first, second) =>
    client.transaction(async t => {
      await (await t.connect(first.resource, first.pool)).query(add(2, 1));
      gates[i].open();
      await gates[1 - i].opened;
      const connection = await t.connect(second.resource, second.pool);
      await connection.query(add(2, 1)).catch(cause => Promise.reject(new Error('wrapped', { cause })));
    }, { name: 'checkout 4711' });
  await assertChange([bankA, bankB], 2, [1, 1], async () => {
    const { reason } = (await Promise.allSettled([run(0, bankA, bankB), run(1, bankB, bankA)])).find(r => r.reason);
    assert.ok(reason instanceof DeadlockError && reason.retryable);
    assert.equal(reason.cause.cause.cause.code, '57014');
  });
  await until(async () => (await txadmin('deadlocks', '--json')).includes('checkout 4711'));
});

test('remote statements take typed parameters', () =>
  client.transaction(async t => {
    const bytes = Buffer.from([0, 255, 1]), date = new Date('2026-01-02T03:04:05.678Z');
    const sql = 'SELECT $1::bytea b, $2::int8 n, extract(epoch FROM $3::timestamptz) d, $4::bool f, $5::text z, $6::text s, $7::text e';
    assert.deepEqual((await t.execute('bank_a', sql, [bytes, 2n ** 63n - 1n, date, true, null, 'ü\ufffd', ''])).rows, [
      { b: '\\x00ff01', n: '9223372036854775807', d: '1767323045.678000', f: 't', z: null, s: 'ü\ufffd', e: '' },
    ]);
    const { rows, columns } = await t.execute('bank_m', 'SELECT ? b, ? + 1 n, ? + 0.2 = 0.3 x, ? f', [bytes, 2n ** 60n, 0.1, 1e-300]);
    assert.deepEqual(rows, [{ b: bytes, n: '1152921504606846977', x: '1', f: '1e-300' }]);
    assert.deepEqual(columns, ['b', 'n', 'x', 'f']);
    assert.equal((await t.execute('bank_m', add(3, '?'), [1])).affected, 1);
  }));

test('remote statements refuse other parameters', async () => {
  for (const wrong of [[undefined], [{}], [new Date(NaN)], ['a\0b'], 'text']) {
    await assert.rejects(client.transaction(t => t.execute('bank_a', 'SELECT $1::text', wrong)), UsageError);
  }
  await assert.rejects(client.transaction(t => t.execute('bank_a', 'SELECT 1\0; SELECT 2')), UsageError);
});

test('Redis gets its bytes at the commit', async () => {
  const bytes = Buffer.from([0, 255, 13, 10]);
  await client.transaction(async t => {
    await (await t.connect('bank_a', bankA.pool)).query(add(3, 1));
    await t.execute('jobs', 'SET', ['node:bytes', bytes]);
  });
  const socket = connect(Number(process.env.STAGE_JOBS_PORT), '127.0.0.1').end('GET node:bytes\r\n');
  assert.deepEqual(await buffer(socket), Buffer.concat([Buffer.from('$4\r\n'), bytes, Buffer.from('\r\n')]));
});

test('a context that never reaches its service rolls back', () =>
  assert.rejects(client.transaction(t => assert.match(t.export('stock'), /^\S+$/)), RolledBackError));

test('wrong options are refused', async () => {
  for (const options of [{ insecure: 'false' }, { commitTimeoutMs: 0.5 }, { coordinator: 'x' }, { coordinators: 'x' }, 'tcp://x']) {
    assert.throws(() => new Client(options), UsageError);
  }
  await assert.rejects(client.transaction('name'), UsageError);
  await assert.rejects(client.transaction(() => {}, { signal: new AbortController() }), UsageError);
  await assert.rejects(client.transaction(t => t.connect('bank_a', {})), UsageError);
  await assert.rejects(client.transaction(t => t.connect('no name', bankA.pool)), UsageError);
});

test("the pools' options do not change libtx's SQL or values", async () => {
  const poolA = bankA.makePool({ types: { getTypeParser: () => () => 42 }, binary: true });
  const queryFormat = sql => (sql.startsWith('UPDATE') ? sql : 'nonsense');
  for (const options of [
    { typeCast: () => 42, nestTables: true, namedPlaceholders: true },
    { typeCast: false, rowsAsArray: true, multipleStatements: true, queryFormat },
    { resetOnRelease: true },
  ]) {
    const poolM = bankM.makePool(options, 1);
    for (let round = 0; round < 2; round++) {
      await assertTransfer(poolA, poolM);
      await assertChange([bankM], 1, [1], () => client.transaction(async t => (await t.connect('bank_m', poolM)).query(add(1, 1))));
    }
  }
});

for (const bank of [bankA, bankM]) {
  const { resource, driver } = bank;
  const deposit = pool => client.transaction(async t => (await t.connect(resource, pool)).query(add(4, 1)));

  test(`${driver}: a resource has one connection, which release() does not return`, async () => {
    const pool = bank.makePool({}, 1);
    let borrowed, isBorrowed = false;
    await client.transaction(async t => {
      const [first, second] = await Promise.all([t.connect(resource, pool), t.connect(resource, pool)]);
      assert.equal(first, second);
      first.release();
      borrowed = pool.query('SELECT 1').then(() => (isBorrowed = true));
      await first.query('SELECT 1');
      await first.query('SELECT 2');
      assert.equal(isBorrowed, false);
    });
    await borrowed;
  });

  test(`${driver}: a connection that breaks while it is idle rolls back, and leaves the pool`, async () => {
    const pool = bank.makePool({}, 1), broken = makeGate();
    pool.once('acquire', raw => raw.once('error', broken.open));
    const work = async t => {
      const connection = await t.connect(resource, pool);
      await connection.query(add(4, 1));
      await bank.admin.query(bank.kill(await bank.value(bank.session, connection)));
      await broken.opened;
    };
    await assert.rejects(client.transaction(work), { name: 'RolledBackError', retryable: true, resource });
    await assertChange([bank], 4, [1], () => deposit(pool));
  });

  test(`${driver}: a pool's broken connection gives a retryable error`, async () => {
    const pool = bank.makePool({}, 1);
    pool.once('acquire', raw => (raw.stream ?? raw.connection.stream).destroy());
    await assert.rejects(deposit(pool), { retryable: true });
    await assertChange([bank], 4, [1], () => deposit(pool));
  });

  test(`${driver}: work that somebody left in a pool's connection is never committed`, async () => {
    const pool = bank.makePool({}, 1);
    await assertChange([bank], 4, [1], async () => {
      await pool.query('BEGIN');
      await pool.query(add(4, 100));
      await assert.rejects(deposit(pool), AssentError);
      await deposit(pool);
    });
  });
}
