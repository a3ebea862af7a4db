/** One session of a driver, with what Assent needs from it. */
import { withoutScope } from './context';
import type { Channel } from './connection';
import type { Guard } from './guard';
import type { Source } from '../drivers/lending';
import type { Dialect } from '../rules/sql';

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

/**
 * timeout: the driver has given up on a statement that the server may still be running.
 * read-only: the server takes no writes, perhaps because it is no longer the primary.
 * refused end: the server has refused to end the transaction, as a procedure or DDL has asked.
 */
export type Fault = 'timeout' | 'read-only' | 'refused end';

export abstract class Link {
  abstract readonly dialect: Dialect;
  /** The server's number for the session, or 0. */
  abstract readonly backend: number;
  /** The driver's connection. */
  abstract readonly raw: object;
  /** The pool that it has come from. */
  source!: Source;
  /** Of the transaction that it serves. */
  guard?: Guard;
  /** Whether an attached pool has lent it in that transaction. */
  hasBorrowers = false;
  /** A broken connection gets no more statements, and is closed instead of returned to its pool. */
  isBroken = false;
  /** An unfit connection serves its transaction to the end. Then it is closed, because it would fail the next one too. */
  isUnfit = false;
  /** MariaDB and MySQL: the driver has shown changed rows since the branch's start, or its last return to a savepoint. */
  hasWritten = false;
  /** PostgreSQL: gets each command tag and transaction status that does not answer `run()`. */
  onResult?: (tag: string | undefined, status?: string) => void;
  /** MariaDB and MySQL: gets each statement until `run()`. If it returns one, send that first, and ask again. */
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

  get awaitsReply(): boolean {
    return this.#onReply !== undefined;
  }

  release(): void {
    this.hasWritten = this.hasBorrowers = false;
    this.guard = undefined;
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
    if (!this.#isClosed) await this.cancel().catch(() => {}); // then the statement runs to its end, and rolls back
    this.destroy();
  }

  protected close(): unknown {
    return this.source.destroy(this.raw);
  }

  /** An exception of the application's listeners on the pool must not hide the transaction's outcome. */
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
