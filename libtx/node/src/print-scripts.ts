#!/usr/bin/env node
/** The command `assent-scripts`: prints the lines for an agent's `scripts_file`, for the BullMQ of the current directory. */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { formatLine, loadScripts, type ScriptLoader } from './integrations/bullmq-scripts';

const [name = 'bullmq', ...rest] = process.argv.slice(2);
if (name.startsWith('-') || rest.length > 0) {
  console.error('usage: assent-scripts [PACKAGE]\nPrints the lines for scripts_file that allow the jobs of PACKAGE. The default is bullmq.');
  process.exit(2);
}

try {
  const load = createRequire(resolve('package.json'));
  const { RedisConnection } = load(name) as { RedisConnection?: { prototype: ScriptLoader } };
  const { version } = load(`${name}/package.json`) as { version: string };
  const scripts = RedisConnection ? [...loadScripts(RedisConnection.prototype, version).values()] : [];
  if (scripts.length === 0) throw new Error('it has no script that adds a job');
  console.log(scripts.map(formatLine).join('\n'));
} catch (error) {
  const [cause] = (error as Error).message.split('\n');
  console.error(`assent-scripts: cannot read the scripts of ${name}: ${cause}. Run this in a program's directory that has BullMQ 5 or 6`);
  process.exitCode = 1;
}
