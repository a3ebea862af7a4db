/**
 * Keeps the process alive when a rollback stops work that nobody awaits any more.
 *
 * That work's queries must reject, or its `finally` blocks would never run. This rejects the promise of the async function
 * around them too, which we cannot reach. A listener for `unhandledRejection` would make Node treat every rejection as
 * handled. So we filter `process.emit()`, and all other events pass unchanged.
 */
import { isFinal, unwrap } from '../rules/causes';
import { nodePatches } from './patches';

/** Marks the errors and the filter. Copies of the package share one filter. */
const MARK = Symbol.for('assent.leftover');

/**
 * Whether all root causes of a rejection are marked. It looks inside wrappers, and an `AggregateError` may also hold the program's own
 * errors.
 */
function isLeftover(reason: unknown): boolean {
  try {
    const roots = unwrap(reason, error => MARK in error || !((error as Error).cause instanceof Object || error instanceof AggregateError));
    return roots.length > 0 && roots.every(error => MARK in error) && !isFinal(reason);
  } catch {
    return false; // A getter of the program's error has thrown.
  }
}

/** Installs the filter unless it is in place. It checks each time, because another package may have replaced it. */
function installFilter(): void {
  const emitter = process as { emit: (...event: unknown[]) => unknown }, emit = nodePatches.findMethod(emitter, 'emit');
  if (MARK in emit) return;
  nodePatches.replace(emitter, 'emit', Object.assign(function (this: unknown, ...event: unknown[]) {
    return (event[0] === 'unhandledRejection' && isLeftover(event[1])) || emit.apply(this, event);
  }, { [MARK]: true }));
}

/**
 * Marks an error so that its unhandled rejection does not end the process. Use it only if it adds nothing to the error of
 * `client.transaction()`.
 */
export function allowUnhandled(error: Error): Error {
  installFilter();
  return Object.defineProperty(error, MARK, { value: true });
}
