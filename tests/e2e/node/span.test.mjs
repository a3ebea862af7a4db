// The commit's span, with OpenTelemetry's SDK.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { AlwaysOffSampler, InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { HazardError, RolledBackError } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import { add, assertChange, bankA, bankM, connectRaw, makeClient, makeGate, until } from './banks.mjs';

const ID = 83;
const require = createRequire(import.meta.url);
const client = makeClient();
const banks = [bankA, bankM];
const query = async (t, bank, sql = add(ID, 1)) => (await t.connect(bank.resource, bank.pool)).query(sql);
const deposit = t => query(t, bankA).then(() => query(t, bankM)).then(() => t);
const assertCommits = () => assertChange(banks, ID, [1, 1], () => client.transaction(deposit));

/** Registers a provider for the time of `action`, and returns Assent's spans. */
async function record(action, options) {
  const exporter = new InMemorySpanExporter();
  const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)], ...options });
  provider.register();
  await action().finally(() => trace.disable());
  return exporter.getFinishedSpans().filter(span => span.instrumentationScope.name === 'assent');
}

async function assertFailure(outcome, error, work, on = client) {
  const spans = await record(() => assert.rejects(on.transaction(work), error));
  assert.deepEqual(spans.map(({ status, events, attributes }) => [status, events, attributes['assent.outcome'], attributes['error.type']]),
    [[{ code: SpanStatusCode.ERROR }, [], outcome, outcome]]);
}

test('the span describes the commit, even if the provider comes after the first one', async () => {
  await assertCommits();
  let id;
  const [span, ...others] = await record(async () => ({ id } = await client.transaction(deposit)));
  const { 'assent.prepare_us': prepare, 'assent.decide_us': decide, 'assent.finish_us': finish, ...rest } = span.attributes;
  assert.deepEqual([span.name, span.kind, span.status.code, others], ['assent.commit', SpanKind.INTERNAL, SpanStatusCode.UNSET, []]);
  assert.equal(span.instrumentationScope.version, require('assent/package.json').version);
  assert.deepEqual(rest, { 'assent.transaction.id': id, 'assent.resources': ['bank_a', 'bank_m'], 'assent.outcome': 'committed' });
  assert.ok([prepare, decide, finish].every(time => Number.isInteger(time) && time > 0));
});

test("each of several concurrent commits is a child of its caller's span", async () => {
  const request = () => trace.getTracer('shop').startActiveSpan('request', async span =>
    [(await client.transaction(deposit)).id, span.spanContext().spanId]);
  let parents;
  const spans = await record(async () => (parents = await Promise.all([request(), request(), request()])));
  assert.deepEqual(new Map(spans.map(span => [span.attributes['assent.transaction.id'], span.parentSpanContext.spanId])), new Map(parents));
});

test('a commit in one database stays unlogged, and has no id', async () => {
  const [{ attributes }] = await record(() => client.transaction(t => query(t, bankA)));
  assert.deepEqual([attributes['assent.outcome'], 'assent.transaction.id' in attributes], ['committed', false]);
});

test("a service's span is a vote", async () => {
  const spans = await record(() => client.transaction(async t => {
    const call = t.call('stock');
    call.accept((await makeClient().join(call.context, deposit)).vote);
  }));
  assert.deepEqual(spans.map(span => [span.name, span.attributes['assent.outcome'], span.status.code]),
    [['assent.vote', 'prepared', SpanStatusCode.UNSET], ['assent.commit', 'committed', SpanStatusCode.UNSET]]);
});

test('a branch that cannot prepare is an error without its message', () =>
  assertFailure('rolled_back', RolledBackError, t => deposit(t).then(() => query(t, bankA, 'NOTIFY secret'))));

test('a commit that is refused for a swallowed error has a span', () =>
  assertFailure('rolled_back', RolledBackError, t => query(t, bankM, 'COMMIT').catch(() => {})));

test('the time limit has a span', () =>
  assertFailure('rolled_back', /transactionTimeoutMs/, () => makeGate().opened, makeClient({ transactionTimeoutMs: 100 })));

test('a hidden COMMIT whose lost answer the program ignores is a hazard, also in the span', async () => {
  const before = await bankA.balance(ID);
  await assertFailure('hazard', HazardError, async t => {
    const { connection: { stream } } = await connectRaw(t, bankA);
    await query(t, bankA, 'SET LOCAL standard_conforming_strings = off');
    stream.pause();
    const unanswered = query(t, bankA, `${add(ID, 1)}; SELECT 'it\\'s'; COMMIT`).catch(() => {});
    await until(async () => (await bankA.balance(ID)) > before);
    stream.destroy();
    await unanswered;
  });
});

test('a rollback and the client for tests have no span', async () => {
  assert.deepEqual(await record(async () => {
    await assert.rejects(client.transaction(t => deposit(t).then(() => assert.fail('mishap'))), /mishap/);
    await new TestingClient().transaction(deposit);
  }), []);
});

test('a commit works if its span is not sampled', async () => {
  assert.deepEqual(await record(assertCommits, { sampler: new AlwaysOffSampler() }), []);
});

for (const hook of ['onStart', 'onEnd']) {
  test(`a processor that throws in ${hook} does not change the result`, async t => {
    const fail = t.mock.fn(() => assert.fail('the processor is broken'));
    await record(assertCommits, { spanProcessors: [{ onStart() {}, onEnd() {}, [hook]: fail }] });
    assert.equal(fail.mock.callCount(), 1);
  });
}
