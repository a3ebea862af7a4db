/**
 * The scope of the running code: its transaction, and the runs of `retry()`. They share one `AsyncLocalStorage`, because each storage
 * slows all promises.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { UsageError } from '../errors';
import type { Run } from '../rules/runs';
import { share, shareWithAllVersions, VERSION } from './copies';
import type { Transaction } from './transaction';

/** One `client.transaction()` or `client.join()`. It is open until the outcome is known. */
export interface Trace {
  isOpen: boolean;
  transaction?: Transaction;
}

/** Other versions of the package read `version`, `transaction.isJoined`, each run's `state` and each trace's `isOpen`. These must stay. */
export interface Scope {
  readonly version: string;
  readonly runs: Run[];
  readonly traces: Trace[];
  /** The transaction whose function has started the code, even if it is over. It is `null` inside `outside()`. */
  readonly transaction?: Transaction | null;
  /** The code works for an attached client of Prisma 7. */
  readonly isPrisma?: boolean;
  /** The code is a pool's hook for this borrower. */
  readonly hook?: { readonly borrower: object; readonly isAwaited: boolean };
}

const NO_SCOPE: Scope = { version: VERSION, runs: [], traces: [] };

const scopes = shareWithAllVersions('scopes', () => new AsyncLocalStorage<Scope>());

/**
 * Returns the current scope. Throws inside a transaction or retry that another version of this package has begun,
 * because two versions cannot share one.
 */
export function readScope(): Scope {
  return checkScope(({ transaction }) => !transaction);
}

/** Like `readScope()`, for code that begins work of its own. It also accepts another version's transaction if that has ended. */
export function readOwnScope(): Scope {
  return checkScope(({ transaction, traces }) => !transaction || !(transaction.isJoined || traces.some(({ isOpen }) => isOpen)));
}

/** Returns the current scope, even another version's, for `inScope()`. Unlike `readScope()`, it never throws. */
export function peekScope(): Scope {
  return scopes.getStore() ?? NO_SCOPE;
}

/** Returns the current transaction, if it is open and this version's. It never throws, and so suits objects that are not attached. */
export function peekTransaction(): Transaction | undefined {
  const { version, transaction } = peekScope();
  return version === VERSION && transaction?.gate.isOpen ? transaction : undefined;
}

function checkScope(isFree: (foreign: Scope) => boolean): Scope {
  const scope = peekScope();
  if (scope.version === VERSION) return scope;
  if (isFree(scope) && scope.runs.every(({ state }) => state === 'over')) return { ...NO_SCOPE, transaction: scope.transaction === null ? null : undefined };
  throw new UsageError(`this code uses assent ${VERSION} in a transaction or retry() of assent ${scope.version}, and would commit by itself. ` +
    'Install only one version; `npm ls assent` lists them');
}

export function inScope<T>(scope: Scope, call: () => T): T {
  return scope === peekScope() ? call() : scopes.run(scope, call);
}

/** Runs `call` outside of any scope. Use it if a pool may open a connection, whose callbacks would keep the current scope for good. */
export function withoutScope<T>(call: () => T): T {
  return inScope(NO_SCOPE, call);
}

/** Runs `work` with another current transaction. An ORM's query starts in its `then()`, so that call is in the scope too. */
export function withTransaction<T>(transaction: Transaction | null, work: () => T | PromiseLike<T>): Promise<T> {
  const { version, runs, traces, isPrisma } = checkScope(() => true);
  return inScope({ version, runs, traces, transaction, isPrisma }, () => {
    try {
      return Promise.resolve(work());
    } catch (error) {
      return Promise.reject(error as Error);
    }
  });
}

/**
 * Returns the transaction that a call on an attached object belongs to, or `undefined` outside of any.
 * It throws if that transaction is over, or can only roll back.
 */
export function findTransaction(what: string): Transaction | undefined {
  const { transaction } = readScope();
  transaction?.gate.checkOpen(what);
  return transaction ?? undefined;
}

/** The resources that are attached with `strict`. */
export const strictResources = share('strict', () => new Set<string>());

/**
 * Refuses code without a transaction on a strict resource, except in `outside()`, because a callback may have lost its transaction.
 */
export function checkIntent(what: string, resource: string): void {
  if (!strictResources.has(resource) || readScope().transaction !== undefined) return;
  throw new UsageError(`${what}: ${resource} is strict, and this code is in no transaction. If a callback has lost it, wrap that in ` +
    'AsyncResource.bind(). To act without a transaction, use outside()');
}

/** Runs `work` outside of the current transaction. Attached pools and queues then act at once, and no rollback undoes that. */
export function outside<T>(work: () => T | PromiseLike<T>): Promise<T> {
  if (typeof work !== 'function') throw new UsageError('outside() needs a function; write outside(() => …)');
  return withTransaction(null, work);
}
