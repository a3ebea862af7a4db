/** Moves the ORMs' hooks from the end of their savepoint to the end of the real transaction. */
import { inspect } from 'node:util';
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

const CHANGES = ['Insert', 'Update', 'Remove', 'SoftRemove', 'Recover'] as const;

type Change = (typeof CHANGES)[number];

export type Subscriber = Partial<Record<`afterTransaction${'Commit' | 'Rollback'}` | `${'before' | 'after'}${Change}`, unknown>> &
  { listenTo?: () => unknown };

export interface QueryRunner {
  data: unknown;
  isReleased: boolean;
  isTransactionActive: boolean;
  databaseConnection?: object;
  broadcaster: { broadcast: (event: string, ...args: unknown[]) => Promise<void> } &
    Record<`broadcast${'Before' | 'After'}${Change}Event`, (result: unknown, metadata: { target: unknown }, ...args: unknown[]) => void>;
  connect: () => Promise<unknown>;
  release: () => Promise<void>;
  startTransaction: (...args: unknown[]) => Promise<void>;
}

const HOW_TO_SUBSCRIBE = 'a query runner of TypeORM has rolled back after a commit of its own, and its subscribers could take the ' +
  'undone changes for a part of that commit. Use one runner for each transaction';

const hearsBothEnds = (subscriber: Subscriber) => subscriber.afterTransactionCommit && subscriber.afterTransactionRollback;

/** `entity` is a class or a name. A subscriber to a class also hears of its subclasses. */
function listensTo(subscriber: Subscriber, entity: unknown): boolean {
  const chosen = subscriber.listenTo?.();
  if (!chosen || chosen === Object || chosen === entity) return true;
  return typeof entity === 'function' && Object.prototype.isPrototypeOf.call(chosen, entity);
}

/** Returns a function whose result changes whenever a subscriber may have collected something for the runner's next commit. */
function watchCollecting(patches: Patches, runner: QueryRunner, subscribers: Subscriber[]): () => string {
  let eventCount = 0;
  const count = (name: Exclude<keyof QueryRunner['broadcaster'], 'broadcast'>, mayCollect: (subscriber: Subscriber) => unknown) => {
    if (!subscribers.some(mayCollect)) return;
    const broadcast = patches.bind(runner.broadcaster, name);
    patches.replace(runner.broadcaster, name, (result, metadata, ...args) => {
      if (subscribers.some(each => mayCollect(each) && listensTo(each, metadata.target))) eventCount++;
      broadcast(result, metadata, ...args);
    });
  };
  for (const change of CHANGES) {
    count(`broadcastBefore${change}Event`, each => each[`before${change}`] && hearsBothEnds(each));
    count(`broadcastAfter${change}Event`, each => each[`after${change}`]);
  }
  return () => `${eventCount} ${inspect(runner.data)}`;
}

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
  let deferredIn: Gate | undefined, readCollected: (() => string) | undefined, collectedAtStart: string | undefined;
  // Refuse at the transaction's start, because a subscriber hears of every commit.
  patches.replace(runner, 'startTransaction', async (...options) => {
    if (subscribers.some(each => each.afterTransactionCommit)) refuseHookIfJoined("TypeORM's afterTransactionCommit()");
    if (deferredIn?.isOpen && !runner.isTransactionActive) collectedAtStart = (readCollected ??= watchCollecting(patches, runner, subscribers))();
    return start(...options);
  });
  patches.replace(runner.broadcaster, 'broadcast', (event, ...args) => {
    const isCommit = event === 'AfterTransactionCommit', isEnd = isCommit || event === 'AfterTransactionRollback';
    // TypeORM also reports the end of a nested transaction, while its runner is still active.
    const gate = isEnd && !runner.isTransactionActive ? findOwner(patches.read(runner, 'databaseConnection'))?.gate : undefined;
    // Defer a rollback only behind a deferred commit. If it came first, a subscriber would discard what it has collected for that commit.
    if (!gate || !(isCommit || gate === deferredIn)) return broadcast(event, ...args);
    if (!isCommit && readCollected?.() !== collectedAtStart) gate.forbidCommit(HOW_TO_SUBSCRIBE);
    const { data } = runner, defer = (end: string) => () => reopen(runner, data, () => broadcast(end));
    if (subscribers.some(each => each.afterTransactionCommit)) gate.history.addHook(defer(event));
    if (subscribers.some(each => each.afterTransactionRollback)) gate.history.rollbackHooks.push(defer('AfterTransactionRollback'));
    if (subscribers.some(hearsBothEnds)) deferredIn = gate;
    return Promise.resolve();
  });
}
