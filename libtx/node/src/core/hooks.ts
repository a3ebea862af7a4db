/** Functions that run after the commit. */
import { UsageError } from '../errors';
import type { Hook } from '../rules/savepoints';
import { outside, readScope } from './context';

/** Throws in a joined transaction, and forbids its yes vote. */
export function refuseHookIfJoined(what: string, transaction = readScope().transaction): void {
  if (!transaction?.isJoined) return;
  transaction.gate.refuse(what, "this code has joined a caller's transaction, and does not learn whether that commits. " +
    'Add a job to a queue in the transaction, or do the work in the caller');
}

/** Runs the hooks in order. An error becomes a warning, so that it neither looks like a failed commit nor stops the other hooks. */
export async function runHooks(hooks: Hook[]): Promise<void> {
  for (const hook of hooks) {
    await outside(hook).catch((cause: unknown) => {
      const text = `a function of afterCommit(), or an ORM's hook, has failed${cause instanceof Error ? `: ${cause.message}` : ''}`;
      process.emitWarning(Object.assign(new Error(text, { cause }), { name: 'AssentWarning' }));
    });
  }
}

/**
 * Runs `hook` after the current transaction has committed, or at once outside of any. It never runs after a rollback, also
 * one to an earlier savepoint, or after an unknown outcome. Its error becomes an `AssentWarning`. A joined transaction refuses it.
 */
export function afterCommit(hook: () => unknown): void {
  if (typeof hook !== 'function') throw new UsageError('afterCommit() needs a function');
  const { transaction } = readScope();
  if (!transaction) return void runHooks([hook]);
  transaction.gate.checkOpen('afterCommit()');
  refuseHookIfJoined('afterCommit()');
  transaction.gate.history.addHook(hook);
}
