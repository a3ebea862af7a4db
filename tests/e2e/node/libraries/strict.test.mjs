// ORMs and queues on resources that are attached with `strict`.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { attach, outside } from 'assent';
import { Queue } from 'bullmq';
import { bankA, bankM, makeClient } from '../banks.mjs';
import { createNotes, readNotes } from './notes.mjs';
import { listOrms, makePool, makePrisma7, openOrm } from './orms.mjs';
import { allowScripts, connection, printScripts } from './queues.mjs';

const client = makeClient();

for (const bank of [bankA, bankM]) {
  for (const name of listOrms(bank)) {
    test(`${name} on ${bank.driver} writes only in a transaction or in outside()`, async () => {
      await createNotes(bank);
      await bank.pool.query('DELETE FROM notes');
      attach(bank.resource, makePool(bank), { strict: true });
      const db = await outside(() => openOrm(name, bank));
      await outside(() => db.insert(1));
      await client.transaction(() => db.transaction(tx => tx.insert(2)));
      await assert.rejects(async () => db.insert(3));
      assert.deepEqual(await readNotes(bank), [1, 2]);
    });
  }
}

test('Prisma 7 does not send a call without a transaction along with one from outside()', async () => {
  await bankA.pool.query('DELETE FROM notes');
  const db = attach('bank_a', makePrisma7(makePool(bankA)), { strict: true });
  const insert = id => db.$transaction([db.note.create({ data: { id } })]);
  await outside(() => insert(1));
  const results = await Promise.allSettled([outside(() => insert(2)), insert(3)]);
  assert.deepEqual(results.map(({ status }) => status), ['fulfilled', 'rejected']);
  assert.deepEqual(await readNotes(bankA), [1, 2]);
});

test('BullMQ adds jobs only in a transaction or in outside()', async context => {
  allowScripts(await printScripts());
  const queue = attach('jobs', new Queue(randomUUID(), { connection }), { strict: true });
  context.after(() => queue.close());
  await outside(() => queue.add('first', {}));
  await client.transaction(() => queue.add('second', {}));
  await assert.rejects(queue.add('lost', {}), { name: 'UsageError', message: /jobs is strict/ });
  assert.equal(await queue.count(), 2);
});
