/**
 * Turns the transactions of a branch's borrowers into savepoints.
 *
 * Each borrower believes that it has a session of its own, but all share one stack of savepoints and one set of row locks.
 * This follows whose statements each savepoint covers, and forbids the commit if the sharing could lose a write.
 *
 * A statement that would pass another borrower's locks waits for that borrower's end. The holder may itself be waiting for it,
 * so an idle holder loses its turn. Its later writes are then refused if they may depend on the locks.
 */
import { UsageError } from '../errors';
import { type Gate, HOW_TO_KEEP_LOCKS, HOW_TO_SEPARATE } from './gate';
import { checkModes, READ_ISOLATION } from './isolation';
import type { Session } from './savepoints';
import { changesRows, findControls, isRead, locksRows, mayHideLocks, readShape, type Request, returnsRows } from './sql';

/** One call of a driver's `query()` or `execute()`. */
export interface Query {
  readonly what: string;
  readonly sql: string;
  /** PostgreSQL: the values of the parameters. */
  readonly values?: unknown;
  /** A pool's hook has sent it. */
  readonly isFromHook?: boolean;
  /** Hands the call to the driver, or sends `replacement` in its place. */
  readonly send: (replacement?: string) => Promise<unknown>;
}

/** The shared connection. */
export interface Wire {
  /** Sends the query through the gate. */
  screen(query: Query): Promise<unknown>;
  /** The same for a statement of our own. It returns the first row. */
  send(what: string, sql: string): Promise<(string | null)[]>;
  readIsolation(): Promise<string>;
  readonly isReadOnly: boolean;
}

/** The holder of one connection. */
export interface Borrower {
  /** It has sent a BEGIN, even a refused one, so its ROLLBACK must be accepted. An ORM sends that in either case. */
  hasTriedToBegin?: boolean;
  isReleased?: boolean;
  /** It has closed its connection, and not only released it. */
  isClosed?: boolean;
  /** Its latest mark of each name. */
  marks?: Map<string | undefined, Mark>;
  /** Its oldest mark. The later ones cover a part of the same work, so only this one follows the row locks. */
  first?: Mark;
}

export interface Mark {
  readonly owner: Borrower;
  /** The borrower's name for it. Its transaction has none. */
  readonly name: string | undefined;
  /** The server's name for it. */
  readonly savepoint: string;
  readonly openedAt: number;
  /** The owner's earlier mark of the same name. */
  readonly shadowed?: Mark;
  /**
   * taken: the owner has changed rows, which locks them.
   * held: it has locked rows in order to read them, or has read after a change.
   * passed: then another borrower has locked or changed rows.
   */
  rowLocks?: 'taken' | 'held' | 'passed';
  /** The shape of the statement that has made it a holder: its rows are 'held', or its SQL may hide locks. */
  lockedBy?: string;
  /** Another borrower's transaction has asked for locks since then. */
  hasRival?: boolean;
  /** The owner has sent more than plain reads. */
  hasWork?: boolean;
  /** The gate's `outsideWork` at its start. */
  readonly outsideWork: number;
}

/**
 * The statement to send in place of a dropped one. In PostgreSQL it fails after a failed statement, as RELEASE would, and takes no
 * snapshot.
 */
const NO_OPERATION = { postgresql: READ_ISOLATION.postgresql, mysql: 'DO 0' };

export class Sharing {
  /** Orders the calls of borrowers, their statements, and the answers to their BEGINs. */
  clock = 0;
  /** The oldest comes first. */
  readonly #marks: Mark[] = [];
  /** The marks without a name. */
  readonly #transactions: Mark[] = [];
  /** The marks with `lockedBy`. */
  readonly #holders = new Set<Mark>();
  /** The `lockedBy` of holders that have lost their turn. Nobody waits for these again, so that a loop stalls only once. */
  readonly #stalled = new Set<string | undefined>();
  /** Who has written or locked last, when, and when somebody else has. A rollback frees the locks too. */
  #lastWork?: { owner: Borrower; at: number; othersAt: number };

  constructor(readonly gate: Gate, readonly session: Session, readonly wire: Wire) {}

  /** The borrowers' latest transaction that is still open. */
  get innermost(): Mark | undefined {
    return this.#transactions.at(-1);
  }

  /** Whether the statement would pass the locks of a borrower that still has its turn. */
  mustWait(owner: Borrower, sql: string): boolean {
    const { dialect } = this.session;
    return [...this.#holders].some(mark => mark.owner !== owner && !this.#stalled.has(mark.lockedBy)) &&
      (locksRows(sql, dialect) || mayHideLocks(sql, dialect) || (!isRead(sql) && changesRows(sql, dialect)));
  }

  /** Notes that `owner` has waited too long for idle holders. */
  noteStall(owner: Borrower): void {
    for (const mark of this.#holders) if (mark.owner !== owner) this.#stalled.add(mark.lockedBy);
  }

  /** After a wait, moves a transaction that has done nothing yet past the others' work, so that it can roll back alone. */
  async renew(owner: Borrower, what: string): Promise<void> {
    const mark = owner.marks?.get(undefined);
    if (!mark || mark.hasWork || owner.marks!.size > 1 || mark.outsideWork !== this.gate.outsideWork) return;
    for (const other of this.#popTo(mark)) this.#push(other);
    this.gate.history.noteSender(owner);
    await this.#open(owner, undefined, sql => this.wire.send(what, sql)).catch((error: unknown) => {
      this.gate.ban("an ORM's transaction has lost its savepoint", error);
      throw error;
    });
  }

  /** Runs a statement as it is. */
  pass(owner: Borrower, query: Query): Promise<unknown> {
    if (this.#marks.length > 0) this.#noteWork(owner, query);
    this.gate.history.noteSender(owner);
    return this.wire.screen(query);
  }

  #noteWork(owner: Borrower, { what, sql }: Query): void {
    const { dialect } = this.session, writes = !isRead(sql), locks = locksRows(sql, dialect), changes = writes && changesRows(sql, dialect);
    const own = owner.first;
    if (own?.rowLocks === 'passed' && writes) this.gate.refuse(what, HOW_TO_KEEP_LOCKS);
    if (writes || locks) this.#lastWork = { owner, at: ++this.clock, othersAt: this.#findOthersWork(owner) };
    const mayLock = locks || (writes && mayHideLocks(sql, dialect));
    for (const mark of mayLock || changes ? this.#holders : []) {
      if (mark === own) continue;
      mark.hasRival ||= !!own && mayLock;
      if (mark.hasRival || (mark.rowLocks === 'held' && (locks || changes))) mark.rowLocks = 'passed';
      if (mark.hasRival) this.gate.passedLocks.set(mark, this.session);
    }
    if (!own || own.rowLocks === 'passed') return;
    own.hasWork ||= writes || locks;
    if (changes) own.rowLocks ??= 'taken';
    if (locks || (own.rowLocks === 'taken' && (!writes || returnsRows(sql, dialect)))) own.rowLocks = 'held';
    if (!mayLock && own.rowLocks !== 'held') return;
    own.lockedBy ??= readShape(sql, dialect);
    this.#holders.add(own);
  }

  /** Returns when anybody but `owner` has written or locked last. */
  #findOthersWork(owner: Borrower): number {
    const last = this.#lastWork;
    return !last ? 0 : last.owner === owner ? last.othersAt : last.at;
  }

  /** Runs a borrower's statement, which makes `request`. The previous one must have been answered. */
  run(owner: Borrower, query: Query, request: Request | undefined): Promise<unknown> {
    if (request) return this.#translate(owner, query, request);
    if (findControls(query.sql, this.session.dialect).some(control => 'savepoint' in control)) {
      throw new UsageError(`${query.what}: an attached pool takes a savepoint's statement only by itself. Send one at a time`);
    }
    return this.pass(owner, query);
  }

  async #translate(owner: Borrower, query: Query, request: Request): Promise<unknown> {
    const send = (sql = NO_OPERATION[this.session.dialect]) => {
      this.gate.checkOpen(query.what);
      this.gate.history.noteSender(owner);
      return this.wire.screen({ what: query.what, sql, send: () => query.send(sql) });
    };
    if ('modes' in request) {
      owner.hasTriedToBegin = true;
      await checkModes(request.modes, this.wire.isReadOnly, () => this.wire.readIsolation());
      if (request.kind === 'set') return send();
      if (owner.marks?.has(undefined)) throw new UsageError('BEGIN: the connection has begun a transaction already. Use SAVEPOINT');
      return this.#open(owner, undefined, send);
    }
    if (request.kind === 'save') return this.#open(owner, request.savepoint, send);
    const mark = owner.marks?.get(request.savepoint);
    if (mark) return request.kind === 'undo' ? this.#undo(mark, send) : this.#release(mark, send);
    if (request.savepoint === undefined && (owner.hasTriedToBegin || query.isFromHook)) return send();
    if (request.savepoint === undefined) return this.pass(owner, query); // The gate refuses it.
    return this.gate.refuse(query.what, `this connection has no savepoint ${request.savepoint}. Use the connection that has set it`);
  }

  async #open(owner: Borrower, name: string | undefined, send: (sql: string) => Promise<unknown>): Promise<unknown> {
    const { outsideWork } = this.gate, savepoint = `assent_${++this.clock}`, result = await send(`SAVEPOINT ${savepoint}`);
    if (name !== undefined) this.gate.noteRenaming(this.session);
    this.#push({ owner, name, savepoint, openedAt: ++this.clock, outsideWork, shadowed: owner.marks?.get(name) });
    return result;
  }

  #push(mark: Mark): void {
    this.#marks.push(mark);
    (mark.owner.marks ??= new Map()).set(mark.name, mark);
    mark.owner.first ??= mark;
    if (mark.name === undefined) this.#transactions.push(mark);
    if (mark.lockedBy !== undefined) this.#holders.add(mark);
    if (mark.hasRival) this.gate.passedLocks.set(mark, this.session);
  }

  /** Removes the mark and the later ones. Returns those of other borrowers, the oldest first. */
  #popTo(target: Mark): Mark[] {
    const popped = this.#marks.splice(this.#marks.lastIndexOf(target));
    for (const mark of popped.toReversed()) {
      const { owner, name, shadowed } = mark;
      if (shadowed) owner.marks!.set(name, shadowed);
      else owner.marks!.delete(name);
      if (owner.first === mark) owner.first = undefined;
      if (name === undefined) this.#transactions.pop();
      this.#holders.delete(mark);
      this.gate.passedLocks.delete(mark);
    }
    return popped.filter(({ owner }) => owner !== target.owner);
  }

  /**
   * Releases the mark. If other borrowers have later savepoints, it leaves its own on the server, because RELEASE would drop theirs
   * too.
   */
  async #release(mark: Mark, send: (sql?: string) => Promise<unknown>): Promise<unknown> {
    const hasOthers = this.#marks.slice(this.#marks.lastIndexOf(mark)).some(({ owner }) => owner !== mark.owner);
    const result = await send(hasOthers ? undefined : `RELEASE SAVEPOINT ${mark.savepoint}`);
    for (const other of this.#popTo(mark)) this.#push(other);
    return result;
  }

  async #undo(mark: Mark, send: (sql?: string) => Promise<unknown>): Promise<unknown> {
    const isShared = this.#popTo(mark).length > 0 || this.#findOthersWork(mark.owner) > mark.openedAt;
    if (mark.name !== undefined) this.#push(mark);
    try {
      const result = await send(`ROLLBACK TO SAVEPOINT ${mark.savepoint}`);
      // Release it too, or PostgreSQL would nest each further savepoint inside this one.
      if (mark.name === undefined) await send(`RELEASE SAVEPOINT ${mark.savepoint}`);
      return result;
    } catch (error) {
      this.gate.forbidCommit("an ORM's rollback has failed", error);
      throw error;
    } finally {
      if (isShared) this.gate.ban(`an ORM's rollback has also undone work that ran beside its transaction. ${HOW_TO_SEPARATE}`);
    }
  }
}
