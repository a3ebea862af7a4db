/** Keeps a response in memory, because the vote must leave with its headers. */
import type { ServerResponse } from 'node:http';
import { isUint8Array } from 'node:util/types';
import { findCallback } from '../core/connection';
import { nodePatches } from '../core/patches';
import { UsageError } from '../errors';
import { hasStatusMessage, setHeaderList, setStatus } from './headers';

/** The limit for the data of `write()`, so that an endless stream cannot fill the memory. */
const MAX_WRITTEN_BYTES = 16 * 1024 * 1024;
/** How long a response may stay open after `flushHeaders()`: the handler may be waiting for its client, which waits for the vote. */
const FLUSH_PATIENCE_MS = 1000;
const HEADER_SETTERS = ['setHeader', 'setHeaders', 'appendHeader', 'removeHeader'];

/** Copies a chunk, because a writer may reuse its buffer after the callback. */
function copyChunk(data: unknown, encoding: unknown): Buffer {
  if (!data || typeof data === 'function') return Buffer.alloc(0);
  if (typeof data === 'string') return Buffer.from(data, typeof encoding === 'string' ? (encoding as BufferEncoding) : 'utf8');
  if (isUint8Array(data)) return Buffer.from(data);
  throw new TypeError(`a response takes a string, Buffer or Uint8Array, not ${typeof data}`);
}

export class HeldResponse {
  /** Resolves at the handler's `end()`, and rejects if the response cannot wait for the vote. */
  readonly ended: Promise<void>;
  /** It is set once the handler believes that the headers have left. */
  status?: { code: number; message: string };
  isEnded = false;
  /**
   * Makes `headersSent` false after an error. Otherwise Express would close the connection, and the vote with its cause would be lost.
   */
  hidesHeaders = false;
  readonly #response: ServerResponse;
  readonly #chunks: Uint8Array[] = [];
  #size = 0;
  /** passing: our own calls reach Node. replaced: the handler may still be running, and its calls do nothing. */
  #state: 'holding' | 'passing' | 'replaced' = 'holding';
  #finish!: () => void;
  #abandon!: (error: Error) => void;
  /** The `end()` below any later middleware. We skip that middleware, because it has already done its part. */
  readonly #endBelow: (body?: Buffer) => unknown;

  constructor(response: ServerResponse) {
    this.#response = response;
    this.#endBelow = response.end.bind(response);
    this.ended = new Promise((...settle) => ([this.#finish, this.#abandon] = settle));
    this.#divert('writeHead', (...args) => this.#writeHead(args), () => this.#isReplacing);
    this.#divert('write', (...args) => this.#write(args));
    this.#divert('end', (...args) => this.#end(args));
    this.#divert('flushHeaders', () => this.#flushHeaders());
    // Ignore a late header instead of throwing, because a handler that outlives its transaction cannot know that we have answered.
    for (const name of HEADER_SETTERS) if (name in response) this.#divert(name, () => response, () => this.#mayChangeHeaders);
    Object.defineProperties(response, {
      headersSent: { get: () => !!this.status && !this.hidesHeaders, configurable: true },
      writableEnded: { get: () => this.isEnded, configurable: true },
    });
  }

  /** The start of the body, if it is short text. */
  get excerpt(): string {
    const text = Buffer.concat(this.#chunks, Math.min(this.#size, 200)).toString().trim();
    return /^[^\p{Cc}\ufffd<]*$/u.test(text) ? text : '';
  }

  /** Whether our replacement has yet to leave. Earlier middleware may send it later, and then calls `writeHead()`. */
  get #isReplacing(): boolean {
    return this.#state === 'replaced' && !this.#response.headersSent;
  }

  get #mayChangeHeaders(): boolean {
    return this.#isReplacing || (this.#state === 'holding' && !this.status);
  }

  #divert(name: string, hold: (...args: unknown[]) => unknown, mayPass = () => false): void {
    const methods = this.#response as unknown as Record<string, (...args: unknown[]) => unknown>, original = nodePatches.bind(methods, name);
    nodePatches.replace(methods, name, (...args) => (this.#state === 'passing' || mayPass() ? original(...args) : hold(...args)));
  }

  #refuseStream(sign: string): void {
    this.#abandon(new UsageError(`the handler ${sign}, but a joined request cannot stream its response. Send it whole, with end()`));
  }

  #writeHead([code, ...rest]: unknown[]): ServerResponse {
    const response = this.#response;
    if (!this.#mayChangeHeaders) return response;
    const message = typeof rest[0] === 'string' ? rest[0] : hasStatusMessage(response) ? response.statusMessage : '';
    setHeaderList(response, rest);
    response.statusCode = code as number;
    this.status = { code: response.statusCode, message };
    if (response.statusCode === 101) this.#refuseStream('switches protocols');
    if (/^text\/event-stream/i.test(String(response.getHeader('Content-Type')))) this.#refuseStream('sends events');
    return response;
  }

  #flushHeaders(): void {
    if (this.#state !== 'holding') return;
    if (!this.status) this.#response.writeHead(this.#response.statusCode);
    if (!this.#response.hasHeader('Content-Length')) setTimeout(() => this.#refuseStream('calls flushHeaders()'), FLUSH_PATIENCE_MS).unref();
  }

  #keep([data, encoding]: unknown[]): void {
    if (this.isEnded || this.#state === 'replaced') return;
    const chunk = copyChunk(data, encoding);
    if (!this.status) this.#response.writeHead(this.#response.statusCode); // As Node does. Middleware relies on that call.
    this.#chunks.push(chunk);
    this.#size += chunk.length;
  }

  #write(args: unknown[]): boolean {
    const isTooLarge = this.#size > MAX_WRITTEN_BYTES, callback = findCallback(args);
    if (isTooLarge) this.#refuseStream(`writes more than ${MAX_WRITTEN_BYTES} bytes`);
    else this.#keep(args);
    if (callback) setImmediate(callback);
    return !isTooLarge && this.#state === 'holding'; // A pipe then pauses, until the response closes.
  }

  #end(args: unknown[]): ServerResponse {
    const callback = findCallback(args);
    this.#keep(args);
    if (callback) this.#response.once('finish', callback);
    this.isEnded = true;
    this.#finish();
    return this.#response;
  }

  #pass(): void {
    this.#state = 'passing';
    for (const name of ['headersSent', 'writableEnded']) Reflect.deleteProperty(this.#response, name);
  }

  /** Sends the handler's response. */
  send(): void {
    this.#pass();
    setStatus(this.#response, this.status!.code, this.status!.message);
    const body = Buffer.concat(this.#chunks.splice(0));
    this.#endBelow(body.length > 0 ? body : undefined); // In HTTP/2, even an empty write fails after the status 204.
  }

  /** Drops the handler's response. `answer` writes another one. */
  replace(answer: (end: (body: Buffer) => unknown) => void): void {
    this.#pass();
    this.#chunks.length = 0;
    for (const name of this.#response.getHeaderNames()) this.#response.removeHeader(name);
    answer(this.#endBelow);
    this.#state = 'replaced';
  }
}
