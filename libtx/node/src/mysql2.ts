/** mysql2, for MariaDB and MySQL. */
import { randomUUID } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import { UsageError } from './errors';
import { type Guard, HOW_TO_END, HOW_TO_NEST } from './guard';
import { CANCEL_TIMEOUT_MS, ERROR, type Fault, Link, LOST, OK, refuseMethods, type Reply } from './link';

type Method = (...args: unknown[]) => unknown;

interface MysqlError extends Error {
  code?: string;
  errno?: number;
  sqlMessage?: string;
}

/** mysql2's callback connection. Its promise connections wrap one of these. */
interface Connection extends EventEmitter, Record<'query' | 'escape' | 'escapeId' | 'format', Method> {
  threadId: number;
  config: { queryFormat?: unknown };
  _pool?: { config: { resetOnRelease?: boolean } };
  stream?: { destroy(): void };
  /** Queues every command. One that prepares a statement has its text in `query`. */
  addCommand(command: { sql?: string; query?: string }): unknown;
  promise(): Record<'query' | 'execute', (...args: unknown[]) => Promise<unknown>>;
  release(): void;
  destroy(): void;
}

const ER_XAER_RMFAIL = 1399;
/** ER_OPTION_PREVENTS_STATEMENT, ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION and ER_READ_ONLY_MODE. */
const READ_ONLY_ERRORS = [1290, 1792, 1836];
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

const refuseBegin = () => Promise.reject(new UsageError(`beginTransaction(): ${HOW_TO_NEST}`));
const refuseEnd = (guard: Guard, what: string) => guard.track(what, undefined, () => guard.refuse(what, HOW_TO_END));

class MysqlLink extends Link {
  readonly dialect = 'mysql';
  readonly backend: number;
  readonly #promised: ReturnType<Connection['promise']>;
  readonly #refusals: object;
  /** A lock that the session holds. Its number could be a stranger's, behind a load balancer or after a restart. */
  readonly #tag = `assent.${randomUUID()}`;

  constructor(readonly connection: Connection) {
    super();
    this.backend = connection.threadId;
    this.#promised = connection.promise();
    this.#refusals = refuseMethods(this.#promised);
    connection.on('error', () => (this.isBroken = true));
    // libtx would take a branch for empty if it missed a statement, so this also covers the driver's own connection object.
    const addCommand = connection.addCommand.bind(connection);
    connection.addCommand = command => {
      const sql = command.sql ?? command.query;
      for (let first; (first = this.onStatement?.(sql));) sendPlain(connection, first, () => {});
      return addCommand(command);
    };
  }

  /** Without the tag, a cancel only closes the socket. */
  takeTag(): void {
    sendPlain(this.connection, `DO GET_LOCK('${this.#tag}', 0)`, () => {});
  }

  wrap(guard: Guard): object {
    return Object.assign(Object.create(this.#refusals) as object, {
      query: (...args: unknown[]) => guard.query('query()', this, args, () => this.#run('query', args)),
      execute: (...args: unknown[]) => guard.query('execute()', this, args, () => this.#run('execute', args)),
      escape: (...args: unknown[]) => this.connection.escape(...args),
      escapeId: (...args: unknown[]) => this.connection.escapeId(...args),
      format: (...args: unknown[]) => this.connection.format(...args),
      threadId: this.backend,
      beginTransaction: () => guard.track('beginTransaction()', undefined, refuseBegin),
      commit: () => refuseEnd(guard, 'commit()'),
      rollback: () => refuseEnd(guard, 'rollback()'),
      release() {},
      async [Symbol.asyncDispose]() {},
    });
  }

  async #run(method: 'query' | 'execute', args: unknown[]): Promise<unknown> {
    const result = (await this.#promised[method](...args)) as [{ affectedRows?: number; changedRows?: number }];
    // The affected rows also count those that an UPDATE has only matched, or that SELECT INTO has read.
    const countsExactly = /^\s*(insert|delete|replace)\b/i.test(this.readSql(args[0]));
    this.hasWritten ||= !!result[0]?.[countsExactly ? 'affectedRows' : 'changedRows'];
    return result;
  }

  readSql(query: unknown): string {
    return typeof query === 'string' ? query : ((query as { sql?: string } | undefined)?.sql ?? '');
  }

  classify(error: unknown): Fault | undefined {
    const { code, errno = 0, sqlMessage } = Object(error) as MysqlError;
    if (code === 'PROTOCOL_SEQUENCE_TIMEOUT') return 'timeout';
    // After a deadlock, every statement gets this error with another state. The server does not translate the state.
    if (errno === ER_XAER_RMFAIL && sqlMessage?.includes('ACTIVE')) return 'refused end';
    return READ_ONLY_ERRORS.includes(errno) ? 'read-only' : undefined;
  }

  protected send(sql: string, onReply: (reply: Reply) => void): void {
    sendPlain(this.connection, sql, (error, value) => {
      if (error && this.classify(error) === 'read-only') this.isUnfit = true;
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
      sendPlain(killer.on('error', finish), `KILL IS_USED_LOCK('${this.#tag}')`, finish);
    });
  }

  protected close(): void {
    disconnect(this.connection);
  }

  protected giveBack(): void {
    this.connection.release();
  }
}

const links = new WeakMap<Connection, MysqlLink>();

export async function takeMysqlLink(pool: { getConnection: Method }): Promise<Link> {
  const connection = await new Promise<Connection>((resolve, reject) => {
    // A pool of the promise interface ignores the callback.
    const promise = pool.getConnection((error: Error | null, taken: Connection) => (error ? reject(error) : resolve(taken))) as
      | Promise<{ connection: Connection }>
      | undefined;
    if (typeof promise?.then === 'function') promise.then(taken => resolve(taken.connection), reject);
  });
  const known = links.get(connection), link = known ?? new MysqlLink(connection);
  if (!known) links.set(connection, link);
  if (!known || connection._pool?.config.resetOnRelease) link.takeTag(); // A reset frees the session's locks.
  return link;
}
