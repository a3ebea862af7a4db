// The worker for shop.mjs. It knows nothing of Assent, and always finds the order, because the job is queued after the data.
import { Worker } from 'bullmq';
import { eq } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { openPool, orders } from './tables.mjs';

const shop = drizzle(openPool(process.env.BANK_B));

async function sendReceipt(job) {
  const [order] = await shop.select().from(orders).where(eq(orders.id, job.data.order));
  console.log(`receipt for order ${order.id}: ${order.item}, ${order.price}`);
}

new Worker('receipts', sendReceipt, { connection: { url: process.env.REDIS } })
  .on('failed', (job, error) => console.error(`job ${job?.id} has failed: ${error.message}`));
