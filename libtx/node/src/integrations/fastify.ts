/** Reports the errors of Fastify's handlers, which its error handler would hide from a middleware. Fastify 5 publishes them. */
import { channel } from 'node:diagnostics_channel';
import type { IncomingMessage } from 'node:http';

/** Keeps a reference to the channel, because Node otherwise drops its subscribers. */
const errors = channel('tracing:fastify.request.handler:error');
const listeners = new WeakMap<object, (error: unknown) => void>();
let isSubscribed = false;

/** Reports the request's handler errors to `onError`. Call it before the handler starts. It does nothing without Fastify. */
export function followFastify(request: IncomingMessage, onError: (error: unknown) => void): void {
  listeners.set(request, onError);
  if (isSubscribed) return;
  isSubscribed = true;
  errors.subscribe(message => {
    const { request, error } = message as { request?: { raw: object }; error: unknown };
    if (request) listeners.get(request.raw)?.(error);
  });
}
