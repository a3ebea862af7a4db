/* calls_kit: a call to the service "stock", played by the caller's own client. */
#ifndef ASSENT_TESTS_CALLS_KIT_H
#define ASSENT_TESTS_CALLS_KIT_H

#include "libtx/libtx_call.h"
#include "tests/lib/kits/banks_kit.h"

/* The service writes a receipt in bank_b, and votes. Returns the first error. */
static inline int call_stock(tx_client *client, txn *t, const char *receipt, struct tx_error *e)
{
    txn *joined = NULL;
    tx_call *call;
    PGconn *conn;
    int rc = txn_call(t, "stock", &call, e);

    if (rc == TX_OK)
        rc = txn_join(client, tx_call_context(call), NULL, &joined, e);
    if (rc != TX_OK) {
        txn_free(joined);
        return rc;
    }
    conn = kit_connect(&kit, 1);
    kit_enlist(joined, "bank_b", conn);
    kit_move(conn, receipt, 0);
    rc = txn_vote(joined, e);
    if (rc == TX_OK)
        rc = txn_accept(call, txn_vote_text(joined), e);
    txn_free(joined);
    PQfinish(conn);
    return rc;
}

#endif
