/* test_agent_jobs: what an agent does for a client without a second connection (delegation.h). The tests run
 * the branches' SQL themselves. No agent listens. */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/identity.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/txn/requests/delegation.h"
#include "tests/lib/kits/banks_kit.h"

enum { PG, MARIA, HOUR_MS = 3600000 /* the deadline of a delegation that must end by itself */ };

#define ROW(id) "UPDATE accounts SET balance = balance + 1 WHERE id = " #id

/* An application's database session, and a branch that stands for it. */
struct app {
    PGconn *pg;
    MYSQL *my;
    struct txn_branch branch;
    struct delegation_target target;
    char identity[IDENTITY_LIMIT + 1], xid[PG_XID_SIZE], incarnation[PG_INCARNATION_SIZE];
};

static tx_client *client;
static txn *t;
static struct app apps[3];
static struct delegation delegation;
static atomic_uint_fast64_t chosen; /* the victim's statement; 0: the leader has chosen none */

static void note_choice(void *link, uint64_t statement)
{
    (void)link;
    chosen = statement;
}

static void run(struct app *a, const char *sql)
{
    if (a->pg != NULL)
        kit_exec(a->pg, sql);
    else if (mysql_query(a->my, sql) != 0)
        fail_msg("%s: %s", sql, mysql_error(a->my));
}

static void describe_pg(struct app *a)
{
    char sql[1024];
    PGresult *r;

    snprintf(sql, sizeof sql,
             "SELECT " PG_XID_INFO_SYSTEM ", " PG_DATABASE_NUMBER
             ", pg_current_xact_id(), %s, " PG_BACKEND_START " FROM pg_stat_get_activity(pg_backend_pid())",
             pg_incarnation(PQserverVersion(a->pg), world_hosting() == WORLD_HIDDEN_WAL));
    r = PQexec(a->pg, sql);
    assert_int_equal(PQntuples(r), 1);
    identity_format_pg(PQgetvalue(r, 0, 0), PQgetvalue(r, 0, 1), "bank", a->identity);
    snprintf(a->xid, sizeof a->xid, "%s", PQgetvalue(r, 0, 2));
    snprintf(a->incarnation, sizeof a->incarnation, "%s", PQgetvalue(r, 0, 3));
    a->target.backend = (uint64_t)PQbackendPID(a->pg);
    a->target.stamp = strtoull(PQgetvalue(r, 0, 4), NULL, 10);
    PQclear(r);
}

static void describe_mariadb(struct app *a)
{
    MYSQL_RES *rows;
    MYSQL_ROW row;

    run(a, "SELECT " MARIADB_LOCATION ", " MARIADB_STAMP);
    rows = mysql_store_result(a->my);
    row = mysql_fetch_row(rows);
    identity_format_mariadb((const char *const *)row, a->identity);
    a->target.backend = mysql_thread_id(a->my);
    a->target.stamp = strtoull(row[MARIADB_LOCATION_COLUMNS], NULL, 10);
    mysql_free_result(rows);
}

/* Connects apps[i] to the bank, and begins a database transaction. */
static struct app *begin(int i, int bank)
{
    static const struct branch_driver driver = {.cancel = note_choice};
    struct app *a = &apps[i];

    *a = (struct app){.branch = {.txn = t, .number = (uint16_t)(i + 1), .driver = &driver},
                      .target = {a->identity, .xid = a->xid, .incarnation = a->incarnation}};
    strcpy(a->branch.resource, world_server_name(kit.bank[bank]));
    if (bank == PG)
        a->pg = kit_connect(&kit, PG);
    else
        a->my = kit_connect_mariadb(world_server_port(kit.bank[MARIA]));
    run(a, "BEGIN");
    (bank == PG ? describe_pg : describe_mariadb)(a);
    return a;
}

/* Like begin(), and does a branch's work up to its COMMIT. */
static struct app *write_branch(int i, int bank)
{
    struct app *a = begin(i, bank);
    char receipt[XA_RECEIPT_SQL_SIZE];

    xa_xid_receipt(world_dialect(), &t->id, a->branch.number, receipt);
    run(a, bank == PG ? ROW(1) : receipt);
    return a;
}

static void disconnect(struct app *a)
{
    PQfinish(a->pg);
    if (a->my != NULL)
        mysql_close(a->my);
    a->pg = NULL;
    a->my = NULL;
}

static struct app *commit_branch(int i, int bank)
{
    struct app *a = write_branch(i, bank);

    run(a, "COMMIT");
    disconnect(a);
    return a;
}

/* Delegations */

static void start(struct app *a, enum delegation_kind kind)
{
    delegation_start(&delegation, &a->branch, kind, &a->target, clock_now_ms() + HOUR_MS);
}

/* Steps the delegation until it ends, or until its reason for asking again contains `reason`, which may be
 * NULL. */
static bool step_until(const char *reason, enum branch_answer *answer)
{
    uint64_t end_ms = clock_now_ms() + 2 * KIT_SETTLE_MS;

    while (!delegation_step(&delegation, answer)) {
        if (reason != NULL && strstr(delegation.error.msg, reason) != NULL)
            return false;
        if (clock_now_ms() > end_ms)
            fail_msg("the delegation does not end: %s", delegation.error.msg);
        rpcs_wait(client->rpcs, t->waiter, NULL, 0, delegation_due_ms(&delegation));
    }
    return true;
}

static void expect_pending(const char *reason)
{
    enum branch_answer answer;

    if (step_until(reason, &answer))
        fail_msg("the delegation has ended with answer %d: %s", answer, delegation.error.msg);
}

static void expect_end(enum branch_answer expected, const char *reason)
{
    enum branch_answer answer;

    (void)step_until(NULL, &answer);
    if (answer != expected || strstr(delegation.error.msg, reason) == NULL)
        fail_msg("answer %d: %s", answer, delegation.error.msg);
}

static void expect(struct app *a, enum delegation_kind kind, enum branch_answer answer, const char *reason)
{
    start(a, kind);
    expect_end(answer, reason);
}

FIXTURE(set_up)
{
    assert_int_equal(tx_client_open(&client,
                                    &(struct tx_client_options){.coordinators = world_coordinators(kit.world)},
                                    NULL),
                     TX_OK);
    t = kit_begin(client);
    t->waiter = rpcs_waiter_take(client->rpcs);
    chosen = 0;
}

FIXTURE(tear_down)
{
    delegation_end(&delegation);
    rpcs_waiter_give(client->rpcs, t->waiter);
    t->waiter = NULL;
    txn_free(t);
    tx_client_close(client);
    for (size_t i = 0; i < sizeof apps / sizeof *apps; i++)
        disconnect(&apps[i]);
}

#define TEST_IN_MARIADB(f) TEST_AS(#f "_in_mariadb", f, .state = &kit)

KIT(.coordinator_flags = WORLD_ARGS("--deadlock_timeout", "200ms"),
    .agent_flags = WORLD_ARGS("--listen", "none"), .mariadb = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

/* Look-ups */

TEST(a_look_up_waits_until_the_outcome_is_final)
{
    static const char *const still[] = {[PG] = "still open", [MARIA] = "still connected"};

    for (int bank = PG; bank <= MARIA; bank++) {
        struct app *a = write_branch(0, bank);

        start(a, DELEGATION_LOOK_UP);
        expect_pending(still[bank]);
        run(a, "COMMIT");
        disconnect(a);
        expect_end(ANSWER_YES, "");
        expect(a, DELEGATION_LOOK_UP, ANSWER_YES, "");

        a = write_branch(1, bank);
        start(a, DELEGATION_LOOK_UP);
        expect_pending(still[bank]);
        disconnect(a);
        expect_end(ANSWER_NO, "");
    }
}

/* The session may be about to write the receipt. */
TEST(a_mariadb_session_without_a_receipt_may_still_commit)
{
    struct app *a = begin(0, MARIA);
    enum branch_answer answer;

    start(a, DELEGATION_LOOK_UP);
    expect_pending("still connected");
    delegation_end(&delegation);
    assert_true(delegation_step(&delegation, &answer));
    assert_int_equal(answer, ANSWER_LOST);
    assert_non_null(strstr(delegation.error.msg, "KILL"));
    a->target.backend = 0;
    expect(a, DELEGATION_LOOK_UP, ANSWER_LOST, "session's id is unknown");
}

TEST(a_pruned_receipt_proves_nothing)
{
    struct app *a = write_branch(0, MARIA);

    disconnect(a);
    world_sql(kit.bank[MARIA], "REPLACE INTO assent.receipt VALUES ('', 0, NOW())");
    expect(a, DELEGATION_LOOK_UP, ANSWER_LOST, "have been deleted");
    world_sql(kit.bank[MARIA], "DELETE FROM assent.receipt WHERE gid = ''");
    expect(a, DELEGATION_LOOK_UP, ANSWER_NO, "");
}

TEST(another_incarnation_or_a_bad_xid_proves_nothing)
{
    struct app *a = commit_branch(0, PG);

    expect(a, DELEGATION_CONFIRM, ANSWER_YES, "");
    strcpy(a->incarnation, "1/00000001");
    expect(a, DELEGATION_LOOK_UP, ANSWER_LOST, "proves nothing");
    expect(a, DELEGATION_CONFIRM, ANSWER_LOST, "proves nothing");
    a->incarnation[0] = '\0';
    expect(a, DELEGATION_CONFIRM, ANSWER_LOST, "proves nothing");
    strcpy(a->xid, "7 or 8");
    expect(a, DELEGATION_LOOK_UP, ANSWER_LOST, "without an xid");
}

static void set_standby_names(const char *names)
{
    world_sql(kit.bank[PG], "ALTER SYSTEM SET synchronous_standby_names = '%s'", names);
    world_server_stop(kit.bank[PG]);
    world_server_start(kit.bank[PG]);
}

/* Agents and coordinators that cannot help */

/* Victims. The transaction waits for another branch of its own, so the leader has only one choice. */

static void send_update(struct app *a, const char *sql)
{
    if (a->pg != NULL)
        assert_int_equal(PQsendQuery(a->pg, sql), 1);
    else
        assert_int_equal(mysql_send_query(a->my, sql, strlen(sql)), 0);
}

/* Waits for the statement's end. */
static bool was_cancelled(struct app *a)
{
    PGresult *r = a->pg != NULL ? PQgetResult(a->pg) : NULL;
    bool failed = a->pg != NULL ? PQresultStatus(r) != PGRES_COMMAND_OK : mysql_read_query_result(a->my) != 0;

    if (failed && a->pg != NULL)
        assert_string_equal(PQresultErrorField(r, PG_DIAG_SQLSTATE), "57014");
    else if (failed)
        assert_int_equal(mysql_errno(a->my), MARIADB_INTERRUPTED);
    PQclear(r);
    assert_true(a->pg == NULL || PQgetResult(a->pg) == NULL);
    return failed;
}

static bool is_chosen(void *arg)
{
    (void)arg;
    return chosen != 0;
}

/* apps[1] waits for apps[0]. */
static struct app *make_victim(int bank)
{
    for (int i = 0; i < 2; i++) {
        struct app *a = begin(i, bank);

        txn_list_branch(&a->branch, a->target.backend, a->target.stamp);
    }
    run(&apps[0], ROW(1));
    send_update(&apps[1], ROW(1));
    assert_true(world_wait(KIT_SETTLE_MS, is_chosen, NULL));
    return &apps[1];
}

/* Sends what delegation_cancel() sends, and returns the code of the error or of the final answer. */
static int ask_cancel(tx_client *c, const struct txid *id, const struct app *a)
{
    const struct wire_message m = {WIRE_DELEGATION, .delegation = {DELEGATION_OP_CANCEL, *id, a->branch.number,
                                                                   a->branch.resource, "", a->target.backend,
                                                                   a->target.stamp, chosen, 0, "", "", 0}};
    uint64_t end_ms = clock_now_ms() + KIT_SETTLE_MS;
    const struct wire_message *reply;
    struct rpc rpc;
    int rc;

    do {
        rc = rpc_sync(&rpc, c->rpcs, &m, NULL, end_ms, &reply, NULL);
        rc = rc == TX_OK ? reply->finished.code : rc;
        rpc_end(&rpc);
    } while (rc == TX_EINDOUBT);
    return rc;
}

static int bank_of(void **state)
{
    return *state != NULL ? MARIA : PG;
}

static bool has_waiter(void *arg)
{
    if (!world_server_is_mariadb(arg))
        return world_sql_number(arg, "SELECT count(*) FROM pg_locks WHERE NOT granted") > 0;
    return world_sql_number(
               arg, "SELECT VARIABLE_VALUE FROM %s WHERE VARIABLE_NAME = 'INNODB_ROW_LOCK_CURRENT_WAITS'",
               world_dialect()->global_status) > 0;
}

static bool cancel_ends_wait(void *bank)
{
    delegation_cancel(&apps[1].branch, &apps[1].target, chosen);
    return !has_waiter(bank);
}

static void expect_cancel(int bank)
{
    struct app *victim = make_victim(bank);

    assert_true(world_wait(KIT_SETTLE_MS, cancel_ends_wait, kit.bank[bank]));
    assert_true(was_cancelled(victim));
    run(victim, "ROLLBACK");
}

TEST(the_victims_statement_is_cancelled)
{
    expect_cancel(bank_of(state));
}
TEST_IN_MARIADB(the_victims_statement_is_cancelled);

TEST(a_late_cancel_spares_the_next_statement)
{
    int bank = bank_of(state);
    struct app *victim = make_victim(bank), *stranger = begin(2, bank);

    run(&apps[0], "ROLLBACK");
    assert_false(was_cancelled(victim));
    run(stranger, ROW(2));
    send_update(victim, ROW(2));
    assert_true(world_wait(KIT_SETTLE_MS, has_waiter, kit.bank[bank]));
    assert_int_equal(ask_cancel(client, &t->id, victim), TX_OK);
    run(stranger, "ROLLBACK");
    assert_false(was_cancelled(victim));
}
TEST_IN_MARIADB(a_late_cancel_spares_the_next_statement);

TEST(a_foreign_client_cancels_nothing)
{
    char key[WORLD_PATH_SIZE];
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .identity = world_identity(kit.world, "service", key)};
    struct app *victim = make_victim(PG);
    tx_client *foreign;
    txn *own;

    assert_int_equal(tx_client_open(&foreign, &options, NULL), TX_OK);
    own = kit_begin(foreign);
    assert_int_equal(ask_cancel(foreign, &t->id, victim), TX_EDENIED);
    assert_int_equal(ask_cancel(foreign, &own->id, victim), TX_EHAZARD);
    assert_int_equal(ask_cancel(client, &t->id, &apps[0]), TX_EHAZARD);
    txn_free(own);
    tx_client_close(foreign);
    run(&apps[0], "ROLLBACK");
    assert_false(was_cancelled(victim));
}

/* After the restart, a stranger has the session's id. */
TEST(a_restart_of_mariadb_ends_the_session)
{
    struct app *committed = commit_branch(0, MARIA), *lost = write_branch(1, MARIA);

    world_server_kill(kit.bank[MARIA]);
    start(lost, DELEGATION_LOOK_UP);
    expect_pending("cannot reach the database");
    delegation_end(&delegation);
    world_server_start(kit.bank[MARIA]);
    lost->target.backend = begin(2, MARIA)->target.backend;
    expect(lost, DELEGATION_LOOK_UP, ANSWER_NO, "");
    expect(committed, DELEGATION_LOOK_UP, ANSWER_YES, "");
}

static void restart_agent(int bank)
{
    assert_int_equal(world_process_stop(kit.agent[bank]), 0);
    world_process_start_ready(kit.agent[bank], NULL);
    kit_await_agents(&kit);
}

TEST(membership_in_the_applications_role_is_enough)
{
    world_sql(kit.bank[PG], "REVOKE pg_signal_backend, pg_read_all_stats, app FROM assent_agent;"
                            "ALTER ROLE assent_agent NOINHERIT; GRANT app TO assent_agent");
    expect_cancel(PG);
}

/* It changes the agent's rights for good. */
TEST(an_agent_without_the_right_logs_the_remedy)
{
    const char *const revoke[] = {[PG] = "REVOKE app, pg_signal_backend FROM assent_agent",
                                  [MARIA] = world_is_mysql()
                                                ? "REVOKE CONNECTION_ADMIN ON *.* FROM assent_agent@127.0.0.1"
                                                : "REVOKE CONNECTION ADMIN ON *.* FROM assent_agent@127.0.0.1"};
    const char *const remedy[] = {[PG] = "GRANT pg_signal_backend",
                                  [MARIA] =
                                      world_is_mysql() ? "GRANT CONNECTION_ADMIN" : "GRANT CONNECTION ADMIN"};
    int bank = bank_of(state);
    struct world_output doctor = world_admin(kit.world, WORLD_ARGS("doctor"));

    assert_null(strstr(doctor.text, remedy[MARIA]));
    world_output_release(&doctor);
    world_sql(kit.bank[bank], "%s", revoke[bank]);
    restart_agent(bank);
    assert_int_equal(ask_cancel(client, &t->id, make_victim(bank)), TX_EHAZARD);
    world_process_await(kit.agent[bank], remedy[bank], KIT_SETTLE_MS);
    if (bank == MARIA) {
        kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, remedy[MARIA]);
        kit_assert_admin(&kit, WORLD_ARGS("resource", "test", "bank_b"), 0, remedy[MARIA]);
    }
}
TEST_IN_MARIADB(an_agent_without_the_right_logs_the_remedy);

TEST(the_agent_of_another_database_refuses)
{
    static const char *const replica[] = {"replica", "3306", "/run/mysqld.sock", "/var/lib/mysql/"};
    struct world_server *other = world_server_new(kit.world, "bank_c", NULL);
    struct world_process *agent = world_agent_new(kit.world, "agent_c", &other, 1, NULL);
    struct app *pg = commit_branch(0, PG), *maria = write_branch(1, MARIA);

    world_process_start_ready(agent, NULL);
    kit_await_admin(&kit, WORLD_ARGS("resource", "test", "bank_c"), 0, "");
    strcpy(pg->branch.resource, "bank_c");
    expect(pg, DELEGATION_LOOK_UP, ANSWER_LOST, "does not serve the branch's database");
    expect(pg, DELEGATION_CONFIRM, ANSWER_LOST, "does not serve the branch's database");
    strcpy(pg->branch.resource, "bank_b");
    expect(pg, DELEGATION_LOOK_UP, ANSWER_LOST, "does not serve the branch's database");
    expect(pg, DELEGATION_CONFIRM, ANSWER_LOST, "another kind");
    disconnect(maria);
    identity_format_mariadb(replica, maria->identity);
    expect(maria, DELEGATION_LOOK_UP, ANSWER_LOST, "(replica:3306)");
    world_process_kill(agent);
    world_server_kill(other);
}

TEST(both_jobs_wait_for_the_synchronous_standby)
{
    struct world_server *standby = world_standby_new(kit.world, "standby", kit.bank[PG], false);
    struct app *a;

    world_server_stop(standby);
    set_standby_names("standby");
    a = write_branch(0, PG);
    run(a, "SET LOCAL synchronous_commit = local; COMMIT");
    a->target.level = PG_LEVEL_APPLY;
    for (enum delegation_kind kind = DELEGATION_LOOK_UP; kind <= DELEGATION_CONFIRM; kind++) {
        start(a, kind);
        expect_pending("standby may not have it");
        delegation_end(&delegation);
    }
    world_server_start(standby);
    expect(a, DELEGATION_CONFIRM, ANSWER_YES, "");
    assert_int_equal(world_sql_number(standby, "SELECT (pg_xact_status('%s') = 'committed')::int", a->xid), 1);
    expect(a, DELEGATION_LOOK_UP, ANSWER_YES, "");
    set_standby_names("");
    world_server_kill(standby);
}

TEST(the_job_gets_past_dead_agents)
{
    struct world_process *second =
        world_agent_new(kit.world, "agent_2", &kit.bank[PG], 1, WORLD_ARGS("--listen", "none"));
    struct app *a = commit_branch(0, PG);

    world_process_start_ready(second, NULL);
    world_process_signal(kit.agent[PG], SIGSTOP);
    expect(a, DELEGATION_LOOK_UP, ANSWER_YES, "");
    expect(a, DELEGATION_LOOK_UP, ANSWER_YES, "");
    world_process_signal(kit.agent[PG], SIGCONT);
    assert_int_equal(world_process_stop(second), 0);
    assert_int_equal(world_process_stop(kit.agent[PG]), 0);
    strcpy(a->branch.resource, "nobodys");
    expect(a, DELEGATION_LOOK_UP, ANSWER_LOST, "start txagentd");
}
