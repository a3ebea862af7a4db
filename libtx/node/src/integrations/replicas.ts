/** Sends a transaction's reads to the primary, as the own transactions of Drizzle and Prisma do. */
import { readScope } from '../core/context';
import type { Patches } from '../core/patches';
import { attachReplica } from '../drivers/pools';
import { UsageError } from '../errors';

interface Drizzle {
  $client?: object;
}

/** Attaches the result of Drizzle's `withReplicas()`. */
export function attachDrizzleReplicas(resource: string, target: object, attachPrimary: (resource: string, pool: object) => boolean): boolean {
  const { $primary, $replicas } = target as { $primary?: Drizzle; $replicas?: Drizzle[] };
  if (!$primary || !Array.isArray($replicas)) return false;
  const primary = Object($primary.$client) as object;
  if (attachPrimary(resource, primary) && $replicas.every(({ $client }) => attachReplica(resource, Object($client) as object, primary))) return true;
  throw new UsageError('attach(): each database of withReplicas() needs a pool of pg or mysql2');
}

/** The extensions of one client, from the latest one back. */
interface Extensions {
  head?: Layer;
  getAllQueryCallbacks: (...args: unknown[]) => unknown[];
}

interface Layer {
  extension: { client?: object; query?: { $allOperations?: unknown } };
  previous?: Layer;
}

export interface ExtendedPrisma {
  _originalClient?: ExtendedPrisma;
  _extensions?: Extensions;
  _request?: (this: ExtendedPrisma, request: unknown) => unknown;
}

/** Returns the callbacks of `readReplicas()`. */
function findRouters(layer: Layer | undefined): unknown[] {
  if (!layer) return [];
  const { client = {}, query } = layer.extension;
  return [...('$primary' in client && '$replica' in client ? [query?.$allOperations] : []), ...findRouters(layer.previous)];
}

/** Covers all clients that `$extends()` has made or will make from the same origin. */
export function skipPrismaReplicas(patches: Patches, prisma: ExtendedPrisma): void {
  const origin = patches.read(prisma, '_originalClient'), request = patches.findMethod(origin, '_request'), seen = new WeakSet<Extensions>();
  patches.replace(origin, '_request', function (parameters) {
    const extensions = patches.read(this, '_extensions'), routers = seen.has(extensions) ? [] : findRouters(extensions.head);
    if (routers.length > 0) {
      const list = patches.bind(extensions, 'getAllQueryCallbacks');
      patches.replace(extensions, 'getAllQueryCallbacks', (...args) => list(...args).filter(each => !readScope().transaction || !routers.includes(each)));
    }
    seen.add(extensions);
    return request.call(this, parameters);
  });
}
