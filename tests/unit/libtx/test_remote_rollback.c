/* test_remote_rollback: how long a rollback waits for an agent that does not answer. The test moves the clock.
 */
#include "libtx/libtx_step.h"
#include "libtx/txn/remote/remote.h"
#include "tests/lib/mocks/stopped_clock.h"
#include "tests/lib/until.h"
#include "tests/unit/fake_coordinator.h"

static struct fake_coordinator *coordinator, *_Atomic agent;
static tx_client *client;
static txn *t;

static int answer(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    if (in->type == WIRE_LOCATE)
        *out = fake_locate(agent->address, NULL, "postgresql");
    else if (in->type == WIRE_EXEC)
        *out = (struct wire_message){WIRE_ROWS, .rows = {.affected = 1, .epoch = 5}};
    else
        return in->type == WIRE_FINISH ? 0 : fake_answer_well(in, out);
    return 1;
}

static int update(const char *resource)
{
    return txn_exec(t, resource, "UPDATE t SET n = 1", 0, NULL, NULL, NULL);
}

static void begin_two_branches(void)
{
    struct tx_client_options o = {.application_name = "test", .insecure = 1};

    agent = fake_start(answer);
    coordinator = fake_start(answer);
    o.coordinators = coordinator->address;
    assert_int_equal(tx_client_open(&client, &o, NULL), TX_OK);
    assert_int_equal(txn_begin(client, &t, NULL), TX_OK);
    assert_int_equal(update("a"), TX_OK);
    assert_int_equal(update("b"), TX_OK);
}

static bool step_and_await_agent(void)
{
    struct tx_request request;

    return txn_step(t, &request) != TX_DONE &&
           (t->branches[0]->op == OP_ROLLBACK || t->branches[1]->op == OP_ROLLBACK);
}

/* Rolls back after a pause, and returns how long it waits for the agent, on the stopped clock. A later wait for
 * the coordinator does not count. */
static unsigned time_rollback(unsigned pause_ms)
{
    unsigned ms = 0;

    stopped_clock_begin(STOPPED_CLOCK_JUMP_MS);
    stopped_clock_move(pause_ms);
    assert_int_equal(txn_start_rollback(t, NULL), TX_OK);
    for (; step_and_await_agent() && ms < 2 * REMOTE_ROLLBACK_MS; ms += REMOTE_ROLLBACK_LOST_MS)
        stopped_clock_move(REMOTE_ROLLBACK_LOST_MS);
    stopped_clock_end(NULL);
    txn_free(t);
    tx_client_close(client);
    fake_stop(coordinator);
    return ms;
}

TEST(an_agent_that_was_merely_idle_gets_the_whole_wait)
{
    begin_two_branches();
    assert_int_equal(time_rollback(REMOTE_ROLLBACK_MS), REMOTE_ROLLBACK_MS);
    fake_stop(agent);
}

TEST(no_branch_waits_for_an_agent_that_another_has_given_up)
{
    begin_two_branches();
    fake_stall(agent);
    assert_int_equal(update("a"), TX_EUNREACHABLE);
    assert_int_equal(time_rollback(0), REMOTE_ROLLBACK_LOST_MS);
    fake_stop(agent);
}

static void kill_agent(void)
{
    fake_stop(agent);
    UNTIL (rpcs_agent_is_gone(client->rpcs, remote_link_of(t->branches[0])->agent, 0), 30000)
        poll(NULL, 0, 10);
}

TEST(no_branch_waits_for_an_agent_that_has_died)
{
    begin_two_branches();
    kill_agent();
    assert_int_equal(time_rollback(REMOTE_ROLLBACK_MS), REMOTE_ROLLBACK_LOST_MS);
}

/* A last statement prepares its branch, which then outlives the agent. */
TEST(a_branch_that_may_be_prepared_waits_for_an_agent_that_has_died)
{
    const struct txn_statement last = {"a", "UPDATE t SET n = 2", 0, NULL, NULL};

    begin_two_branches();
    assert_int_equal(txn_exec_all(t, &last, 1, true, NULL), TX_OK);
    kill_agent();
    assert_int_equal(time_rollback(REMOTE_ROLLBACK_MS), REMOTE_ROLLBACK_MS);
}
