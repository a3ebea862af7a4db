import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { AssentError, DeadlockError, HazardError, InDoubtError, LockedError, LockLostError, RolledBackError, UsageError } from '../errors';
import { isFinal, isTemporaryError, makeRefusal, noteDroppedCause, readMessage } from '../rules/causes';
import { Gate, refuseCall } from '../rules/gate';
import { type Isolation, type Modes, setIsolation } from '../rules/isolation';
import { Taker } from '../rules/pools';
import { Run } from '../rules/runs';
import { unlessAborted } from './abort';
import type { Backend, BackendTransaction, EndSpan, JoinRequest, LockRequest } from './backend';
import { Call } from './call';
import { readScope, withoutScope, withTransaction } from './context';
import { Guard } from './guard';
import { findOuterLock, Keeper, type Kept, takeTurn } from './keeper';
import { allowUnhandled } from './leftovers';
import { Lender } from './lender';
import { type Link, LOST, OK } from './link';
import { Lock } from './lock';
import { findOrigin, watchService } from './retry';
import type { Connection, FindSource, LinkSource, Pool, PoolHooks } from './source';
import { checkText, encodeValues, type LockOptions, makeLockRequest, type Parameter, type Result, startWait } from './values';

export interface TransactionOptions {
  /** A label for `txadmin` and the logs. */
  name?: string;
  /** For each connection. The default is the session's own level. */
  isolation?: Isolation;
  /** Makes each connection refuse writes, which saves work at the commit. It has no effect inside a joined transaction. */
  readOnly?: boolean;
  /** Cancels the work and rolls back. It has no effect once the commit has begun. */
  signal?: AbortSignal;
  /** With `false`, the call returns as soon as the outcome is certain. The changes become visible a moment later. */
  wait?: boolean;
}

/** How long an abort or the time limit waits for an answer that is due. */
const PATIENCE_MS = 2000;

/**
 * The reason for refusing the commit of a transaction that has borrowed a lock. It may have read the data before the lender committed.
 */
const HOW_TO_BORROW = 'it has used a lock of the transaction that has started it, and that one has ended first. ' +
  'Await it there, or start it in afterCommit()';

const SILENT_SERVICE = 'the service has never voted, and may have committed alone. Check its data, and its middleware';

/** What the function of `client.transaction()` works with. Await every call before that function returns. */
export class Transaction {
  /** @internal Whether it is a service's part of a caller's transaction. */
  readonly isJoined: boolean;
  /** @internal The vote of a joined transaction, once it is over. */
  vote = '';
  /** @internal Whether the backend has let go of it. */
  isFreed = false;
  readonly #client: Backend;
  readonly #backend: BackendTransaction;
  readonly #findSource: FindSource;
  readonly #gate: Gate;
  readonly #guard: Guard;
  readonly #taker: Taker;
  readonly #keeper = new Keeper();
  /** The runs of `retry()` that surrounded its begin. */
  readonly #runs = readScope().runs;
  /** Records what a joined transaction's function does outside of the transaction. */
  readonly #serviceRun?: Run;
  readonly #branches = new Map<string, { source: LinkSource; lender: Promise<Lender> }>();
  readonly #lenders: Lender[] = [];
  /** Maps each link to its resource. */
  readonly #links = new Map<Link, string>();
  readonly #calls: Call[] = [];
  /** The backend's first error after which it can only roll back. */
  #failure?: AssentError;
  /** The error with which a lookup's service has ended its function. */
  #miss?: Error;
  #modes: Modes = {};
  /** For the function's time limit. */
  #timer?: NodeJS.Timeout;
  #isExpired = false;
  /** Settles when the latest call has. Each call waits for it, so connections are taken in the order of the calls. */
  #lastCall: Promise<unknown> = Promise.resolve();
  /** The call that the backend is running. A wait for a pool does not count. */
  #operation?: Promise<unknown>;
  #id?: string;

  /** @internal */
  constructor(backend: Backend, findSource: FindSource, request?: JoinRequest) {
    this.isJoined = request !== undefined;
    if (this.isJoined) this.#serviceRun = new Run();
    this.#client = backend;
    this.#backend = backend.makeTransaction(request);
    this.#findSource = findSource;
    const origin = findOrigin();
    this.#gate = new Gate(error => findOrigin() === origin && allowUnhandled(error));
    this.#gate.order.hasUnseenWriter = this.isJoined;
    this.#guard = new Guard(this.#gate, () => this.#backend.findDeadlock());
    this.#taker = new Taker(this.#gate);
  }

  /** @internal */
  get gate(): Gate {
    return this.#gate;
  }

  /** @internal */
  get keeper(): Keeper {
    return this.#keeper;
  }

  /** @internal */
  get guard(): Guard {
    return this.#guard;
  }

  /**
   * The id for `client.outcome()` and `txadmin`. Reading it inside the transaction makes the coordinators log the
   * outcome. Otherwise it is '' after a commit that needed no log entry. It is also '' if the transaction began
   * without a session, and reading it then makes a writer roll back.
   */
  get id(): string {
    if (this.#gate.isOpen) this.#id ??= this.#backend.readId();
    return this.#id ?? '';
  }

  /** Takes a connection from the pool, as the branch on `resource`. A second call returns the same connection. */
  connect<P extends Pool>(resource: string, pool: P): Promise<Connection<P>> {
    return this.#trackConnect('t.connect()', resource, async () => {
      checkText('the resource', resource);
      const source = this.#findSource(pool), lender = await this.#findLender('t.connect()', resource, source);
      return lender.connect(source.hooks) as Connection<P>;
    });
  }

  /** @internal Returns one more connection on the branch, for an attached pool. */
  borrow(what: string, resource: string, source: LinkSource, hooks: PoolHooks | undefined): Promise<object> {
    return this.#trackConnect(what, resource, () => this.#findLender(what, resource, source).then(lender => lender.lend(hooks), (error: unknown) => {
      if (error instanceof AssentError) this.#gate.noteFailedBegin(error);
      throw error;
    }));
  }

  #trackConnect<T>(what: string, resource: string, connect: () => Promise<T>): Promise<T> {
    return this.#guard.track(what, undefined, async () => {
      try {
        return await connect();
      } catch (error) {
        this.#gate.noteMissing(String(resource), error);
        throw error;
      }
    });
  }

  /** @internal Whether the pool has been named to this transaction. */
  hasSource(source: LinkSource): boolean {
    return this.#branches.values().some(branch => branch.source === source);
  }

  /** @internal Notes that an attached pool has refused a connection, and so a statement that nobody has seen. */
  noteRefusal(resource: string): void {
    for (const [link, its] of this.#links) if (its === resource) this.#gate.noteRefusal(link);
  }

  #findLender(what: string, resource: string, source: LinkSource): Promise<Lender> {
    let branch = this.#branches.get(resource);
    if (!branch) {
      branch = { source, lender: this.#takeTurn(() => this.#enlist(what, resource, source)) };
      this.#branches.set(resource, branch);
    }
    if (branch.source !== source) throw new UsageError(`${what}: ${resource} has a connection of another pool already. Use one pool for it`);
    return branch.lender;
  }

  async #enlist(what: string, resource: string, source: LinkSource): Promise<Lender> {
    let link: Link | undefined;
    try {
      link = await this.#takeLink(what, resource, source);
      this.#gate.checkOpen(what);
    } catch (error) {
      link?.release();
      this.#branches.delete(resource);
      throw error;
    }
    this.#links.set(link, resource);
    this.#taker.noteTaken(link, source.occupancy);
    try {
      await (this.#operation = this.#beginBranch(resource, link));
    } catch (error) {
      this.#taker.noteGiven(link);
      link.destroy(); // Close it, because it may be in somebody's forgotten transaction.
      this.#branches.delete(resource);
      throw error;
    }
    const lender = new Lender(resource, this.#gate, this.#guard, link, this.#modes, this.#client.timeoutMs);
    this.#lenders.push(lender);
    this.#gate.noteEnlisted(resource);
    return lender;
  }

  /** Takes a link from the pool. If the wait is given up, it releases the link on arrival, because no pool can cancel a request. */
  async #takeLink(what: string, resource: string, source: LinkSource): Promise<Link> {
    for (let mustYield; ; ) {
      const taken = withoutScope(() => source.takeLink());
      let link: Link;
      try {
        link = await new Promise<Link>((resolve, reject) => {
          this.#taker.noteWait(source.occupancy, resource, reject);
          taken.then(resolve, reject);
        });
      } catch (error) {
        taken.then(late => late.release(), () => {});
        throw error;
      } finally {
        mustYield = this.#taker.endWait();
      }
      if (!mustYield) return link;
      link.release();
      this.#gate.checkOpen(what);
    }
  }

  /** Enlists the link and sets its isolation level: before the begin for MariaDB and MySQL, and after it for PostgreSQL. */
  #beginBranch(resource: string, link: Link): Promise<void> {
    const { isolation } = this.#modes, enlist = () => this.#backend.enlist(resource, link, this.#modes);
    if (!isolation || !this.#backend.canIsolate) return enlist();
    const sql = setIsolation(isolation);
    const isolate = () => new Promise<void>((resolve, reject) => link.run(sql, ({ kind, text, sqlstate, number }) => {
      if (kind === OK) return resolve();
      const error = new RolledBackError(`${resource}: cannot set the isolation level: ${text}`);
      reject(Object.assign(error, { resource, sqlstate, number, retryable: kind === LOST }));
    }));
    return link.dialect === 'mysql' ? isolate().then(enlist) : enlist().then(isolate);
  }

  /** Has the resource's agent execute a statement, or a command of Redis. */
  execute<Row = Result['rows'][0]>(resource: string, text: string, parameters: readonly Parameter[] = []): Promise<Result<Row>> {
    return this.#protect('t.execute()', () => {
      checkText('the resource', resource);
      checkText('the statement', text);
      if (this.#modes.readOnly) throw new UsageError('t.execute(): the option `readOnly` does not reach an agent\'s session. Use a connection, or leave it out');
      if (this.#modes.isolation && /\s/.test(text)) {
        throw new UsageError('t.execute(): the option `isolation` does not reach an agent\'s session. Use a connection, or leave it out');
      }
      const values = encodeValues(parameters), noteAnswer = this.#gate.noteRemote(resource, text);
      const run = () => (this.#operation = this.#backend.execute(resource, text, values, this.#gate.history.hasSavepoint));
      return this.#takeTurn(run).then(([result, wrote]) => {
        noteAnswer(wrote);
        return result as Result<Row>;
      }, (error: unknown) => {
        noteAnswer();
        throw error;
      });
    });
  }

  /** Takes a named lock until the transaction is finished. After any error but `LockedError` it cannot commit. */
  lock(name: string, options: LockOptions = {}): Promise<void> {
    return this.#protect('t.lock()', () => {
      const request = makeLockRequest(name, options), own = this.#keeper.find(this.#client, name);
      return this.#keeper.noteOwn(name, () => {
        if (!own?.held) return this.#borrowOrLock(request);
        return own.covers(request.shared) ? this.#require(own.held) : this.#lockKept(own, request);
      });
    });
  }

  #borrowOrLock(request: LockRequest): Promise<void> {
    const lender = findOuterLock(this.#client, request.name, this.#keeper);
    return lender?.kept.held ? this.#lockKept(lender.kept, request, lender.gate) : this.#lock(request);
  }

  #lock(request: LockRequest): Promise<void> {
    return this.#takeTurn(() => (this.#operation = this.#backend.lock(request)));
  }

  /** Uses or replaces a lock of `client.lock()` that this transaction, or `lender`, keeps. A new request would wait for that. */
  async #lockKept(kept: Kept, request: LockRequest, lender?: Gate): Promise<void> {
    const readRest = startWait(request), { turns, lenders } = this.#keeper;
    if (turns.has(kept)) return kept.covers(request.shared) ? undefined : this.#lock(request);
    if (!(await takeTurn(kept, request))) return this.#lock(readRest());
    if (lender) lenders.add(lender);
    const held = kept.covers(request.shared) ? kept.held : undefined;
    if (!held) await kept.giveUp()?.release().catch(() => {}); // Ignore a failure, because libtx keeps trying.
    // Keep a borrowed lock's turn until this transaction ends, because other inner transactions cannot see its work.
    if (held && lender && this.#gate.isOpen) turns.add(kept);
    else await kept.leave()?.release();
    if (held) return this.#require(held);
    return lender ? this.#lock(readRest()) : this.#borrowOrLock(readRest());
  }

  /** @internal Returns its backend, if a wait for this lock counts as the transaction's when libtx looks for deadlocks. */
  findWaiter(client: Backend, name: string): BackendTransaction | undefined {
    return client === this.#client && !this.#keeper.isOwn(name) ? this.#backend : undefined;
  }

  #require(lock: Lock): Promise<void> {
    return this.#takeTurn(() => (this.#operation = lock.use(held => this.#backend.requireLock(held))));
  }

  /** Lets the transaction commit only if this lock of `client.lock()` has not been lost. */
  requireLock(lock: Lock): Promise<void> {
    return this.#protect('t.requireLock()', () => {
      if (!(lock instanceof Lock)) throw new UsageError('t.requireLock() needs the result of `await client.lock()`');
      return this.#require(lock);
    });
  }

  /** Returns the text to send with one request to a service that takes part as `resource`. */
  export(resource: string): string {
    this.#gate.checkOpen('t.export()');
    this.#gate.noteCall();
    return this.#protectNow('t.export()', () => this.#backend.export(checkText('the resource', resource)));
  }

  /** Opens a call for one request to a service. From now on the transaction commits only if the call accepts a vote. */
  call(service: string): Call {
    return this.openCall('t.call()', service);
  }

  /** @internal */
  openCall(what: string, service: string): Call {
    this.#gate.checkCall(what);
    try {
      this.#calls.push(new Call(this, service, this.#protectNow(what, () => this.#backend.openCall(checkText('the service', service)))));
    } catch (error) {
      throw error instanceof RolledBackError && this.#failure ? refuseCall(what, this.#failure) : error;
    }
    this.#gate.noteCall();
    return this.#calls.at(-1)!;
  }

  /** @internal Whether the context belongs to one of its calls that still waits for its response. */
  awaitsVote(context: string): boolean {
    return this.#calls.some(call => call.context === context && (call.state === 'open' || call.state === 'awaited'));
  }

  /** @internal Ends a joined transaction's function. The rollback votes yes if the gate allows that. */
  abstain(reason: Error): never {
    this.#checkFinished();
    throw (this.#miss = reason);
  }

  /** @internal Runs the function of a `client.transaction()` as a part of this joined transaction. */
  async include<T>(work: (t: Transaction) => T | PromiseLike<T>, { isolation, signal }: TransactionOptions): Promise<T> {
    const what = 'client.transaction()';
    this.#gate.checkOpen(what);
    if (isolation && isolation !== this.#modes.isolation) {
      this.#gate.refuse(what, `a joined transaction cannot change its isolation level. Pass isolation: '${isolation}' where it joins`);
    }
    const result = unlessAborted(withTransaction(this, () => work(this)), signal);
    // Keep the function's error from the guard, which would take it for a driver's.
    await this.#guard.track(what, undefined, () => result.then(() => {}, (error: unknown) => this.#gate.noteInnerRollback(what, error)));
    return result;
  }

  /**
   * Makes the branch on `resource` commit after the other databases, so that its row locks protect their data too. This replaces the
   * order that Assent derives from the statements.
   */
  commitLast(resource: string): void {
    this.#gate.checkOpen('t.commitLast()');
    this.#backend.commitLast(checkText('the resource', resource));
    this.#gate.order.isChosen = true;
  }

  /** @internal It is false with the client for tests. */
  get hasAgents(): boolean {
    return !this.#backend.sendAtCommit;
  }

  /** @internal With the client for tests, `send` does the work of the last `execute()`. */
  sendAtCommit(send: () => Promise<void>): void {
    this.#backend.sendAtCommit?.(send);
  }

  /** Tracks a call without which the transaction must not commit. */
  #protect<T>(what: string, run: () => Promise<T>): Promise<T> {
    return this.#guard.track(what, undefined, async () => {
      try {
        return await run();
      } catch (error) {
        this.#gate.noteCallError(what, error);
        throw error;
      }
    });
  }

  /** Like `#protect()`, for a synchronous call. */
  #protectNow<T>(what: string, run: () => T): T {
    try {
      return run();
    } catch (error) {
      this.#gate.noteCallError(what, error);
      throw error;
    }
  }

  #takeTurn<T>(run: () => Promise<T>): Promise<T> {
    const start = () => {
      this.#gate.checkOpen('a call');
      return run();
    };
    const result = this.#lastCall.then(start, start);
    this.#lastCall = result.catch((error: unknown) => {
      if (error instanceof AssentError && !(error instanceof UsageError || error instanceof LockedError)) this.#failure ??= error;
    });
    return result;
  }

  /** @internal */
  async run<T>(work: (t: Transaction) => T | PromiseLike<T>, { name, isolation, readOnly, signal, wait }: TransactionOptions): Promise<T> {
    this.#modes = { isolation, readOnly };
    let endSpan: EndSpan | undefined;
    try {
      await (signal ? this.#begin(name, signal) : this.#backend.begin(name));
      let value: T;
      try {
        value = await this.#runInTime(work, signal);
        clearTimeout(this.#timer);
        signal?.throwIfAborted();
        endSpan = this.#backend.startSpan?.();
        this.#checkFinished();
        if ([...this.#keeper.lenders].some(({ isOpen }) => !isOpen)) this.#gate.forbidCommit(HOW_TO_BORROW, undefined, true);
        const veto = this.#gate.checkCommit();
        if (veto) throw this.#label(veto);
        // Mark nothing after a failure, because a branch may be missing, and the commit reports the real cause.
        if (!this.#failure) for (const resource of this.#gate.order.chooseLast()) this.#backend.commitLast(resource);
      } catch (error) {
        clearTimeout(this.#timer);
        if (this.#isExpired) endSpan ??= this.#backend.startSpan?.();
        throw this.#chooseError(await this.#rollBack(this.#gate.replaceRefusal(error), signal));
      }
      this.#gate.close();
      // Wait for the branches if there is a hook or a kept lock, because the hook and the lock's next owner must see the changes.
      await this.#commit((wait ?? true) || this.#gate.history.hooks.length > 0 || this.#keeper.held.length > 0, signal);
      endSpan?.();
      return value;
    } catch (error) {
      if (this.#backend.isRetryForbidden) this.#forbidRetry(error);
      endSpan?.(error);
      throw error;
    } finally {
      this.#gate.close();
      this.#id ??= this.#backend.readId();
      this.#free();
      const released = this.#keeper.end();
      if (released) await released;
    }
  }

  #checkFinished(): void {
    this.#guard.checkFinished(); // Check this first, because a running call is the better explanation.
    for (const lender of this.#lenders) lender.checkFinished();
  }

  #free(): void {
    if (this.isJoined) this.vote = this.#backend.readVote();
    this.isFreed = true;
    this.#backend.free();
    for (const link of this.#links.keys()) {
      const hold = this.#backend.findHold(link), release = () => {
        this.#taker.noteGiven(link);
        link.release();
      };
      if (hold) void hold.then(release);
      else release();
    }
  }

  async #begin(name: string | undefined, signal: AbortSignal): Promise<void> {
    const begun = this.#backend.begin(name);
    try {
      await unlessAborted(begun, signal);
    } catch (error) {
      this.#backend.interrupt();
      await begun.then(() => this.#backend.rollback()).catch(() => {});
      throw error;
    }
  }

  /** Settles like `work`, unless the signal or the time limit comes first. */
  #runInTime<T>(work: (t: Transaction) => T | PromiseLike<T>, signal: AbortSignal | undefined): Promise<T> {
    const result = new Promise<T>((resolve, reject) => {
      this.#timer = setTimeout(() => void this.#expire().catch(reject), this.#client.timeoutMs).unref();
      const run = this.#serviceRun;
      withTransaction(this, () => (run ? watchService(run, () => work(this)) : work(this))).then(value => {
        const finished = this.#guard.finish(() => this.#startChecks());
        if (finished) void finished.then(() => resolve(value));
        else resolve(value);
      }, reject);
    });
    return unlessAborted(result, signal);
  }

  #startChecks(): void {
    for (const lender of this.#lenders) lender.releaseOwn?.();
    for (const link of this.#links.keys()) {
      const quiet = link.awaitQuiet?.();
      if (quiet) void this.#guard.trackOwn(link, quiet);
    }
    for (const lock of this.#keeper.held) {
      void this.#guard.trackOwn(undefined, lock.check().catch((error: unknown) => {
        // A UsageError means that its client's close() has released it.
        const isGone = error instanceof LockLostError || error instanceof UsageError;
        if (isGone) this.#gate.forbidCommit(`a lock of client.lock() is lost: ${readMessage(error)}`, error, true);
      }));
    }
  }

  async #expire(): Promise<never> {
    this.#isExpired = true;
    // Ask before the wait below, because the transaction may end and its client may close meanwhile.
    const outage = this.#client.explainTimeout?.();
    const advice = outage ?? 'shorten it, or raise transactionTimeoutMs';
    const retryable = this.#keeper.expire(outage);
    // Give the running call time to fail first: a wait for a lock ends now too, and its error says more.
    await Promise.race([this.#operation?.catch(() => {}), sleep(PATIENCE_MS, undefined, { ref: false })]);
    await nextTurn();
    throw this.#label(Object.assign(new RolledBackError(
      `rolled back, because the function has taken more than ${this.#client.timeoutMs} ms; ${advice}`), { retryable }));
  }

  /** Ends a service's run, and lets its vote tell the caller about work that no rollback undoes. */
  #endServiceRun(): void {
    if (this.#serviceRun?.hasLastingWork) this.#backend.forbidRetry();
    if (this.#serviceRun) this.#serviceRun.state = 'over';
  }

  /** Stops the retries around it, because a service has or may have committed something by itself. */
  #forbidRetry(error: unknown): void {
    const isSilent = this.#calls.some(({ state }) => state === 'silent');
    for (const run of this.#runs) run.noteWork();
    if (error instanceof AssentError) Object.assign(error, { retryable: false }, isSilent && { message: `${error.message}; ${SILENT_SERVICE}` });
    else if (isSilent && this.#runs.length > 0) process.emitWarning(`retry() has stopped after "${readMessage(error)}": ${SILENT_SERVICE}`, 'AssentWarning');
  }

  async #commit(wait: boolean, signal: AbortSignal | undefined): Promise<void> {
    try {
      this.#endServiceRun();
      await this.#awaitEnd(this.#backend.commit(wait), signal);
    } catch (error) {
      // Mark the blamed link as unfit if the error has no code from the database, because it may lead to the wrong server or a standby.
      const { resource, sqlstate, number } = error as AssentError;
      for (const [link, its] of this.#links) link.isUnfit ||= its === resource && !sqlstate && !number;
      throw this.#label(error as Error);
    }
  }

  /** Lets the signal end libtx's wait for a session, which can follow a rollback. It never affects the outcome. */
  #awaitEnd(end: Promise<void>, signal: AbortSignal | undefined): Promise<void> {
    if (!signal) return end;
    return unlessAborted(end, signal).catch(() => {
      if (signal.aborted) this.#backend.interrupt();
      return end;
    });
  }

  /** Closes the connections that have not answered. Their servers then roll back by themselves. */
  #dropSilentLinks(): void {
    for (const link of [...this.#links.keys()].filter(({ awaitsReply }) => awaitsReply)) link.destroy();
  }

  /** Rolls back, and returns the error to report. To the program, any error that names no other outcome means "rolled back". */
  async #rollBack(error: unknown, signal: AbortSignal | undefined): Promise<unknown> {
    const isAborted = signal?.aborted && error === signal.reason;
    const deadlock = isAborted || error instanceof DeadlockError ? undefined : this.#backend.findDeadlock();
    const abstains = this.#gate.mayAbstain && !!this.#miss && error === this.#miss && !deadlock;
    if (!abstains) this.#backend.interrupt();
    await this.#guard.cancel(error);
    const watch = setInterval(() => (this.#isExpired || signal?.aborted) && this.#dropSilentLinks(), PATIENCE_MS);
    try {
      await this.#operation?.catch(() => {});
      this.#endServiceRun();
      if (abstains) this.#backend.abstain();
      else if (this.isJoined) this.#refuse(deadlock ?? error);
      for (const call of this.#calls) if (call.state === 'awaited') call.fail('the transaction has rolled back before the response', true);
      await this.#awaitEnd(this.#backend.rollback(), signal);
    } catch (verdict) {
      return this.#label(Object.assign(verdict as Error, { cause: error }));
    } finally {
      clearInterval(watch);
    }
    const resource = this.#gate.escaped && this.#links.get(this.#gate.escaped as Link);
    if (resource) {
      const text = `${resource}: a statement may have ended the connection's transaction, and committed its work. Check the data`;
      return this.#label(Object.assign(new HazardError(text, { cause: error }), { resource }));
    }
    // Report the deadlock itself, because a query builder may have wrapped the victim's error.
    return deadlock && !isFinal(error) ? this.#label(Object.assign(deadlock, { cause: error })) : error;
  }

  /** Returns `error`, unless that would invite a retry or hide a service's possible commit. */
  #chooseError(error: unknown): unknown {
    const { finalVeto, temporaryError } = this.#gate;
    noteDroppedCause(error, temporaryError);
    if (!finalVeto || isFinal(error) || !(isFinal(finalVeto) || isTemporaryError(error))) return error;
    noteDroppedCause(finalVeto, undefined);
    return this.#label(finalVeto);
  }

  #refuse(error: unknown): void {
    const refusal = makeRefusal(this.#chooseError(error));
    this.#backend.refuse({ ...refusal, retryable: refusal.retryable && !this.#gate.escaped });
  }

  #label(error: Error): Error {
    this.#id ??= this.#backend.readId();
    if (!(error instanceof AssentError) || !this.#id) return error;
    if (error instanceof InDoubtError && !error.transactionId) {
      const advised = `${error.message}. Ask client.outcome(error.transactionId) before you run it again`;
      error.stack &&= error.stack.replace(error.message, () => advised);
      error.message = advised;
    }
    error.transactionId = this.#id;
    return error;
  }
}
