/* withdraw: takes 10 from an account in bank_a, and leaves a note with examples/participant.c. Both happen, or
 * neither does. docs/guide/participant.md has the commands. */
#include <error.h>
#include <stdio.h>

#include <libtx.h>

static int withdraw(txn *t, void *arg, struct tx_error *e)
{
    (void)arg;
    return txn_exec(t, "bank_a", "UPDATE accounts SET balance = balance - 10 WHERE id = 1", 0, NULL, NULL, e) ||
           txn_exec(t, "notes", "withdrew 10", 0, NULL, NULL, e);
}

int main(void)
{
    tx_client *client;
    struct tx_error e;
    int rc = tx_client_open(&client, NULL, &e);

    if (rc != TX_OK)
        error(1, 0, "%s", e.msg);
    rc = txn_run(client, withdraw, NULL, 0, NULL, &e);
    puts(rc == TX_OK ? "committed" : e.msg);
    tx_client_close(client);
    return rc != TX_OK;
}
