/** Makes each request of `fetch` to a known service a call of the current transaction. */
import { findTransaction, readScope } from '../core/context';
import { readMessage } from '../rules/causes';
import { UsageError } from '../errors';
import { CONTEXT_HEADER, VOTE_HEADER } from './headers';
import { watchBody } from './response-body';
import type { Transaction } from '../core/transaction';

type Fetch = typeof fetch;
type Body = RequestInit['body'];
type FindService = (url: URL) => string | undefined;

/** The limit of the Fetch standard. */
const MAX_REDIRECTS = 20;
const REDIRECTS = [301, 302, 303, 307, 308];
const PROXY_FAILURES = [502, 503, 504];
/** Besides a system call's: the time limit for connecting, and a failed handshake of TLS. */
const UNSENT_CODE = /^(UND_ERR_CONNECT_TIMEOUT|ERR_SSL_WRONG_VERSION_NUMBER|UNABLE_TO_VERIFY_LEAF_SIGNATURE)$|(^|_)CERT(_|$)/;
const BODY_HEADERS = ['Content-Encoding', 'Content-Language', 'Content-Length', 'Content-Location', 'Content-Type'];
const ORIGIN_HEADERS = ['Authorization', 'Cookie', 'Host', 'Proxy-Authorization'];

/** One request on the way through the redirects. */
interface Hop {
  url: URL;
  method: string;
  headers: Headers;
  readBody: () => Body | Promise<Body>;
  /** The first request has used up the body. */
  isStream?: boolean;
}

const isRead = (method: string) => /^(get|head)$/i.test(method);

function once<T>(read: () => T): () => T {
  let result: [T] | undefined;
  return () => (result ??= [read()])[0];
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
  response.body?.cancel?.().catch(() => {}); // A body of node-fetch has no such method.
}

/** Returns the next request, as the Fetch standard makes it. */
function redirect(hop: Hop, status: number, location: string): Hop {
  const url = new URL(Buffer.from(location, 'latin1').toString(), hop.url), headers = new Headers(hop.headers), method = hop.method.toUpperCase();
  if (!isHttp(url)) throw new TypeError(`fetch failed: cannot follow the redirect to ${location}`);
  if (url.origin !== hop.url.origin) for (const name of ORIGIN_HEADERS) headers.delete(name);
  if (status !== 303 && hop.isStream) throw new TypeError(`fetch failed: cannot send a stream again to ${location}`);
  if (status === 303 ? method === 'HEAD' : status > 303 || method !== 'POST') return { ...hop, url, headers };
  for (const name of BODY_HEADERS) headers.delete(name);
  return { url, method: 'GET', headers, readBody: () => null };
}

/** Whether the error proves that the request has not left. It may have one cause for each address of the host. */
function isUnsent(error: unknown): boolean {
  const { cause, errors, code = '', syscall } = Object(error) as { cause?: unknown; errors?: unknown[]; code?: string; syscall?: string };
  if (syscall === 'connect' || syscall === 'getaddrinfo' || UNSENT_CODE.test(code)) return true;
  return Array.isArray(errors) ? errors.length > 0 && errors.every(isUnsent) : error instanceof TypeError && isUnsent(cause);
}

const explain = (error: unknown) => readMessage((Object(error) as Error).cause ?? error);

/**
 * One call of the program's `fetch` in a transaction. It follows redirects itself, because plain `fetch` would take a context along,
 * and drop that redirect's vote.
 */
class Journey {
  readonly #given: Partial<Request>;
  readonly #mode: Request['redirect'];
  /** The program's own signal. That of our Request would stop following it when the garbage collector frees the Request. */
  readonly #signal: RequestInit['signal'];

  constructor(
    readonly transaction: Transaction, readonly findService: FindService, readonly base: Fetch,
    readonly input: Parameters<Fetch>[0], readonly init: RequestInit | undefined,
  ) {
    this.#given = input as Partial<Request>;
    this.#mode = init?.redirect ?? this.#given.redirect ?? 'follow';
    this.#signal = init?.signal === undefined ? this.#given.signal : init.signal;
  }

  async startAtService(url: URL): Promise<Response> {
    const request = new Request(this.input, this.init), body = request.body && (await request.arrayBuffer());
    const hop: Hop = { url, method: request.method, headers: request.headers, readBody: () => body };
    hop.headers.delete(CONTEXT_HEADER);
    return this.#follow(hop, await this.#send(hop));
  }

  /** Passes the program's own arguments, so that a large body stays a stream. */
  async startElsewhere(url: URL): Promise<Response> {
    const { input, init, base } = this, given = this.#given, method = init?.method ?? given.method ?? 'GET';
    const headers = new Headers(init?.headers ?? given.headers), context = headers.get(CONTEXT_HEADER);
    if (context && this.transaction.awaitsVote(context)) return base(input, init); // It is the request of t.call(), or of another hook.
    headers.delete(CONTEXT_HEADER);
    const cleaned = context === null ? init : { ...init, headers };
    // Leave a download with `integrity` to fetch, because a redirect's body would fail that check.
    if (this.#mode !== 'follow' || ((init?.integrity ?? given.integrity) && isRead(method))) return base(input, cleaned);
    const body = init?.body ?? null, copy = body === null && given.body ? given.clone!() : undefined;
    const hop: Hop = { url, method, headers, isStream: Symbol.asyncIterator in Object(body), readBody: once(() => copy?.arrayBuffer() ?? body) };
    return this.#follow(hop, await base(input, { ...cleaned, redirect: 'manual' }));
  }

  async #follow(hop: Hop, response: Response): Promise<Response> {
    for (let count = 0; ; count++) {
      const location = REDIRECTS.includes(response.status) && response.headers.get('Location');
      if (!location || this.#mode === 'manual') return count > 0 ? Object.defineProperty(response, 'redirected', { value: true }) : response;
      discard(response);
      if (this.#mode === 'error') throw new TypeError(`fetch failed: unexpected redirect to ${location}`);
      if (count === MAX_REDIRECTS) throw new TypeError(`fetch failed: more than ${MAX_REDIRECTS} redirects`);
      const next = (hop = redirect(hop, response.status, location)), service = this.findService(next.url);
      if (service === undefined && response.headers.has(VOTE_HEADER) && !isRead(next.method)) {
        this.transaction.gate.refuse('fetch()', `a service has redirected a ${next.method} to ${next.url.origin}${next.url.pathname}, ` +
          'where it would commit by itself. Add that address to the services of wrapFetch()');
      }
      response = await (service === undefined ? this.#send(next) : track(this.transaction, service, () => this.#send(next)));
    }
  }

  async #send({ url, method, headers: own, readBody }: Hop): Promise<Response> {
    const { base } = this, headers = new Headers(own), body = await readBody(), service = this.findService(url), signal = this.#signal;
    const send = async () => base(url.href, { ...this.init, method, headers, body, signal, redirect: 'manual' });
    if (service === undefined) return send();
    const call = this.transaction.openCall(`fetch() to ${service}`, service), wasAborted = signal?.aborted;
    call.state = 'awaited';
    headers.set(CONTEXT_HEADER, call.context);
    headers.append('Cache-Control', 'no-cache, no-store');
    const response = await send().catch((error: unknown) => {
      call.fail(explain(error), !wasAborted && !isUnsent(error));
      throw error;
    });
    const vote = response.headers.get(VOTE_HEADER);
    try {
      if (!vote && PROXY_FAILURES.includes(response.status)) call.fail(`the response has the status ${response.status}, and no vote`, true);
      else call.accept(vote);
    } catch (error) {
      discard(response);
      throw error;
    }
    return vote ? watchBody(response, error => call.fail(explain(error), true)) : response;
  }
}

/** Makes the transaction fail if it ends before the request. */
function track(transaction: Transaction, service: string, send: () => Promise<Response>): Promise<Response> {
  const what = `fetch() to ${service}`;
  return transaction.guard.track(what, undefined, () => (findTransaction(what), send()));
}

/**
 * Returns a `fetch` that takes the current transaction along to `services`, which has the base URL for each name. It rejects
 * if a service refuses. It sends all requests with `base`; the default is the global `fetch` at the time of this call.
 */
export function wrapFetch(services: Record<string, string | URL>, base: Fetch = fetch): Fetch {
  if (typeof base !== 'function') throw new UsageError('wrapFetch() needs a function such as fetch as its second argument');
  const findService = indexServices(services);
  return (input, init) => {
    const { transaction } = readScope(), url = transaction ? parseUrl(input) : undefined;
    if (!transaction || !isHttp(url)) return base(input, init);
    const journey = new Journey(transaction, findService, base, input, init), service = findService(url);
    return service === undefined ? journey.startElsewhere(url) : track(transaction, service, () => journey.startAtService(url));
  };
}
