/** The pools that `t.connect()` takes. The types are structural, so that the package depends on no driver. */
import { UsageError } from './errors';
import type { Link } from './link';
import { takeMysqlLink } from './mysql2';
import { takePgLink } from './pg';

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
 * The type of the pool's own connections, which query builders and helpers ask for. Queries return promises, `release()`
 * does nothing, and the methods that neither query nor escape fail with `UsageError`.
 */
export type Connection<P extends Pool> = P extends { getConnection(): Promise<infer C> }
  ? C
  : P extends { getConnection(callback: (error: unknown, connection: infer C) => unknown): void }
    ? (C extends { promise(): infer Promised } ? Promised : never)
    : P extends { connect(): Promise<infer C>; connect(callback: never): void }
      ? C
      : never;

export function takeLink(pool: Pool): Promise<Link> {
  const candidate = pool as Partial<PgPool & Parameters<typeof takeMysqlLink>[0]> | undefined;
  if (typeof candidate?.getConnection === 'function') return takeMysqlLink(candidate as Required<typeof candidate>);
  if (typeof candidate?.connect === 'function' && 'totalCount' in candidate) return takePgLink(pool as PgPool);
  throw new UsageError('t.connect() needs a pool of pg or mysql2, because it takes a connection and returns it by itself');
}
