/** Settles like `promise`, unless `signal` aborts first. A value that arrives after that goes to `discard`. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined, discard?: (value: T) => void): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject: (reason: Error) => void) => {
    const onAbort = () => reject(signal.reason as Error);
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
    const onValue = (value: T) => (signal.aborted ? discard?.(value) : resolve(value));
    void promise.then(onValue, reject).then(() => signal.removeEventListener('abort', onAbort));
  });
}
