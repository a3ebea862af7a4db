/** Makes a pool lend the current transaction's branch. The pool may be a driver's, or an ORM's own. */
import { EventEmitter } from 'node:events';
import { checkIntent, findTransaction, readScope, withoutScope } from '../core/context';
import { findCallback } from '../core/connection';
import { UsageError } from '../errors';
import type { Link } from '../core/link';
import { findMysqlLink } from './mysql2';
import { findPgLink } from './pg';
import type { Dialect } from '../rules/sql';

/** A pool. Its connections are pg's `Client`, or mysql2's connection of the callback interface. */
export interface Source<Raw extends object = object> {
  readonly dialect: Dialect;
  take(): Promise<Raw>;
  give(raw: Raw): unknown;
  /** Closes the connection, and frees its place in the pool. */
  destroy(raw: Raw): unknown;
}

type Methods = Record<string, ((...args: unknown[]) => unknown) | undefined>;

/** For each driver's connection with a fence: whether code outside of any transaction has taken it last. */
const fences = new WeakMap<object, { isUp: boolean }>();
const borrowed = new WeakMap<object, () => void>();

export async function takeLink(source: Source): Promise<Link> {
  const raw = await source.take(), fence = fences.get(raw);
  if (fence) fence.isUp = false;
  try {
    return Object.assign(source.dialect === 'postgresql' ? findPgLink(raw) : findMysqlLink(raw), { source });
  } catch (error) {
    source.give(raw);
    throw error;
  }
}

/** Makes a connection that was taken outside of a transaction refuse statements from inside one. They would commit alone. */
export function raiseFence<Raw extends object>(raw: Raw, dialect: Dialect): Raw {
  const known = fences.get(raw), fence = known ?? { isUp: true }, methods = raw as Methods;
  fence.isUp = true;
  if (known) return raw;
  fences.set(raw, fence);
  for (const name of ['query', 'execute', 'addCommand']) {
    const method = methods[name];
    if (!method) continue;
    methods[name] = function (this: unknown, ...args: unknown[]) {
      // mysql2's prepared statements go straight to its queue of commands.
      const isRefused = fence.isUp && readScope().transaction && (name !== 'addCommand' || (args[0] as { statement?: object }).statement);
      if (!isRefused) return method.apply(this, args);
      const error = new UsageError(`${name}(): the connection was taken outside of the transaction, so the statement would commit by ` +
        'itself. Take the connection inside the transaction, or use it in outside()');
      const callback = findCallback(args);
      if (callback) {
        process.nextTick(callback, error);
        return dialect === 'mysql' ? new EventEmitter() : undefined; // mysql2 returns its command.
      }
      if (dialect === 'postgresql' && !(Object(args[0]) as Methods).submit) return Promise.reject(error);
      throw error;
    };
  }
  return raw;
}

/** Returns a connection on the current transaction's branch, or `undefined` outside of any transaction. */
export function borrowBranch(resource: string, source: Source): Promise<object> | undefined {
  const what = `a query on ${resource}`;
  try {
    checkIntent(what, resource);
    return findTransaction(what)?.borrow(what, resource, source);
  } catch (error) {
    return Promise.reject(error as Error);
  }
}

/** Returns the replacements for the two functions with which an ORM takes and returns the connections of its own pool. */
export function attachSource<Raw extends object>(resource: string, source: Source<Raw>) {
  return {
    async borrow(takeOutside: () => Promise<Raw>): Promise<Raw> {
      const connection = (await borrowBranch(resource, source)) as (Raw & { release(): void }) | undefined;
      if (!connection) return raiseFence(await withoutScope(takeOutside), source.dialect);
      borrowed.set(connection, connection.release.bind(connection));
      return connection;
    },

    giveBack<T>(connection: Raw, giveOutside: () => T): T | undefined {
      const release = borrowed.get(connection);
      return release ? void release() : withoutScope(giveOutside);
    },
  };
}
