/**
 * Follows a joined request through the router of Express 4 or 5.
 *
 * A middleware sees neither the errors of later handlers, nor a callback that calls `next()` without the transaction. The router
 * calls each handler through one of two methods of its class `Layer`, so this wraps them. Other requests pass unchanged.
 */
import type { IncomingMessage } from 'node:http';
import { inScope, type Scope } from '../core/context';
import { UsageError } from '../errors';

type Next = (error?: unknown) => unknown;

interface Router {
  stack?: Layer[];
}

interface Layer {
  /** The handler. It may be a router from another copy of Express. */
  handle: Router;
}

interface Follower {
  readonly scope: Scope;
  readonly onError: (error: unknown) => void;
}

/** The last three arguments of each are the request, the response and `next`. */
const METHODS = [['handleRequest', 'handleError'], ['handle_request', 'handle_error']];

const followers = new WeakMap<object, Follower>();
const wrapped = new WeakSet<object>();

function wrapLayers(layer: Layer | undefined): void {
  const prototype = Object.getPrototypeOf(layer ?? {}) as Record<string, (this: Layer, ...args: unknown[]) => unknown>;
  if (wrapped.has(prototype)) return;
  const names = METHODS.find(pair => pair.every(name => typeof prototype[name] === 'function'));
  if (!names) throw new UsageError("joinRequests(): this router lacks the private names that Assent relies on. Use Express 4 or 5");
  wrapped.add(prototype);
  for (const name of names) {
    const handle = prototype[name];
    prototype[name] = function (...args) {
      const follower = followers.get(args.at(-3) as object);
      if (!follower) return handle.apply(this, args);
      if (Array.isArray(this.handle.stack) && this.handle.stack[0]?.handle) wrapLayers(this.handle.stack[0]);
      if (name === names[1]) follower.onError(args[0]); // app.param() and res.render() have another `next`.
      const next = args.pop() as Next;
      return inScope(follower.scope, () => handle.call(this, ...args, (error: unknown) => {
        if (error && error !== 'route' && error !== 'router') follower.onError(error);
        return inScope(follower.scope, () => next(error));
      }));
    };
  }
}

/** Runs the further handlers of `request` in the scope, and reports their errors. It does nothing without Express. */
export function followRouter(request: IncomingMessage, follower: Follower): void {
  const { app } = request as { app?: { _router?: Router; router?: Router } };
  if (typeof (app as unknown) !== 'function') return;
  wrapLayers((app!._router ?? app!.router)?.stack?.[0]); // In Express 4, reading `router` throws.
  followers.set(request, follower);
}
