// Bluebird, which runs all callbacks of one tick in the scope of the first.
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { attach } from 'assent';
import { bankA, makeClient, makeGate } from '../banks.mjs';
import { createNotes, readNotes } from './notes.mjs';

const require = createRequire(import.meta.url);

function loadCopy(name) {
  const folder = `${tmpdir()}/${name}/bluebird`;
  cpSync(dirname(require.resolve('bluebird/package.json')), folder, { recursive: true });
  return require(folder);
}

for (const asyncHooks of [false, true]) {
  test(`the callbacks of one tick stay in their transactions, with asyncHooks: ${asyncHooks}`, async () => {
    const Bluebird = loadCopy(`hooks-${asyncHooks}`), client = makeClient(), pool = attach('bank_a', bankA.makePool()), met = makeGate();
    Bluebird.config({ asyncHooks });
    await createNotes(bankA);
    await pool.query('DELETE FROM notes');
    let arrived = 0;
    const insert = each => pool.query('INSERT INTO notes VALUES ($1)', [each]);
    const build = each => ({ then: (...callbacks) => insert(each).then(...callbacks) }); // Like an ORM's query, it starts in then().
    const write = async id => {
      if (++arrived === 2) met.open();
      await met.opened;
      await Promise.all([
        Bluebird.map([id], insert), Bluebird.map([id + 10], build), Bluebird.resolve(id + 20).then(build), Bluebird.each([id + 30], build),
        Bluebird.reject(new Error()).catch(() => build(id + 40)).reflect(),
      ]);
    };
    await Promise.all([assert.rejects(client.transaction(() => write(1).then(() => assert.fail('declined'))), /declined/), client.transaction(() => write(2))]);
    assert.deepEqual(await readNotes(bankA), [2, 12, 22, 32, 42]);
  });
}

test('a release that Assent cannot patch causes one warning', t => {
  const { mock } = t.mock.method(process, 'emitWarning', () => {});
  loadCopy('old');
  delete require(`${tmpdir()}/old/bluebird/js/release/util.js`).contextBind;
  makeClient();
  makeClient();
  assert.deepEqual(mock.calls.map(({ arguments: [text] }) => /old.bluebird.*3\.7/.test(text)), [true]);
});
