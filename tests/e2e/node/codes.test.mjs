// What the package makes of each of libtx's codes and outcomes.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { trace } from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import * as assent from 'assent';
import { makeClient } from './banks.mjs';

const require = createRequire(import.meta.url);
const native = require('../../../build/node/native/addon.js');
const { chooseStatus } = require('../../../build/node/integrations/middleware.js');
const read = path => readFileSync(new URL(path, import.meta.url), 'utf8');
const client = makeClient();

const errors = read('../rules/codes.tsv').trimEnd().split('\n').filter(line => !line.startsWith('#')).map(line => {
  const [name, code, outcome, temporary, , , kind] = line.split('\t');
  return { name, code: Number(code), outcome, isTemporary: temporary === 'yes', kind: assent[kind] };
}).filter(row => row.code !== 0);
const makeError = row => native.makeError(row.code, 'text', '', '', 0, -1);

/** Replaces some of the addon's functions until the end of the test. */
function replaceInAddon(t, makeFunctions) {
  const { addon } = native;
  native.addon = Object.create(addon, Object.getOwnPropertyDescriptors(makeFunctions(addon)));
  t.after(() => (native.addon = addon));
}

/** Replaces libtx's result of each operation that `start` begins. */
function failAfter(t, start, row) {
  let hasStarted = false;
  replaceInAddon(t, addon => ({
    [start](...values) {
      hasStarted = true;
      return addon[start](...values);
    },
    step(txn) {
      const step = addon.step(txn);
      if (!hasStarted || step !== null) return step;
      hasStarted = false;
      return makeError(row);
    },
  }));
}

const isExactly = (kind, code) => error => {
  assert.deepEqual([error.constructor, error.code], [kind, code]);
  return true;
};

/** Returns the error of a commit that ends with the row's code, or nothing. */
const commit = () => client.transaction(t => t.execute('bank_a', 'SELECT 1')).then(() => {}, error => error);

for (const row of errors) {
  const outcome = row.outcome === '-' ? 'in_doubt' : row.outcome;

  test(`${row.name}: the error, and the status of a failed join`, () => {
    const error = makeError(row);
    isExactly(row.kind, row.code)(error);
    assert.equal(error instanceof assent.RolledBackError, outcome === 'rolled_back');
    // A code without a class never comes alone, and in a transaction libtx says whether it is temporary.
    assert.equal(error.retryable, row.isTemporary && row.kind !== assent.AssentError);
    assert.equal(chooseStatus({ reason: error, vote: 'no' }, false), row.name === 'TX_EDENIED' ? 403 : 409);
    assert.equal(chooseStatus({ reason: error, vote: 'no' }, true), 409);
    assert.equal(chooseStatus({ reason: error, vote: '' }, false), 503);
  });

  test(`${row.name}: a commit`, async t => {
    failAfter(t, 'startCommit', row);
    const error = await commit();
    if (outcome === 'committed') assert.equal(error, undefined);
    else if (row.outcome === '-') isExactly(assent.InDoubtError, -12)(error);
    else isExactly(row.kind, row.code)(error);
  });

  test(`${row.name}: a retry repeats only what is rolled back`, async t => {
    let runs = 0;
    failAfter(t, 'startCommit', row);
    await assert.rejects(assent.retry(async () => {
      runs++;
      await commit();
      throw new assent.BusyError('a temporary error after the transaction');
    }, { attempts: 2 }));
    assert.equal(runs, outcome === 'rolled_back' ? 2 : 1);
  });

  if (['in_doubt', 'heuristic', 'hazard'].includes(outcome)) {
    test(`${row.name}: the span`, async t => {
      const exporter = new InMemorySpanExporter();
      new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
      failAfter(t, 'startCommit', row);
      await commit().finally(() => trace.disable());
      assert.deepEqual(exporter.getFinishedSpans().map(({ attributes }) => [attributes['assent.outcome'], attributes['error.type']]),
        [[outcome, outcome]]);
    });
  }

  if (['heuristic', 'hazard'].includes(outcome)) {
    test(`${row.name}: damage at a rollback replaces the program's error`, async t => {
      failAfter(t, 'startRollback', row);
      await assert.rejects(client.transaction(async txn => {
        await txn.execute('bank_a', 'SELECT 1');
        throw new RangeError();
      }), isExactly(row.kind, row.code));
    });
  }
}

test('the outcomes are those of libtx', async t => {
  const names = [...read('../../../libtx/libtx.h').matchAll(/^ {4}TX_OUTCOME_(\w+),/gm)].map(match => match[1].toLowerCase());
  replaceInAddon(t, () => ({ lookUpOutcome: (done, _, id) => done(names.indexOf(id)) }));
  assert.ok(names.length > 0);
  for (const name of names) assert.equal(await client.outcome(name), name);
});

for (const hasId of [true, false]) {
  test(`a commit in doubt ${hasId ? 'with an id advises a' : 'without an id advises no'} look-up`, async t => {
    failAfter(t, 'startCommit', errors.find(row => row.name === 'TX_EINDOUBT'));
    const error = await client.transaction(async transaction => {
      if (hasId) assert.ok(transaction.id);
      await transaction.execute('bank_a', hasId ? 'SELECT txid_current()' : 'SELECT 1');
    }).catch(error => error);
    assert.equal(Boolean(error.transactionId), hasId);
    assert.equal(error.message.includes('client.outcome'), hasId);
    assert.ok(error.stack.includes(error.message));
  });
}
