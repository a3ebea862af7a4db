/** mysql2, for MariaDB and MySQL. */
import { randomUUID } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import type { Readable } from 'node:stream';
import { type Callback, callBack, type Channel, findCallback, refuseMethods } from '../core/connection';
import { inScope, readScope } from '../core/context';
import { share } from '../core/copies';
import { CANCEL_TIMEOUT_MS, ERROR, Link, LOST, OK, type Reply } from '../core/link';
import { Patches } from '../core/patches';
import { READ_ONLY_NUMBERS } from '../rules/facts';
import { type Fault, HOW_TO_END } from '../rules/gate';

type Method = (...args: unknown[]) => unknown;

interface MysqlError extends Error {
  code?: string;
  errno?: number;
  sqlMessage?: string;
}

/** mysql2's callback connection. Its promise connections wrap one of these. */
interface Connection extends EventEmitter, Record<'query' | 'execute' | 'escape' | 'escapeId' | 'format', Method> {
  threadId: number;
  config: { queryFormat?: unknown };
  _pool?: { config: { resetOnRelease?: boolean; connectionLimit?: number; waitForConnections?: boolean; queueLimit?: number } } | null;
  stream?: { destroy(): void };
  /** Queues every command. One that prepares a statement has its text in `query`. */
  addCommand(command: { sql?: string; query?: string }): unknown;
  promise(): Record<'query' | 'execute', (...args: unknown[]) => Promise<unknown>>;
  destroy(): void;
}

/** What the callback interface returns for a query. */
interface Command extends EventEmitter {
  sql: string;
  onResult?: Callback;
  stream: (options?: object) => Readable;
}

type Outcome = [rows?: { affectedRows?: number; changedRows?: number }, fields?: unknown];

export const mysqlPatches = new Patches('mysql2', 'mysql2');

const ER_SP_DOES_NOT_EXIST = 1305, ER_XAER_RMFAIL = 1399;
const NO_VALUES: never[] = [];
const readText = (field: { string(encoding: string): string | null }) => field.string('utf8');

function disconnect(connection: Connection): void {
  connection.destroy();
  connection.stream?.destroy(); // Close the socket fully. mysql2 only shuts it down for writing, which a busy server does not answer.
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

function readSql(query: unknown): string {
  return typeof query === 'string' ? query : ((query as { sql?: string } | undefined)?.sql ?? '');
}

const streams = share('streams', () => new WeakMap<object, Readable>());

/** Remembers the stream that the caller makes of a command. A pool's `query()` returns its command before a connection sees it. */
export function watchStream(query: object): object {
  const command = query as Command, makeStream = mysqlPatches.bind(command, 'stream');
  mysqlPatches.replace(command, 'stream', options => streams.set(command, makeStream(options)).get(command)!);
  return command;
}

class MysqlLink extends Link {
  readonly dialect = 'mysql';
  readonly backend: number;
  readonly #promised: ReturnType<Connection['promise']>;
  readonly #refusals: Record<'callback' | 'promise', object>;
  /** Fails each running query without a callback, because the driver reports a lost connection only to callbacks. */
  readonly #onLoss = new Set<(error: Error) => void>();
  /**
   * The name of a lock that identifies the session for KILL. The session's number could be another's, behind a load balancer or after
   * a restart.
   */
  readonly #tag = `assent.${randomUUID()}`;
  #hasSeenCommand = false;

  constructor(readonly raw: Connection) {
    super();
    const connection = raw;
    this.backend = connection.threadId;
    this.#promised = connection.promise();
    this.#refusals = { callback: refuseMethods(connection), promise: refuseMethods(this.#promised) };
    connection.on('error', (error: Error) => {
      this.isBroken = true;
      for (const report of this.#onLoss) report(error);
    });
    // Patch the command queue, to see the statements on the driver's own connection object too. If libtx missed one, it would take the
    // branch for empty.
    const addCommand = mysqlPatches.bind(connection, 'addCommand');
    mysqlPatches.replace(connection, 'addCommand', command => {
      const sql = command.sql ?? command.query;
      this.#hasSeenCommand ||= sql !== undefined;
      for (let first; (first = this.onStatement?.(sql));) sendPlain(connection, first, () => {});
      return addCommand(command);
    });
  }

  /** Takes the tag's lock. If that fails, a cancel can only close the socket. */
  takeTag(): void {
    sendPlain(this.raw, `DO GET_LOCK('${this.#tag}', 0)`, () => {});
    mysqlPatches.checkFired('addCommand()', this.#hasSeenCommand);
  }

  /** Gives a borrower the callback interface, because a pool of the promise interface wraps that by itself. */
  wrap(channel: Channel): object {
    return channel.isBorrowed ? this.#wrapForCallbacks(channel) : this.#wrapForPromises(channel, this.#wrapForCallbacks(channel));
  }

  #makeConnection(style: 'callback' | 'promise', channel: Channel): object {
    return Object.assign(Object.create(this.#refusals[style]) as object, {
      escape: (...args: unknown[]) => this.raw.escape(...args),
      escapeId: (...args: unknown[]) => this.raw.escapeId(...args),
      format: (...args: unknown[]) => this.raw.format(...args),
      threadId: this.backend,
      config: this.raw.config,
      release: () => channel.release(),
      // Only release it, because the branch outlives its borrower.
      ...(channel.isBorrowed && { destroy: () => channel.release(true) }),
    });
  }

  #wrapForCallbacks(channel: Channel): object {
    const control = (sql: string) => (callback?: Callback) => this.#command(channel, 'query', [sql, callback]);
    const connection: object = Object.assign(this.#makeConnection('callback', channel), {
      query: (...args: unknown[]) => this.#command(channel, 'query', args),
      execute: (...args: unknown[]) => this.#command(channel, 'execute', args),
      beginTransaction: control('START TRANSACTION'),
      commit: control('COMMIT'),
      rollback: control('ROLLBACK'),
      promise: () => this.#wrapForPromises(channel, connection),
      // On a pool's connection, end() is an old name for release(). Drizzle's iterator calls it.
      ...(channel.isBorrowed && {
        end(callback?: Callback) {
          channel.release();
          callback?.(null);
        },
      }),
    });
    return connection;
  }

  #wrapForPromises(channel: Channel, connection: object): object {
    const gate = this.gate!, guard = this.guard!, { isBorrowed } = channel;
    const refuseEnd = (what: string) => guard.track(what, undefined, () => gate.refuse(what, HOW_TO_END));
    const call = (method: 'query' | 'execute', args: unknown[]) => {
      if (findCallback(args)) return this.#command(channel, method, args);
      const sql = readSql(args[0]);
      const send = (replacement?: string) => (replacement ? this.#promised.query(replacement) : this.#promised[method](...args));
      return channel.submit({ what: `${method}()`, sql, send: text => send(text).then(outcome => this.#note(sql, outcome as Outcome)) });
    };
    return Object.assign(this.#makeConnection('promise', channel), {
      connection,
      query: (...args: unknown[]) => call('query', args),
      execute: (...args: unknown[]) => call('execute', args),
      beginTransaction: () => call('query', ['BEGIN']),
      commit: () => (isBorrowed ? call('query', ['COMMIT']) : refuseEnd('commit()')),
      rollback: () => (isBorrowed ? call('query', ['ROLLBACK']) : refuseEnd('rollback()')),
      [Symbol.asyncDispose]: () => Promise.resolve(channel.release()),
    });
  }

  #note(sql: string, outcome: Outcome): Outcome {
    // Trust `affectedRows` only for these verbs. It also counts rows that an UPDATE has only matched, or that SELECT INTO has read.
    const countsExactly = /^\s*(insert|delete|replace)\b/i.test(sql);
    this.hasWritten ||= !!outcome[0]?.[countsExactly ? 'affectedRows' : 'changedRows'];
    return outcome;
  }

  /**
   * Runs a call of the callback interface. The statement may have to wait, or be replaced, so the caller gets an emitter
   * that repeats the events of the driver's command, in the caller's scope. A pool's `query()` brings that emitter along.
   */
  #command(channel: Channel, method: 'query' | 'execute', args: unknown[]): Command {
    const kind = this.raw.constructor as unknown as { createQuery(...args: unknown[]): Command }, scope = readScope();
    const isMade = typeof (args[0] as Partial<Command> | undefined)?.stream === 'function';
    const facade = isMade ? (args[0] as Command) : mysqlPatches.bind(kind, 'createQuery')(args[0], args[1], args[2], this.raw.config);
    const { sql, onResult: callback } = facade, emit = facade.emit.bind(facade);
    let onLoss: ((error: Error) => void) | undefined;
    if (!callback) watchStream(facade);

    const send = (replacement?: string) => new Promise<Outcome>((resolve, reject: (error: Error) => void) => {
      const onResult = (error: unknown, ...outcome: unknown[]) => (error ? reject(error as Error) : resolve(outcome as Outcome));
      const relay = (name: string | symbol, ...values: unknown[]) => {
        if (name === 'error') reject(values[0] as Error);
        else if (name === 'end' && !callback) resolve([]);
        // Hold back these two events until the guard has seen the outcome.
        return name === 'error' || name === 'end' || inScope(scope, () => emit(name, ...values));
      };
      const done = callback && onResult;
      if (!callback) this.#onLoss.add(onLoss = reject);
      if (replacement || method === 'execute') {
        const rest = args.filter(argument => argument !== callback);
        const command = (replacement ? this.raw.query(replacement, done) : this.raw.execute(...rest, ...(done ? [done] : []))) as Command;
        Object.assign(facade, { _connection: this.raw }); // Give its stream the connection to pause.
        command.emit = relay;
      } else {
        this.raw.query(Object.assign(facade, { onResult: done, emit: relay }));
      }
    }).then(outcome => this.#note(sql, outcome));

    const finish = (error: unknown, outcome: Outcome = []) => callBack(() => {
      if (onLoss) this.#onLoss.delete(onLoss);
      if (callback) callback(error, ...outcome);
      else if (error && !streams.get(facade)?.destroyed) emit('error', error);
      emit('end');
    });
    const readStream = callback ? undefined : () => streams.get(facade) && (streams.get(facade)!.destroyed ? 'closing' : 'open');
    channel.submit({ what: `${method}()`, sql, send, readStream }).then(outcome => finish(null, outcome as Outcome), finish);
    return facade;
  }

  readRow(sql: string): Promise<string[]> {
    return new Promise((resolve, reject) =>
      sendPlain(this.raw, sql, (error, rows) => (error ? reject(error) : resolve((rows as string[][])[0]))));
  }

  classify(error: unknown): Fault | undefined {
    const { code, errno = 0, sqlMessage } = Object(error) as MysqlError;
    if (code === 'PROTOCOL_SEQUENCE_TIMEOUT') return 'timeout';
    // Check the state in the message, because after a deadlock every statement gets this error with another state. The server does not
    // translate it.
    if (errno === ER_XAER_RMFAIL && sqlMessage?.includes('ACTIVE')) return 'refused end';
    if (errno === ER_SP_DOES_NOT_EXIST && sqlMessage?.includes('SAVEPOINT')) return 'no savepoint';
    return READ_ONLY_NUMBERS.has(errno) ? 'read-only' : undefined;
  }

  protected send(sql: string, onReply: (reply: Reply) => void): void {
    sendPlain(this.raw, sql, (error, value) => {
      if (error && this.classify(error) === 'read-only') this.isUnfit = true;
      if (error?.sqlMessage !== undefined) return onReply({ kind: ERROR, text: error.sqlMessage, number: error.errno });
      if (error) return onReply({ kind: LOST, text: error.message });
      while (Array.isArray(value)) value = value[0]; // the first result, its first row, and that one's first value
      onReply({ kind: OK, text: typeof value === 'string' ? value : undefined });
    });
  }

  /** Kills the session from a new connection outside of the pool, because the pool may have none left. */
  protected cancel(): Promise<void> {
    return new Promise(resolve => {
      const Plain = ('_pool' in this.raw ? Object.getPrototypeOf(this.raw.constructor) : this.raw.constructor) as new (options: object) => Connection;
      const killer = new Plain({ config: this.raw.config });
      const finish = () => {
        clearTimeout(timer);
        disconnect(killer);
        resolve();
      };
      const timer = setTimeout(finish, CANCEL_TIMEOUT_MS);
      sendPlain(killer.on('error', finish), `KILL IS_USED_LOCK('${this.#tag}')`, finish);
    });
  }

  protected override close(): unknown {
    disconnect(this.raw);
    return super.close();
  }
}

const links = share('mysql2 links', () => new WeakMap<Connection, MysqlLink>());

export const readMysqlLimit = (raw: object): number | undefined => (raw as Connection)._pool?.config.connectionLimit;

/** Whether the connection's pool fails a borrower who would have to wait. */
export function refusesWaiters(raw: object): boolean {
  const config = (raw as Connection)._pool?.config;
  return config?.waitForConnections === false || Boolean(config?.queueLimit);
}

export function findMysqlLink(raw: object): Link {
  const connection = raw as Connection;
  const known = links.get(connection), link = known ?? new MysqlLink(connection);
  // Take it again after a reset, which frees the session's locks.
  if (!known || connection._pool?.config.resetOnRelease) link.takeTag();
  if (!known) links.set(connection, link);
  return link;
}
