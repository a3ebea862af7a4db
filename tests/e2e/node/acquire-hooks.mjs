// The checks for a pool's hook that chooses a tenant for each borrower.
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';
import { makeClient } from './banks.mjs';

const client = makeClient(), tenants = new AsyncLocalStorage();
const SQL = {
  pg: {
    hook: name => `SET app.tenant = '${name}'`,
    remedy: name => `SET LOCAL app.tenant = '${name}'`,
    look: "SELECT current_setting('app.tenant') AS tenant",
  },
  mysql2: { hook: name => `SET @tenant = '${name}'`, remedy: name => `SET @tenant = '${name}'`, look: 'SELECT @tenant AS tenant' },
};

/** `open()` returns an attached pool or ORM, as `query(sql)`, which returns the rows, and `addHook(hook)`. */
export function checkAcquireHook(title, { driver }, isVisible, open) {
  test(`${driver}: ${title} runs ${isVisible ? 'for each borrower' : 'once in a transaction, so a statement must choose the tenant'}`, async () => {
    const { query, addHook } = await open(), sql = SQL[driver];
    const look = name => tenants.run(name, async () => {
      if (!isVisible) await query(sql.remedy(name));
      return (await query(sql.look))[0].tenant;
    });
    addHook(connection => connection.query(sql.hook(tenants.getStore())));
    assert.deepEqual(await client.transaction(async () => [await look('a'), await look('b'), await look('c')]), ['a', 'b', 'c']);
    if (isVisible) assert.deepEqual(await client.transaction(() => Promise.all(['d', 'e', 'f'].map(look))), ['d', 'e', 'f']);
  });
}
