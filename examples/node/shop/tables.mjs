// What the shop and its worker share.
import { bigint, integer, pgTable, serial, text } from 'drizzle-orm/pg-core';
import pg from 'pg';

export const accounts = pgTable('accounts', { id: integer().primaryKey(), balance: bigint({ mode: 'number' }) });
export const orders = pgTable('orders', { id: serial().primaryKey(), item: text(), price: integer() });

export function openPool(connectionString) {
  return new pg.Pool({ connectionString }).on('error', error => console.error(`lost an idle connection: ${error.message}`));
}
