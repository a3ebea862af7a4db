// integrations-adapter.mjs LIBRARY: runs the checks of ../../rules/integrations.py through an ORM, or with BullMQ.
import { randomUUID } from 'node:crypto';
import { attach, Client } from 'assent';
import { run, serve } from '../programs.mjs';
import { allowScripts, connection, printScripts } from './queues.mjs';

/** One for each of the concurrent transactions. */
const POOL_SIZE = 3;
const client = new Client(), databases = new Map(), closers = [() => client.close()];
let queue;

async function openPool({ isPg, options }) {
  const { default: driver } = await import(isPg ? 'pg' : 'mysql2/promise');
  const pool = isPg ? new driver.Pool({ ...options, max: POOL_SIZE }) : driver.createPool({ ...options, connectionLimit: POOL_SIZE });
  closers.push(() => pool.end());
  return pool;
}

const findRows = result => result.rows ?? result[0];

/** Each function attaches one database. It returns `save(row)`, and `query(sql)`, which gives the rows of a read. */
const LIBRARIES = {
  async drizzle(bank) {
    const { drizzle } = await import(bank.isPg ? 'drizzle-orm/node-postgres' : 'drizzle-orm/mysql2');
    const { pgTable, mysqlTable = pgTable, integer, int = integer, text } = await import(bank.isPg ? 'drizzle-orm/pg-core' : 'drizzle-orm/mysql-core');
    const db = drizzle(attach(bank.resource, await openPool(bank))), marks = mysqlTable('marks', { program: int(), mark: text() });
    return { save: row => db.insert(marks).values(row), query: sql => db.execute(sql).then(findRows) };
  },

  async kysely(bank) {
    const { CompiledQuery, Kysely, MysqlDialect, PostgresDialect } = await import('kysely'), pool = attach(bank.resource, await openPool(bank));
    const db = new Kysely({ dialect: bank.isPg ? new PostgresDialect({ pool }) : new MysqlDialect({ pool: pool.pool }) });
    return { save: row => db.insertInto('marks').values(row).execute(), query: sql => db.executeQuery(CompiledQuery.raw(sql)).then(findRows) };
  },

  async knex({ resource, isPg, options }) {
    const { default: knex } = await import('knex');
    const db = attach(resource, knex({ client: isPg ? 'pg' : 'mysql2', connection: options, pool: { max: POOL_SIZE } }));
    closers.push(() => db.destroy());
    return { save: row => db('marks').insert(row), query: sql => db.raw(sql).then(findRows) };
  },

  async typeorm({ resource, isPg, options: { user: username, ...address } }) {
    const { DataSource, EntitySchema } = await import('typeorm');
    const Mark = new EntitySchema({ name: 'marks', columns: { program: { type: Number, primary: true }, mark: { type: String, primary: true } } });
    const db = attach(resource, new DataSource({ type: isPg ? 'postgres' : 'mariadb', username, ...address, entities: [Mark], poolSize: POOL_SIZE }));
    await db.initialize();
    closers.push(() => db.destroy());
    return { save: row => db.manager.save(Mark, row), query: sql => db.query(sql) };
  },

  async sequelize({ resource, isPg, options: { user: username, ...address } }) {
    const { DataTypes: { INTEGER, STRING }, Sequelize } = await import('sequelize');
    const db = attach(resource, new Sequelize({ dialect: isPg ? 'postgres' : 'mysql', username, ...address, logging: false, pool: { max: POOL_SIZE } }));
    const Mark = db.define('mark', { program: { type: INTEGER, primaryKey: true }, mark: { type: STRING, primaryKey: true } }, { timestamps: false });
    closers.push(() => db.close());
    return { save: row => Mark.create(row), query: sql => db.query(sql).then(([rows]) => rows) };
  },

  async prisma7(bank) {
    const { default: { PrismaClient } } = await import('@prisma/client'), { PrismaPg } = await import('@prisma/adapter-pg');
    const db = attach(bank.resource, new PrismaClient({ adapter: new PrismaPg(await openPool(bank)) }));
    return { save: data => db.mark.create({ data }), query: sql => db.$queryRawUnsafe(sql) };
  },

  /** Its raw queries need typed columns, so these go to the pool. */
  async prisma8(bank) {
    const { defineContract, postgres15, postgresDriver } = await import('@prisma/orm-postgres/contract-builder');
    const { default: postgres } = await import('@prisma/orm-postgres/runtime'), pg = attach(bank.resource, await openPool(bank));
    const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, ({ field, model, type }) => ({
      models: { Mark: model('Mark', { fields: { program: field.column(type.Int()), mark: field.column(type.String()).id() } }).sql({ table: 'marks' }) },
    }));
    const db = postgres({ contract, pg });
    return { save: row => db.orm.public.Mark.create(row), query: sql => pg.query(sql).then(findRows) };
  },

  async bullmq(bank) {
    const pool = attach(bank.resource, await openPool(bank)), query = sql => pool.query(sql).then(findRows);
    if (!queue) {
      const { Queue } = await import('bullmq');
      allowScripts(await printScripts());
      queue = attach('jobs', new Queue(randomUUID(), { connection }));
      closers.push(() => queue.close());
    }
    return { save: ({ program, mark }) => query(`INSERT INTO marks VALUES (${program}, '${mark}')`), query };
  },
};

async function open({ kind, ports }) {
  for (const [resource, port] of Object.entries(ports)) {
    const options = { host: '127.0.0.1', port, user: 'app', database: 'bank' };
    if (resource !== 'jobs') databases.set(resource, await LIBRARIES[process.argv[2]]({ resource, isPg: kind === 'postgresql', options }));
  }
  return { jobs: !!queue };
}

function makeBarrier(size) {
  const waiters = [];
  return () => new Promise(resolve => waiters.push(resolve) === size && waiters.splice(0).forEach(wake => wake()));
}

await serve(open, {
  transaction: (task, list) => client.transaction(() => run(task, list)),
  sql: (task, resource, text) => databases.get(resource).query(text),
  read: async (task, resource, text) => task.program.seen.push(String(Object.values((await databases.get(resource).query(text))[0])[0])),
  save: (task, resource, program, mark) => databases.get(resource).save({ program, mark }),
  meet: task => task.meet(),
  job: (task, mark) => queue.add('mark', { mark }),

  async apart(task, lists) {
    const meet = makeBarrier(lists.length), results = await Promise.allSettled(lists.map(list => run({ ...task, meet }, list)));
    for (const { reason } of results) if (reason) throw reason;
  },

  async jobs(task) {
    task.program.seen.push(...(await queue.getWaiting()).map(({ data }) => data.mark));
    await queue.drain();
  },
});
await Promise.all(closers.map(close => close()));
