/**
 * Installs every patch of another library, and reads its private names. It throws if a patch may not work, because writes would then
 * commit alone. No release is refused for being new.
 */
import { readFileSync } from 'node:fs';
import { UsageError } from '../errors';
import { LIBRARIES } from '../rules/facts';

type Method = (...args: never[]) => unknown;
type MethodName<T> = { [K in keyof T]-?: NonNullable<T[K]> extends Method ? K : never }[keyof T] & string;

/** Compares as many numbers as `limit` has, so that 7.10.1 equals 7.10. */
function compare(version: string, limit: string): number {
  const numbers = version.split('.').map(part => parseInt(part, 10));
  return limit.split('.').reduce((order, part, i) => order || (numbers[i] ?? 0) - Number(part), 0);
}

/** Returns the version of a loaded package, or `undefined` in a bundle or if the process has loaded several versions. */
function findLoadedVersion(name: string): string | undefined {
  try {
    const folder = `/node_modules/${name}/`, files = Object.keys(require.cache).map(file => file.replaceAll('\\', '/'));
    const roots = new Set(files.filter(file => file.includes(folder)).map(file => file.slice(0, file.lastIndexOf(folder) + folder.length)));
    const versions = new Set([...roots].map(root => (JSON.parse(readFileSync(`${root}package.json`, 'utf8')) as { version: string }).version));
    return versions.size === 1 ? [...versions][0] : undefined;
  } catch {
    return undefined;
  }
}

export class Patches {
  readonly #title: string;
  readonly #name?: keyof typeof LIBRARIES;
  readonly #reported?: string;

  /** Refuses a release that is known to be wrong. Pass `version` if the library reports it. Node itself has no `name`. */
  constructor(title: string, name?: keyof typeof LIBRARIES, version?: unknown) {
    this.#title = title;
    this.#name = name;
    this.#reported = typeof version === 'string' ? version : undefined;
    const [, , brokenBelow, reason] = name ? LIBRARIES[name] : [];
    if (brokenBelow && compare(this.#version ?? brokenBelow, brokenBelow) < 0) this.fail(`cannot take part, because ${reason}`);
  }

  get #version(): string | undefined {
    return this.#reported ?? (this.#name ? findLoadedVersion(this.#name) : process.versions.node);
  }

  get #isTested(): boolean {
    const version = this.#version, range = this.#name && LIBRARIES[this.#name];
    return !!version && !!range && compare(version, range[0]) >= 0 && compare(version, range[1]) <= 0;
  }

  fail(problem: string): never {
    const range = this.#name ? `: ${this.#name} ${[...new Set(LIBRARIES[this.#name].slice(0, 2))].join(' to ')}` : '';
    throw new UsageError(`this release of ${this.#title} (${this.#version ?? 'version unknown'}) ${problem}. Install a tested one${range}`);
  }

  #failToFind(name: string): never {
    this.fail(`lacks ${name}, one of the public and private names that Assent relies on`);
  }

  /** Returns a property that must exist. */
  read<T extends object, K extends keyof T & string>(owner: T | undefined, name: K): NonNullable<T[K]> {
    return owner?.[name] ?? this.#failToFind(name);
  }

  /** Returns a method that must exist. */
  findMethod<T extends object, K extends MethodName<T>>(owner: T | undefined, name: K): NonNullable<T[K]> {
    const method = owner?.[name];
    return typeof method === 'function' ? method : this.#failToFind(`${name}()`);
  }

  /** The same, bound to its owner. */
  bind<T extends object, K extends MethodName<T>>(owner: T | undefined, name: K): NonNullable<T[K]> {
    return (this.findMethod(owner, name) as Method).bind(owner) as NonNullable<T[K]>;
  }

  /** Replaces a method that must exist. */
  replace<T extends object, K extends MethodName<T>>(owner: T, name: K, method: NonNullable<T[K]>): void {
    this.findMethod(owner, name);
    if (!Reflect.set(owner, name, method) || owner[name] !== method) this.fail(`does not let Assent replace ${name}()`);
  }

  /** Replaces a property that must exist, even one with a getter. */
  redefine<T extends object>(owner: T, name: keyof T & string, get: () => unknown): void {
    if (!(name in owner)) this.#failToFind(name);
    if (!Reflect.defineProperty(owner, name, { get, configurable: true })) this.fail(`does not let Assent replace ${name}`);
  }

  /** Refuses an untested release unless `attempt` shows that it reaches `name` as the tested ones do. */
  probe(name: string, attempt: () => boolean): void {
    try {
      if (attempt()) return;
    } catch {
      // The probe's stand-ins do not fit this release.
    }
    if (!this.#isTested) this.checkFired(name, false);
  }

  /** Refuses the release if the patch of `name` has not run by its first use. */
  checkFired(name: string, hasFired: boolean): void {
    if (!hasFired) this.fail(`bypasses ${name}, which Assent relies on`);
  }
}

export const nodePatches = new Patches('Node');
