import type { BackendLock } from './backend';
import { UsageError } from '../errors';

const CHECK_INTERVAL_MS = 500;

/** A named lock that outlives transactions. It is held until `release()` or the client's end, unless it is lost. */
export class Lock {
  /** The fencing token. It is greater than that of every earlier owner. */
  readonly token: bigint;
  /** In a transaction, this is the `Lock` that the transaction keeps, and `#onRelease` decides when to release it. */
  readonly #lock: BackendLock | Lock;
  readonly #onRelease: () => unknown;
  readonly #uses = new Set<Promise<unknown>>();
  #watch?: AbortController;
  #timer?: NodeJS.Timeout;
  #release?: Promise<void>;

  /** @internal */
  constructor(lock: BackendLock | Lock, onRelease: () => unknown) {
    this.token = lock.token;
    this.#lock = lock;
    this.#onRelease = onRelease;
  }

  /** Aborts when the lock is lost or released, or when no coordinator confirms it. Its `reason` says which. */
  get signal(): AbortSignal {
    if (!this.#watch) {
      this.#watch = new AbortController();
      if (this.#release) this.#watch.abort(new UsageError('the lock is released'));
      else this.#checkSoon();
    }
    return this.#watch.signal;
  }

  #checkSoon(): void {
    if (this.#release) return;
    const check = () => void this.check().then(() => this.#checkSoon(), () => {});
    this.#timer = setTimeout(check, CHECK_INTERVAL_MS).unref();
  }

  /** Asks the coordinators. Rejects with `LockLostError`, or with another error if they do not confirm the lock. */
  async check(): Promise<void> {
    try {
      await this.use(lock => lock.check());
    } catch (error) {
      this.#watch?.abort(error);
      throw error;
    }
  }

  /** Releases the lock, lost or not. Further calls do nothing. If it was taken in a transaction, it lasts at least until that ends. */
  release(): Promise<void> {
    this.#release ??= Promise.allSettled(this.#uses)
      .then(() => (this.#lock instanceof Lock ? undefined : this.#lock.release()))
      .finally(this.#onRelease);
    clearTimeout(this.#timer);
    this.#watch?.abort(new UsageError('the lock is released'));
    return this.#release;
  }

  /** @internal Runs `call` with the backend's lock. A release waits until it has ended. */
  async use(call: (lock: BackendLock) => Promise<void>): Promise<void> {
    if (this.#release) throw new UsageError('the lock is released');
    const promise = this.#lock instanceof Lock ? this.#lock.use(call) : call(this.#lock);
    this.#uses.add(promise);
    await promise.finally(() => this.#uses.delete(promise));
  }
}
