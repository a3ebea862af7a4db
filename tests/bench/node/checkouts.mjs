// Code that takes a connection from its pool for each statement, as an ORM does. The last statement writes, and the others read.
import assert from 'node:assert/strict';

let tenants = 0;

/** Each call names a new tenant. */
export const chooseTenant = start => `${start} = '${++tenants}'`;

const directly = (pool, sql, values) => pool.query(sql, values);

async function withLocalTenant(pool, sql, values) {
  const connection = await pool.connect();
  await connection.query('BEGIN');
  await connection.query(chooseTenant('SET LOCAL app.tenant'));
  const result = await connection.query(sql, values);
  await connection.query('COMMIT');
  connection.release();
  return result;
}

/** Checks that each read has a tenant of its own, if `tenant` is an expression for that. */
async function checkOut(count, query, tenant, banks, pool, account) {
  const select = tenant ? banks.select.replace('balance', `${tenant} AS tenant`) : banks.select;
  for (let i = 1, previous = 0; i < count; i++) {
    const result = await query(pool, select, [account]), seen = Number((result.rows ?? result[0])[0].tenant);
    assert.ok(!tenant || seen > previous, "a read has an earlier checkout's tenant");
    previous = seen;
  }
  await query(pool, banks.update, [-1, account]);
}

export const PG_TENANT = "current_setting('app.tenant')";

/** Returns the variants of the workload `checkouts_COUNT` or `locals_COUNT`. Both run the same code. */
export function listCheckouts(client, workload) {
  const [kind, count] = workload.split('_');
  const run = (banks, pool, account) => (kind === 'locals'
    ? checkOut(Number(count), withLocalTenant, PG_TENANT, banks, pool, account)
    : checkOut(Number(count), directly, banks.tenant, banks, pool, account));
  return {
    wrapped: (banks, account) => client.transaction(() => run(banks, banks.attached[0], account)),
    plain: (banks, account) => run(banks, banks.pools[0], account),
  };
}
