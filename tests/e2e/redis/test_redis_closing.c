/* Tests that Redis gets its last commands, and votes, while a database prepares. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

static const struct txn_value job[] = {{.type = TXN_TEXT, .data = "queue"}, {.type = TXN_TEXT, .data = "job"}};
static const struct txn_typed_statement push = {"jobs", "LPUSH", 2, job, NULL};

static tx_client *client;
static struct step_conn db;
static struct tx_error e;

FIXTURE(set_up)
{
    client = kit_client(&kit);
    step_open_pg(&db, kit_connect(&kit, 0), TX_SCRIPT_VALUE | TX_TAGS, true);
}

FIXTURE(tear_down)
{
    step_close(&db);
    tx_client_close(client);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    world_sql(kit.bank[0], "DELETE FROM receipts");
    world_redis_do(kit.redis, "DEL queue");
}

SUITE(.set_up = set_up, .tear_down = tear_down);
KIT(.redis = true);

static txn *begin(const struct txn_typed_statement *last)
{
    txn *t = kit_begin(client);
    struct step_reply reply;

    assert_int_equal(txn_enlist(t, "bank_a", db.conn, 0, &e), TX_OK);
    assert_int_equal(step_run(t, &e), TX_OK);
    step_work(&db, "INSERT INTO receipts VALUES (gen_random_uuid())", &reply);
    assert_int_equal(txn_exec_at_commit(t, last, 1, &e), TX_OK);
    return t;
}

static int commit(txn *t)
{
    int rc;

    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    rc = step_run(t, &e);
    txn_free(t);
    return rc;
}

static void assert_orders(long long n)
{
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM receipts"), n);
    assert_int_equal(world_redis_number(kit.redis, "LLEN queue"), n);
}

/* Redis is frozen, so the database would never prepare if it had to wait for the command's vote. */
static txn *prepare_beside_frozen_redis(void)
{
    struct tx_request r;
    txn *t;

    assert_int_equal(commit(begin(&push)), TX_OK); /* the client learns the agent's epoch */
    t = begin(&push);
    world_process_signal(kit.redis_agent, SIGSTOP);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    while (world_sql_number(kit.bank[0], "SELECT count(*) FROM pg_prepared_xacts") == 0) {
        assert_int_not_equal(txn_step(t, &r), TX_DONE);
        step_serve(t, &r);
    }
    return t;
}

TEST(test_the_database_prepares_meanwhile_and_redis_votes_early)
{
    txn *t = prepare_beside_frozen_redis();

    world_process_signal(kit.redis_agent, SIGCONT);
    assert_int_equal(step_run(t, &e), TX_OK);
    assert_non_null(txn_find_branch(t, "jobs")->early_vote);
    txn_free(t);
    assert_orders(2);
}

static void commit_open_branch(const struct txn_typed_statement *s)
{
    txn *t = kit_begin(client);

    kit_enlist(t, "bank_a", db.pg);
    kit_exec(db.pg, "INSERT INTO receipts VALUES ('open')");
    if (txn_exec_all_typed(t, s, 1, 0, &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_OK);
    assert_non_null(txn_find_branch(t, "jobs")->early_vote);
    txn_free(t);
    assert_orders(1);
}

TEST(test_an_open_branch_votes_early_too)
{
    commit_open_branch(&push);
}

TEST(test_an_agent_with_named_statements_lets_only_the_empty_one_pass)
{
    const struct txn_value unnamed[] = {
        {.type = TXN_TEXT, .data = "3"}, {.type = TXN_TEXT, .data = "LPUSH"}, job[0], job[1]};
    struct world_process *strict;
    char path[WORLD_PATH_SIZE];
    FILE *f;

    snprintf(path, sizeof path, "%s/statements", world_dir(kit.world));
    assert_non_null(f = fopen(path, "w"));
    fputs("push = LPUSH\n", f);
    fclose(f);
    world_process_kill(kit.redis_agent);
    strict = world_agent_new(kit.world, "strict", &kit.redis, 1, WORLD_ARGS("--statements", path));
    world_process_start_ready(strict, NULL);
    kit_await_agents(&kit);
    commit_open_branch(&(struct txn_typed_statement){"jobs", "@push", 2, job, NULL});
    assert_int_equal(commit(begin(&(struct txn_typed_statement){"jobs", "PIPELINE", 4, unnamed, NULL})),
                     TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "only named statements"));
    assert_orders(1);
    world_process_kill(strict);
    world_process_start_ready(kit.redis_agent, NULL);
}

TEST(test_freeing_the_transaction_meanwhile_rolls_back)
{
    txn_free(prepare_beside_frozen_redis());
    world_process_signal(kit.redis_agent, SIGCONT);
    assert_orders(1);
}

/* The agent refuses the first command, and Redis the second one's vote. */
TEST(test_a_failed_command_rolls_back_the_prepared_branch)
{
    const struct txn_value on_text[] = {{.type = TXN_TEXT, .data = "text"}, job[1]};

    assert_int_equal(commit(begin(&push)), TX_OK);
    assert_int_equal(commit(begin(&(struct txn_typed_statement){"jobs", "FLUSHALL", 0, NULL, NULL})),
                     TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "FLUSHALL"));
    world_redis_do(kit.redis, "SET text 1");
    assert_int_equal(commit(begin(&(struct txn_typed_statement){"jobs", "LPUSH", 2, on_text, NULL})),
                     TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "jobs"));
    assert_int_equal(commit(begin(&(struct txn_typed_statement){"bank_a", "SELECT", 0, NULL, NULL})),
                     TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "enlisted with a connection"));
    assert_orders(1);
}

TEST(test_a_failed_database_takes_the_job_back)
{
    struct step_reply reply;
    txn *t;

    assert_int_equal(commit(begin(&push)), TX_OK);
    t = begin(&push);
    step_work(&db, "SELECT 1 / 0", &reply);
    assert_int_equal(commit(t), TX_EROLLBACK);
    t = begin(&push);
    step_work(&db, "ROLLBACK", &reply); /* libtx knows this before it sends any vote */
    assert_int_not_equal(commit(t), TX_OK);
    t = begin(&push);
    assert_int_equal(txn_start_rollback(t, &e), TX_OK);
    assert_int_equal(step_run(t, &e), TX_OK);
    txn_free(t);
    assert_orders(1);
}

TEST(test_the_blocking_commit_and_its_misuse)
{
    txn_rows *rows;

    for (int i = 0; i < 3; i++) {
        txn *t = kit_begin(client);

        kit_enlist(t, "bank_a", db.pg);
        kit_exec(db.pg, "INSERT INTO receipts VALUES (gen_random_uuid())");
        assert_int_equal(txn_exec_at_commit(t, &push, 1, &e), TX_OK);
        kit_commit(t, TXN_COMPLETED);
    }
    for (int is_second = 0; is_second < 2; is_second++) {
        const struct txn_typed_statement with_rows = {"jobs", "LPUSH", 2, job, &rows};
        txn *t = kit_begin(client);

        if (is_second)
            assert_int_equal(txn_exec_at_commit(t, &push, 1, &e), TX_OK);
        assert_int_equal(txn_exec_at_commit(t, is_second ? &push : &with_rows, 1, &e), TX_EINVAL);
        assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
        txn_free(t);
    }
    assert_orders(3);
}
