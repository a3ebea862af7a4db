// Compares a transfer through Assent with hand-written two-phase commit plus a journal, in the same driver.
// With --compare=attach: an attached pool with t.connect(), and outside of a transaction with a bare pool.
import assert from 'node:assert/strict';
import { parseArgs } from 'node:util';
import { Client } from 'assent';
import { Journal } from './journal.mjs';
import { DRIVERS, MAX_CLIENTS, byHand, inParallel, inTurn, readBalances, throughAssent, throughAttached, unprotected } from './transfers.mjs';

const USAGE = `options, with their defaults:
  --compare=hand       or attach
  --drivers=pg,mysql2  the drivers to compare
  --clients=1,32       the numbers of transactions at once, up to ${MAX_CLIENTS}
  --rounds=7           each runs all variants, in a new order
  --seconds=0.9        for each variant in each round`;

function parseOptions() {
  const defaults = [...USAGE.matchAll(/--(\w+)=(\S+)/g)].map(([, name, value]) => [name, { type: 'string', default: value }]);
  try {
    const { values } = parseArgs({ options: Object.fromEntries(defaults) });
    const options = { compare: values.compare, drivers: values.drivers.split(','), clients: values.clients.split(',').map(Number),
      rounds: Number(values.rounds), seconds: Number(values.seconds) };
    assert(options.drivers.every(name => Object.hasOwn(DRIVERS, name)) && options.rounds >= 1 && options.seconds > 0);
    assert(['hand', 'attach'].includes(options.compare));
    assert(options.clients.every(clients => clients >= 1 && clients <= MAX_CLIENTS));
    return options;
  } catch {
    console.error(USAGE);
    process.exit(process.argv.includes('--help') ? 0 : 2);
  }
}

/** Returns the transfers a second, and this process's time for one transfer. It also checks the balances. */
async function run({ driver, clients, transfer }, seconds) {
  const balances = await readBalances(driver);
  const start = performance.now(), cpuAtStart = process.cpuUsage();
  let count = 0;
  await Promise.all(Array.from({ length: clients }, async (_, i) => {
    do {
      await transfer(driver, i + 1);
      balances[0][i + 1]--;
      balances[1][i + 1]++;
      count++;
    } while (performance.now() < start + seconds * 1000);
  }));
  const elapsedMs = performance.now() - start, cpu = process.cpuUsage(cpuAtStart);
  assert.deepEqual(await readBalances(driver), balances, 'the balances do not match the transfers');
  return { rate: count * 1000 / elapsedMs, cpuMs: (cpu.user + cpu.system) / 1000 / count };
}

async function measure(variants, { rounds, seconds }) {
  for (let round = 0; round <= rounds; round++) {
    console.error(round ? `round ${round} of ${rounds}` : 'warming up');
    for (const left = [...variants]; left.length > 0;) {
      const [variant] = left.splice(Math.floor(Math.random() * left.length), 1);
      const result = await run(variant, seconds);
      if (round) variant.results.push(result);
    }
  }
}

function median(values) {
  const sorted = [...values].sort((a, b) => a - b), last = sorted.length - 1;
  return (sorted[Math.floor(last / 2)] + sorted[Math.ceil(last / 2)]) / 2;
}

const typical = (variant, figure) => median(variant.results.map(result => result[figure]));

function formatRow([ours, ...others]) {
  const [base] = others.sort((a, b) => typical(b, 'rate') - typical(a, 'rate'));
  const ratio = median(ours.results.map((result, round) => result.rate / base.results[round].rate));
  const cells = [String(ours.clients).padStart(2), ours.name.padEnd(6),
    ...[base, ours].map(variant => typical(variant, 'rate').toFixed(0).padStart(4)),
    ...[ratio, typical(base, 'cpuMs'), typical(ours, 'cpuMs')].map(figure => figure.toFixed(2))];
  return `| ${cells.join(' | ')} |`;
}

const options = parseOptions();
const client = new Client(), journal = new Journal();

/** Each table has the names of the base and of its subject, then the subject's transfer and those of the base. */
const tables = {
  hand: [['by hand', 'Assent', throughAssent.bind(null, client), ...[inTurn, inParallel].map(onBoth => byHand.bind(null, journal, onBoth))]],
  attach: [
    ['t.connect()', 'attached', throughAttached.bind(null, client), throughAssent.bind(null, client)],
    ['bare pool', 'attached, outside', unprotected.bind(null, 'attached'), unprotected.bind(null, 'pools')],
  ],
};

for (const [base, ours, ...transfers] of tables[options.compare]) {
  const rows = options.clients.flatMap(clients => options.drivers.map(name =>
    transfers.map(transfer => ({ name, driver: DRIVERS[name], clients, transfer, results: [] }))));
  await measure(rows.flat(), options);
  console.log(`| clients | driver | ${base}, tx/s | ${ours}, tx/s | ${ours} : ${base} | ${base}, CPU ms | ${ours}, CPU ms |`);
  console.log(['|--:|---|--:|--:|--:|--:|--:|', ...rows.map(formatRow)].join('\n'));
}
await client.close();
await Promise.all(Object.values(DRIVERS).flatMap(driver => [...driver.pools, ...driver.attached]).map(pool => pool.end()));
