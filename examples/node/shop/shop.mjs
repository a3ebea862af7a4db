// A shop that charges an account in one database, stores the order in another, and queues the receipt: all three, or none.
//
// It needs the resources bank_a, bank_b and jobs (docs/guide/development.md), with BullMQ's scripts allowed (docs/guide/node.md).
// bank_a has a table `accounts (id, balance)`, and bank_b this one:
//
//     CREATE TABLE orders (id serial PRIMARY KEY, item text NOT NULL, price integer NOT NULL);
//
// Install assent, fastify, drizzle-orm, pg, bullmq and ioredis. Then, with your own addresses:
//
//     export BANK_A=postgresql://user@host/bank BANK_B=postgresql://user@other/bank REDIS=redis://host
//     node shop.mjs & node worker.mjs &
//
//     curl localhost:3000/orders --json '{"account": 1, "item": "tea", "price": 10}'
//     {"order":1}
//     receipt for order 1: tea, 10
import { attach, Client, InDoubtError, retry } from 'assent';
import { Queue } from 'bullmq';
import { and, eq, gte, sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import Fastify from 'fastify';
import { accounts, openPool, orders } from './tables.mjs';

const client = new Client();
const billing = drizzle(attach('bank_a', openPool(process.env.BANK_A)));
const shop = drizzle(attach('bank_b', openPool(process.env.BANK_B)));
const receipts = attach('jobs', new Queue('receipts', { connection: { url: process.env.REDIS } }));

async function placeOrder({ account, item, price }) {
  const [order] = await shop.insert(orders).values({ item, price }).returning();
  await receipts.add('send', { order: order.id }, { attempts: 5, backoff: 1000 });
  const { rowCount } = await billing.update(accounts).set({ balance: sql`${accounts.balance} - ${price}` })
    .where(and(eq(accounts.id, account), gte(accounts.balance, price)));
  if (rowCount === 0) throw Object.assign(new Error('the account cannot pay'), { statusCode: 409 });
  return order.id;
}

const positive = { type: 'integer', minimum: 1, maximum: 1e9 };
const body = {
  type: 'object',
  required: ['account', 'item', 'price'],
  properties: { account: positive, item: { type: 'string' }, price: positive },
};

const app = Fastify();

app.post('/orders', { schema: { body } }, async (request, reply) => {
  try {
    return { order: await retry(() => client.transaction(() => placeOrder(request.body))) };
  } catch (error) {
    if (!(error instanceof InDoubtError)) throw error;
    return reply.code(202).send({ pending: error.transactionId }); // It may still commit, so the caller must not send it again.
  }
});

console.log(`listening on ${await app.listen({ host: '127.0.0.1', port: Number(process.env.PORT ?? 3000) })}`);
