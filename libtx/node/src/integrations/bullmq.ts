/**
 * Makes a Queue or FlowProducer of BullMQ 5 or 6 take part in the current transaction.
 *
 * A queue and its jobs send every command through one Redis client, which `Screen` wraps. In a transaction, it sends the scripts
 * that add jobs to the agent, lets reads through, and refuses all other commands.
 */
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { checkIntent, findTransaction, readScope } from '../core/context';
import { share } from '../core/copies';
import { Patches } from '../core/patches';
import type { Transaction } from '../core/transaction';
import { Batch, type Reader } from './bullmq-parents';
import { type Call, formatLine, loadScripts, makeStatements, type Script, type ScriptLoader } from './bullmq-scripts';
import { HazardError, RefusedError, UsageError } from '../errors';
import { readMessage } from '../rules/causes';
import type { Parameter } from '../core/values';

type Method = (this: unknown, ...args: unknown[]) => unknown;
type Methods = Record<string, Method>;

/** BullMQ's adapter for a driver. */
interface Client extends Reader {
  info(): Promise<string>;
  runCommand(name: string, values: Parameter[], jobId?: string): unknown;
  options: { db?: number; database?: number };
  /** ioredis: the `db` of the open connection. */
  condition?: { select: number } | null;
  /** node-redis: the driver's client. */
  raw?: { isOpen?: boolean };
}

interface Connection extends ScriptLoader {
  client: Promise<Client>;
  _client?: Client;
  packageVersion: string;
}

/** The private names that we rely on. */
interface Internals {
  /** BullMQ 6 */
  backend?: { connection?: Connection; addJobToTransaction?: Method };
  /** BullMQ 5. A FlowProducer has no `scripts`. */
  connection?: Connection;
  scripts?: { queue: { client: Promise<Client> }; addJob?: Method };
  metaValues?: object;
}

/** The client's methods and BullMQ's scripts that change no job. */
const HARMLESS = new Set([
  'on', 'once', 'off', 'addListener', 'removeListener', 'getMaxListeners', 'setMaxListeners', 'connect', 'disconnect', 'quit', 'duplicate',
  'clientList', 'exists', 'get', 'hexists', 'hget', 'hgetall', 'hmget', 'hscan', 'info', 'llen', 'lpos', 'lrange', 'ping', 'scan', 'smembers',
  'sscan', 'zcard', 'zrange', 'zrevrange', 'zscore',
  'getCounts', 'getCountsPerPriority', 'getDependencyCounts', 'getJobScheduler', 'getJobs', 'getMetrics', 'getRanges', 'getRateLimitTtl',
  'getState', 'getStateV2', 'isFinished', 'isJobInList', 'isMaxed', 'paginate',
]);

const nameCommand = (method: string, args: unknown[]) => (method === 'runCommand' ? String(args[0]).split(':')[0] : method);
const isPipeline = (method: string, args: unknown[]) => (method === 'pipeline' || method === 'multi') && args.length === 0;

/** Returns undefined for a cluster, and for a driver that we do not know. */
function findDb({ condition, options, raw }: Client): number | undefined {
  return raw?.isOpen === undefined ? (condition?.select ?? options.db) : (options.database ?? 0);
}

/** Returns undefined if Redis does not reveal it. */
async function readRunId(client: Client): Promise<string | undefined> {
  try {
    return /^run_id:(\w+)/m.exec(await client.info())?.[1];
  } catch (error) {
    if (/^(ERR|NOPERM)\b/.test(readMessage(error))) return undefined;
    throw error;
  }
}

/** What one transaction has sent to one resource. */
interface Outbox {
  readonly jobs: Batch['jobs'];
  /** Settles when the latest batch is sent. Each batch waits for it, so that a look-up cannot change the order of jobs. */
  lastSend: Promise<unknown>;
}

const outboxes = share('outboxes', () => new WeakMap<Transaction, Map<string, Outbox>>());

class Screen {
  /** Whether a job has ever come this way in a transaction. */
  hasFired = false;
  /** The agent has accepted the queue's server, or Redis does not reveal which one it is. */
  #isServerChecked = false;

  constructor(
    readonly resource: string,
    readonly queue: Internals,
    readonly client: Client,
    readonly scripts: Map<string, Script>,
  ) {}

  /** Returns a view of `target` in which `intercept` replaces the calls inside a transaction. Outside of one, a write ends the retries. */
  #divert<T extends object>(target: T, intercept: (method: string, args: unknown[], pass: () => unknown) => unknown): T {
    const isHarmless = this.#isHarmless.bind(this), coverPipeline = this.#coverPipeline.bind(this);
    const view = new Proxy(target, {
      get(_, method) {
        const value = Reflect.get(target, method) as unknown;
        if (typeof value !== 'function' || typeof method !== 'string' || method in Object.prototype) return value;
        return (...args: unknown[]) => {
          const pass = () => (value as Method).apply(target, args);
          const { transaction, runs } = readScope();
          if (!transaction && runs.length > 0 && !isHarmless(method, args)) for (const run of runs) run.noteWork();
          const result = transaction ? intercept(method, args, pass) : pass();
          if (result === target) return view;
          return !transaction && runs.length > 0 && isPipeline(method, args) ? coverPipeline(result as object) : result;
        };
      },
      set: (_, name, value) => Reflect.set(target, name, value),
    });
    return view;
  }

  cover(): Client {
    return this.#divert(this.client, (method, args, pass) => {
      const call = this.#findCall(method, args);
      if (call) return this.#send([call], true).then(code => code ?? args[2]);
      if (isPipeline(method, args)) return this.#coverPipeline(pass() as object);
      this.#checkHarmless(method, args);
      return pass();
    });
  }

  #coverPipeline(pipeline: object): object {
    const calls: Call[] = [], replies: unknown[] = [];
    return this.#divert(pipeline, (method, args, pass) => {
      const call = this.#findCall(method, args);
      if (call) {
        calls.push(call);
        replies.push([null, args[2]]);
        return pipeline;
      }
      if (method === 'exec') return calls.length > 0 ? this.#send(calls, false).then(() => replies) : pass();
      this.#checkHarmless(method, args);
      return pass();
    });
  }

  #findCall(method: string, [name, values]: unknown[]): Call | undefined {
    const script = method === 'runCommand' ? this.scripts.get(name as string) : undefined;
    return script && { script, values: values as Parameter[] };
  }

  #isHarmless(method: string, args: unknown[]): boolean {
    // A new queue stores its settings.
    const isSetUp = method === 'hset' && !!this.queue.metaValues && isDeepStrictEqual(args[1], this.queue.metaValues);
    return isSetUp || method === 'exec' || isPipeline(method, args) || HARMLESS.has(nameCommand(method, args));
  }

  #checkHarmless(method: string, args: unknown[]): void {
    if (this.#isHarmless(method, args)) return;
    const error = new UsageError(`${this.resource}: BullMQ's ${nameCommand(method, args)} cannot take part in a transaction, and would take effect alone. ` +
      'Only add() and addBulk() can. Make this call in afterCommit(), or in outside()');
    readScope().transaction!.gate.noteCallError('a call', error);
    throw error;
  }

  /** Returns the script's code if it would refuse a lone job, because BullMQ makes its own error of that. */
  async #send(calls: Call[], isLone: boolean): Promise<number | undefined> {
    this.hasFired = true;
    const t = findTransaction(`a job for ${this.resource}`)!;
    const outbox = outboxes.getOrInsert(t, new Map()).getOrInsert(this.resource, { jobs: new Map(), lastSend: Promise.resolve() });
    const forbidCommit = (error: unknown) => t.gate.forbidCommit(`${this.resource} has not taken a job: ${readMessage(error)}`, error);
    const sent = outbox.lastSend.then(async () => {
      const runId = this.#isServerChecked || !t.hasAgents ? undefined : await readRunId(this.client);
      const batch = new Batch(this.client, outbox.jobs), faults = await batch.findFaults(calls);
      if (faults.some(Boolean)) return faults;
      for (const [key, command] of batch.checks) await t.execute(this.resource, command, [key]);
      await this.#execute(t, calls, runId);
      for (const [key, job] of batch.jobs) outbox.jobs.set(key, job);
      return faults;
    });
    outbox.lastSend = sent.catch(forbidCommit); // Forbid the commit, because Redis may have got half of a flow.
    const faults = await sent, fault = faults.find(Boolean);
    if (!fault || isLone) return fault?.code;
    const error = new RefusedError(`${this.resource}: ${fault.text}`);
    if (!faults.every(Boolean)) forbidCommit(error); // BullMQ would have added the other jobs.
    throw error;
  }

  async #execute(t: Transaction, calls: Call[], runId: string | undefined): Promise<void> {
    for (const { script, values } of makeStatements(calls, findDb(this.client)!, runId)) {
      try {
        await t.execute(this.resource, 'PIPELINE', values);
      } catch (error) {
        if (error instanceof RefusedError && error.message.includes(script.digest)) {
          error.message += `. The missing line is "${formatLine(script)}"; \`npx --no assent-scripts\` prints all of them`;
        }
        throw error;
      }
    }
    this.#isServerChecked ||= t.hasAgents;
    t.sendAtCommit(async () => {
      for (const { script, values } of calls) {
        const reply = await this.client.runCommand(script.name, values);
        if (typeof reply === 'number' && reply < 0) throw new Error(`${script.name} of BullMQ has failed with the code ${reply}`);
      }
    });
  }
}

/** Chooses the job's id and tells the screen what to answer, because Redis would number the job only at the commit. */
function chooseIds(patches: Patches, owner: Methods, method: string, idPosition: number): void {
  const add = patches.findMethod(owner, method);
  patches.replace(owner, method, function (...args) {
    if (readScope().transaction) {
      const client = args[0] as Client, id = (args[idPosition] ||= randomUUID()) as string;
      args[0] = { runCommand: (name: string, values: Parameter[]) => client.runCommand(name, values, id) };
    }
    return add.apply(this, args);
  });
}

/** Shows the guard each call at once, in case nobody awaits it, because BullMQ awaits other things before it sends. */
function trackCalls(patches: Patches, screen: Screen, queue: Methods, method: string): void {
  const add = patches.findMethod(queue, method), what = `queue.${method}()`;
  patches.replace(queue, method, function (...args) {
    try {
      checkIntent(what, screen.resource);
    } catch (error) {
      return Promise.reject(error as Error);
    }
    const t = readScope().transaction, run = () => add.apply(this, args) as Promise<unknown>;
    if (!t) return run();
    return t.guard.track(what, undefined, async () => {
      const jobs = await run();
      try {
        patches.checkFired("its connection's client", screen.hasFired || [jobs ?? []].flat().length === 0);
      } catch (error) {
        t.gate.finalVeto ??= new HazardError(`${screen.resource} may have taken a job by itself: ${readMessage(error)}`, { cause: error });
        throw t.gate.finalVeto;
      }
      return jobs;
    });
  });
}

/** Attaches a queue. Returns false if `queue` is something else. */
export function attachQueue(resource: string, queue: object): boolean {
  if (typeof (queue as Methods).addBulk !== 'function') return false;
  const internals = queue as Internals, { backend, scripts: sender } = internals, found = backend?.connection ?? internals.connection;
  const patches = new Patches('BullMQ', 'bullmq', found?.packageVersion), connection = found ?? patches.read(internals, 'connection');
  patches.findMethod(connection, 'loadCommands');
  const client = connection._client, scripts = loadScripts(connection, patches.read(connection, 'packageVersion'));
  if (scripts.size === 0) patches.fail('has no script that adds a job');
  if (!client) throw new UsageError(`attach(): the queue for ${resource} has no Redis client among its private names. Install ioredis`);
  for (const method of ['runCommand', 'info', 'exists', 'hget'] as const) patches.findMethod(client, method);
  if (findDb(client) === undefined) {
    throw new UsageError(`attach(): cannot tell which \`db\` the queue for ${resource} uses. Connect it with ioredis or node-redis, and to no cluster`);
  }
  const senderQueue = !backend && sender ? patches.read(sender, 'queue') : undefined;
  if (backend) chooseIds(patches, backend as Methods, 'addJobToTransaction', 2);
  else if (sender) chooseIds(patches, sender as object as Methods, 'addJob', 3);
  else patches.findMethod(queue as Methods, 'getFlow');

  const screen = new Screen(resource, internals, client, scripts), view = screen.cover();
  const ready = patches.read(connection, 'client').then(() => view);
  ready.catch(() => {}); // Ignore it, because BullMQ reports a failed connection to those who use the queue.
  patches.redefine(connection, 'client', () => ready);
  if (senderQueue) patches.redefine(senderQueue, 'client', () => ready);
  for (const method of ['add', 'addBulk']) trackCalls(patches, screen, queue as Methods, method);
  return true;
}
