// Bluebird, which runs all callbacks of one tick in the scope of the first.
import assert from 'node:assert/strict';
import { appendFileSync, cpSync, mkdtempSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { attach } from 'assent';
import { bankA, makeClient, makeGate } from '../banks.mjs';
import { createNotes, readNotes } from './notes.mjs';

const require = createRequire(import.meta.url);

/** Returns the folder of a copy that is not loaded yet. */
function makeCopy(name) {
  const folder = `${mkdtempSync(`${tmpdir()}/copy-`)}/bluebird`;
  cpSync(dirname(require.resolve(`${name}/package.json`)), folder, { recursive: true });
  return folder;
}

async function assertApart(Bluebird, client) {
  const pool = attach('bank_a', bankA.makePool()), met = makeGate();
  await createNotes(bankA);
  await pool.query('DELETE FROM notes');
  let arrived = 0;
  const insert = each => pool.query('INSERT INTO notes VALUES ($1)', [each]);
  const build = each => ({ then: (...callbacks) => insert(each).then(...callbacks) }); // Like an ORM's query, it starts in then().
  const later = value => Bluebird.resolve(value).then(each => each);
  const ways = [
    id => Bluebird.map([id], insert),
    id => Bluebird.map([id], build),
    id => Bluebird.map([later(id)], build, { concurrency: 1 }),
    id => Bluebird.map([build(id)], () => {}),
    id => Bluebird.filter(later([id]), build),
    id => Bluebird.resolve(id).then(build),
    id => later(id).tap(build),
    id => later([id]).spread(build),
    id => Bluebird.each([id], build),
    id => Bluebird.reduce([later(id)], (sum, each) => build(each), 0),
    id => Bluebird.join(later(id), later(), build),
    id => Bluebird.reject(new Error()).catch(() => build(id)).reflect(),
    id => Bluebird.using(later(id).disposer(insert), () => {}),
    Bluebird.coroutine(function* (id) {
      yield build(yield later(id));
    }),
  ];
  const write = async id => {
    if (++arrived === 2) met.open();
    await met.opened;
    await Promise.all(ways.map((way, i) => way(id + 10 * i)));
  };
  await Promise.all([assert.rejects(client.transaction(() => write(1).then(() => assert.fail('declined'))), /declined/), client.transaction(() => write(2))]);
  assert.deepEqual(await readNotes(bankA), ways.map((way, i) => 2 + 10 * i));
}

for (const [name, options] of [['bluebird'], ['bluebird', { asyncHooks: true }], ['bluebird35'], ['bluebird2']]) {
  test(`${name}${options ? ' with asyncHooks' : ''}: the callbacks of one tick stay in their transactions`, () => {
    const Bluebird = require(makeCopy(name));
    if (options) Bluebird.config(options);
    return assertApart(Bluebird, makeClient());
  });
}

for (const [how, load] of Object.entries({ require, import: async file => (await import(file)).default })) {
  test(`${how}() may load Bluebird after the first transaction`, async () => {
    const client = makeClient();
    await client.transaction(() => {});
    await assertApart(await load(require.resolve(makeCopy('bluebird'))), client);
  });
}

test('a release that Assent cannot patch stops each transaction', async () => {
  const client = makeClient(), folder = makeCopy('bluebird35');
  appendFileSync(require.resolve(folder), '\ndelete module.exports.prototype._proxy;');
  require(folder);
  await assert.rejects(client.transaction(assert.fail), { name: 'UsageError', message: /copy-.*Install Bluebird 3\.7/ });
});
