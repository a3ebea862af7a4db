// retry(), with the real client.
import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { attach, HazardError, HeuristicError, LockedError, outside, retry, RolledBackError, UsageError } from 'assent';
import { add, assertChange, bankA, bankM, connectRaw, makeClient, makeGate } from './banks.mjs';

const ID = 61;
const client = makeClient();
const raise = sqlstate => `DO $$ BEGIN RAISE SQLSTATE '${sqlstate}'; END $$`;
const CONFLICT = { pg: raise('40001'), mysql2: "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213" };

const transact = (bank, ...statements) =>
  client.transaction(async t => {
    const connection = await t.connect(bank.resource, bank.pool);
    for (const sql of statements) await connection.query(sql);
  });
const conflict = () => transact(bankA, add(ID, 1), CONFLICT.pg);

async function assertRuns(expected, work, error, options) {
  let runs = 0;
  const result = retry(() => work(++runs), options);
  await (error ? assert.rejects(result, error) : result);
  assert.equal(runs, expected);
}

for (const bank of [bankA, bankM]) {
  test(`${bank.driver}: only a write that may stay ends the retries outside of a transaction`, async () => {
    const pool = attach(bank.resource, bank.makePool()), write = add(ID, 1);
    const after = (...statements) => async () => {
      const connection = await (bank === bankA ? pool.connect() : pool.getConnection());
      for (const each of statements) await (typeof each === 'string' ? connection.query(each) : each(connection));
      connection.release();
      await conflict();
    };
    const check = (runs, amount, work) => assertChange([bank], ID, [amount], () => assertRuns(runs, work, { code: '40001' }, { attempts: 2 }));
    await check(2, 0, after(bank === bankA ? "SET application_name = 'x'" : 'SET @x = 1', 'BEGIN', 'SELECT 1', 'COMMIT'));
    await check(2, 0, after('BEGIN', write, 'SAVEPOINT s', write, 'ROLLBACK'));
    await check(1, 1, after('BEGIN', write, 'SAVEPOINT s', 'ROLLBACK TO s', 'COMMIT', 'ROLLBACK'));
    await check(1, 1, after(write, 'BEGIN', write, 'ROLLBACK'));
    await check(1, 1, () => client.transaction(() => outside(() => pool.query(write)).then(() => pool.query(CONFLICT[bank.driver])))
      .catch(() => conflict()));
    if (bank === bankA) return check(1, 1, after(connection => connection.query({ text: write })));
    await check(1, 1, after(connection => connection.execute(write)));
    await check(1, 1, after(async connection => (await connection.prepare(write)).execute([])));
    await check(1, 1, after('BEGIN', write, 'BEGIN', 'ROLLBACK'));
  });

  test(`${bank.driver}: a lost connection is retried`, () =>
    assertChange([bank], ID, [1], () =>
      assertRuns(2, run =>
        client.transaction(async t => {
          const connection = await t.connect(bank.resource, bank.pool);
          await connection.query(add(ID, 1));
          if (run > 1) return;
          await bank.admin.query(bank.kill(await bank.value(bank.session, connection)));
          await connection.query('SELECT 1').catch(() => {}); // It may get the server's last message, which has a code.
          await connection.query(bank.sleep);
        }))));

  test(`${bank.driver}: a server that cannot be reached is retried, but another socket's error is not`, async () => {
    const missing = `${tmpdir()}/no-server`;
    const pool = bank.makePool(bank === bankA ? { host: missing } : { socketPath: missing });
    await assertRuns(2, () => client.transaction(t => t.connect(bank.resource, pool)), { syscall: 'connect' }, { attempts: 2 });
    await assertRuns(1, () => client.transaction(() => pool.query('SELECT 1')), { syscall: 'connect' });
  });

  test(`${bank.driver}: a duplicate key is not retried`, () =>
    assertRuns(1, () => transact(bank, `INSERT INTO accounts (id, balance) VALUES (${ID}, 0)`), /duplicate/i));
}

test("a remote statement's conflict and a held lock are retried", async () => {
  const remote = () => client.transaction(t => t.execute('bank_a', CONFLICT.pg));
  await assertRuns(2, remote, { name: 'StatementError', sqlstate: '40001' }, { attempts: 2 });
  const lock = await client.lock('retry');
  await assertRuns(2, () => client.lock('retry', { waitMs: 0 }), LockedError, { attempts: 2 });
  await lock.release();
});

test('the value is passed on, and the attempts of nested loops do not multiply', async () => {
  assert.equal(await retry(() => client.transaction(() => 7)), 7);
  await assertRuns(5, conflict, { code: '40001' });
  await assertRuns(1, () => retry(conflict, { attempts: 2 }), { code: '40001' });
});

test('a run that has committed is not repeated', () =>
  assertChange([bankA], ID, [1], () => assertRuns(1, () => transact(bankA, add(ID, 1)).then(conflict), { code: '40001' })));

for (const [kind, sql] of [[HeuristicError, `${add(ID, 1)}; COMMIT`], [HazardError, `ROLLBACK; ${add(ID, 1)}`]]) {
  const escape = () => client.transaction(async t => (await connectRaw(t, bankA)).query(sql).then(conflict));

  test(`a run is not repeated after ${kind.name}, caught or not`, () =>
    assertChange([bankA], ID, [2], async () => {
      await assertRuns(1, escape, kind);
      await assertRuns(1, () => assert.rejects(escape(), kind).then(conflict), { code: '40001' });
    }));
}

test('a conflict in an AggregateError is retried, unless a hazard is beside it', async () => {
  const work = (...others) =>
    client.transaction(async t => {
      const a = await t.connect('bank_a', bankA.pool);
      await Promise.any([a.query(CONFLICT.pg), ...others.map(error => Promise.reject(error))]);
    });
  await assertRuns(2, () => work(new Error()), AggregateError, { attempts: 2 });
  await assertRuns(1, () => work(new HazardError()), AggregateError);
  await assertRuns(2, () => Promise.any([conflict(), conflict()]), AggregateError, { attempts: 2 });
});

test('a run with an open transaction is not repeated', async () => {
  const gate = makeGate();
  let open;
  await assertRuns(1, () => Promise.all([(open = client.transaction(() => gate.opened)), conflict()]), { code: '40001' });
  gate.open();
  await open;
});

test('leftover work of a replaced run cannot commit', () =>
  assertChange([bankA], ID, [0], async () => {
    const gate = makeGate();
    let leftover;
    await assertRuns(2, run => {
      if (run > 1) return;
      leftover = gate.opened.then(() => transact(bankA, add(ID, 1)));
      return conflict();
    });
    gate.open();
    await assert.rejects(leftover, UsageError);
  }));

test('a connection that a replaced run has opened can begin transactions from its callbacks', async () => {
  const bank = { ...bankA, pool: bankA.makePool({}, 1) };
  await assertRuns(2, run => transact(bank, run < 2 ? CONFLICT.pg : 'SELECT 1'));
  await new Promise(resolve => bank.pool.query('SELECT 1', () => resolve(transact(bank))));
});

test('inside an open transaction the function runs once', () => client.transaction(() => assertRuns(1, () => outside(conflict), { code: '40001' })));

test("an error from outside the run's transactions is not retried", async () => {
  await assertRuns(1, () => bankA.pool.query(CONFLICT.pg), { code: '40001' });
  await assertRuns(1, () => Promise.reject(Object.assign(new RolledBackError(), { retryable: true })), RolledBackError);
});

test('a signal stops further runs', async () => {
  const controller = new AbortController(), options = { signal: controller.signal };
  await assertRuns(1, () => conflict().finally(() => controller.abort()), { name: 'AbortError' }, options);
  await assertRuns(0, conflict, { name: 'AbortError' }, options);
});

test('wrong arguments are refused', async () => {
  await assert.rejects(retry(Promise.resolve()), UsageError);
  for (const options of [{ attempts: 0 }, { attempts: NaN }, { tries: 2 }, { signal: 1 }]) await assertRuns(0, conflict, UsageError, options);
});

// The server's own error stands in for PgBouncer's, which all have this severity and code.
test("only a pooler's lost server is retried", async () => {
  for (const [message, expected] of [['server conn crashed?', 2], ['password authentication failed', 1]]) {
    const pool = bankA.makePool();
    let runs = 0;
    pool.on('connect', ({ connection }) =>
      connection.prependListener('errorMessage', error => Object.assign(error, { severity: 'FATAL', code: '08P01', message })));
    await assert.rejects(retry(() => client.transaction(async t => {
      runs++;
      await (await t.connect(bankA.resource, pool)).query('SELECT 1 / 0');
    }), { attempts: 2 }), { message });
    assert.equal(runs, expected);
  }
});
