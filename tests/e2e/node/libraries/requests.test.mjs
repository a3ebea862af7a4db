// What a transaction on one PostgreSQL database costs through each ORM.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { bankA, makeClient } from '../banks.mjs';
import { countRequests, meter } from '../meter.mjs';
import { createNotes } from './notes.mjs';
import { listOrms, openOrm } from './orms.mjs';

const client = makeClient();
await createNotes(bankA);
await bankA.pool.query('DELETE FROM notes');

const { connect } = pg.Client.prototype;
pg.Client.prototype.connect = function (...args) {
  meter(this);
  return connect.apply(this, args);
};

let lastId = 0;

for (const name of listOrms(bankA)) {
  test(`${name}: the requests of a write, of one in the ORM's transaction, and of a read`, async () => {
    const db = await openOrm(name, bankA), counts = [];
    const insert = handle => handle.insert(++lastId), read = () => db.has(1);
    for (const [work, options] of [[() => insert(db)], [() => db.transaction(insert)], [read], [read, { readOnly: true }]]) {
      counts.push(await countRequests(() => client.transaction(work, options)));
    }
    // Here Prisma 8 reads with cursors, and puts each one in a transaction of its own.
    assert.deepEqual(counts, name === 'Prisma 8' ? [7, 7, 6, 6] : [4, 6, 3, 3]);
  });
}
