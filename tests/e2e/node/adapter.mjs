// adapter.mjs pg|mysql2 [testing|attached [ORM]]: runs the commands of ../drivers/README.md with the package's public interface.
import { AsyncResource } from 'node:async_hooks';
import { createInterface } from 'node:readline';
import { AssentError, attach, Client, DeadlockError } from 'assent';
import { Client as TestingClient } from 'assent/testing';

const TX_ESTATEMENT = -16, TX_EIO = -3;
const isPg = process.argv[2] === 'pg';
const isAttached = process.argv[3] === 'attached';
const orm = process.argv[4];
const { ORMS, loadDriver } = orm ? await import('./libraries/raw-sql.mjs') : { loadDriver: name => import(name) };
const { default: driver } = await loadDriver(isPg ? 'pg' : 'mysql2/promise');
const rollback = new Error('rollback');

/** By resource: a pool of one connection or an ORM, and as `raw` the driver's own connection in it. */
const banks = new Map();
let client, t, scope, connections, end, ended, wait = true, countdown;

function failWith(code, kept = AssentError) {
  return error => Promise.reject(error instanceof kept ? error : Object.assign(new AssentError(error.message), { code }));
}

/** An ORM may wrap a deadlock's error. */
const unwrap = error => (error instanceof DeadlockError ? error : error && unwrap(error.driverError ?? error.parent ?? error.cause));

function openPool(options, onConnection) {
  const pool = isPg ? new driver.Pool({ ...options, max: 1, idleTimeoutMillis: 0 }) : driver.createPool({ ...options, connectionLimit: 1 });
  pool.on('error', () => {}).on('acquire', onConnection);
  return {
    pool,
    /** A scenario may leave a branch without any statement, and a borrower must then release its connection. */
    async borrow() {
      const connection = await (isPg ? pool.connect() : pool.getConnection());
      connection.release();
      return connection;
    },
    close: () => pool.end(),
  };
}

const commands = {
  open(sessionMs, connectMs) {
    const options = { sessionTimeoutMs: Number(sessionMs), connectTimeoutMs: Number(connectMs) };
    client = process.argv[3] === 'testing' ? new TestingClient({ ...options, unsafeOutsideTests: true }) : new Client(options);
  },

  async close() {
    await Promise.allSettled([client.close(), ...Array.from(banks.values(), bank => bank.close())]);
    banks.clear();
  },

  async connect(resource, port) {
    await banks.get(resource)?.close().catch(() => {});
    const options = { host: '127.0.0.1', port: Number(port), user: 'app', database: 'bank' };
    const bank = {}, open = () => openPool(options, onConnection);
    // Keep only the driver's own connection. A listener for `acquire` also gets Assent's, for each borrower.
    const onConnection = connection => void (Symbol.for('assent.connection') in connection || (bank.raw = connection));
    Object.assign(bank, orm ? await ORMS[orm]({ resource, isPg, options, onConnection, openPool: open }) : open());
    if (isAttached && !orm) attach(resource, bank.pool);
    await bank.borrow();
    banks.set(resource, bank);
  },

  plan() {
    wait = false;
  },

  async begin(...resources) {
    connections = new Map();
    t = await new Promise((resolve, reject) => {
      const work = begun => new Promise((commit, fail) => {
        [end, scope] = [{ commit, fail }, new AsyncResource('transaction')];
        resolve(begun);
      });
      ended = client.transaction(work, { wait });
      ended.catch(reject);
    });
    wait = true;
    for (const resource of resources) await commands.enlist(resource);
  },

  async enlist(resource) {
    const { pool, borrow } = banks.get(resource);
    const taken = isAttached ? scope.runInAsyncScope(borrow) : t.connect(resource, pool);
    connections.set(resource, await taken.catch(failWith(TX_EIO)));
  },

  async sql(resource, ...words) {
    const sql = words.join(' ');
    const result = orm ? scope.runInAsyncScope(async () => await banks.get(resource).query(sql)) : connections.get(resource).query(sql);
    await result.catch(error => Promise.reject(unwrap(error) ?? error)).catch(failWith(TX_ESTATEMENT, DeadlockError));
  },

  last: resource => t.commitLast(resource),

  id: () => t.id,

  async commit() {
    end.commit();
    try {
      await ended;
    } finally {
      for (const { raw } of banks.values()) delete raw.query;
    }
  },

  async rollback() {
    end.fail(rollback);
    await ended.catch(error => error === rollback || Promise.reject(error));
  },

  /** The driver queues statements, so the stray one runs just before the request. */
  stray(resource, number, ...words) {
    const bank = banks.get(resource), { query } = bank.raw;
    countdown = Number(number);
    bank.raw.query = (...request) => {
      if (--countdown === 0) query.call(bank.raw, words.join(' '), () => {});
      return query.apply(bank.raw, request);
    };
  },

  strayed: () => (countdown <= 0 ? 'yes' : 'no'),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [command, ...words] = line.trim().split(/\s+/);
  if (command === 'quit') break;
  try {
    console.log(0, (await commands[command](...words)) ?? '');
  } catch (error) {
    if (!(error instanceof AssentError)) throw error;
    console.log(error.code, error.message.replace(/\s+/g, ' ').slice(0, 200));
  }
}
process.stdin.destroy();
