/* test_silence: programs that freeze or dawdle, with the defaults of the coordinator and of libtx.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

#define INSERT "INSERT INTO receipts VALUES ('silent')"

/* The program's script has one letter for each step; see program_step(). */
struct program {
    const char *script;
    PGconn *pg;
    MYSQL *my;
    unsigned stock_port, attempts;
};

static int program_step(struct program *p, txn *t, char step, struct tx_error *e)
{
    switch (step) {
    case 'A': /* capitals are direct branches */
        if (txn_enlist_pg(t, "bank_a", p->pg, e) != TX_OK)
            return e->code;
        PQclear(PQexec(p->pg, INSERT));
        return TX_OK;
    case 'B':
        return txn_enlist_mariadb(t, "bank_b", p->my, e) != TX_OK ? e->code : mysql_query(p->my, INSERT);
    case 'a':
    case 'b':
        return txn_exec(t, step == 'a' ? "bank_a" : "bank_b", INSERT, 0, NULL, NULL, e);
    case 's':
        return stock_take(p->stock_port, t, 1, e);
    case 'i':
        world_client_report("%s", txn_id(t));
        return TX_OK;
    case 'w':
        world_sleep_ms(3500);
        return TX_OK;
    default:
        return p->attempts == 1 ? raise(SIGSTOP) : TX_OK;
    }
}

static int program_work(txn *t, void *arg, struct tx_error *e)
{
    struct program *p = arg;
    int rc = TX_OK;

    p->attempts++;
    for (const char *step = p->script; *step != '\0' && rc == TX_OK; step++)
        rc = program_step(p, t, *step, e);
    return rc;
}

/* argv: client name, script, limit of attempts, bank_a's conninfo, bank_b's port, the service's port. */
static int program_main(int argc, char **argv)
{
    struct program p = {argv[1], PQconnectdb(argv[3]), kit_connect_mariadb((unsigned)atoi(argv[4])),
                        (unsigned)atoi(argv[argc - 1]), 0};
    struct tx_error e;
    tx_client *client;
    int rc;

    if (tx_client_open(&client, NULL, &e) != TX_OK)
        return 1;
    rc = txn_run(client, program_work, &p, (unsigned)atoi(argv[2]), NULL, &e);
    world_client_report("attempt %u: %s", p.attempts, rc == TX_OK ? "committed" : e.msg);
    tx_client_close(client);
    PQfinish(p.pg);
    mysql_close(p.my);
    return 0;
}
CLIENT("program", program_main);

static struct world_process *start_program(const char *script, const char *attempts, const char *env)
{
    char name[32], ports[2][16], conninfo[WORLD_PATH_SIZE];

    snprintf(name, sizeof name, "program_%u", ++kit.n_clients);
    snprintf(ports[0], sizeof ports[0], "%u", world_server_port(kit.bank[1]));
    snprintf(ports[1], sizeof ports[1], "%u", kit.stock.port);
    return world_client_start(kit.world, name, env,
                              WORLD_ARGS("program", script, attempts,
                                         world_server_conninfo(kit.bank[0], "app", conninfo), ports[0],
                                         ports[1]));
}

static void expect_result(struct world_process *p, const char *part)
{
    char line[WORLD_LINE_SIZE];

    UNTIL (world_client_hear(p, line, 100), KIT_SETTLE_MS)
        world_process_signal(p, SIGCONT);
    if (strstr(line, part) == NULL)
        fail_msg("the program reports \"%s\", not \"%s\"", line, part);
    assert_int_equal(world_process_wait(p, KIT_SETTLE_MS), 0);
}

static bool nothing_is_locked(void *arg)
{
    (void)arg;
    return world_sql_number(kit.bank[0],
                            "SELECT count(*) FROM pg_locks WHERE relation = 'receipts'::regclass") == 0 &&
           world_sql_number(
               kit.bank[1],
               "SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED; SELECT count(*) FROM receipts") ==
               0 &&
           stock_count(&kit.stock) == STOCK_PIECES;
}

/* Thaws the program when its rows are free. */
static void freeze(const char *script, const char *attempts, const char *env, const char *result)
{
    struct world_process *p = start_program(script, attempts, env);

    kit_await_stop(p);
    assert_true(world_wait(KIT_SETTLE_MS, nothing_is_locked, NULL));
    expect_result(p, result);
    kit_assert_admin(&kit, WORLD_ARGS("status"), 0, " 0 expired");
}

KIT(.nodes = 3, .mariadb = true, .stock = true, .settings = WORLD_ARGS("log-bin=binlog", "sync-binlog=1"));

TEST(test_prepared_branch)
{
    freeze("Abs", "1", "ASSENT_CRASH=client.all_prepared=stop", "silence_timeout");
    freeze("Abs", "2", "ASSENT_CRASH=client.all_prepared=stop", "attempt 2: committed");
    kit_assert_sound(&kit);
}

TEST(test_open_branches)
{
    freeze("abs!", "1", NULL, "silence_timeout");
    freeze("abs!", "2", NULL, "attempt 2: committed");
    kit_assert_sound(&kit);
}

TEST(test_show_and_the_next_statement_name_the_cause)
{
    struct world_process *p = start_program("ia!a", "1", NULL);
    char id[WORLD_LINE_SIZE];

    assert_true(world_client_hear(p, id, KIT_SETTLE_MS));
    kit_await_admin(&kit, WORLD_ARGS("show", id), 1, "its program is silent");
    expect_result(p, "silence_timeout");
}

TEST(test_open_branch_of_a_one_phase_commit)
{
    freeze("b!", "2", NULL, "attempt 2: committed");
    assert_int_equal(kit_receipts(&kit, "silent"), 1);
}

static void hold_prepares(bool holds)
{
    world_sql(kit.bank[1],
              "SET GLOBAL rpl_semi_sync_master_timeout = 60000, rpl_semi_sync_master_wait_no_slave = 1, "
              "rpl_semi_sync_master_wait_point = AFTER_SYNC, rpl_semi_sync_master_enabled = %d",
              holds);
}

/* A long transaction with a slow prepare outlives a frozen leader. */
TEST(test_healthy_program_only_mariadb)
{
    struct world_process *leader = kit.node[kit_await_group(&kit)], *p;

    hold_prepares(true);
    p = start_program("swAB", "1", NULL);
    UNTIL (world_prepared_count(kit.bank[0]) == 1, KIT_SETTLE_MS)
        world_sleep_ms(20);
    world_sleep_ms(3000);
    world_process_signal(leader, SIGSTOP);
    world_sleep_ms(3000);
    world_process_signal(leader, SIGCONT);
    hold_prepares(false);
    expect_result(p, "attempt 1: committed");
    kit_assert_sound(&kit);
}

/* Its session expires later, so this test comes last. */
TEST(test_killed_with_prepared_branches)
{
    kit_await_crash(start_program("AB", "1", "ASSENT_CRASH=client.all_prepared=kill"), "client.all_prepared");
    kit_assert_sound(&kit);
    kit_assert_admin(&kit, WORLD_ARGS("status"), 0, " 0 expired");
}
