/* test_missing: bank_b loses commits, and txadmin missing must list exactly those. Each test has its own
 * world. */
#include <stdio.h>

#include "libtx/shared/util/clock.h"
#include "tests/lib/kits/missing_kit.h"

#define LACKS "its server lacks commits"

enum { KEPT = 20, LOST = 77 };

static void open_with(bool mariadb)
{
    /* A short retention time makes the ledger forget the commits of a client that has died. */
    static const char *const forgetful[] = {"--retention", "1s", NULL};

    diary.n = 0;
    kit_open(&kit, "missing", &(struct kit_options){.coordinator_flags = forgetful, .mariadb = mariadb});
    kit_await_agents(&kit);
    diary_pay(KEPT);
}

FIXTURE(set_up)
{
    open_with(false);
}

FIXTURE(set_up_mariadb)
{
    open_with(true);
}

/* Without its WAL and its history, a server proves less. */
static bool is_self_hosted(void)
{
    return world_hosting() == WORLD_SELF_HOSTED;
}

SUITE(.set_up = set_up, .tear_down = close_kit);

/* Leaves a committed transaction whose branch in bank_b is still prepared. That bank's agent stays down. */
static const char *leave_prepared(void)
{
    struct world_process *client;

    world_process_kill(kit.agent[1]);
    client = kit_start_transfers(&kit, KIT_DIRECT, 1, "ASSENT_CRASH=client.decided=kill");
    kit_hear(client, &diary, KIT_SETTLE_MS);
    world_process_wait(client, KIT_SETTLE_MS);
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    return diary.results[diary.n - 1].id;
}

static void finish_and_forget(const char *id)
{
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_forgotten(&kit, id);
}

static void switch_server(struct world_server *heir)
{
    world_server_kill(kit.bank[1]);
    world_server_take_over(heir, kit.bank[1]);
    kit.bank[1] = heir;
}

static void replace_server(struct world_server *heir)
{
    switch_server(heir);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "txadmin missing bank_b");
}

/* Commits more xids than were lost, and writes more log. */
static void reissue_xids(void)
{
    world_sql(kit.bank[1], "CREATE TABLE IF NOT EXISTS filler (t text)");
    world_sql(kit.bank[1],
              "DO $$ BEGIN FOR i IN 1..%d LOOP INSERT INTO filler VALUES ('x'); COMMIT; END LOOP; END $$",
              10 * LOST);
    for (int i = 0; i < 3; i++)
        world_sql(kit.bank[1], "INSERT INTO filler VALUES ('x'); SELECT pg_switch_wal()");
}

static char lost_since[CLOCK_TEXT_SIZE];

/* The copy has one branch prepared, and lacks all later ones. */
static void lose_payments(struct world_server *(*copy)(void))
{
    const char *prepared = leave_prepared();
    struct world_server *heir = copy();

    finish_and_forget(prepared);
    clock_format_wall(clock_wall_ms(), lost_since);
    diary_pay(LOST);
    diary_assert_losses((struct losses){0});
    replace_server(heir);
    diary_assert_losses((struct losses){.missing = LOST, .prepared = 1});
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b", "--until", "1h"), 3, "try a longer period");

    /* Without its agent's memory, only the history knows the decision. */
    for (int i = 0; i < 2; i++) {
        world_process_kill(kit.agent[i]);
        world_process_start_ready(kit.agent[i], NULL);
    }
    kit_await_admin(&kit, WORLD_ARGS("show", prepared), 0,
                    "Advice: commit: the history shows that it was committed");
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "Still prepared: 1. Resolve them");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", "--all", "--yes"), 0, "Resolved 1 transaction");
    UNTIL (world_prepared_count(kit.bank[1]) == 0, KIT_SETTLE_MS)
        world_sleep_ms(20);
    diary_assert_losses((struct losses){.missing = LOST});
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 0, "txadmin missing bank_b");
}

static struct world_server *take_base_backup(void)
{
    return world_server_base_backup(kit.world, "backup", kit.bank[1]);
}

static struct world_server *take_cold_copy(void)
{
    return world_server_copy(kit.world, "copy", kit.bank[1]);
}

static struct world_server *promote_lagging_standby(void)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[1], false);

    world_standby_cut(standby);
    world_standby_promote(standby);
    return standby;
}

/* The backup keeps the timeline, so its xids mean other transactions once it has written. */
TEST(test_a_restored_base_backup, .only_if = is_self_hosted)
{
    struct losses n;

    lose_payments(take_base_backup);
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "  bank_a  ");
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "Commits in one database are not logged");
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_a"), 0, "and it lacks none");

    reissue_xids();
    diary_pay(3);
    n = diary_compare(3);
    assert_int_equal(n.missing + n.unproven, LOST);
    assert_true(n.unproven > LOST / 2);
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "may have issued that xid again");

    /* The end of a later recovery must not pass for that of the restore. */
    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    kit_await_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "Checked");
    (void)diary_compare(3);

    /* Nor must a later failover. */
    switch_server(promote_lagging_standby());
    kit_await_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "Checked");
    (void)diary_compare(3);
}

TEST(test_a_restored_cold_copy, .only_if = is_self_hosted)
{
    lose_payments(take_cold_copy);
}

/* The timeline's history proves the loss, even of xids that are committed again. */
TEST(test_a_promoted_standby, .only_if = is_self_hosted)
{
    lose_payments(promote_lagging_standby);
    reissue_xids();
    diary_pay(3);
    diary_assert_losses((struct losses){.missing = LOST});
}

/* Programs write to the backup before any agent sees it, so the check of its server passes. */
TEST(test_a_restore_that_nobody_has_noticed, .only_if = is_self_hosted)
{
    struct world_server *backup = take_base_backup();
    struct losses n;

    diary_pay(LOST);
    world_process_kill(kit.agent[1]);
    switch_server(backup);
    reissue_xids();
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "Checked");
    n = diary_compare(3);
    assert_int_equal(n.missing + n.unproven, LOST);
}

TEST(test_a_crash_under_load_loses_nothing)
{
    kit_load_begin(&kit, KIT_MIXED);
    for (int i = 0; i < 5; i++) {
        kit_load_progress(&kit, KIT_LOAD_PROGRESS);
        kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b"), 0, "and it lacks none");
    }
    kit_load_end(&kit);
    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    if (world_hosting() != WORLD_HIDDEN_WAL)
        kit_await_admin(&kit, WORLD_ARGS("missing", "bank_b"), 0, "and it lacks none");
}
TEST_AS("test_a_crash_under_load_loses_nothing_mariadb", test_a_crash_under_load_loses_nothing,
        .set_up = set_up_mariadb);

/* The xids stay committed in the same server, although the dump lacks some of their rows. */
TEST(test_a_restored_dump_proves_nothing, .only_if = is_self_hosted)
{
    char script[2 * WORLD_PATH_SIZE];
    const char *const steps[] = {"pg_dump -Fc -f dump bank", "pg_restore --clean -d bank dump"};

    for (int i = 0; i < 2; i++) {
        struct world_output o;

        snprintf(script, sizeof script, "cd '%s' && PGHOST=127.0.0.1 PGPORT=%u PGUSER=postgres %s",
                 world_dir(kit.world), world_server_port(kit.bank[1]), steps[i]);
        o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", script));
        assert_int_equal(o.code, 0);
        world_output_release(&o);
        if (i == 0)
            diary_pay(3);
    }
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, "txadmin missing bank_b");
    diary_assert_losses((struct losses){.unproven = KEPT + 3});
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 0, "accepted");
    diary_assert_losses((struct losses){.unproven = KEPT + 3});
}

/* As in a blue/green switch, a clone gets the later rows without their xids. */
TEST(test_a_move_after_a_drain_proves_nothing, .only_if = is_self_hosted)
{
    struct world_server *green = promote_lagging_standby();

    diary_pay(3);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "drain", "bank_b"), 0, "");
    for (size_t i = KEPT; i < diary.n; i++)
        world_sql(green, "INSERT INTO receipts VALUES ('%s')", diary.results[i].id);
    switch_server(green);
    kit_assert_admin(&kit, WORLD_ARGS("resource", "resume", "bank_b"), 0, "");
    kit_await_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "the resource was drained later");
    diary_assert_losses((struct losses){.unproven = 3});
}

/* MariaDB */

TEST(test_a_restored_mariadb, .set_up = set_up_mariadb)
{
    lose_payments(take_cold_copy);
    diary_pay(3);
    world_sql(kit.bank[1], "SET GLOBAL sql_select_limit = 1");
    world_process_kill(kit.agent[1]);
    world_process_start_ready(kit.agent[1], NULL);
    kit_await_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "Missing: 77.");
    world_sql(kit.bank[1], "SET GLOBAL sql_select_limit = DEFAULT");
    diary_assert_losses((struct losses){.missing = LOST});
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b", "--since", lost_since), 3, "Missing: 77.");
}

TEST(test_lost_receipts_prove_no_lost_commit, .set_up = set_up_mariadb)
{
    /* As after a dump of the data alone. Neither later commits nor other resources' receipts change that. */
    world_sql(kit.bank[1], "DELETE FROM assent.receipt");
    world_sql(kit.bank[1], "INSERT INTO assent.receipt VALUES (REPEAT('x', 34), 1, NOW(3) - INTERVAL 1 HOUR)");
    diary_assert_losses((struct losses){.unproven = KEPT});
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 3, LACKS);
    kit_await_admin(&kit, WORLD_ARGS("resource", "accept", "bank_b", "--yes"), 0, "accepted");
    diary_pay(3);
    diary_assert_losses((struct losses){.unproven = KEPT});
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "no older receipt of this resource");

    /* As after the agent's pruning, if the votes came an hour before their decisions. */
    world_sql(kit.bank[1], "INSERT INTO assent.receipt VALUES ('', 0, NOW(3) - INTERVAL 1 HOUR)");
    diary_assert_losses((struct losses){.unproven = KEPT});
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b"), 3, "its receipt may have expired");
}

/* Refusals, and more than one page */

TEST(test_many_pages_and_refusals)
{
    char key[WORLD_PATH_SIZE];

    diary_pay(1500);
    diary_assert_losses((struct losses){0});
    kit_assert_admin(&kit,
                     WORLD_ARGS("--identity", world_identity(kit.world, "observer", key), "missing", "bank_b"),
                     0, "Checked 1520 committed transactions");
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_b", "--until", "1h"), 0, "Checked 0 committed");
    kit_assert_admin(&kit, WORLD_ARGS("missing", "bank_c"), 1, "there is no resource \"bank_c\"");
    kit_assert_admin(&kit, WORLD_ARGS("resource", "add", "queue", "jms"), 0, "added");
    kit_assert_admin(&kit, WORLD_ARGS("missing", "queue"), 1, "txadmin history --resource queue");
    world_server_kill(kit.bank[1]);
    kit_await_admin(&kit, WORLD_ARGS("missing", "bank_b"), 1, "cannot be checked");
    cJSON_Delete(admin_lines(WORLD_ARGS("missing", "bank_b", "--json"), 1));
}
