// The stage's Redis, and the scripts that its agent may run.
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { after } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export const connection = { host: '127.0.0.1', port: Number(process.env.STAGE_JOBS_PORT) };

/** Runs the command `assent-scripts`. */
export async function printScripts(...words) {
  const program = fileURLToPath(new URL('../../../../build/node/print-scripts.js', import.meta.url));
  return (await promisify(execFile)(process.execPath, [program, ...words], { cwd: new URL('.', import.meta.url) })).stdout;
}

export const allowScripts = lines => writeFileSync(process.env.STAGE_SCRIPTS_FILE, lines);

/** Starts a second server for the file's tests, and returns its socket's path. */
export async function startRedis() {
  const cwd = mkdtempSync(`${tmpdir()}/redis-`), path = `${cwd}/socket`;
  const server = spawn('redis-server', ['--port', '0', '--unixsocket', path, '--save', ''], { cwd });
  after(() => server.kill());
  for await (const line of createInterface(server.stdout)) if (/ready to accept/i.test(line)) return path;
  throw new Error('redis-server has not started');
}
