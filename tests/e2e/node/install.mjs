// Installs the package outside the checkout, in both ways that users have.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'node:test';
import { pathToFileURL } from 'node:url';
import { commitCopy, newFolder, ROOT, run } from './checkout.mjs';

const REMEDY = /sudo apt install gcc libc6-dev make libsodium-dev libssl-dev libzstd-dev uthash-dev zlib1g-dev/;
// The headers that only the daemons and the full libtx may need. Node has its own uv.h.
const OTHER_HEADERS = ['raft.h', 'libpq-fe.h', 'mysql.h', 'nanomsg/nn.h', 'cjson/cJSON.h', 'xxhash.h', 'microhttpd.h'];

function write(folder, name, content) {
  fs.mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
  fs.writeFileSync(path.join(folder, name), content);
}

function once(make) {
  let value;
  return () => value ??= make();
}

/** Returns the environment of a compiler that cannot include these headers. The path is always the same, for ccache. */
function hideHeaders(...names) {
  const folder = path.join(process.env.ASSENT_BUILD, `without-${names[0]}`);
  for (const name of names) write(folder, name, `#error ${name} is not installed\n`);
  return { CPATH: folder, PKG_CONFIG_LIBDIR: folder };
}

const checkout = once(() => {
  const folder = commitCopy(newFolder());
  fs.symlinkSync(path.join(ROOT, 'node_modules'), path.join(folder, 'node_modules'));
  return folder;
});

// -O0 saves time.
const smallMachine = once(() => ({ ...hideHeaders(...OTHER_HEADERS), CFLAGS: '-O0' }));
const archive = once(() => path.join(checkout(), run(checkout(), ['npm', 'pack', '--silent'], smallMachine()).trim()));

/** Returns an application's folder. It finds the drivers and their types in its parent folder, which lacks Assent. */
function install(source, env) {
  const parent = newFolder(), app = path.join(parent, 'app');
  fs.symlinkSync(path.join(ROOT, 'node_modules'), path.join(parent, 'node_modules'));
  write(app, 'package.json', '{}');
  write(app, '.npmrc', 'allow-git=root\n');
  run(app, ['npm', 'install', source], env);
  return app;
}

/** Returns a PATH with only these programs. */
function keepPrograms(...names) {
  const bin = newFolder();
  for (const name of names) fs.symlinkSync(run(ROOT, ['sh', '-c', `command -v ${name}`]).trim(), path.join(bin, name));
  return bin;
}

const packed = once(() => install(archive(), { PATH: keepPrograms('node', 'npm', 'sh') }));
const gitUrl = once(() => {
  const link = path.join(os.tmpdir(), 'clone'); // npm cannot clone from a path with a space
  fs.symlinkSync(checkout(), link);
  return `git+${pathToFileURL(link)}`;
});
const inPackage = (app, name) => path.join(app, 'node_modules/assent', name);
const ADDON = 'build/node/assent.node';

const TRANSFER = `
const bank = Object.fromEntries(String(process.env.STAGE_BANK_A).split(' ').map(word => word.split('=')));
const a = new pg.Pool({ host: bank.host, port: Number(bank.port), user: 'app', database: 'bank' });
const m = mysql.createPool({ host: '127.0.0.1', port: Number(process.env.STAGE_BANK_M_PORT), user: 'app', database: 'bank' });
const BALANCE = 'SELECT balance FROM accounts WHERE id = 1';
const read = async () => [(await a.query(BALANCE)).rows[0].balance, Object((await m.query(BALANCE))[0])[0].balance];

async function main() {
  const before = await read();
  await new Client().transaction(async t => {
    await (await t.connect('bank_a', a)).query('UPDATE accounts SET balance = balance - 10 WHERE id = 1');
    await (await t.connect('bank_m', m)).query('UPDATE accounts SET balance = balance + 10 WHERE id = 1');
  });
  console.log(...(await read()).map((balance, i) => balance - before[i]));
  await Promise.all([a.end(), m.end()]);
}
main();
`;
const IMPORTS = "import { Client } from 'assent'; import * as pg from 'pg'; import * as mysql from 'mysql2/promise';";
const REQUIRES = "const { Client } = require('assent'), pg = require('pg'), mysql = require('mysql2/promise');";

function assertTransfer(app, file, env) {
  assert.equal(run(app, [process.execPath, file], env), '-10 10\n');
}

for (const [file, head] of [['transfer.mjs', IMPORTS], ['transfer.cjs', REQUIRES]]) {
  test(`${file} runs with the packed file, installed without a compiler`, () => {
    write(packed(), file, head + TRANSFER);
    assertTransfer(packed(), file);
  });
}

test('TypeScript finds the types for both kinds of module', () => {
  const checks = `import * as testing from 'assent/testing';
    // @ts-expect-error
    () => new Client().noSuchMethod();
    // @ts-expect-error
    () => testing.noSuchName;`;
  const files = ['typed.mts', 'typed.cts'];
  for (const file of files) write(packed(), file, IMPORTS + checks + TRANSFER);
  run(packed(), [path.join(ROOT, 'node_modules/.bin/tsc'), '--strict', '--skipLibCheck', '--module', 'node16', '--types', 'node', ...files]);
  for (const file of files) assertTransfer(packed(), file.replace('ts', 'js'));
});

test('npx finds assent-scripts, which asks for BullMQ', () => {
  assert.match(run(packed(), ['npx', '--no', 'assent-scripts'], {}, { fails: true }), /assent-scripts: cannot read the scripts of bullmq/);
});

test('import and require get the same classes', () => {
  for (const entry of ['assent', 'assent/testing']) {
    const script = `const required = require('${entry}'), names = Object.keys(required);
      import('${entry}').then(imported => console.log(names.length > 0, names.filter(name => imported[name] !== required[name])));`;
    assert.equal(run(packed(), [process.execPath, '-e', script]), 'true []\n');
  }
});

test('the package has the licences and the version of the library, and no sources or dependencies', () => {
  const files = run(ROOT, ['tar', '-tf', archive()]).trim().split('\n').map(name => name.replace('package/', ''));
  assert.deepEqual(files.filter(name => !/^build\/node\/.*\.(js|d\.ts)$/.test(name)).sort(),
    ['LICENSE', 'README.md', 'build/node/LICENSE.libsodium', 'build/node/LICENSE.openssl', ADDON,
      'build/node/platform.txt', 'docs/guide/node.md', 'package.json']);
  const { version } = JSON.parse(fs.readFileSync(inPackage(packed(), 'package.json')));
  assert.equal(version, /TX_VERSION "(.*)"/.exec(fs.readFileSync(path.join(ROOT, 'libtx/libtx.h'), 'utf8'))[1]);
  assert.deepEqual(fs.readdirSync(path.join(packed(), 'node_modules')).filter(name => name[0] !== '.'), ['assent']);
});

test('the lock file names no registry', () => {
  assert.doesNotMatch(fs.readFileSync(path.join(ROOT, 'package-lock.json'), 'utf8'), /"resolved"/);
});

test('the addon needs only glibc, and exports only what Node calls', () => {
  const addon = inPackage(packed(), ADDON);
  assert.deepEqual(run(ROOT, ['objdump', '--private-headers', addon]).match(/(?<=NEEDED +)(?!ld-linux)\S+/g), ['libc.so.6']);
  const names = run(ROOT, ['nm', '--dynamic', '--defined-only', '--just-symbols', addon]).trim().split('\n');
  assert.deepEqual(names.filter(name => !name.startsWith('node_api_module_')), ['napi_register_module_v1']);
});

const failToStart = (app, env) => run(app, [process.execPath, '-e', "new (require('assent').Client)()"], env, { fails: true });

/** Returns the error of a program whose copy of the package has been changed. */
function failToLoad(change) {
  const app = newFolder();
  fs.cpSync(packed(), app, { recursive: true });
  change(inPackage(app, ADDON), inPackage(app, 'build/node/platform.txt'));
  return failToStart(app);
}

function replaceIn(file, pattern, text) {
  fs.writeFileSync(file, fs.readFileSync(file, 'latin1').replace(pattern, text), 'latin1');
}

test('on another processor, the error names both', () => {
  const error = failToLoad((addon, platform) => {
    replaceIn(addon, /^(.{18})../s, '$1\xf3\0'); // the ELF header's e_machine
    replaceIn(platform, process.arch, 'riscv64');
  });
  assert.match(error, new RegExp(`needs riscv64 with glibc 2\\.\\d+ or later, and this machine is ${process.arch} .* git clone`));
});

test('with too old a glibc, the error names both versions', () => {
  const error = failToLoad((addon, platform) => {
    replaceIn(addon, /GLIBC_2/g, 'GLIBC_9');
    replaceIn(platform, 'glibc 2', 'glibc 9');
  });
  assert.match(error, /with glibc 9\.\d+ or later, and this machine is \w+ with glibc 2\.\d+\./);
});

test('an addon for another C library is refused, even if the system would load it', () => {
  const error = failToLoad((addon, platform) => replaceIn(platform, /glibc .*/, 'musl'));
  assert.match(error, /needs \w+ with musl, and this machine is \w+ with glibc .* git clone/);
});

/** Returns an environment in which Node reports another system. npm sees the real one, or it would look for cmd.exe. */
function pretendSystem(platform) {
  const folder = newFolder();
  write(folder, 'system.cjs',
    `if (!/npm(-cli.js)?$/.test(process.argv[1])) Object.defineProperty(process, 'platform', { value: '${platform}' });`);
  return { NODE_OPTIONS: `--require "${folder}/system.cjs"` };
}

// npm and git themselves need these programs.
const fromWindows = once(() =>
  install(gitUrl(), { ...pretendSystem('win32'), PATH: keepPrograms('node', 'npm', 'sh', 'git', 'basename', 'sed', 'uname') }));

for (const [platform, source, app] of [['darwin', 'the packed file', packed], ['win32', 'a git clone', fromWindows]]) {
  test(`on ${platform}, ${source} has the client for tests, and the real one asks for Linux`, () => {
    write(app(), 'testing.mjs', IMPORTS.replace("'assent'", "'assent/testing'") + TRANSFER);
    assertTransfer(app(), 'testing.mjs', { ...pretendSystem(platform), NODE_ENV: 'test' });
    assert.match(failToStart(app(), pretendSystem(platform)), new RegExp(`only on Linux, and this is ${platform}.*container.*assent/testing`));
  });
}

test('on Linux, a copy from another system asks for a new installation', () => {
  assert.match(failToStart(fromWindows()), /not built on Linux.* git clone/);
});

test('the package finds the tracer of an application whose OpenTelemetry it cannot import', () => {
  const app = newFolder();
  fs.cpSync(packed(), app, { recursive: true });
  const script = `const sdk = require(process.argv[1]);
    new sdk.NodeTracerProvider({ spanProcessors: [{ onStart() {}, onEnd: span => console.log(span.name) }] }).register();
    new (require('assent').Client)().transaction(() => {});`;
  assert.equal(run(app, [process.execPath, '-e', script, path.join(ROOT, 'node_modules/@opentelemetry/sdk-trace-node')]), 'assent.commit\n');
});

test('without its files, the error mentions bundlers', () => {
  assert.match(failToLoad((...files) => files.forEach(file => fs.rmSync(file))), /mark "assent" as external/);
});

test('a transfer runs with the package from a git clone', () => {
  const app = install(gitUrl(), smallMachine());
  write(app, 'transfer.mjs', IMPORTS + TRANSFER);
  assertTransfer(app, 'transfer.mjs');
});

for (const [missing, env, cause, remedy] of [
  ['a compiler', () => ({ CC: 'absent-cc' }), /absent-cc is not installed/, REMEDY],
  ["libsodium's header", () => hideHeaders('sodium.h'), /sodium.h is not installed/, REMEDY],
  ["OpenSSL's header", () => hideHeaders('openssl/ssl.h'), /ssl.h is not installed/, REMEDY],
  ["Node's header", () => ({ NODE_INCLUDE: newFolder() }), /lacks node_api.h/, /Install Node's headers/],
]) {
  test(`without ${missing}, the build names the packages`, () => {
    const error = run(checkout(), ['npm', 'run', 'prepare'], env(), { fails: true });
    assert.match(error, cause);
    assert.match(error, remedy);
  });
}
