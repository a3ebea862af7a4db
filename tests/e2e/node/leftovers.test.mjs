// Assent's filter for unhandled rejections must not change what the program's own ones do.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

const ROLLBACK = `
  import { HazardError } from 'assent';
  import { Client } from 'assent/testing';
  let late;
  const ended = new Client({ unsafeOutsideTests: true }).transaction(t => {
    late = ended.then(() => t.lock('late'));
    throw new Error('first');
  }).catch(() => {});
  await ended;
  const leftover = await late.catch(error => error), mine = new Error('mine');`;
const DEFERRING = "process.on('unhandledRejection', error => { if (process.listenerCount('unhandledRejection') === 1) throw error; })";

for (const [name, status, reason, setUp = ''] of [
  ['a wrapped leftover', 0, "new AggregateError([leftover, new Error('query', { cause: leftover })])"],
  ['a leftover beside a listener that exits', 0, 'leftover', "process.on('unhandledRejection', () => process.exit(1))"],
  ["the program's error", 1, 'mine'],
  ['a reason that is no error', 1, "'mine'"],
  ["the program's error beside a leftover", 1, 'new AggregateError([leftover, mine])'],
  ['a hazard that a leftover has caused', 1, "new HazardError('mine', { cause: leftover })"],
  ['an error for a listener of once()', 0, 'mine', "process.once('unhandledRejection', () => {})"],
  ['an error for a listener that defers to others', 1, 'mine', DEFERRING],
]) {
  test(`unhandled, ${name} gives the exit status ${status}`, () => {
    const input = `${setUp}; ${ROLLBACK}\nPromise.reject(${reason});`;
    const child = spawnSync(process.execPath, ['--input-type=module'], { input, encoding: 'utf8' });
    assert.equal(child.status, status, child.stderr);
    if (status !== 0) assert.match(child.stderr, /Error: mine|reason "mine"/);
  });
}

const OBSERVER = `
  process.on('uncaughtException', (error, origin) => console.log(error.message, origin));
  process.on('warning', ({ name }) => console.log(name));
  console.log(process.listenerCount('unhandledRejection'));
  const own = Promise.reject(new Error('own'));
  Promise.reject(Object.defineProperty(new Error('odd'), 'cause', { get() { throw new Error('getter'); } }));
  setImmediate(() => own.catch(() => {}));`;

for (const mode of ['throw', 'strict', 'warn', 'warn-with-error-code', 'none']) {
  test(`with --unhandled-rejections=${mode}, a rollback changes nothing for other rejections`, () => {
    const observe = input => {
      const options = ['--input-type=module', `--unhandled-rejections=${mode}`];
      const { status, stdout } = spawnSync(process.execPath, options, { input, encoding: 'utf8' });
      return { status, stdout };
    };
    assert.deepEqual(observe(ROLLBACK + OBSERVER), observe(OBSERVER));
  });
}
