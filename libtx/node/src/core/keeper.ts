/** The locks of `client.lock()` that one transaction keeps. */
import { LockedError, UsageError } from '../errors';
import type { Gate } from '../rules/gate';
import { KeptLock } from '../rules/locks';
import type { Backend, LockRequest } from './backend';
import { readOwnScope } from './context';
import type { Lock } from './lock';

export type Kept = KeptLock<Lock>;

export class Keeper {
  /** By backend and name, because two clients may belong to different groups. */
  readonly #locks = new Map<Backend, Map<string, Kept>>();
  /** The turns that `t.lock()` has taken with the locks of transactions around this one. */
  readonly turns = new Set<Kept>();
  /** The gates of the transactions around this one whose locks it has used. */
  readonly lenders = new Set<Gate>();
  /** Its calls of `client.lock()` that are waiting. */
  readonly waits = new Map<AbortController, string>();
  /** By name: its calls of `t.lock()` that have not failed. */
  readonly #ownCounts = new Map<string, number>();

  /** The locks that must still be held when the transaction commits. */
  get held(): Lock[] {
    return this.#locks.size === 0 ? [] : this.#list().flatMap(kept => kept.held ?? []);
  }

  #list(): Kept[] {
    return [...this.#locks.values()].flatMap(byName => [...byName.values()]);
  }

  find(backend: Backend, name: string): Kept | undefined {
    return this.#locks.get(backend)?.get(name);
  }

  findOrAdd(backend: Backend, name: string): Kept {
    const kept = this.find(backend, name) ?? new KeptLock<Lock>();
    this.#locks.set(backend, (this.#locks.get(backend) ?? new Map<string, Kept>()).set(name, kept));
    return kept;
  }

  /** Runs a `t.lock()`, and records its name unless it fails. */
  noteOwn(name: string, take: () => Promise<void>): Promise<void> {
    const count = (change: number) => this.#ownCounts.set(name, (this.#ownCounts.get(name) ?? 0) + change);
    count(1);
    return take().catch((error: unknown) => {
      count(-1);
      throw error;
    });
  }

  /**
   * Whether `t.lock()` has asked for this lock. A wait for it need not be a deadlock: the waiter may be a task that the function does
   * not await.
   */
  isOwn(name: string): boolean {
    return !!this.#ownCounts.get(name);
  }

  /**
   * Ends the waits, because two transactions may be waiting for each other. Returns whether a retry can help.
   * `outage` is the text that blames the coordinators, if they are silent.
   */
  expire(outage: string | undefined): boolean {
    for (const [wait, name] of this.waits) {
      wait.abort(this.isOwn(name)
        ? new UsageError(`lock "${name}": t.lock() has held it until the transaction's timeout. Use t.lock() or client.lock() in both places`)
        : new LockedError(`lock "${name}": ${outage ?? "somebody else has held it until the transaction's timeout"}`));
    }
    return this.waits.size > 0 && ![...this.waits.values()].some(name => this.isOwn(name));
  }

  /** Releases the locks that are due. It ignores a failure, which would hide the transaction's outcome; libtx keeps trying. */
  end(): Promise<unknown> | undefined {
    if (this.#locks.size === 0 && this.turns.size === 0) return undefined;
    const due = this.#list().map(kept => kept.end());
    for (const kept of this.turns) due.push(kept.leave());
    return due.length > 0 ? Promise.allSettled(due.map(async lock => lock?.release())) : undefined;
  }
}

/**
 * Finds the lock in the nearest surrounding transaction other than `own`. The caller borrows it, because that transaction may be
 * waiting for the caller.
 */
export function findOuterLock(backend: Backend, name: string, own: Keeper | undefined): { kept: Kept; gate: Gate } | undefined {
  for (const { transaction } of readOwnScope().traces.toReversed()) {
    const kept = transaction?.gate.isOpen && transaction.keeper !== own && transaction.keeper.find(backend, name);
    if (kept) return { kept, gate: transaction.gate };
  }
  return undefined;
}

/**
 * Waits until no other task uses a lock that their transaction keeps. Resolves with `false` if that has ended.
 * `signal` must not have aborted yet.
 */
export function takeTurn(kept: Kept, { name, shared, waitMs }: LockRequest, signal?: AbortSignal): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined, onAbort: () => void;
  return new Promise<boolean>((resolve, reject: (error: Error) => void) => {
    const withdraw = kept.awaitTurn(shared, resolve);
    const giveUp = (error: Error) => {
      withdraw();
      reject(error);
    };
    if (waitMs >= 0) timer = setTimeout(() => giveUp(new LockedError(`lock "${name}": other work of this transaction holds it`)), waitMs);
    signal?.addEventListener('abort', (onAbort = () => giveUp(signal.reason as Error)));
  }).finally(() => {
    clearTimeout(timer);
    signal?.removeEventListener('abort', onAbort);
  });
}
