/**
 * Prisma 7. It collects the `findUnique()` and `$transaction([…])` calls of one tick, and sends them all from the first
 * caller's context. A write could so land in another transaction, or in none. Prisma 8 has no such batcher.
 */
import type { EventEmitter } from 'node:events';
import { readScope } from '../core/context';
import { UsageError } from '../errors';
import { checkMethods } from './orms';
import { attachPool } from '../drivers/pools';

interface Batcher {
  options: object;
  constructor: new (options: object) => Batcher;
}

interface Adapter {
  adapterName: string;
  externalPool?: EventEmitter | null;
  connect: () => Promise<unknown>;
}

interface PrismaClient {
  _engineConfig?: { adapter?: Adapter };
  _requestHandler?: { dataloader?: Batcher };
}

const BARE_POOL = 'Prisma 7 uses the pool, and would mix the queries of different transactions. Pass the PrismaClient to attach() instead';

/** The request handlers of the attached clients. A client that `$extends()` returns shares that of its origin. */
const handlers = new WeakSet<object>();
const watchedPools = new WeakSet<object>();
let isAttachedClientConnecting = false;

/** Prisma's adapter shows itself to a pool only by the error listener that it adds when it connects. */
const isPrismaListener = (listener: unknown) => String(listener).includes('onPoolError');

function refuseFurtherClients(pool: EventEmitter): void {
  if (watchedPools.has(pool)) return;
  watchedPools.add(pool);
  pool.on('newListener', (event, listener) => {
    if (event === 'error' && !isAttachedClientConnecting && isPrismaListener(listener)) throw new UsageError(BARE_POOL);
  });
}

/**
 * Prisma 8 notes when the pool has released each connection. It pings one that it has never seen, and refuses all of those once
 * a ping has failed. A borrowed connection is always new, so only Prisma's listener is told that it has just been in use.
 */
function introduceBorrowed(pool: EventEmitter & { connect: (...args: unknown[]) => Promise<object> | undefined }): void {
  const connect = pool.connect.bind(pool);
  pool.connect = (...args) => {
    const result = connect(...args);
    if (!readScope().transaction || pool.listenerCount('release') === 0) return result;
    return result?.then(connection => {
      const listeners = pool.listeners('release') as ((error: undefined, connection: object) => void)[];
      for (const listener of listeners) if (String(listener).includes('lastUsed')) listener(undefined, connection);
      return connection;
    });
  };
}

/** Like `attachPool()`, but the pool refuses a Prisma client that is not attached itself. */
export function attachPoolWithoutPrisma(resource: string, target: object): boolean {
  const pool = target as EventEmitter, isPg = 'totalCount' in target && typeof pool.listeners === 'function';
  if (isPg && !watchedPools.has(pool) && pool.listeners('error').some(isPrismaListener)) throw new UsageError(`attach(): ${BARE_POOL}`);
  if (!attachPool(resource, target)) return false;
  if (!isPg || watchedPools.has(pool)) return true;
  introduceBorrowed(pool as Parameters<typeof introduceBorrowed>[0]);
  refuseFurtherClients(pool);
  return true;
}

function separateBatches(handler: object, shared: Batcher): void {
  const batchers = new WeakMap<object, Batcher>(), forOutside = new shared.constructor(shared.options);
  const get = () => {
    const { transaction } = readScope();
    if (!transaction) return transaction === null ? forOutside : shared; // A strict resource tells these apart.
    if (!batchers.has(transaction)) batchers.set(transaction, new shared.constructor(shared.options));
    return batchers.get(transaction);
  };
  Object.defineProperty(handler, 'dataloader', { get });
}

export function attachPrisma(resource: string, target: object): boolean {
  if (!('$transaction' in target)) return false;
  const { _engineConfig, _requestHandler: handler } = target as PrismaClient, adapter = _engineConfig?.adapter;
  if (adapter?.adapterName !== '@prisma/adapter-pg' || !adapter.externalPool) {
    throw new UsageError("attach(): Prisma 7 takes part only on PostgreSQL, with a pool of pg. Give it the adapter new PrismaPg(new pg.Pool(…))");
  }
  checkMethods('Prisma', handler?.dataloader, 'request', 'dispatchBatches');
  checkMethods('Prisma', handler!.dataloader!.options, 'batchBy');
  attachPool(resource, adapter.externalPool);
  if (handlers.has(handler!)) return true;
  handlers.add(handler!);
  refuseFurtherClients(adapter.externalPool);
  separateBatches(handler!, handler!.dataloader!);
  const connect = adapter.connect.bind(adapter);
  adapter.connect = () => {
    isAttachedClientConnecting = true;
    try {
      return connect();
    } finally {
      isAttachedClientConnecting = false;
    }
  };
  return true;
}
