// joinRequests() under Express and node:http.
import assert from 'node:assert/strict';
import { AsyncResource } from 'node:async_hooks';
import { once } from 'node:events';
import { connect, createServer } from 'node:http2';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { test } from 'node:test';
import { attach, joinRequests, retry, UsageError } from 'assent';
import express from 'express';
import express4 from 'express4';
import { add, assertChange, bankA, makeClient, makeGate } from './banks.mjs';
import { expose, makeApp, serve } from './servers.mjs';

const ID = 82;
const client = makeClient(), service = makeClient();
const pool = attach('bank_a', bankA.makePool());
const mishap = new Error('mishap');
const deposit = () => pool.query(add(ID, 1));
const depositing = (request, response, next) => deposit().then(() => next(), next);
const answer = (request, response) => response.end('done');
const check = (name, amount, action) => test(name, () => assertChange([bankA], ID, [amount], action));
const assertUndone = stock => assert.rejects(client.transaction(() => stock().then(() => Promise.reject(mishap))), mishap);
/** Calls back as a library with its own socket does. */
const withoutContext = AsyncResource.bind(callback => callback());

/** Checks that the vote is a refusal, and returns the response's status and text. */
async function readRefusal({ url }, message) {
  let result;
  await assert.rejects(client.transaction(async t => {
    const call = t.call('stock'), response = await fetch(url, { headers: { 'Assent-Context': call.context } });
    result = [response.status, await response.text()];
    call.accept(response.headers.get('Assent-Vote'));
  }), { message, retryable: false });
  return result;
}

for (const [name, make] of [['Express 5', express], ['Express 4', express4]]) {
  const serve = (...handlers) => expose(makeApp(make).use(joinRequests(service), ...handlers));

  check(`${name}: a handler takes part behind a body parser, and runs as before without the header`, 2, async () => {
    const stock = await serve(make.json(), depositing, (request, response) => response.status(201).cookie('a', '1').json(request.body));
    const post = () => stock('/', { headers: { 'Content-Type': 'application/json' }, body: '{"n":1}' });
    await assertUndone(post);
    for (const [response, hasVote] of [[await client.transaction(post), true], [await post(), false]]) {
      const { status, headers } = response;
      assert.deepEqual([status, await response.json(), headers.get('Set-Cookie'), headers.has('Assent-Vote')], [201, { n: 1 }, 'a=1; Path=/', hasVote]);
    }
  });

  check(`${name}: a middleware that loses the context does not make the handler commit alone`, 0, async () =>
    assertUndone(await serve((request, response, next) => withoutContext(next), make.Router().post('/', depositing, answer))));

  check(`${name}: an error refuses, whatever the error middleware answers`, 0, async () => {
    const fail = (request, response, next) => next(mishap);
    assert.equal((await readRefusal(await serve(depositing, fail), /mishap/))[0], 500);
    const excuse = (error, request, response, next) => (error === mishap ? response.send('sorry') : next(error));
    assert.deepEqual(await readRefusal(await serve(depositing, fail, excuse), /mishap/), [409, 'mishap\n']);
  });

  check(`${name}: an error of app.param() or res.render() refuses too`, 0, async () => {
    const app = makeApp(make).use(joinRequests(service), depositing).param('id', (request, response, next) => next(mishap));
    app.get('/items/:id', answer).get('/page', (request, response) => response.render('missing'));
    const { url } = await expose(app.use((error, request, response, next) => (error ? response.send('sorry') : next())));
    for (const [path, message] of [['/items/1', /mishap/], ['/page', /engine/]]) assert.equal((await readRefusal({ url: url + path }, message))[0], 409);
  });

  check(`${name}: an error after the response has begun refuses`, 0, async () => {
    for (const method of ['write', 'end']) {
      const stock = await serve(depositing, (request, response) => {
        response[method]('fine');
        throw mishap;
      });
      assert.deepEqual(await readRefusal(stock, /mishap/), [409, 'mishap\n']);
    }
  });
}

check('a status of 400 or more refuses, and the response stays', 0, async () => {
  const stock = await serve(service, depositing, (request, response) => response.status(422).send('sold out'));
  assert.deepEqual(await readRefusal(stock, /status 422: sold out/), [422, 'sold out']);
});

check("a plain response keeps the headers of writeHead(), except for a vote", 0, async () => {
  const stock = await serve(service, joinRequests(service), (request, response) =>
    response.writeHead(200, 'Fine', ['Vary', 'Cookie', 'X-Part', 'a', 'X-Part', 'b', 'Assent-Vote', 'inner']).end());
  const { statusText, headers } = await stock();
  assert.deepEqual([statusText, ...['Vary', 'X-Part', 'Assent-Vote'].map(name => headers.get(name))], ['Fine', 'Cookie, Assent-Context', 'a, b', null]);
});

check('a failed vote replaces the response', 0, async () => {
  await bankA.pool.query('CREATE TABLE node_voted (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)');
  const stock = await serve(service, depositing, (request, response) =>
    pool.query('INSERT INTO node_voted VALUES (1), (1)').then(() => response.json({ ok: true })));
  const [status, text] = await readRefusal(stock, /duplicate key/);
  assert.equal(status, 409);
  assert.match(text, /duplicate key/);
});

check('a failed join does not run the handler', 0, async () => {
  const stock = await expose(makeApp().use(joinRequests(service, { callers: ['nobody'] }), depositing, answer));
  assert.equal((await readRefusal(stock, /stock/))[0], 403);
  const { status, headers } = await stock('/', { headers: { 'Assent-Context': 'nonsense' } });
  assert.deepEqual([status, headers.get('Content-Type'), headers.has('Assent-Vote')], [409, 'text/plain; charset=utf-8', true]);
});

check('a closed client answers 503, so that the caller can retry on another replica', 1, async () => {
  const closed = makeClient(), replicas = [await serve(service, depositing, answer), await serve(closed, depositing, answer)];
  await closed.close();
  await client.transaction(async () => (await serve(service, answer))()); // The client then knows that "stock" joins.
  await retry(() => client.transaction(async () => assert.ok((await replicas.pop()()).ok)));
});

check('a handler that forwards its headers does not pass the context on', 0, async () => {
  const stock = await serve(service, ({ headers, headersDistinct, rawHeaders }, response) => response.json([headers, headersDistinct, rawHeaders]));
  const text = await (await client.transaction(() => stock('/', { headers: { 'X-Kept': 'yes' } }))).text();
  assert.deepEqual([text.match(/assent-context/gi), text.match(/x-kept/gi).length], [null, 3]);
});

check('writeHead(), write() and pipe() are held back until the vote', 5, async () => {
  const writers = [
    response => response.writeHead(200, 'Fine', ['X-Part', 'a', 'X-Part', 'b']).write('61', 'hex', () => response.end(Buffer.from('b'))),
    response => Readable.from(['a', 'b']).pipe(response.writeHead(200, { 'X-Part': ['a', 'b'] })),
    response => pipeline(Readable.from(['a', 'b']), response.set('X-Part', 'a, b')),
    response => (response.set('X-Part', 'a, b').flushHeaders(), response.end('ab')),
    response => (response.set({ 'X-Part': 'a, b', 'Content-Length': 2 }).flushHeaders(), setTimeout(() => response.end('ab'), 1100)),
  ];
  for (const write of writers) {
    const response = await client.transaction((await serve(service, depositing, (request, response) => write(response))).bind(null, '/'));
    assert.deepEqual([await response.text(), response.headers.get('X-Part')], ['ab', 'a, b']);
  }
});

check('a stream is refused, and its handler can go on without harm', 0, async () => {
  const endless = function* () {
    for (const chunk = Buffer.alloc(1 << 20); ;) yield chunk;
  };
  const starts = [r => r.flushHeaders(), r => r.type('text/event-stream').write(':\n'), r => r.writeHead(101), r => Readable.from(endless()).pipe(r)];
  for (const start of starts) {
    let held;
    const stock = await serve(service, depositing, (request, response) => void start((held = response)));
    assert.equal((await readRefusal(stock, /cannot stream/))[0], 409);
    held.status(200).json('late');
  }
});

check('queries that follow end() at once take part', 2, async () => {
  const stock = await serve(service, async (request, response) => {
    response.end();
    await deposit();
    await deposit();
  });
  await assertUndone(stock);
  await client.transaction(() => stock());
});

check("later work is refused, but an earlier middleware's listener stays outside", 1, async () => {
  const [logged, late] = [makeGate(), makeGate()];
  const atFinish = (gate, work) => (request, response, next) => response.once('finish', () => gate.open(work().catch(error => error))) && next();
  const stock = await expose(makeApp().use(atFinish(logged, deposit), joinRequests(service), atFinish(late, () => service.transaction(deposit)), answer));
  await client.transaction(() => stock());
  assert.match((await late.opened).message, /the transaction is over/);
  assert.equal((await logged.opened).rowCount, 1);
});

check('a caller that disconnects makes the service roll back', 0, async () => {
  const cancel = new AbortController(), stopped = makeGate();
  const stock = await serve(service, depositing, () => {
    stopped.open(pool.query(bankA.sleep).catch(error => error));
    cancel.abort();
  });
  await assert.rejects(client.transaction(() => stock('/', { signal: cancel.signal })), { name: 'AbortError' });
  assert.equal((await stopped.opened).name, 'RolledBackError');
  await bankA.pool.query(add(ID, 0)); // The row is free.
});

check('node:http: the listeners of the request take part, and an error refuses', 1, async () => {
  const join = joinRequests(service), serve = handler => expose((request, response) => join(request, response, () => handler(request, response)));
  const stock = await serve((request, response) => request.resume().on('end', () => deposit().then(() => response.end())));
  await assertUndone(() => stock('/', { body: Buffer.alloc(1 << 20) }));
  await client.transaction(() => stock());
  const warned = once(process, 'warning');
  assert.deepEqual(await readRefusal(await serve(() => deposit().then(() => Promise.reject(mishap))), /mishap/), [409, 'mishap\n']);
  assert.equal((await warned)[0].cause, mishap);
});

check('node:http2: a handler takes part, and an error refuses', 3, async () => {
  const join = joinRequests(service), warnings = [], onWarning = ({ name }) => warnings.push(name);
  let handle;
  const server = createServer((request, response) => join(request, response, () => deposit().then(() => handle(request, response))));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const session = connect(`http://127.0.0.1:${server.address().port}`), answers = [];
  const call = (method, handler) => client.transaction(async t => {
    handle = handler;
    const stock = t.call('stock'), stream = session.request({ ':method': method, 'Assent-Context': stock.context }).end();
    const [headers] = await once(stream, 'response');
    answers.push([headers[':status'], await text(stream)]);
    stock.accept(headers['assent-vote']);
  });
  process.on('warning', onWarning);
  try {
    await call('POST', ({ headers, rawHeaders }, response) => response.end(String(/assent/i.test(JSON.stringify([headers, rawHeaders])))));
    await call('POST', (request, response) => response.writeHead(204, { 'X-Stock': '1' }).end());
    await call('HEAD', answer);
    await assert.rejects(call('POST', () => Promise.reject(mishap)), /mishap/);
  } finally {
    process.off('warning', onWarning);
    session.destroy();
    server.close();
  }
  assert.deepEqual(answers, [[200, 'false'], [204, ''], [200, ''], [409, 'mishap\n']]);
  assert.deepEqual(warnings, ['AssentWarning']);
});

check('a wrong set-up is refused', 0, async () => {
  for (const args of [[], [service, { caller: ['a'] }], [service, { callers: 'a' }]]) assert.throws(() => joinRequests(...args), UsageError);
  await readRefusal(await serve(service, joinRequests(service), depositing, answer), /once for each route/);
});
