// Graphile Worker sends NOTIFY with each job, which PostgreSQL cannot prepare.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { attach } from 'assent';
import { Logger, makeWorkerUtils, run } from 'graphile-worker';
import { add, assertChange, bankA, bankB, makeClient, makeGate } from '../banks.mjs';

const ID = 94, client = makeClient();
const REMEDY = `CREATE SCHEMA quiet;
  CREATE FUNCTION quiet.pg_notify(text, text) RETURNS void LANGUAGE sql AS '';
  ALTER FUNCTION graphile_worker.add_job SET search_path = quiet, pg_catalog;
  ALTER FUNCTION graphile_worker.add_jobs SET search_path = quiet, pg_catalog;
  ALTER FUNCTION graphile_worker.remove_job SET search_path = quiet, pg_catalog`;

test('a job commits with a second database once its functions send no NOTIFY, and a worker finds it', async t => {
  const [pgPool, partner] = [bankA, bankB].map(bank => attach(bank.resource, bank.makePool())), done = makeGate();
  await bankA.admin.query('GRANT CREATE ON DATABASE bank TO app');
  const options = { pgPool, logger: new Logger(() => () => {}) }, utils = await makeWorkerUtils(options);
  const worker = await run({ ...options, noHandleSignals: true, pollInterval: 50, taskList: { mail: done.open } });
  t.after(() => worker.stop().then(utils.release));
  const order = (id, then) => client.transaction(() => partner.query(add(ID, 1)).then(() => utils.addJob('mail', { id })).then(then));
  await assertChange([bankB], ID, [1], async () => {
    await assert.rejects(order(1), { name: 'RolledBackError', message: /NOTIFY/ });
    await pgPool.query(REMEDY);
    await assert.rejects(order(2, () => assert.fail('declined')), /declined/);
    await order(3);
  });
  assert.deepEqual(await done.opened, { id: 3 });
});
