/** Makes each request of `fetch` to a known service a call of the current transaction. */
import { findTransaction, readScope } from '../core/context';
import { readMessage } from '../rules/causes';
import { UsageError } from '../errors';
import { CONTEXT_HEADER, VOTE_HEADER } from './headers';
import type { Transaction } from '../core/transaction';

type Fetch = typeof fetch;
type FindService = (url: URL) => string | undefined;

/** The limit of the Fetch standard. */
const MAX_REDIRECTS = 20;
const REDIRECTS = [301, 302, 303, 307, 308];
const PROXY_FAILURES = [502, 503, 504];
const BODY_HEADERS = ['Content-Encoding', 'Content-Language', 'Content-Length', 'Content-Location', 'Content-Type'];
const ORIGIN_HEADERS = ['Authorization', 'Cookie', 'Host', 'Proxy-Authorization'];

/** One request on the way through the redirects. */
interface Hop {
  url: URL;
  method: string;
  headers: Headers;
  body: ArrayBuffer | null;
}

function parseUrl(input: unknown): URL | undefined {
  try {
    return new URL((input as Partial<Request>).url ?? String(input));
  } catch {
    return undefined;
  }
}

const isHttp = (url: URL | undefined): url is URL => url?.protocol === 'http:' || url?.protocol === 'https:';

/** The slash at the end keeps /stock from matching /stockholm. */
const makePrefix = ({ origin, pathname }: URL) => origin + pathname.replace(/\/?$/, '/');

function indexServices(services: Record<string, string | URL>): FindService {
  if (typeof services !== 'object' || services === null) throw new UsageError("wrapFetch() needs the services, such as { stock: 'http://stock' }");
  const known = Object.entries(services).map(([name, base]) => {
    const url = parseUrl(base);
    if (!isHttp(url)) throw new UsageError(`wrapFetch(): ${name} has the URL "${String(base)}". Write one such as http://${name}:8080`);
    return { name, prefix: makePrefix(url) };
  }).sort((a, b) => b.prefix.length - a.prefix.length);
  return url => known.find(({ prefix }) => makePrefix(url).startsWith(prefix))?.name;
}

function discard(response: Response): void {
  response.body?.cancel().catch(() => {});
}

/** Returns the next request, as the Fetch standard makes it. */
function redirect(hop: Hop, status: number, location: string): Hop {
  const url = new URL(location, hop.url), headers = new Headers(hop.headers);
  if (!isHttp(url)) throw new TypeError(`fetch failed: cannot follow the redirect to ${location}`);
  if (url.origin !== hop.url.origin) for (const name of ORIGIN_HEADERS) headers.delete(name);
  const becomesGet = status === 303 ? hop.method !== 'HEAD' : status < 303 && hop.method === 'POST';
  if (!becomesGet) return { ...hop, url, headers };
  for (const name of BODY_HEADERS) headers.delete(name);
  return { url, method: 'GET', headers, body: null };
}

async function sendCall(t: Transaction, service: string, hop: Hop, send: (hop: Hop) => Promise<Response>): Promise<Response> {
  const call = t.call(service), headers = new Headers(hop.headers);
  headers.set(CONTEXT_HEADER, call.context);
  const response = await send({ ...hop, headers }).catch((error: unknown) => {
    call.noteLost(readMessage((Object(error) as Error).cause ?? error));
    throw error;
  });
  const vote = response.headers.get(VOTE_HEADER);
  try {
    if (!vote && PROXY_FAILURES.includes(response.status)) call.noteLost(`the response has the status ${response.status}, and no vote`);
    else call.accept(vote);
  } catch (error) {
    discard(response);
    throw error;
  }
  return response;
}

/** `fetch` would send the context on to any address, and would drop the vote of a redirect. So this follows them itself. */
async function follow(request: Request, send: (hop: Hop) => Promise<Response>): Promise<Response> {
  const { url, method, headers } = request;
  let hop: Hop = { url: new URL(url), method, headers, body: request.body && (await request.arrayBuffer()) };
  for (let count = 0; ; count++) {
    const response = await send(hop), location = REDIRECTS.includes(response.status) && response.headers.get('Location');
    if (!location || request.redirect === 'manual') return count > 0 ? Object.defineProperty(response, 'redirected', { value: true }) : response;
    discard(response);
    if (request.redirect === 'error') throw new TypeError(`fetch failed: unexpected redirect to ${location}`);
    if (count === MAX_REDIRECTS) throw new TypeError(`fetch failed: more than ${MAX_REDIRECTS} redirects`);
    hop = redirect(hop, response.status, location);
  }
}

/**
 * Returns a `fetch` that takes the current transaction along to `services`, which has the base URL for each name. It rejects
 * if a service refuses. Other requests go to `base` unchanged; the default is the global `fetch` at the time of this call.
 */
export function wrapFetch(services: Record<string, string | URL>, base: Fetch = fetch): Fetch {
  if (typeof base !== 'function') throw new UsageError('wrapFetch() needs a function such as fetch as its second argument');
  const findService = indexServices(services);
  return (input, init) => {
    const url = readScope().transaction ? parseUrl(input) : undefined, first = url && findService(url);
    if (first === undefined) return base(input, init);
    const what = `fetch() to ${first}`;
    return readScope().transaction!.guard.track(what, undefined, () => {
      const t = findTransaction(what)!, request = new Request(input, init);
      // The signal of our own Request would stop following the program's when the garbage collector frees it.
      const signal = init?.signal === undefined ? (input as Partial<Request>).signal : init.signal;
      const send = async ({ url, ...parts }: Hop) => base(url.href, { ...init, ...parts, signal, redirect: 'manual' });
      return follow(request, hop => {
        const service = findService(hop.url);
        return service === undefined ? send(hop) : sendCall(t, service, hop, send);
      });
    });
  };
}
