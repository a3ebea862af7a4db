// How ../adapter.mjs sends the shared scenarios' statements through each ORM. A process needs one ORM, so a function imports only its own.
import { attach, DeadlockError } from 'assent';

/** Longer than any scenario, because a new connection would change the requests. */
const IDLE_MS = 3_600_000;

/** These are not the releases that ../adapter.mjs would find. */
export const loadDriver = name => import(name);

/**
 * Each function returns `query(sql)`, and attaches the ORM with one connection. An ORM with its own pool also returns `borrow()` and
 * `close()`. The others call `openPool()`.
 */
export const ORMS = {
  async drizzle({ resource, isPg, openPool }) {
    const { drizzle } = await import(isPg ? 'drizzle-orm/node-postgres' : 'drizzle-orm/mysql2');
    const bank = openPool(), db = drizzle(attach(resource, bank.pool));
    return { ...bank, query: sql => db.execute(sql) };
  },

  async kysely({ resource, isPg, openPool }) {
    const { CompiledQuery, Kysely, MysqlDialect, PostgresDialect } = await import('kysely');
    const bank = openPool(), pool = attach(resource, bank.pool);
    const db = new Kysely({ dialect: isPg ? new PostgresDialect({ pool }) : new MysqlDialect({ pool: pool.pool }) });
    return { ...bank, query: sql => db.executeQuery(CompiledQuery.raw(sql)) };
  },

  async knex({ resource, isPg, options, onConnection }) {
    const { default: knex } = await import('knex');
    const afterCreate = (raw, done) => {
      onConnection(raw);
      done();
    };
    // Knex logs to standard output, which is for the adapter's answers.
    const log = { warn: console.error, error: console.error };
    const db = attach(resource, knex({ client: isPg ? 'pg' : 'mysql2', connection: options, pool: { min: 1, max: 1, afterCreate }, log }));
    return {
      query: sql => db.raw(sql),
      borrow: async () => db.client.releaseConnection(await db.client.acquireConnection()),
      close: () => db.destroy(),
    };
  },

  async typeorm({ resource, isPg, options: { user: username, ...address }, onConnection }) {
    const { DataSource } = await import('typeorm');
    const extra = isPg ? { idleTimeoutMillis: IDLE_MS } : {};
    const db = await attach(resource, new DataSource({ type: isPg ? 'postgres' : 'mariadb', username, ...address, poolSize: 1, extra })).initialize();
    (isPg ? db.driver.master : db.driver.pool).on('acquire', onConnection);
    return {
      query: sql => db.query(sql),
      async borrow() {
        const runner = db.createQueryRunner();
        await runner.connect();
        await runner.release();
      },
      close: () => db.destroy(),
    };
  },

  async sequelize({ resource, isPg, options: { user: username, ...address }, onConnection }) {
    const { Sequelize } = await import('sequelize');
    const options = { dialect: isPg ? 'postgres' : 'mysql', username, ...address, logging: false, pool: { max: 1, idle: IDLE_MS } };
    const db = attach(resource, new Sequelize({ ...options, hooks: { afterConnect: onConnection } })), manager = db.connectionManager;
    return {
      query: sql => db.query(sql),
      borrow: async () => manager.releaseConnection(await manager.getConnection()),
      close: () => db.close(),
    };
  },

  async prisma7({ resource, openPool }) {
    const [{ default: prisma }, { PrismaPg }] = await Promise.all([import('@prisma/client'), import('@prisma/adapter-pg')]);
    const bank = openPool(), db = attach(resource, new prisma.PrismaClient({ adapter: new PrismaPg(bank.pool) }));
    // Prisma keeps only the message of a statement's error.
    const restore = error => Promise.reject(/deadlock across/.test(error.message) ? new DeadlockError(error.message) : error);
    return { ...bank, query: sql => db.$executeRawUnsafe(sql).catch(restore) };
  },
};
