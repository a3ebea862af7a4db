/** Chooses the branches that commit last, so that their locks protect the data in the other databases. */
import { type Dialect, locksRows, mayWrite, readsRows, writesRows } from './sql';

/** Every text for which `locksRows()` holds has one of these words. */
const MAY_LOCK = /\bfor\b|lock/i;

export class CommitOrder {
  /** The program has marked a branch itself. */
  isChosen = false;
  /** The resources that may have written. */
  readonly #writers = new Set<string>();
  /** The resources that hold the locks of written rows, and do not guard yet. */
  readonly #holders = new Set<string>();
  /** The resources that have locked explicitly, or written before another one read. The one that began first comes first. */
  readonly #guards = new Set<string>();

  noteStatement(resource: string, sql: string, dialect: Dialect): void {
    if (!this.#writers.has(resource) && mayWrite(sql, dialect)) this.#writers.add(resource);
    if (!this.#guards.has(resource)) {
      if (MAY_LOCK.test(sql) && locksRows(sql, dialect)) this.#addGuard(resource);
      else if (this.#writers.has(resource) && !this.#holders.has(resource) && writesRows(sql, dialect)) this.#holders.add(resource);
    }
    const hasOthers = this.#holders.size > Number(this.#holders.has(resource));
    if (!hasOthers || !readsRows(sql, dialect)) return;
    for (const holder of this.#holders) if (holder !== resource) this.#addGuard(holder);
  }

  /** Notes a remote statement. Its dialect is unknown, and the text of a named one too. A single word is a command of Redis. */
  noteRemote(resource: string, text: string): void {
    if (/^[\w.]+$/.test(text)) return;
    for (const dialect of ['postgresql', 'mysql'] as const) this.noteStatement(resource, text, dialect);
  }

  #addGuard(resource: string): void {
    this.#holders.delete(resource);
    this.#guards.add(resource);
  }

  /** Returns the resources to mark. If all writers guard, one must still commit first, and that is the latest guard. */
  chooseLast(): string[] {
    if (this.isChosen) return [];
    const last = [...this.#guards].filter(resource => this.#writers.has(resource));
    return last.length === this.#writers.size ? last.slice(0, -1) : last;
  }
}
