/* test_former_group: a participant returns under a new group, with a branch that the old one left prepared. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/protocol/txid.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/sqlite_stock.h"

enum { NUTS = 10, HELD = 7 };

static struct world_process *stock;
static char branch[GID_SIZE];
static struct tx_error e;

FIXTURE(open_stock)
{
    stock = sqlite_stock_open(kit.world);
}

SUITE(.open = open_stock);
KIT(.no_agents = true, .no_reset = true);

static long long nuts(void)
{
    return sqlite_stock_sql(kit.world, "SELECT n FROM stock WHERE item = 'nut'");
}

static int take(txn *t, void *count, struct tx_error *error)
{
    struct txid id;

    if (*branch == '\0' && txid_parse(txn_id(t), &id))
        gid_format(&id, 1, branch);
    return sqlite_stock_take(t, "nut", *(int *)count, error);
}

static int buy(int count, enum txn_return when)
{
    tx_client *client = kit_default_client(&kit);
    txn *t = kit_begin(client);
    int rc = take(t, &count, &e);

    if (rc == TX_OK)
        rc = txn_commit(t, when, &e);
    txn_free(t);
    tx_client_close(client);
    return rc;
}

static void start_stock(const char *env)
{
    world_process_start_ready(stock, env);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "stock"), 0, "");
}

static void replace_group(void)
{
    static int n_groups;
    char data[WORLD_PATH_SIZE + 32], lost[sizeof data + 16];

    snprintf(data, sizeof data, "%s/coordinator.data", world_dir(kit.world));
    snprintf(lost, sizeof lost, "%s.%d", data, ++n_groups);
    world_process_kill(kit.coordinator);
    assert_int_equal(rename(data, lost), 0);
    world_process_start_ready(kit.coordinator, NULL);
}

FIXTURE(leave_a_branch)
{
    *branch = '\0';
    sqlite_stock_sql(kit.world, "REPLACE INTO stock VALUES ('nut', 10)");
    world_process_kill(stock);
    start_stock("ASSENT_CRASH=agent.before_commit=kill");
    assert_int_equal(buy(HELD, TXN_DECISION_LOGGED), TX_OK);
    kit_await_crash(stock, "agent.");
    replace_group();
    start_stock(NULL);
}

static const char *request_path(const char *action)
{
    static char path[WORLD_PATH_SIZE + 2 * GID_SIZE];

    snprintf(path, sizeof path, "%s/stock.journal/%s-%s", world_dir(kit.world), action, branch);
    return path;
}

static const struct ending {
    const char *name, *action, *logged;
    int nuts;
} endings[] = {
    {"test_an_operator_commits_the_branch", "commit", "state=committed_by_hand", NUTS - HELD},
    {"test_an_operator_rolls_the_branch_back", "rollback", "value_1=\"nut\"", NUTS},
};

static void end_by_hand(void **state)
{
    const struct ending *ending = *state;

    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, branch);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, "rollback-BRANCH in the journal's directory");
    world_process_await(stock, branch, KIT_SETTLE_MS);
    assert_int_equal(buy(HELD, TXN_COMPLETED), TX_ESTATEMENT);
    assert_int_equal(nuts(), NUTS);

    assert_int_equal(close(creat(request_path(ending->action), 0600)), 0);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "no branches of other coordinator groups");
    assert_true(world_process_logged(stock, ending->logged));
    assert_int_equal(access(request_path(ending->action), F_OK), -1);
    assert_int_equal(nuts(), ending->nuts);

    world_process_kill(stock);
    start_stock(NULL);
    assert_int_equal(buy(ending->nuts, TXN_COMPLETED), TX_OK);
    assert_int_equal(nuts(), 0);
}

TEST_ROWS(endings, end_by_hand, .set_up = leave_a_branch);

/* A store that can prepare */

TEST(test_doctor_names_the_branch_of_a_store_that_prepares)
{
    static const char gid[] = "assent-00000000000000aa-1-1-00000000000000bb-1";
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE], path[WORLD_PATH_SIZE + 2 * GID_SIZE];
    struct world_process *notes = world_process_new(
        kit.world, "notes",
        WORLD_ARGS("/bin/sh", "-c",
                   "mkdir prepared && touch prepared/$2 && ASSENT_IDENTITY=$1 exec $0 ipc://$PWD/notes",
                   world_program(kit.world, "examples/participant", program),
                   world_identity(kit.world, "service", key), gid));

    world_process_start_ready(notes, NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, gid);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, "in the service's store");
    snprintf(path, sizeof path, "%s/prepared/%s", world_dir(kit.world), gid);
    assert_int_equal(unlink(path), 0);
    world_process_kill(notes);
}
