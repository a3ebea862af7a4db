/** Tracks the application's calls in one transaction, so that none of them can outlive it or fail unseen. */
import { isTemporaryError, noteDriverError } from '../rules/causes';
import type { Statement } from './connection';
import { type AssentError, RolledBackError, UsageError } from '../errors';
import { allowUnhandled } from './leftovers';
import type { Link } from './link';
import { findOrigin } from './retry';
import { History } from '../rules/savepoints';
import { findControls, mayHideEnd, mayRollBack } from '../rules/sql';

/** A call that ends within this time keeps its connection. */
const GRACE_MS = 100;

export const HOW_TO_END = 'only Assent ends the transaction. Return from its function to commit, or throw to roll back';
export const HOW_TO_NEST = 'the connection is in a transaction already. Use SAVEPOINT instead of BEGIN';
const HOW_TO_UNDO = 'ROLLBACK TO cannot undo the t.execute(), t.export(), queue.add() or call to a service after its savepoint. ' +
  "Move that call out of the savepoint, or out of the ORM's transaction";
const HOW_TO_HOOK = 'a rollback to a savepoint has dropped a function of afterCommit() that may belong to other work beside it. ' +
  "Call afterCommit() after the ORM's transaction has ended";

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
  readonly statement?: Statement;
  /** Reports an error to the application. */
  readonly fail: (error: unknown) => void;
  error?: unknown;
}

export class Guard {
  readonly history = new History();
  /** A driver's temporary error, unless the program has got past it. An ORM may have replaced it with one of its own. */
  temporaryError?: unknown;
  /** It is set if a service may have committed by itself. No other error may then cause a retry. */
  finalVeto?: AssentError;
  #escaped?: Link;
  /** The connection of each unanswered query in which a backslash may hide a COMMIT or ROLLBACK. */
  readonly #suspects: Link[] = [];
  #state: 'open' | 'closed' | 'cancelled' = 'open';
  readonly #origin = findOrigin();
  readonly #running = new Set<Call>();
  readonly #unawaited = new Set<Call>();
  readonly #findDeadlock: () => AssentError | undefined;
  #veto?: AssentError;
  /** The veto, if it forbids all further calls too. */
  #ban?: AssentError;
  #failedLink?: Link;
  #onIdle?: () => void;

  constructor(findDeadlock: () => AssentError | undefined) {
    this.#findDeadlock = findDeadlock;
  }

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  /** A connection whose transaction has or may have ended, although the guard has seen no such statement. */
  get escaped(): Link | undefined {
    return this.#escaped ?? this.#suspects[0];
  }

  checkOpen(what: string): void {
    if (!this.isOpen) {
      const error = new UsageError(`${what}: the transaction is over. Await all its work inside its function`);
      throw this.#state === 'cancelled' && findOrigin() === this.#origin ? allowUnhandled(error) : error;
    }
    if (this.#ban) throw this.#ban;
  }

  /** Turns the commit into a rollback. */
  veto(why: string, cause?: unknown): void {
    this.#veto ??= new RolledBackError(`rolled back, because ${why}`, cause === undefined ? undefined : { cause });
  }

  /** Also refuses all further calls, because a helper may ignore its error and assume that its work is undone. */
  ban(why: string, cause?: unknown): void {
    this.veto(why, cause);
    this.#ban = this.#veto;
  }

  refuse(what: string, remedy: string): never {
    const error = new UsageError(`${what}: ${remedy}`);
    this.ban(`a refused ${what} has ended its transaction: ${remedy}`, error);
    throw error;
  }

  noteEscape(link: Link): void {
    if (!this.isOpen) return;
    this.#escaped ??= link;
    this.ban('a connection has ended its transaction');
  }

  /** The transaction fails with the same error, whether its function has caught a refusal or not. */
  replaceRefusal(error: unknown): unknown {
    return error instanceof UsageError && error === this.#ban?.cause ? this.#ban : error;
  }

  /** Runs the query, unless it would end the transaction. */
  screen(what: string, link: Link, sql: string, send: () => Promise<unknown>): Promise<unknown> {
    const run = link.dialect === 'postgresql' && mayHideEnd(sql) ? () => this.#runSuspect(link, send) : send;
    const controls = findControls(sql, link.dialect);
    if (controls.length === 0) return run();
    if (controls.some(({ kind }) => kind === 'end')) this.refuse(what, HOW_TO_END);
    if (controls.some(({ kind }) => kind === 'begin')) throw new UsageError(`${what}: ${HOW_TO_NEST}`);
    if (controls.some(({ kind }) => kind === 'undo')) link.hasWritten = false;
    const result = this.history.followQuery(link, sql, controls, run);
    // The answer to another resource's call may come inside the savepoint, and its caller may then add a hook.
    for (const call of this.#running) if (call.link !== link) this.history.noteSender(call);
    return result;
  }

  #runSuspect(link: Link, run: () => Promise<unknown>): Promise<unknown> {
    const result = run(), clear = () => this.isOpen && this.#suspects.splice(this.#suspects.indexOf(link), 1);
    this.#suspects.push(link);
    result.then(clear, (error?: { severity?: string }) => error?.severity && clear());
    return result;
  }

  track<T>(what: string, link: Link | undefined, run: () => Promise<T>, statement?: Statement): Promise<T> {
    let resolve!: (value: T) => void, reject!: (error: unknown) => void;
    const promise = new Watched<T>((...settle) => ([resolve, reject] = settle));
    const fail = (error: unknown) => {
      call.error = error;
      if (this.#unawaited.has(call)) promise.silence();
      reject(error);
    };
    const call: Call = { what, link, statement, fail };
    const onValue = (value: T) => {
      if (this.temporaryError && link && link === this.#failedLink && !findControls(statement?.sql ?? '', link.dialect).length) {
        this.temporaryError = undefined;
      }
      if (this.#end(call)) resolve(value);
    };
    const onError = (error: unknown) => this.#end(call) && fail(this.#explain(call, error));
    this.#unawaited.add(call);
    promise.onAwait = () => this.#unawaited.delete(call);
    if (!this.isOpen) setImmediate(() => this.#warnIfUnawaited(call));
    try {
      this.checkOpen(what);
      this.#running.add(call);
      run().then(onValue, onError);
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

  #explain({ what, link, statement }: Call, error: unknown): unknown {
    noteDriverError(error);
    if (link?.hasBorrowers && isTemporaryError(error)) [this.temporaryError, this.#failedLink] = [error, link];
    if (!link) return error;
    const fault = link.classify(error);
    if (fault === 'read-only') link.isUnfit = true;
    if (fault === 'refused end' && mayRollBack(statement?.sql ?? '')) this.ban(`the server has refused a statement: ${HOW_TO_END}`, error);
    if (fault === 'timeout') {
      this.veto("the driver's time limit for a query was over", error);
      this.#running.add({ what, link, fail: () => {} }); // so that cancel() cancels it
      link.isBroken = true;
    }
    // A victim's driver reports only that its statement was cancelled.
    const deadlock = this.#findDeadlock();
    return deadlock ? Object.assign(deadlock, { cause: error }) : error;
  }

  /** Returns a promise if the only running calls are streams that their readers have left. They end by themselves. */
  awaitStreams(): Promise<void> | undefined {
    if (this.#running.size === 0 || [...this.#running].some(call => call.statement?.readStream?.() !== 'closing')) return undefined;
    return this.awaitIdle();
  }

  /** Returns a promise if any call is running. Only the latest one settles. */
  awaitIdle(): Promise<void> | undefined {
    return this.#running.size > 0 ? new Promise(resolve => (this.#onIdle = resolve)) : undefined;
  }

  /** Returns the reason why the transaction must not commit now, if there is one. */
  findVeto(): AssentError | undefined {
    for (const call of this.#running) this.veto(`${call.what} was still running when the transaction's function returned. Await it`);
    for (const call of this.#unawaited) this.veto(`${call.what} was not awaited`, call.error);
    // libtx would report the lost connection as a rollback, and invite a retry.
    if (this.#suspects.some(link => link.isBroken)) this.veto('a query that may have ended its transaction has no answer');
    if (this.history.hasStrandedWrite) this.veto(HOW_TO_UNDO);
    if (this.history.hasDoubtfulHook) this.veto(HOW_TO_HOOK);
    return this.finalVeto ?? this.#veto;
  }

  /** Refuses all further calls. */
  close(): void {
    if (this.isOpen) this.#state = 'closed';
  }

  /** Also stops the running calls, for a rollback. */
  async cancel(cause: unknown): Promise<void> {
    this.#state = 'cancelled';
    if (this.#running.size === 0) return;
    const reason = allowUnhandled(new RolledBackError('cancelled, because the transaction is rolled back', { cause }));
    for (const call of this.#running) call.fail(reason);
    await new Promise<void>(resolve => {
      const timer = setTimeout(resolve, GRACE_MS);
      this.#onIdle = () => resolve(clearTimeout(timer));
    });
    const links = new Set(Array.from(this.#running, call => call.link));
    await Promise.all(Array.from(links, async link => link?.abandon()));
  }
}
