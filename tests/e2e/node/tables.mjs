// The banks' tables for Drizzle.
import * as mysql from 'drizzle-orm/mysql-core';
import * as pg from 'drizzle-orm/pg-core';

export const accountsA = pg.pgTable('accounts', { id: pg.integer(), balance: pg.bigint({ mode: 'number' }) });
export const accountsM = mysql.mysqlTable('accounts', { id: mysql.int(), balance: mysql.bigint({ mode: 'number' }) });
