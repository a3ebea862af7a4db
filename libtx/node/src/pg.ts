/** node-postgres. */
import { connect } from 'node:net';
import { UsageError } from './errors';
import type { Guard } from './guard';
import { CANCEL_TIMEOUT_MS, ERROR, type Fault, Link, LOST, OK, refuseMethods, type Reply } from './link';

interface ServerMessage {
  message: string;
  severity?: string;
  code?: string;
}

interface PgClient {
  host: string;
  port: number;
  processID: number;
  secretKey: number;
  readyForQuery?: boolean;
  pipeline?: boolean;
  connection: {
    on(event: 'readyForQuery', listener: (message: { status: string }) => void): void;
    on(event: 'commandComplete', listener: (message: { text: string }) => void): void;
  };
  query(...args: unknown[]): unknown;
  escapeIdentifier(text: string): string;
  escapeLiteral(text: string): string;
  release(destroy?: boolean): void;
  on(event: 'error' | 'notice', listener: (message: ServerMessage) => void): void;
}

const CANCEL_REQUEST_CODE = 80877102;
const AS_TEXT = { getTypeParser: () => String };
const READ_ONLY_SQL_TRANSACTION = '25006';

class PgLink extends Link {
  readonly dialect = 'postgresql';
  readonly backend: number;
  readonly #refusals: object;
  #hasWarned = false;
  #guard?: Guard;
  #status?: string;
  /** A stray query may be ahead of our request. These tags are ours if its callback runs by the next `readyForQuery`. */
  readonly #unclaimedTags: string[] = [];
  #hasReplied = false;

  constructor(readonly client: PgClient) {
    super();
    this.backend = client.processID;
    this.#refusals = refuseMethods(client);
    // The pool does not listen while a client is checked out, so a lost connection would end the process.
    client.on('error', () => (this.isBroken = true));
    // The severity is translated. Lesser notices have codes of class 00.
    client.on('notice', ({ severity, code }) => (this.#hasWarned ||= severity === 'WARNING' || !code?.startsWith('00')));
    client.connection.on('commandComplete', ({ text }) => (this.awaitsReply ? this.#unclaimedTags.push(text) : this.#report(text)));
    client.connection.on('readyForQuery', ({ status }) => {
      this.#status = status;
      if (!this.#hasReplied) {
        this.#hasWarned = false;
        for (const tag of this.#unclaimedTags) this.#report(tag);
        this.#report(undefined, status);
      }
      this.#unclaimedTags.length = 0;
      this.#hasReplied = false;
    });
  }

  #report(tag: string | undefined, status?: string): void {
    this.onResult?.(tag, status);
    if (tag === 'COMMIT' || status === 'I') this.#guard?.noteEscape(this);
  }

  override get isIdle(): boolean {
    return this.#status === 'I' && this.client.readyForQuery === true && !this.client.pipeline;
  }

  wrap(guard: Guard): object {
    this.#guard = guard;
    return Object.assign(Object.create(this.#refusals) as object, {
      query: (...args: unknown[]) => guard.query('query()', this, args, () => this.client.query(...args) as Promise<unknown>),
      escapeIdentifier: (text: string) => this.client.escapeIdentifier(text),
      escapeLiteral: (text: string) => this.client.escapeLiteral(text),
      release() {},
    });
  }

  readSql(query: unknown): string {
    return typeof query === 'string' ? query : ((query as { text?: string } | undefined)?.text ?? '');
  }

  classify(error: unknown): Fault | undefined {
    const { message, code } = Object(error) as ServerMessage;
    if (message === 'Query read timeout') return 'timeout';
    return code === READ_ONLY_SQL_TRANSACTION ? 'read-only' : undefined;
  }

  protected send(text: string, onReply: (reply: Reply) => void): void {
    type Rows = { rows: (string | null)[][] };
    this.#hasWarned = false;
    this.client.query({ text, rowMode: 'array', types: AS_TEXT }, (error: ServerMessage | null, results: Rows | Rows[]) => {
      const warned = this.#hasWarned;
      this.#hasReplied = true;
      if (error && this.classify(error) === 'read-only') this.isUnfit = true;
      if (error?.severity) return onReply({ kind: ERROR, text: error.message, sqlstate: error.code, warned });
      if (error) return onReply({ kind: LOST, text: error.message });
      const result = Array.isArray(results) ? results.find(({ rows }) => rows.length > 0) : results;
      onReply({ kind: OK, text: result?.rows[0]?.[0] ?? undefined, warned });
    });
  }

  protected cancel(): Promise<void> {
    const { host, port, processID, secretKey } = this.client;
    const request = Buffer.alloc(16);
    [request.length, CANCEL_REQUEST_CODE, processID, secretKey].forEach((n, i) => request.writeInt32BE(n | 0, 4 * i));
    return new Promise(resolve => {
      const socket = host.startsWith('/') ? connect(`${host}/.s.PGSQL.${port}`) : connect(port, host);
      socket.setTimeout(CANCEL_TIMEOUT_MS, () => socket.destroy());
      socket.on('error', () => {}).on('close', () => resolve());
      socket.resume().write(request);
    });
  }

  protected close(): void {
    this.client.release(true);
  }

  protected giveBack(): void {
    this.#guard = undefined;
    this.client.release();
  }
}

const links = new WeakMap<PgClient, PgLink>();

export async function takePgLink(pool: { connect(): Promise<unknown> }): Promise<Link> {
  const client = (await pool.connect()) as PgClient;
  if ('native' in client) {
    client.release();
    throw new UsageError("pg-native is not supported; use pg's own Pool");
  }
  if (!links.has(client)) links.set(client, new PgLink(client));
  return links.get(client)!;
}
