// libtx's errors arise in the event loop, but must still lead to the application's code.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { makeClient } from './banks.mjs';

const client = makeClient();

async function checkStack(name, call) {
  async function application() {
    await call();
  }
  await assert.rejects(application(), { name, stack: /at async application / });
}

test('the stack of a failed transaction has its caller', () =>
  checkStack('NotFoundError', () => client.transaction(t => t.execute('nowhere', 'SELECT 1'))));

test('the stack of a failed look-up has its caller', () => checkStack('UsageError', () => client.outcome('no id')));

test('the stack of a refused lock has its caller', async () => {
  const lock = await client.lock('stack');
  await checkStack('LockedError', () => client.lock('stack', { waitMs: 0 }));
  await lock.release();
});
