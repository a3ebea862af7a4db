/** node-postgres. */
import { connect } from 'node:net';
import { UsageError } from './errors';
import type { Call, Guard } from './guard';
import { CANCEL_TIMEOUT_MS, ERROR, Link, LOST, OK, type Reply } from './link';

type Method = (...args: unknown[]) => unknown;

interface ServerMessage {
  message: string;
  severity?: string;
  code?: string;
}

interface PgClient {
  host: string;
  port: number;
  processID: number;
  secretKey: number;
  query: Method;
  escapeIdentifier(text: string): string;
  escapeLiteral(text: string): string;
  release(destroy?: boolean): void;
  on(event: 'error' | 'notice', listener: (message: ServerMessage) => void): void;
}

/** A cursor or a stream: pg calls these methods as the server answers. */
interface Submittable extends Record<'handleCommandComplete' | 'handleError' | 'handleReadyForQuery', Method> {
  destroyed?: boolean;
}

const CANCEL_REQUEST_CODE = 80877102;
const AS_TEXT = { getTypeParser: () => String };
const BEGIN = /^\s*(begin|start\s+transaction)\b/i;

class PgLink extends Link {
  readonly dialect = 'postgresql';
  readonly backend: number;
  #hasWarned = false;

  constructor(readonly client: PgClient) {
    super();
    this.backend = client.processID;
    // The pool does not listen while a client is checked out, so a lost connection would end the process.
    client.on('error', () => (this.isBroken = true));
    // The severity is translated. Lesser notices have codes of class 00.
    client.on('notice', ({ severity, code }) => (this.#hasWarned ||= severity === 'WARNING' || !code?.startsWith('00')));
  }

  wrap(guard: Guard): object {
    return new PgConnection(guard, this);
  }

  isTimeout(error: unknown): boolean {
    return (error as Error | undefined)?.message === 'Query read timeout';
  }

  protected send(text: string, onReply: (reply: Reply) => void): void {
    type Rows = { rows: (string | null)[][] };
    this.#hasWarned = false;
    this.client.query({ text, rowMode: 'array', types: AS_TEXT }, (error: ServerMessage | null, results: Rows | Rows[]) => {
      const warned = this.#hasWarned;
      if (error?.severity) return onReply({ kind: ERROR, text: error.message, sqlstate: error.code, warned });
      if (error) return onReply({ kind: LOST, text: error.message });
      const result = Array.isArray(results) ? results.find(({ rows }) => rows.length > 0) : results;
      onReply({ kind: OK, text: result?.rows[0]?.[0] ?? undefined, warned });
    });
  }

  protected cancel(): Promise<void> {
    const { host, port, processID, secretKey } = this.client;
    const request = Buffer.alloc(16);
    [request.length, CANCEL_REQUEST_CODE, processID, secretKey].forEach((n, i) => request.writeInt32BE(n | 0, 4 * i));
    return new Promise(resolve => {
      const socket = host.startsWith('/') ? connect(`${host}/.s.PGSQL.${port}`) : connect(port, host);
      socket.setTimeout(CANCEL_TIMEOUT_MS, () => socket.destroy());
      socket.on('error', () => {}).on('close', () => resolve());
      socket.resume().write(request);
    });
  }

  protected close(): void {
    this.client.release(true);
  }

  protected giveBack(): void {
    this.client.release();
  }
}

class PgConnection {
  readonly #guard: Guard;
  readonly #link: PgLink;

  constructor(guard: Guard, link: PgLink) {
    this.#guard = guard;
    this.#link = link;
  }

  query(query: string | { text?: string; submit?: unknown; callback?: unknown }, ...rest: unknown[]): unknown {
    const config = typeof query === 'string' ? undefined : query;
    if (typeof config?.submit === 'function') return this.#submit(config as Submittable, rest);
    const send = (...args: unknown[]) => {
      // A query builder's own transaction would go on to commit this branch alone.
      if (BEGIN.test(config?.text ?? (query as string))) {
        throw new UsageError('query(): the connection is in a transaction already. Use SAVEPOINT instead of BEGIN');
      }
      return this.#link.client.query(query, ...args);
    };
    const callback = rest.find(argument => typeof argument === 'function') ?? config?.callback;
    if (!callback) return this.#guard.promise('query()', this.#link, () => send(rest[0]) as Promise<unknown>);
    const values = rest[0] === callback ? undefined : rest[0];
    return this.#guard.callback('query()', this.#link, callback as Method, done => send(values, done));
  }

  #submit(stream: Submittable, rest: unknown[]): unknown {
    const call: Call = { what: 'a cursor or stream', link: this.#link, fail: () => {}, isDropped: () => !!stream.destroyed };
    this.#guard.begin(call);
    for (const name of ['handleCommandComplete', 'handleError', 'handleReadyForQuery'] as const) {
      const handle = stream[name];
      stream[name] = (...args) => {
        this.#guard.end(call);
        return handle.apply(stream, args);
      };
    }
    return this.#link.client.query(stream, ...rest);
  }

  escapeIdentifier(text: string): string {
    return this.#link.client.escapeIdentifier(text);
  }

  escapeLiteral(text: string): string {
    return this.#link.client.escapeLiteral(text);
  }

  /** Does nothing: the end of the transaction releases the connection. */
  release(): void {}
}

const links = new WeakMap<PgClient, PgLink>();

export async function takePgLink(pool: { connect(): Promise<unknown> }): Promise<Link> {
  const client = (await pool.connect()) as PgClient;
  if ('native' in client) {
    client.release();
    throw new UsageError("pg-native is not supported; use pg's own Pool");
  }
  if (!links.has(client)) links.set(client, new PgLink(client));
  return links.get(client)!;
}
