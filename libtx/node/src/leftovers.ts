/**
 * Keeps the process alive when a rollback stops work that nobody awaits any more.
 *
 * That work's queries must reject, or its `finally` blocks would never run. This rejects the promise of the async function
 * around them too, which we cannot reach. So only a listener on the process can handle it.
 */
import { unwrap } from './causes';

const EVENT = 'unhandledRejection';
/** Marks the errors and the listener. Copies of the package share one listener, or each would take the other for the program's. */
const MARK = Symbol.for('assent.leftover');

const listener = Object.assign((reason: Error): void => {
  if (process.listenerCount(EVENT) > 1 || unwrap(reason, error => MARK in error).length > 0) return;
  // Node must treat any other rejection as if nobody listened. It first reports the rest of the present batch.
  queueMicrotask(() => {
    process.off(EVENT, listener);
    void Promise.reject(reason);
    setImmediate(listen);
  });
}, { [MARK]: true });

function listen(): void {
  if (!process.listeners(EVENT).some(other => MARK in other)) process.on(EVENT, listener);
}

/** Only for an error that adds nothing to the one from `client.transaction()`. */
export function allowUnhandled(error: Error): Error {
  listen();
  return Object.defineProperty(error, MARK, { value: true });
}
