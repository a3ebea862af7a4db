// BullMQ's queues in a transaction, and the code under "Queues" in docs/guide/node.md.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { describe, test } from 'node:test';
import { attach, InDoubtError, outside, retry, RolledBackError } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import { drizzle } from 'drizzle-orm/node-postgres';
import { createClient } from 'redis';
import { add, assertChange, bankA, makeClient, makeGate } from '../banks.mjs';
import { helpers, readSection } from '../pages.mjs';
import { allowScripts, connection, printScripts, startRedis } from './queues.mjs';

const client = makeClient();
const pool = attach('bank_a', bankA.makePool());
const lines = (await printScripts()) + (await printScripts('bullmq5'));
allowScripts(lines);
const otherServer = await startRedis();

const undo = new Error('undo');
const rollBack = (work, on = client) => assert.rejects(on.transaction(async t => Promise.reject(await work(t).then(() => undo))), undo);
const assertDebit = (amount, action) => assertChange([bankA], 1, [0 - amount], action);
const debit = () => pool.query(add(1, -10));
const listNames = async (queue, state = 'waiting') => (await queue.getJobs([state], 0, -1, true)).map(job => job.name);

for (const name of ['bullmq', 'bullmq5']) {
  const { createNodeRedisClient, FlowProducer, Job, Queue, Worker } = await import(name);

  describe(name, () => {
    function closeAfter(context, closable) {
      context.after(() => closable.close());
      return closable;
    }
    const makeQueue = (context, options) => attach('jobs', closeAfter(context, new Queue(randomUUID(), { connection, ...options })));

    /** Returns the next jobs, in the order in which an ordinary worker completes them. */
    async function work(queue, count) {
      const jobs = [], gate = makeGate(), worker = new Worker(queue.name, async () => {}, { connection });
      worker.on('completed', job => jobs.push(job) === count && gate.open());
      await gate.opened;
      await worker.close();
      return jobs;
    }

    test('a job is queued by the commit, and has the id that add() returned', async context => {
      const queue = makeQueue(context);
      let job;
      await assertDebit(10, () => client.transaction(async () => {
        await debit();
        job = await queue.add('mail', { text: 'grüße\0' }, { attempts: 3 });
        assert.equal(await queue.count(), 0);
      }));
      const [done] = await work(queue, 1);
      assert.deepEqual([done.id, done.data, done.opts.attempts], [job.id, { text: 'grüße\0' }, 3]);
      assert.equal(await job.getState(), 'completed');
    });

    test('a rollback leaves no job', async context => {
      const queue = makeQueue(context);
      await rollBack(async () => {
        await queue.add('one', {});
        await queue.addBulk([{ name: 'two' }]);
        await Job.create(queue, 'three', {});
      });
      assert.equal(await queue.count(), 0);
    });

    test('outside of a transaction, Redis numbers the jobs and every call works', async context => {
      const queue = makeQueue(context);
      const [first] = await queue.addBulk([{ name: 'first' }]);
      await rollBack(async () => assert.equal((await outside(() => queue.add('second', {}))).id, '2'));
      await first.remove();
      assert.deepEqual([first.id, await listNames(queue)], ['1', ['second']]);
    });

    test('order, priorities and delays are kept', async context => {
      const queue = makeQueue(context);
      await client.transaction(async () => {
        await queue.addBulk([
          { name: 'low', opts: { priority: 9 } }, { name: 'a' }, { name: 'b' }, { name: 'high', opts: { priority: 1 } },
          { name: 'tomorrow', opts: { delay: 86_400_000 } }, { name: 'c' },
        ]);
        await queue.add('d', {});
        await queue.add('urgent', {}, { lifo: true });
      });
      assert.deepEqual((await work(queue, 7)).map(job => job.name), ['urgent', 'a', 'b', 'c', 'd', 'high', 'low']);
      assert.deepEqual(await listNames(queue, 'delayed'), ['tomorrow']);
      await client.transaction(() => queue.add('soon', {}, { delay: 20 }));
      assert.equal((await work(queue, 1))[0].name, 'soon');
    });

    test('BullMQ drops duplicates, also those of concurrent transactions', async context => {
      const queue = makeQueue(context);
      await Promise.all([1, 2, 3].map(() => client.transaction(async () => {
        assert.equal((await queue.add('by id', {}, { jobId: 'order-1' })).id, 'order-1');
        await queue.add('by id', {}, { jobId: 'order-1' });
        await queue.add('by key', {}, { deduplication: { id: 'key' } });
      })));
      assert.deepEqual(await listNames(queue), ['by id', 'by key']);
    });

    test('concurrent transactions keep their own jobs', async context => {
      const queue = makeQueue(context), names = ['0', '1', '2', '3', '4', '5'];
      await Promise.all(names.map(each => (each % 2 ? rollBack : client.transaction.bind(client))(() => queue.add(each, {}))));
      assert.deepEqual((await listNames(queue)).sort(), ['0', '2', '4']);
    });

    test('a large addBulk() keeps its order', async context => {
      const queue = makeQueue(context), bulk = Array.from({ length: 5000 }, (_, i) => ({ name: `${i}`, data: 'x'.repeat(i < 30 ? 100_000 : 10) }));
      const jobs = await client.transaction(() => queue.addBulk(bulk));
      assert.deepEqual(await queue.getRanges(['waiting'], 0, -1, true), jobs.map(job => job.id));
    });

    test('an addBulk() that is too large commits no part, even if its error is caught', async context => {
      const queue = makeQueue(context), bulk = [{ name: 'small' }, { name: 'huge', data: 'x'.repeat(17 << 20) }];
      await assert.rejects(client.transaction(() => assert.rejects(queue.addBulk(bulk))), RolledBackError);
      assert.equal(await queue.count(), 0);
    });

    test('a flow takes part', async context => {
      const queue = makeQueue(context), flows = attach('jobs', closeAfter(context, new FlowProducer({ connection })));
      const flow = { name: 'parent', queueName: queue.name, children: [{ name: 'child', queueName: queue.name }] };
      await rollBack(() => flows.addBulk([flow]));
      assert.equal(await queue.count(), 0);
      const { job, children } = await client.transaction(() => flows.add(flow));
      assert.deepEqual((await work(queue, 2)).map(({ id }) => id), [children[0].job.id, job.id]);
    });

    const addChild = (queue, id, opts) => queue.add('child', {}, { parent: { id, queue: queue.qualifiedName }, ...opts });

    test('add() fails for a missing parent, as it does outside of a transaction', async context => {
      const queue = makeQueue(context), { message } = await addChild(queue, 'missing').then(assert.fail, failure => failure);
      await assertDebit(0, () => assert.rejects(client.transaction(() => debit().then(() => addChild(queue, 'missing'))), { message }));
      await assertDebit(10, () => client.transaction(() => debit().then(() => assert.rejects(addChild(queue, 'missing'), { message }))));
      assert.equal(await queue.count(), 0);
    });

    test('a missing parent fails a whole flow or addBulk(), and forbids the commit if other jobs are lost', async context => {
      const queue = makeQueue(context), flows = attach('jobs', closeAfter(context, new FlowProducer({ connection })));
      const opts = { parent: { id: 'missing', queue: queue.qualifiedName } }, node = { name: 'orphan', queueName: queue.name };
      const ignore = added => client.transaction(() => debit().then(() => assert.rejects(added(), { name: 'RefusedError', message: /:missing does not exist/ })));
      await assertDebit(0, () => assert.rejects(ignore(() => queue.addBulk([{ name: 'other' }, { name: 'orphan', opts }])), RolledBackError));
      await assertDebit(10, () => ignore(() => flows.add({ ...node, opts, children: [node] })));
      assert.equal(await queue.count(), 0);
    });

    test('a parent may be older than the transaction, or one of its jobs', async context => {
      const queue = makeQueue(context), old = await queue.add('old', {}), long = 'ü'.repeat(200);
      await client.transaction(() => Promise.all([
        addChild(queue, old.id), queue.add(long, {}, { jobId: long, timestamp: 7 }), addChild(queue, long), queue.add('last', {}),
      ]));
      assert.deepEqual(await listNames(queue), ['old', 'child', long, 'child', 'last']);
    });

    test('the vote looks for the parent again', async context => {
      const queue = makeQueue(context), parent = await queue.add('parent', {});
      await assertDebit(0, () => assert.rejects(client.transaction(async () => {
        await debit();
        await addChild(queue, parent.id);
        await outside(() => parent.remove());
      }), RolledBackError));
      assert.equal(await queue.count(), 0);
    });

    test("add() fails for the id of another parent's child", async context => {
      const queue = makeQueue(context), [first, second] = await queue.addBulk([{ name: 'first' }, { name: 'second' }]);
      await addChild(queue, first.id, { jobId: 'old' });
      const { message } = await addChild(queue, second.id, { jobId: 'old' }).then(assert.fail, failure => failure);
      await client.transaction(async () => {
        await addChild(queue, first.id, { jobId: 'old' });
        await addChild(queue, first.id, { jobId: 'new' });
        for (const jobId of ['old', 'new']) await assert.rejects(addChild(queue, second.id, { jobId }), { message });
      });
      assert.deepEqual(await listNames(queue), ['first', 'second', 'child', 'child']);
    });

    // BullMQ 6 refuses such a flow by itself.
    if (name === 'bullmq5') test('a flow fails before the commit if deduplication drops its parent', async context => {
      const queue = makeQueue(context), flows = attach('jobs', closeAfter(context, new FlowProducer({ connection })));
      const node = { name: 'job', queueName: queue.name }, addFlow = id => flows.add({ ...node, opts: { deduplication: { id } }, children: [node] });
      const assertFails = (work, error) => assertDebit(0, () => assert.rejects(client.transaction(() => debit().then(work)), error));
      await client.transaction(() => addFlow('old'));
      await assertFails(() => addFlow('old'), /deduplication/);
      await assertFails(() => addFlow('twice').then(() => addFlow('twice')), /deduplication/);
      await assertFails(() => addFlow('raced').then(() => outside(() => addFlow('raced'))), { name: 'RolledBackError', retryable: true });
      assert.deepEqual(await listNames(queue), ['job', 'job']);
    });

    test('other writes are refused by name and forbid the commit, and reads work', async context => {
      const queue = makeQueue(context), job = await queue.add('old', { n: 1 }), redis = await (queue.backend ?? queue).client;
      const writes = {
        pause: () => queue.pause(),
        removeJob: () => job.remove(),
        drain: () => queue.drain(),
        cleanJobsInSet: () => queue.clean(0, 0, 'wait'),
        addJobScheduler: () => queue.upsertJobScheduler('often', { every: 1000 }),
        hset: () => queue.setGlobalConcurrency(1),
        updateData: () => job.updateData({ n: 2 }),
        addLog: () => job.log('text'),
        del: async () => redis.multi().hgetall('key').del(queue.toKey('wait')).exec(),
      };
      for (const [what, write] of Object.entries(writes)) {
        const message = new RegExp(`jobs: BullMQ's ${what} cannot take part`), ignore = () => assert.rejects(write, { name: 'UsageError', message });
        await assertDebit(0, () => assert.rejects(client.transaction(() => debit().then(ignore)), { name: 'RolledBackError', message }));
      }
      await client.transaction(async () => {
        assert.deepEqual((await queue.getJob(job.id)).data, { n: 1 });
        assert.deepEqual([await listNames(queue), await job.getState(), await queue.isPaused()], [['old'], 'waiting', false]);
        assert.deepEqual(await queue.getJobLogs(job.id), { logs: [], count: 0 });
        assert.deepEqual([await queue.getJobSchedulers(), await queue.getGlobalConcurrency()], [[], null]);
        for (const read of ['getJobCounts', 'getWorkers', 'isMaxed', 'getRateLimitTtl', 'getVersion', 'getMeta']) await queue[read]();
        for (const read of ['getDependencies', 'getDependenciesCount', 'getChildrenValues', 'isWaiting']) await job[read]();
      });
    });

    test('a queue can be made and closed inside a transaction', async context => {
      const { name: queueName } = await client.transaction(async () => {
        const queue = makeQueue(context, { streams: { events: { maxLen: 7 } } });
        await queue.add('first', {});
        assert.equal((await queue.getMeta()).maxLenEvents, 7);
        await queue.close();
        return queue;
      });
      assert.deepEqual(await listNames(closeAfter(context, new Queue(queueName, { connection }))), ['first']);
    });

    test('an add() that is late, not awaited or in a nested transaction queues nothing', async context => {
      const queue = makeQueue(context), gate = makeGate();
      const { late } = await client.transaction(() => ({ late: gate.opened.then(() => queue.add('late', {})) }));
      gate.open();
      await assert.rejects(late, { name: 'UsageError', message: /^queue.add\(\): the transaction is over/ });
      await assert.rejects(client.transaction(() => void queue.add('unawaited', {})), { name: 'RolledBackError', message: /queue.add\(\)/ });
      await assert.rejects(client.transaction(() => client.transaction(() => queue.add('nested', {}))), /inside another one/);
      assert.equal(await queue.count(), 0);
    });

    test("an ORM's transaction that rolls back past a job forbids the commit", async context => {
      const queue = makeQueue(context), db = drizzle(pool);
      const fail = inside => assert.rejects(db.transaction(async tx => Promise.reject(await inside(tx).then(() => undo))), undo);
      await assert.rejects(client.transaction(() => fail(() => queue.add('undone', {}))), { name: 'RolledBackError', message: /queue.add\(\)/ });
      await client.transaction(async () => {
        await db.transaction(() => queue.add('kept', {}));
        await fail(tx => tx.execute(add(1, -10)));
      });
      assert.deepEqual(await listNames(queue), ['kept']);
    });

    test('a script that is not allowed is named, and nothing commits', async context => {
      const queue = makeQueue(context);
      allowScripts(lines.replace(/.*addDelayedJob.*\n/g, ''));
      context.after(() => allowScripts(lines));
      await assertDebit(0, () => assert.rejects(client.transaction(async () => {
        await debit();
        await queue.add('allowed', {});
        const error = await queue.add('refused', {}, { delay: 1 }).then(assert.fail, failure => failure);
        assert.equal(error.name, 'RefusedError');
        assert.ok(lines.split('\n').includes(/"(\w+ BullMQ addDelayedJob:.*?)"/.exec(error.message)[1]));
      }), RolledBackError));
      assert.equal(await queue.count(), 0);
    });

    test("the queue's db must be the resource's, with ioredis and with node-redis", async context => {
      for (const db of [0, 1]) {
        const url = `redis://${connection.host}:${connection.port}/${db}`, nodeRedis = createClient({ url });
        for (const each of [{ ...connection, db }, { url }, createNodeRedisClient(nodeRedis)]) {
          const queue = makeQueue(context, { connection: each }), added = client.transaction(() => queue.addBulk([{ name: 'job' }]));
          await (db === 0 ? added : assert.rejects(added, { name: 'RefusedError', message: /db/ }));
          assert.equal(await queue.count(), 1 - db);
        }
        context.after(() => nodeRedis.isOpen && nodeRedis.destroy());
      }
    });

    test("the queue's server must be the resource's, with ioredis and with node-redis", async context => {
      const nodeRedis = createClient({ socket: { path: otherServer } });
      context.after(() => nodeRedis.isOpen && nodeRedis.destroy());
      for (const each of [{ path: otherServer }, createNodeRedisClient(nodeRedis)]) {
        const queue = makeQueue(context, { connection: each });
        await new TestingClient().transaction(() => queue.add('tested', {}));
        for (let i = 0; i < 2; i++) {
          const added = () => client.transaction(() => debit().then(() => queue.add('lost', {})));
          await assertDebit(0, () => assert.rejects(added, { name: 'RefusedError', message: /another server/ }));
        }
      }
    });

    test('a queue asks for its server until it has an answer', async context => {
      const queue = makeQueue(context, { skipVersionCheck: true }), redis = await (queue.backend ?? queue).client;
      const { mock } = context.mock.method(redis, 'info');
      mock.mockImplementationOnce(() => Promise.reject(new Error('Connection is closed.')));
      await assert.rejects(client.transaction(() => assert.rejects(queue.add('lost', {}))), RolledBackError);
      for (const each of ['a', 'b']) await client.transaction(() => queue.add(each, {}));
      assert.deepEqual([mock.callCount(), await listNames(queue)], [2, ['a', 'b']]);
    });

    test('a user that may not run INFO can add jobs', async context => {
      const url = `redis://${connection.host}:${connection.port}`, admin = await createClient({ url }).connect(), login = { username: name, password: 'secret' };
      await admin.aclSetUser(name, ['on', '>secret', '~*', '&*', '+@all', '-info']);
      const nodeRedis = createClient({ url, ...login });
      for (const each of [{ ...connection, ...login, enableReadyCheck: false }, createNodeRedisClient(nodeRedis)]) {
        const queue = makeQueue(context, { connection: each, skipVersionCheck: true });
        await client.transaction(() => queue.add('job', {}));
        assert.deepEqual(await listNames(queue), ['job']);
      }
      context.after(() => [admin, nodeRedis].forEach(each => each.isOpen && each.destroy()));
    });

    test('retry() does not repeat a run that has added a job outside of a transaction', async context => {
      const queue = attach('jobs', closeAfter(context, new Queue(randomUUID(), { connection })));
      for (const [expected, act] of [[2, () => queue.getJobCounts()], [1, () => queue.add('a', {})], [1, () => queue.addBulk([{ name: 'b' }])]]) {
        let runs = 0;
        const conflict = () => client.transaction(() => pool.query("DO $$ BEGIN RAISE SQLSTATE '40001'; END $$"));
        await assert.rejects(retry(() => (runs++, act().then(conflict)), { attempts: 2 }), { code: '40001' });
        assert.equal(runs, expected);
      }
      assert.deepEqual(await listNames(queue), ['a', 'b']);
    });

    test("a queue that bypasses Assent's patch forbids the commit", async context => {
      const queue = closeAfter(context, new Queue(randomUUID(), { connection })), plain = closeAfter(context, new Queue(queue.name, { connection }));
      queue.add = plain.add.bind(plain);
      attach('jobs', queue);
      const work = () => debit().then(() => queue.add('a', {})).catch(() => {});
      await assertDebit(0, () => assert.rejects(client.transaction(work), { name: 'HazardError', message: /BullMQ .* bypasses/ }));
    });

    test('attach() refuses a queue that lacks a private name, and a worker', async context => {
      const queue = closeAfter(context, new Queue(randomUUID(), { connection }));
      await queue.waitUntilReady();
      Object.assign(queue.backend ?? queue.scripts, { addJobToTransaction: undefined, addJob: undefined });
      assert.throws(() => attach('jobs', queue), { name: 'UsageError', message: /private names/ });
      const worker = closeAfter(context, new Worker(queue.name, async () => {}, { connection }));
      await once(worker, 'ready');
      assert.throws(() => attach('jobs', worker), { name: 'UsageError' });
    });

    test('the client for tests adds the jobs after its commit', async context => {
      const queue = makeQueue(context), testing = new TestingClient();
      await rollBack(() => queue.add('undone', {}), testing);
      testing.failNextCommit(RolledBackError);
      await assert.rejects(testing.transaction(() => queue.add('failed', {})), RolledBackError);
      const job = await testing.transaction(async () => {
        await queue.addBulk([{ name: 'bulk' }]);
        assert.equal(await queue.count(), 0);
        return queue.add('single', {});
      });
      assert.equal((await queue.getJob(job.id)).name, 'single');
      testing.failNextCommit(InDoubtError, { committed: true });
      await assert.rejects(testing.transaction(() => queue.add('in doubt', {})), InDoubtError);
      assert.deepEqual(await listNames(queue), ['bulk', 'single', 'in doubt']);
      await assert.rejects(testing.transaction(() => addChild(queue, 'missing')), /Missing key for parent/);
    });
  });
}

test('assent-scripts prints five lines, or says what is wrong', async () => {
  assert.match(await printScripts(), /^([0-9a-f]{64} BullMQ \w+:[\d.]+\n){5}$/);
  await assert.rejects(printScripts('pg'), { code: 1, stdout: '', stderr: /no script that adds a job/ });
  await assert.rejects(printScripts('--help'), { code: 2, stderr: /^usage/ });
});

test('the code of the manual', async () => {
  const blocks = readSection('Queues');
  const { Queue } = await import('bullmq'), given = { ...helpers, attach, Queue, client, connection, pool };
  assert.equal(blocks.length, 1);
  const run = new Function(...Object.keys(given), `return (async () => {\n${blocks[0].code.replace(/^import .*/gm, '')}})();`);
  await assertDebit(10, () => run(...Object.values(given)));
  const mail = new Queue('mail', { connection }), names = await listNames(mail);
  await mail.obliterate();
  await mail.close();
  assert.deepEqual(names, ['receipt']);
});
