// The example and each `js run` block of the guides below must move 10 from bank_a to bank_m.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { retry } from 'assent';
import { add, assertChange, bankA, bankM, makeClient } from './banks.mjs';
import { readBlocks, runBlock } from './pages.mjs';
import { settings } from './settings.mjs';
import { accountsA } from './tables.mjs';

const assertTransfer = action => assertChange([bankA, bankM], 1, [-10, 10], action);

/** What the pages take for granted. */
const given = {
  client: makeClient(),
  retry,
  pgPool: bankA.pool,
  mysqlPool: bankM.pool,
  accountsA,
  async transfer(t) {
    for (const [bank, amount] of [[bankA, -10], [bankM, 10]]) await (await t.connect(bank.resource, bank.pool)).query(add(1, amount));
  },
};

for (const page of ['node', 'outcomes', 'jobs', 'locks', 'testing']) {
  for (const { code, heading } of readBlocks(`docs/guide/${page}.md`)) {
    test(`the block under "${heading}" in ${page}.md`, () => assertTransfer(() => runBlock(code, given)));
  }
}

test('the example', async () => {
  const a = settings('bank_a'), m = settings('bank_m');
  const urls = [`postgresql://app@${encodeURIComponent(a.host)}:${a.port}/bank`, `mysql://app@${m.host}:${m.port}/bank`];
  const run = (...amount) => promisify(execFile)(process.execPath, ['examples/node/transfer.mjs', ...urls, ...amount]);
  await assertTransfer(async () => {
    const { stdout } = await run();
    assert.equal(stdout, `committed: moved 10\nbank_a: ${await bankA.balance(1)}\nbank_m: ${await bankM.balance(1)}\n`);
    await assert.rejects(run('1000000'), { code: 1, stderr: 'Error: bank_a has too little money\n' });
    await assert.rejects(run('ten'), { code: 2 });
  });
});
