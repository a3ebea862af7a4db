/** mysql2, for MariaDB and MySQL. */
import type { EventEmitter } from 'node:events';
import type { Readable } from 'node:stream';
import type { Call, Guard } from './guard';
import { CANCEL_TIMEOUT_MS, ERROR, Link, LOST, OK, type Reply } from './link';

type Method = (...args: unknown[]) => unknown;
type Verb = 'query' | 'execute';

interface MysqlError extends Error {
  code?: string;
  errno?: number;
  sqlMessage?: string;
}

/** A connection of the callback interface, which is also inside each one of the promise interface. */
interface Connection extends EventEmitter, Record<Verb | 'escape' | 'escapeId' | 'format', Method> {
  threadId: number;
  config: { queryFormat?: unknown };
  stream?: { destroy(): void };
  promise(): Record<Verb, (...args: unknown[]) => Promise<unknown>>;
  release(): void;
  destroy(): void;
}

const NO_VALUES: never[] = [];
const readText = (field: { string(encoding: string): string | null }) => field.string('utf8');

function disconnect(connection: Connection): void {
  connection.destroy();
  connection.stream?.destroy(); // mysql2 only shuts it down for writing, which a busy server does not answer
}

/** Sends SQL as it is, and reads values as text, whatever the pool's options are. */
function sendPlain(connection: Connection, sql: string, done: (error: MysqlError | null, rows: unknown) => void): void {
  const { config } = connection, { queryFormat } = config;
  config.queryFormat = undefined;
  try {
    connection.query({ sql, values: NO_VALUES, rowsAsArray: true, nestTables: false, typeCast: readText }, done);
  } finally {
    config.queryFormat = queryFormat;
  }
}

class MysqlLink extends Link {
  readonly dialect = 'mysql';
  readonly backend: number;
  readonly promised: ReturnType<Connection['promise']>;

  constructor(readonly connection: Connection) {
    super();
    this.backend = connection.threadId;
    this.promised = connection.promise();
    connection.on('error', () => (this.isBroken = true));
  }

  /** Whether the latest borrower has used the promise interface. */
  wantsPromises = false;

  wrap(guard: Guard): object {
    return this.wantsPromises ? new PromiseConnection(guard, this) : new CallbackConnection(guard, this);
  }

  isTimeout(error: unknown): boolean {
    return (error as MysqlError | undefined)?.code === 'PROTOCOL_SEQUENCE_TIMEOUT';
  }

  protected send(sql: string, onReply: (reply: Reply) => void): void {
    sendPlain(this.connection, sql, (error, value) => {
      if (error?.sqlMessage !== undefined) return onReply({ kind: ERROR, text: error.sqlMessage, number: error.errno });
      if (error) return onReply({ kind: LOST, text: error.message });
      while (Array.isArray(value)) value = value[0]; // the first result, its first row, and that one's first value
      onReply({ kind: OK, text: typeof value === 'string' ? value : undefined });
    });
  }

  /** The pool may have no connection left, so this opens one with the class that pooled ones extend. */
  protected cancel(): Promise<void> {
    return new Promise(resolve => {
      const Plain = Object.getPrototypeOf(this.connection.constructor) as new (options: object) => Connection;
      const killer = new Plain({ config: this.connection.config });
      const finish = () => {
        clearTimeout(timer);
        disconnect(killer);
        resolve();
      };
      const timer = setTimeout(finish, CANCEL_TIMEOUT_MS);
      sendPlain(killer.on('error', finish), `KILL ${this.backend}`, finish);
    });
  }

  protected close(): void {
    disconnect(this.connection);
  }

  protected giveBack(): void {
    this.connection.release();
  }
}

abstract class GuardedConnection {
  readonly #connection: Connection;

  constructor(link: MysqlLink) {
    this.#connection = link.connection;
  }

  get threadId(): number {
    return this.#connection.threadId;
  }

  escape(...args: unknown[]): unknown {
    return this.#connection.escape(...args);
  }

  escapeId(...args: unknown[]): unknown {
    return this.#connection.escapeId(...args);
  }

  format(...args: unknown[]): unknown {
    return this.#connection.format(...args);
  }

  /** Does nothing: the end of the transaction releases the connection. */
  release(): void {}
}

class PromiseConnection extends GuardedConnection {
  readonly #guard: Guard;
  readonly #link: MysqlLink;

  constructor(guard: Guard, link: MysqlLink) {
    super(link);
    this.#guard = guard;
    this.#link = link;
  }

  get connection(): CallbackConnection {
    return new CallbackConnection(this.#guard, this.#link);
  }

  query(...args: unknown[]): Promise<unknown> {
    return this.#guard.promise('query()', this.#link, () => this.#link.promised.query(...args));
  }

  execute(...args: unknown[]): Promise<unknown> {
    return this.#guard.promise('execute()', this.#link, () => this.#link.promised.execute(...args));
  }
}

class CallbackConnection extends GuardedConnection {
  readonly #guard: Guard;
  readonly #link: MysqlLink;

  constructor(guard: Guard, link: MysqlLink) {
    super(link);
    this.#guard = guard;
    this.#link = link;
  }

  promise(): PromiseConnection {
    return new PromiseConnection(this.#guard, this.#link);
  }

  query(...args: unknown[]): unknown {
    return this.#send('query', args);
  }

  execute(...args: unknown[]): unknown {
    return this.#send('execute', args);
  }

  #send(verb: Verb, args: unknown[]): unknown {
    const { connection } = this.#link, last = args.findIndex(argument => typeof argument === 'function');
    if (last < 0) return this.#stream(verb, args);
    const send = (done: unknown) => connection[verb](...args.slice(0, last), done);
    return this.#guard.callback(`${verb}()`, this.#link, args[last] as Method, send);
  }

  /** Without a callback, the query reports its rows and its error as events. */
  #stream(verb: Verb, args: unknown[]): unknown {
    const what = `${verb}() without a callback`;
    this.#guard.checkOpen(what);
    const query = this.#link.connection[verb](...args) as EventEmitter & { stream(options: unknown): Readable };
    const makeStream = query.stream.bind(query);
    let stream: Readable | undefined;
    const fail = (error: unknown) => stream?.destroy(error as Error);
    const call: Call = { what, link: this.#link, fail, isDropped: () => !!stream?.destroyed };
    this.#guard.begin(call);
    query.stream = options => (stream = makeStream(options));
    query.prependListener('end', () => this.#guard.end(call));
    return query.prependListener('error', error => {
      if (query.listenerCount('error') === 1) this.#guard.veto(`${what} has failed`, error);
      this.#guard.end(call);
    });
  }
}

const links = new WeakMap<Connection, MysqlLink>();

export async function takeMysqlLink(pool: { getConnection: Method }): Promise<Link> {
  let wantsPromises = false;
  const connection = await new Promise<Connection>((resolve, reject) => {
    // A pool of the promise interface ignores the callback.
    const promise = pool.getConnection((error: Error | null, taken: Connection) => (error ? reject(error) : resolve(taken))) as
      | Promise<{ connection: Connection }>
      | undefined;
    wantsPromises = typeof promise?.then === 'function';
    if (wantsPromises) promise?.then(taken => resolve(taken.connection), reject);
  });
  if (!links.has(connection)) links.set(connection, new MysqlLink(connection));
  return Object.assign(links.get(connection)!, { wantsPromises });
}
