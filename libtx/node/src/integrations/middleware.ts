/** Makes an HTTP server's handlers take part in their callers' transactions. */
import type { EventEmitter } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { inScope, readScope, type Scope } from '../core/context';
import { readMessage } from '../rules/causes';
import { BaseClient } from '../core/client';
import { DeniedError, RolledBackError, UsageError } from '../errors';
import { followRouter } from './express';
import { followFastify } from './fastify';
import { nodePatches } from '../core/patches';
import type { Transaction } from '../core/transaction';
import { CONTEXT_HEADER, hideContext, ownHeaders, setStatus } from './headers';
import { HeldResponse } from './held-response';
import { checkJoinOptions, type JoinOptions } from '../core/join';

/** How long the vote waits for queries after the response's end. They may be waiting for the response. */
const PATIENCE_MS = 5000;

const joinedRequests = new WeakSet<IncomingMessage>();

/** Runs the listeners that are added from now on in the transaction, because the socket's events come without it. */
function bindListeners(emitter: EventEmitter, scope: Scope, outer: Scope): void {
  const earlier = new Set(emitter.eventNames().flatMap(name => emitter.rawListeners(name))), emit = nodePatches.bind(emitter, 'emit');
  nodePatches.replace(emitter, 'emit', (name, ...values: unknown[]) => {
    const listeners = emitter.rawListeners(name);
    if (listeners.every(listener => earlier.has(listener))) return inScope(outer, () => emit(name, ...values));
    for (const listener of listeners) inScope(earlier.has(listener) ? outer : scope, () => void listener.apply(emitter, values));
    return true;
  });
}

/**
 * Waits for the work that a handler does after `end()`, as when it answers inside its ORM's transaction. That work and its errors
 * still count.
 */
async function awaitQuiet({ gate, guard }: Transaction): Promise<void> {
  await nextTurn();
  if (!gate.isOpen || !guard.awaitIdle()) return;
  let isLate = false;
  const deadline = sleep(PATIENCE_MS, undefined, { ref: false }).then(() => (isLate = true));
  for (let idle; !isLate && gate.isOpen && (idle = guard.awaitIdle()); await nextTurn()) await Promise.race([idle, deadline]);
}

/**
 * Returns the status for a failed request. A closed client, which has no vote, gives 503, so that the caller retries and may reach
 * another replica.
 */
export function chooseStatus({ reason, vote }: { reason: unknown; vote: string }, hasJoined: boolean): number {
  if (hasJoined) return 409;
  return !vote ? 503 : reason instanceof DeniedError ? 403 : 409;
}

/** One request with a context. */
class Exchange {
  readonly #outer = readScope();
  /** It is missing until the join has succeeded. */
  #held?: HeldResponse;
  /** The handler's first error. */
  #failure?: { error: unknown };
  #stop?: (error: unknown) => void;
  #vote = '';

  constructor(readonly request: IncomingMessage, readonly response: ServerResponse, readonly next: () => unknown) {}

  async serve(client: BaseClient, context: string, options: JoinOptions): Promise<void> {
    const gone = new AbortController(), onClose = () => gone.abort(new RolledBackError('the caller has closed the connection'));
    if (this.response.destroyed ?? (this.response as unknown as Http2ServerResponse).stream?.destroyed) return;
    this.response.once('close', onClose);
    ownHeaders(this.response, () => this.#vote);
    const result = await client.join(context, () => this.#runHandler(), { ...options, signal: gone.signal })
      .catch((reason: unknown) => ({ status: 'rejected' as const, reason, vote: '' }));
    this.response.off('close', onClose);
    this.#vote = result.vote;
    const held = this.#held;
    if (result.status === 'fulfilled' || (held?.isEnded && held.status!.code >= 400)) return held!.send();
    const answer = (end: (body: Buffer) => unknown) => {
      const body = Buffer.from(`${readMessage(result.reason)}\n`);
      setStatus(this.response, chooseStatus(result, !!held), '');
      this.response.setHeader('Content-Type', 'text/plain; charset=utf-8');
      this.response.setHeader('Content-Length', body.length);
      end(body);
    };
    if (held) held.replace(answer);
    else answer(body => this.response.end(body));
  }

  async #runHandler(): Promise<void> {
    const scope = readScope(), transaction = scope.transaction!, onError = (error: unknown) => this.#noteError(error);
    transaction.gate.mayAbstain = this.request.method === 'GET' || this.request.method === 'HEAD';
    followRouter(this.request, { scope, onError });
    followFastify(this.request, onError);
    for (const emitter of [this.request, this.response]) bindListeners(emitter, scope, this.#outer);
    const held = (this.#held = new HeldResponse(this.response));
    await new Promise<void>((resolve, reject) => {
      this.#stop = reject;
      held.ended.then(resolve, reject);
      // Catch the handler's errors, because without Express nobody else would report them.
      new Promise(run => run(this.next())).catch((error: unknown) => {
        process.emitWarning(Object.assign(new Error(`a handler has failed: ${readMessage(error)}`, { cause: error }), { name: 'AssentWarning' }));
        this.#noteError(error);
        this.#stop!(error);
      });
    });
    const { code } = held.status!;
    const isMiss = () => transaction.gate.mayAbstain && code >= 400 && code < 500;
    if (isMiss() || (!this.#failure && code < 400)) await awaitQuiet(transaction);
    if (!this.#failure && code < 400) return;
    const error = new Error([`the handler has answered with the status ${code}`, held.excerpt].filter(Boolean).join(': '));
    if (isMiss()) transaction.abstain(error);
    throw this.#failure ? this.#failure.error : error;
  }

  /**
   * Notes a handler's error. It stops the request only if the response has begun, because error middleware may otherwise still answer.
   */
  #noteError(error: unknown): void {
    this.#failure ??= { error };
    if (!this.#held!.status) return;
    this.#held!.hidesHeaders = true;
    this.#stop!(error);
  }
}

/**
 * Returns a middleware for Express. It runs a request that has the header `Assent-Context` in its caller's transaction, and votes
 * when the response ends. With `node:http` or `node:http2`, pass a function that calls your handler as `next`.
 */
export function joinRequests(
  client: BaseClient,
  options: Omit<JoinOptions, 'signal'> = {},
): (request: IncomingMessage | Http2ServerRequest, response: ServerResponse | Http2ServerResponse, next: () => unknown) => void {
  if (!(client instanceof BaseClient)) throw new UsageError('joinRequests() needs a client; write app.use(joinRequests(client))');
  checkJoinOptions(options);
  return (anyRequest, anyResponse, next) => {
    const request = anyRequest as IncomingMessage, response = anyResponse as ServerResponse; // Those of HTTP/2 imitate them.
    const context = request.headers[CONTEXT_HEADER.toLowerCase()];
    if (joinedRequests.has(request)) throw new UsageError('the request has passed joinRequests() already. Use it once for each route');
    if (context === undefined) {
      ownHeaders(response, () => undefined);
      return void next();
    }
    joinedRequests.add(request);
    hideContext(request);
    // Catch a failure to send, because Node refuses a wrong status only when the response leaves.
    new Exchange(request, response, next).serve(client, String(context), options).catch((error: Error) => {
      process.emitWarning(`cannot send the response of a joined request: ${error.message}`, 'AssentWarning');
      response.destroy();
    });
  };
}
