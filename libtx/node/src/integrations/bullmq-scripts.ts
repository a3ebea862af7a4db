/** Turns calls of BullMQ's scripts into statements for a Redis branch. The scripts come from the program's own BullMQ. */
import { createHash } from 'node:crypto';
import type { Parameter } from '../core/values';

/** The scripts that take part. BullMQ needs nothing from their replies but the job's id. */
const NAMES = ['addStandardJob', 'addDelayedJob', 'addPrioritizedJob', 'addParentJob', 'releaseParentIfNoPendingDependencies'];

/** These keep one `EVAL` within the limits of a command and a statement. */
const MAX_ARGUMENTS = 3900, MAX_BYTES = 1 << 20;

export interface Script {
  /** Such as `addStandardJob:6.9.0`. */
  readonly name: string;
  readonly keyCount: number;
  readonly source: string;
  readonly digest: string;
}

export interface Call {
  readonly script: Script;
  /** The keys, then the arguments. */
  readonly values: Parameter[];
}

/** BullMQ's `RedisConnection`, or its prototype. */
export interface ScriptLoader {
  loadCommands(this: unknown, version: string): void;
}

/**
 * Runs a script once for each `ARGV[1]` further arguments, because its source is far longer than a typical job. BullMQ reports
 * a failure as a negative number, which the agent would take for success.
 *
 * Operators have allowed the result by its digest, so any change to this text stops their jobs.
 */
const wrap = (name: string, source: string) => `local function run(KEYS, ARGV)
${source}
end
local count, failure = tonumber(ARGV[1]), nil
for first = 2, #ARGV, count do
  local reply = run(KEYS, {unpack(ARGV, first, first + count - 1)})
  if type(reply) == 'number' and reply < 0 then failure = failure or reply end
end
if failure then return redis.error_reply('ERR ${name} of BullMQ has failed with the code ' .. failure) end
`;

/** Has BullMQ define its scripts on a stand-in for a client, so it needs no server. */
export function loadScripts(loader: ScriptLoader, version: string): Map<string, Script> {
  const scripts = new Map<string, Script>();
  const defineCommand = (name: string, { numberOfKeys, lua }: { numberOfKeys: number; lua: string }) => {
    const [plainName] = name.split(':');
    if (!NAMES.includes(plainName)) return;
    const source = wrap(plainName, lua);
    scripts.set(name, { name, keyCount: numberOfKeys, source, digest: createHash('sha256').update(source).digest('hex') });
  };
  loader.loadCommands.call({ _client: { defineCommand } }, version);
  return scripts;
}

/** Returns the script's line for the agent's `scripts_file`. */
export function formatLine({ digest, name }: Script): string {
  return `${digest} BullMQ ${name}`;
}

const measure = (value: Parameter) => (value instanceof Uint8Array ? value.length : Buffer.byteLength(String(value)));

/**
 * Returns the values of `PIPELINE` statements. Neighbours with the same script and keys share one. The agent compares `db` and
 * `runId` with the resource's.
 */
export function makeStatements(calls: readonly Call[], db: number, runId: string | undefined): Call[] {
  const select = runId ? ['SELECT', db, runId] : ['SELECT', db];
  const runs: { script: Script; keys: Parameter[]; argv: Parameter[]; bytes: number }[] = [];
  for (const { script, values } of calls) {
    const keys = values.slice(0, script.keyCount), own = values.slice(script.keyCount);
    const bytes = own.reduce((sum: number, value) => sum + measure(value), 0), last = runs.at(-1);
    const isAlike = last?.script === script && last.argv[0] === own.length && keys.every((key, i) => key === last.keys[i]);
    if (isAlike && last.argv.length + own.length <= MAX_ARGUMENTS && last.bytes + bytes <= MAX_BYTES) {
      last.argv.push(...own);
      last.bytes += bytes;
    } else {
      runs.push({ script, keys, argv: [own.length, ...own], bytes });
    }
  }
  return runs.map(({ script, keys, argv }) => {
    const words = ['EVAL', script.source, keys.length, ...keys, ...argv];
    return { script, values: [select.length, ...select, words.length, ...words] };
  });
}
