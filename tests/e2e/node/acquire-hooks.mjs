// The checks for a pool's hook that chooses a tenant for each borrower, and for the remedy in docs/guide/pitfalls.md.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as tick } from 'node:timers/promises';
import { makeClient } from './banks.mjs';

const client = makeClient();
const SQL = {
  pg: {
    hook: name => `SET app.tenant = '${name}'`,
    remedy: name => `SET LOCAL app.tenant = '${name}'`,
    look: "SELECT current_setting('app.tenant') AS tenant",
  },
  mysql2: { hook: name => `SET @tenant = '${name}'`, remedy: name => `SET @tenant = '${name}'`, look: 'SELECT @tenant AS tenant' },
};

/**
 * `open()` returns an attached pool or ORM, as `query(sql)`, which returns the rows, and `addHook(hook)`. `hookName` is the name that
 * the warning must have, or `undefined` if no public interface shows the hook.
 */
export function checkAcquireHook(title, { resource, driver }, hookName, open) {
  test(`${driver}: ${title} runs once in a transaction, ${hookName ? 'with one warning' : 'unseen'}`, async t => {
    const { query, addHook } = await open(), sql = SQL[driver], emitWarning = t.mock.method(process, 'emitWarning', () => {});
    let current;
    const visit = async (tenants, choose) => {
      const seen = [];
      for (current of tenants) {
        if (choose) await query(choose(current));
        seen.push((await query(sql.look))[0].tenant);
        await tick(); // Let the pool take its connection back.
      }
      return seen;
    };
    assert.deepEqual(await client.transaction(() => visit(['a', 'b'], sql.hook)), ['a', 'b']);
    addHook(connection => connection.query(sql.hook(current)));
    assert.deepEqual(await visit(['c', 'd']), ['c', 'd']);
    assert.deepEqual(await client.transaction(() => visit(['e'])), ['e']);
    assert.equal(emitWarning.mock.callCount(), 0);

    assert.deepEqual(await client.transaction(() => visit(['f', 'g', 'h'])), ['f', 'f', 'f']);
    assert.deepEqual(await client.transaction(() => visit(['i', 'j'], sql.remedy)), ['i', 'j']);
    const warnings = emitWarning.mock.calls.map(({ arguments: [text] }) => /^the pool of (\w+) runs its (\w+) hook only once/.exec(text).slice(1));
    assert.deepEqual(warnings, hookName ? [[resource, hookName]] : []);
  });
}
