/* enlister PORT: gives the handles of opener.h to libtx, and prints a line with each result. It is compiled
 * with libmariadb's headers, whatever it is linked with. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/libtx_mariadb.h"
#include "tests/e2e/mysql/libraries/opener.h"

static void print_result(const char *call, int rc, const struct tx_error *e)
{
    printf("%s: %s%s\n", call, rc == TX_EINVAL ? "TX_EINVAL " : "", rc == TX_OK ? "ok" : e->msg);
}

int main(int argc, char **argv)
{
    MYSQL *conn = opener_open(argc > 1 ? (unsigned)atoi(argv[1]) : 0);
    tx_snapshot *snapshot;
    tx_client *client;
    struct tx_error e;
    txn *t;

    if (tx_client_open(&client, NULL, &e) != TX_OK || tx_snapshot_new(client, &snapshot, &e) != TX_OK ||
        txn_begin(client, &t, &e) != TX_OK) {
        fprintf(stderr, "%s\n", e.msg);
        return 1;
    }
    print_result("snapshot", tx_snapshot_add_mariadb(snapshot, "bank_b", conn, &e), &e);
    tx_snapshot_free(snapshot);
    print_result("unconnected", txn_enlist_mariadb(t, "bank_b", opener_open(0), &e), &e);
    print_result("enlist", txn_enlist_mariadb(t, "bank_b", conn, &e), &e);
    print_result("commit", txn_commit(t, TXN_COMPLETED, &e), &e);
    txn_free(t);
    tx_client_close(client);
    opener_use_and_close(conn);
    return 0;
}
