/** Chooses the branches that commit last, so that their locks protect the data in the other databases. */
import { type Dialect, locksRows, mayWrite, readsRows, writesRows } from './sql';

export class CommitOrder {
  /** The program has marked a branch itself. */
  isChosen = false;
  /** A service, a caller, or an agent's named statement may have written. */
  hasUnseenWriter = false;
  /** The resources that may have written. */
  readonly #writers = new Set<string>();
  /** The resources that hold the locks of written rows, and do not guard yet. */
  readonly #holders = new Set<string>();
  /** The resources that have locked explicitly, or written before another one read. The one that began first comes first. */
  readonly #guards = new Set<string>();

  noteStatement(resource: string, sql: string, dialect: Dialect): void {
    if (!this.#writers.has(resource) && mayWrite(sql, dialect)) this.#writers.add(resource);
    if (!this.#guards.has(resource)) {
      if (locksRows(sql, dialect)) this.#addGuard(resource);
      else if (this.#writers.has(resource) && !this.#holders.has(resource) && writesRows(sql, dialect)) this.#holders.add(resource);
    }
    const hasOthers = this.#holders.size > Number(this.#holders.has(resource));
    if (!hasOthers || !readsRows(sql, dialect)) return;
    for (const holder of this.#holders) if (holder !== resource) this.#addGuard(holder);
  }

  /** Notes a remote statement, whose dialect is unknown. A word in capitals is a command of Redis, which commits last anyway. */
  noteRemote(resource: string, text: string): void {
    if (!/\s/.test(text)) this.hasUnseenWriter ||= !/^[A-Z]+$/.test(text);
    else for (const dialect of ['postgresql', 'mysql'] as const) this.noteStatement(resource, text, dialect);
  }

  #addGuard(resource: string): void {
    this.#holders.delete(resource);
    this.#guards.add(resource);
  }

  /** Returns the resources to mark. If several databases write and all guard, one must still commit first, and that is the latest guard. */
  chooseLast(): string[] {
    if (this.isChosen || this.#writers.size + Number(this.hasUnseenWriter) < 2) return [];
    const last = [...this.#guards].filter(resource => this.#writers.has(resource));
    return last.length < Math.max(this.#writers.size, 2) ? last : last.slice(0, -1);
  }
}
