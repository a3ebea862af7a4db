/* transfer: runs and times one transfer. */
#include "tests/lib/load/transfer.h"

#include <stdio.h>
#include <time.h>

#include "libtx/libtx_pg.h"

uint64_t transfer_now_us(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static int run_branch(txn *t, const char *resource, const struct transfer_branch *b, struct tx_error *e)
{
    PGresult *r;
    int rc;

    if (b->is_remote)
        return txn_exec(t, resource, b->sql, 0, NULL, NULL, e);
    rc = txn_enlist_pg(t, resource, b->conn, e);
    if (rc != TX_OK)
        return rc;
    r = PQexec(b->conn, b->sql);
    if (PQresultStatus(r) != PGRES_COMMAND_OK) {
        snprintf(e->msg, sizeof e->msg, "%s", PQerrorMessage(b->conn));
        rc = e->code = TX_ESTATEMENT;
    }
    PQclear(r);
    return rc;
}

int transfer_run_branches(txn *t, const struct transfer *transfer, struct tx_error *e)
{
    char resource[WORLD_LINE_SIZE];
    int rc = TX_OK;

    for (unsigned i = 0; rc == TX_OK && i < transfer->n_branches; i++)
        rc = run_branch(t, deployment_resource(i, resource), &transfer->branch[i], e);
    return rc;
}

int transfer_run(tx_client *client, struct transfer *transfer, struct tx_error *e)
{
    txn *t = NULL;
    int rc = txn_begin(client, &t, e);

    if (rc == TX_OK && transfer->id != NULL)
        snprintf(transfer->id, TRANSFER_ID_SIZE, "%s", txn_id(t));
    if (rc == TX_OK)
        rc = transfer_run_branches(t, transfer, e);
    transfer->commit_us = transfer_now_us();
    if (rc == TX_OK)
        rc = txn_commit(t, transfer->when, e);
    transfer->end_us = transfer_now_us();
    txn_free(t);
    return rc;
}
