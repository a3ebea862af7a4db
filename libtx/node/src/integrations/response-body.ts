/** Notices when the program fails to read the body of a response of `fetch`. It reads nothing by itself. */
const READERS = ['arrayBuffer', 'blob', 'bytes', 'formData', 'json', 'text'];

type Stream = ReadableStream<Uint8Array>;
type OnError = (error: unknown) => void;

/** Locks the source only at the first read. `clone()` replaces it until then. */
function relay(findSource: () => Stream, onError: OnError): Stream {
  let reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  return new ReadableStream({
    type: 'bytes',
    async pull(controller) {
      for (reader ??= findSource().getReader(); ; ) {
        const { done, value } = await reader.read().catch((error: unknown) => {
          onError(error);
          throw error;
        });
        if (done) break;
        // Pass a copy, because enqueue() takes the memory away.
        if (value.length > 0) return controller.enqueue(new Uint8Array(value));
      }
      controller.close();
      (controller.byobRequest as { respond(size: number): void } | null | undefined)?.respond(0);
    },
    cancel: reason => (reader ?? findSource()).cancel(reason),
  });
}

/** Changes the response in place, because a new one would lose its `url` and `type`. */
export function watchBody(response: Response, onError: OnError): Response {
  const methods = response as unknown as Record<string, (() => unknown) | undefined>;
  const findSource = () => Reflect.get(Object.getPrototypeOf(response) as object, 'body', response) as Stream;
  const wrap = (name: string, around: (call: () => unknown) => unknown) => {
    const call = methods[name]?.bind(response);
    if (call) Reflect.defineProperty(response, name, { value: () => around(call), writable: true, configurable: true });
  };
  for (const name of READERS) {
    wrap(name, async read => {
      const isUsable = !response.bodyUsed && !findSource()?.locked;
      try {
        return await read();
      } catch (error) {
        if (isUsable && (error as Error).name !== 'SyntaxError') onError(error); // Otherwise the program has the whole body.
        throw error;
      }
    });
  }
  wrap('clone', clone => watchBody(clone() as Response, onError));
  let body: Stream | undefined;
  if (findSource() instanceof ReadableStream) Reflect.defineProperty(response, 'body', { get: () => (body ??= relay(findSource, onError)), configurable: true });
  return response;
}
