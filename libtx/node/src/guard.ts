/** Tracks the application's calls in one transaction, so that none of them can outlive it or fail unseen. */
import { noteDriverError } from './causes';
import { type AssentError, RolledBackError, UsageError } from './errors';
import type { Link } from './link';

/** A call that ends within this time keeps its connection. */
const GRACE_MS = 100;

/** A promise that notices whether anybody waits for it. */
class Watched<T> extends Promise<T> {
  onAwait?: () => void;

  static override get [Symbol.species]() {
    return Promise;
  }

  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.onAwait?.();
    return super.then(onValue, onError);
  }

  /** The guard reports an unawaited failure. Node would end the process, perhaps during the commit. */
  silence(): void {
    super.then(undefined, () => {});
  }
}

interface Call {
  readonly what: string;
  readonly link?: Link;
  /** Reports an error to the application. */
  readonly fail: (error: unknown) => void;
  error?: unknown;
}

export class Guard {
  isOpen = true;
  readonly #running = new Set<Call>();
  readonly #unawaited = new Set<Call>();
  readonly #findDeadlock: () => AssentError | undefined;
  #veto?: AssentError;
  #onIdle?: () => void;

  constructor(findDeadlock: () => AssentError | undefined) {
    this.#findDeadlock = findDeadlock;
  }

  checkOpen(what: string): void {
    if (!this.isOpen) throw new UsageError(`${what}: the transaction is over. Await all its work inside its function`);
  }

  /** Turns the commit into a rollback. */
  veto(why: string, cause?: unknown): void {
    this.#veto ??= new RolledBackError(`rolled back, because ${why}`, cause === undefined ? undefined : { cause });
  }

  /** Runs a method of a driver. A stream or an emitter would keep a way to the connection that no guard sees. */
  query(what: string, link: Link, args: unknown[], run: () => Promise<unknown>): Promise<unknown> {
    const { submit, callback } = Object(args[0]) as Record<string, unknown>;
    if ([...args, submit, callback].some(argument => typeof argument === 'function')) {
      throw new UsageError(`${what} returns a promise in a transaction, and takes no callback, cursor or stream. Await it`);
    }
    return this.track(what, link, run);
  }

  track<T>(what: string, link: Link | undefined, run: () => Promise<T>): Promise<T> {
    let resolve!: (value: T) => void, reject!: (error: unknown) => void;
    const promise = new Watched<T>((...settle) => ([resolve, reject] = settle));
    const fail = (error: unknown) => {
      call.error = error;
      if (this.#unawaited.has(call)) promise.silence();
      reject(error);
    };
    const call: Call = { what, link, fail };
    const onError = (error: unknown) => this.#end(call) && fail(this.#explain(call, error));
    this.#unawaited.add(call);
    promise.onAwait = () => this.#unawaited.delete(call);
    if (!this.isOpen) setImmediate(() => this.#warnIfUnawaited(call));
    try {
      this.checkOpen(what);
      this.#running.add(call);
      run().then(value => this.#end(call) && resolve(value), onError);
    } catch (error) {
      this.#end(call);
      fail(error);
    }
    return promise;
  }

  #warnIfUnawaited(call: Call): void {
    if (this.#unawaited.delete(call)) process.emitWarning(String(call.error), 'AssentWarning');
  }

  /** Returns whether the application still waits for the result. */
  #end(call: Call): boolean {
    const wasRunning = this.#running.delete(call);
    if (this.#running.size === 0) this.#onIdle?.();
    return wasRunning && this.isOpen;
  }

  #explain({ what, link }: Call, error: unknown): unknown {
    noteDriverError(error);
    if (!link) return error;
    if (link.isTimeout(error)) {
      this.veto("the driver's time limit for a query was over", error);
      this.#running.add({ what, link, fail: () => {} }); // so that close() cancels it
      link.isBroken = true;
    }
    // A victim's driver reports only that its statement was cancelled.
    const deadlock = this.#findDeadlock();
    return deadlock ? Object.assign(deadlock, { cause: error }) : error;
  }

  /** Returns the reason why the transaction must not commit now, if there is one. */
  findVeto(): AssentError | undefined {
    for (const call of this.#running) this.veto(`${call.what} was still running when the transaction's function returned. Await it`);
    for (const call of this.#unawaited) this.veto(`${call.what} was not awaited`, call.error);
    return this.#veto;
  }

  /** Refuses all further calls. Returns a promise if it must stop some, which fail with `reason`. */
  close(reason: unknown): Promise<unknown> | undefined {
    this.isOpen = false;
    return this.#running.size > 0 ? this.#stop(reason) : undefined;
  }

  async #stop(reason: unknown): Promise<unknown> {
    for (const call of this.#running) call.fail(reason);
    await new Promise<void>(resolve => {
      const timer = setTimeout(resolve, GRACE_MS);
      this.#onIdle = () => resolve(clearTimeout(timer));
    });
    const links = new Set(Array.from(this.#running, call => call.link));
    return Promise.all(Array.from(links, async link => link?.abandon()));
  }
}
