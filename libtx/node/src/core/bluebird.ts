/** Makes Bluebird keep each callback's scope. By itself it runs all callbacks of one tick in the scope of the first. */
import { inScope, peekScope } from './context';
import { shareWithAllVersions } from './copies';

type Callback = (this: unknown, ...args: unknown[]) => unknown;

interface Util {
  /** Bluebird passes each callback through it. */
  contextBind?: (context: unknown, callback: unknown) => unknown;
}

const MAIN_FILE = /[\\/]bluebird[\\/]js[\\/]\w+[\\/]bluebird\.js$/;

const seenFiles = shareWithAllVersions('Bluebird files', () => new Set<string>());

function keepScope(Bluebird: PromiseConstructor, callback: Callback): Callback {
  const scope = peekScope();
  return function (...args) {
    return inScope(scope, () => {
      const result = callback.apply(this, args);
      // Start a query builder here, because Bluebird would call its then() in the tick's scope.
      return typeof result === 'object' && result !== null && 'then' in result ? Bluebird.resolve(result) : result;
    });
  };
}

/** Patches each copy that is loaded by now. It only warns of an old one, because the program may never use that in a transaction. */
export function patchBluebird(): void {
  for (const file of Object.keys(require.cache ?? {})) {
    const Bluebird = MAIN_FILE.test(file) && !seenFiles.has(file) && (require.cache[file]?.exports as PromiseConstructor | undefined);
    if (typeof Bluebird !== 'function') continue;
    seenFiles.add(file);
    const util = require.cache[file.replace(/bluebird\.js$/, 'util.js')]?.exports as Util | undefined, bind = util?.contextBind;
    if (!bind) {
      process.emitWarning(`Bluebird (${file}) can run a callback's queries in another transaction, or in none. Install Bluebird 3.7`, 'AssentWarning');
      continue;
    }
    // Leave the handler of reflect() as it is, because Bluebird recognizes it by its identity.
    const bindWithScope: typeof bind = (context, callback) =>
      bind(context, typeof callback === 'function' && callback.name !== 'reflectHandler' ? keepScope(Bluebird, callback as Callback) : callback);
    util.contextBind = bindWithScope;
  }
}
