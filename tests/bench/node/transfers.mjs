// The transactions in each driver: through Assent, and by hand. Both use the same pools, statements and default settings.
import { attach } from 'assent';
import mysql from 'mysql2/promise';
import pg from 'pg';
import { chooseTenant, PG_TENANT } from './checkouts.mjs';

const MAX_CLIENTS = 64;
const LOGIN = { host: '127.0.0.1', user: 'app', database: 'bank' };

const DRIVERS = {
  pg: {
    open: port => new pg.Pool({ ...LOGIN, port, max: MAX_CLIENTS, idleTimeoutMillis: 0 }),
    connect: pool => pool.connect(),
    update: 'UPDATE accounts SET balance = balance + $1 WHERE id = $2',
    select: 'SELECT balance FROM accounts WHERE id = $1',
    steps: gid => ['BEGIN', `PREPARE TRANSACTION '${gid}'`, `COMMIT PREPARED '${gid}'`],
  },
  mysql2: {
    open: port => mysql.createPool({ ...LOGIN, port, connectionLimit: MAX_CLIENTS }),
    connect: pool => pool.getConnection(),
    update: 'UPDATE accounts SET balance = balance + ? WHERE id = ?',
    select: 'SELECT balance FROM accounts WHERE id = ?',
    steps: gid => [`XA START '${gid}'`, `BEGIN NOT ATOMIC XA END '${gid}'; XA PREPARE '${gid}'; END`, `XA COMMIT '${gid}'`],
  },
};

/** Returns the driver with pools whose hook chooses a tenant for each checkout. The expression `tenant` reads it. */
function addHook(driver, set, tenant) {
  return { ...driver, tenant, open: port => driver.open(port).on('acquire', connection => connection.query(chooseTenant(set))) };
}

DRIVERS.pg_hook = addHook(DRIVERS.pg, 'SET app.tenant', PG_TENANT);
DRIVERS.mysql2_hook = addHook(DRIVERS.mysql2, 'SET @tenant', '@tenant');

const opened = {};

/** Returns the driver with these resources, and with a bare and an attached pool for each. */
export function openBanks(name, resources) {
  const driver = DRIVERS[name], open = resource => driver.open(Number(process.env[`BENCH_PORT_${resource}`]));
  const pairs = resources.map(resource => opened[`${name} ${resource}`] ??= [open(resource), attach(resource, open(resource))]);
  return { ...driver, resources, pools: pairs.map(pair => pair[0]), attached: pairs.map(pair => pair[1]) };
}

export const closePools = () => Promise.all(Object.values(opened).flat().map(pool => pool.end()));

const write = (banks, a, account) => a.query(banks.update, [-1, account]);
const read = (banks, a, account) => a.query(banks.select, [account]);

async function move(banks, a, b, account) {
  await a.query(banks.update, [-1, account]);
  await b.query(banks.update, [1, account]);
}

async function plainly(begin, work, banks, account) {
  const a = await banks.connect(banks.pools[0]);
  await a.query(begin);
  await work(banks, a, account);
  await a.query('COMMIT');
  a.release();
}

async function inTurn(a, b, sql) {
  await a.query(sql);
  await b.query(sql);
}

const inParallel = (a, b, sql) => Promise.all([a.query(sql), b.query(sql)]);

let transfers = 0;

/** `onBoth` is `inTurn` or `inParallel`. */
async function byHand(journal, onBoth, banks, account) {
  const gid = `transfer-${transfers++}`;
  const [begin, prepare, commit] = banks.steps(gid);
  const a = await banks.connect(banks.pools[0]), b = await banks.connect(banks.pools[1]);
  await onBoth(a, b, begin);
  await move(banks, a, b, account);
  await onBoth(a, b, prepare);
  await journal.log(gid);
  await onBoth(a, b, commit);
  a.release();
  b.release();
}

/** Returns functions of the banks and an account, by workload and variant. */
export function listTransactions(client, journal) {
  const enlist = (t, banks, i) => t.connect(banks.resources[i], banks.pools[i]);
  const inOneBank = (work, begin = 'BEGIN', options = {}) => ({
    assent: (banks, account) => client.transaction(async t => work(banks, await enlist(t, banks, 0), account), options),
    plain: plainly.bind(null, begin, work),
  });
  return {
    write: inOneBank(write),
    read: inOneBank(read),
    read_only: inOneBank(read, 'START TRANSACTION READ ONLY', { readOnly: true }),
    transfer: {
      assent: (banks, account) => client.transaction(async t => move(banks, await enlist(t, banks, 0), await enlist(t, banks, 1), account)),
      wrapped: (banks, account) => client.transaction(() => move(banks, ...banks.attached, account)),
      in_turn: byHand.bind(null, journal, inTurn),
      in_parallel: byHand.bind(null, journal, inParallel),
    },
    outside: {
      wrapped: (banks, account) => read(banks, banks.attached[0], account),
      plain: (banks, account) => read(banks, banks.pools[0], account),
    },
  };
}
