/** What a transaction needs from a pool. The types are structural, so that the package depends on no driver. */
import type { Occupancy } from '../rules/pools';
import type { Link } from './link';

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

/** Runs the program's hooks that a pool has for each borrower. */
export interface PoolHooks {
  /** Whether the pool awaits `acquire()`, and so passes its error on. Nobody awaits a listener. */
  readonly isAwaited: boolean;
  acquire(connection: object): unknown;
  release?(connection: object): void;
}

/** A driver's pool, or an ORM's own. */
export interface LinkSource {
  readonly occupancy: Occupancy;
  takeLink(): Promise<Link>;
  readonly hooks?: PoolHooks;
}

/** Returns the source for a pool, or throws if the argument is not a pool. */
export type FindSource = (pool: unknown) => LinkSource;
