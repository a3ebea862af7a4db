/** Tracks the application's calls in one transaction, so that none of them can outlive it or fail unseen. */
import { type AssentError, RolledBackError } from '../errors';
import { noteDriverError } from '../rules/causes';
import { type Gate, HOW_TO_BIND, type Probe, RELEASE_PROBE, SET_PROBE } from '../rules/gate';
import type { Query } from '../rules/sharing';
import { isRead } from '../rules/sql';
import type { Statement } from './connection';
import { allowUnhandled } from './leftovers';
import type { Link } from './link';

/** How long a rollback waits for a running call before it closes that call's connection. */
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

  /** Marks a rejection as handled, because Node would end the process, perhaps during the commit. The guard reports it instead. */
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
  /** Assent has made the call, and the commit waits for it. */
  readonly isOwn?: boolean;
  error?: unknown;
}

export class Guard {
  readonly #gate: Gate;
  readonly #running = new Set<Call>();
  readonly #unawaited = new Set<Call>();
  readonly #findDeadlock: () => AssentError | undefined;
  #onIdle?: () => void;

  constructor(gate: Gate, findDeadlock: () => AssentError | undefined) {
    this.#gate = gate;
    this.#findDeadlock = findDeadlock;
  }

  /** Sends the query if the gate allows it, and reports its result there. */
  screen(link: Link, { what, sql, send }: Query): Promise<unknown> {
    const gate = this.#gate, permit = gate.checkStatement(what, link, sql);
    if (!permit) return send();
    // Note other resources' running calls, because their answers may come inside the savepoint, and their callers may then add hooks.
    for (const call of permit.step ? this.#running : []) if (call.link !== link) gate.history.noteSender(call);
    if (permit.dueProbe) this.#releaseProbe(permit.dueProbe);
    if (permit.needsProbe) link.readRow(SET_PROBE).catch(() => {}); // Ignore a failure, because the probe's release then fails too.
    let isSent = false;
    return new Promise(resolve => {
      resolve(send());
      isSent = true;
    }).then(result => {
      gate.noteResult(permit, 'done');
      return result;
    }, (error?: Error & { severity?: string }) => {
      gate.noteResult(permit, !isSent || error?.severity ? 'failed' : 'unknown');
      throw error!;
    });
  }

  #releaseProbe(probe: Probe): void {
    const link = probe.session as Link;
    void this.trackOwn(link, link.readRow(RELEASE_PROBE).catch((error: unknown) => {
      noteDriverError(error);
      this.#gate.noteProbe(probe, link.classify(error), error);
    }));
  }

  /** Makes the commit wait for one of Assent's own calls. */
  trackOwn<T>(link: Link | undefined, result: Promise<T>): Promise<T> {
    const call: Call = { what: 'a call', link, fail: () => {}, isOwn: true };
    this.#running.add(call);
    return result.finally(() => this.#end(call));
  }

  track<T>(what: string, link: Link | undefined, run: () => Promise<T>, statement?: Statement): Promise<T> {
    let resolve!: (value: T) => void, reject!: (error: unknown) => void;
    const promise = new Watched<T>((...settle) => ([resolve, reject] = settle));
    const fail = (error: unknown) => {
      call.error = error;
      if (link && statement && !statement.isSent) {
        this.#gate.noteRefusal(link, statement.sql);
        if (!isRead(statement.sql)) this.#gate.noteCallError(what, error);
      }
      if (this.#unawaited.has(call)) promise.silence();
      reject(error);
    };
    const call: Call = { what, link, statement, fail };
    const onValue = (value: T) => {
      if (link) this.#gate.noteSuccess(link, statement?.sql ?? '');
      if (this.#end(call)) resolve(value);
    };
    const onError = (error: unknown) => this.#end(call) && fail(this.#explain(call, error));
    const onAwait = () => this.#unawaited.delete(call);
    this.#unawaited.add(call);
    promise.onAwait = onAwait;
    if (!this.#gate.isOpen) setImmediate(() => this.#warnIfUnawaited(call));
    try {
      this.#gate.checkOpen(what);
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
    return wasRunning && this.#gate.isOpen;
  }

  #explain({ what, link, statement }: Call, error: unknown): unknown {
    noteDriverError(error);
    if (!link) return error;
    const fault = link.classify(error);
    this.#gate.noteFailure(link, statement?.sql ?? '', error, fault, link.hasBorrowers);
    // Keep it listed as running, so that cancel() stops it.
    if (fault === 'timeout') this.#running.add({ what, link, fail: () => {} });
    // Report the deadlock instead, because the victim's driver reports only a cancelled statement.
    const deadlock = this.#findDeadlock();
    return deadlock ? Object.assign(deadlock, { cause: error }) : error;
  }

  /**
   * Call it when the transaction's function has returned. Returns a promise if the commit must wait: for Assent's own calls,
   * and for streams that their readers have left. Any other running call forbids the commit. `startChecks` may add own calls.
   */
  finish(startChecks: () => void): Promise<void> | undefined {
    if ([...this.#running].some(call => !call.isOwn && call.statement?.readStream?.() !== 'closing')) return undefined;
    if (this.#gate.isUsable) {
      for (const probe of this.#gate.takeProbes()) this.#releaseProbe(probe);
      startChecks();
    }
    return this.awaitIdle();
  }

  /** Returns a promise if any call is running. Only the latest one settles. */
  awaitIdle(): Promise<void> | undefined {
    return this.#running.size > 0 ? new Promise(resolve => (this.#onIdle = resolve)) : undefined;
  }

  /** Forbids the commit if a call is running, or if nobody has waited for one. */
  checkFinished(): void {
    for (const { what } of this.#running) this.#gate.forbidCommit(`${what} was still running when the transaction's function returned. Await it. ${HOW_TO_BIND}`);
    for (const { what, error } of this.#unawaited) this.#gate.forbidCommit(`${what} was not awaited`, error);
  }

  /** Refuses all further calls, and stops the running ones, for a rollback. */
  async cancel(cause: unknown): Promise<void> {
    this.#gate.cancel();
    if (this.#running.size === 0) return;
    const reason = allowUnhandled(new RolledBackError('cancelled, because the transaction is rolled back', { cause }));
    for (const call of this.#running) call.fail(reason);
    await new Promise<void>(resolve => {
      const timer = setTimeout(resolve, GRACE_MS), onIdle = () => resolve(clearTimeout(timer));
      this.#onIdle = onIdle;
    });
    const links = new Set(Array.from(this.#running, call => call.link));
    await Promise.all(Array.from(links, async link => link?.abandon()));
  }
}
