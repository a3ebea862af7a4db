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

type Keep<C, Names> = Pick<C, Extract<keyof C, Names>>;
type MysqlMethods<C> = Keep<C, 'query' | 'execute' | 'escape' | 'escapeId' | 'format' | 'threadId' | 'release'>;

/** The part of the pool's own connections that a transaction offers. Its queries return promises, and `release()` does nothing. */
export type Connection<P extends Pool> = P extends { getConnection(): Promise<infer C> }
  ? MysqlMethods<C>
  : P extends { getConnection(callback: (error: unknown, connection: infer C) => unknown): void }
    ? MysqlMethods<C extends { promise(): infer Promised } ? Promised : never>
    : P extends { connect(): Promise<infer C>; connect(callback: never): void }
      ? Keep<C, 'query' | 'escapeIdentifier' | 'escapeLiteral' | 'release'>
      : never;

export function takeLink(pool: Pool): Promise<Link> {
  const candidate = pool as Partial<PgPool & Parameters<typeof takeMysqlLink>[0]> | undefined;
  if (typeof candidate?.getConnection === 'function') return takeMysqlLink(candidate as Required<typeof candidate>);
  if (typeof candidate?.connect === 'function' && 'totalCount' in candidate) return takePgLink(pool as PgPool);
  throw new UsageError('t.connect() needs a pool of pg or mysql2, because it takes a connection and returns it by itself');
}
