/* buy ITEM COUNT: takes items from examples/stock.c, and pays 1 for each from an account in bank_a. */
#include <error.h>
#include <stdio.h>

#include <libtx.h>

static int buy(txn *t, void *arg, struct tx_error *e)
{
    const char *const *order = arg;

    return txn_exec(t, "stock", "take", 2, order, NULL, e) ||
           txn_exec(t, "bank_a", "UPDATE accounts SET balance = balance - $1 WHERE id = 1", 1, &order[1], NULL,
                    e);
}

int main(int argc, char **argv)
{
    struct tx_error e = {.msg = "usage: buy ITEM COUNT"};
    tx_client *client = NULL;
    int failed = argc != 3 || tx_client_open(&client, NULL, &e) || txn_run(client, buy, &argv[1], 0, NULL, &e);

    tx_client_close(client);
    if (failed)
        error(1, 0, "%s", e.msg);
    puts("committed");
}
