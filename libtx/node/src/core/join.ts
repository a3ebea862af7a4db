/** The options and the result of `client.join()`. */
import { UsageError } from '../errors';
import { checkIsolation } from '../rules/isolation';
import type { TransactionOptions } from './transaction';
import { checkOptions, checkText } from './values';

export interface JoinOptions extends Omit<TransactionOptions, 'wait' | 'readOnly'> {
  /** The names of the keys that may call. The default admits every client of the group. */
  callers?: readonly string[];
}

/** Like a result of `Promise.allSettled()`. 'fulfilled' is a yes vote, and not a commit. */
export type Joined<T> = PromiseSettledResult<T> & { vote: string };

/** @internal Returns the callers in libtx's form. */
export function checkJoinOptions(options: JoinOptions, ...otherOptions: string[]): string {
  checkOptions(options, ['callers', 'name', 'isolation', ...otherOptions]);
  checkIsolation(options.isolation);
  const { callers } = options;
  if (callers === undefined) return '';
  if (!Array.isArray(callers) || callers.length === 0 || callers.some(name => !/^[^,]+$/.test(checkText('a caller', name)))) {
    throw new UsageError("callers must be an array with the name of each key, such as ['orders']. Leave it out to admit every client");
  }
  return callers.join(',');
}
