/** Moves the ORMs' hooks from the end of their savepoint to the end of the real transaction. */
import { refuseHookIfJoined } from '../core/hooks';
import type { Patches } from '../core/patches';
import { findOwner } from '../drivers/lending';
import type { Gate } from '../rules/gate';

type SequelizeHook = (this: SequelizeTransaction, transaction: SequelizeTransaction) => unknown;

export interface SequelizeTransaction {
  afterCommit: (this: SequelizeTransaction, hook: SequelizeHook) => unknown;
  connection?: object;
  parent?: SequelizeTransaction;
}

const sequelizePrototypes = new WeakSet<object>();

/** Makes `afterCommit` hooks wait for the real commit. It patches the prototype only once, because all instances share it. */
export function deferSequelizeHooks(patches: Patches, prototype: SequelizeTransaction): void {
  const afterCommit = patches.findMethod(prototype, 'afterCommit');
  if (sequelizePrototypes.has(prototype)) return;
  patches.replace(prototype, 'afterCommit', function (hook) {
    const owner = findOwner(this.connection);
    if (!owner || typeof hook !== 'function') return afterCommit.call(this, hook);
    refuseHookIfJoined("Sequelize's afterCommit()", owner);
    const run = () => hook.call(this, this);
    return afterCommit.call(this, () => (this.parent ? this.parent.afterCommit(run) : owner.gate.history.addHook(run)));
  });
  sequelizePrototypes.add(prototype);
}

export interface Subscriber {
  afterTransactionCommit?: unknown;
  afterTransactionRollback?: unknown;
}

export interface QueryRunner {
  data: unknown;
  isReleased: boolean;
  isTransactionActive: boolean;
  databaseConnection?: object;
  broadcaster: { broadcast: (event: string, ...args: unknown[]) => Promise<void> };
  connect: () => Promise<unknown>;
  release: () => Promise<void>;
  startTransaction: (...args: unknown[]) => Promise<void>;
}

const HOW_TO_SUBSCRIBE = "a query runner of TypeORM has rolled back after a commit of its own, and its subscribers would hear of the " +
  'rollback first. Use one runner for each transaction';

/**
 * Runs `work` with the same runner on a new connection, because a subscriber may key its state by the runner, and run queries with it.
 */
async function reopen(runner: QueryRunner, data: unknown, work: () => Promise<void>): Promise<void> {
  const unconnected = { databaseConnection: undefined, databaseConnectionPromise: undefined }, before = { data: runner.data, isReleased: runner.isReleased };
  if (!runner.isReleased) await runner.release();
  Object.assign(runner, unconnected, { data, isReleased: false });
  try {
    await work();
  } finally {
    await runner.release();
    Object.assign(runner, unconnected, before);
  }
}

export function deferTypeormHooks(patches: Patches, runner: QueryRunner, subscribers: Subscriber[]): void {
  const start = patches.bind(runner, 'startTransaction'), broadcast = patches.bind(runner.broadcaster, 'broadcast');
  let deferredIn: Gate | undefined;
  // Refuse at the transaction's start, because a subscriber hears of every commit.
  patches.replace(runner, 'startTransaction', async (...options) => {
    if (subscribers.some(each => each.afterTransactionCommit)) refuseHookIfJoined("TypeORM's afterTransactionCommit()");
    return start(...options);
  });
  patches.replace(runner.broadcaster, 'broadcast', (event, ...args) => {
    const isCommit = event === 'AfterTransactionCommit', isEnd = isCommit || event === 'AfterTransactionRollback';
    // TypeORM also reports the end of a nested transaction, while its runner is still active.
    const gate = isEnd && !runner.isTransactionActive ? findOwner(patches.read(runner, 'databaseConnection'))?.gate : undefined;
    if (gate && !isCommit && gate === deferredIn && subscribers.some(each => each.afterTransactionCommit && each.afterTransactionRollback)) {
      gate.forbidCommit(HOW_TO_SUBSCRIBE);
    }
    if (!gate || !isCommit) return broadcast(event, ...args);
    const { data } = runner, defer = (end: string) => () => reopen(runner, data, () => broadcast(end));
    if (subscribers.some(each => each.afterTransactionCommit)) gate.history.addHook(defer(event));
    if (subscribers.some(each => each.afterTransactionRollback)) gate.history.rollbackHooks.push(defer('AfterTransactionRollback'));
    deferredIn = gate;
    return Promise.resolve();
  });
}
