/**
 * Turns the transactions of a branch's borrowers into savepoints.
 *
 * Each borrower believes that it has a session of its own, but all share one stack of savepoints and one set of row locks.
 * This follows whose statements each savepoint covers, and forbids the commit if the sharing could lose a write.
 */
import type { Statement } from '../core/connection';
import { UsageError } from '../errors';
import type { Guard } from '../core/guard';
import { checkModes, type Isolation, READ_ISOLATION } from './isolation';
import type { Link } from '../core/link';
import { changesRows, findControls, isRead, locksRows, type Request, returnsRows } from './sql';

/** The holder of one connection. */
export interface Borrower {
  /** After a BEGIN that was refused, an ORM still sends its ROLLBACK. */
  hasTriedToBegin?: boolean;
}

export interface Mark {
  readonly owner: Borrower;
  /** The borrower's name for it. Its transaction has none. */
  readonly name: string | undefined;
  /** The server's name for it. */
  readonly savepoint: string;
  readonly openedAt: number;
  coversOthers?: boolean;
  /**
   * taken: the owner has changed rows, which locks them.
   * held: it has locked rows in order to read them, or has read after a change.
   * passed: then another borrower has locked or changed rows.
   */
  rowLocks?: 'taken' | 'held' | 'passed';
}

/** In PostgreSQL it fails after a failed statement, as RELEASE would. It takes no snapshot. */
const NO_OPERATION = { postgresql: READ_ISOLATION.postgresql, mysql: 'DO 0' };

const HOW_TO_SEPARATE = "Inside an ORM's transaction use only its own handle, and await it before other work on that database";

export class Nesting {
  /** Orders the calls of borrowers, and the answers to their BEGINs. */
  clock = 0;
  /** The oldest comes first. */
  readonly #marks: Mark[] = [];

  constructor(readonly guard: Guard, readonly link: Link, readonly isolation: Isolation | undefined) {}

  /** The borrowers' latest transaction that is still open. */
  get innermost(): Mark | undefined {
    return this.#marks[this.#findLast(({ name }) => name === undefined)];
  }

  #findLast(matches: (mark: Mark) => boolean): number {
    let index = this.#marks.length - 1;
    while (index >= 0 && !matches(this.#marks[index])) index--;
    return index;
  }

  #find(owner: Borrower, name: string | undefined): number {
    return this.#findLast(mark => mark.owner === owner && mark.name === name);
  }

  /** Runs a statement as it is. */
  pass(owner: Borrower, { what, sql, send }: Statement): Promise<unknown> {
    if (this.#marks.length > 0) this.#noteWork(owner, what, sql);
    this.guard.history.noteSender(owner);
    return this.guard.screen(what, this.link, sql, send);
  }

  #noteWork(owner: Borrower, what: string, sql: string): void {
    const { dialect } = this.link, writes = !isRead(sql), locks = locksRows(sql, dialect), changes = writes && changesRows(sql, dialect);
    for (const mark of this.#marks) {
      if (mark.owner !== owner) {
        mark.coversOthers ||= writes || locks; // A rollback frees the locks too.
        if (mark.rowLocks === 'held' && (locks || changes)) mark.rowLocks = 'passed';
      } else if (mark.rowLocks === 'passed' && writes) {
        this.guard.refuse(what, `other work has shared the connection of an ORM's transaction, and passed its row locks. ${HOW_TO_SEPARATE}`);
      } else if (mark.rowLocks !== 'passed') {
        if (changes) mark.rowLocks ??= 'taken';
        if (locks || (mark.rowLocks === 'taken' && (!writes || returnsRows(sql, dialect)))) mark.rowLocks = 'held';
      }
    }
  }

  /** Runs a borrower's statement, which makes `request`. The previous one must have been answered. */
  run(owner: Borrower, statement: Statement, request: Request | undefined): Promise<unknown> {
    if (request) return this.#translate(owner, statement, request);
    if (findControls(statement.sql, this.link.dialect).some(control => 'savepoint' in control)) {
      throw new UsageError(`${statement.what}: an attached pool takes a savepoint's statement only by itself. Send one at a time`);
    }
    return this.pass(owner, statement);
  }

  async #translate(owner: Borrower, statement: Statement, request: Request): Promise<unknown> {
    const send = (sql = NO_OPERATION[this.link.dialect]) => {
      this.guard.checkOpen(statement.what);
      this.guard.history.noteSender(owner);
      return this.guard.screen(statement.what, this.link, sql, () => statement.send(sql));
    };
    if ('modes' in request) {
      owner.hasTriedToBegin = true;
      await checkModes(request.modes, async () => this.isolation ?? (await this.link.readRow(READ_ISOLATION[this.link.dialect])).at(-1)!);
      if (request.kind === 'set') return send();
      if (this.#find(owner, undefined) >= 0) throw new UsageError('BEGIN: the connection has begun a transaction already. Use SAVEPOINT');
      return this.#open(owner, undefined, send);
    }
    if (request.kind === 'save') return this.#open(owner, request.savepoint, send);
    const index = this.#find(owner, request.savepoint);
    if (index >= 0) return request.kind === 'undo' ? this.#undo(index, send) : this.#release(index, send);
    if (request.savepoint === undefined && owner.hasTriedToBegin) return send();
    if (request.savepoint === undefined) return this.pass(owner, statement); // The guard refuses it.
    return this.guard.refuse(statement.what, `this connection has no savepoint ${request.savepoint}. Use the connection that has set it`);
  }

  async #open(owner: Borrower, name: string | undefined, send: (sql: string) => Promise<unknown>): Promise<unknown> {
    const savepoint = `assent_${++this.clock}`, result = await send(`SAVEPOINT ${savepoint}`);
    this.#marks.push({ owner, name, savepoint, openedAt: ++this.clock });
    return result;
  }

  /** RELEASE would drop the later savepoints of other borrowers too. Then the savepoint stays, unused. */
  async #release(index: number, send: (sql?: string) => Promise<unknown>): Promise<unknown> {
    const { owner, savepoint } = this.#marks[index], others = this.#marks.slice(index).filter(mark => mark.owner !== owner);
    const result = await send(others.length > 0 ? undefined : `RELEASE SAVEPOINT ${savepoint}`);
    this.#marks.splice(index, Infinity, ...others);
    return result;
  }

  async #undo(index: number, send: (sql?: string) => Promise<unknown>): Promise<unknown> {
    const mark = this.#marks[index], isShared = mark.coversOthers || this.#marks.slice(index).some(({ owner }) => owner !== mark.owner);
    this.#marks.length = mark.name === undefined ? index : index + 1;
    try {
      const result = await send(`ROLLBACK TO SAVEPOINT ${mark.savepoint}`);
      // PostgreSQL would hold each further savepoint inside this one.
      if (mark.name === undefined) await send(`RELEASE SAVEPOINT ${mark.savepoint}`);
      return result;
    } catch (error) {
      this.guard.veto("an ORM's rollback has failed", error);
      throw error;
    } finally {
      if (isShared) this.guard.ban(`an ORM's rollback has also undone work that ran beside its transaction. ${HOW_TO_SEPARATE}`);
    }
  }
}
