/** The retry loop, and its record of the transactions that each run has begun. */
import { setTimeout as sleep } from 'node:timers/promises';
import { UsageError } from '../errors';
import { DEFAULT_ATTEMPTS, FIRST_PAUSE_MS, MAX_PAUSE_MS } from '../rules/facts';
import { noteFailedTransaction, Run } from '../rules/runs';
import { inScope, readOwnScope, readScope, type Trace } from './context';
import { checkOptions, checkSignal } from './values';

export interface RetryOptions {
  /** The number of runs in all. The default is 5. */
  attempts?: number;
  /** Stops further runs. To cancel the running one, pass it to the transaction too. */
  signal?: AbortSignal;
}

/** Runs a whole transaction, and records its end for each `retry()` around it. */
export async function traceTransaction<T>(transact: (trace: Trace) => Promise<T>): Promise<T> {
  const { version, runs, traces } = readOwnScope(), trace: Trace = { isOpen: true };
  if (runs.some(isReplaced)) {
    throw new UsageError('retry() has replaced the run that started this work, so a commit could apply it twice. Await it in the run');
  }
  for (const run of runs) run.noteWork();
  try {
    return await inScope({ version, runs, traces: [...traces.filter(isOpen), trace] }, () => transact(trace));
  } catch (error) {
    noteFailedTransaction(runs, error);
    throw error;
  } finally {
    trace.isOpen = false;
    trace.transaction = undefined;
  }
}

/** Runs a service's function, and reports to `run` what it does outside of the joined transaction. */
export function watchService<T>(run: Run, work: () => T): T {
  return inScope({ ...readScope(), runs: [run] }, work);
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

/**
 * Drops the runs that no longer matter. A timer inherits the runs around it, so a poller would otherwise collect one in each round.
 */
function dropFinished(runs: Run[]): Run[] {
  const replaced = runs.find(isReplaced);
  return runs.filter(run => run.state === 'current' || run === replaced);
}

/**
 * Runs `work` again, after a short pause, if its transaction has failed temporarily. It passes the error on if any
 * transaction of the run is still open or may have committed, or if the run has written on an attached pool or queue outside
 * of a transaction. Inside an open transaction it runs `work` only once.
 */
export async function retry<T>(work: () => T | PromiseLike<T>, options: RetryOptions = {}): Promise<T> {
  if (typeof work !== 'function') throw new UsageError('retry() needs a function; write retry(() => client.transaction(…))');
  checkOptions(options, ['attempts', 'signal']);
  const { attempts = DEFAULT_ATTEMPTS, signal } = options;
  if (!Number.isInteger(attempts) || attempts < 1) throw new UsageError(`attempts is ${attempts}; pass a whole number from 1 up`);
  checkSignal(signal);
  const outer = readOwnScope();
  if (outer.traces.some(isOpen)) return work(); // Run it only once, because nothing would undo its writes in the open transaction.
  for (let attempt = 1, pauseMs = FIRST_PAUSE_MS; ; attempt++, pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    const run = new Run();
    try {
      return await inScope({ ...outer, runs: [...dropFinished(outer.runs), run], traces: [] }, work);
    } catch (error) {
      if (!run.mayRepeat(error)) throw error;
      if (attempt === attempts) {
        for (const each of outer.runs) each.exhausted.add(error as object);
        throw error;
      }
      await sleep((pauseMs * (1 + Math.random())) / 2, undefined, { signal }).catch(() => {});
      if (!run.mayRepeat(error)) throw error; // The run's other work has written meanwhile.
      signal?.throwIfAborted();
      run.state = 'replaced';
    } finally {
      if (!isReplaced(run)) run.state = 'over';
    }
  }
}
