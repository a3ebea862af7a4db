/** The drivers' pools. The types are structural, so that the package depends on no driver. */
import { inScope, outside, readScope, withoutScope } from '../core/context';
import { type Callback, callBack } from '../core/connection';
import { UsageError } from '../errors';
import { borrowBranch, raiseFence, type Source } from './lending';
import { watchStream } from './mysql2';

/** pg's `Pool`. */
export interface PgPool {
  readonly totalCount: number;
  connect(): Promise<unknown>;
}

/** A pool of `mysql2` or `mysql2/promise`. */
export interface MysqlPool {
  getConnection(...args: never[]): unknown;
}

export type Pool = PgPool | MysqlPool;

/**
 * The type of the pool's own connections, which query builders and helpers ask for. Its `release()` does nothing,
 * and the methods that neither query nor escape fail with `UsageError`.
 */
export type Connection<P extends Pool> = P extends { getConnection(): Promise<infer C> }
  ? C
  : P extends { getConnection(callback: (error: unknown, connection: infer C) => unknown): void }
    ? (C extends { promise(): infer Promised } ? Promised : never)
    : P extends { connect(): Promise<infer C>; connect(callback: never): void }
      ? C
      : never;

interface Pooled {
  release: (destroy?: unknown) => void;
  destroy(): void;
}

interface PgCore {
  connect: (callback?: Callback) => Promise<Pooled> | undefined;
}

/** A pool of the callback interface. One of the promise interface has it as `pool`. */
interface MysqlCore {
  getConnection: (callback: Callback) => void;
  releaseConnection: (connection: unknown) => void;
  query: (...args: unknown[]) => object;
}

const sources = new WeakMap<object, Source<Pooled>>();
const resources = new WeakMap<Source, string>();

function findCore(pool: unknown): PgCore | MysqlCore | undefined {
  const candidate = Object(pool) as Partial<PgCore & MysqlCore> & { pool?: MysqlCore };
  if (typeof candidate.getConnection === 'function') return candidate.pool?.getConnection ? candidate.pool : (pool as MysqlCore);
  return typeof candidate.connect === 'function' && 'totalCount' in candidate ? (pool as PgCore) : undefined;
}

function makeSource(core: PgCore | MysqlCore): Source<Pooled> {
  const give = (raw: Pooled) => raw.release();
  if (!('getConnection' in core)) return { dialect: 'postgresql', take: () => core.connect()!, give, destroy: raw => raw.release(true) };
  const take = () => new Promise<Pooled>((resolve, reject: (error: Error) => void) => {
    // A pool of the promise interface ignores the callback.
    const promise = core.getConnection((error, raw) => (error ? reject(error as Error) : resolve(raw as Pooled))) as unknown;
    if (promise instanceof Promise) promise.then((taken: { connection: Pooled }) => resolve(taken.connection), reject);
  });
  return { dialect: 'mysql', take, give, destroy() {} }; // A closed connection leaves its pool by itself.
}

/** @internal */
export function findSource(pool: unknown): Source {
  const core = findCore(pool);
  if (!core) throw new UsageError('t.connect() needs a pool of pg or mysql2, because it takes a connection and returns it by itself');
  if (!sources.has(core)) sources.set(core, makeSource(core));
  return sources.get(core)!;
}

/** A release may open a connection for a waiter, or call one back. Neither must inherit the releaser's transaction. */
function lendOutside(client: Pooled): Pooled {
  const { release } = client;
  client.release = destroy => withoutScope(() => release(destroy));
  return raiseFence(client, 'postgresql');
}

/** The pool's `query()` calls its `connect()`. */
function attachPg(pool: PgCore, borrow: () => Promise<Pooled> | undefined): void {
  const connect = pool.connect.bind(pool);
  pool.connect = callback => {
    const borrowed = borrow();
    if (!callback) return borrowed ?? withoutScope(connect)!.then(lendOutside);
    if (borrowed) {
      const fail = (error: unknown) => callBack(() => callback(error, undefined, () => {}));
      return void borrowed.then(client => callBack(() => callback(undefined, client, client.release)), fail);
    }
    const scope = readScope();
    return withoutScope(() => connect((error, client, release) =>
      inScope(scope, () => (error ? callback(error, client, release) : callback(error, client, lendOutside(client as Pooled).release)))));
  };
}

/** The pool's `query()` and `execute()` call its `getConnection()`. So does the pool itself, for a waiter. */
function attachMysql(pool: MysqlCore, borrow: () => Promise<Pooled> | undefined): void {
  const getConnection = pool.getConnection.bind(pool), releaseConnection = pool.releaseConnection.bind(pool);
  const query = pool.query.bind(pool);
  pool.query = (...args) => (readScope().transaction ? watchStream(query(...args)) : query(...args));
  const waiters = new WeakSet<Callback>();
  pool.getConnection = callback => {
    if (waiters.has(callback)) return withoutScope(() => getConnection(callback));
    const borrowed = borrow(), scope = readScope();
    if (borrowed) return void borrowed.then(connection => callBack(() => callback(null, connection)), error => callBack(() => callback(error)));
    const waiter: Callback = (error, raw) => inScope(scope, () => callback(error, raw && raiseFence(raw, 'mysql')));
    waiters.add(waiter);
    withoutScope(() => getConnection(waiter));
  };
  pool.releaseConnection = connection => {
    const { _pool, release } = connection as Pooled & { _pool?: unknown };
    if (_pool === undefined) release(); // It is a borrowed one, which must not get into the pool.
    else withoutScope(() => releaseConnection(connection));
  };
}

/** @internal */
export function attachPool(resource: string, pool: object): boolean {
  const core = findCore(pool);
  if (!core || ('getConnection' in core && typeof core.releaseConnection !== 'function')) return false;
  const source = findSource(core), known = resources.get(source);
  if (known === resource) return true;
  if (known !== undefined) throw new UsageError(`attach(): the pool is attached as ${known} already, and cannot be ${resource} too`);
  resources.set(source, resource);
  const take = source.take.bind(source);
  source.take = () => outside(take); // It calls the method that is replaced below.
  const borrow = () => borrowBranch(resource, source) as Promise<Pooled> | undefined;
  if ('getConnection' in core) attachMysql(core, borrow);
  else attachPg(core, borrow);
  return true;
}
