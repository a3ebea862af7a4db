// The begin of a branch: its modes, its cost and its failures.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { attach, HazardError, HeuristicError, retry, UsageError } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import copy from 'pg-copy-streams';
import Cursor from 'pg-cursor';
import { add, assertChange, bankA, bankB, bankM, connectRaw, makeClient } from './banks.mjs';
import { countRequests, meter } from './meter.mjs';

const ID = 93, READ = `SELECT balance FROM accounts WHERE id = ${ID}`, WRITE = add(ID, 1);
const client = makeClient(), mishap = new Error('mishap');

/** Returns a bank with one connection that libtx knows. */
async function makeKnown(bank = bankA, onConnect = meter) {
  const pool = attach(bank.resource, bank.makePool({ idleTimeoutMillis: 0 }, 1).on('connect', onConnect));
  await client.transaction(() => pool.query(add(ID, 0)));
  return { ...bank, pool };
}

const inOrmTransaction = async (pool, sql, begin = 'BEGIN') => {
  const connection = await pool.connect();
  for (const each of [begin, sql, 'COMMIT']) await connection.query(each);
  connection.release();
};

test('the requests of a transaction on one database', async () => {
  const { pool } = await makeKnown(), other = await makeKnown(bankB);
  const unused = async t => void (await t.connect('bank_b', other.pool));
  for (const [count, work, options] of [
    [2, t => t.connect('bank_a', pool)],
    [4, () => pool.query(WRITE)],
    [5, () => pool.query(WRITE), { isolation: 'serializable' }],
    [7, t => unused(t).then(() => pool.query(WRITE))],
    [6, () => inOrmTransaction(pool, WRITE)],
    [3, () => pool.query(READ)],
    [7, t => unused(t).then(() => pool.query({ name: 'read', text: READ }))],
    [4, () => pool.query('SELECT $1::int', [1]), { readOnly: true, isolation: 'repeatable read' }],
  ]) {
    assert.equal(await countRequests(() => client.transaction(work, options)), count, String(work));
  }
});

test("a first statement has the results and errors that it has in the driver's own transaction", async () => {
  const { pool } = await makeKnown();
  const describe = ({ command, rowCount, rows, fields }) => ({ command, rowCount, rows, fields });
  const observe = async (connection, query) => [
    await connection.query(query).then(result => [result].flat().map(describe), error => ({ ...error, message: error.message })),
    await connection.query('SELECT now() < clock_timestamp() AS began').then(describe, ({ code }) => code),
  ];
  for (const query of [
    "SELECT 'ä' AS text, current_query(), now() IS NULL AS no;", add(ID, 0), 'SELECT 1; SELECT 2', '', 'SHOW server_version', "SELECT ';x'",
    'SELECT nonsense', 'SELECT FROM FROM', 'nonsense', 'SELECT $1', 'SELECT 1 / 0', 'SELECT 1\0',
    { text: 'SELECT $1::int', values: [1] }, { text: 'SELECT $1::int', values: ['x'] }, { text: 'SELECT 1', values: 1 },
    { text: 'SELECT generate_series(1, 5)', rows: 2 }, { text: 'SHOW server_version', name: 'show' }, { text: 'SELECT 1', name: 'one' },
  ]) {
    const own = await pool.connect();
    await own.query('BEGIN');
    const expected = await observe(own, query);
    await own.query('ROLLBACK');
    own.release();
    await assert.rejects(client.transaction(async t => {
      assert.deepEqual(await observe(await t.connect('bank_a', pool), query), expected);
      throw mishap;
    }), mishap);
  }
});

test("a borrower's BEGIN or SAVEPOINT has one result", async () => {
  const { pool } = await makeKnown();
  for (const [open, close] of [['BEGIN', 'COMMIT'], ['SAVEPOINT s', 'RELEASE s']]) {
    for (const earlier of [[], [READ]]) {
      await client.transaction(async () => {
        const connection = await pool.connect();
        for (const sql of earlier) await connection.query(sql);
        const { command, rows } = await connection.query(open);
        assert.deepEqual({ command, rows }, { command: 'SAVEPOINT', rows: [] });
        await connection.query(close);
        connection.release();
      });
    }
  }
});

const FIRST_WRITES = [
  connection => connection.query(WRITE),
  connection => connection.query(`${WRITE}; SELECT 1`),
  connection => connection.query(`${WRITE} AND '$1' <> ''`),
  connection => connection.query(add('$1', 1), [ID]),
  connection => connection.query({ name: 'write', text: WRITE }),
  connection => connection.query({ name: 'block', text: `DO $$ BEGIN ${WRITE}; END $$` }),
  connection => connection.query(new Cursor(`${WRITE} RETURNING id`)).read(2),
  connection => connection.query(copy.to(`COPY (${WRITE} RETURNING id) TO STDOUT`)).toArray(),
];

test("a first statement is in the branch, also on the driver's own object", async () => {
  const bank = await makeKnown();
  for (const connect of [t => t.connect('bank_a', bank.pool), t => connectRaw(t, bank)]) {
    for (const write of FIRST_WRITES) {
      await assertChange([bankA], ID, [1], async () => {
        await assert.rejects(client.transaction(t => connect(t).then(write).then(() => Promise.reject(mishap))), mishap);
        await client.transaction(t => connect(t).then(write));
      });
    }
  }
});

test("a tracer may rebuild libtx's requests", async () => {
  for (const rebuild of [query => ({ ...query, text: `${query.text} /* traced */` }), ({ text, rowMode, types }) => ({ text, rowMode, types })]) {
    const { pool } = await makeKnown(bankA, raw => {
      const query = raw.query.bind(raw);
      raw.query = (first, ...rest) => query(first.text ? rebuild(first) : first, ...rest);
      meter(raw);
    });
    await assertChange([bankA], ID, [1], () => client.transaction(() => pool.query(WRITE)));
    assert.equal(await countRequests(() => client.transaction(() => pool.query(WRITE))), 4);
  }
});

/** Returns a known bank whose next BEGIN has a syntax error when it reaches the server. */
async function makeSpoiled() {
  let isArmed = false;
  const bank = await makeKnown(bankA, ({ connection: { stream } }) => {
    const write = stream.write.bind(stream);
    stream.write = (data, ...rest) => {
      if (isArmed) data.write('BEGUN', data.indexOf('BEGIN'));
      isArmed = false;
      return write(data, ...rest);
    };
  });
  isArmed = true;
  return bank;
}

test('no statement runs after its BEGIN has failed, and the transaction is rolled back', async () => {
  const { pool } = await makeSpoiled();
  await assertChange([bankA], ID, [0], () => assert.rejects(client.transaction(async () => {
    await Promise.all([WRITE, WRITE].map(sql => assert.rejects(pool.query(sql), { sqlstate: '42601' })));
    await assert.rejects(pool.query(WRITE));
  }), { name: 'RolledBackError' }));
});

test('after a failed first statement the connection stays in its pool', async () => {
  const { pool } = await makeKnown(), session = await bankA.value(bankA.session, pool);
  await assert.rejects(client.transaction(async () => {
    const connection = await pool.connect();
    await assert.rejects(connection.query('SELECT 1 / 0'));
    await assert.rejects(connection.query({ name: 'late', text: 'SHOW server_version' }), { code: '25P02' });
  }), { name: 'RolledBackError' });
  assert.equal(await bankA.value(bankA.session, pool), session);
  assert.equal((await pool.query({ name: 'late', text: 'SHOW server_version' })).rows.length, 1);
});

test("on the driver's own object, the commit waits for earlier statements, and later ones are refused", async () => {
  const bank = await makeKnown();
  let late;
  await assertChange([bankA], ID, [2], () => client.transaction(async t => {
    const raw = await connectRaw(t, bank);
    raw.query(WRITE, () => {});
    raw.query(WRITE, () => raw.connection.once('dataRow', () => (late = assert.rejects(raw.query(`ROLLBACK; ${WRITE}`), UsageError))));
  }));
  await (late ?? assert.fail('the commit has sent no question'));
});

test("an end on the driver's own object is never reported as a rollback", async () => {
  for (const [statements, error] of [[[WRITE, 'COMMIT'], HeuristicError], [[READ, 'ROLLBACK', WRITE], HazardError]]) {
    const bank = await makeKnown();
    await assertChange([bankA], ID, [1], () => assert.rejects(client.transaction(async t => {
      const raw = await connectRaw(t, bank);
      for (const sql of statements) await raw.query(sql);
    }), error));
  }
});

for (const bank of [bankA, bankM]) {
  test(`${bank.driver}: a connection that was lost while idle allows a retry, whatever comes first`, async () => {
    const pool = attach(bank.resource, bank.makePool({}, 1)), setting = bank === bankA ? 'SET LOCAL lock_timeout = 0' : 'SET @a = 1';
    for (const [first, options] of [[READ], [add(ID, 0)], [setting], ['SAVEPOINT s'], [READ, { isolation: 'serializable' }], [READ, { readOnly: true }]]) {
      let stream, runs = 0;
      pool.once('acquire', raw => ({ stream } = raw.connection ?? raw));
      const session = await client.transaction(() => bank.value(bank.session, pool));
      stream.write = () => void bank.admin.query(bank.kill(session)); // End the session only now, so that the pool cannot notice first.
      await retry(() => client.transaction(() => (runs++, pool.query(first)), options));
      assert.equal(runs, 2, first);
    }
  });

  test(`${bank.driver}: the modes of a branch without statements end with it`, async () => {
    const pool = bank.makePool({}, 1), options = { isolation: bank === bankA ? 'serializable' : 'read committed', readOnly: true };
    for (let round = 0; round < 3; round++) {
      await client.transaction(t => t.connect(bank.resource, pool), options);
      await pool.query('BEGIN');
      const before = await bank.value(READ, pool);
      await bank.admin.query(WRITE);
      assert.equal((await bank.value(READ, pool)) - before, bank === bankA ? 1 : 0);
      await pool.query(WRITE);
      await pool.query('ROLLBACK');
    }
  });
}

for (const [kind, each] of Object.entries({ real: client, testing: new TestingClient() })) {
  for (const bank of [bankA, bankM]) {
    test(`${kind}, ${bank.driver}: readOnly refuses writes, and ends with its transaction`, () =>
      assertChange([bank], ID, [1], async () => {
        const pool = attach(bank.resource, bank.makePool({}, 1)), options = { readOnly: true, isolation: 'repeatable read' };
        const refuse = () => assert.rejects(each.transaction(() => pool.query(WRITE), options), bank === bankA ? { code: '25006' } : { errno: 1792 });
        await refuse();
        for (let round = 0; round < 3; round++) await each.transaction(() => pool.query(READ), options);
        await refuse();
        await each.transaction(() => pool.query(READ), options);
        await each.transaction(() => pool.query(WRITE));
      }));
  }
}

test("the modes hold on a known connection, and readOnly admits an ORM's READ ONLY but no agent", async () => {
  const { pool } = await makeKnown();
  const MODES = "SELECT current_setting('transaction_isolation') AS level, current_setting('transaction_read_only') AS only";
  for (const first of ['SELECT 1', 'SET LOCAL lock_timeout = 0']) {
    await client.transaction(async () => {
      await pool.query(first);
      assert.deepEqual((await pool.query(MODES)).rows, [{ level: 'serializable', only: 'on' }]);
      await inOrmTransaction(pool, READ, 'BEGIN READ ONLY');
    }, { isolation: 'serializable', readOnly: true });
  }
  await assert.rejects(client.transaction(t => t.execute('jobs', 'LPUSH', ['begin', 'x']), { readOnly: true }), /UsageError.*readOnly/);
});
