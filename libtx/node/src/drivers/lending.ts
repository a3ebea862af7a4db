/** Makes a pool lend the current transaction's branch. The pool may be a driver's, or an ORM's own. */
import { EventEmitter } from 'node:events';
import { findCallback, isWrapper } from '../core/connection';
import { checkIntent, findTransaction, peekTransaction, readScope, withoutScope } from '../core/context';
import { share } from '../core/copies';
import type { Home, Link } from '../core/link';
import type { Patches } from '../core/patches';
import type { LinkSource, PoolHooks } from '../core/source';
import type { Transaction } from '../core/transaction';
import { UsageError } from '../errors';
import { Occupancy } from '../rules/pools';
import { OutsideSession } from '../rules/runs';
import { type Dialect, writesRows } from '../rules/sql';
import { findMysqlLink, mysqlPatches, refusesWaiters } from './mysql2';
import { failPgQuery, findPgLink, pgPatches } from './pg';

/** A pool. Its connections are pg's `Client`, or mysql2's connection of the callback interface. */
export interface Lessor<Raw extends object = object> extends Home<Raw> {
  readonly dialect: Dialect;
  take(): Promise<Raw>;
  /** Returns the most connections that the pool of `raw` opens, if it has such a limit. */
  readLimit(raw: Raw): number | undefined;
  readonly hooks?: PoolHooks;
}

export type Source<Raw extends object = object> = Lessor<Raw> & LinkSource;

type Method = (this: unknown, ...args: unknown[]) => unknown;

/** What the drivers' methods take in place of a text. */
interface Query {
  text?: string;
  sql?: string;
  cursor?: { text?: string };
  /** mysql2's prepared statements go straight to its queue of commands. */
  statement?: { query?: string };
}

/** Throws to refuse a statement. */
type Check = (what: string, query: Query | undefined) => void;

const HOW_TO_WRITE = 'this write uses the pool beside the connection of t.connect(), and would commit by itself. ' +
  'Use that connection, attach() the pool, or put the write in outside()';

/** For each driver's connection that has ever had a fence: the check for its present user. */
const fences = share('fences', () => new WeakMap<object, { check?: Check }>());
const borrowed = new WeakMap<object, { release: () => void; transaction: Transaction }>();

/** Converts a pool's limit to a number up to 65535. The setting may be a text from the environment, or `Infinity`. */
function readPoolSize(limit: unknown): number | undefined {
  const size = Number(limit ?? NaN);
  return size >= 0 ? Math.min(size, 0xffff) : undefined;
}

/** Returns the hooks of a driver's pool, which are its listeners. */
export function makeListenerHooks(dialect: Dialect, findPool: () => Partial<EventEmitter> | undefined): PoolHooks {
  return {
    isAwaited: false,
    acquire: connection => findPool()?.emit?.('acquire', connection),
    release: connection => findPool()?.emit?.('release', ...(dialect === 'postgresql' ? [undefined, connection] : [connection])),
  };
}

export function makeSource<Raw extends object>(lessor: Lessor<Raw>): Source<Raw> {
  const source = Object.assign(lessor, {
    occupancy: new Occupancy(),
    async takeLink(): Promise<Link> {
      const raw = await source.take();
      dropFence(raw);
      try {
        const limit = source.readLimit(raw);
        source.occupancy.limit = Number(limit) || Infinity;
        const link = source.dialect === 'postgresql' ? findPgLink(raw) : findMysqlLink(raw);
        link.source = source;
        link.poolSize = refusesWaiters(raw) ? undefined : readPoolSize(limit);
        return link;
      } catch (error) {
        source.give(raw);
        throw error;
      }
    },
  });
  return source;
}

function readText(query: Query | string | undefined): string | undefined {
  return typeof query === 'string' ? query : (query?.statement?.query ?? query?.cursor?.text ?? query?.text ?? query?.sql);
}

/** Fails a call of a driver's `query()` or `execute()` in the way that its arguments ask for. */
export function failQuery(dialect: Dialect, args: unknown[], error: Error): unknown {
  if (dialect === 'postgresql') return failPgQuery(args, error);
  const callback = findCallback(args);
  if (!callback) throw error;
  process.nextTick(callback, error);
  return new EventEmitter(); // mysql2 returns its command.
}

/** Lets `check` see each statement of the connection, until its next user takes it. */
function setFence(raw: object, dialect: Dialect, check: Check): void {
  const known = fences.get(raw), fence = known ?? {}, isPg = dialect === 'postgresql';
  fence.check = check;
  if (known) return;
  const patches = isPg ? pgPatches : mysqlPatches, methods = raw as Record<string, Method>;
  for (const name of isPg ? ['query'] : ['query', 'execute', 'addCommand']) {
    const method = patches.findMethod(methods, name);
    patches.replace(methods, name, function (...args) {
      const query = args[0] as Query | undefined;
      try {
        if (name !== 'addCommand' || query?.statement) fence.check?.(`${name}()`, query);
      } catch (error) {
        return failQuery(dialect, args, error as Error);
      }
      return method.apply(this, args);
    });
  }
  fences.set(raw, fence);
}

function dropFence(raw: object): void {
  const fence = fences.get(raw);
  if (fence) fence.check = undefined;
}

/**
 * Makes a connection that was taken outside of a transaction refuse statements from inside one. They would commit alone.
 * It reports its other statements to the runs of `retry()`.
 */
export function raiseFence<Raw extends object>(raw: Raw, source: Source<Raw>): Raw {
  const session = new OutsideSession(source.dialect);
  setFence(raw, source.dialect, (what, query) => {
    const { transaction, runs } = readScope();
    if (transaction) {
      const error = new UsageError(`${what}: the connection was taken outside of the transaction, so the statement would commit by ` +
        'itself. Take the connection inside the transaction, or use it in outside()');
      if (writesRows(readText(query) ?? '', source.dialect)) transaction.gate.noteCallError('a write', error);
      throw error;
    }
    source.screen?.(query);
    session.noteOutside(readText(query), runs);
  });
  return raw;
}

/** For a pool that is not attached: makes its connection refuse the writes of a transaction that has passed the pool to `t.connect()`. */
export function fenceWrites<Raw extends object>(raw: Raw, source: Source<Raw>): Raw {
  const transaction = peekTransaction(), { dialect } = source;
  dropFence(raw);
  if (!transaction?.hasSource(source)) return raw;
  setFence(raw, dialect, (what, query) => {
    if (peekTransaction() === transaction && writesRows(readText(query) ?? '', dialect)) transaction.gate.refuse(what, HOW_TO_WRITE);
  });
  return raw;
}

/** Returns a connection on the current transaction's branch, or `undefined` outside of any transaction. */
export function borrowBranch(resource: string, source: Source, hooks = source.hooks): Promise<object> | undefined {
  const what = `a query on ${resource}`;
  let transaction;
  try {
    ({ transaction } = readScope());
    checkIntent(what, resource);
    return findTransaction(what)?.borrow(what, resource, source, hooks);
  } catch (error) {
    transaction?.noteRefusal(resource);
    return Promise.reject(error as Error);
  }
}

/** Returns the transaction that has lent this connection to an ORM's own pool. */
export function findOwner(connection: object | undefined): Transaction | undefined {
  return connection && borrowed.get(connection)?.transaction;
}

/** Returns the replacements for the two functions with which an ORM takes and returns the connections of its own pool. */
export function attachSource<Raw extends object>(resource: string, lessor: Lessor<Raw>) {
  const source = makeSource(lessor);
  let hasFired = false;
  return {
    async borrow(takeOutside: () => Promise<Raw>, hooks?: PoolHooks): Promise<Raw> {
      hasFired = true;
      const connection = (await borrowBranch(resource, source, hooks)) as (Raw & { release(): void }) | undefined;
      if (!connection) return raiseFence(await withoutScope(takeOutside), source);
      borrowed.set(connection, { release: connection.release.bind(connection), transaction: readScope().transaction! });
      return connection;
    },

    giveBack<T>(connection: Raw, giveOutside: () => T): T | undefined {
      const release = borrowed.get(connection)?.release;
      return release ? void release() : withoutScope(giveOutside);
    },

    /** Call it before the ORM sends a statement. It throws if a transaction's statement has a connection that has passed no patch. */
    checkFired(patches: Patches, name: string, connection: unknown): void {
      if (!hasFired && readScope().transaction) patches.checkFired(name, isWrapper(connection));
    },
  };
}
