/** One session of a driver, with what Assent needs from it. */
import type { Fault, Gate } from '../rules/gate';
import type { Session } from '../rules/savepoints';
import type { Dialect } from '../rules/sql';
import type { Channel } from './connection';
import { withoutScope } from './context';
import type { Guard } from './guard';

/** The kinds of `enum tx_reply_kind`. */
export const LOST = 0, ERROR = 1, OK = 2;

export interface Reply {
  kind: number;
  /** The first value, or the error's message. */
  text?: string;
  warned?: boolean;
  sqlstate?: string;
  number?: number;
}

export const CANCEL_TIMEOUT_MS = 5000;

/** The pool that a link has come from. */
export interface Home<Raw extends object = object> {
  give(raw: Raw): unknown;
  /** Closes the connection, and frees its place in the pool. */
  destroy(raw: Raw): unknown;
  /** Gets the first argument of each of the program's queries, and throws to refuse it. Only pg calls it. */
  screen?: (query: unknown) => void;
}

export abstract class Link implements Session {
  abstract readonly dialect: Dialect;
  /** The server's number for the session, or 0. */
  abstract readonly backend: number;
  /** The driver's connection. */
  abstract readonly raw: object;

  // Its pool
  source!: Home;
  /** The most connections that its pool opens, if it may be kept after a vote. 0 stands for no limit. */
  poolSize?: number;

  // The connection's health. With either flag, `release()` closes the connection.
  /** The connection is unusable: `run()` answers LOST without sending anything. */
  isBroken = false;
  /** The connection can finish its transaction, but must not be reused, for example because it is read-only. */
  isUnfit = false;

  // The transaction that it serves. `release()` resets these.
  gate?: Gate;
  guard?: Guard;
  /** An attached pool has lent the connection to this transaction. */
  hasBorrowers = false;
  /** MariaDB and MySQL: the driver has shown changed rows that no return to a savepoint may have undone. */
  hasWritten = false;
  /** PostgreSQL, with `tracesNotify`: the branch has a NOTIFY or LISTEN that no savepoint has undone. */
  hasNotified = false;
  /** PostgreSQL: the client for tests has made the server report each NOTIFY and LISTEN, among other messages for debugging. */
  tracesNotify = false;

  // The listeners for the program's own statements
  /** PostgreSQL: gets each command tag and transaction status that does not answer `run()`. */
  onResult?: (tag: string | undefined, status?: string) => void;
  /** Gets each statement until `run()`. In MariaDB and MySQL it may return one; send that first, and ask again. */
  onStatement?: (sql: string | undefined) => string | undefined;

  #isClosed = false;
  #onReply?: (reply: Reply) => void;

  /** Returns a connection for the application. */
  abstract wrap(channel: Channel): object;
  /** Returns the first row as text. Unlike `run()`, it counts as a statement of the application. */
  abstract readRow(sql: string): Promise<string[]>;
  abstract classify(error: unknown): Fault | undefined;
  protected abstract send(sql: string, onReply: (reply: Reply) => void): void;
  /** Asks the server, on another connection, to stop the running statement. */
  protected abstract cancel(): Promise<void>;

  /** Runs one request at a time. It calls `onReply` exactly once, perhaps before it returns. */
  run(sql: string, onReply: (reply: Reply) => void): void {
    this.#onReply = onReply;
    this.onStatement = undefined;
    if (this.isBroken) return this.#reply({ kind: LOST, text: 'the connection is closed' });
    try {
      this.send(sql, this.#reply);
    } catch (error) {
      this.#reply({ kind: LOST, text: String(error) });
    }
  }

  readonly #reply = (reply: Reply): void => {
    const onReply = this.#onReply;
    this.#onReply = undefined;
    onReply?.(reply);
  };

  /** Whether the driver shows that the session is in no transaction, and has no statement to run. */
  get isIdle(): boolean {
    return false;
  }

  /** Returns a promise if `seal()` must wait for statements on the driver's own connection object. */
  awaitQuiet?(): Promise<void> | undefined;
  /** Refuses statements on the driver's own connection object until `release()`. */
  seal?(): void;

  get awaitsReply(): boolean {
    return this.#onReply !== undefined;
  }

  release(): void {
    this.hasWritten = this.hasBorrowers = this.hasNotified = this.tracesNotify = false;
    this.gate = this.guard = undefined;
    if (this.isBroken || this.isUnfit) this.destroy();
    else this.#callPool(() => this.source.give(this.raw));
  }

  destroy(): void {
    this.isBroken = true;
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#callPool(() => this.close());
    this.#reply({ kind: LOST, text: 'the connection is closed' });
  }

  /** Stops the running statement. The session ends too, because a late cancel could hit the next one. */
  async abandon(): Promise<void> {
    this.isBroken = true;
    if (!this.#isClosed) await this.cancel().catch(() => {}); // If the cancel fails, the statement runs to its end and rolls back.
    this.destroy();
  }

  protected close(): unknown {
    return this.source.destroy(this.raw);
  }

  /**
   * Calls the pool, and turns an exception of the application's listeners into a warning, so that it cannot hide the transaction's
   * outcome.
   */
  #callPool(call: () => unknown): void {
    const warn = (error: unknown) => process.emitWarning(`cannot return a connection to its pool: ${String(error)}`, 'AssentWarning');
    try {
      const result = withoutScope(call);
      if (result instanceof Promise) result.catch(warn);
    } catch (error) {
      warn(error);
    }
  }
}
