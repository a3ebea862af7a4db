// Node's worker. paths/worker.py describes its orders and answers.
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import { Client } from 'assent';
import { listCheckouts } from './checkouts.mjs';
import { Journal } from './journal.mjs';
import { replay } from './replay.mjs';
import { closePools, listTransactions, openBanks } from './transfers.mjs';

const now = () => performance.now() / 1000;

async function repeat(transaction, count, deadline) {
  const latencies = [];
  for (let start = now(); start < deadline || latencies.length < count; start = now()) {
    await transaction();
    latencies.push(now() - start);
  }
  return latencies;
}

const client = new Client(), transactions = listTransactions(client, new Journal());

async function run(driver, workload, variant, clients, accounts, count, seconds, ...resources) {
  const banks = openBanks(driver, resources), start = now();
  const transaction = workload.endsWith('.script') ? replay(client, workload, variant)
    : (transactions[workload] ?? listCheckouts(client, workload))[variant];
  const latencies = await Promise.all(Array.from({ length: Number(clients) }, (_, i) =>
    repeat(() => transaction(banks, i % Number(accounts) + 1), Number(count), start + Number(seconds))));
  return { seconds: now() - start, latencies };
}

console.log(JSON.stringify(`Node ${process.versions.node}, pg ${createRequire(import.meta.url)('pg/package.json').version}`));
for await (const order of createInterface({ input: process.stdin })) console.log(JSON.stringify(await run(...order.split(' '))));
await client.close();
await closePools();
