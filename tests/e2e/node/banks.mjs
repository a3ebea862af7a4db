// The stage's databases: bank_a and bank_b on PostgreSQL, and bank_m on MariaDB.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client } from 'assent';
import mysql from 'mysql2/promise';
import pg from 'pg';
import { settings } from './settings.mjs';

const opened = [];
after(() => Promise.all(opened.map(close => close().catch(() => {}))));

export function makeClient(options) {
  const client = new Client(options);
  opened.push(() => client.close());
  return client;
}

function makeBank(resource, isPg, details) {
  const makePool = (options, size = 4) => {
    const all = { ...settings(resource), ...options };
    const pool = isPg ? new pg.Pool({ max: size, ...all }) : mysql.createPool({ connectionLimit: size, ...all });
    opened.push(() => pool.end());
    return pool.on('error', () => {});
  };
  const admin = makePool({ user: isPg ? 'postgres' : 'root' });
  const value = async (sql, on = admin) => {
    const result = await on.query(sql);
    return Number(Object.values((isPg ? result.rows : result[0])[0])[0]);
  };
  const balance = id => value(`SELECT balance FROM accounts WHERE id = ${id}`);
  return { resource, makePool, admin, pool: makePool(), value, balance, ...details };
}

const postgresql = {
  driver: 'pg',
  sleep: 'SELECT pg_sleep(3600)',
  sleepers: "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query = 'SELECT pg_sleep(3600)'",
  session: 'SELECT pg_backend_pid()',
  kill: session => `SELECT pg_terminate_backend(${session}, 60000)`,
};

export const bankA = makeBank('bank_a', true, postgresql);
export const bankB = makeBank('bank_b', true, postgresql);
export const bankM = makeBank('bank_m', false, {
  driver: 'mysql2',
  sleep: 'SELECT SLEEP(3600)',
  sleepers: "SELECT count(*) FROM information_schema.processlist WHERE info = 'SELECT SLEEP(3600)'",
  session: 'SELECT CONNECTION_ID()',
  kill: session => `KILL ${session}`,
});

export const add = (id, amount) => `UPDATE accounts SET balance = balance + ${amount} WHERE id = ${id}`;

/** Runs `action`, and checks by how much it has changed an account in each of the banks. */
export async function assertChange(banks, id, amounts, action) {
  const read = () => Promise.all(banks.map(bank => bank.balance(id)));
  const before = await read();
  await action();
  assert.deepEqual((await read()).map((balance, i) => balance - before[i]), amounts);
}

/** Returns the driver's own connection behind `t.connect()`. No guard sees its statements. */
export async function connectRaw(t, { resource, pool }) {
  let raw;
  pool.once('acquire', taken => (raw = taken));
  await t.connect(resource, pool);
  return raw;
}

export async function txadmin(...words) {
  const env = { ...process.env, ASSENT_IDENTITY: process.env.STAGE_OPERATOR_KEY };
  return (await promisify(execFile)(`${process.env.ASSENT_BUILD}/txadmin`, words, { env })).stdout;
}

export async function until(condition) {
  while (!(await condition())) await sleep(10);
}

export function makeGate() {
  let open;
  const opened = new Promise(resolve => (open = resolve));
  return { open, opened };
}
