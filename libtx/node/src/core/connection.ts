/** What the connections that the application gets have in common, whatever their driver is. */
import { EventEmitter } from 'node:events';
import { UsageError } from '../errors';
import type { Query } from '../rules/sharing';

export type Callback = (error: unknown, ...values: unknown[]) => void;

export interface Statement extends Query {
  /** open: a cursor or stream waits for its reader. closing: the reader has left, and the driver finishes by itself. */
  readonly readStream?: () => 'open' | 'closing' | undefined;
  /** Throws to refuse it. It runs at once, in the caller's scope. */
  readonly screen?: () => void;
  /** Whether the driver has got it. */
  isSent?: boolean;
}

/** Carries the statements of one such connection to its branch. */
export interface Channel {
  /** Whether the connection comes from an attached pool, so that it may begin transactions. */
  readonly isBorrowed: boolean;
  submit(statement: Statement): Promise<unknown>;
  /** Gives the connection back. `isClosed` means that the borrower has asked to close the session. */
  release(isClosed?: boolean): void;
}

const WRAPPER = Symbol.for('assent.connection');

/** Whether the connection is one of Assent's, and not the driver's own. */
export const isWrapper = (connection: unknown): boolean => WRAPPER in Object(connection);

/** Cached by the connections' prototype. With one entry for each connection, V8 would see each wrapper as another class. */
const knownRefusals = new WeakMap<object, object>();

/**
 * Returns an emitter's prototype on which the driver's other methods throw `UsageError`, because the types promise that they exist.
 */
export function refuseMethods(connection: object): object {
  const kind = Object.getPrototypeOf(connection) as object;
  if (knownRefusals.has(kind)) return knownRefusals.get(kind)!;
  const refusals = Object.create(EventEmitter.prototype, { [WRAPPER]: { value: true } }) as Record<string, () => never>;
  knownRefusals.set(kind, refusals);
  for (let owner = connection; owner !== Object.prototype && owner; owner = Object.getPrototypeOf(owner) as object) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      if (typeof value !== 'function' || name in refusals || name.startsWith('_')) continue;
      const refuse = () => {
        throw new UsageError(`${name}() is not available in a transaction. Use query(), or take a connection in outside()`);
      };
      refusals[name] = refuse;
    }
  }
  return refusals;
}

export function findCallback(args: unknown[]): Callback | undefined {
  return args.find(argument => typeof argument === 'function') as Callback | undefined;
}

/** Calls the application from a promise's handler. Its exception is an uncaught one, as with the drivers. */
export function callBack(call: () => void): void {
  try {
    call();
  } catch (error) {
    process.nextTick(() => {
      throw error;
    });
  }
}
