/**
 * A client for your own tests. It needs no daemon, key or addon, and its commits are not atomic.
 * @module assent/testing
 */
import { BaseClient } from './core/client';
import { DeadlockError, InDoubtError, RolledBackError, UsageError } from './errors';
import { checkClientOptions, type ClientOptions } from './core/options';
import { findSource } from './drivers/pools';
import { type RedisCommand, StandIn } from './testing/backend';
import { checkOptions, checkSwitch } from './core/values';

export type { RedisCommand };

export interface TestingOptions extends ClientOptions {
  /** Makes each transaction a savepoint in the one that the test has begun on the pool's only connection. */
  join?: boolean;
  /** Allows the client in a process that no test runner has started. */
  unsafeOutsideTests?: boolean;
}

export interface FailureOptions {
  /** The number of commits that fail. The default is 1. */
  times?: number;
  /** For `RolledBackError`. */
  retryable?: boolean;
  /** For `InDoubtError`: what happens to the data, and what `outcome()` answers. */
  committed?: boolean;
}

function isTestRun({ NODE_ENV, NODE_TEST_CONTEXT, JEST_WORKER_ID, VITEST }: NodeJS.ProcessEnv): boolean {
  return NODE_ENV === 'test' || (NODE_ENV !== 'production' && !!(NODE_TEST_CONTEXT || JEST_WORKER_ID || VITEST));
}

/** Stands in for the real `Client`, and commits one connection after the other. */
export class Client extends BaseClient {
  readonly #standIn: StandIn;

  constructor({ join, unsafeOutsideTests, ...options }: TestingOptions = {}) {
    if (!checkSwitch('unsafeOutsideTests', unsafeOutsideTests) && !isTestRun(process.env)) {
      throw new UsageError(
        'assent/testing does not commit atomically, and this process is not a test run. Import Client from "assent". ' +
          'In a test, set NODE_ENV=test or pass unsafeOutsideTests: true',
      );
    }
    checkClientOptions(options);
    const standIn = new StandIn(checkSwitch('join', join) ?? false, options.transactionTimeoutMs);
    super(standIn, findSource);
    this.#standIn = standIn;
  }

  /** The committed commands of Redis. A test may empty the array. */
  get redisCommands(): RedisCommand[] {
    return this.#standIn.redisCommands;
  }

  /** Makes the next commits fail with `RolledBackError`, `DeadlockError` or `InDoubtError`. Further calls queue up. */
  failNextCommit(kind: typeof RolledBackError | typeof InDoubtError, options: FailureOptions = {}): void {
    checkOptions(options, ['times', 'retryable', 'committed']);
    const { times = 1 } = options;
    const retryable = checkSwitch('retryable', options.retryable) || kind === DeadlockError;
    const committed = checkSwitch('committed', options.committed) ?? false;
    if (![RolledBackError, DeadlockError, InDoubtError].includes(kind)) {
      throw new UsageError('failNextCommit() needs the class RolledBackError, DeadlockError or InDoubtError');
    }
    if (!Number.isInteger(times) || times < 1) throw new UsageError(`times is ${times}; pass a whole number from 1 up`);
    if (retryable && kind === InDoubtError) throw new UsageError('InDoubtError is never retryable; leave out `retryable`');
    if (committed && kind !== InDoubtError) throw new UsageError(`${kind.name} is never committed; leave out \`committed\``);
    this.#standIn.failures.push({ kind, times, retryable, committed });
  }

  /** Forgets the failures that no commit has used. Call it between tests that share the client. */
  clearFailures(): void {
    this.#standIn.failures.length = 0;
  }
}
