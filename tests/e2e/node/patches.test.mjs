// Untested releases of the drivers and of Express. They are copies of the real ones, with another version and a
// changed line.
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { attach, joinRequests } from 'assent';
import { add, assertChange, bankA, bankM, makeClient } from './banks.mjs';
import { expose } from './servers.mjs';
import { settings } from './settings.mjs';

const ID = 66;
const client = makeClient();

/** `changes` has the replacements for files of the package and of its dependencies. */
function loadRelease(name, changes = {}) {
  const root = mkdtempSync(`${tmpdir()}/release-`), folder = `${root}/app/node_modules`;
  symlinkSync(resolve('node_modules'), `${root}/node_modules`);
  const edits = { ...changes, [`${name}/package.json`]: [/"version": "\d+/, '"version": "99'] };
  const packages = new Set(Object.keys(edits).map(file => file.split('/')[0]));
  for (const each of packages) cpSync(`node_modules/${each}`, `${folder}/${each}`, { recursive: true });
  for (const [file, [pattern, text]] of Object.entries(edits)) {
    const source = readFileSync(`${folder}/${file}`, 'utf8');
    assert.match(source, pattern);
    writeFileSync(`${folder}/${file}`, source.replace(pattern, text));
  }
  return createRequire(`${root}/app/main.js`)(name);
}

const refusal = (library, name) => ({
  name: 'UsageError',
  message: new RegExp(`this release of ${library} .* ${name}.*Install a tested one: \\w+ \\d`),
});

function openPool(context, { driver, resource }, changes) {
  const loaded = loadRelease(driver, changes);
  const pool = driver === 'pg' ? new loaded.Pool(settings(resource)) : loaded.createPool(settings(resource)).promise();
  context.after(() => pool.end());
  return pool;
}

for (const bank of [bankA, bankM]) {
  test(`${bank.driver}: a newer release takes part`, context => assertChange([bank], ID, [0], () => {
    const pool = attach(bank.resource, openPool(context, bank));
    return assert.rejects(client.transaction(() => pool.query(add(ID, 1)).then(() => assert.fail('mishap'))), /mishap/);
  }));
}

test('a pool whose queries bypass the patch is refused', context => {
  const bypass = (method, kind) => [
    new RegExp(`this\\.${method}\\(\\(`, 'g'),
    `${kind}.prototype.${method}.call(this, (`,
  ];
  const pg = openPool(context, bankA, { 'pg-pool/index.js': bypass('connect', 'Pool') });
  assert.throws(() => attach('bank_a', pg), refusal('pg', 'connect'));
  const mysql = openPool(context, bankM, { 'mysql2/lib/base/pool.js': bypass('getConnection', 'BasePool') });
  assert.throws(() => attach('bank_m', mysql), refusal('mysql2', 'getConnection'));
});

test('a connection whose statements or results Assent would miss is refused', async context => {
  const bypassAddCommand = [/this\.addCommand\(/g, 'BaseConnection.prototype.addCommand.call(this, '];
  const mysql = openPool(context, bankM, { 'mysql2/lib/base/connection.js': bypassAddCommand });
  await assert.rejects(client.transaction(t => t.connect('bank_m', mysql)), refusal('mysql2', 'addCommand'));

  const callOnlyFirstListener = [
    /this\.emit\(eventName, msg\)/,
    "if (eventName === 'commandComplete') this.listeners(eventName)[0](msg); else $&",
  ];
  const pg = openPool(context, bankA, { 'pg/lib/connection.js': callOnlyFirstListener });
  await assert.rejects(client.transaction(t => t.connect('bank_a', pg)), refusal('pg', 'events'));
});

test('a pool that cannot be changed is refused', () => {
  assert.throws(() => attach('bank_a', Object.preventExtensions(bankA.makePool())), refusal('pg', 'replace connect'));
});

test('a newer Express takes part, unless its router bypasses the patch', async () => {
  const callService = async changes => {
    const express = loadRelease('express', { 'router/index.js': changes });
    const call = await expose(express().use(joinRequests(client), (request, response) => response.end()));
    return client.transaction(() => call());
  };
  const noChange = [/^/, ''];
  const bypassHandleRequest = [/layer\.handleRequest\(/g, 'Layer.prototype.handleRequest.call(layer, '];
  await callService(noChange);
  await assert.rejects(callService(bypassHandleRequest), /this release of Express .* bypasses handleRequest/);
});
