/** Warns of Bluebird without `asyncHooks`. It runs all callbacks of one tick in the scope of the first, and so in that one's transaction. */
import { createHook } from 'node:async_hooks';

const MAIN_FILE = /[\\/]bluebird[\\/]js[\\/]\w+[\\/]bluebird\.js$/;

let hasChecked = false;

/** Returns whether `then()` captures its caller's context. The promise never settles, because its callback could move the program's own. */
function keepsContext(Bluebird: PromiseConstructor): boolean {
  let hasCaptured = false;
  const promise = new Bluebird(() => {}), hook = createHook({ init: () => void (hasCaptured = true) }).enable();
  try {
    void promise.then(() => {});
  } finally {
    hook.disable();
  }
  return hasCaptured;
}

/** Checks each loaded copy at the first call. It cannot refuse, because the program may never use Bluebird in a transaction. */
export function warnOfBluebird(): void {
  if (hasChecked) return;
  hasChecked = true;
  for (const file of Object.keys(require.cache ?? {}).filter(each => MAIN_FILE.test(each))) {
    const Bluebird: unknown = require.cache[file]?.exports;
    if (typeof Bluebird !== 'function' || keepsContext(Bluebird as PromiseConstructor)) continue;
    process.emitWarning(`Bluebird (${file}) can run a callback's queries in another transaction, or in none. ` +
      'Call Bluebird.config({ asyncHooks: true }) when the program starts, with Bluebird 3.7 or later. ' +
      'Also give Bluebird no query builder: return it from an async function', 'AssentWarning');
  }
}
