/**
 * What the public classes need from below: libtx, or its stand-in for users' tests. They have checked the arguments,
 * and they take care of pools, unawaited calls and signals.
 */
import type { AssentError } from '../errors';
import type { Refusal } from '../rules/causes';
import type { Modes } from '../rules/isolation';
import type { Wrote } from '../rules/savepoints';
import type { Link } from './link';
import type { Result, Value } from './values';

export type Outcome = 'committed' | 'aborted' | 'pending' | 'forgotten';

export interface LockRequest {
  name: string;
  shared: boolean;
  /** -1 waits without a limit. */
  waitMs: number;
}

export interface JoinRequest {
  context: string;
  /** Separated by commas. '' admits all. */
  callers: string;
}

/** `error` is what the program gets instead of a commit. */
export type EndSpan = (error?: unknown) => void;

export interface Backend {
  /** The age at which a transaction rolls back. */
  readonly timeoutMs: number;
  /** Only libtx has this. Returns a text if the coordinators are to blame for a timeout. Call it only while a transaction is open. */
  explainTimeout?(): string | undefined;
  /** Creates a transaction. The caller then calls `begin()`, and always `free()`. */
  makeTransaction(request?: JoinRequest): BackendTransaction;
  /**
   * Takes a lock. It settles soon after `signal` aborts; if it still returns a lock, the caller releases that. Deadlock detection
   * attributes the lock and the wait to `keeper`.
   */
  lock(request: LockRequest, signal: AbortSignal, keeper?: BackendTransaction): Promise<BackendLock>;
  outcome(id: string): Promise<Outcome>;
  /** Called once, when all other calls have settled and all locks are released. */
  close(): Promise<void>;
}

/** One transaction in a backend. It gets only one asynchronous call at a time. */
export interface BackendTransaction {
  begin(name: string | undefined): Promise<void>;
  /** The caller sets the isolation level. */
  enlist(resource: string, link: Link, modes: Modes): Promise<void>;
  /** Whether a branch is a transaction of its own, which can have an isolation level. */
  readonly canIsolate: boolean;
  /** With `watch`, the agent finds out whether the statement writes. */
  execute(resource: string, text: string, values: Value[], watch: boolean): Promise<[Result, Wrote]>;
  lock(request: LockRequest): Promise<void>;
  requireLock(lock: BackendLock): Promise<void>;
  /**
   * Commits, or only votes in a joined transaction. It destroys each link that stays in a transaction; the caller releases the others.
   */
  commit(wait: boolean): Promise<void>;
  rollback(): Promise<void>;
  free(): void;

  /** Makes the running call end soon, unless it is a commit or rollback. */
  interrupt(): void;
  /** Returns an error if the transaction is the victim of a deadlock, or has waited for another call of its caller. */
  findDeadlock(): AssentError | undefined;
  readId(): string;
  commitLast(resource: string): void;
  export(resource: string): string;
  /** Opens a call to a service. It works even while another operation is running. */
  openCall(service: string): BackendCall;
  /** Gives the reason for a joined transaction's rollback. It has no effect while a call is running. */
  refuse(refusal: Refusal): void;
  /** Makes a joined transaction's rollback vote yes, unless it has failed or has work elsewhere. */
  abstain(): void;
  /** Makes the vote forbid the caller's retry. */
  forbidRetry(): void;
  /** Whether `forbidRetry()` was called here, or in a service that has voted, or whether a silent service may have committed. It is final after the rollback. */
  readonly isRetryForbidden: boolean;
  /** Returns the vote of a joined transaction that is over. */
  readVote(): string;
  /** Only libtx has this. Starts the commit's span, if the program has a tracer. End it before `free()`. */
  startSpan?(): EndSpan | undefined;
  /** After `free()`: returns a promise if the link waits for the caller's decision. Release it when that has resolved. */
  findHold(link: Link): Promise<void> | undefined;
  /** Only the stand-in has this. It has no agent, so it calls `send` after the databases have committed. */
  sendAtCommit?(send: () => Promise<void>): void;
}

/** It must not be used after its transaction's `free()`. */
export interface BackendCall {
  readonly context: string;
  /** '' stands for a response without a vote. */
  accept(vote: string): void;
  noteLost(why: string): void;
  /** Also withdraws an accepted vote. */
  fail(why: string, wasSent: boolean): void;
}

export interface BackendLock {
  readonly token: bigint;
  /** Rejects if the lock is lost or unconfirmed. */
  check(): Promise<void>;
  /** The client calls this once, after all other calls on the lock have ended. */
  release(): Promise<void>;
}

/** The code of `accept()`'s error if a response has no vote. */
export const TX_EPROTO = -5;
