/* withdraw: takes 10 from an account in bank_a, and leaves a note with examples/participant.c. Both happen, or
 * neither does. docs/guide/participant.md has the commands. */
#include <error.h>
#include <stdio.h>
#include <stdlib.h>

#include <libtx.h>

/* The transaction. txn_run() commits it if it returns 0. */
static int withdraw(txn *t, void *arg, struct tx_error *e)
{
    const char *sql = "UPDATE accounts SET balance = balance - 10 WHERE id = 1";
    txn_rows *rows;
    long long n_changed;
    int rc = txn_exec(t, "bank_a", sql, 0, NULL, &rows, e);

    (void)arg;
    if (rc != TX_OK)
        return rc;
    n_changed = txn_rows_affected(rows);
    txn_rows_free(rows);
    if (n_changed != 1) {
        snprintf(e->msg, sizeof e->msg, "bank_a has no account 1");
        return -1;
    }
    return txn_exec(t, "notes", "withdrew 10", 0, NULL, NULL, e);
}

int main(void)
{
    tx_client *client;
    struct tx_error e;
    int rc;

    if (tx_client_open(&client, NULL, &e) != TX_OK)
        error(EXIT_FAILURE, 0, "%s", e.msg);
    rc = txn_run(client, withdraw, NULL, 0, NULL, &e);
    tx_client_close(client);
    if (rc != TX_OK) {
        puts(e.msg); /* rolled back, or in doubt: transfer.c tells them apart */
        return EXIT_FAILURE;
    }
    puts("committed");
    return EXIT_SUCCESS;
}
