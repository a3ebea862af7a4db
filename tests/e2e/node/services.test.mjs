// Calls and joins: by hand and through the middleware, with the real client and the one for tests.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { afterCommit, attach, Client, retry, UsageError } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import { add, assertChange, bankA, bankB, bankM, makeClient, makeGate } from './banks.mjs';
import { serve } from './servers.mjs';

const ID = 81;
const mishap = new Error('mishap');
const pools = new Map([bankA, bankB, bankM].map(bank => [bank, attach(bank.resource, bank.makePool())]));
const deposit = (bank, id = ID) => pools.get(bank).query(add(id, 1));
const assertAll = (amount, action) => assertChange([bankA, bankB, bankM], ID, [amount, amount, amount], action);
const refused = (message, retryable = false) => ({ name: 'RolledBackError', message, retryable });

for (const [kind, make] of [['real', makeClient], ['testing', () => new TestingClient()]]) {
  const caller = make(), service = make();

  async function call(t, work) {
    const call = t.call('stock'), result = await service.join(call.context, work);
    call.accept(result.vote);
    return result;
  }

  for (const bank of [bankA, bankM]) {
    const check = (name, amount, action) => test(`${kind} ${bank.driver}: ${name}`, () => assertChange([bankB, bank], ID, [amount, amount], action));
    const order = work => caller.transaction(t => deposit(bankB).then(() => work(t)));

    check("the service's work commits with its caller, and not before", 1, () => order(async t => {
      await assertChange([bank], ID, [0], async () => assert.equal((await call(t, () => deposit(bank).then(() => 7))).value, 7));
    }));

    check("the caller's rollback undoes it", 0, () =>
      assert.rejects(order(t => call(t, () => deposit(bank)).then(() => Promise.reject(mishap))), mishap));

    check('a refusal has its cause, and forbids the commit even if it is caught', 0, () => assert.rejects(order(async t => {
      const work = () => deposit(bank).then(() => pools.get(bank).query('SELECT * FROM missing'));
      await assert.rejects(call(t, work), { ...refused(/stock.*missing/), ...(bank === bankA ? { sqlstate: '42P01' } : { number: 1146 }) });
    }), refused(/missing/)));

    check('retry() in the caller repeats a temporary failure, and retry() in the service does not', 1, async () => {
      const fail = bank === bankA ? "DO 'BEGIN RAISE serialization_failure; END'" : "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213";
      let orders = 0, runs = 0;
      const stock = await serve(service, async (request, response) => {
        await retry(() => service.transaction(() => deposit(bank).then(() => ++runs === 1 && pools.get(bank).query(fail))));
        response.end();
      });
      await retry(() => order(() => ++orders && stock()));
      assert.deepEqual([orders, runs], [2, 2]);
    });

    check('a lookup that finds nothing is a yes, unless it has written or failed', 1, async () => {
      const pool = pools.get(bank), missing = Object.assign(new Error('missing'), { status: 404 }), miss = response => response.status(404).end();
      const inner = await serve(service, (request, response) => deposit(bank).then(() => response.end()));
      const lookUp = async handler => (await serve(service, (request, response) => handler(response)))('/', { method: 'GET' });
      for (const handler of [
        response => Promise.all([miss(response), deposit(bank)]),
        response => inner().then(() => miss(response)),
        response => pool.query('SELEC').catch(() => miss(response)),
        response => service.transaction(s => s.execute('jobs', 'RPUSH', ['node:lookup', 'a'])).then(() => miss(response)),
        response => service.transaction(() => Promise.reject(missing)).catch(() => deposit(bank)).catch(() => miss(response)),
        () => Promise.reject(mishap),
      ]) await assert.rejects(order(() => lookUp(handler)), { name: 'RolledBackError' }, String(handler));
      await order(async () => {
        const { status } = await lookUp(() => service.transaction(() => pool.query('SELECT * FROM accounts').then(() => Promise.reject(missing))));
        assert.equal(status, 404);
        await inner();
      });
    });

    check('a duplicate does not run', 1, () => order(async t => {
      const call = t.call('stock'), join = () => service.join(call.context, () => deposit(bank));
      const first = await join(), second = await join();
      assert.equal(second.reason.name, 'RefusedError');
      call.accept(first.vote);
    }));

    test(`${kind} ${bank.driver}: a pool of one connection serves one call after the other`, () => assertChange([bank], ID, [3], async () => {
      const pool = bank.makePool({}, 1);
      for (let i = 0; i < 3; i++) await caller.transaction(t => call(t, async s => (await s.connect(bank.resource, pool)).query(add(ID, 1))));
    }));
  }

  test(`${kind}: calls nest`, async () => {
    const inner = await serve(service, (request, response) => deposit(bankM).then(() => response.end()));
    const outer = await serve(service, (request, response) => Promise.all([deposit(bankA), inner()]).then(() => response.end()));
    await assertAll(1, () => caller.transaction(() => Promise.all([deposit(bankB), outer()])));
    await assertAll(0, () => assert.rejects(caller.transaction(() => outer().then(() => Promise.reject(mishap))), mishap));
  });

  test(`${kind}: calls run at the same time`, () => assertAll(1, () => caller.transaction(t => {
    const gate = makeGate();
    let waiting = 0;
    const meet = () => (++waiting === 3 ? gate.open() : gate.opened);
    return Promise.all([bankA, bankB, bankM].map(bank => call(t, () => deposit(bank).then(meet))));
  })));

  test(`${kind}: a call without a vote forbids the commit`, () => assertAll(0, async () => {
    const order = work => caller.transaction(t => deposit(bankB).then(() => work(t.call('stock'), t)));
    await assert.rejects(order(() => {}), { name: 'RolledBackError', message: /stock/ });
    await assert.rejects(order(call => call.noteLost('no route')), refused(/no route/, true));
    await assert.rejects(order(call => assert.throws(() => call.accept(null), /stock/)), { name: 'RolledBackError' });
    await assert.rejects(order(async (call, t) => t.call('other').accept((await service.join(call.context, () => {})).vote)), { code: -5 });
  }));

  test(`${kind}: no other error causes a retry after a response without a vote`, async () => {
    const conflict = () => pools.get(bankA).query("DO 'BEGIN RAISE serialization_failure; END'");
    for (const end of [() => {}, () => Promise.reject(new Error('no route')), conflict]) {
      let runs = 0;
      const failure = await retry(() => caller.transaction(t => {
        runs++;
        t.call('far').noteLost('no route');
        assert.throws(() => t.call('plain').accept(null));
        return end();
      })).catch(error => error);
      assert.equal(runs, 1);
      assert.match(failure.message, /plain/);
    }
  });

  test(`${kind}: a call and its context end with their transaction`, async () => {
    let late, transaction;
    await assert.rejects(caller.transaction(t => void ([late, transaction] = [t.call('stock'), t])));
    const { status, vote } = await service.join(late.context, () => deposit(bankA).then(() => Promise.reject(mishap)));
    assert.equal(status, 'rejected');
    late.noteLost('too late');
    for (const use of [() => late.accept(vote), () => transaction.call('stock')]) assert.throws(use, /the transaction is over/);
  });

  test(`${kind}: a savepoint cannot undo a call`, () => assertAll(0, () => assert.rejects(caller.transaction(async t => {
    const b = await t.connect('bank_b', pools.get(bankB));
    await b.query('SAVEPOINT s');
    await call(t, () => deposit(bankA));
    await b.query('ROLLBACK TO s');
  }), refused(/call to a service/))));

  test(`${kind}: client.transaction() in a service never commits alone`, async () => {
    const part = then => service.transaction(async t => (await t.connect('bank_a', pools.get(bankA))).query(add(ID, 1)).then(then));
    const order = work => caller.transaction(t => call(t, work));
    await assertChange([bankA], ID, [1], () => order(() => part()));
    await assertAll(0, async () => {
      await assert.rejects(order(() => part().then(() => Promise.reject(mishap))), refused(/mishap/));
      await assert.rejects(order(() => part(() => Promise.reject(mishap)).catch(() => {})), refused(/cannot roll back alone: mishap/));
      await assert.rejects(order(() => service.transaction(() => {}, { isolation: 'serializable' })), refused(/isolation/));
      await assert.rejects(order(() => caller.transaction(() => {})), refused(/another client/));
    });
  });

  test(`${kind}: a service can have no hook and no named lock, even if it catches the error`, () => assertAll(0, async () => {
    const hook = async () => afterCommit(() => assert.fail('the hook has run'));
    for (const [use, message] of [[hook, /Add a job to a queue/], [s => s.lock('stock'), /lock/], [() => service.lock('stock'), /lock/]]) {
      await assert.rejects(caller.transaction(t => call(t, s => deposit(bankA).then(() => use(s).catch(() => {})))), { message });
    }
  }));

  test(`${kind}: a service's job is queued only by the caller's commit`, async () => {
    const push = word => s => s.execute('jobs', 'RPUSH', ['node:joined', word]);
    await assert.rejects(caller.transaction(t => call(t, push('undone')).then(() => Promise.reject(mishap))), mishap);
    await caller.transaction(t => call(t, push('kept')));
    if (kind === 'testing') assert.deepEqual(service.redisCommands, [['jobs', 'RPUSH', 'node:joined', 'kept']]);
    else assert.match(await askRedis('LRANGE node:joined 0 -1'), /^\*1\r\n\$4\r\nkept/);
  });
}

async function askRedis(command) {
  const socket = connect(Number(process.env.STAGE_JOBS_PORT), '127.0.0.1');
  socket.write(`${command}\r\n`);
  const [reply] = await once(socket, 'data');
  socket.destroy();
  return String(reply);
}

const client = makeClient();

test('mysql2: only MariaDB loses its connection to the vote', async () => {
  const pool = bankM.makePool({}, 1), before = await bankM.value(bankM.session, pool);
  await client.transaction(async t => {
    const call = t.call('stock');
    call.accept((await client.join(call.context, async s => (await s.connect('bank_m', pool)).query(add(ID, 1)))).vote);
  });
  assert.equal((await bankM.value(bankM.session, pool)) !== before, process.env.STAGE_BANK_M_KIND === 'mariadb');
});

test('mysql2: a pool that refuses to wait keeps no connection', async () => {
  for (const options of [{ waitForConnections: false }, { queueLimit: 1 }]) {
    const pool = bankM.makePool(options, 2);
    await client.transaction(async t => {
      const call = t.call('stock');
      call.accept((await client.join(call.context, async s => (await s.connect('bank_m', pool)).query(add(ID, 1)))).vote);
      await Promise.all(Array.from({ length: 2 + (options.queueLimit ?? 0) }, () => pool.query('DO 0')));
    });
  }
});

for (const bank of [bankA, bankM]) {
  test(`${bank.driver}: a second call that waits for the first one's row names that cause`, () => assertAll(0, async () => {
    const stock = await serve(client, (request, response) => deposit(bank).then(() => response.end()));
    await assert.rejects(client.transaction(() => stock().then(() => stock())), refused(/call/));
  }));
}

test('join() rejects only if it has no vote', async () => {
  assert.match((await client.join('nonsense', assert.fail)).vote, /^\S+$/);
  for (const callers of [[], 'orders', ['a,b'], ['']]) await assert.rejects(client.join('', assert.fail, { callers }), UsageError);
  await assert.rejects(client.join(undefined, assert.fail), UsageError);
  const closed = new Client();
  await closed.close();
  await assert.rejects(closed.join('', assert.fail), /closed/);
});
