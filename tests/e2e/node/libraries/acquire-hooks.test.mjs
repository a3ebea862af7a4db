// The hooks that the ORMs' own pools run for each borrower.
import { after } from 'node:test';
import { attach } from 'assent';
import knex from 'knex';
import { checkAcquireHook } from '../acquire-hooks.mjs';
import { bankA, bankM } from '../banks.mjs';
import { settings } from '../settings.mjs';
import { openOrm } from './orms.mjs';

for (const bank of [bankA, bankM]) {
  checkAcquireHook("Sequelize's afterPoolAcquire", bank, true, () => {
    const { sequelize } = openOrm('Sequelize', bank).Note;
    return {
      query: async sql => (await sequelize.query(sql))[0],
      addHook: hook => sequelize.addHook('afterPoolAcquire', connection => hook(connection.promise?.() ?? connection)),
    };
  });

  checkAcquireHook("a listener for acquire on TypeORM's pool", bank, true, async () => {
    const { manager } = await openOrm('TypeORM', bank), { master, pool } = manager.dataSource.driver;
    return { query: sql => manager.query(sql), addHook: hook => (master ?? pool).on('acquire', hook) };
  });

  const db = attach(bank.resource, knex({ client: bank.driver, connection: settings(bank.resource) }));
  after(() => db.destroy());
  checkAcquireHook("Knex's acquireSuccess", bank, false, () => ({
    query: sql => db.raw(sql).then(result => result.rows ?? result[0]),
    addHook: hook => db.client.pool.on('acquireSuccess', (_, connection) => hook(connection)),
  }));
}
