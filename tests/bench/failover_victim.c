/* failover_victim: a program that transfers on the rows of the bystander's first thread, and stops itself with
 * SIGSTOP at a given stage. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_call.h"
#include "libtx/libtx_lock.h"
#include "tests/bench/failover.h"
#include "tests/lib/load/transfer.h"

struct trap {
    const char *text;
    unsigned count; /* the program stops when this many more lines of the trace have had the text */
};

static ssize_t on_trace(void *arg, const char *line, size_t len)
{
    struct trap *trap = arg;

    if (memmem(line, len, trap->text, strlen(trap->text)) != NULL && --trap->count == 0)
        raise(SIGSTOP);
    return (ssize_t)len;
}

/* Follows the commit through libpq's trace, because a release build has no crash points. The trace shows a
 * statement before it is sent, and an answer before libtx gets it. */
static void set_trap(const struct transfer *work, struct trap *trap)
{
    FILE *trace = fopencookie(trap, "w", (cookie_io_functions_t){.write = on_trace});

    if (trace == NULL || setvbuf(trace, NULL, _IOLBF, 0) != 0)
        abort();
    for (unsigned i = 0; i < work->n_branches; i++)
        PQtrace(work->branch[i].conn, trace);
}

/* Lets a second client do the work as a service, which has no further part once it has voted. */
static int call_service(txn *t, const struct transfer *work, struct tx_error *e)
{
    tx_client *service;
    txn *joined = NULL;
    tx_call *call;
    int rc = tx_client_open(&service, &(struct tx_client_options){.application_name = "service"}, e);

    if (rc != TX_OK)
        return rc;
    rc = txn_call(t, "service", &call, e);
    if (rc == TX_OK)
        rc = txn_join(service, tx_call_context(call), NULL, &joined, e);
    if (rc == TX_OK)
        rc = transfer_run_branches(joined, work, e);
    if (rc == TX_OK)
        rc = txn_vote(joined, e);
    if (rc == TX_OK)
        rc = txn_accept(call, txn_vote_text(joined), e);
    txn_free(joined);
    tx_client_close(service);
    return rc;
}

static int run_transaction(txn *t, enum failover_victim stage, const struct transfer *work, struct tx_error *e)
{
    static struct trap second_vote = {"\"PREPARE TRANSACTION\"", 2}, first_commit = {"COMMIT PREPARED", 1};
    int rc = stage == VICTIM_LOCK ? txn_lock(t, FAILOVER_LOCK, TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, e) : TX_OK;

    if (rc == TX_OK)
        rc = stage == VICTIM_CALLER ? call_service(t, work, e) : transfer_run_branches(t, work, e);
    if (rc != TX_OK)
        return rc;
    if (stage == VICTIM_PREPARED)
        set_trap(work, &second_vote);
    else if (stage == VICTIM_DECIDED)
        set_trap(work, &first_commit);
    else
        raise(SIGSTOP);
    return txn_commit(t, TXN_COMPLETED, e);
}

int failover_victim_main(int argc, char **argv)
{
    struct tx_client_options options = {.application_name = "victim"};
    struct transfer work = {.branch = {{.sql = "UPDATE accounts SET balance = balance - 1 WHERE id = 1"},
                                       {.sql = "UPDATE accounts SET balance = balance + 1 WHERE id = 1"}},
                            .n_branches = 2};
    enum failover_victim stage;
    tx_client *client = NULL;
    struct tx_error e;
    txn *t = NULL;
    int rc;

    if (argc != 5)
        return 2;
    stage = (enum failover_victim)atoi(argv[1]);
    options.session_timeout_ms = (unsigned)atoi(argv[2]);
    for (unsigned i = 0; i < work.n_branches; i++) {
        work.branch[i].is_remote = stage == VICTIM_REMOTE;
        work.branch[i].conn = PQconnectdb(argv[3 + i]);
    }
    rc = tx_client_open(&client, &options, &e);
    if (rc == TX_OK)
        rc = txn_begin(client, &t, &e);
    if (rc == TX_OK)
        rc = run_transaction(t, stage, &work, &e);
    if (rc != TX_OK)
        fprintf(stderr, "victim: %s\n", e.msg);
    txn_free(t);
    tx_client_close(client);
    for (unsigned i = 0; i < work.n_branches; i++)
        PQfinish(work.branch[i].conn);
    return rc != TX_OK;
}
