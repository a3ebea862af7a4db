/** Decides what a retry may repeat. */
import { AssentError, RolledBackError } from '../errors';
import { isFinal, isTemporaryError } from './causes';
import { type Dialect, isUndoable, mayCommit, mayWrite, readRequest } from './sql';

/** One run of a retry's function, or of a service's, which its caller's retry would repeat. Its size is constant, because a poller may stay in one run for good. */
export class Run {
  state: 'current' | 'replaced' | 'over' = 'current';
  /** The errors that an inner retry has given up on. */
  readonly exhausted = new WeakSet<object>();
  /** The amount of its work that is, may be, or may still become committed. */
  #unrepeatable = 0;
  /** The errors of its transactions that have rolled back, and whether each is temporary. */
  readonly #errors = new WeakMap<object, boolean>();

  get hasLastingWork(): boolean {
    return this.#unrepeatable > 0;
  }

  noteWork(): void {
    this.#unrepeatable++;
  }

  /** Takes back one `noteWork()`. */
  noteUndone(): void {
    this.#unrepeatable--;
  }

  noteError(error: unknown, isTemporary: boolean): void {
    this.#errors.set(Object(error) as object, isTemporary);
  }

  mayRepeat(error: unknown): boolean {
    if (this.hasLastingWork || this.exhausted.has(error as object)) return false;
    if (this.#errors.has(error as object)) return this.#errors.get(error as object)!;
    if (error instanceof AggregateError) return error.errors.length > 0 && error.errors.every(member => this.mayRepeat(member));
    // Do not repeat after a transaction that this run has not seen, because others may have committed unseen too.
    return error instanceof AssentError && error.retryable && !(error instanceof RolledBackError) && !error.transactionId;
  }
}

/** Notes the error of a transaction that the runs have counted as work. */
export function noteFailedTransaction(runs: Run[], error: unknown): void {
  for (const run of runs.length === 0 || isFinal(error) ? [] : runs) {
    run.noteUndone();
    run.noteError(error, isTemporaryError(error));
  }
}

/** Follows a connection from the time that code outside of any transaction of Assent has taken it. */
export class OutsideSession {
  /** The runs that have written in the driver's own open transaction. It is missing if no such transaction is known. */
  #writers?: Set<Run>;

  constructor(readonly dialect: Dialect) {}

  /** Notes a statement before it is sent. Its text may be unknown. */
  noteOutside(sql: string | undefined, runs: Run[]): void {
    if (runs.length === 0 && !this.#writers) return;
    const request = sql === undefined ? undefined : readRequest(sql, this.dialect);
    if (request) {
      if (request.kind === 'set' || 'savepoint' in request) return;
      if (request.kind === 'undo') this.#writers?.forEach(run => run.noteUndone());
      this.#writers = request.kind === 'begin' ? new Set() : undefined;
      return;
    }
    if (sql !== undefined && !mayWrite(sql, this.dialect)) {
      if (mayCommit(sql, this.dialect)) this.#writers = undefined;
      return;
    }
    if (sql === undefined || !isUndoable(sql, this.dialect)) this.#writers = undefined;
    for (const run of runs) {
      if (!this.#writers?.has(run)) run.noteWork();
      this.#writers?.add(run);
    }
  }
}
