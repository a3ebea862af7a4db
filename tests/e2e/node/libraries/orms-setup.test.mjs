// What docs/guide/node-orms.md says of single ORMs, and the set-ups that attach() refuses.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { beforeEach, test } from 'node:test';
import { PrismaPg } from '@prisma/adapter-pg';
import prisma7 from '@prisma/client';
import postgres from '@prisma/orm-postgres/runtime';
import { attach, outside } from 'assent';
import knex from 'knex';
import { sql } from 'kysely';
import { Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { bankA, bankB, bankM, makeClient, makeGate } from '../banks.mjs';
import { settings } from '../settings.mjs';
import { createNotes, readNotes } from './notes.mjs';
import { contract, makePool, makePrisma7, openOrm } from './orms.mjs';

const client = makeClient();
const failure = new Error('on purpose');
const { host, port } = settings('bank_a');
const url = `postgres://app@localhost:${port}/bank?host=${encodeURIComponent(host)}`;
const INSERT = 'INSERT INTO notes VALUES (1)';

await Promise.all([bankA, bankB, bankM].map(createNotes));
beforeEach(() => Promise.all([bankA, bankB, bankM].map(({ admin }) => admin.query('DELETE FROM notes'))));

const thenFail = work => assert.rejects(client.transaction(async () => {
  await work();
  throw failure;
}), error => error === failure);

/** For each heading of the page: how its `db` inserts a row, and how it closes its own pool. */
const USES = {
  Drizzle: [db => db.execute(INSERT)],
  Kysely: [db => sql.raw(INSERT).execute(db)],
  Knex: [db => db.withUserParams({}).raw(INSERT), db => db.destroy()],
  TypeORM: [db => db.query(INSERT), db => db.destroy()],
  Sequelize: [db => db.query(INSERT), db => db.close()],
  'Prisma 8': [db => db.orm.public.Note.create({ id: 1 })],
  'Prisma 7': [db => db.$extends({}).note.create({ data: { id: 1 } })],
};

const page = readFileSync('docs/guide/node-orms.md', 'utf8');
const blocks = [...page.matchAll(/^### (.*?)\n\n```js run\n(.*?)^```$/gms)];

test('the page has no code that is not run', () => assert.equal(blocks.length, page.match(/^```[jt]s/gm).length));

for (const [, heading, code] of blocks) {
  test(`the page's set-up of ${heading}`, async t => {
    const given = { attach, url, contract, pool: makePool(bankA), PrismaClient: prisma7.PrismaClient, load: name => import(name) };
    const body = code.replace(/^import (\w+) from/gm, 'import { default: $1 } from').replace(/^import (.*) from (.*);/gm, 'const $1 = await load($2);');
    const db = await new Function(...Object.keys(given), `return (async () => {\n${body}return [db];})();`)(...Object.values(given)).then(([made]) => made);
    const [insert, close] = USES[heading];
    t.after(() => close?.(db));
    await thenFail(() => insert(db));
    await client.transaction(() => insert(db));
    assert.deepEqual(await readNotes(bankA), [1]);
  });
}

test("Prisma 7's batches of one tick stay in their transactions", async () => {
  const db = attach('bank_a', makePrisma7(makePool(bankA))), gate = makeGate();
  let arrived = 0;
  const batch = async id => {
    if (++arrived === 3) gate.open();
    await gate.opened;
    await db.$transaction([db.note.create({ data: { id } }), db.note.count()]);
  };
  await Promise.all([thenFail(() => batch(1)), client.transaction(() => batch(2)), batch(3)]);
  assert.deepEqual(await readNotes(bankA), [2, 3]);
});

test('Prisma 8 works again after a branch has lost its connection', async () => {
  const pool = attach('bank_a', makePool(bankA)), db = postgres({ contract, pg: pool });
  const insert = id => db.orm.public.Note.create({ id });
  await assert.rejects(client.transaction(async () => {
    await insert(1);
    await assert.rejects(pool.query('SELECT pg_terminate_backend(pg_backend_pid())'));
    await insert(2);
  }));
  await client.transaction(() => insert(3));
  assert.deepEqual(await readNotes(bankA), [3]);
});

test('a pool refuses Prisma 7 unless its client is attached, whichever comes first', async () => {
  const remedy = /Pass the PrismaClient to attach\(\)/, data = { id: 1 };
  await assert.rejects(makePrisma7(attach('bank_a', makePool(bankA))).note.create({ data }), remedy);
  const pool = makePool(bankA), db = makePrisma7(pool);
  await db.note.count();
  assert.throws(() => attach('bank_a', pool), remedy);
  attach('bank_a', db);
  attach('bank_a', pool);
  await thenFail(() => db.note.create({ data }));
  await assert.rejects(makePrisma7(pool).note.create({ data }), remedy);
  assert.deepEqual(await readNotes(bankA), []);
});

test('attach() refuses other drivers, and releases without the methods that it needs', async () => {
  const refuse = (target, message) => assert.throws(() => attach('bank_a', target), { name: 'UsageError', message });
  refuse(knex({ client: 'cockroachdb' }), /set up for "cockroachdb". Use one of: pg, mysql2/);
  refuse(new Sequelize({ dialect: 'mariadb', dialectModule: {} }), /set up for "mariadb". Use one of: postgres, mysql/);
  refuse(new DataSource({ type: 'cockroachdb', timeTravelQueries: false }), /set up for "cockroachdb"/);
  refuse(new prisma7.PrismaClient({ adapter: new PrismaPg(url) }), /only on PostgreSQL, with a pool of pg/);
  const prisma = makePrisma7(makePool(bankA));
  delete prisma._requestHandler.dataloader;
  refuse(prisma, /this release of Prisma/);
  const db = knex({ client: 'pg', connection: url });
  await db.transaction(async trx => refuse(trx, /not one of its transactions/));
  await db.destroy();
});

for (const bank of [bankA, bankM]) {
  test(`Knex's clones from before attach() take part, on ${bank.driver}`, async t => {
    const root = knex({ client: bank.driver, connection: settings(bank.resource) });
    const [clone, other] = [root.withUserParams({}), root.withUserParams({})];
    t.after(() => root.destroy());
    attach(bank.resource, root);
    const insert = (db, id) => db('notes').insert({ id });
    const write = async () => {
      await insert(clone, 1);
      await clone.transaction(trx => insert(trx, 2));
      await insert(root, 3);
      await insert(other, 4);
    };
    await thenFail(write);
    assert.deepEqual(await readNotes(bank), []);
    assert.throws(() => attach('bank_b', other), { name: 'UsageError', message: /attached as bank_. already/ });
    attach(bank.resource, other);
    await client.transaction(write);
    await clone.transaction(trx => assert.rejects(client.transaction(() => insert(trx, 5)), /taken outside of the transaction/));
    await insert(clone, 6);
    assert.deepEqual(await readNotes(bank), [1, 2, 3, 4, 6]);
  });

  test(`Knex with a pool of ${bank.driver} takes part through that pool`, async () => {
    const pool = makePool(bank), root = knex({ client: bank.driver, connectionPool: pool }), clone = root.withUserParams({});
    assert.throws(() => attach(bank.resource, root), { name: 'UsageError', message: /Pass that pool to attach\(\)/ });
    attach(bank.resource, pool);
    const write = () => clone.transaction(trx => trx.raw(INSERT));
    await thenFail(write);
    await client.transaction(write);
    assert.deepEqual(await readNotes(bank), [1]);
  });
}

test('with replicas, a transaction reads from the primary', async t => {
  const [primary, replica] = ['bank_a', 'bank_b'].map(name => ({ ...settings(name), username: 'app' }));
  const sequelize = attach('bank_a', new Sequelize({ dialect: 'postgres', logging: false, replication: { write: primary, read: [replica] } }));
  const source = await attach('bank_a', new DataSource({ type: 'postgres', replication: { master: primary, slaves: [replica] } })).initialize();
  t.after(() => Promise.all([sequelize.close(), source.destroy()]));
  await bankA.admin.query(INSERT);
  const reads = [() => sequelize.query('SELECT id FROM notes', { type: 'SELECT' }), () => source.createQueryBuilder().from('notes').getRawMany()];
  for (const read of reads) {
    await client.transaction(async () => assert.deepEqual([await read(), await outside(read)], [[{ id: 1 }], []]));
  }
});

test("Sequelize's findOrCreate() cannot be prepared on PostgreSQL, and findCreateFind() can", async () => {
  const { Note } = openOrm('Sequelize', bankA);
  const create = method => client.transaction(async t => {
    await Note[method]({ where: { id: 1 } });
    await (await t.connect('bank_b', bankB.pool)).query(INSERT);
  });
  await assert.rejects(create('findOrCreate'), /temporary/);
  assert.deepEqual(await Promise.all([bankA, bankB].map(readNotes)), [[], []]);
  await create('findCreateFind');
  assert.deepEqual(await Promise.all([bankA, bankB].map(readNotes)), [[1], [1]]);
});
