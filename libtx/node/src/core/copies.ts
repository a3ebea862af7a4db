/**
 * State that the copies of this package in one process share. A library may bring its own copy, and a reload of modules makes
 * one. Their objects work together only if their versions are equal.
 */

// eslint-disable-next-line @typescript-eslint/no-require-imports -- the path is relative to the compiled file
export const VERSION = (require('../../../package.json') as { version: string }).version;

/** Returns the process's only value of this name. */
export function shareWithAllVersions<T>(name: string, make: () => T): T {
  const key = Symbol.for(`assent.${name}`), slots = globalThis as Record<symbol, unknown>;
  if (!(key in slots)) Object.defineProperty(slots, key, { value: make() });
  return slots[key] as T;
}

/** Returns this version's only value of this name. */
export function share<T>(name: string, make: () => T): T {
  return shareWithAllVersions(`${name}@${VERSION}`, make);
}
