/** Named locks within one thread. All clients for tests share the names, as the clients of one group do. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { LockRequest } from '../core/backend';
import { DeadlockError, LockedError, UsageError } from '../errors';
import { MAX_LOCK_NAME_BYTES } from '../rules/facts';

const POLL_MS = 5;

const owners = new Set<Owner>();
const waiters = new Set<Owner>();
let lastToken = 0n;

/** A transaction, or the result of `client.lock()`. */
export class Owner {
  /** By name: whether it is shared. */
  readonly #held = new Map<string, boolean>();
  #wanted?: LockRequest;
  #users = 1;
  /** The transaction that keeps its lock, or else itself. */
  readonly #thread: object;

  constructor(keeper?: Owner) {
    this.#thread = keeper ?? this;
  }

  #findRivals(): Owner[] {
    if (!this.#wanted) return [];
    const { name, shared } = this.#wanted;
    return [...owners].filter(owner => owner !== this && owner.#held.has(name) && !(shared && owner.#held.get(name)));
  }

  #waitsForItself(): boolean {
    const awaited = new Set(this.#findRivals().map(rival => rival.#thread));
    for (const thread of awaited) {
      for (const waiter of waiters) if (waiter.#thread === thread) waiter.#findRivals().forEach(rival => awaited.add(rival.#thread));
    }
    return awaited.has(this.#thread);
  }

  /** Returns the token. */
  async take(request: LockRequest, signal: AbortSignal): Promise<bigint> {
    const { name, shared, waitMs } = request;
    if (!/^\P{Cc}+$/u.test(name) || Buffer.byteLength(name) > MAX_LOCK_NAME_BYTES) {
      throw new UsageError(`the lock's name: write 1 to ${MAX_LOCK_NAME_BYTES} bytes without control characters`);
    }
    const deadline = waitMs < 0 ? Infinity : performance.now() + waitMs;
    this.#wanted = request;
    waiters.add(this);
    try {
      while (this.#findRivals().length > 0) {
        if (performance.now() >= deadline) throw new LockedError(`lock "${name}": somebody else holds it`);
        if (this.#waitsForItself()) throw new DeadlockError(`lock "${name}": the wait could never end`);
        await sleep(POLL_MS);
        signal.throwIfAborted();
      }
    } finally {
      this.#wanted = undefined;
      waiters.delete(this);
    }
    this.#held.set(name, shared && (this.#held.get(name) ?? true));
    owners.add(this);
    return ++lastToken;
  }

  /** Keeps the locks until one more `release()`. */
  keep(): void {
    this.#users++;
  }

  release(): void {
    if (--this.#users === 0) owners.delete(this);
  }
}
