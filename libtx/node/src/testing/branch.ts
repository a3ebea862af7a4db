/** A connection of the client for tests: in a transaction that is never prepared, or in a savepoint. */
import { randomUUID } from 'node:crypto';
import { isTemporary } from '../rules/causes';
import { type AssentError, HazardError, HeuristicError, RolledBackError, StatementError, UsageError } from '../errors';
import { ERROR, type Link, LOST, OK, type Reply } from '../core/link';
import { announcesWrite } from '../rules/sql';

const READ_MARK = "SELECT current_setting('assent.testing', true)";
const FROM_OWN_LOCKS = 'FROM pg_locks WHERE pid = pg_backend_pid()';
/** The last value changes with a branch's first write. Only SHOW has the counters in both MariaDB and MySQL. */
const READ_WRITES = {
  postgresql: [`SELECT pg_current_xact_id_if_assigned() ${FROM_OWN_LOCKS} AND mode = 'RowExclusiveLock'`],
  mysql: [
    'SET @assent_writes = 0',
    "SHOW SESSION STATUS WHERE IF(Variable_name IN ('Handler_write', 'Handler_update', 'Handler_delete'), " +
      '@assent_writes := @assent_writes + Value, 0) < 0',
    'SELECT @assent_writes',
  ],
};
const HAS_XID = "SELECT 'yes' WHERE pg_current_xact_id_if_assigned() IS NOT NULL";
/** Counts the session's ROLLBACK and COMMIT statements, also those that the server has refused. */
const READ_ENDS = [
  'SET @assent_tried = 0',
  "SHOW SESSION STATUS WHERE IF(Variable_name IN ('Com_rollback', 'Com_commit'), @assent_tried := @assent_tried + Value, 0) < 0",
  'SELECT @assent_tried',
];
/** No query shows a pending NOTIFY, but with these settings the server reports each one. */
const TRACE_NOTIFY = 'SET LOCAL trace_notify = on; SET LOCAL client_min_messages = debug1';
const END_TRACE = 'SET LOCAL trace_notify TO DEFAULT; SET LOCAL client_min_messages TO DEFAULT';
/** Completes "cannot PREPARE a transaction that has". */
const FIND_OBSTACLE = `SELECT CASE
  WHEN EXISTS (SELECT ${FROM_OWN_LOCKS} AND pg_my_temp_schema() <> 0 AND (classid = 'pg_namespace'::regclass AND objid = pg_my_temp_schema()
    OR relation IN (SELECT oid FROM pg_class WHERE relnamespace = pg_my_temp_schema()))) THEN 'operated on temporary objects'
  WHEN EXISTS (SELECT FROM pg_cursors WHERE is_holdable AND creation_time >= now()) THEN 'created a cursor WITH HOLD' END`;
const FEATURE_NOT_SUPPORTED = '0A000';
const NO_SAVEPOINT = ['25P01', '3B001', 1305];

/** `vote` finds what would make the commit fail, while no other branch has committed yet. */
type Script = Record<'begin' | 'vote' | 'commit' | 'rollBack', string[]>;

function makeScript(dialect: Link['dialect'], join: boolean, readOnly: boolean, mark: string): Script {
  if (join) {
    const save = `SAVEPOINT ${mark}`, release = `RELEASE ${save}`;
    // The rollback defers the constraints again.
    const vote = dialect === 'mysql' ? 'DO 1' : 'SAVEPOINT assent_vote; SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK TO assent_vote';
    const [trace, endTrace] = dialect === 'mysql' ? ['', ''] : [`; ${TRACE_NOTIFY}`, `; ${END_TRACE}`];
    // Outside of a transaction, MariaDB and MySQL accept a savepoint, but cannot release it.
    return { begin: [save, release, save + trace], vote: [vote], commit: [release + endTrace], rollBack: [`ROLLBACK TO ${save}`, release] };
  }
  if (dialect === 'mysql') {
    // XA makes the server refuse the same statements as in a real branch.
    const [start, end, commit, rollBack] = ['START', 'END', 'COMMIT', 'ROLLBACK'].map(verb => `XA ${verb} '${mark}'`);
    return { begin: readOnly ? ['SET TRANSACTION READ ONLY', start] : [start], vote: [end], commit: [`${commit} ONE PHASE`], rollBack: [end, rollBack] };
  }
  // Only a commit keeps the first value.
  return {
    begin: [`BEGIN${readOnly ? ' READ ONLY' : ''}; SET assent.testing = ${mark}_kept; SET LOCAL assent.testing = ${mark}; ${TRACE_NOTIFY}`],
    vote: [`SET CONSTRAINTS ALL IMMEDIATE; ${READ_MARK}`],
    commit: ['COMMIT'],
    rollBack: [`ROLLBACK; ${READ_MARK}`],
  };
}

export class Branch {
  /** Known after the vote. */
  isReader = false;
  /** Known after the vote. Unlike a writer that has only announced a write, it has changed rows. */
  hasWritten = false;
  /** Known after the vote. A real commit prepares it beside another such branch. On PostgreSQL, DDL or a row lock is enough. */
  needsPrepare = false;
  readonly #mark = `assent_${randomUUID().replaceAll('-', '')}`;
  readonly #script: Script;
  #earlierWrites?: string;
  #earlierEnds?: string;
  #isWriter?: boolean;
  /** The program's first command tag that may have ended the transaction. */
  #endTag?: string;
  #hasReset = false;
  #obstacle?: string;

  constructor(readonly resource: string, readonly link: Link, readonly join: boolean, readOnly: boolean) {
    this.#script = makeScript(link.dialect, join, readOnly, this.#mark);
  }

  #send(sql: string): Promise<Reply> {
    return new Promise(resolve => this.link.run(sql, resolve));
  }

  /** Returns the first failure, or else the last reply. */
  async #run([sql, ...rest]: string[]): Promise<Reply> {
    const reply = await this.#send(sql);
    return reply.kind === OK && rest.length > 0 ? this.#run(rest) : reply;
  }

  #blame(kind: typeof AssentError, { kind: replyKind, text, sqlstate, number }: Reply): AssentError {
    const retryable = kind === RolledBackError && (replyKind === LOST || isTemporary(sqlstate, number));
    return Object.assign(new kind(`${this.resource}: ${text}`), { resource: this.resource, sqlstate, number, retryable });
  }

  #blameEnd(kind: typeof AssentError): AssentError {
    return this.#blame(kind, { kind: OK, text: "the connection's transaction has ended. Leave the commit and rollback to Assent" });
  }

  async begin(): Promise<void> {
    const reply = await this.#run(this.#script.begin);
    if (lacksSavepoint(reply)) {
      throw new UsageError(`${this.resource}: with join: true, give the pool one connection, and send BEGIN on it first`);
    }
    if (reply.warned) throw new UsageError(`${this.resource}: the connection is in a transaction already; end it, or pass join: true`);
    if (reply.kind !== OK) throw this.#blame(reply.kind === LOST ? RolledBackError : StatementError, reply);
    this.#earlierEnds = await this.#readEnds();
    if (this.link.dialect === 'mysql') this.#earlierWrites = await this.#readWrites();
    if (this.link.dialect === 'mysql') this.link.onStatement = sql => void (this.#isWriter ??= announcesWrite(sql ?? ''));
    this.link.tracesNotify = true;
    this.link.onResult = tag => {
      this.#hasReset ||= tag === 'RESET';
      if (this.join && /^(INSERT \d+|UPDATE|DELETE|MERGE) [1-9]/.test(tag ?? '')) this.hasWritten = true; // Its locks may be the test's.
      if (tag === 'COMMIT' || tag === 'ROLLBACK') this.#endTag ??= tag;
      this.#hasReset &&= tag !== 'COMMIT';
    };
  }

  /**
   * Reads a value that changes at the first write. It skips savepoints, which need no order because their end frees no lock. A failure
   * shows again in the next statement.
   */
  async #readWrites(): Promise<string | undefined> {
    return this.join ? undefined : (await this.#run(READ_WRITES[this.link.dialect])).text;
  }

  async #readEnds(): Promise<string | undefined> {
    return this.join || this.link.dialect !== 'mysql' ? undefined : (await this.#run(READ_ENDS)).text;
  }

  async vote(): Promise<void> {
    this.hasWritten ||= this.link.hasWritten || (await this.#readWrites()) !== this.#earlierWrites;
    this.isReader = !this.#isWriter && !this.hasWritten;
    this.needsPrepare = this.hasWritten;
    const ends = await this.#readEnds();
    const reply = await this.#run(this.#script.vote);
    if (reply.kind !== OK) throw this.#blame(RolledBackError, reply);
    if (ends !== this.#earlierEnds) {
      const text = "the server refused a procedure's ROLLBACK, COMMIT or BEGIN, and a handler hid that; use a savepoint";
      throw this.#blame(RolledBackError, { kind: OK, text });
    }
    if (this.link.dialect !== 'postgresql' || this.join) return;
    // RESET ALL drops the mark too. The tag ROLLBACK also stands for a return to a savepoint.
    const isSame = reply.text === this.#mark || !this.#endTag || (this.#hasReset && this.#endTag === 'ROLLBACK');
    if (!isSame) throw this.#blameEnd(RolledBackError);
    this.needsPrepare ||= (await this.#send(HAS_XID)).text === 'yes';
    if (!this.needsPrepare) return;
    const found = await this.#send(FIND_OBSTACLE);
    if (found.kind !== OK) throw this.#blame(RolledBackError, found);
    this.#obstacle = found.text;
  }

  /** Throws what PREPARE TRANSACTION would. Call it after the vote, because deferred triggers may notify too. */
  checkPreparable(): void {
    const obstacle = this.link.hasNotified ? 'executed LISTEN or NOTIFY' : this.#obstacle;
    if (!obstacle) return;
    const text = `cannot PREPARE a transaction that has ${obstacle}. Do that after the commit, or write to only one resource`;
    throw this.#blame(RolledBackError, { kind: ERROR, text, sqlstate: FEATURE_NOT_SUPPORTED });
  }

  async commit(): Promise<void> {
    const reply = await this.#run(this.#script.commit);
    if (reply.kind !== OK) throw this.#blame(reply.kind === LOST ? HazardError : RolledBackError, reply);
  }

  /** Returns an error if the branch's work is or may be committed. */
  async rollBack(): Promise<AssentError | undefined> {
    let reply!: Reply;
    for (const sql of this.#script.rollBack) reply = await this.#send(sql); // XA END fails after the vote
    if (reply.kind !== OK) this.link.destroy(); // Then the server rolls back.
    if (reply.text === `${this.#mark}_kept` || (this.#endTag === 'COMMIT' && !this.join)) return this.#blameEnd(HeuristicError);
    return lacksSavepoint(reply) ? this.#blameEnd(HazardError) : undefined;
  }
}

function lacksSavepoint({ sqlstate, number }: Reply): boolean {
  return NO_SAVEPOINT.includes(sqlstate ?? number ?? '');
}
