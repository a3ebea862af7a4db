import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Loads the addon, which contains the client library. */
export function loadAddon(): unknown {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- an addon cannot be imported
    return require('./assent.node');
  } catch (cause) {
    throw new Error(`assent: cannot load the client library. ${explain()}`, { cause });
  }
}

/** The loader's own message misleads: for another processor, it says that the file does not exist. */
function explain(): string {
  if (process.platform !== 'linux') return `It works only on Linux, and this is ${process.platform}. Use a Linux container.`;
  let needed;
  try {
    needed = readFileSync(join(__dirname, 'platform.txt'), 'utf8').trim();
  } catch {
    return 'Its files are missing. If you use a bundler, mark "assent" as external.';
  }
  const glibc = (process.report?.getReport() as { header?: { glibcVersionRuntime?: string } }).header?.glibcVersionRuntime;
  return `This copy needs ${needed} or later, and this machine is ${process.arch} ${glibc ? `with glibc ${glibc}` : 'without glibc'}. ` +
    'Install the package from a git clone, which compiles it here, or run "npm pack" on a machine like this one.';
}
