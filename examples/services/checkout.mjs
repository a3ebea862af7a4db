// The service "checkout" records a shipment in PostgreSQL, and calls two further services at once. See README.md.
//
//     node checkout.mjs PORT postgresql://user@host/database STOCK_URL BILLING_URL
import { attach, Client, joinRequests, wrapFetch } from 'assent';
import express from 'express';
import pg from 'pg';

const [port, database, stock, billing] = process.argv.slice(2);
if (!billing) {
  console.error('usage: node checkout.mjs PORT POSTGRESQL_URL STOCK_URL BILLING_URL');
  process.exit(2);
}

const pool = attach('checkout_db', new pg.Pool({ connectionString: database }));
pool.on('error', error => console.error(`lost an idle connection: ${error.message}`));
const fetch = wrapFetch({ stock, billing });
const app = express();
app.use(joinRequests(new Client(), { callers: ['orders'] }));

// If a service refuses, fetch() throws, and the cause travels on to the caller.
app.post('/checkout', async (request, response) => {
  const { order, item, price } = request.query;
  await pool.query('INSERT INTO shipments VALUES ($1)', [order]);
  await Promise.all([
    fetch(`${stock}/reservations?${new URLSearchParams({ order, item })}`, { method: 'POST' }),
    fetch(`${billing}/charges?${new URLSearchParams({ order, price })}`, { method: 'POST' }),
  ]);
  response.end();
});

app.listen(Number(port), '127.0.0.1', (error) => {
  if (error) throw error;
  console.log('event=ready');
});
