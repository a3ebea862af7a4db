/** Loads the addon, which contains the client library, or explains why this machine cannot. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const REBUILD = 'Install the package from a git clone, which compiles it here, or run "npm pack" on a machine like this one.';

export function loadAddon(): unknown {
  if (process.platform !== 'linux') {
    throw makeError(`It works only on Linux, and this is ${process.platform}. Install and run the program in a Linux container. ` +
      'In tests, import Client from "assent/testing", which works here.');
  }
  // The build writes "x64 with glibc 2.34", "arm64 with musl" or "none".
  const needed = readText(join(__dirname, '../platform.txt'))?.trim();
  if (needed === 'none') throw makeError(`This copy lacks it, because it was not built on Linux. ${REBUILD}`);
  if (needed && !mayFit(needed)) throw makeError(explainMismatch(needed));
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- an addon cannot be imported
    return require('../assent.node');
  } catch (cause) {
    throw makeError(needed ? explainMismatch(needed) : 'Its files are missing. If you use a bundler, mark "assent" as external.', { cause });
  }
}

function makeError(reason: string, options?: ErrorOptions): Error {
  return new Error(`assent: cannot load the client library. ${reason}`, options);
}

function readText(file: string): string | undefined {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return undefined;
  }
}

/**
 * Checks the processor and the C library, because the system may load a mismatched addon, which then crashes. Node's report is too
 * slow for this.
 */
function mayFit(needed: string): boolean {
  const [processor, , libc] = needed.split(' '), usesMusl = readText('/proc/self/maps')?.includes('/ld-musl-');
  return processor === process.arch && (usesMusl === undefined || usesMusl === (libc === 'musl'));
}

function explainMismatch(needed: string): string {
  const glibc = (process.report?.getReport() as { header?: { glibcVersionRuntime?: string } }).header?.glibcVersionRuntime;
  return `This copy needs ${needed}${needed.includes('glibc') ? ' or later' : ''}, ` +
    `and this machine is ${process.arch} with ${glibc ? `glibc ${glibc}` : 'musl'}. ${REBUILD}`;
}
