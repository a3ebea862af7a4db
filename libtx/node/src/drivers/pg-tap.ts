/**
 * Begins a branch together with its first statement, and announces each statement to libtx. It reads the messages that pg
 * writes to its socket, so it also sees those of the driver's own connection object.
 *
 * BEGIN travels in the extended protocol, without a Sync of its own. If it fails, the server skips the statement behind it.
 */
import type { Duplex } from 'node:stream';
import type { Patches } from '../core/patches';
import { UsageError } from '../errors';

export interface PgConnection {
  stream: Pick<Duplex, 'writable' | 'cork' | 'uncork' | 'destroy' | 'listeners' | 'listenerCount' | 'push'> & { write: (...args: unknown[]) => boolean };
  parsedStatements?: Record<string, string | undefined>;
  emit: (...event: unknown[]) => boolean;
  query(text: string): void;
}

/** Returns the script that must precede the statement, at most once. `undefined` stands for an unknown text. */
export type Announce = (sql: string | undefined) => string | undefined;

const [BIND, CLOSE, DESCRIBE, EXECUTE, FLUSH, PARSE, QUERY, SYNC, TERMINATE] = Buffer.from('BCDEHPQSX');
const WITHOUT_STATEMENT = new Set([CLOSE, DESCRIBE, EXECUTE, FLUSH, SYNC, TERMINATE]);
/** The type, and the length of the rest. */
const HEAD_BYTES = 5;
const RESULT_EVENTS = new Set<unknown>(['parseComplete', 'bindComplete', 'rowDescription', 'dataRow', 'commandComplete']);
/** These texts stay simple queries, because the extended protocol has other errors for parameters, several statements and zero bytes. */
const NEEDS_SIMPLE_PROTOCOL = /\$\d|;\s*\S|\0/;
/** An ORM's BEGIN becomes this. It shares the script's query, because it cannot have a syntax error that would stop the script. */
const OWN_SAVEPOINT = /^SAVEPOINT assent_\d+$/;

function encode(type: number, body: string): Buffer {
  const message = Buffer.from(' '.repeat(HEAD_BYTES) + body);
  message[0] = type;
  message.writeInt32BE(message.length - 1, 1);
  return message;
}

const encodeParse = (sql: string) => encode(PARSE, `\0${sql}\0\0\0`);
const BIND_UNNAMED = encode(BIND, '\0'.repeat(8)), EXECUTE_UNNAMED = encode(EXECUTE, '\0'.repeat(5));
const RUN_AND_SYNC = Buffer.concat([BIND_UNNAMED, encode(DESCRIBE, 'P\0'), EXECUTE_UNNAMED, encode(SYNC, '')]);
const begins = new Map<string, Buffer>();

function encodeBegin(sql: string): Buffer {
  if (!begins.has(sql)) begins.set(sql, Buffer.concat([encodeParse(sql), BIND_UNNAMED, EXECUTE_UNNAMED]));
  return begins.get(sql)!;
}

function isOne(type: number, data: unknown): data is Buffer {
  return data instanceof Buffer && data[0] === type && data.length >= HEAD_BYTES && data.readInt32BE(1) === data.length - 1;
}

export class Tap {
  /** Whether pg's messages pass here, and the tap can tell Assent's own requests from the others. */
  hasFired = false;
  /** The next message may start a batch of statements, which nothing can interrupt. */
  expectsBatch = false;
  readonly #connection: PgConnection;
  readonly #write: (...args: unknown[]) => boolean;
  readonly #parse: (chunk: Buffer) => void;
  readonly #onBreak: () => void;
  /** Unset outside of a branch, and once the script is sent. libtx then guards the commit on the server. */
  #announce?: Announce;
  #begin = '';
  /** due: BEGIN has not left. sent: it has no answer yet. done: also outside of a branch. */
  #state: 'due' | 'sent' | 'done' | 'broken' = 'done';
  #isSealed = false;
  #isOwn = false;
  /** The name in the latest Parse, until its Sync. */
  #parsed?: string;
  /** pg's writes that wait for the answer to a query of the tap, and are dropped if that fails. Without any, pg gets that answer's last tag. */
  #held?: { writes: unknown[][]; hasFailed: boolean; lastTag?: unknown };
  #status = 'I';

  constructor(connection: PgConnection, patches: Patches, onBreak: () => void) {
    const stream = patches.read(connection, 'stream');
    this.#connection = connection;
    this.#onBreak = onBreak;
    this.#parse = stream.listeners('data')[0] as (chunk: Buffer) => void;
    this.#write = patches.bind(stream, 'write');
    patches.replace(stream, 'write', (...args) => this.#screen(args));
  }

  /** Whether the server has not begun the branch, so that its status says nothing about that. */
  get awaitsBegin(): boolean {
    return this.#state !== 'done';
  }

  get isWatching(): boolean {
    return this.#announce !== undefined;
  }

  /** Starts watching a branch. The session must be idle. */
  start(begin: string, announce: Announce): void {
    this.#begin = begin;
    this.#announce = announce;
    this.#state = 'due';
  }

  /** Refuses all further statements but Assent's own. */
  seal(): void {
    this.#isSealed = true;
  }

  stop(): void {
    this.#announce = this.#parsed = undefined;
    this.#isSealed = this.expectsBatch = false;
    if (this.#state === 'due') this.#state = 'done';
  }

  /** Sends one of Assent's own requests unscreened. Call it only when pg submits that request. */
  sendOwn(sql: string): void {
    this.#isOwn = true;
    try {
      this.#connection.query(sql);
    } finally {
      this.#isOwn = false;
    }
  }

  #screen(args: unknown[]): boolean {
    this.hasFired ||= this.#isOwn;
    const data = args[0];
    if (this.#held && !isOne(TERMINATE, data)) return this.#held.writes.push(args) > 0;
    if (!this.#announce || this.#isOwn) return this.#write(...args);
    const query = isOne(QUERY, data) ? data.toString('utf8', HEAD_BYTES, data.length - 1) : undefined;
    const isInBatch = this.#parsed !== undefined, texts = query === undefined ? this.#readTexts(data) : [query];
    if (texts.length === 0) return this.#write(...args);
    if (this.#isSealed) return this.#refuse();
    let script: string | undefined;
    for (const text of texts) script ??= this.#announce(this.expectsBatch ? undefined : text);
    if (script !== undefined && isInBatch) return this.#break();
    const isFirst = this.#state === 'due';
    if (isFirst) this.#state = 'sent';
    if (script !== undefined) {
      this.#announce = undefined;
      if (isFirst) script = `${this.#begin}; ${script}`;
      return OWN_SAVEPOINT.test(query ?? '') ? this.#sendFirst(`${script}; ${query}`, []) : this.#sendFirst(script, [args]);
    }
    if (!isFirst) return this.#write(...args);
    // Convert a simple query, because a pooler that collects messages until their Sync would let it overtake BEGIN.
    const isExtended = query === undefined ? data instanceof Buffer && data[0] !== QUERY : !NEEDS_SIMPLE_PROTOCOL.test(query);
    if (!isExtended || this.#isDiverted) return this.#sendFirst(this.#begin, [args]);
    const rest = query === undefined ? [data as Buffer] : [encodeParse(query), RUN_AND_SYNC];
    return this.#write(Buffer.concat([encodeBegin(this.#begin), ...rest]), ...args.slice(1));
  }

  /** Returns the text of each statement that these messages start. */
  #readTexts(data: unknown): (string | undefined)[] {
    if (!(data instanceof Buffer)) return [undefined];
    const texts = [];
    for (let at = 0, end; at < data.length; at = end) {
      const type = data[at], body = at + HEAD_BYTES;
      end = body > data.length ? Infinity : at + 1 + data.readInt32BE(at + 1);
      if (end < body || end > data.length) return [undefined];
      if (type === SYNC) this.#parsed = undefined;
      if (WITHOUT_STATEMENT.has(type)) continue;
      if (type !== PARSE && type !== BIND) return [undefined];
      // Parse has the statement's name and its text. Bind has the portal's name and the statement's.
      const middle = data.indexOf(0, body), second = data.toString('utf8', middle + 1, data.indexOf(0, middle + 1));
      if (type === PARSE) texts.push(second);
      else if (second !== this.#parsed) texts.push(this.#connection.parsedStatements?.[second]);
      this.#parsed = type === PARSE ? data.toString('utf8', body, middle) : second;
    }
    return texts;
  }

  /** Whether the statement reads its answer from the socket by itself, as a COPY TO of pg-copy-streams does. */
  get #isDiverted(): boolean {
    return this.#connection.stream.listenerCount('data') === 0;
  }

  #sendFirst(sql: string, writes: unknown[][]): boolean {
    const { stream } = this.#connection;
    this.#held = { writes, hasFailed: false };
    if (this.#isDiverted) {
      stream.push = (chunk: Buffer | null) => {
        if (chunk && this.#held) return (this.#parse(chunk), true);
        Reflect.deleteProperty(stream, 'push');
        return stream.push(chunk);
      };
    }
    this.#write(encode(QUERY, `${sql}\0`));
    return true;
  }

  /** Refuses a statement, by emitting the error that the server would send. */
  #refuse(): boolean {
    this.#held = { writes: [], hasFailed: true };
    this.#parsed = undefined;
    process.nextTick(() => {
      try {
        this.#connection.emit('errorMessage', new UsageError('query(): the transaction is over. Await all its work inside its function'));
      } finally {
        this.#connection.emit('readyForQuery', { status: this.#status });
      }
    });
    return true;
  }

  #break(): boolean {
    this.#state = 'broken';
    this.#onBreak();
    this.#connection.stream.destroy();
    return false;
  }

  /** Takes an event of the connection, and returns whether pg gets it. pg takes an error of the tap's queries for its statement's. */
  admit(name: unknown, message: unknown): boolean {
    const held = this.#held;
    if (name === 'readyForQuery') this.#status = (message as { status: string }).status;
    if (!held && (this.#state === 'done' || this.#state === 'due')) return true;
    if (this.#state === 'broken') return name !== 'readyForQuery';
    if (name === 'errorMessage') {
      if (held) held.hasFailed = true;
      // Close the connection: without BEGIN, each further statement would commit by itself, and a diverted socket would never return to pg.
      if (this.#state === 'sent' || this.#isDiverted) this.#break();
    } else if (RESULT_EVENTS.has(name)) {
      if (name === 'commandComplete' && this.#state === 'sent') this.#state = 'done';
      if (name === 'commandComplete' && held) held.lastTag = message;
      return false;
    } else if (name === 'readyForQuery' && held) {
      this.#held = undefined;
      if (held.hasFailed) return true;
      if (held.writes.length === 0) return (this.#connection.emit('commandComplete', held.lastTag), true);
      this.#flush(held.writes);
      return false;
    }
    return true;
  }

  #flush(writes: unknown[][]): void {
    const { stream } = this.#connection;
    stream.cork();
    for (const args of writes) this.#write(...args);
    stream.uncork();
  }
}
