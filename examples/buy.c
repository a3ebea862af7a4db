/* buy ITEM COUNT: takes items from examples/stock.c, and pays 1 for each from an account in bank_a. */
#include <error.h>
#include <stdio.h>
#include <stdlib.h>

#include <libtx.h>

struct order {
    const char *item, *count;
};

static int pay(txn *t, const char *price, struct tx_error *e)
{
    const char *sql = "UPDATE accounts SET balance = balance - $1 WHERE id = 1";
    txn_rows *rows;
    int rc = txn_exec(t, "bank_a", sql, 1, &price, &rows, e);

    if (rc != TX_OK)
        return rc;
    if (txn_rows_affected(rows) != 1) {
        snprintf(e->msg, sizeof e->msg, "bank_a has no account 1");
        rc = -1;
    }
    txn_rows_free(rows);
    return rc;
}

/* The transaction. txn_run() commits it if it returns 0. */
static int buy(txn *t, void *arg, struct tx_error *e)
{
    const struct order *order = arg;
    const char *values[] = {order->item, order->count};
    int rc = txn_exec(t, "stock", "take", 2, values, NULL, e);

    if (rc != TX_OK)
        return rc;
    return pay(t, order->count, e);
}

int main(int argc, char **argv)
{
    struct order order;
    tx_client *client;
    struct tx_error e;
    int rc;

    if (argc != 3)
        error(EXIT_FAILURE, 0, "usage: buy ITEM COUNT");
    order.item = argv[1];
    order.count = argv[2];
    if (tx_client_open(&client, NULL, &e) != TX_OK)
        error(EXIT_FAILURE, 0, "%s", e.msg);
    rc = txn_run(client, buy, &order, 0, NULL, &e);
    tx_client_close(client);
    if (rc != TX_OK)
        error(EXIT_FAILURE, 0, "%s", e.msg); /* rolled back, or in doubt: transfer.c tells them apart */
    puts("committed");
    return EXIT_SUCCESS;
}
