// The example and each `js run` block of the guides below must move 10 from bank_a to bank_m, or nothing if an account is missing.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { InDoubtError, retry, RolledBackError } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import { assertChange, bankA, bankB, bankM, makeClient } from './banks.mjs';
import { helpers, readBlocks, runBlock } from './pages.mjs';
import { settings } from './settings.mjs';

const assertTransfer = action => assertChange([bankA, bankM], 1, [-10, 10], action);

/** Runs `action` while account 1 of `bank` has another id, and checks that it changes no balance. */
function assertNoTransferTo(bank, action) {
  return assertChange([bankA, bank], 1, [0, 0], async () => {
    await bank.admin.query('UPDATE accounts SET id = -1 WHERE id = 1');
    try {
      await assert.rejects(action, /no such account/);
    } finally {
      await bank.admin.query('UPDATE accounts SET id = 1 WHERE id = -1');
    }
  });
}

/** What the pages take for granted. */
const given = {
  client: makeClient(),
  retry,
  pgPool: bankA.pool,
  mysqlPool: bankM.pool,
  ...helpers,
  async transfer(t) {
    await helpers.withdraw(await t.connect('bank_a', bankA.pool), 10);
    await helpers.deposit(await t.connect('bank_m', bankM.pool), 10);
  },
};

/** The sections of node.md whose blocks the tests in libraries/ run. */
const WITH_LIBRARIES = ['Frameworks and ORMs', 'Queues'];

for (const page of ['node', 'transactions', 'jobs', 'locks', 'development']) {
  for (const { code, heading, section } of readBlocks(`docs/guide/${page}.md`)) {
    if (page === 'node' && WITH_LIBRARIES.includes(section)) continue;
    test(`the block under "${heading}" in ${page}.md`, async () => {
      await assertTransfer(() => runBlock(code, given));
      await assertNoTransferTo(bankM, () => runBlock(code, given));
    });
  }
}

for (const [failure, output, amount] of [
  [undefined, /^committed$/, 10],
  [[RolledBackError], /^rolled back: .+$/, 0],
  [[InDoubtError], /^in doubt: \S+\noutcome: aborted$/, 0],
  [[InDoubtError, { committed: true }], /^in doubt: \S+\noutcome: committed$/, 10],
]) {
  test(`transactions.md prints ${output}`, async () => {
    const [{ code }] = readBlocks('docs/guide/transactions.md'), client = new TestingClient(), lines = [];
    const console = { log: (...words) => lines.push(words.join(' ')) };
    if (failure) client.failNextCommit(...failure);
    await assertChange([bankA, bankM], 1, [0 - amount, amount], () => runBlock(code, { ...given, client, console }));
    assert.match(lines.join('\n'), output);
  });
}

function postgresqlUrl(resource) {
  const { host, port } = settings(resource);
  return `postgresql://app@${encodeURIComponent(host)}:${port}/bank`;
}

test("the quick start's program", async () => {
  const [, program] = /^```js save=transfer.mjs\n(.*?)^```$/ms.exec(readFileSync('docs/guide/quickstart.md', 'utf8'));
  const env = { ...process.env, BANK_A_URL: postgresqlUrl('bank_a'), BANK_B_URL: postgresqlUrl('bank_b') };
  const run = () => promisify(execFile)(process.execPath, ['--input-type=module', '-e', program, 'transfer.mjs', '10'], { env });
  await assertChange([bankA, bankB], 1, [-10, 10], run);
  await assertNoTransferTo(bankB, run);
});

test('the example', async () => {
  const m = settings('bank_m');
  const urls = [postgresqlUrl('bank_a'), `mysql://app@${m.host}:${m.port}/bank`];
  const run = (...amount) => promisify(execFile)(process.execPath, ['examples/node/transfer.mjs', ...urls, ...amount]);
  await assertTransfer(async () => {
    const { stdout } = await run();
    assert.equal(stdout, `committed: moved 10\nbank_a: ${await bankA.balance(1)}\nbank_m: ${await bankM.balance(1)}\n`);
    await assert.rejects(run('1000000'), { code: 1, stderr: 'Error: bank_a has too little money\n' });
    await assert.rejects(run('ten'), { code: 2 });
  });
  await assertNoTransferTo(bankM, () => run());
});
