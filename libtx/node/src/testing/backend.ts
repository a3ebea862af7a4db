/** The stand-in for libtx and the coordinators. */
/* eslint-disable @typescript-eslint/require-await -- the interfaces are asynchronous, also for errors */
import { randomUUID } from 'node:crypto';
import type { Backend, BackendCall, BackendLock, BackendTransaction, JoinRequest, LockRequest, Outcome } from '../core/backend';
import { makeRefusal, type Refusal } from '../rules/causes';
import { MAX_BRANCHES, MAX_NAME_BYTES } from '../rules/facts';
import type { Modes } from '../rules/isolation';
import type { Wrote } from '../rules/savepoints';
import {
  type AssentError, DeadlockError, HazardError, HeuristicError, LockedError, NotFoundError, RefusedError, RolledBackError, UsageError,
} from '../errors';
import type { Link } from '../core/link';
import { TRANSACTION_TIMEOUT_MS } from '../core/options';
import { findControls } from '../rules/sql';
import { Branch } from './branch';
import { StandInCall } from './call';
import { Owner } from './locks';
import { decodeValue, type Result, type Value } from '../core/values';

/** Such as `['jobs', 'LPUSH', 'mail', '4711']`. An argument that is not UTF-8 is a `Buffer`. */
export type RedisCommand = [resource: string, command: string, ...values: (string | Buffer)[]];

/** Of all clients for tests. */
const outcomes = new Map<string, Outcome>();

function checkName(what: string, name: string): void {
  if (/^[\w.-]+$/.test(name) && name.length <= MAX_NAME_BYTES) return;
  throw new UsageError(`${what} "${name}": write 1 to ${MAX_NAME_BYTES} of a-z A-Z 0-9 _ . -`);
}

export class StandIn implements Backend {
  readonly redisCommands: RedisCommand[] = [];
  readonly voters = new Set<string>();
  readonly failures: { kind: typeof AssentError; times: number; retryable: boolean; committed: boolean }[] = [];

  constructor(readonly join: boolean, readonly timeoutMs = TRANSACTION_TIMEOUT_MS) {}

  makeTransaction(request?: JoinRequest): BackendTransaction {
    return new StandInTransaction(this, request);
  }

  async lock(request: LockRequest, signal: AbortSignal, keeper?: BackendTransaction): Promise<BackendLock> {
    const owner = new Owner((keeper as StandInTransaction | undefined)?.owner);
    return new StandInLock(this, owner, await owner.take(request, signal));
  }

  async outcome(id: string): Promise<Outcome> {
    const outcome = outcomes.get(id);
    if (outcome) return outcome;
    throw new NotFoundError(`outcome of "${id}": assent/testing has not issued this id; pass t.id`);
  }

  async close(): Promise<void> {}
}

class StandInLock implements BackendLock {
  constructor(readonly backend: StandIn, readonly owner: Owner, readonly token: bigint) {}

  async check(): Promise<void> {}

  async release(): Promise<void> {
    this.owner.release();
  }
}

class StandInTransaction implements BackendTransaction {
  #id = `testing-${randomUUID()}`;
  readonly #roles = new Map<string, 'connection' | 'Redis' | 'service'>();
  readonly #branches: Branch[] = [];
  readonly #joined: Link[] = [];
  readonly #last = new Set<string>();
  readonly #begunMs = performance.now();
  readonly #commands: [owner: StandIn, command: RedisCommand][] = [];
  readonly #senders: (() => Promise<void>)[] = [];
  readonly owner = new Owner();
  /** Its own, then those of required locks. */
  readonly #owners = [this.owner];
  readonly #interrupt = new AbortController();
  /** After it the transaction can only roll back. */
  #failure?: AssentError;
  readonly #calls: StandInCall<StandInTransaction>[] = [];
  /** The branches of its services. They have voted already. */
  readonly #adopted: Branch[] = [];
  #noteEnd!: (decided?: Promise<void>) => void;
  readonly #ended = new Promise<void>(resolve => (this.#noteEnd = resolve));
  /** The call that it has joined. */
  #origin?: StandInCall<StandInTransaction>;
  #refusal?: Refusal;
  #forbidsRetry = false;
  #abstains = false;
  /** It has a named lock, or the program has read its id. */
  #needsRecord = false;
  decided?: Promise<void>;

  constructor(readonly backend: StandIn, readonly request: JoinRequest | undefined) {}

  get canIsolate(): boolean {
    return !this.backend.join;
  }

  async begin(): Promise<void> {
    if (!this.request) return void outcomes.set(this.#id, 'pending');
    try {
      this.#origin = StandInCall.join(this.request.context);
      this.#id = this.#origin.caller.#id;
    } catch (error) {
      this.refuse(makeRefusal(error));
      throw error;
    }
  }

  #checkNotJoined(what: string): void {
    if (this.request) this.#fail(new RefusedError(`${what} is not available in a joined transaction. Leave it to the caller`));
  }

  #fail(error: unknown): never {
    if (!(error instanceof UsageError || error instanceof LockedError)) this.#failure ??= error as AssentError;
    throw error;
  }

  #add(resource: string, role: 'connection' | 'Redis' | 'service'): void {
    if (this.#failure) throw this.#failure;
    checkName('resource', resource);
    const known = this.#roles.get(resource) ?? role;
    if (known !== role) throw new UsageError(`${resource} has a ${known} branch in this transaction already`);
    if (this.#roles.set(resource, role).size > MAX_BRANCHES) {
      this.#fail(new RefusedError(`a transaction has at most ${MAX_BRANCHES} branches; use fewer resources`));
    }
  }

  async enlist(resource: string, link: Link, { readOnly = false }: Modes): Promise<void> {
    this.#add(resource, 'connection');
    const branch = new Branch(resource, link, this.backend.join, readOnly);
    await branch.begin().catch(error => this.#fail(error));
    this.#branches.push(branch);
    if (branch.join) this.#joined.push(link);
  }

  /** A single word counts as a command of Redis, unless it is one such as ROLLBACK. */
  async execute(resource: string, text: string, values: Value[]): Promise<[Result, Wrote]> {
    if (!/^[a-z]+$/i.test(text) || findControls(text, 'postgresql').length > 0) {
      this.#fail(new RefusedError(`${resource}: assent/testing has no agent that could execute SQL. Use t.connect(), or real daemons`));
    }
    if (values.some(({ data }) => data === null)) throw new UsageError(`${resource}: an argument of Redis cannot be null`);
    this.#add(resource, 'Redis');
    this.#commands.push([this.backend, [resource, text, ...values.map(({ data }) => decodeValue(data)!)]]);
    return [{ rows: [], columns: [], affected: 0 }, 'unknown'];
  }

  sendAtCommit(send: () => Promise<void>): void {
    this.#senders.push(send);
  }

  async lock(request: LockRequest): Promise<void> {
    if (this.#failure) throw this.#failure;
    this.#checkNotJoined('t.lock()');
    const waitMs = Math.min(request.waitMs < 0 ? Infinity : request.waitMs, this.backend.timeoutMs);
    await this.owner.take({ ...request, waitMs }, this.#interrupt.signal).catch(error => this.#fail(error));
    this.#needsRecord = true;
  }

  async requireLock(lock: BackendLock): Promise<void> {
    if (!(lock instanceof StandInLock) || lock.backend !== this.backend) throw new UsageError('the lock belongs to another client');
    this.#checkNotJoined('t.requireLock()');
    this.#needsRecord = true;
    lock.owner.keep();
    this.#owners.push(lock.owner);
  }

  export(resource: string): string {
    this.#checkNotJoined('t.export()');
    this.#add(resource, 'service');
    return `${this.#id}/${resource}`;
  }

  openCall(service: string): BackendCall {
    checkName('service', service);
    if (this.#failure) throw new RolledBackError('the transaction has failed');
    const call = new StandInCall<StandInTransaction>(this, service, this.backend.voters);
    this.#calls.push(call);
    return call;
  }

  refuse(refusal: Refusal): void {
    this.#refusal ??= refusal;
  }

  abstain(): void {
    this.#abstains = !this.#failure && this.#commands.length === 0 && !this.#adopted.some(({ needsPrepare }) => needsPrepare) &&
      !this.#calls.some(({ failure }) => failure);
  }

  forbidRetry(): void {
    this.#forbidsRetry = true;
  }

  get isRetryForbidden(): boolean {
    return this.#forbidsRetry || this.#calls.some(call => call.forbidsRetry);
  }

  readVote(): string {
    const refusal = this.decided || this.#abstains ? undefined : (this.#refusal ?? makeRefusal('rolled back'));
    return StandInCall.formatVote(this.request!.context, refusal, this.isRetryForbidden);
  }

  commitLast(resource: string): void {
    if (!this.#roles.has(resource)) throw new UsageError(`t.commitLast(): ${resource} has no branch yet. Await t.connect() first`);
    this.#last.add(resource);
  }

  async commit(): Promise<void> {
    try {
      for (const call of this.#calls) call.close();
      const cause = this.#failure ?? this.#calls.find(call => call.failure)?.failure;
      if (cause instanceof RolledBackError) throw cause;
      if (cause) throw new RolledBackError(`rolled back: ${cause.message}`, { cause });
      if (performance.now() - this.#begunMs > this.backend.timeoutMs) {
        throw new RolledBackError('rolled back: the transaction is older than transactionTimeoutMs');
      }
      for (const branch of this.#branches) await branch.vote();
      this.#checkPreparable();
      if (this.#origin) return this.#handOver(this.#origin);
    } catch (error) {
      this.refuse(makeRefusal(error));
      await this.rollback();
      throw error;
    }
    const { failures } = this.backend, [planned] = failures;
    if (planned && --planned.times === 0) failures.shift();
    await (planned && !planned.committed ? this.rollback() : this.#commitBranches());
    if (planned) throw Object.assign(new planned.kind('the test has asked for this failure'), { retryable: planned.retryable });
  }

  /** A real commit prepares each branch that has written, unless it is the only one and the coordinators need no record. */
  #checkPreparable(): void {
    const writers = [...this.#branches, ...this.#adopted].filter(branch => branch.needsPrepare);
    const hasOthers = !!this.request || this.#calls.length > 0 || [...this.#roles.values()].some(role => role !== 'connection');
    if (this.#needsRecord || hasOthers || writers.length > 1) for (const branch of writers) branch.checkPreparable();
  }

  /** Votes yes. The caller finishes the branches, as agents would. */
  #handOver({ caller, isClosed }: StandInCall<StandInTransaction>): void {
    if (isClosed) throw new RolledBackError("rolled back: the caller's transaction is over");
    caller.#adopted.push(...this.#branches, ...this.#adopted);
    for (const resource of this.#last) caller.#last.add(resource);
    caller.#commands.push(...this.#commands);
    caller.#senders.push(...this.#senders);
    this.decided = caller.#ended;
  }

  async #commitBranches(): Promise<void> {
    this.#branches.push(...this.#adopted.splice(0));
    // The order is libtx's: writers, marked writers, readers.
    const done = [], rank = ({ resource, isReader }: Branch) => (isReader ? 2 : Number(this.#last.has(resource)));
    this.#branches.reverse().sort((a, b) => rank(a) - rank(b));
    try {
      for (; this.#branches.length > 0; done.push(this.#branches.shift()!.resource)) await this.#branches[0].commit();
    } catch (cause) {
      await this.rollback();
      if (done.length > 0 || cause instanceof HazardError) outcomes.set(this.#id, 'forgotten');
      if (done.length === 0 || cause instanceof HazardError) throw cause;
      throw new HeuristicError(`assent/testing has committed ${done.join(', ')}, but not ${(cause as Error).message}`, { cause });
    }
    outcomes.set(this.#id, 'committed');
    for (const [owner, command] of this.#commands) owner.redisCommands.push(command);
    try {
      for (const send of this.#senders) await send();
    } catch (cause) {
      throw new HazardError(`assent/testing has committed, but could not add a job: ${(cause as Error).message}`, { cause });
    }
  }

  async rollback(): Promise<void> {
    for (const call of this.#calls) call.close();
    const verdicts = await Promise.all([...this.#branches, ...this.#adopted].map(branch => branch.rollBack()));
    if (!this.request) outcomes.set(this.#id, 'aborted');
    const verdict = verdicts.find(Boolean);
    if (verdict) throw verdict;
  }

  free(): void {
    for (const link of this.#joined) link.isUnfit = false; // Keep it, because closing it would end the test's own transaction.
    for (const owner of this.#owners) owner.release();
    this.#noteEnd(this.decided);
  }

  /** Holds all links of a joined transaction until the decision, because it cannot prepare. */
  findHold(): Promise<void> | undefined {
    return this.decided;
  }

  interrupt(): void {
    this.#interrupt.abort(new RolledBackError('the transaction is interrupted'));
  }

  findDeadlock(): AssentError | undefined {
    return this.#failure instanceof DeadlockError ? new DeadlockError(this.#failure.message) : undefined;
  }

  readId(): string {
    this.#needsRecord = true;
    return this.#id;
  }
}
