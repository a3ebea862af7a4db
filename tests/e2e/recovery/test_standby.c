/* test_standby: a database server is replaced by a lagging standby, an up-to-date standby, or a different
 * cluster. A lost branch must be reported as a hazard, never as success. Each test has its own world, because a
 * server can fail over only once. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cjson/cJSON.h>

#include "libtx/shared/db/postgresql.h"
#include "tests/lib/kits/banks_kit.h"

enum { XIDS_TO_BURN = 200 };

static struct world_server *standby;

FIXTURE(set_up)
{
    standby = NULL; /* the previous test's standby is freed, and a new server may reuse its memory */
    kit_open(&kit, "standby", NULL);
    kit_await_agents(&kit);
}

/* Waits for the client to end after `n` transactions, and copies the id of the last one. */
static void hear_last(struct world_process *client, size_t n, char id[KIT_ID_SIZE])
{
    static struct kit_account account;

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    world_process_wait(client, KIT_SETTLE_MS);
    assert_int_equal(account.n, n);
    snprintf(id, KIT_ID_SIZE, "%s", account.results[n - 1].id);
}

/* Leaves a transaction with a COMMIT decision. bank_b's agent is down, and the client dies at the point
 * `crash`. */
static void leave_decided(const char *crash, char id[KIT_ID_SIZE])
{
    world_process_kill(kit.agent[1]);
    hear_last(kit_start_patient(&kit, crash), 1, id);
}

/* Like leave_decided(), for the second transaction on the client's connections. Its session may expire
 * meanwhile. */
static void leave_second_decided(char id[KIT_ID_SIZE])
{
    world_process_kill(kit.agent[1]);
    hear_last(kit_start_transfers(&kit, KIT_DIRECT, 2, "ASSENT_CRASH=client.decided:2=kill"), 2, id);
}

/* Kills bank_b's server, and starts `heir` at its address. */
static void fail_over(struct world_server *heir)
{
    world_server_kill(kit.bank[1]);
    if (heir == standby)
        world_standby_promote(heir);
    world_server_take_over(heir, kit.bank[1]);
    kit.bank[1] = heir;
}

struct shown {
    const char *id, *state;
    char *json; /* the latest output of txadmin show */
};

static bool shows_state(void *arg)
{
    struct shown *s = arg;
    cJSON *answer = world_admin_json(kit.world, WORLD_ARGS("show", s->id), NULL);
    char state[64];

    free(s->json);
    s->json = cJSON_PrintUnformatted(answer);
    cJSON_Delete(answer);
    snprintf(state, sizeof state, "\"state\":\"%s\"", s->state);
    return strstr(s->json, state) != NULL;
}

static bool bank_a_has_it(void *arg)
{
    struct shown *s = arg;

    return world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts WHERE name = '%s'", s->id) == 1;
}

/* Asserts that `txadmin show` reports a hazard with these words, and that bank_a's branch is committed. */
static void assert_hazard(const char *id, const char *const *words)
{
    struct shown s = {id, "heuristic", NULL};
    struct world_output o;

    if (!world_wait(KIT_SETTLE_MS, shows_state, &s))
        fail_msg("no hazard is shown: %s", s.json);
    if (strstr(s.json, "\"heuristic hazard\"") == NULL || strstr(s.json, "heuristic rollback") != NULL)
        fail_msg("not a hazard: %s", s.json);
    for (; *words != NULL; words++) {
        if (strstr(s.json, *words) == NULL)
            fail_msg("it does not say \"%s\": %s", *words, s.json);
    }
    free(s.json);
    assert_true(world_wait(KIT_SETTLE_MS, bank_a_has_it, &s));
    o = world_admin(kit.world, WORLD_ARGS("doctor"));
    assert_int_not_equal(o.code, 0);
    assert_non_null(strstr(o.text, "heuristic"));
    world_output_release(&o);
}

/* A server that hides its WAL cannot say how the branch was lost. */
static void assert_loss(const char *id, const char *const *words)
{
    assert_hazard(id, world_hosting() == WORLD_HIDDEN_WAL ? WORLD_ARGS("restarted or failed over") : words);
}

/* Clears a hazard, which stays on record until an operator forgets it. */
static void forget(const char *id)
{
    struct world_output o = world_admin(kit.world, WORLD_ARGS("forget", id, "--yes"));

    if (o.code != 0)
        fail_msg("forget: %s", o.error);
    world_output_release(&o);
}

static void start_agent_b(void)
{
    world_process_start_ready(kit.agent[1], NULL);
}

static long long branch_xid(void)
{
    return world_sql_number(kit.bank[1], "SELECT transaction::text::bigint FROM pg_prepared_xacts");
}

/* Fails over to a standby that never received the prepared branch. Returns the branch's xid. */
static long long lose_the_branch(char id[KIT_ID_SIZE])
{
    long long xid;

    standby = world_standby_new(kit.world, "standby", kit.bank[1], false);
    world_standby_cut(standby);
    leave_decided("ASSENT_CRASH=client.decided=kill", id);
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    xid = branch_xid();
    fail_over(standby);
    assert_int_equal(world_prepared_count(kit.bank[1]), 0);
    return xid;
}

SUITE(.set_up = set_up, .tear_down = close_kit);

TEST(test_a_branch_that_the_standby_lacks_is_a_hazard)
{
    char id[KIT_ID_SIZE];

    (void)lose_the_branch(id);
    start_agent_b();
    assert_loss(id, WORLD_ARGS("lost in a failover", "on timeline 1", "for timeline 2", "bank_b"));
    forget(id);
}

/* Commits transactions until one reuses `xid`, so that pg_xact_status() reports it as committed. */
static void give_out_again(long long xid)
{
    long long given = 0;

    for (int i = 0; i < XIDS_TO_BURN && given < xid; i++)
        given = world_sql_number(
            kit.bank[1], "INSERT INTO checked VALUES (%d) RETURNING pg_current_xact_id()::text::bigint", i);
    assert_int_equal(given, xid);
    assert_int_equal(
        world_sql_number(kit.bank[1], "SELECT (pg_xact_status('%lld'::xid8) = 'committed')::int", xid), 1);
}

TEST(test_an_xid_given_out_again_is_no_proof)
{
    char id[KIT_ID_SIZE];

    give_out_again(lose_the_branch(id));
    world_sql(kit.bank[1], "SELECT pg_switch_wal()"); /* moves the LSN past that of the vote */
    start_agent_b();
    assert_loss(id, WORLD_ARGS("lost in a failover"));
    forget(id);
}

/* If the agent cannot read the timeline history it can prove nothing. The report says how to grant access. */
TEST(test_without_the_history_it_is_a_hazard)
{
    struct world_output o;
    char id[KIT_ID_SIZE];

    (void)lose_the_branch(id);
    world_sql(kit.bank[1], "DROP SCHEMA assent CASCADE");
    start_agent_b();
    assert_loss(id, WORLD_ARGS("from timeline 1 to 2", "setup-postgresql.sql"));
    o = world_admin(kit.world, WORLD_ARGS("doctor"));
    if (strstr(o.text, "the history of timelines cannot be read") == NULL)
        fail_msg("doctor does not say it: %s", o.text);
    world_output_release(&o);
}

static bool shows_its_end(void *arg)
{
    struct shown *s = arg;

    (void)shows_state(s);
    return strstr(s->json, "committed in the end") != NULL && strstr(s->json, "another database") == NULL;
}

/* When the right server is back, its branch is committed, and txadmin show says so. */
TEST(test_another_cluster_under_the_name_is_a_hazard)
{
    struct world_server *right = kit.bank[1], *other = world_server_new(kit.world, "other", NULL);
    char id[KIT_ID_SIZE];
    struct shown s = {id, "heuristic", NULL};

    leave_second_decided(id);
    fail_over(other);
    start_agent_b();
    assert_hazard(id, WORLD_ARGS("another database answers under this name", "system identifier"));
    fail_over(right);
    if (!world_wait(KIT_SETTLE_MS, shows_its_end, &s))
        fail_msg("its end is not shown: %s", s.json);
    assert_non_null(strstr(s.json, "\"suspect\":false"));
    kit_await_admin(&kit, WORLD_ARGS("show", id), 0, "nothing to repair");
    free(s.json);
    assert_int_equal(kit_receipts(&kit, id), 2);
    forget(id);
}

/* The data directory is put back as it was before the vote. */
TEST(test_an_older_copy_of_the_server_is_a_hazard)
{
    struct world_server *copy = world_server_copy(kit.world, "copy", kit.bank[1]);
    char id[KIT_ID_SIZE];
    long long xid;

    world_sql(kit.bank[1], "SELECT pg_switch_wal()");
    leave_decided("ASSENT_CRASH=client.decided=kill", id);
    xid = branch_xid();
    fail_over(copy);
    give_out_again(xid);
    start_agent_b();
    assert_loss(id, WORLD_ARGS("restored to a state from before the vote"));
    forget(id);
}

/* Nothing is lost */

/* Asserts that the transaction is committed in both banks and finished without a hazard. */
static void assert_committed(const char *id)
{
    struct shown s = {id, "finished", NULL};

    if (!world_wait(KIT_SETTLE_MS, shows_state, &s))
        fail_msg("not finished: %s", s.json);
    free(s.json);
    assert_int_equal(kit_receipts(&kit, id), 2);
    assert_int_equal(world_prepared_count(kit.bank[1]), 0);
}

static bool is_synchronous(void *arg)
{
    return world_sql_number(arg, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1;
}

static void add_synchronous_standby(void)
{
    standby = world_standby_new(kit.world, "standby", kit.bank[1], false);
    world_sql(kit.bank[1], "ALTER SYSTEM SET synchronous_standby_names = 'standby'");
    world_sql(kit.bank[1], "SELECT pg_reload_conf()");
    assert_true(world_wait(KIT_SETTLE_MS, is_synchronous, kit.bank[1]));
}

/* Selects the sessions that wait for the standby in a statement with the given prefix. */
#define WAITS "FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND starts_with(query, '%s')"

static bool waits(void *statement)
{
    return world_sql_number(kit.bank[1], "SELECT count(*) " WAITS, (const char *)statement) > 0;
}

static void await_wait(const char *statement)
{
    if (!world_wait(KIT_SETTLE_MS, waits, (void *)(uintptr_t)statement))
        fail_msg("no %s waits for the standby", statement);
}

static bool is_asked_again_or_finished(void *id)
{
    struct shown s = {id, "finished", NULL};
    bool finished = shows_state(&s);

    free(s.json);
    return finished || waits("ROLLBACK PREPARED");
}

/* Cancels the wait of COMMIT PREPARED for the standby. The agent must not treat the branch as finished. */
static void cancel_commit(const char *id)
{
    await_wait("COMMIT PREPARED");
    world_sql(kit.bank[1], "SELECT pg_cancel_backend(pid) " WAITS, "COMMIT PREPARED");
    assert_true(world_wait(KIT_SETTLE_MS, is_asked_again_or_finished, (void *)(uintptr_t)id));
}

/* PREPARE TRANSACTION returns only after the standby has it. A commit made while the standby is down finishes
 * when the standby returns. */
TEST(test_a_synchronous_standby_loses_nothing)
{
    char id[KIT_ID_SIZE];

    add_synchronous_standby();
    leave_decided("ASSENT_CRASH=client.decided=kill", id);
    world_server_stop(standby);
    start_agent_b();
    cancel_commit(id);
    world_server_start(standby);
    assert_committed(id);
    fail_over(standby);
    assert_int_equal(kit_receipts(&kit, id), 2);
}

TEST(test_a_commit_that_the_standby_lacks_is_made_again)
{
    char id[KIT_ID_SIZE];

    add_synchronous_standby();
    leave_decided("ASSENT_CRASH=client.decided=kill", id);
    world_standby_cut(standby);
    start_agent_b();
    cancel_commit(id);
    assert_int_equal(world_sql_number(standby, "SELECT count(*) FROM receipts WHERE name = '%s'", id), 0);
    fail_over(standby);
    assert_committed(id);
}

/* A branch is listed as prepared while its PREPARE waits for the standby. The agent must not vote yes for
 * it. */
TEST(test_a_branch_that_the_standby_lacks_has_no_vote)
{
    struct world_process *client;
    char id[KIT_ID_SIZE];

    add_synchronous_standby();
    world_standby_cut(standby);
    client = kit_start_transfers(&kit, KIT_REMOTE, 1, NULL);
    await_wait("PREPARE TRANSACTION");
    world_process_kill(kit.agent[1]);
    start_agent_b();
    hear_last(client, 1, id);
    fail_over(standby);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, id), 0);
}

/* The branch's commit reached the standby before the failover, but was never reported to the coordinator. */
TEST(test_a_commit_that_came_through_is_no_hazard)
{
    char id[KIT_ID_SIZE];

    standby = world_standby_new(kit.world, "standby", kit.bank[1], false);
    leave_decided("ASSENT_CRASH=client.all_committed=kill", id);
    assert_int_equal(world_prepared_count(kit.bank[1]), 0);
    world_standby_await(standby, kit.bank[1]);
    fail_over(standby);
    start_agent_b();
    if (world_hosting() == WORLD_SELF_HOSTED)
        assert_committed(id);
    else /* no agent was there to write a marker */
        assert_hazard(id, WORLD_ARGS("nothing proves"));
}

/* One phase */

static void read_text(struct world_server *s, const char *sql, char out[PG_INCARNATION_SIZE])
{
    PGconn *conn = world_server_connect(s, "app");
    PGresult *r = PQexec(conn, sql);

    assert_int_equal(PQntuples(r), 1);
    snprintf(out, PG_INCARNATION_SIZE, "%s", PQgetvalue(r, 0, 0));
    PQclear(r);
    PQfinish(conn);
}

static void read_incarnation(struct world_server *s, char out[PG_INCARNATION_SIZE])
{
    char sql[512];

    snprintf(sql, sizeof sql, "SELECT %s",
             pg_incarnation((int)world_sql_number(s, "SHOW server_version_num"),
                            world_hosting() == WORLD_HIDDEN_WAL));
    read_text(s, sql, out);
    assert_in_range(strlen(out), 1, PG_INCARNATION_SIZE - 2);
}

/* Since PostgreSQL 15, a copy of a data directory keeps the original's statistics reset time. Only the timeline
 * then reveals a failover to the copy. */
TEST(test_a_promoted_copy_is_another_incarnation)
{
    static const char epoch[] = "SELECT pg_stat_get_bgwriter_stat_reset_time()";
    char before[PG_INCARNATION_SIZE], after[PG_INCARNATION_SIZE];

    standby = world_standby_new(kit.world, "standby", kit.bank[1], true);
    if (world_sql_number(kit.bank[1], "SHOW server_version_num") >= 150000) {
        read_text(kit.bank[1], epoch, before);
        read_text(standby, epoch, after);
        assert_string_equal(before, after);
    }
    read_incarnation(kit.bank[1], before);
    world_server_kill(kit.bank[1]);
    world_standby_promote(standby);
    read_incarnation(standby, after);
    assert_string_not_equal(before, after);
}
