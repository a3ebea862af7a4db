/** Finds the database's code in the errors of drivers and query builders. */
import { inspect } from 'node:util';
import { AssentError, HazardError, HeuristicError, InDoubtError } from '../errors';
import { POOLER_LOSSES, TEMPORARY_NUMBERS, TEMPORARY_SQLSTATES } from './facts';

/** Why a service refuses. */
export type Refusal = Pick<AssentError, 'message' | 'retryable' | 'resource' | 'sqlstate' | 'number'>;

export interface DriverError {
  message?: string;
  code?: string;
  /** From PostgreSQL. */
  severity?: string;
  /** From MariaDB or MySQL. */
  sqlMessage?: string;
  errno?: number;
  /** From a socket. */
  syscall?: string;
  /** From Node, which has tried several addresses. */
  errors?: DriverError[];
}

const MAX_WRAPPERS = 8;
const CONNECTION_FAILURE = '08006';
/** Matches the messages for a lost connection, for which the drivers have no code. */
const LOSS = /^(Connection (terminated|lost)|Client has encountered a connection error|Can't add new command when connection)/;

/** Records whether each driver's error is temporary. Only those count, because a failed HTTP request has the same codes. */
const driverErrors = new WeakMap<object, boolean>();

/** Classifies the error now, because Knex later rewrites its message. */
export function noteDriverError(error: unknown): void {
  if (typeof error === 'object' && error !== null && !driverErrors.has(error)) driverErrors.set(error, isTemporaryDriverError(error));
}

/** For an ORM's error without a `cause`: the driver's error before it. */
const droppedCauses = new WeakMap<object, unknown>();

export function noteDroppedCause(error: unknown, cause: unknown): void {
  if (typeof error === 'object' && error !== null) droppedCauses.set(error, cause);
}

export function isTemporary(sqlstate: string | undefined, number: number | undefined): boolean {
  return number ? TEMPORARY_NUMBERS.has(number) : TEMPORARY_SQLSTATES.has(sqlstate ?? '');
}

function isTemporaryDriverError(error: DriverError): boolean {
  if (error.code === '08P01') return [...POOLER_LOSSES].some(start => error.message?.startsWith(start));
  if (error.severity) return isTemporary(error.code, 0);
  if (error.sqlMessage !== undefined) return isTemporary(undefined, error.errno);
  const isLost = !!(error.errors?.[0] ?? error).syscall || error.code === 'EPIPE' || LOSS.test(error.message ?? '');
  return isLost && isTemporary(CONNECTION_FAILURE, 0);
}

/** Returns the outermost errors that match. It looks into each `cause`, and into the members of an `AggregateError`. */
export function unwrap(error: unknown, matches: (error: object) => boolean, depth = 0): object[] {
  if (depth > MAX_WRAPPERS || typeof error !== 'object' || error === null) return [];
  if (matches(error)) return [error];
  const members: unknown[] = error instanceof AggregateError ? error.errors : [];
  return [(error as Error).cause, ...members].flatMap(inner => unwrap(inner, matches, depth + 1));
}

/** Whether the error says that some work is or may be committed, as that of a nested transaction can. */
export function isFinal(error: unknown): boolean {
  return unwrap(error, inner => [InDoubtError, HeuristicError, HazardError].some(kind => inner instanceof kind)).length > 0;
}

function findCauses(error: unknown): (AssentError | DriverError)[] {
  const isKnown = (inner: object) => inner instanceof AssentError || driverErrors.has(inner);
  return [error, droppedCauses.get(error as object)].flatMap(each => unwrap(each, isKnown));
}

/** Whether any of the error's causes is temporary. One is enough, because it makes the statements after it fail too. */
export function isTemporaryError(error: unknown): boolean {
  return findCauses(error).some(cause => (cause instanceof AssentError ? cause.retryable : driverErrors.get(cause)));
}

/** Returns a message for any value that a program may throw. */
export function readMessage(error: unknown): string {
  const { message } = Object(error) as Partial<Error>;
  return typeof message === 'string' && message ? message : typeof error === 'string' ? error : inspect(error, { breakLength: Infinity });
}

/** Describes the error of a joined transaction for its caller. */
export function makeRefusal(error: unknown): Refusal {
  const [cause = {}] = findCauses(error), refusal = { message: readMessage(error), retryable: !isFinal(error) && isTemporaryError(error) };
  if (cause instanceof AssentError) return { ...refusal, resource: cause.resource, sqlstate: cause.sqlstate, number: cause.number };
  return { ...refusal, sqlstate: cause.severity && cause.code, number: cause.sqlMessage === undefined ? undefined : cause.errno };
}
