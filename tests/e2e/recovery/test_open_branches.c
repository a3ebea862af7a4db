/* test_open_branches: follows the manual's procedure for a stuck transaction whose program has died with open
 * remote branches, in PostgreSQL, MariaDB and a service. */
#include <cjson/cJSON.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

#define PATIENT_MS "3600000"

/* The program. argv: client name, session timeout in ms, the service's port, and bank_a's conninfo or "". With
 * a conninfo, bank_a's branch is direct and the program commits. Otherwise it waits to be killed. */
static int program_main(int argc, char **argv)
{
    static const char sql[] = "INSERT INTO receipts VALUES ('open')";
    const struct tx_client_options options = {.session_timeout_ms = (unsigned)atoi(argv[1]),
                                              .transaction_timeout_ms = (unsigned)atoi(PATIENT_MS)};
    PGconn *conn = *argv[argc - 1] != '\0' ? PQconnectdb(argv[argc - 1]) : NULL;
    tx_client *client;
    txn *t;

    if (tx_client_open(&client, &options, NULL) != TX_OK || txn_begin(client, &t, NULL) != TX_OK ||
        txn_set_name(t, "order 17") != TX_OK)
        return 1;
    if ((conn != NULL ? txn_enlist_pg(t, "bank_a", conn, NULL)
                      : txn_exec(t, "bank_a", sql, 0, NULL, NULL, NULL)) != TX_OK ||
        txn_exec(t, "bank_b", sql, 0, NULL, NULL, NULL) != TX_OK ||
        stock_take((unsigned)atoi(argv[2]), t, 1, &(struct tx_error){0}) != TX_OK)
        return 1;
    world_client_report("%s", txn_id(t));
    while (conn == NULL)
        world_sleep_ms(1000);
    PQclear(PQexec(conn, sql));
    return txn_commit(t, TXN_COMPLETED, NULL);
}
CLIENT("program", program_main);

/* With `prepares`, the program dies after it has prepared its direct branch in bank_a. */
static struct world_process *start_program(const char *session_ms, bool prepares, char id[WORLD_LINE_SIZE])
{
    char name[32], port[16], conninfo[WORLD_PATH_SIZE];
    struct world_process *p;

    snprintf(name, sizeof name, "program_%u", ++kit.n_clients);
    snprintf(port, sizeof port, "%u", kit.stock.port);
    p = world_client_start(kit.world, name, prepares ? "ASSENT_CRASH=client.all_prepared=kill" : NULL,
                           WORLD_ARGS("program", session_ms, port,
                                      prepares ? world_server_conninfo(kit.bank[0], "app", conninfo) : ""));
    assert_true(world_client_hear(p, id, KIT_SETTLE_MS));
    if (prepares)
        kit_await_crash(p, "client.all_prepared");
    return p;
}

struct expected_branches {
    const char *id, *states;
    char seen[256];
};

static bool has_branches(void *arg)
{
    struct expected_branches *x = arg;
    cJSON *answer = world_admin_json(kit.world, WORLD_ARGS("show", x->id), NULL), *b;
    size_t n = 0;

    x->seen[0] = '\0';
    cJSON_ArrayForEach(b, cJSON_GetObjectItem(cJSON_GetObjectItem(answer, "transaction"), "branches"))
    {
        n += (size_t)snprintf(x->seen + n, sizeof x->seen - n, "%s%s=%s", n > 0 ? " " : "",
                              cJSON_GetStringValue(cJSON_GetObjectItem(b, "resource")),
                              cJSON_GetStringValue(cJSON_GetObjectItem(b, "state")));
    }
    cJSON_Delete(answer);
    return strcmp(x->seen, x->states) == 0;
}

static void await_branches(const char *id, const char *states)
{
    struct expected_branches x = {.id = id, .states = states};

    if (!world_wait(KIT_SETTLE_MS, has_branches, &x))
        fail_msg("show lists \"%s\", not \"%s\"", x.seen, states);
}

static bool nothing_is_locked(void *arg)
{
    (void)arg;
    return world_sql_number(kit.bank[0],
                            "SELECT count(*) FROM pg_locks WHERE relation = 'receipts'::regclass") == 0 &&
           world_sql_number(kit.bank[1], "SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED; "
                                         "SELECT count(*) FROM receipts") == 0 &&
           stock_count(&kit.stock) == STOCK_PIECES;
}

static void await_rollback(void)
{
    assert_true(world_wait(KIT_SETTLE_MS, nothing_is_locked, NULL));
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "open"), 0);
}

static void abort_and_forget(const char *id)
{
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "abort", "--yes"), 0, "Decided: abort");
    await_rollback();
    kit_await_admin(&kit, WORLD_ARGS("forget", id, "--yes"), 0, "Forgotten");
}

static void change_leader(void)
{
    kit_make_leader(&kit, kit_await_group(&kit) % kit.n_nodes + 1);
}

KIT(.nodes = 3, .mariadb = true, .stock = true);

TEST(test_open_branches_are_listed_beside_prepared_ones)
{
    char id[WORLD_LINE_SIZE];

    (void)start_program(PATIENT_MS, true, id);
    await_branches(id, "bank_a=prepared bank_b=open stock=open");
    kit_assert_admin(&kit, WORLD_ARGS("transactions", "--in-doubt"), 0,
                     "bank_a, bank_b (open), stock (open), maybe more");
    kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, "A commit could split");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 1, "is not prepared");
    change_leader();
    await_branches(id, "bank_a=prepared bank_b=open stock=open");
    abort_and_forget(id);
}

/* The database has rolled the branch back, so only its agent's memory shows that there was one. */
TEST(test_a_lost_branch_prevents_a_commit)
{
    char id[WORLD_LINE_SIZE];

    (void)start_program(PATIENT_MS, true, id);
    world_process_kill(kit.stock.process);
    world_process_start_ready(kit.stock.process, NULL);
    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    kit_await_agents(&kit);
    await_branches(id, "bank_a=prepared");
    kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, "may have more branches");
    kit_await_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 1, "branch 2 is not prepared");
    abort_and_forget(id);
}

TEST(test_an_operator_ends_open_branches)
{
    char id[WORLD_LINE_SIZE];

    world_process_kill(start_program(PATIENT_MS, false, id));
    await_branches(id, "bank_a=open bank_b=open stock=open");
    assert_false(nothing_is_locked(NULL));
    kit_assert_admin(&kit, WORLD_ARGS("transactions"), 0, "order 17");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "commit", "--yes"), 1, "is not prepared");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", id, "abort", "--yes"), 0, "Decided: abort");
    await_rollback();
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction");
}

TEST(test_open_branches_end_with_their_session)
{
    char id[WORLD_LINE_SIZE];

    world_process_kill(start_program("2000", false, id));
    await_rollback();
}

TEST(test_open_branches_end_with_their_session_at_a_new_leader)
{
    char id[WORLD_LINE_SIZE];
    struct world_process *program = start_program("4000", false, id);

    await_branches(id, "bank_a=open bank_b=open stock=open");
    world_process_kill(program);
    world_process_kill(kit.node[kit_await_group(&kit)]);
    await_rollback();
}

TEST(test_lists_name_the_resource_that_they_cannot_see)
{
    char id[WORLD_LINE_SIZE];

    (void)start_program(PATIENT_MS, true, id);
    world_process_kill(kit.agent[1]);
    change_leader();
    await_branches(id, "bank_a=prepared stock=open");
    kit_assert_admin(&kit, WORLD_ARGS("show", id), 0, "no agent of resource bank_b");
    kit_assert_admin(&kit, WORLD_ARGS("transactions"), 0, "no agent of resource bank_b");
    world_process_start_ready(kit.agent[1], NULL);
    abort_and_forget(id);
    assert_int_equal(world_process_stop(kit.agent[1]), 0);
}
