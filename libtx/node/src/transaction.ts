import { unlessAborted } from './abort';
import type { BackendTransaction } from './backend';
import { AssentError, DeadlockError, RolledBackError, UsageError } from './errors';
import { Guard } from './guard';
import type { Link } from './link';
import { Lock } from './lock';
import { type Connection, type Pool, takeLink } from './pools';
import { isFinal, outsideRuns } from './retry';
import { checkText, encodeValues, type LockOptions, makeLockRequest, type Parameter, type Result } from './values';

export interface TransactionOptions {
  /** A label for `txadmin` and the logs. */
  name?: string;
  /** Cancels the work and rolls back. It has no effect once the commit has begun. */
  signal?: AbortSignal;
  /** With `false`, the call returns as soon as the outcome is certain. The changes become visible a moment later. */
  wait?: boolean;
}

/** What the function of `client.transaction()` works with. Await every call before that function returns. */
export class Transaction {
  readonly #backend: BackendTransaction;
  readonly #guard: Guard;
  readonly #branches = new Map<string, { pool: Pool; connection: Promise<object> }>();
  readonly #links: Link[] = [];
  /** Settles when the latest call has. The calls take turns, so connections are taken in the order of the calls. */
  #turn: Promise<unknown> = Promise.resolve();
  /** The call that the backend is running. A wait for a pool is none. */
  #operation?: Promise<unknown>;
  #id?: string;

  /** @internal */
  constructor(backend: BackendTransaction) {
    this.#backend = backend;
    this.#guard = new Guard(() => backend.findDeadlock());
  }

  /**
   * The id for `client.outcome()` and `txadmin`. Reading it inside the transaction makes the coordinators log the
   * outcome. Otherwise it is '' after a commit that needed no log entry.
   */
  get id(): string {
    if (this.#guard.isOpen) this.#id ??= this.#backend.readId();
    return this.#id ?? '';
  }

  /** Takes a connection from the pool, as the branch on `resource`. A second call returns the same connection. */
  connect<P extends Pool>(resource: string, pool: P): Promise<Connection<P>> {
    return this.#guard.track('t.connect()', undefined, () => {
      let branch = this.#branches.get(checkText('the resource', resource));
      if (!branch) {
        branch = { pool, connection: this.#takeTurn(() => this.#enlist(resource, pool)) };
        this.#branches.set(resource, branch);
      }
      if (branch.pool !== pool) throw new UsageError(`t.connect(): ${resource} has a connection of another pool already`);
      return branch.connection as Promise<Connection<P>>;
    });
  }

  async #enlist(resource: string, pool: Pool): Promise<object> {
    let link;
    try {
      link = await outsideRuns(() => takeLink(pool));
      if (!this.#guard.isOpen) link.release();
    } catch (error) {
      this.#branches.delete(resource);
      throw error;
    }
    this.#guard.checkOpen('t.connect()');
    this.#links.push(link);
    try {
      await (this.#operation = this.#backend.enlist(resource, link));
    } catch (error) {
      link.destroy(); // It may be in somebody's forgotten transaction.
      this.#branches.delete(resource);
      throw error;
    }
    return link.wrap(this.#guard);
  }

  /** Has the resource's agent execute a statement, or a command of Redis. */
  execute<Row = Result['rows'][0]>(resource: string, text: string, parameters: readonly Parameter[] = []): Promise<Result<Row>> {
    return this.#guard.track('t.execute()', undefined, () => {
      checkText('the resource', resource);
      checkText('the statement', text);
      const values = encodeValues(parameters);
      return this.#takeTurn(() => (this.#operation = this.#backend.execute(resource, text, values))) as Promise<Result<Row>>;
    });
  }

  /** Takes a named lock until the transaction is finished. After any error but `LockedError` it cannot commit. */
  lock(name: string, options: LockOptions = {}): Promise<void> {
    return this.#protect('t.lock()', () => {
      const request = makeLockRequest(name, options);
      return this.#takeTurn(() => (this.#operation = this.#backend.lock(request)));
    });
  }

  /** Lets the transaction commit only if this lock of `client.lock()` has not been lost. */
  requireLock(lock: Lock): Promise<void> {
    return this.#protect('t.requireLock()', () => {
      if (!(lock instanceof Lock)) throw new UsageError('t.requireLock() needs the result of `await client.lock()`');
      return this.#takeTurn(() => (this.#operation = lock.use(held => this.#backend.requireLock(held))));
    });
  }

  /** Returns the text to send with one request to a service that takes part as `resource`. */
  export(resource: string): string {
    this.#guard.checkOpen('t.export()');
    return this.#backend.export(checkText('the resource', resource));
  }

  /** Forbids the commit if a lock's arguments are refused. libtx does so for the errors that it sees. */
  #protect(what: string, run: () => Promise<void>): Promise<void> {
    return this.#guard.track(what, undefined, async () => {
      try {
        await run();
      } catch (error) {
        if (error instanceof UsageError) this.#guard.veto(`${what} has failed: ${error.message}`, error);
        throw error;
      }
    });
  }

  #takeTurn<T>(run: () => Promise<T>): Promise<T> {
    const start = () => {
      this.#guard.checkOpen('a call');
      return run();
    };
    return (this.#turn = this.#turn.then(start, start));
  }

  /** @internal */
  async run<T>(work: (t: Transaction) => T | PromiseLike<T>, { name, signal, wait }: TransactionOptions): Promise<T> {
    try {
      await this.#begin(name, signal);
      let value: T;
      try {
        value = await unlessAborted(Promise.resolve(work(this)), signal);
        signal?.throwIfAborted();
        const veto = this.#guard.findVeto();
        if (veto) throw this.#label(veto);
      } catch (error) {
        throw await this.#rollBack(error, signal?.aborted === true && error === signal.reason);
      }
      void this.#guard.close(undefined);
      await this.#backend.commit(wait ?? true).catch((error: Error) => Promise.reject(this.#label(error)));
      return value;
    } finally {
      void this.#guard.close(undefined);
      this.#id ??= this.#backend.readId();
      this.#backend.free();
      for (const link of this.#links) link.release();
    }
  }

  async #begin(name: string | undefined, signal: AbortSignal | undefined): Promise<void> {
    const begun = this.#backend.begin(name);
    try {
      await unlessAborted(begun, signal);
    } catch (error) {
      this.#backend.interrupt();
      await begun.then(() => this.#backend.rollback()).catch(() => {});
      throw error;
    }
  }

  /** Returns the error to report. Any error but libtx's own about the outcome means "rolled back". */
  async #rollBack(error: unknown, isAborted: boolean): Promise<unknown> {
    const deadlock = isAborted || error instanceof DeadlockError ? undefined : this.#backend.findDeadlock();
    this.#backend.interrupt();
    const cancelled = new RolledBackError('cancelled, because the transaction is rolled back', { cause: error });
    await this.#guard.close(isAborted ? error : cancelled);
    await this.#operation?.catch(() => {});
    try {
      await this.#backend.rollback();
    } catch (verdict) {
      return this.#label(Object.assign(verdict as Error, { cause: error }));
    }
    // A query builder may have wrapped the victim's error.
    return deadlock && !isFinal(error) ? this.#label(Object.assign(deadlock, { cause: error })) : error;
  }

  #label(error: Error): Error {
    this.#id ??= this.#backend.readId();
    if (error instanceof AssentError && this.#id) error.transactionId = this.#id;
    return error;
  }
}
