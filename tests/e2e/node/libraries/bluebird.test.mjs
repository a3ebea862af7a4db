// Bluebird with and without `asyncHooks`. Assent looks at it once in a process.
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { attach } from 'assent';
import Bluebird from 'bluebird';
import { bankA, makeClient, makeGate } from '../banks.mjs';
import { createNotes, readNotes } from './notes.mjs';

const client = makeClient(), pool = attach('bank_a', bankA.makePool());
Bluebird.config({ asyncHooks: true });

test('only a copy without asyncHooks causes a warning, and only one', async t => {
  const require = createRequire(import.meta.url), copy = `${tmpdir()}/copy/bluebird`, { mock } = t.mock.method(process, 'emitWarning', () => {});
  cpSync(dirname(require.resolve('bluebird/package.json')), copy, { recursive: true });
  require(copy);
  for (let round = 0; round < 2; round++) await client.transaction(() => pool.query('SELECT 1'));
  assert.deepEqual(mock.calls.map(({ arguments: [text] }) => /copy.bluebird.*asyncHooks: true.*query builder/.test(text)), [true]);
});

test('with asyncHooks, the callbacks of one tick stay in their transactions', async () => {
  await createNotes(bankA);
  await pool.query('DELETE FROM notes');
  const met = makeGate();
  let arrived = 0;
  const write = async id => {
    if (++arrived === 2) met.open();
    await met.opened;
    const insert = each => pool.query('INSERT INTO notes VALUES ($1)', [each]);
    const build = each => ({ then: (...callbacks) => insert(each).then(...callbacks) }); // Like an ORM's query, it starts in then().
    await Promise.all([Bluebird.map([id], insert), Bluebird.map([id + 10], async each => build(each))]);
  };
  await Promise.all([assert.rejects(client.transaction(() => write(1).then(() => assert.fail('declined'))), /declined/), client.transaction(() => write(2))]);
  assert.deepEqual(await readNotes(bankA), [2, 12]);
});
