/* sqlite_stock: runs examples/stock.c, the service whose journal libtx keeps, in a world's directory. */
#ifndef ASSENT_TESTS_SQLITE_STOCK_H
#define ASSENT_TESTS_SQLITE_STOCK_H

#include "libtx/libtx.h"
#include "tests/lib/world/world.h"

/* Makes the table `receipts` get the count of each sale, as `id`. */
#define SQLITE_STOCK_RECEIPTS                                                                               \
    "CREATE TABLE receipts (id INT); CREATE TRIGGER sale AFTER UPDATE ON stock BEGIN INSERT INTO receipts " \
    "VALUES (old.n - new.n); END"

/* Starts the service, with more bolts than any test takes. */
struct world_process *sqlite_stock_open(struct world *w);
/* Runs SQL in the service's database, and returns the output, which the caller frees. */
char *sqlite_stock_text(struct world *w, const char *sql);
/* Like sqlite_stock_text(), but returns the first number, or 0. */
long long sqlite_stock_sql(struct world *w, const char *sql);
int sqlite_stock_take(txn *t, const char *item, long long count, struct tx_error *e);

#endif
