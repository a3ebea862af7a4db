/* ledger: the transactions. The C guide explains how a payment is made once, and how a customer moves. */
#include "ledger.h"

#include <stdio.h>
#include <stdlib.h>

enum { ATTEMPTS = 10, DEADLINE_MS = 2000 };

/* A transaction's own reasons to roll back. They are positive, so that they differ from libtx's codes. */
enum { FAILED = 1, ALREADY, REFUSED };

struct customer {
    long id;
    int shard; /* a guess, until lock_customer() has confirmed it */
};

/* The argument of a transaction's function. */
struct job {
    struct ledger *ledger;
    struct payment payment;
    struct customer payer, payee; /* of the payment */
    struct customer customer;     /* who opens an account, or moves */
    long balance;                 /* of the new account */
    int destination;              /* of the move */
    PGconn *conns[SHARD_LIMIT];   /* of the present attempt */
};

static int give_up(struct tx_error *e, int result, const char *why)
{
    snprintf(e->msg, sizeof e->msg, "%s", why);
    e->code = result;
    return result;
}

/* Runs a statement with `n` numbers as its parameters. Returns the number of rows, or -1 after an error. Unless
 * `row` is NULL, it gets the two columns of the first row. */
static int query(PGconn *conn, const char *sql, int n, const long numbers[], long row[2])
{
    char texts[4][24];
    const char *values[] = {texts[0], texts[1], texts[2], texts[3]};
    PGresult *result;
    int n_rows = -1;

    for (int i = 0; i < n; i++)
        snprintf(texts[i], sizeof texts[i], "%ld", numbers[i]);
    result = PQexecParams(conn, sql, n, NULL, values, NULL, NULL, 0);
    if (PQresultStatus(result) == PGRES_COMMAND_OK || PQresultStatus(result) == PGRES_TUPLES_OK)
        n_rows = atoi(PQcmdTuples(result));
    for (int i = 0; row != NULL && n_rows > 0 && i < 2; i++)
        row[i] = atol(PQgetvalue(result, 0, i));
    PQclear(result);
    return n_rows;
}

/* Takes the connections to these shards, which are bits of `wanted`. Every thread takes them in the same order,
 * and before its first statement. Otherwise two threads could each hold a connection or a row that the other
 * one waits for, and neither Assent nor a database can see a wait for a pool. */
static int enlist_shards(txn *t, struct job *job, unsigned wanted, struct tx_error *e)
{
    int rc = TX_OK;

    for (int shard = 0; rc == TX_OK && shard < job->ledger->n_shards; shard++) {
        if (wanted & (1U << shard))
            rc = pool_enlist(&job->ledger->shards[shard], t, &job->conns[shard], e);
    }
    return rc;
}

/* Finding a customer */

static int first_shard(const struct ledger *ledger, long id)
{
    return (int)(id % ledger->n_shards);
}

static struct customer guess_shard(const struct ledger *ledger, long id)
{
    int hint = ledger->hints[id % HINT_LIMIT];

    return (struct customer){.id = id, .shard = hint != 0 ? hint - 1 : first_shard(ledger, id)};
}

/* Locks the customer's row on the shard that was guessed, and reads the balance. If the guess was wrong, it
 * makes a better one and returns TX_EBUSY, so that libtx calls the transaction's function again. */
static int lock_customer(struct job *job, struct customer *c, long *balance, struct tx_error *e)
{
    const char *sql = "SELECT balance, coalesce(moved_to, -1) FROM customers WHERE id = $1 FOR UPDATE";
    int first = first_shard(job->ledger, c->id);
    long row[2];
    int n_rows = query(job->conns[c->shard], sql, 1, &c->id, row);

    if (n_rows < 0)
        return FAILED;
    if (n_rows == 1 && row[1] < 0) {
        *balance = row[0];
        return TX_OK;
    }
    /* Only the first shard can prove that there is no such customer. Another shard may not have committed its
     * part of a move yet. */
    if (n_rows == 0 && c->shard == first)
        return give_up(e, REFUSED, "there is no such customer");
    c->shard = n_rows == 1 ? (int)row[1] : first;
    job->ledger->hints[c->id % HINT_LIMIT] = c->shard + 1;
    return give_up(e, TX_EBUSY, "the customer has moved");
}

/* Running a transaction */

/* If a shard is restored from a backup, txadmin lists the transactions that it has lost by these names. */
static void name_transaction(txn *t, const char *verb, long id)
{
    char name[32];

    snprintf(name, sizeof name, "%s %ld", verb, id);
    txn_set_name(t, name);
}

static enum answer run(struct job *job, txn_work *work, struct tx_error *e)
{
    struct txn_report report;
    int rc = txn_run_within(job->ledger->client, work, job, ATTEMPTS, DEADLINE_MS, &report, sizeof report, e);

    if (rc == TX_OK)
        return ANSWER_DONE;
    if (rc == TX_EINDOUBT)
        return ANSWER_UNKNOWN;
    if (rc != TX_EROLLBACK)
        return ANSWER_BROKEN; /* a heuristic outcome */
    if (report.result == ALREADY)
        return ANSWER_ALREADY;
    if (report.result == REFUSED)
        return ANSWER_REFUSED;
    if (report.cause.is_temporary)
        return ANSWER_RETRY;
    /* The error is permanent, as for a missing table. report.cause has the shard and the SQLSTATE. */
    return ANSWER_BROKEN;
}

/* Opening an account */

static int open_account(txn *t, void *arg, struct tx_error *e)
{
    const char *sql = "INSERT INTO customers VALUES ($1, $2) ON CONFLICT DO NOTHING";
    struct job *job = arg;
    int shard = first_shard(job->ledger, job->customer.id);
    int rc = enlist_shards(t, job, 1U << shard, e);
    int n_rows;

    if (rc != TX_OK)
        return rc;
    n_rows = query(job->conns[shard], sql, 2, (long[]){job->customer.id, job->balance}, NULL);
    if (n_rows == 0)
        return give_up(e, ALREADY, "the customer exists");
    return n_rows == 1 ? TX_OK : FAILED;
}

enum answer ledger_open(struct ledger *ledger, long customer, long balance, struct tx_error *e)
{
    return run(&(struct job){.ledger = ledger, .customer.id = customer, .balance = balance}, open_account, e);
}

/* Paying */

/* Stores the payment's id. If another transaction has stored it and is not finished, the INSERT waits for the
 * outcome, also if that transaction is in doubt. */
static int record_payment(PGconn *conn, const struct payment *p, struct tx_error *e)
{
    const char *insert = "INSERT INTO payments VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING";
    const char *compare = "SELECT FROM payments WHERE (id, payer, payee, amount) = ($1, $2, $3, $4)";
    const long values[] = {p->id, p->payer, p->payee, p->amount};
    int n_rows = query(conn, insert, 4, values, NULL);

    if (n_rows != 0)
        return n_rows == 1 ? TX_OK : FAILED;
    n_rows = query(conn, compare, 4, values, NULL);
    if (n_rows == 0)
        return give_up(e, REFUSED, "another payment has this id");
    return n_rows == 1 ? give_up(e, ALREADY, "the payment was made before") : FAILED;
}

static int add_money(struct job *job, struct customer *c, struct tx_error *e)
{
    const char *sql = "UPDATE customers SET balance = balance + $2 WHERE id = $1";
    long amount = c == &job->payee ? job->payment.amount : -job->payment.amount;
    long balance = 0;
    int rc = lock_customer(job, c, &balance, e);

    if (rc != TX_OK)
        return rc;
    if (balance < -amount)
        return give_up(e, REFUSED, "the payer has too little money");
    return query(job->conns[c->shard], sql, 2, (long[]){c->id, amount}, NULL) == 1 ? TX_OK : FAILED;
}

static int pay(txn *t, void *arg, struct tx_error *e)
{
    struct job *job = arg;
    /* Lock the customer with the lower id first, so that two payments cannot deadlock. */
    struct customer *low = job->payer.id < job->payee.id ? &job->payer : &job->payee;
    struct customer *high = low == &job->payer ? &job->payee : &job->payer;
    int payment_shard = first_shard(job->ledger, job->payment.id);
    int rc;

    name_transaction(t, "pay", job->payment.id);
    rc = enlist_shards(t, job, 1U << low->shard | 1U << high->shard | 1U << payment_shard, e);
    if (rc == TX_OK)
        rc = record_payment(job->conns[payment_shard], &job->payment, e);
    if (rc == TX_OK)
        rc = add_money(job, low, e);
    if (rc == TX_OK)
        rc = add_money(job, high, e);
    return rc;
}

enum answer ledger_pay(struct ledger *ledger, struct payment payment, struct tx_error *e)
{
    struct job job = {.ledger = ledger,
                      .payment = payment,
                      .payer = guess_shard(ledger, payment.payer),
                      .payee = guess_shard(ledger, payment.payee)};

    if (payment.payer == payment.payee || payment.amount == 0) {
        give_up(e, REFUSED, "a payment needs two customers and an amount");
        return ANSWER_REFUSED;
    }
    return run(&job, pay, e);
}

/* Moving a customer */

static int move(txn *t, void *arg, struct tx_error *e)
{
    const char *leave = "UPDATE customers SET balance = 0, moved_to = $2 WHERE id = $1";
    const char *arrive = "INSERT INTO customers VALUES ($1, $2)"
                         " ON CONFLICT (id) DO UPDATE SET balance = $2, moved_to = NULL";
    struct job *job = arg;
    int from = job->customer.shard;
    int to = job->destination;
    long balance = 0;
    int rc;

    name_transaction(t, "move", job->customer.id);
    rc = enlist_shards(t, job, 1U << from | 1U << to, e);
    if (rc == TX_OK)
        rc = lock_customer(job, &job->customer, &balance, e);
    if (rc != TX_OK)
        return rc;
    if (from == to)
        return give_up(e, ALREADY, "the customer is on this shard");
    if (query(job->conns[from], leave, 2, (long[]){job->customer.id, to}, NULL) != 1)
        return FAILED;
    if (query(job->conns[to], arrive, 2, (long[]){job->customer.id, balance}, NULL) != 1)
        return FAILED;
    return TX_OK;
}

enum answer ledger_move(struct ledger *ledger, long customer, int shard, struct tx_error *e)
{
    struct job job = {.ledger = ledger, .customer = guess_shard(ledger, customer), .destination = shard};

    if (shard >= ledger->n_shards) {
        give_up(e, REFUSED, "there is no such shard");
        return ANSWER_REFUSED;
    }
    return run(&job, move, e);
}
