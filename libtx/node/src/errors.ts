/** The errors. Run a transaction again only if its error is `retryable`. */

/** The key under which each class's prototype holds the class's name. */
const KIND = Symbol.for('assent.error');

const readKind = (prototype: object): unknown => Object.getOwnPropertyDescriptor(prototype, KIND)?.value;

export class AssentError extends Error {
  /** @internal Also accepts the errors of another copy of the package. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    const kind = readKind(this.prototype);
    for (let link = Object(value) as object | null; (link = Object.getPrototypeOf(link) as object | null); ) {
      if (link === this.prototype || (kind && readKind(link) === kind)) return true;
    }
    return false;
  }

  /** libtx's number for the error. */
  code = -1;
  /** Nothing is committed, and another run can succeed. */
  retryable = false;
  /** The resource to blame. */
  declare resource?: string;
  /** PostgreSQL's code for the cause. */
  declare sqlstate?: string;
  /** MariaDB's or MySQL's number for the cause. */
  declare number?: number;
  /** For `client.outcome()`. It is missing if the coordinators have no record to look up. */
  declare transactionId?: string;

  constructor(message?: string, options?: { cause?: unknown }) {
    super(message, options);
    Object.defineProperty(this, 'name', { value: new.target.name, writable: true, configurable: true });
  }
}

/** The transaction is rolled back everywhere. */
export class RolledBackError extends AssentError {
  override code = -11;
}

/** The transaction was the victim of a deadlock across databases. */
export class DeadlockError extends RolledBackError {
  override code = -21;
  override retryable = true;
}

/** All branches will commit, or none, but the outcome is not known yet. Ask `client.outcome()`. */
export class InDoubtError extends AssentError {
  override code = -12;
}

/** Somebody finished a branch against the decision. A person must repair the data. */
export class HeuristicError extends AssentError {
  override code = -13;
}

/** A branch may have been finished against the decision. A person must check the data. */
export class HazardError extends AssentError {
  override code = -14;
}

/** An argument is wrong, or the call is not allowed in this state. */
export class UsageError extends AssentError {}

/** A coordinator or agent has reached a limit. */
export class BusyError extends AssentError {
  override code = -6;
  override retryable = true;
}

/** No answer arrived in time, and nothing is committed. A commit never fails with this. */
export class TimeoutError extends AssentError {
  override code = -7;
  override retryable = true;
}

/** No coordinator or agent can be reached. */
export class UnreachableError extends AssentError {
  override code = -8;
  override retryable = true;
}

/** No agent serves the resource, or the coordinators never issued the id. */
export class NotFoundError extends AssentError {
  override code = -15;
}

/** The database refused a remote statement, or one that Assent sent to begin or end the branch. */
export class StatementError extends AssentError {
  override code = -16;
}

/** A statement or its result is too large for an agent. */
export class TooBigError extends AssentError {
  override code = -17;
}

/** The request breaks a rule that the message names. */
export class RefusedError extends AssentError {
  override code = -18;
}

/** The program's key is unknown, or does not permit the request. */
export class DeniedError extends AssentError {
  override code = -20;
}

/** Somebody else holds the lock. */
export class LockedError extends AssentError {
  override code = -22;
  override retryable = true;
}

/** The client's session has expired, or an operator has broken the lock. */
export class LockLostError extends AssentError {
  override code = -23;
}

for (const [name, { prototype }] of Object.entries({
  AssentError, RolledBackError, DeadlockError, InDoubtError, HeuristicError, HazardError, UsageError, BusyError, TimeoutError,
  UnreachableError, NotFoundError, StatementError, TooBigError, RefusedError, DeniedError, LockedError, LockLostError,
})) Object.defineProperty(prototype, KIND, { value: name });
