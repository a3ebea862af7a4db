/**
 * Follows the program's savepoints, because a return to one on a connection cannot undo the remote writes since then.
 * It does drop the hooks since then.
 */
import type { Hook } from '../core/hooks';
import type { Link } from '../core/link';
import { type Control, findControls, isRead, mayBeSeveral } from './sql';

interface Savepoint {
  readonly name: string;
  /** The number of remote writes before it. */
  readonly position: number;
  readonly outer?: Savepoint;
  /** The number of hooks, and of changes of the sender, when the server had set it. */
  hookCount: number;
  turns: number;
}

interface RemoteWrite {
  readonly resource?: string;
  /** stranded: a connection has returned to an earlier savepoint, but the write would still commit. */
  state: 'kept' | 'stranded' | 'undone';
}

export class History {
  readonly hooks: Hook[] = [];
  /** A rollback has dropped a hook that may come from other work beside the savepoint. */
  hasDoubtfulHook = false;
  #sender?: object;
  #turns = 0;
  readonly #writes: RemoteWrite[] = [];
  /** The latest savepoint of each connection and each remote resource. */
  readonly #latest = new Map<Link | string, Savepoint | undefined>();

  get hasStrandedWrite(): boolean {
    return this.#writes.some(({ state }) => state === 'stranded');
  }

  /** Notes whose statement a connection sends. */
  noteSender(sender: object): void {
    if (sender !== this.#sender) this.#turns++;
    this.#sender = sender;
  }

  /** Notes remote work that no savepoint is known to cover. */
  noteLastingWrite(): void {
    this.#writes.push({ state: 'kept' });
  }

  /** Runs a connection's query. An unknown savepoint counts as older than all remote writes. */
  followQuery(link: Link, sql: string, controls: Control[], run: () => Promise<unknown>): Promise<unknown> {
    const before = this.#latest.get(link);
    for (const control of controls) {
      const named = this.#apply(link, control, this.#writes.length);
      if (control.kind !== 'undo') continue;
      for (const write of this.#writes.slice(named?.position ?? 0)) if (write.state === 'kept') write.state = 'stranded';
    }
    const latest = this.#latest.get(link);
    return run().then(result => {
      // Other code has run while the statement was on its way.
      if (latest && controls.at(-1)?.kind === 'save') latest.hookCount = this.hooks.length;
      return result;
    }, (error: unknown) => {
      if (!mayBeSeveral(sql)) this.#latest.set(link, before); // Of several statements, the first may have worked.
      throw error;
    });
  }

  /** Runs a remote statement. Its dialect is unknown, but MySQL's rules also read PostgreSQL's savepoints. */
  followRemote<T>(resource: string, text: string, run: () => Promise<T>): Promise<T> {
    const controls = findControls(text, 'mysql');
    if (controls.length === 0) {
      if (!isRead(text)) this.#writes.push({ resource, state: 'kept' });
      return run();
    }
    if (mayBeSeveral(text)) this.noteLastingWrite();
    const position = this.#writes.length; // Later writes may queue up before the answer comes.
    return run().then(result => {
      for (const control of controls) {
        const named = this.#apply(resource, control, position);
        if (!named || control.kind !== 'undo') continue;
        for (const write of this.#writes.slice(named.position, position)) if (write.resource === resource) write.state = 'undone';
      }
      return result;
    });
  }

  /** Updates the owner's savepoints. Returns the one that a RELEASE or ROLLBACK TO names. */
  #apply(owner: Link | string, control: Control, position: number): Savepoint | undefined {
    if (!('savepoint' in control)) return undefined;
    let named = this.#latest.get(owner);
    if (control.kind === 'save') {
      this.#latest.set(owner, { name: control.savepoint, position, outer: named, hookCount: this.hooks.length, turns: this.#turns });
      return undefined;
    }
    while (named && named.name !== control.savepoint) named = named.outer;
    if (named && control.kind === 'undo' && this.hooks.splice(named.hookCount).length > 0) this.hasDoubtfulHook ||= named.turns !== this.#turns;
    if (named) this.#latest.set(owner, control.kind === 'undo' ? named : named.outer);
    return named;
  }
}
