/**
 * Assent: one transaction across PostgreSQL, MariaDB, MySQL and Redis.
 * @module assent
 */
import { BaseClient } from './core/client';
import type { ClientOptions } from './core/options';
import { findSource } from './drivers/pools';
import { LibtxBackend } from './native/libtx';

/** One for the whole program, or for each worker thread. It reads its keys at once, and connects at its first use. */
export class Client extends BaseClient {
  constructor(options: ClientOptions = {}) {
    super(new LibtxBackend(options), findSource);
  }
}

export { outside } from './core/context';
export { attach, type AttachOptions } from './integrations/attach';
export * from './errors';
export { wrapFetch } from './integrations/fetch';
export { afterCommit } from './core/hooks';
export { joinRequests } from './integrations/middleware';
export { retry, type RetryOptions } from './core/retry';
export type { Outcome } from './core/backend';
export type { Call } from './core/call';
export type { Joined, JoinOptions } from './core/join';
export type { ClientOptions } from './core/options';
export type { Isolation } from './rules/isolation';
export type { Lock } from './core/lock';
export type { Connection, Pool } from './core/source';
export type { Transaction, TransactionOptions } from './core/transaction';
export type { LockOptions, Parameter, Result } from './core/values';
