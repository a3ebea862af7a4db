// examples/node/shop, with its worker.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { Queue } from 'bullmq';
import Redis from 'ioredis';
import { assertChange, bankA, bankB, until } from '../banks.mjs';
import { settings } from '../settings.mjs';
import { allowScripts, connection, printScripts } from './queues.mjs';

// The copy finds its packages as an installed program does.
const directory = mkdtempSync(`${tmpdir()}/shop-`);
cpSync(new URL('../../../../examples/node/shop', import.meta.url), directory, { recursive: true });
symlinkSync(new URL('node_modules', import.meta.url), `${directory}/node_modules`);
allowScripts(await printScripts());

const makeUrl = ({ host, port }) => `postgresql://app@${encodeURIComponent(host)}:${port}/bank`;
const addresses = { BANK_A: makeUrl(settings('bank_a')), BANK_B: makeUrl(settings('bank_b')), REDIS: `redis://${connection.host}:${connection.port}` };

function start(context, file, more) {
  const env = { ...process.env, ...addresses, PORT: '0', ...more };
  const child = spawn(process.execPath, [file], { cwd: directory, env, stdio: ['ignore', 'pipe', 'inherit'] }), exit = once(child, 'exit');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  context.after(() => child.kill('SIGKILL') && exit);
  return { exit, readLine: async () => (await lines.next()).value };
}

async function startShop(context, more) {
  const { exit, readLine } = start(context, 'shop.mjs', more), url = (await readLine()).split(' ').at(-1);
  const order = async (item, price) => {
    const body = JSON.stringify({ account: 1, item, price });
    return (await fetch(`${url}/orders`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })).status;
  };
  return { exit, order };
}

test('the orders, the charges and the receipts agree', async context => {
  await bankB.pool.query('CREATE TABLE orders (id serial PRIMARY KEY, item text NOT NULL, price integer NOT NULL)');
  const redis = new Redis(connection), receipts = new Queue('receipts', { connection }), worker = start(context, 'worker.mjs');
  context.after(() => Promise.all([bankB.pool.query('DROP TABLE orders'), receipts.close(), redis.quit()]));

  const isSettled = async () => (await redis.hlen('assent:jobs:prepared')) === 0 &&
    (await Promise.all([bankA, bankB].map(bank => bank.value('SELECT count(*) FROM pg_prepared_xacts')))).every(count => count === 0);

  let count = 0;
  /** Checks that `action` has ordered the item once, or not at all. */
  async function assertOrder(item, isOrdered, action) {
    await assertChange([bankA], 1, [isOrdered ? -10 : 0], () => action().then(() => until(isSettled)));
    const { rows } = await bankB.pool.query('SELECT id FROM orders WHERE item = $1', [item]);
    assert.equal(rows.length, Number(isOrdered));
    if (isOrdered) assert.equal(await worker.readLine(), `receipt for order ${rows[0].id}: ${item}, 10`);
    count += rows.length;
    await until(async () => (await receipts.getJobCountByTypes('waiting', 'active')) === 0);
    assert.deepEqual(await receipts.getJobCounts('completed', 'delayed', 'failed'), { completed: count, delayed: 0, failed: 0 });
  }

  const shop = await startShop(context);
  await assertOrder('tea', true, async () => assert.equal(await shop.order('tea', 10), 200));
  await assertOrder('yacht', false, async () => assert.equal(await shop.order('yacht', 1e9), 409));

  for (const [point, isOrdered] of [['one_prepared', false], ['decided', true], ['one_committed', true]]) {
    await context.test(`the shop is killed at ${point}`, () => assertOrder(point, isOrdered, async () => {
      const doomed = await startShop(context, { ASSENT_CRASH: `client.${point}=kill` });
      await assert.rejects(doomed.order(point, 10));
      assert.deepEqual(await doomed.exit, [null, 'SIGKILL']);
    }));
  }
});
