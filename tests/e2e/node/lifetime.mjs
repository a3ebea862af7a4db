// lifetime.mjs NAME: the programs of lifetime.test.mjs, each for a process or a worker thread of its own.
import { readdirSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort } from 'node:worker_threads';
import { Client, retry } from 'assent';
import mysql from 'mysql2/promise';
import pg from 'pg';
import { settings } from './settings.mjs';

const DEPOSIT = 'UPDATE accounts SET balance = balance + 1 WHERE id = 30';
const FOREVER = { sessionTimeoutMs: 300_000, transactionTimeoutMs: 3_600_000 };
const countThreads = () => readdirSync('/proc/self/task').length;

async function depositRemotely(t) {
  for (const resource of ['bank_a', 'bank_b']) await t.execute(resource, DEPOSIT);
}

function makeDirectDeposit() {
  const pools = { bank_a: new pg.Pool(settings('bank_a')), bank_m: mysql.createPool(settings('bank_m')) };
  return async t => {
    for (const resource in pools) await (await t.connect(resource, pools[resource])).query(DEPOSIT);
  };
}

const programs = {
  /** Only the client can keep this process alive. */
  async unclosed() {
    const client = new Client(FOREVER);
    (await client.lock('lifetime')).signal.throwIfAborted();
    void client.transaction(depositRemotely).then(() => console.log('committed'));
  },

  async collected() {
    await new Client().transaction(() => {});
    const collector = setInterval(globalThis.gc, 5);
    for (let i = 0; i < 3; i++) await new Client().transaction(depositRemotely);
    clearInterval(collector);
    const clients = Array.from({ length: 5 }, () => new Client());
    await Promise.all(clients.map(client => client.transaction(() => {})));
    const busy = countThreads();
    clients.length = 0;
    while (countThreads() > busy - 5) await sleep(10, globalThis.gc());
  },

  async throwing() {
    const client = new Client();
    process.on('uncaughtException', error => console.log(error.message));
    for (const call of [() => client.transaction(t => t.lock('throwing')), () => client.lock('throwing'), () => client.close()]) {
      await call();
      process.nextTick(() => {
        throw new Error('mine');
      });
    }
  },

  /** The function fails while one helper is in a query, and another one is between two. */
  async leftovers() {
    const pool = new pg.Pool(settings('bank_a'));
    const help = async (a, pause) => {
      try {
        await pause;
        await a.query('SELECT pg_sleep(3600)');
      } finally {
        console.log('cleaned up');
      }
    };
    const ended = new Client().transaction(async t => {
      const a = await t.connect('bank_a', pool);
      for (const helper of [sleep(1).then(() => Promise.reject(new Error('first'))), help(a), help(a, ended)]) await helper;
    }).catch(error => console.log(error.message));
    await ended;
    await sleep(1);
    process.on('uncaughtException', error => console.log(error.message));
    for (const text of ['mine', 'mine too']) void Promise.reject(new Error(text));
    await pool.end();
  },

  async polling() {
    const client = new Client(), readHeap = () => (globalThis.gc(), process.memoryUsage().heapUsed), before = readHeap();
    const poll = rounds => void retry(async () => {
      await client.transaction(() => {});
      if (rounds > 0) setImmediate(poll, rounds - 1);
      else console.log(readHeap() - before < 8e6 ? 'small' : 'large');
    });
    poll(2500);
  },

  async stuck() {
    const client = new Client(FOREVER), deposit = makeDirectDeposit();
    await client.lock('lifetime');
    void client.lock('lifetime');
    void client.transaction(t => t.lock('lifetime'));
    void client.transaction(t => t.execute('bank_b', 'SELECT pg_sleep(3600)'));
    await client.transaction(async t => {
      await deposit(t);
      await t.execute('bank_b', DEPOSIT);
      parentPort.postMessage('stuck');
      await sleep(3_600_000);
    });
  },

  async committing() {
    const client = new Client(FOREVER), deposit = makeDirectDeposit();
    await client.transaction(deposit);
    for (;;) await client.transaction(t => deposit(t).then(() => parentPort.postMessage('committing')));
  },
};

await programs[process.argv[2]]();
