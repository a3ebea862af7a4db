/** Checks the arguments that C cannot, and converts the parameters and results of remote statements. */
import { isUtf8 } from 'node:buffer';
import { types } from 'node:util';
import type { LockRequest } from './backend';
import { UsageError } from '../errors';

export type Parameter = string | number | bigint | boolean | Date | Uint8Array | null;

/** The result of a remote statement. Values are the server's text; one that is not UTF-8 is a `Buffer`. */
export interface Result<Row = Record<string, string | null>> {
  rows: Row[];
  columns: string[];
  /** The number of rows that the statement has changed. */
  affected: number;
}

export interface LockOptions {
  /** Others may hold the lock too, if they also pass this. */
  shared?: boolean;
  /** How long to wait for other owners, before `LockedError`. The default is no limit. */
  waitMs?: number;
}

/** A parameter with its `enum txn_type`. */
export interface Value {
  type: number;
  data: Buffer | null;
}

const TXN_TEXT = 0, TXN_NUMBER = 1, TXN_FLOAT = 2, TXN_ZONED_TIME = 3, TXN_BYTES = 4;
const MAX_MS = 2 ** 31 - 1;

export function checkText(what: string, value: unknown): string {
  if (typeof value !== 'string') throw new UsageError(`${what} must be a string, not ${typeof value}`);
  if (value.includes('\0')) throw new UsageError(`${what} must not contain a zero byte`);
  return value;
}

export function checkMs(what: string, value: number | undefined, least: number): number | undefined {
  if (value === undefined || (Number.isInteger(value) && value >= least && value <= MAX_MS)) return value;
  throw new UsageError(`${what} is ${String(value)}; pass a whole number of milliseconds from ${least} to ${MAX_MS}`);
}

/** Accepts only a boolean, because the text "false" from a file of settings would count as true. */
export function checkSwitch(what: string, value: boolean | undefined): boolean | undefined {
  if (value === undefined || typeof value === 'boolean') return value;
  throw new UsageError(`${what} must be true or false, not a ${typeof value}`);
}

export function checkSignal(signal: AbortSignal | undefined): void {
  if (signal !== undefined && typeof signal?.throwIfAborted !== 'function') throw new UsageError('signal must be an AbortSignal');
  signal?.throwIfAborted();
}

/** Refuses unknown options, because a misspelt one would silently do nothing. */
export function checkOptions(options: object, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null) throw new UsageError('the options must be an object');
  for (const name of Object.keys(options)) {
    if (!known.includes(name)) throw new UsageError(`there is no option "${name}"; use ${known.join(', ')}`);
  }
}

export function makeLockRequest(name: string, options: LockOptions, ...otherOptions: string[]): LockRequest {
  checkOptions(options, ['shared', 'waitMs', ...otherOptions]);
  return {
    name: checkText("the lock's name", name),
    shared: checkSwitch('shared', options.shared) ?? false,
    waitMs: options.waitMs === Infinity ? -1 : (checkMs('waitMs', options.waitMs, 0) ?? -1),
  };
}

/** Returns a function that gives the request with what is left of its wait. */
export function startWait(request: LockRequest): () => LockRequest {
  const deadline = performance.now() + request.waitMs;
  return () => (request.waitMs <= 0 ? request : { ...request, waitMs: Math.max(0, Math.ceil(deadline - performance.now())) });
}

function encodeValue(value: unknown, index: number): Value {
  const text = (type: number, data: string) => ({ type, data: Buffer.from(data) });
  if (value === null) return { type: TXN_TEXT, data: null };
  if (typeof value === 'string') return text(TXN_TEXT, value);
  if (typeof value === 'boolean') return text(TXN_NUMBER, value ? '1' : '0'); // all databases accept these
  if (typeof value === 'bigint') return text(TXN_NUMBER, String(value));
  // Send a plain decimal as a number. As a float, 0.1 would make MariaDB compute a DECIMAL column's new value in floating point.
  if (typeof value === 'number') return text(/^[-.\d]+$/.test(String(value)) ? TXN_NUMBER : TXN_FLOAT, String(value));
  if (types.isUint8Array(value)) return { type: TXN_BYTES, data: Buffer.from(value) };
  if (types.isDate(value) && !Number.isNaN(value.getTime())) {
    return text(TXN_ZONED_TIME, value.toISOString().replace('T', ' ').replace('Z', '+00:00'));
  }
  const kind = types.isDate(value) ? 'an invalid Date' : typeof value;
  throw new UsageError(`parameter ${index + 1}: cannot send ${kind}; pass text, a number, a Date, a Buffer or null`);
}

export function encodeValues(parameters: readonly Parameter[]): Value[] {
  if (!Array.isArray(parameters)) throw new UsageError(`the parameters must be an array, not ${typeof parameters}`);
  return Array.from(parameters, encodeValue);
}

export function decodeValue(value: string | Buffer | null): string | Buffer | null {
  if (value === null || typeof value === 'string') return value;
  return isUtf8(value) ? value.toString() : value;
}

export function decodeRows(columns: string[], values: (string | Buffer | null)[]): Result['rows'] {
  const rows = [];
  for (let start = 0; start < values.length; start += columns.length) {
    rows.push(Object.fromEntries(columns.map((name, i) => [name, decodeValue(values[start + i])])));
  }
  return rows as Result['rows'];
}
