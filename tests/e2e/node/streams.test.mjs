// Callbacks, cursors and streams, on the connections of t.connect() and of attached pools.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { pipeline } from 'node:stream/promises';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { attach, retry, RolledBackError } from 'assent';
import copy from 'pg-copy-streams';
import Cursor from 'pg-cursor';
import QueryStream from 'pg-query-stream';
import { add, assertChange, bankA, bankM, makeClient } from './banks.mjs';

const ID = 72;
const MANY = 'SELECT a.id FROM accounts a, accounts b WHERE a.id <= 50 AND b.id <= 50';
const client = makeClient();
const mishap = new Error('mishap');

for (const bank of [bankA, bankM]) {
  const isPg = bank === bankA, pool = attach(bank.resource, bank.makePool());
  const ways = { 't.connect()': t => t.connect(bank.resource, pool), 'the pool': () => (isPg ? pool.connect() : pool.getConnection()) };
  const stream = (c, sql) => (isPg ? c.query(new QueryStream(sql)) : c.connection.query(sql).stream());

  for (const [way, take] of Object.entries(ways)) {
    const transact = work => client.transaction(async t => work(await take(t)));
    const check = (name, amount, action) => test(`${bank.driver}, ${way}: ${name}`, () => assertChange([bank], ID, [amount], action));

    check('callbacks get results, errors and refusals', 1, async () => {
      const ask = (c, ...args) => promisify((c.connection ?? c).query)(...args);
      const result = await transact(c => ask(c, add(ID, isPg ? '$1' : '?'), [1]));
      assert.equal(result.rowCount ?? result.affectedRows, 1);
      await assert.rejects(transact(c => ask(c, 'SELECT nonsense')), /nonsense/);
      await assert.rejects(transact(c => ask(c, add(ID, 2)).then(() => ask(c, 'COMMIT'))), RolledBackError);
    });

    check('a stream is read to its end, or left early', 1, () =>
      transact(async c => {
        assert.equal((await stream(c, MANY).toArray()).length, 2500);
        for await (const row of stream(c, MANY)) if (row.id) break;
        await pool.query(add(ID, 1));
        for await (const row of stream(c, MANY)) if (row.id) break;
      }));

    check("a stream's events stay in the transaction", 0, () =>
      assert.rejects(transact(c => new Promise(resolve => {
        stream(c, 'SELECT 1').on('end', () => resolve(pool.query(add(ID, 1)))).resume();
      }).then(() => Promise.reject(mishap))), mishap));

    check('an open stream refuses other borrowers, and forbids the commit', 0, async () => {
      await assert.rejects(transact(async c => {
        for await (const row of stream(c, MANY)) await pool.query(add(ID, row.id));
      }), /Read it to its end first/);
      await assert.rejects(transact(c => once(stream(c, MANY).on('error', () => {}), 'readable')), /still running/);
    });

    check("the guard sees a stream's statement and its error", 1, async () => {
      await assert.rejects(transact(c => stream(c, 'COMMIT').toArray()), RolledBackError);
      const conflict = isPg ? "DO $$ BEGIN RAISE SQLSTATE '40001'; END $$" : "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213";
      const texts = [add(ID, 1), conflict];
      await retry(() => transact(c => stream(c, texts.pop()).toArray()));
    });

    if (isPg) {
      check("a cursor's callbacks stay in the transaction", 0, () =>
        assert.rejects(transact(async c => {
          const cursor = c.query(new Cursor(MANY));
          assert.equal((await cursor.read(7)).length, 7);
          await new Promise(resolve => cursor.close(() => resolve(pool.query(add(ID, 1)))));
          throw mishap;
        }), mishap));

      check('an abandoned COPY TO rolls back', 0, () =>
        assert.rejects(transact(async c => {
          const stream = c.query(copy.to('COPY (SELECT generate_series(1, 1000000)) TO STDOUT')).on('error', () => {});
          await once(stream, 'readable');
          stream.destroy();
          await pool.query(add(ID, 1));
        }), /Read it to its end first/));

      check('COPY takes part, and refuses other borrowers until its end', 1, async () => {
        const load = (c, rows) => pipeline(rows, c.query(copy.from('COPY accounts (id, balance) FROM STDIN')));
        await assert.rejects(transact(c => load(c, async function* () {
          yield `900072\t${(await pool.query('SELECT 1')).rowCount}\n`;
        })), /Read it to its end first/);
        await transact(async c => {
          await load(c, ['900072\t1\n']);
          await pool.query(add(ID, (await pool.query('DELETE FROM accounts WHERE id = 900072')).rowCount));
          await c.query(copy.to(`COPY (${MANY}) TO STDOUT`)).toArray();
        });
      });
    } else {
      check('execute() takes a callback, and has a stream', 1, () =>
        transact(async ({ connection }) => {
          await promisify(connection.execute)(add(ID, '?'), [1]);
          assert.equal((await connection.execute(MANY).stream().toArray()).length, 2500);
        }));
    }
  }
}

test("mysql2: a stream of the pool's own query() refuses other borrowers, and can be left early", () =>
  assertChange([bankM], ID, [1], async () => {
    const pool = attach(bankM.resource, bankM.makePool());
    const read = onRow => client.transaction(async () => {
      await pool.query(add(ID, 1));
      for await (const row of pool.pool.query(MANY).stream()) if (await onRow(row)) break;
    });
    await assert.rejects(read(() => pool.query('SELECT 1')), /Read it to its end first/);
    await read(() => true);
  }));
