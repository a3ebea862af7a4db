// rules-adapter.mjs pg|mysql2: runs the programs of ../rules/README.md with the package's public interface.
import { AsyncResource } from 'node:async_hooks';
import { attach, Client, LockedError, outside, retry } from 'assent';
import { Client as TestingClient } from 'assent/testing';
import { makeTask, run, serve } from './programs.mjs';

const MAX_CONNECTIONS = 16;
const isPg = process.argv[2] === 'pg';
const { default: driver } = await import(isPg ? 'pg' : 'mysql2/promise');
const stranger = new AsyncResource('stranger');
const pools = new Map();
let client, savepointCount = 0;

function open({ testing, ports }) {
  client = testing ? new TestingClient({ unsafeOutsideTests: true }) : new Client();
  for (const [resource, port] of Object.entries(ports)) {
    const options = { host: '127.0.0.1', port, user: 'app', database: 'bank' };
    const pool = isPg
      ? new driver.Pool({ ...options, max: MAX_CONNECTIONS })
      : driver.createPool({ ...options, connectionLimit: MAX_CONNECTIONS, multipleStatements: true });
    pools.set(resource, attach(resource, pool.on('error', () => {})));
  }
  return {};
}

const fill = (task, text) => text.replaceAll('{value}', task.memory.value);

async function query(task, resource, text) {
  const pool = pools.get(resource);
  return (task.handles[resource] ?? (task.t ? await task.t.connect(resource, pool) : pool)).query(fill(task, text));
}

async function inSavepoint(connection, work) {
  const savepoint = `SAVEPOINT nested_${++savepointCount}`;
  await connection.query(savepoint);
  try {
    await work();
  } catch (error) {
    await connection.query(`ROLLBACK TO ${savepoint}`).catch(() => {});
    throw error;
  }
  await connection.query(`RELEASE ${savepoint}`);
}

/** A task has the `program`'s record, its own `memory`, its transaction `t`, and the `handles` of the open `nested` steps. */
const steps = {
  transaction: (task, list) => (task.t ? outside(() => steps.inner(task, list)) : steps.inner(task, list)),

  inner: (task, list) => client.transaction(t => run({ ...task, t, handles: {} }, list)),

  retry: (task, attempts, list) => retry(() => {
    task.program.runs++;
    return run(task, list);
  }, { attempts }),

  sql: query,

  alone: (task, resource, text) => outside(() => pools.get(resource).query(text)),

  async read(task, resource, text) {
    const result = await query(task, resource, text);
    task.memory.value = String(Object.values((isPg ? result.rows : result[0])[0])[0]);
    task.program.seen.push(task.memory.value);
  },

  remote: (task, resource, text) => task.t.execute(resource, fill(task, text)),

  async nested(task, resource, list) {
    if (task.handles[resource]) return inSavepoint(task.handles[resource], () => run(task, list));
    const pool = pools.get(resource), connection = await (isPg ? pool.connect() : pool.getConnection());
    try {
      await connection.query('BEGIN');
      await run({ ...task, handles: { ...task.handles, [resource]: connection } }, list);
      await connection.query('COMMIT');
    } catch (error) {
      await connection.query('ROLLBACK').catch(() => {});
      throw error;
    } finally {
      connection.release();
    }
  },

  async lock(task, name, list) {
    const lock = await client.lock(name);
    try {
      await run(task, list);
    } finally {
      await lock.release();
    }
  },

  probe: (task, name) => stranger.runInAsyncScope(async () => {
    const lock = await client.lock(name, { waitMs: 0 }).catch(error => (error instanceof LockedError ? undefined : Promise.reject(error)));
    await lock?.release();
    task.program.seen.push(lock ? 'free' : 'locked');
  }),

  async together(task, lists) {
    const errors = [];
    await Promise.all(lists.map(list => run({ ...task, memory: { ...task.memory } }, list).catch(error => errors.push(error))));
    if (errors.length > 0) throw errors[0];
  },

  async call(task, resource, list) {
    const call = task.t.call('service');
    const { vote } = await stranger.runInAsyncScope(() => client.join(call.context, t => run({ ...makeTask(task.program), t }, list)));
    call.accept(vote);
  },
};

await serve(open, steps);
await Promise.allSettled([client?.close(), ...Array.from(pools.values(), pool => pool.end())]);
