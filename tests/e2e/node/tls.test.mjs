// Assent's TLS. With STAGE_WITH_AUTHORITY=1, it uses certificates, and the driver has Node's own TLS too.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { add, assertChange, bankA, bankB, makeClient } from './banks.mjs';

test("a transfer runs beside the driver's TLS", async () => {
  const options = { ssl: process.env.STAGE_SSLMODE === 'require' && { rejectUnauthorized: false } };
  await assertChange([bankA, bankB], 1, [-1, 1], () => makeClient().transaction(async t => {
    await (await t.connect(bankA.resource, bankA.makePool(options))).query(add(1, -1));
    await (await t.connect(bankB.resource, bankB.makePool(options))).query(add(1, 1));
  }));
});

test('off is refused unless the client is insecure', () => {
  assert.throws(() => makeClient({ tls: 'off' }), /always uses TLS. Remove the setting/);
  assert.doesNotThrow(() => makeClient({ tls: 'off', insecure: true }));
});

test('the files for TLS reach libtx', () => {
  assert.throws(() => makeClient({ tlsCa: '/nonexistent/ca', tlsCert: 'cert', tlsKey: 'key' }), /\/nonexistent\/ca/);
});
