// One transfer in each driver: through Assent, and by hand. Both use the same pools, statements and default settings.
import { attach } from 'assent';
import mysql from 'mysql2/promise';
import pg from 'pg';

export const MAX_CLIENTS = 64;
const LOGIN = { user: 'app', database: 'bank' };

function openPostgresql(conninfo) {
  const { host, port } = Object.fromEntries(conninfo.split(' ').map(word => word.split('=')));
  return new pg.Pool({ ...LOGIN, host, port, max: MAX_CLIENTS, idleTimeoutMillis: 0 });
}

const openMariadb = port => mysql.createPool({ ...LOGIN, host: '127.0.0.1', port, connectionLimit: MAX_CLIENTS });

export const DRIVERS = {
  pg: {
    resources: ['bank_a', 'bank_b'],
    open: () => [process.env.STAGE_BANK_A, process.env.STAGE_BANK_B].map(openPostgresql),
    connect: pool => pool.connect(),
    rows: result => result.rows,
    update: 'UPDATE accounts SET balance = balance + $1 WHERE id = $2',
    steps: gid => ['BEGIN', `PREPARE TRANSACTION '${gid}'`, `COMMIT PREPARED '${gid}'`],
  },
  mysql2: {
    resources: ['bank_m', 'bank_n'],
    open: () => [process.env.STAGE_BANK_M_PORT, process.env.STAGE_BANK_N_PORT].map(openMariadb),
    connect: pool => pool.getConnection(),
    rows: result => result[0],
    update: 'UPDATE accounts SET balance = balance + ? WHERE id = ?',
    steps: gid => [`XA START '${gid}'`, `BEGIN NOT ATOMIC XA END '${gid}'; XA PREPARE '${gid}'; END`, `XA COMMIT '${gid}'`],
  },
};

for (const driver of Object.values(DRIVERS)) {
  driver.pools = driver.open();
  driver.attached = driver.open().map((pool, i) => attach(driver.resources[i], pool));
}

async function update(driver, a, b, account) {
  await a.query(driver.update, [-1, account]);
  await b.query(driver.update, [1, account]);
}

export function throughAssent(client, driver, account) {
  const { resources, pools } = driver;
  return client.transaction(async t =>
    update(driver, await t.connect(resources[0], pools[0]), await t.connect(resources[1], pools[1]), account));
}

export const throughAttached = (client, driver, account) => client.transaction(() => update(driver, ...driver.attached, account));

/** Without a transaction. `kind` is 'pools' or 'attached'. */
export const unprotected = (kind, driver, account) => update(driver, ...driver[kind], account);

export async function inTurn(a, b, sql) {
  await a.query(sql);
  await b.query(sql);
}

export const inParallel = (a, b, sql) => Promise.all([a.query(sql), b.query(sql)]);

let transfers = 0;

/** `onBoth` is `inTurn` or `inParallel`. */
export async function byHand(journal, onBoth, driver, account) {
  const gid = `transfer-${transfers++}`;
  const [begin, prepare, commit] = driver.steps(gid);
  const a = await driver.connect(driver.pools[0]), b = await driver.connect(driver.pools[1]);
  await onBoth(a, b, begin);
  await update(driver, a, b, account);
  await onBoth(a, b, prepare);
  await journal.log(gid);
  await onBoth(a, b, commit);
  a.release();
  b.release();
}

/** Returns the balances of each bank, by account. */
export function readBalances(driver) {
  return Promise.all(driver.pools.map(async pool => {
    const rows = driver.rows(await pool.query('SELECT id, balance FROM accounts'));
    return Object.fromEntries(rows.map(row => [row.id, Number(row.balance)]));
  }));
}
