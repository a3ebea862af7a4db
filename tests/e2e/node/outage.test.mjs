// A client that starts while no coordinator answers. The scenario `outage` has the cases of each driver.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { retry } from 'assent';
import { add, assertChange, bankA, bankM, makeClient } from './banks.mjs';

const makeLonely = () => makeClient({ coordinators: 'ipc:///nonexistent/assent', connectTimeoutMs: 50 });
const write = async (t, bank) => (await t.connect(bank.resource, bank.pool)).query(add(1, 1));

test('one database commits, with one warning', async t => {
  const client = makeLonely(), warnings = [], note = warning => warnings.push(warning);
  process.on('warning', note);
  t.after(() => process.off('warning', note));
  await assertChange([bankA, bankM], 1, [1, 1], async () => {
    for (const bank of [bankA, bankM]) await client.transaction(transaction => write(transaction, bank));
  });
  await nextTurn();
  assert.deepEqual(warnings.map(({ name, message }) => [name, message.includes('no coordinator answered')]), [['AssentWarning', true]]);
});

const NEEDS = {
  'a write to a second database': t => write(t, bankM),
  'a remote branch': t => t.execute('bank_b', add(1, 1)),
  'a named lock': t => t.lock('a name'),
  'a call': t => t.call('shop'),
  "reading the transaction's id": t => t.id,
};

for (const [need, use] of Object.entries(NEEDS)) {
  test(`${need} commits nothing, and is retried`, async () => {
    const client = makeLonely(), { signal } = new AbortController();
    let runs = 0;
    const work = async t => {
      runs++;
      await write(t, bankA);
      await use(t);
    };
    await assertChange([bankA, bankM], 1, [0, 0], () => assert.rejects(retry(() => client.transaction(work, { signal }), { attempts: 2 }),
      { retryable: true, message: new RegExp(`${need}.* needs a session.*no coordinator answered`) }));
    assert.equal(runs, 2);
  });
}
