// HTTP services in the test's own process.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after } from 'node:test';
import { joinRequests, wrapFetch } from 'assent';
import express from 'express';

const servers = [];
after(() => servers.forEach(server => (server.close(), server.closeAllConnections())));

/** Returns the URL. */
export async function listen(handler) {
  const server = createServer(handler).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

export const makeApp = (make = express) => make().set('env', 'test'); // Otherwise it logs each error.

/** Serves `handler`, and returns a function that calls it as the service "stock". */
export async function expose(handler) {
  const url = await listen(handler), fetch = wrapFetch({ stock: url });
  return Object.assign((path = '/', init = {}) => fetch(url + path, { method: 'POST', ...init }), { url });
}

/** The same for handlers of Express, behind the middleware. */
export const serve = (client, ...handlers) => expose(makeApp().use(joinRequests(client), ...handlers));
