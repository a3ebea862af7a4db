// wrapFetch(), and the code of docs/guide/node-services.md.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { attach, outside, retry, UsageError, wrapFetch } from 'assent';
import express from 'express';
import { add, assertChange, bankA, bankM, makeClient, makeGate } from './banks.mjs';
import { readBlocks, runBlock } from './pages.mjs';
import { expose, listen, makeApp, serve } from './servers.mjs';

const ID = 83;
const client = makeClient();
const pool = attach('bank_a', bankA.makePool());

test('only a request to a service, from inside a transaction, gets a context', async () => {
  const sent = [], stop = new Error('stop');
  const record = async (input, init) => {
    sent.push(new Headers(init?.headers).has('Assent-Context'));
    throw stop;
  };
  const fetch = wrapFetch({ stock: 'http://stock', bills: new URL('https://api/bills/') }, record);
  const others = ['http://stock.test', 'http://stock:81', 'https://stock', 'https://api/billsx', 'https://api/bills/../x', 'nonsense'];
  const ours = ['http://STOCK:80/a?b', new URL('https://api/bills'), new Request('https://api/bills/1')];
  await assert.rejects(fetch(ours[0]), stop);
  await assert.rejects(client.transaction(async () => {
    await assert.rejects(outside(() => fetch(ours[0])), stop);
    for (const input of [...others, ...ours]) await assert.rejects(fetch(input), stop);
  }), { name: 'RolledBackError', message: /stop/, retryable: true });
  assert.deepEqual(sent, [false, false, ...others.map(() => false), ...ours.map(() => true)]);
  for (const services of [undefined, { stock: 'stock:80' }]) assert.throws(() => wrapFetch(services), UsageError);
});

test('each hop of a redirect is a call, and a third party gets no context', () => assertChange([bankA], ID, [1], async () => {
  const other = await listen(({ method, headers }, response) => response.end(`${method} ${headers['assent-context']} ${headers.authorization}`));
  const stock = await serve(client, express.text(), async ({ path, body }, response) => {
    if (path === '/') return response.redirect(307, '/moved');
    await pool.query(add(ID, Number(body)));
    response.redirect(303, other);
  });
  const response = await client.transaction(() => stock('/', { body: '1', headers: { Authorization: 'secret' } }));
  assert.deepEqual([await response.text(), response.redirected], ['GET undefined undefined', true]);
  assert.equal((await client.transaction(() => stock('/', { redirect: 'manual' }))).status, 307);
  await assert.rejects(client.transaction(() => stock('/', { redirect: 'error' })), TypeError);
}));

test("retry() repeats a lost request and a proxy's failure, whatever the program throws", () => assertChange([bankA], ID, [1], async () => {
  const faults = [response => response.destroy(), response => response.writeHead(503).end()];
  const service = await serve(client, (request, response) => pool.query(add(ID, 1)).then(() => response.end()));
  const stock = await expose(async ({ headers }, response) => {
    if (faults.length > 0) return faults.shift()(response);
    const { headers: back } = await service('/', { headers: { 'Assent-Context': headers['assent-context'] } });
    response.setHeader('Assent-Vote', back.get('Assent-Vote')).end();
  });
  await retry(() => client.transaction(async () => assert.ok((await stock()).ok)), { attempts: 3 });
}));

test('a service without the middleware fails the transaction', async () => {
  const stock = await expose((request, response) => response.end());
  await assert.rejects(client.transaction(() => stock()), { code: -5, retryable: false });
});

test('an unawaited request forbids the commit, and a late one is not sent', async () => {
  const stock = await serve(client, (request, response) => response.end()), gate = makeGate();
  await assert.rejects(client.transaction(() => void stock()), /fetch\(\) to stock was still running/);
  const [late] = await client.transaction(() => [gate.opened.then(() => stock())]);
  gate.open();
  await assert.rejects(late, /the transaction is over/);
});

test('the blocks of the manual move 10 each', async () => {
  const [service, ...callers] = readBlocks('docs/guide/node-services.md'), app = makeApp();
  const given = { app, client, pgPool: pool, mysqlPool: attach('bank_m', bankM.makePool()), stockUrl: await listen(app) };
  await runBlock(service.code, given);
  for (const { code } of callers) await assertChange([bankA, bankM], 1, [-10, 10], () => runBlock(code, given));
});
