/* test_short_programs: what a process leaves behind if it exits right after its commit, without closing its
 * client. */
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "libtx/libtx_call.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/until.h"

KIT(.nodes = 3);

enum job_kind { JOB_PLAIN, JOB_READS_ID, JOB_HAS_OTHER, JOB_RUNS_WITH_ID, JOB_CALLS };

static PGconn *conn[2];

static int transfer(txn *t, void *receipt, struct tx_error *e)
{
    (void)e;
    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_move(conn[0], receipt, -1);
    kit_move(conn[1], receipt, 1);
    return TX_OK;
}

/* The service does no work, but learns the id. */
static bool call_service(txn *t)
{
    tx_call *call;
    txn *joined;

    return txn_call(t, "stock", &call, NULL) == TX_OK &&
           txn_join(kit_default_client(&kit), tx_call_context(call), NULL, &joined, NULL) == TX_OK &&
           txn_vote(joined, NULL) == TX_OK && txn_accept(call, txn_vote_text(joined), NULL) == TX_OK;
}

/* Writes the transaction's id to `fd`. */
static _Noreturn void run_job(enum job_kind kind, char *receipt, int fd)
{
    tx_client *client = kit_default_client(&kit);
    char id[TXN_ID_SIZE] = "";
    txn *t;

    kit_connect_both(&kit, conn);
    if (kind == JOB_RUNS_WITH_ID)
        _exit(txn_run(client, transfer, receipt, 1, id, NULL) != TX_OK ||
              write(fd, id, sizeof id) != sizeof id);
    t = kit_begin(client);
    if (kind == JOB_READS_ID)
        (void)txn_id(t);
    if (kind == JOB_HAS_OTHER)
        (void)kit_begin(client);
    if (kind == JOB_CALLS && !call_service(t))
        _exit(1);
    if (transfer(t, receipt, NULL) != TX_OK || txn_commit(t, TXN_COMPLETED, NULL) != TX_OK)
        _exit(1);
    snprintf(id, sizeof id, "%s", txn_id(t));
    _exit(write(fd, id, sizeof id) != sizeof id);
}

static void fork_job(enum job_kind kind, char id[TXN_ID_SIZE])
{
    static unsigned n_jobs;
    char receipt[32];
    int fds[2], status;
    pid_t pid;

    snprintf(receipt, sizeof receipt, "job %u", ++n_jobs);
    assert_int_equal(pipe(fds), 0);
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0)
        run_job(kind, receipt, fds[1]);
    close(fds[1]);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
    assert_int_equal(read(fds[0], id, TXN_ID_SIZE), TXN_ID_SIZE);
    close(fds[0]);
    assert_int_equal(kit_receipts(&kit, receipt), 2);
}

/* Tries several jobs, because on a busy machine a regular heartbeat may coincide with the end of one. */
static void assert_job_leaves(enum job_kind kind, enum tx_outcome expected)
{
    enum { JOBS = 3 };
    char ids[JOBS][TXN_ID_SIZE];
    tx_client *client;
    unsigned turn = 0;

    for (int i = 0; i < JOBS; i++)
        fork_job(kind, ids[i]);
    kit_settle(&kit);
    client = kit_default_client(&kit);
    UNTIL (kit_await_outcome(client, ids[turn++ % JOBS]) == expected, KIT_SETTLE_MS)
        ;
    tx_client_close(client);
    for (int i = 0; i < 2; i++)
        assert_false(world_server_logged(kit.bank[i], "prepared transaction with identifier"));
}

TEST(test_a_job_leaves_no_decision)
{
    assert_job_leaves(JOB_PLAIN, TX_OUTCOME_FORGOTTEN);
}

TEST(test_the_outcome_stays_if_the_job_has_read_its_id)
{
    assert_job_leaves(JOB_READS_ID, TX_OUTCOME_COMMITTED);
    assert_job_leaves(JOB_RUNS_WITH_ID, TX_OUTCOME_COMMITTED);
}

TEST(test_the_outcome_stays_if_a_service_knows_the_id)
{
    assert_job_leaves(JOB_CALLS, TX_OUTCOME_COMMITTED);
}

TEST(test_the_outcome_stays_if_another_transaction_is_open)
{
    assert_job_leaves(JOB_HAS_OTHER, TX_OUTCOME_COMMITTED);
}
