// calls-adapter.mjs fetch|http|express|express4|fastify: the caller or a service of ../calls/README.md.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Readable } from 'node:stream';
import { attach, Client, joinRequests, retry, wrapFetch } from 'assent';
import pg from 'pg';
import { makeTask, run, serve } from './programs.mjs';

const name = process.argv[2], client = new Client(), join = joinRequests(client);
const handled = new Error('handled'), missing = Object.assign(new Error('missing'), { statusCode: 404 });
let pool, fetch, server;

/** Runs a request's steps, and returns the text or the stream to answer with. */
async function handle(request, response) {
  const answer = { body: '' };
  await run({ ...makeTask({}), request, response, answer }, JSON.parse(new URL(request.url, 'http://service').searchParams.get('steps')));
  return answer.body;
}

const send = (response, body) => (body instanceof Readable ? body.pipe(response) : response.end(body));

async function makeExpress() {
  const app = (await import(name)).default().set('env', 'test').use(join);
  app.all('/run', (request, response, next) => handle(request, response).then(body => send(response, body), next));
  return app.use((error, request, response, next) => (error === handled ? response.send('sorry') : next(error)));
}

const FRAMEWORKS = {
  express: makeExpress,
  express4: makeExpress,

  http: () => (request, response) => join(request, response, () => handle(request, response).then(body => send(response, body), error =>
    response.writeHead(error.statusCode ?? 500).end())),

  async fastify() {
    const app = (await import('./libraries/fastify.mjs')).default();
    app.addHook('onRequest', (request, reply, done) => join(request.raw, reply.raw, done));
    app.setErrorHandler((error, request, reply) => (error === handled ? reply.code(200).send('sorry') : reply.send(error)));
    await app.all('/run', (request, reply) => handle(request.raw, reply.raw)).ready();
    return app.routing;
  },
};

async function open({ ports, services, pool_size: connectionLimit }) {
  const [[resource, port]] = Object.entries(ports);
  const options = { host: '127.0.0.1', port, user: 'app', database: 'bank' };
  if (connectionLimit) pool = attach(resource, (await import('mysql2/promise')).createPool({ ...options, connectionLimit }));
  else pool = attach(resource, new pg.Pool(options).on('error', () => {}));
  fetch = services && wrapFetch(services);
  if (fetch) return {};
  await once((server = createServer(await FRAMEWORKS[name]()).listen(0, '127.0.0.1')), 'listening');
  return { port: server.address().port, handles_errors: name !== 'http' };
}

const request = use => async (task, service, method, url) => {
  const response = await fetch(url, { method });
  await use(response);
  task.program.seen.push(String(response.status));
};

await serve(open, {
  transaction: (task, list) => client.transaction(() => run(task, list)),
  retry: (task, attempts, list) => retry(() => (task.program.runs++, run(task, list)), { attempts }),
  sql: (task, resource, text) => pool.query(text),
  read: (task, resource, text) => pool.query(text),
  request: request(response => response.text()),
  peek: request(response => response.body.cancel()),
  close: () => client.close(),
  status: ({ response }, status) => (response.statusCode = status),
  header: ({ response }, header, value) => response.setHeader(header, value),
  echo: ({ request, answer }, header) => (answer.body = request.headers[header.toLowerCase()] ?? 'none'),
  handled: () => Promise.reject(handled),
  missing: () => Promise.reject(missing),
  pieces: ({ answer }) => (answer.body = Readable.from(['do', 'ne'])),
});
server?.close();
server?.closeAllConnections();
await Promise.allSettled([client.close(), pool?.end()]);
