/**
 * Follows a joined request through the router of Express 4 or 5.
 *
 * A middleware sees neither the errors of later handlers, nor a callback that calls `next()` without the transaction. The router
 * calls each handler through one of two methods of its class `Layer`, so this wraps them. Other requests pass unchanged.
 */
import type { IncomingMessage } from 'node:http';
import { inScope, type Scope } from '../core/context';
import { Patches } from '../core/patches';

type Next = (error?: unknown) => unknown;

interface Router {
  stack?: Layer[];
  use?: (handler: () => void) => void;
  handle?: (request: object, response: object, done: () => void) => void;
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

const patches = new Patches('Express', 'express');
const followers = new WeakMap<object, Follower>();
const wrapped = new WeakSet<object>();

/** Sends a request through a stand-in for the router, which has one layer. */
function callsMethod(router: Router, name: string): boolean {
  let hasFired = false;
  const standIn = Object.create(router, { stack: { value: [] } }) as Required<Router>;
  standIn.use(() => {});
  Object.assign(standIn.stack[0], { [name]: () => (hasFired = true) });
  standIn.handle({ method: 'GET', url: '/' }, {}, () => {});
  return hasFired;
}

function wrapLayers(router: Router | undefined): void {
  const layer = patches.read(router, 'stack')[0];
  const prototype = Object.getPrototypeOf(layer ?? {}) as Record<string, (this: Layer, ...args: unknown[]) => unknown>;
  if (wrapped.has(prototype)) return;
  const names = METHODS.find(([first]) => first in prototype) ?? METHODS[0], handles = names.map(name => patches.findMethod(prototype, name));
  patches.probe(`${names[0]}()`, () => callsMethod(router!, names[0]));
  for (const [i, name] of names.entries()) {
    const handle = handles[i];
    patches.replace(prototype, name, function (...args) {
      const follower = followers.get(args.at(-3) as object);
      if (!follower) return handle.apply(this, args);
      if (Array.isArray(this.handle.stack) && this.handle.stack[0]?.handle) wrapLayers(this.handle);
      if (name === names[1]) follower.onError(args[0]); // app.param() and res.render() have another `next`.
      const next = args.pop() as Next;
      return inScope(follower.scope, () => handle.call(this, ...args, (error: unknown) => {
        if (error && error !== 'route' && error !== 'router') follower.onError(error);
        return inScope(follower.scope, () => next(error));
      }));
    });
  }
  wrapped.add(prototype);
}

/** Runs the further handlers of `request` in the scope, and reports their errors. It does nothing without Express. */
export function followRouter(request: IncomingMessage, follower: Follower): void {
  const { app } = request as { app?: { _router?: Router; router?: Router } };
  if (typeof (app as unknown) !== 'function') return;
  wrapLayers(app!._router ?? app!.router); // In Express 4, reading `router` throws.
  followers.set(request, follower);
}
