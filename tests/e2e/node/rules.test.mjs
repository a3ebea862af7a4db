// The rules that need no server.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { test } from 'node:test';

const inspector = new Session();
inspector.connect();
inspector.post('Profiler.enable');
inspector.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true }); // It counts only in code that is loaded later.

const load = name => import(`../../../build/node/rules/${name}.js`);
const [{ findControls, isHousekeeping, isRead }, { Gate }, { Sharing }] = await Promise.all(['sql', 'gate', 'sharing'].map(load));

const readRows = file =>
  readFileSync(new URL(`../drivers/${file}`, import.meta.url), 'utf8').match(/^\w.*/gm).map(line => line.split('\t'));

test('the shared list of reads', () => {
  for (const [, verdict, json] of readRows('reads.tsv')) assert.equal(isRead(JSON.parse(json)) ? 'reads' : 'writes', verdict, json);
});

test('the shared list of statements', () => {
  const dialects = { postgresql: ['postgresql'], mariadb: ['mysql'], both: ['postgresql', 'mysql'] };
  for (const [database, verdict, json] of readRows('statements.tsv')) {
    for (const dialect of dialects[database]) {
      const isRefused = findControls(JSON.parse(json), dialect).some(({ kind }) => kind === 'end' || kind === 'begin');
      assert.equal(isRefused ? 'ends' : 'stays', verdict, `${dialect}: ${json}`);
    }
  }
});

test("the words of MariaDB's compound statements are no effects, but may hide some", () => {
  for (const [sql, kinds] of [
    ['BEGIN NOT ATOMIC DO 1; ROLLBACK; END', 'hide'],
    ['again: LOOP DO 1; ROLLBACK TO s; END LOOP', 'hide'],
    ['WHILE 0 DO DO 1; CALL p(); END WHILE', 'hide'],
    ['SAVEPOINT s; IF 1 THEN DO 1; SAVEPOINT u; END IF', 'save,hide'],
    ['SET STATEMENT a = 1, b = 2 FOR CALL p()', 'hide'],
    ['/* why */ execute s', 'hide'],
    ["IF 1 THEN SELECT 'rollback'; COMMIT; END IF", ''],
    ['SELECT `call` FROM t', ''],
  ]) assert.equal(findControls(sql, 'mysql').map(({ kind }) => kind).join(), kinds, sql);
  assert.deepEqual(findControls('CALL p()', 'postgresql'), []);
});

test('housekeeping changes nothing but the session', () => {
  for (const sql of ['', 'DO 1', "SET NAMES utf8; SET time_zone = '+00:00';", 'RESET ALL']) assert.ok(isHousekeeping(sql, 'mysql'), sql);
  for (const sql of ['SET @a = f()', 'DO f()', 'SET GLOBAL a = 1', 'SET STATEMENT a = 1 FOR DELETE FROM t', 'SET a = 1; DELETE FROM t']) {
    assert.ok(!isHousekeeping(sql, 'mysql'), sql);
  }
});

/** Returns how many of the rules' functions and blocks have run since the last call. */
function takeSteps() {
  let steps;
  inspector.post('Profiler.takePreciseCoverage', (error, { result }) => {
    const ranges = result.filter(({ url }) => url.includes('/node/rules/')).flatMap(script => script.functions).flatMap(each => each.ranges);
    steps = ranges.reduce((sum, { count }) => sum + count, 0);
  });
  return steps;
}

/** Sets savepoints that are never released, with work between them, and returns to every second one. */
async function countSteps(count, name, isBorrowed) {
  const gate = new Gate(), session = { dialect: 'postgresql' }, owner = {};
  const screen = async ({ what, sql }) => {
    const permit = gate.checkStatement(what, session, sql);
    if (permit) gate.noteResult(permit, 'done');
  };
  const sharing = new Sharing(gate, session, { screen });
  const send = (sql, request) => (isBorrowed ? sharing.run(owner, { sql }, request) : sharing.pass(owner, { sql }));
  takeSteps();
  for (let i = 0; i < count; i++) {
    await send(`SAVEPOINT ${name(i)}`, { kind: 'save', savepoint: name(i) });
    await send('UPDATE t SET a = 1');
    gate.noteRemote('far', `SAVEPOINT ${name(i)}`)('unknown');
    gate.noteRemote('far', 'UPDATE t SET a = 1')('something');
    gate.history.addHook(() => {});
    assert.equal(sharing.innermost, undefined);
    if (i % 2 === 0) continue;
    await send(`ROLLBACK TO ${name(i)}`, { kind: 'undo', savepoint: name(i) });
    gate.noteRemote('far', `ROLLBACK TO ${name(i)}`)('unknown');
  }
  assert.deepEqual([gate.checkCommit(), gate.history.hooks.length], [undefined, count / 2]);
  return takeSteps();
}

test('twice as many savepoints take twice as many steps', async () => {
  for (const name of [() => 's', i => `s${i}`]) {
    for (const isBorrowed of [false, true]) {
      const [few, many] = [await countSteps(500, name, isBorrowed), await countSteps(1000, name, isBorrowed)];
      assert.ok(few > 500 && many < 2.1 * few, `${few} and ${many} steps`);
    }
  }
});
