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
const [{ findControls, isRead, locksRows, mayWrite }, { Gate }, { Sharing }] = await Promise.all(['sql', 'gate', 'sharing'].map(load));

const dialects = { postgresql: ['postgresql'], mariadb: ['mysql'], both: ['postgresql', 'mysql'] };
const readRows = file =>
  readFileSync(new URL(`../drivers/${file}`, import.meta.url), 'utf8').match(/^\w.*/gm).map(line => line.split('\t'));

test('the shared list of reads', () => {
  for (const [, verdict, json] of readRows('reads.tsv')) assert.equal(isRead(JSON.parse(json)) ? 'reads' : 'writes', verdict, json);
});

test('the shared list of statements', () => {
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

test("a lock may follow an executable comment's version without a blank", () => {
  assert.ok(locksRows('SELECT a FROM t /*!50000FOR UPDATE*/', 'mysql'));
});

test('the shared lists of locks and writes', () => {
  for (const [name, rule] of Object.entries({ locks: locksRows, writes: mayWrite })) {
    for (const [database, verdict, json] of readRows(`${name}.tsv`)) {
      for (const dialect of dialects[database]) assert.equal(rule(JSON.parse(json), dialect), verdict === name, `${dialect}: ${json}`);
    }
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

test("a bulk statement's values take no steps, whatever words they have", () => {
  const [few, many] = [10, 10_000].map(count => {
    const sql = `INSERT INTO t VALUES ${"(1, 'a lock; for the end'), ".repeat(count)}(2, '')`;
    const gate = new Gate(), session = { dialect: 'postgresql' };
    takeSteps();
    gate.noteSubmitted('near', session, sql);
    gate.checkStatement('query', session, sql);
    gate.noteRemote('far', sql)('something');
    return takeSteps();
  });
  assert.ok(few > 0 && many < 2 * few, `${few} and ${many} steps`);
});
