/* remote_commit: adds 1 to each account of two banks, through their agent. It needs no database library. */
#include <stdio.h>

#include <libtx.h>

int main(void)
{
    static const char sql[] = "UPDATE accounts SET balance = balance + 1";
    const struct txn_statement both[] = {{.resource = "bank_a", .text = sql},
                                         {.resource = "bank_b", .text = sql}};
    tx_client *client = NULL;
    txn *t = NULL;
    struct tx_error e;
    int rc = tx_client_new(&client, &(struct tx_client_options){.connect_timeout_ms = 30000}, &e);

    if (rc == TX_OK)
        rc = txn_begin(client, &t, &e);
    if (rc == TX_OK)
        rc = txn_exec_all(t, both, 2, 1, &e);
    if (rc == TX_OK)
        rc = txn_commit(t, TXN_COMPLETED, &e);
    if (rc != TX_OK)
        puts(e.msg);
    txn_free(t);
    tx_client_close(client);
    return rc != TX_OK;
}
