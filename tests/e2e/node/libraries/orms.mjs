// Each ORM on each kind of database, behind the same few functions. They work on the table `notes`, which has only an id.
import { after } from 'node:test';
import { PrismaPg } from '@prisma/adapter-pg';
import prisma7 from '@prisma/client';
import { defineContract, postgres15, postgresDriver } from '@prisma/orm-postgres/contract-builder';
import postgres from '@prisma/orm-postgres/runtime';
import { attach } from 'assent';
import { eq } from 'drizzle-orm';
import * as mysqlCore from 'drizzle-orm/mysql-core';
import { drizzle as drizzleMysql } from 'drizzle-orm/mysql2';
import { drizzle as drizzlePg } from 'drizzle-orm/node-postgres';
import * as pgCore from 'drizzle-orm/pg-core';
import knex from 'knex';
import { Kysely, MysqlDialect, PostgresDialect } from 'kysely';
import mysql from 'mysql2';
import pg from 'pg';
import Cursor from 'pg-cursor';
import { DataTypes, Sequelize } from 'sequelize';
import { DataSource, EntitySchema } from 'typeorm';
import { settings } from '../settings.mjs';

export const POOL_SIZE = 3;

const closers = [];
after(() => Promise.all(closers.map(close => close())));

export function makePool({ resource, driver }) {
  const options = settings(resource);
  const pool = driver === 'pg' ? new pg.Pool({ ...options, max: POOL_SIZE }) : mysql.createPool({ ...options, connectionLimit: POOL_SIZE });
  closers.push(() => new Promise(resolve => pool.end(resolve)));
  return pool.on('error', () => {});
}

export const makePrisma7 = pool => new prisma7.PrismaClient({ adapter: new PrismaPg(pool) });

export const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, ({ field, model, type }) => ({
  models: { Note: model('Note', { fields: { id: field.column(type.Int()).id() } }).sql({ table: 'notes' }) },
}));

/**
 * Each function returns a handle with `insert(id)`, `has(id)` and `transaction(work, isolation)`, whose `work` gets another handle.
 * `stream()` yields the rows, if the ORM has streams.
 */
const ORMS = {
  Drizzle(bank) {
    const isPg = bank.driver === 'pg';
    const notes = isPg ? pgCore.pgTable('notes', { id: pgCore.integer() }) : mysqlCore.mysqlTable('notes', { id: mysqlCore.int() });
    const wrap = db => ({
      insert: id => db.insert(notes).values({ id }),
      has: async id => (await db.select().from(notes).where(eq(notes.id, id))).length > 0,
      transaction: (work, isolationLevel) => db.transaction(tx => work(wrap(tx)), isolationLevel && { isolationLevel }),
      stream: isPg ? undefined : () => db.select().from(notes).iterator(),
    });
    const pool = makePool(bank);
    return wrap(isPg ? drizzlePg(attach(bank.resource, pool)) : drizzleMysql(attach(bank.resource, pool.promise())));
  },

  Kysely(bank) {
    const pool = attach(bank.resource, makePool(bank));
    const begin = (db, isolation) => (isolation ? db.startTransaction().setIsolationLevel(isolation) : db.startTransaction());
    const wrap = db => ({
      insert: id => db.insertInto('notes').values({ id }).execute(),
      has: async id => !!(await db.selectFrom('notes').select('id').where('id', '=', id).executeTakeFirst()),
      // Only this form of Kysely's transactions has savepoints.
      async transaction(work, isolation) {
        const isNested = db.isTransaction, tx = await (isNested ? db.savepoint('inner') : begin(db, isolation)).execute();
        try {
          await work(wrap(tx));
        } catch (error) {
          await (isNested ? tx.rollbackToSavepoint('inner') : tx.rollback()).execute();
          throw error;
        }
        await (isNested ? tx.releaseSavepoint('inner') : tx.commit()).execute();
      },
      stream: () => db.selectFrom('notes').select('id').stream(1),
    });
    return wrap(new Kysely({ dialect: bank.driver === 'pg' ? new PostgresDialect({ pool, cursor: Cursor }) : new MysqlDialect({ pool }) }));
  },

  Knex({ resource, driver }) {
    const root = attach(resource, knex({ client: driver, connection: settings(resource), pool: { min: 0, max: POOL_SIZE } }));
    closers.push(() => root.destroy());
    const wrap = db => ({
      insert: id => db('notes').insert({ id }),
      has: async id => !!(await db('notes').where({ id }).first()),
      transaction: (work, isolationLevel) => db.transaction(tx => work(wrap(tx)), { isolationLevel }),
      stream: () => db('notes').stream(),
    });
    return wrap(root);
  },

  async TypeORM({ resource, driver }) {
    const { user: username, ...address } = settings(resource);
    const Note = new EntitySchema({ name: 'Note', tableName: 'notes', columns: { id: { type: Number, primary: true } } });
    const type = driver === 'pg' ? 'postgres' : process.env.STAGE_BANK_M_KIND;
    const source = attach(resource, new DataSource({ type, username, ...address, entities: [Note], poolSize: POOL_SIZE }));
    await source.initialize();
    closers.push(() => source.destroy());
    const wrap = manager => ({
      insert: id => manager.insert(Note, { id }),
      has: id => manager.existsBy(Note, { id }),
      transaction: (work, isolation) => manager.transaction(...(isolation ? [isolation.toUpperCase()] : []), tx => work(wrap(tx))),
      async *stream() {
        yield* await manager.createQueryBuilder(Note, 'note').select('id').stream();
      },
    });
    return { ...wrap(source.manager), manager: source.manager };
  },

  Sequelize({ resource, driver }) {
    const { user: username, ...address } = settings(resource), dialect = driver === 'pg' ? 'postgres' : 'mysql';
    const db = attach(resource, new Sequelize({ dialect, username, ...address, logging: false, pool: { max: POOL_SIZE } }));
    const Note = db.define('note', { id: { type: DataTypes.INTEGER, primaryKey: true } }, { timestamps: false });
    closers.push(() => db.close());
    const wrap = transaction => ({
      insert: id => Note.create({ id }, { transaction }),
      has: async id => !!(await Note.findByPk(id, { transaction })),
      transaction: (work, isolation) => db.transaction({ transaction, isolationLevel: isolation?.toUpperCase() }, tx => work(wrap(tx))),
    });
    return { ...wrap(), Note };
  },

  'Prisma 7'(bank) {
    const wrap = db => ({
      insert: id => db.note.create({ data: { id } }),
      has: async id => !!(await db.note.findUnique({ where: { id } })),
      transaction: (work, isolation) =>
        db.$transaction(tx => work(wrap(tx)), { isolationLevel: isolation && 'Serializable', maxWait: 60_000, timeout: 60_000 }),
    });
    return wrap(attach(bank.resource, makePrisma7(makePool(bank))));
  },

  'Prisma 8'(bank) {
    const wrap = db => ({
      insert: id => db.orm.public.Note.create({ id }),
      has: async id => !!(await db.orm.public.Note.first({ id })),
      transaction: (work, isolation) => db.transaction(tx => work(wrap(tx)), isolation && { isolationLevel: 'Serializable' }),
      stream: () => db.orm.public.Note.all(),
    });
    return wrap(postgres({ contract, pg: attach(bank.resource, makePool(bank)), cursor: { batchSize: 1 } }));
  },
};

export const listOrms = bank => Object.keys(ORMS).filter(name => bank.driver === 'pg' || !name.startsWith('Prisma'));

export const openOrm = (name, bank) => ORMS[name](bank);
