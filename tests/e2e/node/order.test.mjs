// The order of commits, which lets a lock in one database protect data in another.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { attach } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import { add, assertChange, bankA, bankB, bankM, makeClient } from './banks.mjs';

const ID = 66, WORKERS = 3, ROUNDS = 10;
const READ = `SELECT balance FROM accounts WHERE id = ${ID}`, LOCK = `${READ} FOR UPDATE`, WRITE = add(ID, 1);
const client = makeClient();

for (const [guard, how] of [[bankA, 'direct'], [bankM, 'direct'], [bankA, 'remote']]) {
  for (const lock of [[LOCK, WRITE], [WRITE]]) {
    test(`${guard.driver}, ${how}: ${lock.length > 1 ? 'FOR UPDATE' : 'an UPDATE'} guards a counter in another database`, () => {
      const guards = attach(guard.resource, guard.makePool()), counters = attach(bankB.resource, bankB.makePool());
      const count = () => client.transaction(async t => {
        for (const sql of lock) await (how === 'direct' ? guards.query(sql) : t.execute(guard.resource, sql));
        await counters.query(`UPDATE accounts SET balance = ${await bankB.value(READ, counters) + 1} WHERE id = ${ID}`);
        await t.execute('jobs', 'SET', ['order', 'x']);
      });
      return assertChange([guard, bankB], ID, Array(2).fill(WORKERS * ROUNDS), () => Promise.all(Array.from({ length: WORKERS }, async () => {
        for (let round = 0; round < ROUNDS; round++) await count();
      })));
    });
  }
}

async function hasKey(key) {
  const socket = connect(Number(process.env.STAGE_JOBS_PORT), '127.0.0.1');
  socket.write(`EXISTS ${key}\r\n`);
  const [reply] = await once(socket, 'data');
  socket.destroy();
  return String(reply) === ':1\r\n';
}

/** Returns a pool of bank_a that awaits `look()` before each commit. */
function makeWatchedPool(look) {
  return bankA.makePool().on('connect', raw => {
    const query = raw.query.bind(raw);
    raw.query = (...args) => (args[0].text?.startsWith('COMMIT') ? look().then(() => query(...args)) : query(...args));
  });
}

test('the guard commits after the other database, and before a job', async () => {
  const key = `order-${process.pid}`, before = await bankB.balance(ID);
  let seen;
  const pool = makeWatchedPool(async () => (seen = [await bankB.balance(ID), await hasKey(key)]));
  await client.transaction(async t => {
    await t.execute('jobs', 'SET', [key, 'x']);
    await (await t.connect(bankA.resource, pool)).query(`${LOCK}; ${WRITE}`);
    await (await t.connect(bankB.resource, bankB.pool)).query(WRITE);
  });
  assert.deepEqual([...seen, await hasKey(key)], [before + 1, false, true]);
});

test('the guard commits after a called service', async () => {
  const service = makeClient(), before = await bankB.balance(ID);
  let seen;
  const pool = makeWatchedPool(async () => (seen = await bankB.balance(ID)));
  const write = async t => (await t.connect(bankB.resource, bankB.pool)).query(WRITE);
  await client.transaction(async t => {
    await (await t.connect(bankA.resource, pool)).query(`${LOCK}; ${WRITE}`);
    const call = t.call('stock');
    call.accept((await service.join(call.context, write)).vote);
  });
  assert.equal(seen, before + 1);
});

/** A step is a bank's letter and a statement, or `last`, or else one of the calls. Returns the letters of the marked banks. */
async function findMarked(context, steps, isService = false) {
  const testing = new TestingClient(), marked = [], banks = { a: bankA, b: bankB, m: bankM };
  const { StandIn } = await import('../../../build/node/testing/backend.js');
  const { mock } = context.mock.method(Object.getPrototypeOf(new StandIn(false).makeTransaction()), 'commitLast', resource => marked.push(resource.at(-1)));
  const work = async t => {
    const calls = { export: () => t.export('stock'), named: () => t.execute('other', 'increment'), job: () => t.execute('jobs', 'INCR', ['n']) };
    for (const step of steps) {
      if (step in calls) {
        await calls[step]();
        continue;
      }
      const { resource, pool } = banks[step[0]], connection = await t.connect(resource, pool), sql = step.slice(2);
      await (sql === 'last' ? t.commitLast(resource) : connection.query(sql));
    }
  };
  const callService = async call => call.accept((await testing.join(call.context, work)).vote);
  await testing.transaction(isService ? t => callService(t.call('stock')) : work);
  mock.restore();
  return marked.join('');
}

for (const [name, expected, ...steps] of [
  ['blind writes mark nothing', '', `a ${WRITE}`, `b ${WRITE}`, `m ${WRITE}`],
  ['a read before the writes marks nothing', '', `b ${READ}`, `a ${WRITE}`, `a ${READ}`, `b ${WRITE}`],
  ['a lone writer is not marked', '', `a ${LOCK}`, `a ${WRITE}`, `b ${READ}`],
  ['a service counts as a second writer', 'a', `a ${LOCK}`, `a ${WRITE}`, 'export'],
  ['a named statement counts as a second writer', 'a', `a ${LOCK}`, `a ${WRITE}`, 'named'],
  ['a job is no second writer', '', `a ${LOCK}`, `a ${WRITE}`, 'job'],
  ['a blind write beside a service marks nothing', '', `a ${WRITE}`, 'export'],
  ['a branch that only locks is not marked', '', `m ${LOCK}`, `a ${WRITE}`, `b ${WRITE}`],
  ["a driver's own queries are no reads", '', `a ${WRITE}`, 'b SELECT 1', 'b SELECT oid FROM pg_catalog.pg_type LIMIT 1', `b ${WRITE}`],
  ['a write after WITH or a comment guards', 'ab', `a WITH x AS (SELECT 1) ${WRITE}`, `b /* c */ ${WRITE}`, `m ${READ}`, `m ${WRITE}`],
  ['of two locks, the first lasts longer', 'b', `b ${LOCK}`, `a ${LOCK}`, `a ${WRITE}`, `b ${WRITE}`],
  ['an explicit lock outlasts an earlier write', 'a', `b ${WRITE}`, `a ${LOCK}`, `b ${READ}`, `a ${WRITE}`],
  ["the program's own mark wins", 'b', `a ${LOCK}`, `a ${WRITE}`, `b ${WRITE}`, 'b last'],
]) {
  test(name, async context => assert.equal(await findMarked(context, steps), expected));
}

test("a service's caller counts as a second writer", async context => assert.equal(await findMarked(context, [`a ${LOCK}`, `a ${WRITE}`], true), 'a'));
