// Builds the package's files. npm runs this for `npm pack`, and when it installs from a git repository.
'use strict';

const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');

const REMEDY = `On Debian or Ubuntu, run: sudo apt install gcc libc6-dev make libsodium-dev libssl-dev libzstd-dev uthash-dev zlib1g-dev
On Alpine, run: apk add build-base bsd-compat-headers libsodium-dev libsodium-static openssl-dev openssl-libs-static uthash-dev
Or run "npm pack" on another machine, and install that file, which needs no compiler.`;
const OLDEST_NODE = Number(require('../../package.json').engines.node.replace('>=', ''));
const TSC = 'node_modules/typescript/bin/tsc';
// Standard output belongs to `npm pack`, which prints the file's name there.
const TO_STDERR = ['ignore', 2, 2];
const include = process.env.NODE_INCLUDE || path.resolve(process.execPath, '../../include/node');

function fail(message) {
  console.error(`assent: ${message}`);
  process.exit(1);
}

/** A make that runs npm must not pass its own variables on. A newer compiler's warnings must not stop a user. */
function make(words, options) {
  return spawnSync('make', ['V=wheel', 'WERROR=', ...words], { env: { ...process.env, MAKEFLAGS: '', NODE_INCLUDE: include }, ...options });
}

/** Returns why this machine cannot compile the addon, or undefined if it can. */
function findObstacle() {
  for (const program of [(process.env.CC || 'cc').trim().split(/\s/)[0], 'make', 'readelf']) {
    if (spawnSync(program, ['--version']).error) return `${program} is not installed`;
  }
  const probe = make(['check-bundled'], { encoding: 'utf8' });
  return probe.status === 0 ? undefined : `the compiler says:\n${probe.stderr.trim()}`;
}

function buildWithAddon() {
  if (!fs.existsSync(path.join(include, 'node_api.h'))) {
    fail(`${include} lacks node_api.h. Install Node's headers. The builds from nodejs.org contain them.
On Alpine, run: apk add nodejs-dev
Or set NODE_INCLUDE to its folder.`);
  }
  const obstacle = findObstacle();
  if (obstacle) fail(`cannot compile the client library: ${obstacle}\n${REMEDY}`);

  const jobs = os.availableParallelism();
  if (make([`-j${jobs}`, 'node-files'], { stdio: TO_STDERR }).status !== 0) fail('make failed; its messages are above.');
}

/** Needs no program but Node. */
function buildWithoutAddon() {
  fs.rmSync('build/node', { recursive: true, force: true });
  const tsc = spawnSync(process.execPath, [TSC, '--project', 'libtx/node'], { stdio: TO_STDERR });
  if (tsc.status !== 0) fail('tsc failed; its messages are above.');
  fs.writeFileSync('build/node/platform.txt', 'none\n');
  console.error('assent: built without the client library, which needs Linux. Only the Client of "assent/testing" works in this copy.');
}

// npm only warns if Node does not match `engines`.
if (Number.parseInt(process.versions.node) < OLDEST_NODE) fail(`this is Node ${process.versions.node}. Use Node ${OLDEST_NODE} or later.`);
if (!fs.existsSync(TSC)) fail(`TypeScript is not installed. Run "npm ci --include=dev" in ${process.cwd()}.`);
if (process.platform === 'linux') buildWithAddon();
else buildWithoutAddon();
