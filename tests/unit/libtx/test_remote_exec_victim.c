/* test_remote_exec_victim: a deadlock's victim stops waiting for a statement, which then commits the branch
 * itself. */
#include "libtx/txn/remote/remote.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

static txn *_Atomic victim;
static atomic_int rollback_code;

/* Acts as both the coordinator and the agent. It never answers a statement. */
static int answer(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    if (in->type == WIRE_EXEC) {
        victim->listed.victim = VICTIM_OF_DEADLOCK;
        return 0;
    }
    if (in->type == WIRE_LOCATE)
        *out = fake_locate(k->address, NULL, NULL);
    else if (in->type == WIRE_FINISH)
        *out = (struct wire_message){.type = WIRE_FINISHED,
                                     .finished = {rollback_code, "ended", NULL, .cause = {0}}};
    else
        return fake_answer_well(in, out);
    return 1;
}

TEST(a_victim_learns_that_its_branch_committed)
{
    struct fake_coordinator *k = fake_start(answer);
    struct tx_client_options o = {.coordinators = k->address, .application_name = "test", .insecure = 1};
    struct tx_client *client;
    struct tx_error e;
    txn *t;

    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    victim = t;
    rollback_code = TX_EHEURISTIC;
    assert_int_equal(txn_exec(t, "bank", "CALL ends()", 0, NULL, NULL, &e), TX_EHEURISTIC);
    assert_string_equal(e.msg, "bank: ended");
    rollback_code = TX_EINDOUBT; /* the agent has restarted */
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EHEURISTIC);
    txn_free(t);
    tx_client_close(client);
    fake_stop(k);
}
