/**
 * Makes a Queue or FlowProducer of BullMQ 5 or 6 take part in the current transaction.
 *
 * A queue and its jobs send every command through one Redis client, which `Screen` wraps. In a transaction, it sends the scripts
 * that add jobs to the agent, lets reads through, and refuses all other commands.
 */
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { checkIntent, findTransaction, readScope } from '../core/context';
import { type Call, formatLine, loadScripts, makeStatements, type Script, type ScriptLoader } from './bullmq-scripts';
import { RefusedError, UsageError } from '../errors';
import type { Parameter } from '../core/values';

type Method = (this: unknown, ...args: unknown[]) => unknown;
type Methods = Record<string, Method>;

/** BullMQ's adapter for a driver. */
interface Client {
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

/** Returns undefined for a cluster, and for a driver that we do not know. */
function findDb({ condition, options, raw }: Client): number | undefined {
  return raw?.isOpen === undefined ? (condition?.select ?? options.db) : (options.database ?? 0);
}

class Screen {
  constructor(
    readonly resource: string,
    readonly queue: Internals,
    readonly client: Client,
    readonly scripts: Map<string, Script>,
  ) {}

  /** Returns a view of `target` in which `intercept` replaces the calls inside a transaction. */
  static #divert<T extends object>(target: T, intercept: (method: string, args: unknown[], pass: () => unknown) => unknown): T {
    const view = new Proxy(target, {
      get(_, method) {
        const value = Reflect.get(target, method) as unknown;
        if (typeof value !== 'function' || typeof method !== 'string' || method in Object.prototype) return value;
        return (...args: unknown[]) => {
          const pass = () => (value as Method).apply(target, args);
          const result = readScope().transaction ? intercept(method, args, pass) : pass();
          return result === target ? view : result;
        };
      },
      set: (_, name, value) => Reflect.set(target, name, value),
    });
    return view;
  }

  cover(): Client {
    return Screen.#divert(this.client, (method, args, pass) => {
      const call = this.#findCall(method, args);
      if (call) return this.#send([call]).then(() => args[2]);
      if ((method === 'pipeline' || method === 'multi') && args.length === 0) return this.#coverPipeline(pass() as object);
      // A queue that is made inside a transaction stores its settings.
      const isSetUp = method === 'hset' && this.queue.metaValues && isDeepStrictEqual(args[1], this.queue.metaValues);
      if (!isSetUp) this.#checkHarmless(method, args);
      return pass();
    });
  }

  #coverPipeline(pipeline: object): object {
    const calls: Call[] = [], replies: unknown[] = [];
    return Screen.#divert(pipeline, (method, args, pass) => {
      const call = this.#findCall(method, args);
      if (call) {
        calls.push(call);
        replies.push([null, args[2]]);
        return pipeline;
      }
      if (method === 'exec') return calls.length > 0 ? this.#send(calls).then(() => replies) : pass();
      this.#checkHarmless(method, args);
      return pass();
    });
  }

  #findCall(method: string, [name, values]: unknown[]): Call | undefined {
    const script = method === 'runCommand' ? this.scripts.get(name as string) : undefined;
    return script && { script, values: values as Parameter[] };
  }

  #checkHarmless(method: string, args: unknown[]): void {
    const name = method === 'runCommand' ? String(args[0]).split(':')[0] : method;
    if (HARMLESS.has(name)) return;
    throw new UsageError(`${this.resource}: BullMQ's ${name} cannot take part in a transaction, and would take effect alone. ` +
      'Only add() and addBulk() can. Make this call in afterCommit(), or in outside()');
  }

  async #send(calls: Call[]): Promise<void> {
    const t = findTransaction(`a job for ${this.resource}`)!;
    for (const { script, values } of makeStatements(calls, findDb(this.client)!)) {
      try {
        await t.execute(this.resource, 'PIPELINE', values);
      } catch (error) {
        if (error instanceof RefusedError && error.message.includes(script.digest)) {
          error.message += `. The missing line is "${formatLine(script)}"; \`npx --no assent-scripts\` prints all of them`;
        }
        t.guard.veto(`${this.resource} has not taken a job: ${(error as Error).message}`, error); // It may have half of a flow.
        throw error;
      }
    }
    t.sendAtCommit(async () => {
      for (const { script, values } of calls) {
        const reply = await this.client.runCommand(script.name, values);
        if (typeof reply === 'number' && reply < 0) throw new Error(`${script.name} of BullMQ has failed with the code ${reply}`);
      }
    });
  }
}

/** Redis would number the job only at the commit. So we choose its id, and tell the screen what to answer. */
function chooseIds(owner: Methods, method: string, idPosition: number): void {
  const add = owner[method];
  owner[method] = function (...args) {
    if (readScope().transaction) {
      const client = args[0] as Client, id = (args[idPosition] ||= randomUUID()) as string;
      args[0] = { runCommand: (name: string, values: Parameter[]) => client.runCommand(name, values, id) };
    }
    return add.apply(this, args);
  };
}

/** BullMQ awaits other things before it sends. The guard must see the call at once, in case nobody awaits it. */
function trackCalls(resource: string, queue: Methods, method: string): void {
  const add = queue[method];
  queue[method] = function (...args) {
    try {
      checkIntent(`queue.${method}()`, resource);
    } catch (error) {
      return Promise.reject(error as Error);
    }
    const t = readScope().transaction, run = () => add.apply(this, args) as Promise<unknown>;
    return t ? t.guard.track(`queue.${method}()`, undefined, run) : run();
  };
}

/** Returns false if `queue` is something else. */
export function attachQueue(resource: string, queue: object): boolean {
  if (typeof (queue as Methods).addBulk !== 'function') return false;
  const internals = queue as Internals, { backend, scripts: sender } = internals;
  const connection = backend?.connection ?? internals.connection, client = connection?._client;
  const canChooseIds = backend ? backend.addJobToTransaction : sender ? sender.addJob && sender.queue : 'getFlow' in queue;
  const scripts = connection?.loadCommands && loadScripts(connection, connection.packageVersion);
  if (!connection || !scripts?.size || typeof client?.runCommand !== 'function' || !canChooseIds) {
    throw new UsageError(`attach(): the queue for ${resource} has no Redis client, or lacks the private names that Assent relies on. ` +
      'Install ioredis, and use BullMQ 5.81 to 6.9');
  }
  if (findDb(client) === undefined) {
    throw new UsageError(`attach(): cannot tell which \`db\` the queue for ${resource} uses. Connect it with ioredis or node-redis, and to no cluster`);
  }

  const view = new Screen(resource, internals, client, scripts).cover();
  const ready = connection.client.then(() => view);
  ready.catch(() => {}); // BullMQ reports a failed connection to those who use the queue.
  Object.defineProperty(connection, 'client', { value: ready, configurable: true });
  if (backend) {
    chooseIds(backend as Methods, 'addJobToTransaction', 2);
  } else if (sender) {
    sender.queue.client = ready;
    chooseIds(sender as object as Methods, 'addJob', 3);
  }
  for (const method of ['add', 'addBulk']) trackCalls(resource, queue as Methods, method);
  return true;
}
