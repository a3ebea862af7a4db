import { unlessAborted } from './abort';
import { readScope, withoutScope } from './context';
import type { Backend, Outcome } from './backend';
import { AssentError, UsageError } from '../errors';
import { runHooks } from './hooks';
import { checkIsolation } from '../rules/isolation';
import { checkJoinOptions, type Joined, type JoinOptions } from './join';
import { Lock } from './lock';
import { traceTransaction } from './retry';
import { Transaction, type TransactionOptions } from './transaction';
import { checkOptions, checkSignal, checkSwitch, checkText, type LockOptions, makeLockRequest } from './values';

const TRANSACTION_OPTIONS = ['name', 'isolation', 'signal', 'wait'];

/** The garbage collector must not close a client that holds a lock. */
const heldLocks = new Map<Lock, BaseClient>();

/** libtx's errors arise in the event loop. This appends the functions that await the failed call to their stack. */
function addCallers(error: unknown): unknown {
  if (error instanceof AssentError) {
    const here = { stack: '' };
    Error.captureStackTrace(here, addCallers);
    Reflect.set(error, 'stack', error.stack + String(here.stack).replace(/^.*/, ''));
  }
  return error;
}

const HOW_TO_LOCK = "this code has joined a caller's transaction, and would release the lock before the caller commits. " +
  'Lock a row instead, or take the lock in the caller';

/** The methods of `Client`, and of the client for tests. */
export class BaseClient {
  readonly #backend: Backend;
  readonly #joined = new WeakSet<Transaction>();
  readonly #lockWaits = new Set<AbortController>();
  #callCount = 0;
  #onIdle?: () => void;
  #closing?: Promise<void>;

  /** @internal */
  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /**
   * Runs `work` in a transaction, commits, and returns its value. If `work` throws, the transaction rolls back and
   * the error is passed on. After `InDoubtError`, `HeuristicError` and `HazardError`, work may be committed.
   * Inside a joined transaction, `work` becomes a part of that one.
   */
  async transaction<T>(work: (t: Transaction) => T | PromiseLike<T>, options: TransactionOptions = {}): Promise<T> {
    if (typeof work !== 'function') throw new UsageError('client.transaction() needs a function as its first argument');
    checkOptions(options, TRANSACTION_OPTIONS);
    checkIsolation(options.isolation);
    checkSwitch('wait', options.wait);
    checkSignal(options.signal);
    const outer = readScope().transaction;
    if (outer?.isJoined) return this.#include(outer, work, options);
    const isNested = outer?.guard.isOpen ?? false;
    let transaction!: Transaction;
    const value = await this.#count(() => traceTransaction(() => (transaction = new Transaction(this.#backend, isNested)).run(work, options)));
    const { hooks } = transaction.guard.history;
    if (hooks.length > 0) await runHooks(hooks);
    return value;
  }

  #include<T>(joined: Transaction, work: (t: Transaction) => T | PromiseLike<T>, options: TransactionOptions): Promise<T> {
    if (this.#joined.has(joined)) return joined.include(work, options);
    return joined.guard.refuse('client.transaction()', 'another client has joined the current transaction. Use that one, or outside()');
  }

  /**
   * Runs `work` as a service's part of the transaction that has sent `context`, and prepares it. Send `vote` with the
   * response, also after a failure. It rejects only if there is no vote: for a wrong argument, or if the client is closed.
   */
  async join<T>(context: string, work: (t: Transaction) => T | PromiseLike<T>, options: JoinOptions = {}): Promise<Joined<T>> {
    if (typeof work !== 'function') throw new UsageError('client.join() needs a function as its second argument');
    const request = { context: checkText('the context', context), callers: checkJoinOptions(options, 'signal') };
    checkSignal(options.signal);
    // The request belongs to its caller, and not to a transaction or retry() around this code.
    return this.#count(() => withoutScope(async () => {
      const transaction = new Transaction(this.#backend, false, request);
      this.#joined.add(transaction);
      const [result] = await Promise.allSettled([traceTransaction(() => transaction.run(work, options))]);
      return { ...result, vote: transaction.vote };
    }));
  }

  /** Takes a named lock that outlives transactions. Each call is an owner of its own, so it is not reentrant. */
  async lock(name: string, options: LockOptions & { signal?: AbortSignal } = {}): Promise<Lock> {
    const request = makeLockRequest(name, options, 'signal');
    checkSignal(options.signal);
    const { transaction } = readScope();
    if (transaction?.isJoined && transaction.guard.isOpen) transaction.guard.refuse('client.lock()', HOW_TO_LOCK);
    const wait = new AbortController();
    const taken = this.#count(async () => {
      this.#lockWaits.add(wait);
      const held = await this.#backend.lock(request, wait.signal).finally(() => this.#lockWaits.delete(wait));
      const lock: Lock = new Lock(held, () => heldLocks.delete(lock));
      heldLocks.set(lock, this);
      return lock;
    });
    const discard = (lock: Lock) => void lock.release().catch(() => {});
    try {
      return await unlessAborted(unlessAborted(taken, wait.signal, discard), options.signal, discard);
    } catch (error) {
      wait.abort(error);
      throw addCallers(error);
    }
  }

  /** Looks up a transaction, even one of another process. 'forgotten' does not mean aborted. */
  async outcome(id: string): Promise<Outcome> {
    return this.#count(() => this.#backend.outcome(checkText("the transaction's id", id)));
  }

  /** Refuses new work, waits for the open transactions, releases the locks, and ends the session. */
  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    for (const wait of this.#lockWaits) wait.abort(new UsageError('the client is closed'));
    if (this.#callCount > 0) await new Promise<void>(resolve => (this.#onIdle = resolve));
    const locks = [...heldLocks].filter(([, client]) => client === this);
    await Promise.allSettled(locks.map(([lock]) => lock.release()));
    await this.#backend.close();
  }

  async #count<T>(call: () => Promise<T>): Promise<T> {
    if (this.#closing) throw new UsageError('the client is closed');
    this.#callCount++;
    try {
      return await call();
    } catch (error) {
      throw addCallers(error);
    } finally {
      if (--this.#callCount === 0) this.#onIdle?.();
    }
  }
}
