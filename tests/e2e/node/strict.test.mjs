// Pools that are attached with `strict`. That lasts as long as the process, so these tests have a file of their own.
import assert from 'node:assert/strict';
import { AsyncResource } from 'node:async_hooks';
import { test } from 'node:test';
import { attach, outside, UsageError } from 'assent';
import { add, assertChange, bankA, bankM, makeClient } from './banks.mjs';

const client = makeClient();
const refusal = { name: 'UsageError', message: /is strict.*outside\(\)/ };
/** Calls a function without the caller's context, as a batcher does. */
const loseContext = AsyncResource.bind(work => work());

test('attach() refuses a wrong option', () => {
  for (const options of [{ strict: 'yes' }, { stict: true }]) assert.throws(() => attach('bank_a', bankA.makePool(), options), UsageError);
});

for (const bank of [bankA, bankM]) {
  const pool = attach(bank.resource, bank.makePool({}, 1), { strict: true });
  const deposit = () => pool.query(add(1, 1));

  test(`${bank.driver}: a query that has lost its transaction is refused`, () => assertChange([bank], 1, [0], () =>
    assert.rejects(client.transaction(() => loseContext(deposit)), refusal)));

  test(`${bank.driver}: transactions and outside() take turns at one connection`, () => assertChange([bank], 1, [6], () =>
    Promise.all([1, 2, 3].flatMap(() => [outside(deposit), client.transaction(deposit)]))));

  test(`${bank.driver}: a waiter gets the successor of a closed connection`, () => assertChange([bank], 1, [2], async () => {
    const held = await outside(() => (bank === bankA ? pool.connect() : pool.getConnection()));
    const waiting = Promise.all([outside(deposit), client.transaction(deposit)]);
    if (bank === bankA) held.release(true);
    else held.destroy();
    await waiting;
  }));
}
