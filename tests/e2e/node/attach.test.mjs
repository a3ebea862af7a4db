// Attached pools, used as an ORM uses them.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterCommit, attach, InDoubtError, outside, retry, RolledBackError, UsageError } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import { add, assertChange, bankA, bankB, bankM, makeClient, makeGate, until } from './banks.mjs';

const ID = 71;
const READ = `SELECT balance FROM accounts WHERE id = ${ID}`;
const client = makeClient();
const mishap = new Error('mishap');
const fail = () => Promise.reject(mishap);
const rolledBack = message => ({ name: 'RolledBackError', message });

test('attach() returns its argument, and refuses what it does not know', () => {
  const pool = bankM.makePool();
  assert.equal(attach('bank_m', attach('bank_m', pool)), pool);
  for (const same of [pool, pool.pool]) assert.throws(() => attach('bank_a', same), /as bank_m already/);
  for (const other of [{}, undefined, 'pool']) assert.throws(() => attach('bank_a', other), UsageError);
});

for (const bank of [bankA, bankM]) {
  const { driver, resource } = bank, isPg = bank === bankA;
  const pool = attach(resource, bank.makePool());
  const take = (from = pool) => (isPg ? from.connect() : from.getConnection());
  const deposit = (amount = 1, on = pool) => on.query(add(ID, amount));
  const check = (name, amount, action) => test(`${driver}: ${name}`, () => assertChange([bank], ID, [amount], action));

  async function transact(work, begin = ['BEGIN']) {
    const connection = await take();
    try {
      for (const sql of begin) await connection.query(sql);
      await work(connection);
      await connection.query('COMMIT');
    } catch (error) {
      await connection.query('ROLLBACK');
      throw error;
    } finally {
      connection.release();
    }
  }
  const undone = work => assert.rejects(transact(c => Promise.resolve(work(c)).then(fail)), mishap);

  check('outside of a transaction the pool works as before', 3, async () => {
    await deposit();
    await transact(c => deposit(2, c));
    await undone(c => deposit(4, c));
  });

  check('the pool shares the branch of t.connect(), and commits with it', 3, () =>
    client.transaction(async t => {
      const before = await bank.balance(ID);
      await deposit();
      const own = await t.connect(resource, pool);
      await deposit(2, own);
      assert.equal(await bank.value(bank.session, pool), await bank.value(bank.session, own));
      assert.equal(await bank.balance(ID), before);
    }));

  check('a rollback undoes a committed inner transaction, but not outside()', 4, () =>
    assert.rejects(client.transaction(async () => {
      await outside(() => deposit(4));
      await transact(c => deposit(1, c));
      throw mishap;
    }), mishap));

  check('inner transactions and their savepoints roll back by themselves', 9, () =>
    client.transaction(async () => {
      await undone(c => deposit(2, c));
      await assert.rejects(transact(c => c.query('SELECT nonsense')), /nonsense/);
      await transact(async c => {
        for (const sql of [add(ID, 1), 'savepoint sp1', add(ID, 4), 'ROLLBACK TO SAVEPOINT sp1;', add(ID, 8), 'release savepoint sp1']) {
          await c.query(sql);
        }
      }, ['/* hello */ start transaction read write;']);
    }));

  check('concurrent inner transactions take turns', 3, () =>
    client.transaction(async () => {
      const increment = async c => {
        const balance = await bank.value(`${READ} FOR UPDATE`, c);
        await c.query(`UPDATE accounts SET balance = ${balance + 1} WHERE id = ${ID}`);
      };
      await Promise.all([transact(increment), undone(increment), transact(increment), transact(increment)]);
    }));

  const other = isPg ? bankB : bankA, otherPool = attach(other.resource, other.makePool());
  const UNREADABLE_LOCK = isPg ? 'SELECT lock_account()' : "SELECT GET_LOCK('account', 5)";
  const defineLock = () => isPg && pool.query(`CREATE OR REPLACE FUNCTION lock_account() RETURNS void LANGUAGE sql AS '${READ} FOR UPDATE'`);
  const locks = [[`${READ} FOR UPDATE`, bank], [UNREADABLE_LOCK, bank], [`${READ} FOR UPDATE`, other]];

  /** Adds 1 in `data` under the lock, and awaits `pause` between its read and its write. */
  const addLocked = (lock, data, pause, finish) => transact(async c => {
    const on = data === bank ? c : otherPool;
    await c.query(lock);
    const balance = await data.value(READ, on);
    await pause?.();
    await on.query(`UPDATE accounts SET balance = ${balance + 1} WHERE id = ${ID}`);
    if (!isPg) await c.query("DO RELEASE_LOCK('account')");
    await finish?.();
  });

  test(`${driver}: an inner transaction that begins later waits for the other's locks, and can roll back alone`, async () => {
    await defineLock();
    for (const [lock, data] of locks) {
      await assertChange([data], ID, [3], () => client.transaction(() => {
        const hasRead = makeGate(), later = (...rest) => hasRead.opened.then(() => addLocked(lock, ...rest));
        const first = addLocked(lock, data, () => (hasRead.open(), sleep(50)));
        return Promise.all([first, later(data), assert.rejects(later(bank, undefined, fail), mishap), later(data)]);
      }));
    }
  });

  test(`${driver}: one that has lost its turn to another cannot commit what its lock has protected`, async () => {
    await defineLock();
    for (const [lock, data] of locks.slice(1)) {
      await assertChange([data], ID, [0], () =>
        assert.rejects(client.transaction(() => addLocked(lock, data, () => addLocked(lock, data))), rolledBack(/passed its row locks/)));
    }
  });

  check('after SQL that may have locked, an inner transaction may still await other writes', 6, async () => {
    await defineLock();
    await client.transaction(async () => {
      for (const write of [() => deposit(), () => transact(c => deposit(1, c)), () => deposit()]) {
        await transact(c => c.query(UNREADABLE_LOCK).then(write).then(() => deposit(1, c)));
      }
      if (!isPg) await pool.query("DO RELEASE_LOCK('account'), RELEASE_LOCK('account'), RELEASE_LOCK('account')");
    });
  });

  check("an inner transaction's function may use the pool, and begin another", 7, () =>
    client.transaction(() => transact(async c => {
      await deposit(1, c);
      await deposit(2);
      await transact(inner => deposit(4, inner));
      await undone(inner => deposit(8, inner));
    })));

  check('inner transactions that wait for each other go on', 3, () =>
    client.transaction(() => {
      const gate = makeGate();
      return Promise.all([transact(c => gate.opened.then(() => deposit(1, c))), transact(c => deposit(2, c).then(gate.open))]);
    }));

  check("a rollback that undoes another borrower's write forbids the commit", 0, async () => {
    for (const write of [() => deposit(), () => transact(c => deposit(1, c)), async t => deposit(1, await t.connect(resource, pool))]) {
      await assert.rejects(client.transaction(t => undone(() => write(t))), rolledBack(/also undone work/));
    }
  });

  check("a write on t.connect()'s connection counts even while the savepoint is on its way", 0, () =>
    assert.rejects(client.transaction(async t => {
      const own = await t.connect(resource, pool), c = await take();
      await Promise.all([c.query('BEGIN'), deposit(1, own)]);
      await c.query('ROLLBACK');
    }), rolledBack(/also undone work/)));

  check("a rollback that frees another borrower's row locks forbids the commit", 0, () =>
    assert.rejects(client.transaction(() => undone(() => pool.query(`${READ} FOR UPDATE`))), rolledBack(/also undone work/)));

  check('a write after another borrower has passed the row locks is refused, if they have protected a read', 3, async () => {
    const overlap = statements => client.transaction(() => transact(async c => {
      for (const sql of statements) await c.query(sql);
      await transact(other => deposit(1, other));
      await deposit(1, c);
    }));
    for (const statements of [[`${READ} FOR UPDATE`], [add(ID, 1), READ], ...(isPg ? [[`${add(ID, 1)} RETURNING balance`]] : [])]) {
      await assert.rejects(overlap(statements), rolledBack(/passed its row locks/));
    }
    await overlap([READ, add(ID, 1)]);
  });

  check('unfinished work forbids the commit', 0, async () => {
    const leftovers = [
      [async () => (await take()).query('BEGIN'), /still open/],
      [() => take(), /neither used nor released/],
      [() => void deposit().catch(() => {}), /Await it/],
      [() => pool.query('ROLLBACK').catch(() => {}), /only Assent ends/],
    ];
    for (const [leave, message] of leftovers) await assert.rejects(client.transaction(() => deposit().then(leave)), rolledBack(message));
  });

  check('a late query is refused', 0, async () => {
    const gate = makeGate();
    const late = await client.transaction(() => [gate.opened.then(() => deposit())]);
    gate.open();
    await assert.rejects(late[0], /the transaction is over/);
  });

  check('a connection works only where it was taken', 1, async () => {
    const early = await take();
    const catchRefusal = () => assert.rejects(async () => deposit(2, early), /taken outside of the transaction/);
    await assert.rejects(client.transaction(() => deposit(16).then(catchRefusal)), rolledBack(/taken outside/));
    await assert.rejects(client.transaction(async () => {
      await outside(() => deposit(1, early));
      const mine = await take();
      await assert.rejects(outside(() => deposit(4, mine)), /another transaction/);
      const ignore = () => assert.rejects(deposit(8, mine), /another transaction/);
      await assert.rejects(outside(() => client.transaction(ignore)), rolledBack(/another transaction/));
      mine.release();
    }).finally(() => early.release()), rolledBack(/another transaction/));
  });

  check('a transaction inside another needs outside()', 2, async () => {
    await assert.rejects(client.transaction(() => client.transaction(() => deposit())), /inside another one/);
    await client.transaction(() => outside(() => client.transaction(() => deposit(2))));
  });

  check("callbacks stay in their caller's transaction, or outside", 1, async () => {
    const small = attach(resource, bank.makePool({}, 1)), core = small.pool ?? small;
    const twice = amount => new Promise((resolve, reject) =>
      core.query('SELECT 1', () => core.query(add(ID, amount), error => (error ? reject(error) : resolve()))));
    await assert.rejects(client.transaction(() => twice(2).then(fail)), mishap);
    const held = await take(small), waiter = twice(1);
    await assert.rejects(client.transaction(async () => {
      if (isPg) held.release(true);
      else held.destroy();
      await waiter.then(fail);
    }), mishap);
  });

  test(`${driver}: a transaction has an isolation level, and a savepoint must make do with it`, async () => {
    const ask = modes => transact(() => {}, isPg ? [`BEGIN ${modes}`] : [`SET TRANSACTION ${modes}`, 'BEGIN']);
    await client.transaction(() => ask('ISOLATION LEVEL READ COMMITTED'));
    await assert.rejects(client.transaction(() => ask('ISOLATION LEVEL SERIALIZABLE')), /Pass \{ isolation: 'serializable' \}/);
    await assert.rejects(client.transaction(() => ask('READ ONLY')), /cannot be READ ONLY/);
    await client.transaction(() => ask('isolation level serializable, read write'), { isolation: 'serializable' });
    const seesChange = isolation => client.transaction(async () => {
      const read = () => bank.value(READ, pool), before = await read();
      await deposit(1, bank.admin);
      return (await read()) !== before;
    }, { isolation });
    assert.deepEqual([await seesChange('read committed'), await seesChange('repeatable read'), await seesChange()], [true, false, isPg]);
    await assert.rejects(seesChange('snapshot'), UsageError);
    await assert.rejects(client.transaction(t => t.execute(resource, 'SELECT 1'), { isolation: 'serializable' }), /does not reach/);
  });

  check('retry() sees a temporary error that an ORM has replaced, unless the program got past it', 1, async () => {
    const conflict = isPg ? "DO $$ BEGIN RAISE SQLSTATE '40001'; END $$" : "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213";
    const collide = () => transact(c => c.query(conflict)).catch(() => Promise.reject(new Error('query failed')));
    let runs = 0;
    await retry(() => client.transaction(() => deposit().then(() => ++runs === 1 && collide())));
    await assert.rejects(retry(() => client.transaction(() => (runs++, collide().catch(() => deposit()).then(fail)))), mishap);
    assert.equal(runs, 3);
  });

  check('hooks run after the commit, unless their savepoint has rolled back', 3, async () => {
    const seen = [], before = await bank.balance(ID), warned = once(process, 'warning');
    await client.transaction(async () => {
      afterCommit(fail);
      await undone(() => afterCommit(() => seen.push('undone')));
      await transact(c => deposit(1, c).then(() => afterCommit(async () => seen.push((await bank.balance(ID)) - before))));
      afterCommit(() => deposit(2));
    }, { wait: false });
    assert.deepEqual(seen, [1]);
    assert.equal((await warned)[0].cause, mishap);
  });

  test(`${driver}: a rollback that may have dropped the hook of other work forbids the commit`, () =>
    assert.rejects(client.transaction(() => undone(() => pool.query('SELECT 1').then(() => afterCommit(() => {})))), rolledBack(/afterCommit/)));

  test(`${driver}: so does one that may have dropped the hook of an earlier query on another resource`, async () => {
    const holder = await bankB.pool.connect();
    await holder.query(`BEGIN; ${add(ID, 1)}`);
    await assert.rejects(client.transaction(async t => {
      const other = await t.connect(bankB.resource, bankB.pool);
      const hooked = other.query(add(ID, 1)).then(() => afterCommit(() => {}));
      await undone(() => outside(() => holder.query('ROLLBACK')).then(() => hooked));
    }).finally(() => holder.release()), rolledBack(/afterCommit/));
  });

  check('the client for tests takes attached pools, and runs no hook without a certain commit', 1, async () => {
    const testing = new TestingClient({ unsafeOutsideTests: true });
    let hooks = 0;
    const work = () => transact(c => deposit(1, c)).then(() => afterCommit(() => hooks++));
    for (const kind of [RolledBackError, InDoubtError]) {
      testing.failNextCommit(kind);
      await assert.rejects(testing.transaction(work), kind);
    }
    await testing.transaction(work, { isolation: 'serializable' });
    assert.equal(hooks, 1);
  });

  check("the client for tests joins the test's transaction on an attached pool", 0, async () => {
    const single = attach(resource, bank.makePool({}, 1)), testing = new TestingClient({ unsafeOutsideTests: true, join: true });
    await single.query('BEGIN');
    await testing.transaction(() => deposit(1, single), { isolation: 'serializable' });
    assert.equal(await bank.value(READ, single), (await bank.balance(ID)) + 1);
    await single.query('ROLLBACK');
  });
}

/** Returns two attached pools of `size` connections, and a function that runs a transaction on them in either order. */
function makeRoutes(size) {
  const pools = [bankA, bankM].map(bank => attach(bank.resource, bank.makePool({}, size)));
  const route = (first, between) => client.transaction(async () => {
    await pools[first].query('SELECT 1');
    await between?.();
    await pools[1 - first].query('SELECT 1');
  });
  return { pools, route };
}

test("of transactions that wait for each other's pools, the youngest fails, even if it catches the error", async () => {
  const { pools } = makeRoutes(1), taken = [makeGate(), makeGate()];
  const cross = first => client.transaction(async () => {
    await pools[first].query('SELECT 1');
    taken[first].open();
    await taken[1 - first].opened;
    await pools[1 - first].query('SELECT 1').catch(() => {});
  });
  const message = /pools of bank_a and bank_m.*same order.*enlarge/;
  await Promise.all([cross(0), assert.rejects(cross(1), { name: 'DeadlockError', retryable: true, message })]);
});

test('a burst in both orders passes under retry(), because the newcomers let the waiting holders go first', async () => {
  const { route } = makeRoutes(4);
  let runs = 0;
  await Promise.all(Array.from({ length: 120 }, (_, i) => retry(() => (runs++, route(i % 2)))));
  assert.ok(runs > 120 && runs < 180, `${runs} runs`);
});

test('a wait goes on if all use one order, or if a connection outside of any transaction will come back', async () => {
  const { pools, route } = makeRoutes(2);
  await Promise.all(Array.from({ length: 10 }, () => route(0)));
  const held = await pools[0].connect(), met = makeGate();
  let arrived = 0;
  const meet = () => (++arrived === 3 ? met.open() : met.opened), routes = Promise.all([0, 1, 1].map(first => route(first, meet)));
  await until(() => pools[0].waitingCount === 2);
  held.release();
  await routes;
});

test('outside of a transaction a hook runs at once, and after one it is refused', async () => {
  let hasRun = false;
  afterCommit(() => (hasRun = true));
  assert.ok(hasRun);
  const gate = makeGate(), [late] = await client.transaction(() => [gate.opened.then(() => afterCommit(() => {}))]);
  gate.open();
  await assert.rejects(late, /the transaction is over/);
});
