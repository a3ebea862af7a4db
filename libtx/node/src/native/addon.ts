/** The functions of the addon. They check no argument, and fail with an `AssentError`. */
import * as errors from '../errors';
import { loadAddon } from './load';

/** An object of libtx. Using one after `free()` crashes the process. */
export interface Handle<Kind extends string> {
  readonly kind: Kind;
}
type Client = Handle<'client'>;
type Lock = Handle<'lock'>;
type Txn = Handle<'txn'>;

/** Receives the result of a call that runs in a thread of its own. */
export type Done<T> = (result: T | errors.AssentError) => void;

/** Without `sql`, libtx wants the connection closed. */
type Request = [connection: number, id: number, sql?: string];

/** See `struct tx_trace`. */
export interface CommitTrace {
  id: string;
  resources: string;
  outcome: string;
  prepareUs: number;
  decideUs: number;
  finishUs: number;
}

interface Addon {
  setUp(make: typeof makeError): void;
  /** Blocks unless the transaction is over, the lock released, or the client closed. */
  free(handle: Handle<string>): void;
  /** Returns the `enum tx_result` for a commit's code. */
  resultOf(code: number): number;

  /** Takes every field of `tx_client_options`, in camel case. '' and 0 mean the default. */
  newClient(options: Record<string, string | number>): Client;
  closeClient(done: Done<unknown>, client: Client): void;
  lookUpOutcome(done: Done<number>, client: Client, id: string): void;
  explainTimeout(client: Client, timeoutMs: number): string | undefined;
  acquireLock(done: Done<Lock>, client: Client, name: string, mode: number, waitMs: number, owner: number): void;
  interruptLock(client: Client, owner: number): void;
  readToken(lock: Lock): bigint;
  checkLock(done: Done<unknown>, lock: Lock): void;
  releaseLock(done: Done<unknown>, lock: Lock): void;

  /** Requests carry `number`. */
  newConn(kind: number, abilities: number, backend: number, number: number): Handle<'conn'>;
  noteWrite(conn: Handle<'conn'>): void;
  keep(conn: Handle<'conn'>, poolSize: number): void;
  isKept(conn: Handle<'conn'>): boolean;
  noteResult(conn: Handle<'conn'>, tag: string | undefined, status: number): void;
  announce(conn: Handle<'conn'>, sql: string | undefined): string | undefined;
  /** The event loop calls `wake` when a waiting operation needs its next step. With a context, it joins. */
  start(client: Client, wake: () => void, context?: string, callers?: string): Txn;
  enlist(txn: Txn, resource: string, conn: Handle<'conn'>, flags: number): void;
  /** Deadlock detection attributes the operations that start from now on to `owner`. */
  setOwner(owner: number): void;
  startExec(txn: Txn, resource: string, text: string, data: Buffer, typesAndLengths: Int32Array, watchWrites: number): void;
  /** `values` has one row after the other. A value that is not ASCII is a `Buffer`. */
  takeRows(txn: Txn): { columns: string[]; values: (string | Buffer | null)[]; affected: number; wrote: number };
  startLock(txn: Txn, name: string, mode: number, waitMs: number): void;
  startRequireLock(txn: Txn, lock: Lock): void;
  commitLast(txn: Txn, resource: string): void;
  startCommit(txn: Txn, when: number): void;
  startRollback(txn: Txn): void;
  /** Returns `undefined` while the operation waits. At its end it returns `null`, a warning or the error. */
  step(txn: Txn): Request | undefined | null | string | errors.AssentError;
  reply(txn: Txn, id: number, kind: number, text?: string, warned?: number, sqlstate?: string, number?: number): void;
  interrupt(txn: Txn): void;
  findDeadlock(txn: Txn): errors.RolledBackError | undefined;
  readId(txn: Txn): string;
  /** Returns `undefined` if the transaction is not over, or memory has run out. */
  readTrace(txn: Txn): CommitTrace | undefined;
  setName(txn: Txn, name: string): void;
  export(txn: Txn, resource: string): string;

  /** The handle ends with its transaction. Do not pass it to `free()`. */
  openCall(txn: Txn, service: string): [call: Handle<'call'>, context: string];
  accept(call: Handle<'call'>, vote: string): void;
  noteLost(call: Handle<'call'>, why: string): void;
  failCall(call: Handle<'call'>, why: string, wasSent: number): void;
  startVote(txn: Txn): void;
  refuse(txn: Txn, why: string, resource: string, sqlstate: string, number: number, isTemporary: number): void;
  abstain(txn: Txn): void;
  forbidRetry(txn: Txn): void;
  isRetryForbidden(txn: Txn): number;
  readVote(txn: Txn): string;
}

const classes = new Map(Object.values(errors).map(kind => [new kind().code, kind]));
classes.set(new errors.UsageError().code, errors.UsageError);

/**
 * Replaces libtx's names of options and calls with Node's. It leaves a database's message alone, which may quote the program's data.
 */
function reword(kind: typeof errors.AssentError, text: string): string {
  if (kind === errors.StatementError) return text;
  return text.replace(/\bthe (connect|session|transaction|commit) timeout\b/g, '$1TimeoutMs')
    .replace('application_name:', 'applicationName:')
    .replace('enlist it or execute a statement on it', 'await t.connect() or t.execute() for it');
}

/** `isTemporary` is -1 if the error belongs to no transaction. */
export function makeError(code: number, text: string, resource: string, sqlstate: string, number: number, isTemporary: number) {
  const kind = classes.get(code) ?? errors.AssentError, error = new kind(reword(kind, text));
  error.code = code;
  if (resource) error.resource = resource;
  if (sqlstate) error.sqlstate = sqlstate;
  if (number) error.number = number;
  if (isTemporary >= 0) error.retryable = isTemporary === 1;
  return error;
}

/** It is set by `setUpAddon()`, so that a program without a real client needs no addon. */
export let addon: Addon;

export function setUpAddon(): Addon {
  if (!addon) {
    addon = loadAddon() as Addon;
    addon.setUp(makeError);
  }
  return addon;
}
