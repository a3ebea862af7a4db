/* stock: runs examples/service.c, a user-written participant that keeps a stock of bolts, and inspects its
 * state. A failed check ends the test (cmocka). */
#ifndef ASSENT_STOCK_H
#define ASSENT_STOCK_H

#include <stdbool.h>

#include "libtx/libtx.h"
#include "tests/lib/world/world.h"

enum { STOCK_PIECES = 1000000, STOCK_LINE = 512 };

struct stock {
    struct world_process *process;
    unsigned port;
    char journal[WORLD_PATH_SIZE];
};

/* Sends one request to the service on this port. Returns false if there is no answer. */
bool stock_ask(unsigned port, const char *request, char answer[STOCK_LINE]);
/* Adds a branch on the resource "stock" that takes `pieces` bolts. Returns TX_EROLLBACK if the service gave
 * none. */
int stock_take(unsigned port, txn *t, int pieces, struct tx_error *e);

/* Starts the service, with STOCK_PIECES bolts. */
void stock_open(struct stock *s, struct world *w);
/* Waits until the coordinator knows the service. */
void stock_await(struct world *w);
/* Refills the stock to STOCK_PIECES. */
void stock_fill(const struct stock *s);
/* Counts the bolts that are in stock and not reserved. */
long stock_count(const struct stock *s);

/* Returns the text of the service's journal. The service need not be running. */
char *stock_journal(const struct stock *s); /* owned by the caller */
/* Counts the branches that are prepared and not yet finished, which list_in_doubt would report. */
unsigned stock_prepared(const struct stock *s);
/* Returns true if `journal`, from stock_journal(), shows a committed branch of this transaction. */
bool stock_committed(const char *journal, const char *transaction);

#endif
