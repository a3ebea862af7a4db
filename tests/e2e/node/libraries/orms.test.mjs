// One table of scenarios, which each ORM runs on each kind of database.
import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { afterCommit, attach, outside, retry } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import { bankA, bankB, bankM, makeClient, makeGate, until } from '../banks.mjs';
import { createNotes, readNotes } from './notes.mjs';
import { listOrms, openOrm, POOL_SIZE } from './orms.mjs';

const client = makeClient();
const partner = attach(bankB.resource, bankB.makePool({}, 20));
const failure = new Error('on purpose');
const isFailure = error => error === failure;
/** ORMs wrap an error in many ways. */
const mentions = pattern => error => assert.match(`${error.message} ${inspect(error, { depth: 6 })}`, pattern) ?? true;
const range = length => Array.from({ length }, (_, i) => i + 1);

/** Runs `work` in a transaction that also writes to a second database, so that the commit has two phases. */
const transact = (work, options, on = client) => on.transaction(async t => {
  await partner.query('INSERT INTO visits DEFAULT VALUES');
  return work(t);
}, options);

const insertAndFail = id => async db => {
  await db.insert(id);
  throw failure;
};

/** Each scenario gets an empty table, and returns the ids that must be committed afterwards. */
const SCENARIOS = {
  async 'commits with another database, and shows its work only to itself before'(db, bank) {
    await client.transaction(async () => {
      await db.insert(1);
      await partner.query('INSERT INTO notes VALUES (1)');
      assert.deepEqual([await db.has(1), await outside(() => db.has(1)), await readNotes(bank)], [true, false, []]);
    });
    assert.deepEqual(await readNotes(bankB), [1]);
    return [1];
  },

  async 'a rollback undoes its queries and its committed transactions'(db) {
    await assert.rejects(transact(async () => {
      await db.transaction(tx => tx.insert(1));
      await insertAndFail(2)(db);
    }), isFailure);
    return [];
  },

  async "the other database's refusal at the commit undoes its work"(db) {
    await assert.rejects(client.transaction(async () => {
      await db.insert(1);
      await partner.query('INSERT INTO deferred_notes VALUES (1), (1)');
    }), /duplicate/);
    return [];
  },

  async 'its own and nested transactions undo only their work'(db) {
    await transact(async () => {
      await assert.rejects(db.transaction(insertAndFail(1)), isFailure);
      await db.transaction(async tx => {
        await tx.insert(2);
        await assert.rejects(tx.transaction(insertAndFail(3)), isFailure);
        await tx.transaction(inner => inner.insert(4));
      });
    });
    return [2, 4];
  },

  async 'a duplicate key in its transaction can be handled'(db) {
    await transact(async () => {
      await db.insert(1);
      await assert.rejects(db.transaction(tx => tx.insert(1)), mentions(/duplicate|unique/i));
      await db.insert(2);
    });
    return [1, 2];
  },

  async 'of its concurrent transactions only the failed one is undone'(db) {
    await transact(async () => {
      const results = await Promise.allSettled([tx => tx.insert(1), insertAndFail(2), tx => tx.insert(3)].map(work => db.transaction(work)));
      assert.deepEqual(results.map(({ reason }) => reason), [undefined, failure, undefined]);
    });
    return [1, 3];
  },

  async "its rollback of another's write fails the whole transaction"(db) {
    const overlap = () => assert.rejects(db.transaction(async () => {
      await db.transaction(other => other.insert(1));
      throw failure;
    }));
    await assert.rejects(transact(overlap), /has also undone work/);
    return [];
  },

  async 'a transaction of its own that is still open forbids the commit'(db) {
    const written = makeGate(), over = makeGate();
    let open;
    await assert.rejects(transact(async () => {
      open = db.transaction(async tx => {
        await tx.insert(1);
        written.open();
        await over.opened;
      });
      await Promise.race([open, written.opened]);
    }), /still open/);
    over.open();
    await assert.rejects(open);
    return [];
  },

  async 'a late query is refused'(db) {
    const over = makeGate();
    let late;
    await transact(async () => {
      await db.insert(1);
      late = over.opened.then(() => db.insert(2));
    });
    over.open();
    await assert.rejects(late, mentions(/the transaction is over/));
    return [1];
  },

  async 'a transaction of its own from outside is refused inside'(db) {
    await db.transaction(tx => assert.rejects(transact(() => tx.insert(1)), mentions(/taken outside of the transaction/)));
    return [];
  },

  async 'transactions and outsiders stay apart in one tick, and in the queue of a full pool'(db) {
    const ids = range(6 * POOL_SIZE), inserts = [
      id => db.insert(id),
      id => transact(() => db.insert(id)),
      id => assert.rejects(transact(() => insertAndFail(id)(db)), isFailure),
    ];
    await Promise.all(ids.map(async id => inserts[id % 3](id)));
    return ids.filter(id => id % 3 !== 2);
  },

  async 'a read in the same tick as that of an outsider sees only its own side'(db) {
    for (const isOutsiderFirst of [true, false]) {
      await assert.rejects(transact(async () => {
        await db.insert(1);
        const reads = [() => db.has(1), () => outside(() => db.has(1))];
        if (isOutsiderFirst) reads.reverse();
        assert.deepEqual(await Promise.all(reads.map(read => read())), [!isOutsiderFirst, isOutsiderFirst]);
        throw failure;
      }), isFailure);
    }
    return [];
  },

  async "its isolation level must not exceed the transaction's"(db) {
    const insert = id => () => db.transaction(tx => tx.insert(id), 'serializable');
    await assert.rejects(transact(insert(1)), mentions(/isolation/));
    await transact(insert(2), { isolation: 'serializable' });
    return [2];
  },

  async 'retry() repeats the victim of a deadlock'(db) {
    const met = makeGate();
    let runs = 0, arrived = 0;
    const cross = (first, second) => retry(() => client.transaction(() => db.transaction(async tx => {
      if (++runs > 2) return tx.insert(3);
      await tx.insert(first);
      if (++arrived === 2) met.open();
      await met.opened;
      await tx.insert(second);
    })));
    await Promise.all([cross(1, 2), cross(2, 1)]);
    return [1, 2, 3];
  },

  async 'retry() gets past a connection that is lost when its branch begins'(db) {
    const { write } = Socket.prototype;
    for (const work of [() => db.insert(1), () => db.transaction(tx => tx.insert(2))]) {
      let runs = 0;
      Socket.prototype.write = function (...args) {
        if (!/BEGIN|XA START/.test(args[0])) return write.apply(this, args);
        Socket.prototype.write = write;
        return !this.destroy();
      };
      await retry(() => client.transaction(() => (runs++, work())));
      assert.equal(runs, 2);
    }
    return [1, 2];
  },

  async 'retry() gets past a connection that is lost in a statement'(db) {
    const { write } = Socket.prototype;
    function cut(...args) {
      if (!this.remotePort) return write.apply(this, args);
      Socket.prototype.write = write;
      return !this.destroy();
    }
    let runs = 0;
    await retry(() => client.transaction(async () => {
      await db.insert(1);
      if (++runs === 1) Socket.prototype.write = cut;
      await db.insert(2);
    }));
    assert.equal(runs, 2);
    return [1, 2];
  },

  async 'retry() repeats the victim among transactions that wait for its pool and another one'(db) {
    const single = attach(bankB.resource, bankB.makePool({}, 1)), met = makeGate();
    let runs = 0, arrived = 0;
    const cross = (first, second) => retry(() => client.transaction(async () => {
      runs++;
      await first();
      if (++arrived === POOL_SIZE + 1) met.open();
      await met.opened;
      await second();
    }));
    const visit = () => single.query('SELECT 1');
    await Promise.all([...range(POOL_SIZE).map(id => cross(() => db.insert(id), visit)), cross(visit, () => db.insert(POOL_SIZE + 1))]);
    assert.equal(runs, POOL_SIZE + 2);
    return range(POOL_SIZE + 1);
  },

  async 'its pool replaces the connections of cancelled transactions'(db, bank) {
    await assert.rejects(transact(async () => {
      await db.insert(1);
      for (let i = 0; i < POOL_SIZE; i++) {
        const controller = new AbortController();
        const blocked = outside(() => transact(() => db.insert(1), { signal: controller.signal }));
        await until(async () => (await bank.value(INSERTERS[bank.driver])) > 0);
        controller.abort(failure);
        await assert.rejects(blocked);
        await until(async () => (await bank.value(INSERTERS[bank.driver])) === 0);
      }
      throw failure;
    }), isFailure);
    await Promise.all(range(POOL_SIZE).map(id => transact(() => db.insert(id))));
    return range(POOL_SIZE);
  },

  async 'afterCommit() waits for the real commit, and is dropped with its transaction'(db, bank) {
    const seen = [];
    await transact(async () => {
      await assert.rejects(db.transaction(async tx => {
        afterCommit(() => seen.push('undone'));
        await insertAndFail(1)(tx);
      }), isFailure);
      await db.transaction(async tx => {
        await tx.insert(2);
        afterCommit(async () => seen.push(await readNotes(bank)));
      });
    });
    assert.deepEqual(seen, [[2]]);
    return [2];
  },

  async 'works with the client for tests'(db) {
    const testing = new TestingClient({ unsafeOutsideTests: true });
    await assert.rejects(transact(() => db.transaction(tx => tx.insert(1)).then(() => insertAndFail(2)(db)), {}, testing), isFailure);
    await transact(() => db.transaction(tx => tx.insert(3)), {}, testing);
    await testing.close();
    return [3];
  },

  async 'works as before outside of a transaction'(db, bank) {
    await db.insert(1);
    await assert.rejects(db.transaction(insertAndFail(2)), isFailure);
    await db.transaction(async tx => {
      await tx.insert(3);
      assert.deepEqual(await readNotes(bank), [1]);
    }, 'serializable');
    return [1, 3];
  },
};

const INSERTERS = {
  pg: "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'",
  mysql2: "SELECT count(*) FROM information_schema.processlist WHERE LOWER(info) LIKE 'insert into%'",
};

async function readStream(db) {
  await transact(async () => {
    for (const id of range(3)) await db.insert(id);
    const ids = [];
    for await (const { id } of db.stream()) ids.push(id);
    assert.deepEqual(ids, range(3));
    await db.insert(4);
  });
  return range(4);
}

await Promise.all([bankA, bankB, bankM].map(createNotes));
await bankB.pool.query('CREATE TABLE IF NOT EXISTS deferred_notes (id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED)');
await bankB.pool.query('CREATE TABLE IF NOT EXISTS visits ()');

const subjects = await Promise.all([bankA, bankM].flatMap(bank => listOrms(bank).map(async orm => [bank, orm, await openOrm(orm, bank)])));

for (const [bank, orm, db] of subjects) {
  for (const [name, scenario] of Object.entries({ ...SCENARIOS, ...(db.stream && { "a stream reads the transaction's work": readStream }) })) {
    test(`${orm} on ${bank.driver}: ${name}`, async () => {
      await Promise.all([bank, bankB].map(({ admin }) => admin.query('DELETE FROM notes')));
      const expected = await scenario(db, bank);
      assert.deepEqual(await readNotes(bank), expected);
    });
  }
}
