/* test_false_alarms: recovery does not call for an operator when nothing is wrong. */
#include <signal.h>

#include "coordinator/leader/recovery/stale_reports.h"
#include "libtx/shared/protocol/txid.h"
#include "participant/rm/rm.h"
#include "tests/lib/kits/client_kit.h"

KIT(.mariadb = true);
SUITE(.set_up = set_up_client, .tear_down = tear_down_client);

/* The agent's report of a prepared branch arrives after the ledger has forgotten the commit. */
TEST(test_late_scan)
{
    struct world_process *agent = kit.agent[1];
    struct world_process *application = kit_start_patient(&kit, "ASSENT_CRASH=client.all_prepared=stop");

    kit_await_stop(application);
    world_process_stop(agent);
    world_sleep_ms(RM_YOUNG_MS);
    world_process_start(agent, "ASSENT_CRASH=agent.scanned=stop");
    kit_await_stop(agent);
    world_process_signal(application, SIGCONT);
    assert_int_equal(world_process_wait(application, KIT_SETTLE_MS), 0);
    world_sleep_ms(4 * STALE_REPORT_MS); /* the leader would ignore an earlier report */
    world_process_signal(agent, SIGCONT);
    world_process_await(agent, "event=already_committed", KIT_SETTLE_MS);
    assert_false(world_process_logged(agent, "event=heuristic"));
    assert_false(world_process_logged(agent, "by hand"));
    kit_assert_sound(&kit);
}

/* Prepares a branch of an aborted transaction as this role, and waits until the agent has rolled it back. */
static void leave_branch(const char *role)
{
    txn *t = kit_begin(client);
    char gid[GID_SIZE];
    struct txid id;

    assert_true(txid_parse(txn_id(t), &id));
    txn_free(t);
    gid_format(&id, 1, gid);
    world_sql(kit.bank[0], "BEGIN; SET LOCAL ROLE %s; PREPARE TRANSACTION '%s'", role, gid);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

TEST(test_branches_of_changing_owners)
{
    world_sql(kit.bank[0], "CREATE ROLE billing; GRANT billing TO assent_agent");
    leave_branch("app");
    leave_branch("billing");
    leave_branch("assent_agent");
    assert_false(world_process_logged(kit.agent[0], "GRANT"));
}
