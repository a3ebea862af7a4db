// Moves money from an account in PostgreSQL to an account in MySQL or MariaDB.
//
//     node transfer.mjs postgresql://user@host/bank mysql://user@host/bank [AMOUNT]
//
// It needs the packages assent, pg and mysql2, and `txadmin dev bank_a=URL bank_m=URL` (docs/guide/development.md).
// Each database has a table `accounts (id, balance)`. Expected output of the first run:
//
//     committed: moved 10
//     bank_a: 990
//     bank_m: 1010
import { Client, InDoubtError, retry } from 'assent';
import mysql from 'mysql2/promise';
import pg from 'pg';

const [urlA, urlM, amountText = '10'] = process.argv.slice(2);
const amount = Number(amountText);
if (!urlM || !Number.isSafeInteger(amount) || amount <= 0) {
  console.error('usage: node transfer.mjs POSTGRESQL_URL MYSQL_URL [AMOUNT above 0]');
  process.exit(2);
}

const client = new Client();
const poolA = new pg.Pool({ connectionString: urlA });
const poolM = mysql.createPool(urlM);

async function transfer(t) {
  const a = await t.connect('bank_a', poolA);
  const m = await t.connect('bank_m', poolM);
  const debit = await a.query('UPDATE accounts SET balance = balance - $1 WHERE id = 1 AND balance >= $1 RETURNING balance', [amount]);
  if (debit.rowCount === 0) throw new Error('bank_a has too little money');
  const [credit] = await m.query('UPDATE accounts SET balance = balance + ? WHERE id = 1', [amount]);
  if (credit.affectedRows !== 1) throw new Error('bank_m has no such account');
  const [credited] = await m.query('SELECT balance FROM accounts WHERE id = 1');
  return [debit.rows[0].balance, credited[0].balance];
}

try {
  const [balanceA, balanceM] = await retry(() => client.transaction(transfer, { name: 'transfer' }));
  console.log(`committed: moved ${amount}\nbank_a: ${balanceA}\nbank_m: ${balanceM}`);
} catch (error) {
  console.error(String(error));
  if (error instanceof InDoubtError && error.transactionId) {
    console.error(`It may have committed. Before you run it again: txadmin show ${error.transactionId}`);
  }
  process.exitCode = 1;
} finally {
  await Promise.all([client.close(), poolA.end(), poolM.end()]);
}
