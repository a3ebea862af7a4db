// Follows the commands under "Install" in docs/guide/node.md with several releases of npm.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'node:test';
import { commitCopy, newFolder, run } from '../checkout.mjs';

const clone = commitCopy(fs.mkdtempSync(path.join(os.tmpdir(), 'clone'))); // npm cannot clone from a path with a space
// These are the page's first two shell blocks, in this order.
const [fromFile, fromGit] = [...fs.readFileSync('docs/guide/node.md', 'utf8').matchAll(/^```sh\n(.*?)^```$/gms)]
  .map(([, commands]) => commands.replace(/^sudo apt .*/m, '').replaceAll('/path/to/assent', clone));

const PROGRAM = `const client = new (require('assent').Client)();
  client.transaction(t => t.execute('bank_a', 'SELECT 42 AS answer')).then(({ rows }) => console.log(rows[0].answer));`;

/** Returns a PATH that begins with this release of npm. */
function installNpm(release) {
  const folder = newFolder();
  run(folder, ['npm', 'install', '--prefix', folder, `npm@${release}`], { npm_config_prefer_offline: 'false' });
  return path.join(folder, 'node_modules/.bin') + path.delimiter + process.env.PATH;
}

for (const release of ['11', 'latest']) {
  test(`npm@${release}`, async t => {
    const env = { PATH: installNpm(release), CFLAGS: '-O0' }; // -O0 saves time.
    const version = run(clone, ['npm', '--version'], env).trim();
    for (const [source, commands] of [['the packed file', fromFile], ['a git URL', fromGit]]) {
      await t.test(`npm ${version} installs from ${source}`, () => {
        const app = newFolder();
        fs.writeFileSync(path.join(app, 'package.json'), '{}');
        run(app, ['sh', '-ec', commands], env);
        assert.equal(run(app, [process.execPath, '-e', PROGRAM]), '42\n');
      });
    }
  });
}
