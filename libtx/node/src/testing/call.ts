/** The contexts and votes of the client for tests. A context is valid only in the thread that has made it. */
import { randomUUID } from 'node:crypto';
import { type BackendCall, TX_EPROTO } from '../core/backend';
import { AssentError, RefusedError, RolledBackError } from '../errors';
import type { Refusal } from '../rules/causes';

const PREFIX = 'testing-call-';

/** The calls that a service can still join, by their contexts. */
const joinable = new Map<string, StandInCall<unknown>>();

function makeProtocolError(text: string): AssentError {
  return Object.assign(new AssentError(text), { code: TX_EPROTO });
}

export class StandInCall<Caller> implements BackendCall {
  readonly context = PREFIX + randomUUID();
  /** Why the caller cannot commit. */
  failure?: AssentError;
  /** Whether the caller's commit or rollback has begun. */
  isClosed = false;
  #hasVote = false;
  #hasLastingWork = false;
  #isJoined = false;
  #isUnproven = false;

  /** `voters` has the services whose last answer to the caller's client had a vote. */
  constructor(readonly caller: Caller, readonly service: string, readonly voters: Set<string>) {
    this.failure = new RolledBackError(`rolled back: the call to ${service} has no vote. Pass the response's vote to call.accept()`);
    joinable.set(this.context, this);
  }

  static join<Caller>(context: string): StandInCall<Caller> {
    if (!context.startsWith(PREFIX)) throw makeProtocolError('this is no context of assent/testing. Use its client in the caller too');
    const call = joinable.get(context);
    if (!call) throw new RefusedError('the request is a duplicate, its transaction is over, or its caller runs in another process');
    joinable.delete(context);
    call.#isJoined = true;
    return call as StandInCall<Caller>;
  }

  /** Whether its service has or may have committed by itself. */
  get forbidsRetry(): boolean {
    return this.#hasLastingWork || (this.#isUnproven && !this.#isJoined);
  }

  static formatVote(context: string, refusal: Refusal | undefined, forbidsRetry: boolean): string {
    const name = context.startsWith(PREFIX) ? encodeURIComponent(context) : PREFIX;
    return `${name}:${refusal ? Buffer.from(JSON.stringify(refusal)).toString('base64url') : 'yes'}${forbidsRetry ? ':once' : ''}`;
  }

  accept(vote: string): void {
    const [context, verdict, once] = vote.split(':');
    this.#hasLastingWork ||= once !== undefined;
    this.#hasVote = true;
    this.voters.add(this.service);
    if (context !== this.context) {
      this.voters.delete(this.service);
      this.failure = makeProtocolError(`${this.service}: the response has no vote for this call. Give the service Assent's middleware`);
    } else if (verdict === 'yes') {
      this.failure = undefined;
    } else {
      const { message, ...cause } = JSON.parse(Buffer.from(verdict, 'base64url').toString()) as Refusal;
      this.failure = Object.assign(new RolledBackError(`${this.service} has refused: ${message}`), cause);
    }
    if (this.failure) throw this.failure;
  }

  noteLost(why: string): void {
    if (!this.#hasVote) this.fail(why, false);
  }

  fail(why: string, wasSent: boolean): void {
    this.#isUnproven = wasSent && !this.#hasVote && !this.voters.has(this.service);
    this.failure = Object.assign(new RolledBackError(`rolled back: the call to ${this.service} was lost: ${why}`), { retryable: true });
  }

  close(): void {
    this.isClosed = true;
    joinable.delete(this.context);
  }
}
