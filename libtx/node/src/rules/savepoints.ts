/**
 * Follows the program's savepoints, because a return to one on a connection cannot undo the remote writes since then.
 * It does drop the hooks since then. Each event takes constant amortized time.
 */
import { type Control, type Dialect, findControls, isRead, mayBeSeveral } from './sql';

export type Hook = () => unknown;

/** One connection of the transaction. */
export interface Session {
  readonly dialect: Dialect;
  /** A broken connection gets no more statements, and is closed instead of returned to its pool. */
  isBroken: boolean;
  /** An unfit connection serves its transaction to the end. Then it is closed, because it would harm its next user. */
  isUnfit: boolean;
  /** MariaDB and MySQL: the driver has shown changed rows since the branch's start, or its last return to a savepoint. */
  hasWritten: boolean;
  /** PostgreSQL, with the client for tests: the branch has a NOTIFY or LISTEN that no savepoint has undone. */
  hasNotified: boolean;
}

/** The agent's report on a remote statement. */
export type Wrote = 'unknown' | 'nothing' | 'something';

/** `at` is a time on the history's clock. */
interface Event {
  readonly at: number;
}

/** A statement with savepoints, as it was sent. */
export interface Step extends Event {
  /** The number of changes of the sender before it. */
  readonly turns: number;
}

/** The work that a return would cover. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

interface Savepoint extends Step {
  readonly name: string;
  /** Other code has run while the statement was on its way, and its hooks are older than the savepoint. */
  readonly answeredAt: number;
  readonly hadNotified?: boolean;
}

interface RemoteWrite extends Event {
  /** stranded: a connection has returned to an earlier savepoint, but the write would still commit. */
  state: 'kept' | 'stranded' | 'undone';
}

/** Removes the span's events from a list that is in the clock's order, and returns them. */
function takeEvents<E extends Event>(events: E[], { from, to }: Span): E[] {
  let end = events.length;
  while (end > 0 && events[end - 1].at >= to) end--;
  let start = end;
  while (start > 0 && events[start - 1].at > from) start--;
  return events.splice(start, end - start);
}

/** The savepoints of one connection or remote resource. */
class Stack {
  /** The number of its statements with savepoints that await their answers. */
  unanswered = 0;
  /** The first text that may have set a savepoint which is not in this stack. */
  hiddenAt = Infinity;
  /** MariaDB and MySQL: the first failed statement that no return to a savepoint has undone. */
  failure?: Event & { readonly error: unknown };
  readonly #savepoints: Savepoint[] = [];
  readonly #indexes = new Map<string, number[]>();

  /** The time of its oldest savepoint, or an earlier one. It is infinite if there is none. */
  get oldestAt(): number {
    return this.unanswered > 0 ? 0 : Math.min(this.hiddenAt, this.#savepoints[0]?.at ?? Infinity);
  }

  find(name: string): Savepoint | undefined {
    return this.#savepoints[this.#indexes.get(name)?.at(-1) ?? this.#savepoints.length];
  }

  push(savepoint: Savepoint): void {
    const indexes = this.#indexes.get(savepoint.name) ?? [];
    this.#indexes.set(savepoint.name, indexes);
    indexes.push(this.#savepoints.push(savepoint) - 1);
  }

  /** Drops the savepoints after `named`. RELEASE drops that one too. */
  unwind(named: Savepoint, kind: 'release' | 'undo'): void {
    for (let top; top !== named; ) {
      top = this.#savepoints.pop()!;
      const indexes = this.#indexes.get(top.name)!;
      indexes.pop();
      if (indexes.length === 0) this.#indexes.delete(top.name);
    }
    if (kind === 'undo') this.push(named);
  }
}

export class History {
  /** The number of hooks, including the dropped ones. */
  hookCount = 0;
  /** A rollback has dropped a hook that may come from other work beside the savepoint. */
  hasDoubtfulHook = false;
  /** They run if the whole transaction is known to be rolled back. */
  readonly rollbackHooks: Hook[] = [];
  #clock = 0;
  #sender?: object;
  #turns = 0;
  #strandedCount = 0;
  readonly #hooks: (Event & { hook: Hook })[] = [];
  /** The writes that no connection has returned past. */
  readonly #writes: RemoteWrite[] = [];
  readonly #sessions = new Map<Session, Stack>();
  readonly #remotes = new Map<string, { stack: Stack; writes: RemoteWrite[] }>();

  get hooks(): Hook[] {
    return this.#hooks.map(({ hook }) => hook);
  }

  get hasStrandedWrite(): boolean {
    return this.#strandedCount > 0;
  }

  /** Whether a connection has, or may have, a savepoint. */
  get hasSavepoint(): boolean {
    return [...this.#sessions.values()].some(({ oldestAt }) => oldestAt < Infinity);
  }

  /** The errors of MariaDB's and MySQL's connections that no return to a savepoint has undone. */
  get failures(): [Session, unknown][] {
    return [...this.#sessions].filter(([, { failure }]) => failure).map(([session, { failure }]) => [session, failure!.error]);
  }

  noteFailure(session: Session, error: unknown): void {
    this.#findStack(session).failure ??= { at: ++this.#clock, error };
  }

  #findStack(session: Session): Stack {
    const stack = this.#sessions.get(session) ?? new Stack();
    this.#sessions.set(session, stack);
    return stack;
  }

  hasSavepointOn(session: Session): boolean {
    return (this.#sessions.get(session)?.oldestAt ?? Infinity) < Infinity;
  }

  addHook(hook: Hook): void {
    this.hookCount++;
    this.#hooks.push({ at: ++this.#clock, hook });
  }

  /** Notes whose statement a connection sends. */
  noteSender(sender: object): void {
    if (sender !== this.#sender) this.#turns++;
    this.#sender = sender;
  }

  /** Notes remote work that no savepoint is known to cover. */
  noteLastingWrite(): RemoteWrite {
    const write: RemoteWrite = { at: ++this.#clock, state: 'kept' };
    this.#writes.push(write);
    return write;
  }

  /** Returns what a return to the connection's oldest savepoint would cover now, if that has a remote write or a hook. */
  findExposed(session: Session): Span | undefined {
    const from = this.#sessions.get(session)?.oldestAt ?? Infinity;
    while (this.#writes.at(-1)?.state === 'undone') this.#writes.pop();
    const latestAt = Math.max(this.#writes.at(-1)?.at ?? 0, this.#hooks.at(-1)?.at ?? 0);
    return latestAt > from ? { from, to: ++this.#clock } : undefined;
  }

  /** Notes a return to an unknown savepoint of the span. Its writes count as stranded, and its hooks as doubtful. */
  noteHiddenReturn(span: Span): void {
    this.#strand(span);
    if (takeEvents(this.#hooks, span).length > 0) this.hasDoubtfulHook = true;
  }

  /** Notes that a connection sends a statement with savepoints. `noteAnswer()` must follow. */
  noteSent(session: Session): Step {
    this.#findStack(session).unanswered++;
    return { at: ++this.#clock, turns: this.#turns };
  }

  /** Applies an answered statement's savepoint commands. An unknown savepoint counts as older than all remote writes. */
  noteAnswer(session: Session, step: Step, sql: string, controls: Control[], hasFailed: boolean): void {
    const stack = this.#sessions.get(session)!, isSeveral = mayBeSeveral(sql);
    const mayHaveWorked = !hasFailed || isSeveral; // Of several statements, the first may have worked.
    stack.unanswered--;
    for (const control of controls) {
      if (control.kind === 'hide') stack.hiddenAt = Math.min(stack.hiddenAt, step.at);
      if (!('savepoint' in control)) continue;
      const { kind, savepoint: name } = control, named = stack.find(name);
      if (kind === 'undo') this.#noteReturn(named, step);
      if (kind === 'undo' && named && !isSeveral) session.hasNotified = named.hadNotified!;
      if (kind === 'undo' && named && !hasFailed && named.answeredAt < (stack.failure?.at ?? 0)) stack.failure = undefined;
      if (!mayHaveWorked) continue;
      // After a failure keep the older savepoint, for which the name may still stand.
      if (kind === 'save') stack.push(hasFailed && named ? { ...named } : { ...step, name, answeredAt: ++this.#clock, hadNotified: session.hasNotified });
      else if (named) stack.unwind(named, kind);
    }
  }

  #noteReturn(named: Savepoint | undefined, step: Step): void {
    this.#strand({ from: named?.at ?? 0, to: step.at });
    if (named && takeEvents(this.#hooks, { from: named.answeredAt, to: step.at }).length > 0) this.hasDoubtfulHook ||= named.turns !== step.turns;
  }

  #strand(span: Span): void {
    for (const write of takeEvents(this.#writes, span)) if (write.state === 'kept') this.#setState(write, 'stranded');
  }

  #setState(write: RemoteWrite, state: RemoteWrite['state']): void {
    this.#strandedCount += Number(state === 'stranded') - Number(write.state === 'stranded');
    write.state = state;
  }

  /**
   * Notes a remote statement, and returns the function for its answer. That gets no report after a failure.
   * The resource's dialect is unknown, but MySQL's rules also read PostgreSQL's savepoints.
   */
  noteRemote(resource: string, text: string): (wrote?: Wrote) => void {
    const remote = this.#remotes.get(resource) ?? { stack: new Stack(), writes: [] };
    this.#remotes.set(resource, remote);
    const [control] = mayBeSeveral(text) ? [] : findControls(text, 'mysql');
    if (control && 'savepoint' in control) {
      const at = ++this.#clock, { kind, savepoint: name } = control;
      return wrote => {
        const named = remote.stack.find(name);
        if (wrote && kind === 'save') return remote.stack.push({ name, at, answeredAt: at, turns: 0 });
        if (!wrote || kind === 'save' || !named) return;
        remote.stack.unwind(named, kind);
        if (kind === 'undo') for (const write of takeEvents(remote.writes, { from: named.at, to: at })) this.#setState(write, 'undone');
      };
    }
    const write = this.noteLastingWrite();
    remote.writes.push(write);
    return (wrote = 'unknown') => {
      if (/\bsavepoint\s/i.test(text)) remote.stack = new Stack(); // Forget its savepoints, because the text may have moved one.
      if (wrote === 'nothing' || (wrote === 'unknown' && isRead(text))) this.#setState(write, 'undone');
    };
  }
}
