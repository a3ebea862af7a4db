/**
 * Keeps the process alive when a rollback stops work that nobody awaits any more.
 *
 * That work's queries must reject, or its `finally` blocks would never run. This rejects the promise of the async function
 * around them too, which we cannot reach. So only a listener on the process can handle it.
 */
import { isFinal, unwrap } from './causes';

const EVENT = 'unhandledRejection';
/** Marks the errors and the listener. Copies of the package share one listener, or each would take the other for the program's. */
const MARK = Symbol.for('assent.leftover');

/** A query builder may wrap the error. But an `AggregateError` may also hold the program's own ones. */
function isLeftover(reason: unknown): boolean {
  const roots = unwrap(reason, error => MARK in error || !((error as Error).cause || error instanceof AggregateError));
  return roots.length > 0 && roots.every(error => MARK in error) && !isFinal(reason);
}

const listener = Object.assign((reason: unknown): void => {
  if (isLeftover(reason)) return;
  if (process.listenerCount(EVENT) > 1) {
    process.off(EVENT, listener); // Another listener may end the process only if it is alone.
    return queueMicrotask(listen);
  }
  // Node must treat any other rejection as if nobody listened. It first reports the rest of the present batch.
  queueMicrotask(() => {
    process.off(EVENT, listener);
    void Promise.reject(reason as Error);
    setImmediate(listen);
  });
}, { [MARK]: true });

/** The listener comes first, because one from `once()` no longer counts after its call. */
function listen(): void {
  if (!process.listeners(EVENT).some(other => MARK in other)) process.prependListener(EVENT, listener);
}

/** Only for an error that adds nothing to the one from `client.transaction()`. */
export function allowUnhandled(error: Error): Error {
  listen();
  return Object.defineProperty(error, MARK, { value: true });
}
