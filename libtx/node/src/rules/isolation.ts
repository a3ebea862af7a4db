/** Isolation levels and read-only: the modes of the transaction, and those that an ORM asks of a savepoint. */
import { UsageError } from '../errors';
import type { Dialect } from './sql';

/** From the weakest to the strongest. */
const LEVELS = ['read uncommitted', 'read committed', 'repeatable read', 'serializable'] as const;

export type Isolation = (typeof LEVELS)[number];

export interface Modes {
  readonly isolation?: Isolation;
  readonly readOnly?: boolean;
}

/** The last value of the first row is the level. MariaDB and MySQL have different names for it. */
export const READ_ISOLATION: Record<Dialect, string> = {
  postgresql: 'SHOW transaction_isolation',
  mysql: "SHOW SESSION VARIABLES WHERE Variable_name IN ('tx_isolation', 'transaction_isolation')",
};

const LEVEL_MODE = new RegExp(`isolation level (${LEVELS.join('|')})`);

export function checkIsolation(isolation: Isolation | undefined): void {
  if (isolation !== undefined && !LEVELS.includes(isolation)) {
    throw new UsageError(`isolation is ${String(isolation)}; pass one of '${LEVELS.join("', '")}'`);
  }
}

export function setIsolation(isolation: Isolation): string {
  return `SET TRANSACTION ISOLATION LEVEL ${isolation.toUpperCase()}`;
}

/** Refuses the modes of a BEGIN or SET TRANSACTION, unless the transaction satisfies them already. */
export async function checkModes(modes: string, isReadOnly: boolean, readLevel: () => Promise<string>): Promise<void> {
  const other = modes.replace(LEVEL_MODE, '').replace(isReadOnly ? /read only|not deferrable/g : /read write|not deferrable/g, '').trim();
  if (other) {
    throw new UsageError(`inside client.transaction() this transaction is a savepoint, which cannot be ${other.toUpperCase()}. ` +
      `Leave that option out, ${other === 'read only' ? 'pass { readOnly: true } to client.transaction(), ' : ''}or run it in outside()`);
  }
  const wanted = LEVEL_MODE.exec(modes)?.[1] as Isolation | undefined;
  if (!wanted) return;
  const level = (await readLevel()).toLowerCase().replace('-', ' ') as Isolation;
  if (LEVELS.indexOf(level) < LEVELS.indexOf(wanted)) {
    throw new UsageError(`inside client.transaction() this transaction is a savepoint, which cannot raise the isolation level from ` +
      `${level}. Pass { isolation: '${wanted}' } to client.transaction()`);
  }
}
