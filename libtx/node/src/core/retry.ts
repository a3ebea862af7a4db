/** The retry loop, and its record of the transactions that each run has begun. */
import { setTimeout as sleep } from 'node:timers/promises';
import { inScope, readScope } from './context';
import { isFinal, isTemporaryError } from '../rules/causes';
import { AssentError, RolledBackError, UsageError } from '../errors';
import { checkOptions, checkSignal } from './values';

export interface RetryOptions {
  /** The number of runs in all. The default is 5. */
  attempts?: number;
  /** Stops further runs. To cancel the running one, pass it to the transaction too. */
  signal?: AbortSignal;
}

export interface Trace {
  isOpen: boolean;
}

/** Its size is constant, because a poller may stay in one run for good. */
export interface Run {
  state: 'current' | 'replaced' | 'over';
  /** The number of its transactions that are open, or may have committed. */
  unrepeatable: number;
  /** The errors of its other transactions. */
  readonly errors: WeakSet<object>;
  /** The errors that an inner `retry()` has given up on. */
  readonly exhausted: WeakSet<object>;
}

const FIRST_PAUSE_MS = 20, MAX_PAUSE_MS = 1000;

/** Runs a whole transaction, and records its end for each `retry()` around it. */
export async function traceTransaction<T>(transact: () => Promise<T>): Promise<T> {
  const { runs, traces } = readScope(), trace: Trace = { isOpen: true };
  if (runs.some(isReplaced)) {
    throw new UsageError('retry() has replaced the run that started this work, so a commit could apply it twice. Await it in the run');
  }
  for (const run of runs) run.unrepeatable++;
  try {
    return await inScope({ runs, traces: [...traces.filter(isOpen), trace] }, transact);
  } catch (error) {
    for (const run of isFinal(error) ? [] : runs) {
      run.unrepeatable--;
      run.errors.add(Object(error) as object);
    }
    throw error;
  } finally {
    trace.isOpen = false;
  }
}

/** Identifies the transaction whose function has started the caller. */
export function findOrigin(): object | undefined {
  return readScope().traces.at(-1);
}

function isOpen(trace: Trace): boolean {
  return trace.isOpen;
}

function isReplaced(run: Run): boolean {
  return run.state === 'replaced';
}

/** A timer inherits the runs around it, so a poller would collect one in each round. */
function dropFinished(runs: Run[]): Run[] {
  const replaced = runs.find(isReplaced);
  return runs.filter(run => run.state === 'current' || run === replaced);
}

function mayRepeat(run: Run, error: unknown): boolean {
  if (run.unrepeatable > 0 || run.exhausted.has(error as object)) return false;
  if (run.errors.has(error as object)) return isTemporaryError(error);
  if (error instanceof AggregateError) return error.errors.length > 0 && error.errors.every(member => mayRepeat(run, member));
  // If it comes from a transaction that this run has not seen, others may have committed unseen.
  return error instanceof AssentError && error.retryable && !(error instanceof RolledBackError) && !error.transactionId;
}

/**
 * Runs `work` again, after a short pause, if its transaction has failed temporarily. It passes the error on if any
 * transaction of the run is still open or may have committed. Inside an open transaction it runs `work` only once.
 */
export async function retry<T>(work: () => T | PromiseLike<T>, options: RetryOptions = {}): Promise<T> {
  if (typeof work !== 'function') throw new UsageError('retry() needs a function; write retry(() => client.transaction(…))');
  checkOptions(options, ['attempts', 'signal']);
  const { attempts = 5, signal } = options;
  if (!Number.isInteger(attempts) || attempts < 1) throw new UsageError(`attempts is ${attempts}; pass a whole number from 1 up`);
  checkSignal(signal);
  const outer = readScope();
  if (outer.traces.some(isOpen)) return work(); // It may write in that transaction, and nothing would undo its first run.
  for (let attempt = 1, pauseMs = FIRST_PAUSE_MS; ; attempt++, pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    const run: Run = { state: 'current', unrepeatable: 0, errors: new WeakSet(), exhausted: new WeakSet() };
    try {
      return await inScope({ ...outer, runs: [...dropFinished(outer.runs), run], traces: [] }, work);
    } catch (error) {
      if (!mayRepeat(run, error)) throw error;
      if (attempt === attempts) {
        for (const each of outer.runs) each.exhausted.add(error as object);
        throw error;
      }
      await sleep((pauseMs * (1 + Math.random())) / 2, undefined, { signal }).catch(() => {});
      if (!mayRepeat(run, error)) throw error; // The run's other work has begun a transaction meanwhile.
      signal?.throwIfAborted();
      run.state = 'replaced';
    } finally {
      if (!isReplaced(run)) run.state = 'over';
    }
  }
}
