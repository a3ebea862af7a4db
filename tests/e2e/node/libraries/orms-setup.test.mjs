// What docs/guide/node.md says of single ORMs, and the set-ups that attach() refuses.
import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { beforeEach, test } from 'node:test';
import { PrismaPg } from '@prisma/adapter-pg';
import prisma7 from '@prisma/client';
import { attach, outside } from 'assent';
import { build } from 'esbuild';
import knex from 'knex';
import { sql } from 'kysely';
import { Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { bankA, bankB, bankM, makeClient, makeGate } from '../banks.mjs';
import { readSection } from '../pages.mjs';
import { settings } from '../settings.mjs';
import { createNotes, readNotes } from './notes.mjs';
import { contract, makePool, makePrisma7, openOrm } from './orms.mjs';

const client = makeClient();
const failure = new Error('on purpose');
const { host, port } = settings('bank_a');
const url = `postgres://app@localhost:${port}/bank?host=${encodeURIComponent(host)}`;
const INSERT = 'INSERT INTO notes VALUES (1)';

const minified = await loadMinified();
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

const blocks = readSection('Frameworks and ORMs');

test('the page sets up each ORM', () => assert.deepEqual(blocks.map(({ heading }) => heading), Object.keys(USES)));

for (const { heading, code } of blocks) {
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

/** The adapters and their copy of pg, as a production build has them. */
async function loadMinified() {
  const outfile = `${tmpdir()}/minified.mjs`, contents = `export { default as postgres } from '@prisma/orm-postgres/runtime';
    export { PrismaPg } from '@prisma/adapter-pg'; export { Pool } from 'pg';`;
  const banner = { js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);" };
  await build({ stdin: { contents, resolveDir: import.meta.dirname }, outfile, banner, bundle: true, minify: true, platform: 'node', format: 'esm' });
  return import(outfile);
}

function makeMinifiedPool(t) {
  const pool = new minified.Pool({ ...settings('bank_a'), max: 1 }).on('error', () => {});
  t.after(() => pool.end());
  return pool;
}

test('a minified Prisma 8 works again after a branch has lost its connection, and after a failed ping', async t => {
  const pool = attach('bank_a', makeMinifiedPool(t)), db = minified.postgres({ contract, pg: pool });
  const insert = id => db.orm.public.Note.create({ id });
  await assert.rejects(client.transaction(async () => {
    await insert(1);
    await assert.rejects(pool.query('SELECT pg_terminate_backend(pg_backend_pid())'));
    await insert(2);
  }));
  await client.transaction(() => insert(3));
  const later = Date.now() + 3_600_000, clock = t.mock.method(Date, 'now', () => later); // Prisma pings a connection that was idle.
  let hasFailedPing = false;
  pool.once('acquire', raw => (hasFailedPing = !!raw.connection.stream.destroy()));
  await insert(4);
  clock.mock.restore();
  pool.on('release', (error, connection) => void connection.query('ROLLBACK').catch(() => {}));
  await client.transaction(() => Promise.all([5, 6, 7].map(insert)));
  assert.deepEqual([hasFailedPing, await readNotes(bankA)], [true, [3, 4, 5, 6, 7]]);
});

test('a pool refuses a minified Prisma 7 that is not attached, also beside one that is', async t => {
  const pool = attach('bank_a', makeMinifiedPool(t)), open = () => new prisma7.PrismaClient({ adapter: new minified.PrismaPg(pool) });
  const bare = open(), db = attach('bank_a', open()), create = (on, id) => on.note.create({ data: { id } });
  for (const write of [() => create(bare, 1), () => bare.$transaction([create(bare, 1)])]) {
    await assert.rejects(write(), /Pass the PrismaClient to attach\(\)/);
    await assert.rejects(client.transaction(write), /Pass the PrismaClient to attach\(\)/);
  }
  await client.transaction(() => create(db, 2));
  await db.$transaction(tx => create(tx, 3));
  assert.deepEqual(await readNotes(bankA), [2, 3]);
});

test("an ORM that bypasses Assent's patch fails before its statement is sent", async t => {
  const knexDb = knex({ client: 'pg', connection: url }), sequelize = new Sequelize(url, { logging: false });
  const source = await new DataSource({ type: 'postgres', url }).initialize();
  t.after(() => Promise.all([knexDb.destroy(), sequelize.close(), source.destroy()]));
  for (const [db, patched, insert] of [
    [knexDb, [[knexDb.client, 'acquireConnection'], [knexDb.client.pool, 'acquire']], () => knexDb.raw(INSERT)],
    [sequelize, [[sequelize.connectionManager, 'getConnection']], () => sequelize.query(INSERT)],
    [source, [[source.driver, 'obtainMasterConnection']], () => source.query(INSERT)],
  ]) {
    attach('bank_a', db);
    for (const [owner, name] of patched) delete owner[name];
    await assert.rejects(client.transaction(insert), /this release of \w+ \(\d[\d.]+\) bypasses \w+\(\).*Install a tested one/);
  }
  assert.deepEqual(await readNotes(bankA), []);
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
  refuse(prisma, /this release of Prisma \(7\.10\.\d+\) lacks dataloader/);
  const release = _clientVersion => Object.assign(makePrisma7(makePool(bankA)), { _clientVersion });
  refuse(release('6.19.3'), /Prisma \(6\.19\.3\) cannot take part, because its engine.*@prisma\/client 7\.10/);
  attach('bank_a', release('7.99.0'));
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

test("Sequelize's findCreateFind() survives a concurrent insert only with ignoreDuplicates", async () => {
  const { Note } = openOrm('Sequelize', bankA);
  const create = (id, options) => client.transaction(async t => {
    const [note, isNew] = await Note.findCreateFind({ where: { id }, ...options });
    await (await t.connect('bank_b', bankB.pool)).query('INSERT INTO notes VALUES ($1)', [note.id]);
    return isNew;
  });
  assert.equal(await create(1, { ignoreDuplicates: true }), true);
  Note.beforeCreate(({ id }) => bankA.admin.query('INSERT INTO notes VALUES ($1)', [id]));
  await assert.rejects(create(2), /aborted/);
  assert.equal(await create(3, { ignoreDuplicates: true }), false);
  assert.deepEqual(await Promise.all([bankA, bankB].map(readNotes)), [[1, 2, 3], [1, 3]]);
});
