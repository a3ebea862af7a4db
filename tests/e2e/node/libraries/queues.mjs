// The stage's Redis, and the scripts that its agent may run.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export const connection = { host: '127.0.0.1', port: Number(process.env.STAGE_JOBS_PORT) };

/** Runs the command `assent-scripts`. */
export async function printScripts(...words) {
  const program = fileURLToPath(new URL('../../../../build/node/print-scripts.js', import.meta.url));
  return (await promisify(execFile)(process.execPath, [program, ...words], { cwd: new URL('.', import.meta.url) })).stdout;
}

export const allowScripts = lines => writeFileSync(process.env.STAGE_SCRIPTS_FILE, lines);
