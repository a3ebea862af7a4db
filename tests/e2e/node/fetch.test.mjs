// wrapFetch(), and the code of docs/guide/services.md.
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { test } from 'node:test';
import { attach, joinRequests, outside, retry, UsageError, wrapFetch } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import express from 'express';
import { add, assertChange, bankA, bankM, makeClient, makeGate } from './banks.mjs';
import { helpers, readBlocks, runBlock } from './pages.mjs';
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
  const others = ['http://stock.test', 'http://stock:81', 'https://stock', 'https://api/billsx', 'https://api/bills/../x', 'https://api/bills/%2e%2E/x', 'nonsense'];
  const ours = ['http://STOCK:80/a?b', new URL('https://api/bills'), new Request('https://api/bills/1')];
  await assert.rejects(fetch(ours[0]), stop);
  await client.transaction(async () => {
    await assert.rejects(outside(() => fetch(ours[0])), stop);
    for (const input of others) await assert.rejects(fetch(input), stop);
  });
  const silence = { name: 'RolledBackError', message: /stop.*may have committed alone/, retryable: false };
  for (const input of ours) await assert.rejects(client.transaction(() => assert.rejects(fetch(input), stop)), silence);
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

test('a redirect from another address takes its body into a service, as the standard says', async () => {
  const stock = await serve(client, async (request, response) => response.end(`${request.method} ${request.headers['cache-control']} ${await text(request)}`));
  const other = await listen((request, response) => text(request).then(() => response.writeHead(Number(request.url.slice(1)), { Location: stock.url }).end()));
  const fetch = wrapFetch({ stock: stock.url }), post = body => ({ method: 'post', body, duplex: 'half', headers: { 'Cache-Control': 'no-transform' } });
  const read = (...args) => client.transaction(() => fetch(...args).then(response => response.text())), control = 'no-transform, no-cache, no-store';
  assert.equal(await read(`${other}/307`, post('a')), `POST ${control} a`);
  assert.equal(await read(new Request(`${other}/308`, post('b'))), `POST ${control} b`);
  assert.equal(await read(`${other}/302`, post('c')), `GET ${control} `);
  assert.equal(await read(`${other}/303`, post(Readable.from(['d']))), `GET ${control} `);
  await assert.rejects(read(`${other}/307`, post(Readable.from(['e']))), { name: 'TypeError', message: /stream/ });
});

test("another address gets no copied context, but that of an open t.call(), and nobody has to await its request", async () => {
  const join = joinRequests(client), fetch = wrapFetch({ stock: 'http://stock' }), seen = [];
  const other = await listen((request, response) => seen.push(request.headers['assent-context']) && join(request, response, () => response.end()));
  const [context, unawaited] = await client.transaction(async t => {
    const call = t.call('other'), send = () => fetch(other, { headers: { 'Assent-Context': call.context } });
    call.accept((await send()).headers.get('Assent-Vote'));
    return [call.context, send()];
  });
  await unawaited;
  assert.deepEqual(seen, [context, undefined]);
});

test('a body that breaks off withdraws the vote, but only if the program reads it', async () => {
  const service = await serve(client, (request, response) => response.end());
  const stock = await expose(async ({ url, headers }, response) => {
    const { headers: back } = await service('/', { headers: { 'Assent-Context': headers['assent-context'] } });
    response.writeHead(200, { 'Assent-Vote': back.get('Assent-Vote'), 'Content-Length': url === '/' ? 9 : 4, Connection: 'keep-alive' });
    response.write('half', () => (url === '/' ? response.destroy() : response.end()));
  });
  for (const read of [r => r.json(), r => buffer(r.body), r => r.clone().blob(), r => r.body.pipeTo(new WritableStream())]) {
    await assert.rejects(client.transaction(async () => assert.rejects(read(await stock()))), { name: 'RolledBackError', message: /broke off/, retryable: true });
  }
  await client.transaction(async () => {
    const cancel = new AbortController();
    await stock('/', { signal: cancel.signal }).then(() => cancel.abort());
    const response = await stock('/whole'), { body } = response, copy = response.clone();
    await assert.rejects(copy.json(), SyntaxError);
    await assert.rejects(copy.text(), TypeError);
    assert.deepEqual([await text(body), response.bodyUsed, response.url], ['half', true, `${stock.url}/whole`]);
  });
});

for (const [kind, make] of [['real', makeClient], ['testing', () => new TestingClient()]]) {
  const conflict = () => pool.query("DO 'BEGIN RAISE serialization_failure; END'");

  test(`${kind}: silence is temporary only if the service is known to join`, async t => {
    const own = make(), join = joinRequests(own), { mock } = t.mock.method(process, 'emitWarning', () => {}), arrived = makeGate();
    const stock = await expose((request, response) => {
      if (request.url === '/slow') return arrived.open();
      if (request.url === '/silent') return response.destroy();
      join(request, response, () => (request.url === '/joined' ? response.destroy() : response.end()));
    });
    async function countRuns(work) {
      let runs = 0;
      await assert.rejects(retry(() => own.transaction(() => (runs++, work())), { attempts: 2 }));
      return runs;
    }
    assert.equal(await countRuns(() => stock('/silent')), 1);
    assert.match(mock.calls[0].arguments[0], /may have committed alone/);
    assert.equal(await countRuns(() => Promise.all([stock('/slow'), arrived.opened.then(conflict)])), 1);
    assert.equal(await countRuns(() => stock('/joined')), 2);
    await own.transaction(() => stock());
    assert.equal(await countRuns(() => stock('/silent')), 2);
  });

  test(`${kind}: a failed transaction sends no request, and its error says whether a retry can help`, async () => {
    const own = make(), stock = await serve(own, (request, response) => response.end(String(++served)));
    let served = 0;
    const failures = [[conflict, true], [() => pool.query('SELEC'), false], [t => t.execute('bank_b', 'SELEC 1'), false]];
    for (const [fail, retryable] of failures) {
      await assert.rejects(own.transaction(t => assert.rejects(fail(t)).then(() => stock())), { message: /sends no request/, retryable });
    }
    await own.transaction(async () => {
      const connection = await pool.connect();
      await connection.query('BEGIN');
      await assert.rejects(connection.query('SELEC'));
      await connection.query('ROLLBACK');
      connection.release();
      assert.equal(await (await stock()).text(), '1');
    });
  });
}

test("retry() repeats a proxy's failure, whatever the program throws", async () => {
  const service = await serve(client, (request, response) => response.end());
  const replicas = [service, await expose((request, response) => response.writeHead(503).end()), await expose((request, response) => response.writeHead(504).end())];
  await client.transaction(() => service()); // The client then knows that "stock" joins.
  await retry(() => client.transaction(async () => assert.ok((await replicas.pop()()).ok)), { attempts: 3 });
});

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

test('a late request reaches another address, but follows no redirect into a service', async () => {
  const stock = await serve(client, (request, response) => response.end()), fetch = wrapFetch({ stock: stock.url }), gate = makeGate();
  const other = await listen(({ url }, response) => response.writeHead(url === '/moved' ? 308 : 200, { Location: stock.url }).end());
  const [plain, moved] = await client.transaction(() => ['/', '/moved'].map(path => gate.opened.then(() => fetch(other + path, { method: 'POST' }))));
  gate.open();
  await assert.rejects(moved, /the transaction is over/);
  assert.equal((await plain).status, 200);
});

test('the blocks of the manual move 10 each', async () => {
  const [service, ...callers] = readBlocks('docs/guide/services.md'), app = makeApp();
  const given = { ...helpers, app, client, pgPool: pool, mysqlPool: attach('bank_m', bankM.makePool()), stockUrl: await listen(app) };
  await runBlock(service.code, given);
  for (const { code } of callers) await assertChange([bankA, bankM], 1, [-10, 10], () => runBlock(code, given));
});
