// Assent's TLS beside Node's own. The stage has both only with ASSENT_TLS=require.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { add, assertChange, bankA, bankB, makeClient } from './banks.mjs';

const transfer = (client, options) => client.transaction(async t => {
  await (await t.connect(bankA.resource, bankA.makePool(options))).query(add(1, -1));
  await (await t.connect(bankB.resource, bankB.makePool(options))).query(add(1, 1));
});

test('require commits only over TLS', async () => {
  if (process.env.ASSENT_TLS !== 'require') {
    await assert.rejects(transfer(makeClient({ tls: 'require', connectTimeoutMs: 3000 })), /does not offer TLS/);
    return;
  }
  const withTls = { ssl: { rejectUnauthorized: false } };
  await assertChange([bankA, bankB], 1, [-1, 1], () => transfer(makeClient({ tls: 'require' }), withTls));
});

test('the files for TLS reach libtx', () => {
  assert.throws(() => makeClient({ tls: 'require', tlsCa: '/nonexistent/ca', tlsCert: 'cert', tlsKey: 'key' }), /\/nonexistent\/ca/);
});
