/** The drivers' pools. */
import type { EventEmitter } from 'node:events';
import { type Callback, callBack, isWrapper } from '../core/connection';
import { inScope, outside, peekScope, readScope, withoutScope } from '../core/context';
import { share } from '../core/copies';
import type { Patches } from '../core/patches';
import { UsageError } from '../errors';
import { borrowBranch, fenceWrites, type Lessor, makeListenerHooks, makeSource, raiseFence, type Source } from './lending';
import { mysqlPatches, readMysqlLimit, watchStream } from './mysql2';
import { pgPatches } from './pg';

interface Pooled {
  release: (destroy?: unknown) => void;
  destroy(): void;
}

interface PgCore extends Partial<EventEmitter> {
  options?: { max?: number };
  connect: (callback?: Callback) => Promise<Pooled> | undefined;
}

/** A pool of the callback interface. One of the promise interface has it as `pool`. */
interface MysqlCore extends Partial<EventEmitter> {
  getConnection: (callback: Callback) => void;
  releaseConnection: (connection: unknown) => void;
  query: (...args: unknown[]) => object;
}

const sources = share('sources', () => new WeakMap<object, Source<Pooled>>());
const resources = share('attached sources', () => new WeakMap<Source, string>());
/** For each pool of a replica: that of its primary. */
const primaries = share('primaries', () => new WeakMap<Source, Source>());

export function findCore(pool: unknown): PgCore | MysqlCore | undefined {
  const candidate = Object(pool) as Partial<PgCore & MysqlCore> & { pool?: MysqlCore };
  if (typeof candidate.getConnection === 'function') return candidate.pool?.getConnection ? candidate.pool : (pool as MysqlCore);
  return typeof candidate.connect === 'function' && 'totalCount' in candidate ? (pool as PgCore) : undefined;
}

function describePool(core: PgCore | MysqlCore): Lessor<Pooled> {
  const give = (raw: Pooled) => raw.release();
  if (!('getConnection' in core)) {
    return {
      dialect: 'postgresql', take: () => core.connect()!, give, destroy: raw => raw.release(true), readLimit: () => core.options?.max,
      hooks: makeListenerHooks('postgresql', () => core),
    };
  }
  const take = () => new Promise<Pooled>((resolve, reject: (error: Error) => void) => {
    // A pool of the promise interface ignores the callback.
    const promise = core.getConnection((error, raw) => (error ? reject(error as Error) : resolve(raw as Pooled))) as unknown;
    if (promise instanceof Promise) promise.then((taken: { connection: Pooled }) => resolve(taken.connection), reject);
  });
  // A closed connection leaves its pool by itself.
  return { dialect: 'mysql', take, give, destroy() {}, readLimit: readMysqlLimit, hooks: makeListenerHooks('mysql', () => core) };
}

export function findSource(pool: unknown): Source<Pooled> {
  const core = findCore(pool);
  if (!core) throw new UsageError('t.connect() needs a pool of pg or mysql2, because it takes a connection and returns it by itself');
  if (!sources.has(core)) {
    const source = makeSource(describePool(core));
    if (canPatch(core)) patchPool(core, source);
    sources.set(core, source);
  }
  return sources.get(core)!;
}

const canPatch = (core: PgCore | MysqlCore) => !('getConnection' in core) || typeof core.releaseConnection === 'function';

export const isAttached = (core: object): boolean => resources.has(sources.get(core)!);

function fence(raw: Pooled, source: Source<Pooled>): Pooled {
  return resources.has(source) ? raiseFence(raw, source) : fenceWrites(raw, source);
}

/** Returns a connection on the current transaction's branch, if there is one and the pool is attached. */
function borrow(source: Source<Pooled>): Promise<Pooled> | undefined {
  const resource = resources.get(source);
  return resource === undefined ? undefined : borrowBranch(resource, primaries.get(source) ?? source) as Promise<Pooled> | undefined;
}

/**
 * Fences the client, and runs its `release()` outside of any scope, so that a waiter which it serves does not inherit the releaser's
 * transaction.
 */
function lendOutside(client: Pooled, source: Source<Pooled>): Pooled {
  const release = pgPatches.findMethod(client, 'release');
  pgPatches.replace(client, 'release', destroy => withoutScope(() => release(destroy)));
  return fence(client, source);
}

/**
 * Checks that the driver's own `method` takes its connection with `hook`. It skips a subclass's override, which may do other things
 * first.
 */
function probePool(patches: Patches, pool: object, method: string, hook: string): void {
  let original: unknown, hasFired = false;
  for (let owner: object | null = pool; owner; owner = Object.getPrototypeOf(owner) as object | null) {
    original = Object.getOwnPropertyDescriptor(owner, method)?.value ?? original;
  }
  const standIn = Object.create(pool, { [hook]: { value: () => void (hasFired = true) } }) as object;
  patches.probe(`the pool's ${hook}()`, () => {
    withoutScope(() => void Reflect.apply(original as () => unknown, standIn, ['SELECT 1', [], () => {}]));
    return hasFired;
  });
}

function patchPg(pool: PgCore, source: Source<Pooled>): void {
  const connect = pgPatches.bind(pool, 'connect');
  pgPatches.replace(pool, 'connect', callback => {
    const borrowed = borrow(source);
    if (!callback) return borrowed ?? withoutScope(connect)!.then(client => lendOutside(client, source));
    if (borrowed) {
      const fail = (error: unknown) => callBack(() => callback(error, undefined, () => {}));
      return void borrowed.then(client => callBack(() => callback(undefined, client, client.release)), fail);
    }
    const scope = peekScope();
    return withoutScope(() => connect((error, client, release) =>
      inScope(scope, () => (error ? callback(error, client, release) : callback(error, client, lendOutside(client as Pooled, source).release)))));
  });
}

/** Remembers the waiters' callbacks, because the pool calls `getConnection()` again with them. */
function patchMysql(pool: MysqlCore, source: Source<Pooled>): void {
  const getConnection = mysqlPatches.bind(pool, 'getConnection'), releaseConnection = mysqlPatches.bind(pool, 'releaseConnection');
  const waiters = new WeakSet<Callback>();
  mysqlPatches.replace(pool, 'getConnection', callback => {
    if (waiters.has(callback)) return withoutScope(() => getConnection(callback));
    const borrowed = borrow(source), scope = peekScope();
    if (borrowed) return void borrowed.then(connection => callBack(() => callback(null, connection)), error => callBack(() => callback(error)));
    const waiter: Callback = (error, raw) => inScope(scope, () => callback(error, raw && fence(raw as Pooled, source)));
    waiters.add(waiter);
    withoutScope(() => getConnection(waiter));
  });
  mysqlPatches.replace(pool, 'releaseConnection', connection => {
    if (isWrapper(connection)) (connection as Pooled).release(); // Keep a wrapper out of the pool.
    else withoutScope(() => releaseConnection(connection));
  });
}

/** Routes the pool's borrowers through `borrow()` and `fence()`, each in its own scope. */
function patchPool(core: PgCore | MysqlCore, source: Source<Pooled>): void {
  const take = source.take.bind(source), takeOutside = () => outside(take); // Run it in outside(), because it calls a patched method.
  if ('getConnection' in core) patchMysql(core, source);
  else patchPg(core, source);
  source.take = takeOutside;
}

function attachMysql(pool: MysqlCore): void {
  for (const method of ['query', 'execute']) probePool(mysqlPatches, pool, method, 'getConnection');
  const query = mysqlPatches.bind(pool, 'query');
  mysqlPatches.replace(pool, 'query', (...args) => (readScope().transaction ? watchStream(query(...args)) : query(...args)));
}

export function attachPool(resource: string, pool: object): boolean {
  const core = findCore(pool);
  if (!core || !canPatch(core)) return false;
  const source = findSource(core), known = resources.get(source);
  if (known === resource) return true;
  if (known !== undefined) throw new UsageError(`attach(): the pool is attached as ${known} already, and cannot be ${resource} too`);
  if ('getConnection' in core) attachMysql(core);
  else probePool(pgPatches, core, 'query', 'connect');
  resources.set(source, resource);
  return true;
}

/** Attaches a replica's pool, which lends the primary's branch inside a transaction. */
export function attachReplica(resource: string, pool: object, primary: object): boolean {
  if (!attachPool(resource, pool)) return false;
  primaries.set(findSource(pool), findSource(primary));
  return true;
}
