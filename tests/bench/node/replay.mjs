// Replays the scripts that paths/worker.py describes.
import { readFileSync } from 'node:fs';

const scripts = new Map();

/** Returns the transactions. Each statement is the index of its resource, and its text. */
function readScript(name) {
  const lines = readFileSync(`${process.env.BENCH_FOLDER}/${name}`, 'utf8').trimEnd().split('\n');
  return lines.map(line => line.split('\t').map(field => [Number(field[0]), field.slice(2)]));
}

/** Returns the connections that it has got from `begin`. */
async function execute(statements, begin) {
  const connections = new Map();
  for (const [index, sql] of statements) {
    if (!connections.has(index)) connections.set(index, await begin(index));
    await connections.get(index).query(sql);
  }
  return connections.values();
}

const VARIANTS = {
  assent: (client, banks, statements) =>
    client.transaction(t => execute(statements, index => t.connect(banks.resources[index], banks.pools[index]))),
  agents: (client, banks, statements) => client.transaction(async t => {
    for (const [index, sql] of statements) await t.execute(banks.resources[index], sql);
  }),
  async plain(client, banks, statements) {
    const connections = await execute(statements, async index => {
      const connection = await banks.connect(banks.pools[index]);
      await connection.query('BEGIN');
      return connection;
    });
    for (const connection of connections) {
      await connection.query('COMMIT');
      connection.release();
    }
  },
};

/** Returns the function that makes a client's next transaction in one run. */
export function replay(client, workload, variant) {
  const rests = [];
  return (banks, number) => {
    rests[number] ??= scripts.getOrInsertComputed(`${workload}.${number}`, readScript).values();
    return VARIANTS[variant](client, banks, rests[number].next().value);
  };
}
