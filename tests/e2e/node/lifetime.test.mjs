// The end of a process, of a worker thread, and of a client that nobody closes.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { add, assertChange, bankA, bankB, bankM, makeClient, until } from './banks.mjs';

const client = makeClient();
const program = fileURLToPath(new URL('lifetime.mjs', import.meta.url));
const run = name => promisify(execFile)(process.execPath, ['--expose-gc', program, name]);
const assertLockIsFree = async () => (await client.lock('lifetime', { waitMs: 120_000 })).release();

/** Waits until no transaction holds the row any more. */
const awaitRow = banks => Promise.all(banks.map(bank => bank.pool.query(add(30, 0))));

async function terminate(name, isDue = () => true) {
  const worker = new Worker(program, { argv: [name] });
  await once(worker, 'message');
  await until(isDue);
  await worker.terminate();
}

test('a commit keeps the process alive, but an idle client and its lock do not', async () => {
  await assertChange([bankA, bankB], 30, [1, 1], async () => assert.equal((await run('unclosed')).stdout, 'committed\n'));
  await assertLockIsFree();
});

test('the garbage collector closes a forgotten client, but not a busy one', () =>
  assertChange([bankA, bankB], 30, [3, 3], () => run('collected')));

test("the application's uncaught exceptions reach the process", async () =>
  assert.equal((await run('throwing')).stdout, 'mine\n'.repeat(3)));

test("work that a rollback stops does not end the process, but the application's own rejections would", async () =>
  assert.equal((await run('leftovers')).stdout, 'cleaned up\nfirst\ncleaned up\nmine\nmine too\n'));

test("a poller's finished rounds of retry() do not stay in memory", async () => assert.equal((await run('polling')).stdout, 'small\n'));

test('a terminated worker rolls back, and frees its locks', async () => {
  const banks = [bankA, bankB, bankM], hasSleepers = async count => (await bankB.value(bankB.sleepers)) === count;
  await assertChange(banks, 30, [0, 0, 0], () => terminate('stuck', () => hasSleepers(1)).then(() => awaitRow(banks)));
  await until(() => hasSleepers(0));
  await assertLockIsFree();
});

test('a worker that is terminated in a commit leaves both banks alike', async () => {
  const difference = async () => (await bankA.balance(30)) - (await bankM.balance(30));
  const before = await difference();
  for (let round = 0; round < 3; round++) {
    await terminate('committing');
    await awaitRow([bankA, bankM]);
    assert.equal(await difference(), before);
  }
});
