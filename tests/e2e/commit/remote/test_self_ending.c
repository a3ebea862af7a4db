/* test_self_ending: a remote statement is still running when its answer becomes impossible. If it may have
 * committed its own branch, the application must not hear of a rollback. If it cannot have, it must. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/db/mariadb.h"
#include "tests/lib/kits/banks_kit.h"

enum { PG, MARIADB, TIMEOUT_MS = 3000, LONG_MS = 9000 };

enum fault { TIMES_OUT, AGENT_FREEZES, AGENT_DIES, AGENT_RESTARTS, SESSION_ENDS };

struct scene {
    int bank;
    const char *sql;
    enum fault fault;
    int code;      /* of txn_commit() */
    bool is_first; /* no statement precedes it in its branch */
    bool is_last;
    bool is_at_commit; /* see txn_exec_at_commit() */
    bool is_long;      /* it runs for so long that the client replaces its connection to the silent agent */
};

struct play {
    const struct scene *scene;
    txn *t;
    int rc;
};

static const char *const banks[] = {"bank_a", "bank_b"};

static const char *const sleepers[] = {
    "SELECT coalesce(max(pid), 0) FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
    "SELECT COALESCE(MAX(id), 0) FROM information_schema.processlist WHERE state = 'User sleep'"};

static bool is_sleeping(void *arg)
{
    const struct scene *s = arg;

    return world_sql_number(kit.bank[s->bank], "%s", sleepers[s->bank]) != 0;
}

static bool is_awake(void *arg)
{
    return !is_sleeping(arg);
}

static void end_session(const struct scene *s)
{
    long long id = world_sql_number(kit.bank[s->bank], "%s", sleepers[s->bank]);

    if (id != 0 && s->bank == PG)
        world_sql(kit.bank[PG], "SELECT pg_terminate_backend(%lld)", id);
    else if (id != 0)
        world_sql(kit.bank[MARIADB], "CALL end_session(%lld)", id);
}

static void *execute(void *arg)
{
    struct play *p = arg;
    const struct txn_statement s = {banks[p->scene->bank], p->scene->sql, 0, NULL, NULL};
    const struct txn_typed_statement typed = {banks[p->scene->bank], p->scene->sql, 0, NULL, NULL};

    if (!p->scene->is_at_commit)
        p->rc = txn_exec_all(p->t, &s, 1, p->scene->is_last, NULL);
    else if ((p->rc = txn_exec_at_commit(p->t, &typed, 1, NULL)) == TX_OK)
        p->rc = txn_commit(p->t, TXN_COMPLETED, NULL);
    return NULL;
}

/* ends() commits the transaction's first branch, and then sleeps. A second call fails on the duplicate key.
 * The agent can cancel only a procedure that runs as the agent's user. */
static void create_ends(txn *t)
{
    char xid[XA_XID_SQL_SIZE];
    struct txid id;

    assert_true(txid_parse(txn_id(t), &id));
    xa_xid_format(&id, 1, xid);
    world_sql(kit.bank[MARIADB],
              "DROP PROCEDURE IF EXISTS ends; CREATE PROCEDURE ends() SQL SECURITY INVOKER BEGIN"
              " INSERT INTO receipts VALUES ('ended'); XA END %s; XA COMMIT %s ONE PHASE; DO SLEEP(600); END",
              xid, xid);
}

static void inject(const struct scene *s)
{
    struct world_process *agent = kit.agent[s->bank];

    if (s->fault == AGENT_FREEZES)
        world_process_signal(agent, SIGSTOP);
    if (s->fault == AGENT_DIES || s->fault == AGENT_RESTARTS)
        world_process_kill(agent);
    if (s->fault == AGENT_RESTARTS)
        world_process_start_ready(agent, NULL);
    if (s->fault == SESSION_ENDS)
        end_session(s);
}

static void repair(struct scene *s)
{
    if (s->fault == AGENT_FREEZES)
        world_process_signal(kit.agent[s->bank], SIGCONT);
    if (s->fault == AGENT_DIES)
        world_process_start_ready(kit.agent[s->bank], NULL);
    end_session(s);
    assert_true(world_wait(KIT_SETTLE_MS, is_awake, s));
    kit_await_agents(&kit);
    world_sql(kit.bank[s->bank], "DELETE FROM receipts");
}

static void play(struct scene s, bool commits)
{
    bool is_timed = s.fault != AGENT_RESTARTS && s.fault != SESSION_ENDS;
    struct play p = {.scene = &s};
    tx_client *client;
    struct tx_error e;
    pthread_t thread;
    int rc;

    client =
        kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = s.is_long  ? LONG_MS
                                                                                        : is_timed ? TIMEOUT_MS
                                                                                                   : 0});
    p.t = kit_begin(client);
    create_ends(p.t);
    if (!s.is_first)
        assert_int_equal(txn_exec(p.t, banks[s.bank], "INSERT INTO receipts VALUES ('x')", 0, NULL, NULL, &e),
                         TX_OK);
    assert_int_equal(pthread_create(&thread, NULL, execute, &p), 0);
    assert_true(world_wait(KIT_SETTLE_MS, is_sleeping, &s));
    inject(&s);
    assert_int_equal(pthread_join(thread, NULL), 0);
    rc = s.is_at_commit ? p.rc : commits ? txn_commit(p.t, TXN_COMPLETED, &e) : txn_rollback(p.t, &e);
    txn_free(p.t);
    tx_client_close(client);
    assert_int_equal(kit_receipts(&kit, "ended") + kit_receipts(&kit, "x") > 0, s.code != TX_EROLLBACK);
    repair(&s);
    assert_int_equal(rc, s.code == TX_EROLLBACK && !commits ? TX_OK : s.code);
    if (s.code == TX_EROLLBACK)
        assert_true(p.rc == TX_ETIMEOUT || p.rc == TX_EROLLBACK);
    else
        assert_int_equal(p.rc, s.code);
}

FIXTURE(open_group)
{
    world_sql(kit.bank[MARIADB], "CREATE PROCEDURE end_session(id bigint) BEGIN"
                                 " DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; KILL id; END");
}

KIT(.mariadb = true, .no_reset = true);
SUITE(.open = open_group);

/* The branch is committed */

TEST(test_agent_reports_the_commit)
{
    play((struct scene){MARIADB, "CALL ends()", TIMES_OUT, .code = TX_EHEURISTIC}, true);
}

TEST(test_frozen_agent)
{
    play((struct scene){MARIADB, "CALL ends()", AGENT_FREEZES, .code = TX_EHAZARD}, true);
}

TEST(test_dead_agent)
{
    play((struct scene){MARIADB, "CALL ends()", AGENT_DIES, .code = TX_EHAZARD}, false);
}

TEST(test_restarted_agent)
{
    play((struct scene){MARIADB, "CALL ends()", AGENT_RESTARTS, .code = TX_EHAZARD}, true);
}

/* The new agent executes the statement again, and its clean rollback says nothing about the first time. */
TEST(test_restarted_agent_repeats_the_statement)
{
    play((struct scene){MARIADB, "CALL ends()", AGENT_RESTARTS, .code = TX_EHAZARD, .is_first = true}, false);
}

TEST(test_agent_loses_its_session)
{
    play((struct scene){MARIADB, "CALL ends()", SESSION_ENDS, .code = TX_EHAZARD}, false);
}

TEST(test_statement_at_the_commit)
{
    play((struct scene){MARIADB, "CALL ends()", AGENT_RESTARTS, .code = TX_EHAZARD, .is_at_commit = true},
         true);
}

/* The rollback is certain */

TEST(test_harmless_procedure_times_out)
{
    world_sql(kit.bank[MARIADB], "CREATE PROCEDURE sleeps() SQL SECURITY INVOKER DO SLEEP(600)");
    play((struct scene){MARIADB, "CALL sleeps()", TIMES_OUT, .code = TX_EROLLBACK, .is_first = true,
                        .is_long = true},
         false);
    play((struct scene){MARIADB, "CALL sleeps()", TIMES_OUT, .code = TX_EROLLBACK, .is_last = true}, true);
}

TEST(test_plain_statement)
{
    static const char sql[] = "UPDATE accounts SET balance = SLEEP(600) WHERE id = 1";

    play((struct scene){MARIADB, sql, AGENT_DIES, .code = TX_EROLLBACK}, true);
    play((struct scene){MARIADB, sql, SESSION_ENDS, .code = TX_EROLLBACK}, false);
}

/* The agent is gone before the statement, so nobody has executed it. */
TEST(test_procedure_that_never_began)
{
    tx_client *client;

    client = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = TIMEOUT_MS});
    for (int restarts = 0; restarts < 2; restarts++) {
        txn *t = kit_begin(client);

        assert_int_equal(txn_exec(t, "bank_b", "SELECT 1", 0, NULL, NULL, NULL), TX_OK);
        world_process_kill(kit.agent[MARIADB]);
        if (restarts) {
            world_process_start_ready(kit.agent[MARIADB], NULL);
            kit_await_agents(&kit); /* a slow answer causes a resend, whose refusal proves nothing */
        }
        assert_int_not_equal(txn_exec(t, "bank_b", "CALL ends()", 0, NULL, NULL, NULL), TX_OK);
        assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_EROLLBACK);
        txn_free(t);
        if (!restarts)
            world_process_start_ready(kit.agent[MARIADB], NULL);
        kit_await_agents(&kit);
    }
    tx_client_close(client);
}

/* PostgreSQL refuses COMMIT in a procedure that runs inside a transaction block. */
TEST(test_postgresql_procedure)
{
    tx_client *client = kit_client(&kit);
    txn *t = kit_begin(client);
    struct tx_error e;

    world_sql(kit.bank[PG],
              "CREATE PROCEDURE ends(s int) LANGUAGE plpgsql AS"
              " 'BEGIN INSERT INTO receipts VALUES (''ended''); PERFORM pg_sleep(s); COMMIT; END'");
    assert_int_equal(txn_exec(t, "bank_a", "CALL ends(0)", 0, NULL, NULL, &e), TX_ESTATEMENT);
    assert_non_null(strstr(e.msg, "2D000"));
    txn_free(t);
    tx_client_close(client);
    play((struct scene){PG, "CALL ends(600)", AGENT_RESTARTS, .code = TX_EROLLBACK}, true);
}
