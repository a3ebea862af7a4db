/* test_outage_cause: txn_cause() calls the errors of everyday outages temporary. bank_a is PostgreSQL, bank_b
 * is MariaDB, and jobs is Redis. */
#include <stdio.h>

#include "libtx/client/client.h"
#include "libtx/libtx_step.h"
#include "tests/lib/kits/banks_kit.h"

/* What a transaction does after its first statement. */
enum next { NEXT_STATEMENT, NEXT_ONE_PHASE, NEXT_TWO_PHASES, NEXTS };

enum { POSTGRESQL, MARIADB, REDIS, KINDS };

static const char *const resources[] = {"bank_a", "bank_b", "jobs", NULL};
static tx_client *client;
static struct tx_error e;

FIXTURE(set_up)
{
    client = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = 10 * KIT_SETTLE_MS,
                                                                   .commit_timeout_ms = KIT_SETTLE_MS});
}

FIXTURE(tear_down)
{
    tx_client_close(client);
}

static struct world_server *server_of(int kind)
{
    return kind == REDIS ? kit.redis : kit.bank[kind];
}

static int write_row(txn *t, int kind, bool is_last)
{
    static int n;
    char sql[64];
    struct txn_statement s = {.resource = resources[kind], .text = sql};
    const char *const job[] = {"mail", "job"};

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('row %d')", ++n);
    if (kind == REDIS)
        s = (struct txn_statement){resources[kind], "LPUSH", 2, job, NULL};
    return txn_exec_all(t, &s, 1, is_last, &e);
}

static long long count_rows(int kind)
{
    return kind == REDIS ? world_redis_number(kit.redis, "LLEN mail")
                         : world_sql_number(kit.bank[kind], "SELECT count(*) FROM receipts");
}

/* Frees the transaction. */
static void assert_temporary(txn *t, int kind, int rc)
{
    struct tx_cause cause;

    txn_cause(t, &cause, sizeof cause);
    txn_free(t);
    assert_int_not_equal(rc, TX_OK);
    if (!cause.is_temporary)
        fail_msg("not temporary: %d %s", rc, e.msg);
    assert_string_equal(cause.resource, resources[kind]);
}

static void begin_writers(txn *writers[NEXTS], int kind)
{
    for (enum next next = 0; next < NEXTS; next++) {
        writers[next] = kit_begin(client);
        assert_int_equal(write_row(writers[next], kind, false), TX_OK);
    }
    (void)txn_id(writers[NEXT_TWO_PHASES]);
}

static void end_writers(txn *writers[NEXTS], int kind)
{
    for (enum next next = 0; next < NEXTS; next++) {
        txn *t = writers[next];

        assert_temporary(t, kind,
                         next == NEXT_STATEMENT ? write_row(t, kind, false) : txn_commit(t, TXN_COMPLETED, &e));
    }
}

KIT(.mariadb = true, .redis = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_wrong_type_in_redis_lasts)
{
    txn *t = kit_begin(client);
    struct tx_cause cause;

    (void)txn_id(t);
    world_redis_do(kit.redis, "SET mail text");
    assert_int_equal(write_row(t, REDIS, false), TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
    txn_cause(t, &cause, sizeof cause);
    txn_free(t);
    assert_string_equal(cause.resource, "jobs");
    assert_false(cause.is_temporary);
}

TEST(test_restarted_agents)
{
    txn *writers[KINDS][NEXTS];

    for (int kind = 0; kind < KINDS; kind++) {
        begin_writers(writers[kind], kind);
        world_process_kill(kind == REDIS ? kit.redis_agent : kit.agent[kind]);
    }
    kit_settle(&kit);
    for (int kind = 0; kind < KINDS; kind++)
        end_writers(writers[kind], kind);
}

static bool are_all_down(void *arg)
{
    (void)arg;
    return world_resources_up(kit.world, resources) == 0;
}

TEST(test_servers_lost_before_the_vote)
{
    txn *during[KINDS][NEXTS], *after[KINDS][NEXTS];

    for (int kind = 0; kind < KINDS; kind++) {
        begin_writers(during[kind], kind);
        begin_writers(after[kind], kind);
        world_server_kill(server_of(kind));
    }
    assert_true(world_wait(KIT_SETTLE_MS, are_all_down, NULL));
    for (int kind = 0; kind < KINDS; kind++) {
        txn *fresh = kit_begin(client);

        end_writers(during[kind], kind);
        assert_temporary(fresh, kind, write_row(fresh, kind, false));
    }
    kit_settle(&kit);
    end_writers(after[POSTGRESQL], POSTGRESQL);
    end_writers(after[MARIADB], MARIADB);
    /* The agent holds Redis's commands until the vote, so these branches have lost nothing. */
    for (enum next next = 0; next < NEXTS; next++) {
        assert_int_equal(txn_commit(after[REDIS][next], TXN_COMPLETED, &e), TX_OK);
        txn_free(after[REDIS][next]);
    }
    assert_int_equal(count_rows(REDIS), NEXTS);
}

static bool has_prepared(void *server)
{
    return world_prepared_count(server) > 0;
}

TEST(test_servers_lost_after_the_vote)
{
    txn *t = kit_begin(client);

    for (int kind = 0; kind < KINDS; kind++)
        assert_int_equal(write_row(t, kind, false), TX_OK);
    for (int kind = 0; kind < KINDS; kind++) {
        assert_int_equal(write_row(t, kind, true), TX_OK);
        assert_true(world_wait(KIT_SETTLE_MS, has_prepared, server_of(kind)));
    }
    for (int kind = 0; kind < KINDS; kind++) {
        world_server_kill(server_of(kind));
        world_server_start(server_of(kind));
    }
    assert_int_equal(tx_result_of(txn_commit(t, TXN_COMPLETED, &e)), TX_RESULT_COMMITTED);
    txn_free(t);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    for (int kind = 0; kind < KINDS; kind++)
        assert_int_equal(count_rows(kind), 2);
}

TEST(test_switchover_of_mariadb)
{
    txn *writers[NEXTS];

    begin_writers(writers, MARIADB);
    /* In MySQL, read_only stops the agent's commits, but not its statements. */
    world_sql(kit.bank[MARIADB], "SET GLOBAL read_only = ON");
    for (enum next next = 0; next < NEXTS; next++) {
        txn *t = writers[next];
        int rc = next == NEXT_STATEMENT ? write_row(t, MARIADB, false) : TX_OK;

        assert_temporary(t, MARIADB, rc != TX_OK ? rc : txn_commit(t, TXN_COMPLETED, &e));
    }
    world_sql(kit.bank[MARIADB], "SET GLOBAL read_only = OFF");
}

/* The new primary's port has no server, so the data stays. */
TEST(test_switchover_of_redis)
{
    txn *t = kit_begin(client);

    (void)txn_id(t);
    assert_int_equal(write_row(t, REDIS, false), TX_OK);
    world_redis_do(kit.redis, "REPLICAOF 127.0.0.1 %u", world_port(kit.world));
    assert_temporary(t, REDIS, txn_commit(t, TXN_COMPLETED, &e));
    world_redis_do(kit.redis, "REPLICAOF NO ONE");
}

/* The code changes when the leader notices that the agent is gone. */
TEST(test_stopped_agent)
{
    int rc = TX_OK;

    assert_int_equal(world_process_stop(kit.agent[0]), 0);
    client->transaction_timeout_ms = 1000;
    for (int i = 0; rc != TX_ENOTFOUND; i++) {
        txn *t = kit_begin(client);

        assert_true(i < KIT_SETTLE_MS / 100);
        rc = write_row(t, POSTGRESQL, false);
        assert_temporary(t, POSTGRESQL, rc);
        world_sleep_ms(100);
    }
}
