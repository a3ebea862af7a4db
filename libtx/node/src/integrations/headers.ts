/** Assent's two headers, and those that keep caches away from them. */
import type { IncomingMessage, OutgoingHttpHeader, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { nodePatches } from '../core/patches';

export const CONTEXT_HEADER = 'Assent-Context';
export const VOTE_HEADER = 'Assent-Vote';

type HeaderList = OutgoingHttpHeaders | OutgoingHttpHeader[];

function listHeaders(headers: HeaderList): [string, OutgoingHttpHeader][] {
  if (!Array.isArray(headers)) return Object.entries(headers) as [string, OutgoingHttpHeader][];
  if (Array.isArray(headers[0])) return headers as [string, string][];
  return headers.flatMap((name, i) => (i % 2 === 0 ? [[name as string, headers[i + 1]]] : []));
}

/** Sets the headers that are among the arguments of `writeHead()`. */
export function setHeaderList(response: ServerResponse, args: unknown[]): void {
  const headers = listHeaders((args.find(argument => argument && typeof argument === 'object') ?? {}) as HeaderList);
  for (const [name] of headers) response.removeHeader(name);
  for (const [name, value] of headers) {
    response.setHeader(name, response.hasHeader(name) ? [response.getHeader(name)!, value].flat().map(String) : value);
  }
}

/** Removes the context from the request, because a handler might forward its headers to a third party. */
export function hideContext(request: IncomingMessage): void {
  const name = CONTEXT_HEADER.toLowerCase();
  // Node builds both from `rawHeaders` when they are first read.
  for (const headers of [request.headers, request.headersDistinct]) Reflect.deleteProperty(headers ?? {}, name);
  const { rawHeaders } = request; // It has no setter in HTTP/2.
  for (let i = rawHeaders.length - 2; i >= 0; i -= 2) if (rawHeaders[i].toLowerCase() === name) rawHeaders.splice(i, 2);
}

/** Whether the response has a status message. HTTP/2 has none, and Node warns of each use. */
export const hasStatusMessage = (response: ServerResponse): boolean => response.req?.httpVersionMajor !== 2;

export function setStatus(response: ServerResponse, code: number, message: string): void {
  response.statusCode = code;
  if (hasStatusMessage(response)) response.statusMessage = message;
}

/** Corrects the headers when they leave. `readVote` returns `undefined` for a request without a context, and '' if there is no vote. */
export function ownHeaders(response: ServerResponse, readVote: () => string | undefined): void {
  const methods = response as unknown as { writeHead: (...args: unknown[]) => unknown }, writeHead = nodePatches.bind(methods, 'writeHead');
  nodePatches.replace(methods, 'writeHead', (code, ...rest) => {
    if (response.headersSent) return writeHead(code, ...rest);
    setHeaderList(response, rest);
    const vote = readVote(), vary = [response.getHeader('Vary') ?? []].flat().join(', ');
    if (!/(^|,)\s*(\*|assent-context)\s*(,|$)/i.test(vary)) response.setHeader('Vary', vary ? `${vary}, ${CONTEXT_HEADER}` : CONTEXT_HEADER);
    if (vote !== undefined) response.setHeader('Cache-Control', 'no-store');
    if (vote) response.setHeader(VOTE_HEADER, vote);
    else response.removeHeader(VOTE_HEADER);
    return writeHead(code, ...rest.filter(argument => typeof argument === 'string'));
  });
}
