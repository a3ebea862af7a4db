/* ledger: customers and payments on several PostgreSQL shards. Any number of threads and processes may use the
 * same shards. schema.sql has the tables. */
#ifndef LEDGER_H
#define LEDGER_H

#include <stdatomic.h>

#include "pool.h"

enum { SHARD_LIMIT = 16, HINT_LIMIT = 1 << 16 };

struct ledger {
    tx_client *client;
    int n_shards; /* it must be the same in all processes, and must never change */
    struct pool shards[SHARD_LIMIT];
    /* The shard where a customer was seen last, plus 1; 0: unknown. Customers can share an entry, because
     * a wrong hint only costs a retry. */
    atomic_int hints[HINT_LIMIT];
};

enum answer {
    ANSWER_DONE,    /* by this request */
    ANSWER_ALREADY, /* by an earlier request */
    ANSWER_REFUSED, /* nothing was done, and sending the request again would not help */
    ANSWER_RETRY,   /* this request did nothing; send it again later */
    ANSWER_UNKNOWN, /* it may be done; send it again to find out */
    ANSWER_BROKEN,  /* the request or the program has a fault, and a person must look at it */
};

struct payment {
    long id; /* the sender chooses it, and keeps it when it sends the payment again */
    long payer, payee, amount;
};

/* No number may be negative. Each function sets `e` unless it returns ANSWER_DONE. */
enum answer ledger_open(struct ledger *ledger, long customer, long balance, struct tx_error *e);
enum answer ledger_pay(struct ledger *ledger, struct payment payment, struct tx_error *e);
enum answer ledger_move(struct ledger *ledger, long customer, int shard, struct tx_error *e);

#endif
