/* test_run_reconnect: how txn_run() gets past a lost connection, and when it must not. */
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "libtx/libtx_step.h"
#include "libtx/postgresql/libpq/txn_state.h"
#include "tests/e2e/commit/client/run_kit.h"

#define SETTINGS(isolation) "SELECT CONCAT_WS(' ', @@autocommit + 0, @@time_zone, @@sql_mode, @@" isolation ")"

static void end_session(int bank)
{
    if (bank == A) {
        kit_end_session(&kit, A, pg);
        return;
    }
    world_sql(kit.bank[B], "KILL %lu", mysql_thread_id(my));
    UNTIL (world_sql_number(kit.bank[B], "SELECT count(*) FROM information_schema.PROCESSLIST WHERE ID = %lu",
                            mysql_thread_id(my)) == 0,
           KIT_SETTLE_MS)
        world_sleep_ms(5);
}

static int lose_connection(txn *t, void *arg, struct tx_error *error)
{
    int rc = write_both(t, NULL, error), bank = *(const int *)arg;

    if (rc != 0 || n_writes > 1)
        return rc;
    end_session(bank);
    return query(bank, "SELECT 1");
}

TEST(reconnects)
{
    for (int bank = A; bank <= B; bank++) {
        assert_run(lose_connection, &bank, 2, TX_OK, "");
        assert_int_equal(n_writes, 2);
        forget_receipts();
    }
    end_session(A);
    end_session(B);
    assert_run(write_both, NULL, 2, TX_OK, "");
    assert_int_equal(n_writes, 1);
    forget_receipts();
    end_session(A);
    assert_run(write_both, NULL, 1, TX_EROLLBACK, "run the transaction again");
    assert_int_equal(n_calls, 1);
}

TEST(gets_past_restarted_servers)
{
    run_once();
    for (int bank = A; bank <= B; bank++) {
        world_server_stop(kit.bank[bank]);
        assert_int_equal(txn_run(client, write_both, NULL, 3, id, &e), TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "after 3 attempts: rolled back: enlist bank_"));
        assert_non_null(strstr(e.msg, "cannot connect"));
        world_server_start(kit.bank[bank]);
        assert_run(write_both, NULL, 0, TX_OK, "");
        forget_receipts();
    }
}

/* A crashing server sends a warning and no error. Makes the next write fail too, as on a Unix socket. */
static void crash_server(void)
{
    kill(PQbackendPID(pg), SIGQUIT);
    assert_int_equal(poll(&(struct pollfd){PQsocket(pg), POLLRDHUP, 0}, 1, KIT_SETTLE_MS), 1);
    (void)shutdown(PQsocket(pg), SHUT_WR);
    world_server_kill(kit.bank[A]);
    world_server_start(kit.bank[A]);
}

static int crash_before_a_statement(txn *t, void *arg, struct tx_error *error)
{
    int rc = write_both(t, arg, error);

    if (n_calls == 1)
        crash_server();
    return rc || query(A, "SELECT 1");
}

TEST(gets_past_a_crash_between_transactions)
{
    run_once();
    crash_server();
    assert_run(write_both, NULL, 0, TX_OK, "");
}

TEST(gets_past_a_crash_between_statements)
{
    assert_run(crash_before_a_statement, NULL, 0, TX_OK, "");
}

static int overlook_errors(txn *t, void *arg, struct tx_error *error)
{
    (void)arg;
    n_writes += txn_enlist_pg(t, "bank_a", pg, error) == TX_OK;
    n_writes += txn_enlist_mariadb(t, "bank_b", my, error) == TX_OK;
    return query(A, WRITE) + query(B, WRITE) < 0;
}

TEST(a_new_session_commits_nothing_by_itself)
{
    run_once();
    end_session(A);
    end_session(B);
    assert_run(overlook_errors, NULL, 0, TX_OK, "");
    assert_int_equal(n_writes, 2);
}

TEST(other_programs_get_no_reconnect)
{
    txn *t = kit_begin(client);
    struct tx_cause cause;

    end_session(A);
    end_session(B);
    assert_int_equal(txn_enlist_pg(t, "bank_a", pg, &e), TX_EINVAL);
    txn_cause(t, &cause, sizeof cause);
    assert_true(cause.is_temporary);
    assert_int_equal(txn_enlist_mariadb(t, "bank_b", my, &e), TX_EINVAL);
    txn_cause(t, &cause, sizeof cause);
    assert_true(cause.is_temporary);
    assert_int_equal(PQstatus(pg), CONNECTION_BAD);
    txn_free(t);
}

TEST(a_new_session_has_the_old_database)
{
    assert_int_equal(query(B, "USE information_schema"), 0);
    assert_run(write_both, NULL, 0, TX_EROLLBACK, "information_schema");
    end_session(B);
    assert_run(write_both, NULL, 0, TX_EROLLBACK, "information_schema");
}

static void assert_result_after_loss(int bank, int code, const char *part)
{
    run_once();
    end_session(bank);
    assert_run(write_both, NULL, 0, code, part);
}

TEST(a_new_session_has_the_old_settings)
{
    PGresult *res;
    MYSQL_RES *rows;

    kit_exec(pg, "SET application_name = 'it''s'; SET lock_timeout = '7s'");
    PQclear(PQprepare(
        pg, "sum", "SELECT current_setting('application_name') || current_setting('lock_timeout') || $1 + $2",
        2, (const Oid[]){23, 20}));
    assert_int_equal(query(B, "SET autocommit = 0, time_zone = '+03:00', sql_mode = 'ANSI_QUOTES'") ||
                         query(B, "SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE"),
                     0);
    assert_result_after_loss(A, TX_OK, "");
    res = PQexecPrepared(pg, "sum", 2, (const char *const[]){"1", "2"}, NULL, NULL, 0);
    assert_int_equal(PQntuples(res), 1);
    assert_string_equal(PQgetvalue(res, 0, 0), "it's7s3");
    PQclear(res);
    forget_receipts();
    assert_result_after_loss(B, TX_OK, "");
    assert_int_equal(
        mysql_query(my, world_is_mysql() ? SETTINGS("transaction_isolation") : SETTINGS("tx_isolation")), 0);
    rows = mysql_store_result(my);
    assert_string_equal(mysql_fetch_row(rows)[0], "0 +03:00 ANSI_QUOTES SERIALIZABLE");
    mysql_free_result(rows);
}

TEST(never_reconnects_into_another_tenants_tables)
{
    kit_exec(pg, "SET search_path = tenant, public");
    assert_result_after_loss(A, TX_EROLLBACK, "would lack its search_path");
    assert_run(write_both, NULL, 0, TX_EROLLBACK, "would lack its search_path");
    assert_int_equal(PQstatus(pg), CONNECTION_BAD);
    PQreset(pg);
    kit_exec(pg, "SET app.tenant = '42'");
    assert_result_after_loss(A, TX_EROLLBACK, "would lack a SET");
    PQfinish(pg);
    pg = world_server_connect(kit.bank[A], "postgres");
    kit_exec(pg, "SET ROLE app");
    assert_result_after_loss(A, TX_EROLLBACK, "would lack its current_user");
}

TEST(never_reconnects_without_seeing_the_settings)
{
    world_sql(kit.bank[A], "REVOKE SELECT ON pg_settings FROM PUBLIC");
    kit_exec(pg, "SELECT set_config('search_path', 'tenant, public', false)");
    assert_result_after_loss(A, TX_EROLLBACK, "SELECT on pg_settings");
    world_sql(kit.bank[A], "GRANT SELECT ON pg_settings TO PUBLIC");
}

static int set_locally(txn *t, void *arg, struct tx_error *error)
{
    if (write_both(t, arg, error) ||
        query(A, "SAVEPOINT s; ROLLBACK TO s; SET LOCAL search_path = tenant, public"))
        return -1;
    if (n_writes == 1)
        end_session(A);
    return query(A, "SELECT 1");
}

TEST(set_local_allows_a_reconnect)
{
    assert_run(set_locally, NULL, 0, TX_OK, "");
}

/* State that a new session would lack */

enum moment { BEFORE_ANY_RUN, BEFORE_A_RUN, IN_A_RUN, AFTER_A_RUN };

static const struct history {
    const char *name;
    int bank;
    enum moment moment;
    const char *sql;
    const char *refusal; /* NULL: it reconnects */
} histories[] = {
    {"spare_connection", A, BEFORE_ANY_RUN, "SET search_path = tenant, public", "has not seen"},
    {"advisory_lock", A, BEFORE_A_RUN, "SELECT pg_advisory_lock(1)", "its advisory lock"},
    {"lock_in_a_condition", A, BEFORE_A_RUN, "SELECT 1 WHERE pg_try_advisory_lock(1)", "its advisory lock"},
    {"lock_of_a_run", A, IN_A_RUN, "SELECT pg_advisory_lock(1)", "its advisory lock"},
    {"later_lock", A, AFTER_A_RUN, "SELECT pg_try_advisory_lock(1) AS ok", "has not seen"},
    {"released_lock", A, BEFORE_A_RUN, "SELECT pg_advisory_lock(1), pg_advisory_unlock(1)", NULL},
    {"listen", A, BEFORE_A_RUN, "LISTEN jobs", "its LISTEN"},
    {"temporary_table", A, BEFORE_A_RUN, "CREATE TEMP TABLE t ()", "its temporary objects"},
    {"cursor", A, BEFORE_A_RUN, "DECLARE c CURSOR WITH HOLD FOR SELECT 1", "its cursor"},
    {"sql_prepare", A, BEFORE_A_RUN, "PREPARE p AS SELECT 1", "its PREPARE"},
    {"set_config", A, BEFORE_A_RUN, "SELECT set_config('app.tenant', '7', false)", "lack a SET"},
    {"set_of_a_run", A, IN_A_RUN, "SET search_path = tenant, public", "its search_path"},
    {"set_in_a_block", A, AFTER_A_RUN, "BEGIN; SET search_path = tenant, public; COMMIT", "has not seen"},
    {"local_state", A, IN_A_RUN, "SET LOCAL search_path = public; SELECT pg_advisory_xact_lock(1)", NULL},
    {"plain_read", A, AFTER_A_RUN, "SELECT balance FROM accounts", NULL},
    {"expressions", A, AFTER_A_RUN, "SELECT EXISTS (SELECT FROM accounts), true, 'a' || 'b'", NULL},
    {"spare_handle", B, BEFORE_ANY_RUN, "SET time_zone = '+03:00'", "has not seen"},
    {"named_lock", B, BEFORE_A_RUN, "SELECT GET_LOCK('worker', 0)", "has not seen"},
    {"later_named_lock", B, AFTER_A_RUN, "SELECT GET_LOCK('worker', 0)", "has not seen"},
};

static int write_after_statement(txn *t, void *arg, struct tx_error *error)
{
    const struct history *h = arg;

    return write_both(t, NULL, error) || query(h->bank, h->sql);
}

static void lose_after_history(void **state)
{
    const struct history *h = *state;

    if (h->moment != BEFORE_ANY_RUN)
        run_once();
    if (h->moment == IN_A_RUN)
        assert_run(write_after_statement, h, 0, TX_OK, "");
    else
        assert_int_equal(query(h->bank, h->sql), 0);
    if (h->moment == BEFORE_A_RUN)
        run_once();
    forget_receipts();
    end_session(h->bank);
    assert_run(write_both, NULL, 0, h->refusal != NULL ? TX_EROLLBACK : TX_OK, h->refusal);
    assert_int_equal(query(h->bank, "SELECT 1"), h->refusal != NULL);
}

TEST_ROWS(histories, lose_after_history);

static void assert_first_statement_forbids(const char *sql, const char *refusal)
{
    assert_int_equal(query(B, sql), 0);
    assert_result_after_loss(B, TX_EROLLBACK, refusal);
    assert_true(mysql_get_socket(my) < 0);
    open_anew();
}

TEST(inspects_a_handle_at_its_first_use)
{
    assert_first_statement_forbids("SELECT GET_LOCK('worker', 0)", "has not seen");
    assert_first_statement_forbids("CREATE TEMPORARY TABLE t (n int)", "has not seen");
    assert_first_statement_forbids("SET div_precision_increment = 9", "its role or a variable");
    if (!world_is_mysql())
        assert_first_statement_forbids("SET @tenant = 7", "its role or a variable");
}

TEST(never_reconnects_without_the_prepared_statements)
{
    MYSQL_STMT *statement = mysql_stmt_init(my);

    assert_int_equal(mysql_stmt_prepare(statement, WRITE, strlen(WRITE)), 0);
    assert_result_after_loss(B, TX_EROLLBACK, "its prepared statements");
    assert_run(write_both, NULL, 0, TX_EROLLBACK, "its prepared statements");
    mysql_stmt_close(statement);
    run_once();
    PQclear(PQprepare(pg, "late", WRITE, 0, NULL));
    end_session(A);
    assert_run(write_both, NULL, 0, TX_EROLLBACK, "has not seen");
    assert_int_equal(PQstatus(pg), CONNECTION_BAD);
}

TEST(the_timeout_ends_a_login)
{
    pid_t server =
        (pid_t)world_sql_number(kit.bank[A], "SELECT split_part(pg_read_file('postmaster.pid'), E'\\n', 1)");
    int rc;

    run_once();
    end_session(A);
    timeout_ms = SHORT_MS;
    kill(server, SIGSTOP);
    rc = txn_run(client, write_both, NULL, 0, NULL, &e);
    kill(server, SIGCONT);
    assert_int_equal(rc, TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "has exceeded its timeout"));
}

TEST(a_server_that_is_down_is_reported_before_a_refusal)
{
    for (int bank = A; bank <= B; bank++) {
        run_once();
        assert_int_equal(query(bank, "SELECT version()"), 0);
        world_server_stop(kit.bank[bank]);
        assert_int_equal(txn_run(client, write_both, NULL, 2, id, &e), TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "cannot connect"));
        world_server_start(kit.bank[bank]);
        assert_run(write_both, NULL, 0, TX_EROLLBACK,
                   "txn_defer(), or if they have no state, set ASSENT_RECONNECT=always");
        assert_int_equal(query(bank, "SELECT 1"), 1);
        open_anew();
    }
}

/* The option reconnect */

static int open_client(const char *reconnect)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .reconnect = reconnect};

    tx_client_close(client);
    client = NULL;
    return tx_client_open(&client, &options, &e);
}

TEST(always_reconnects_if_the_program_says_so)
{
    assert_int_equal(open_client("yes"), TX_EINVAL);
    assert_non_null(strstr(e.msg, "write always or restorable"));
    assert_int_equal(open_client("always"), TX_OK);
    for (int bank = A; bank <= B; bank++) {
        assert_int_equal(query(bank, "SELECT version()"), 0);
        end_session(bank);
        run_once();
        assert_int_equal(query(bank, "SELECT version()"), 0);
        world_server_stop(kit.bank[bank]);
        assert_int_equal(txn_run(client, write_both, NULL, 2, id, &e), TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "cannot connect"));
        world_server_start(kit.bank[bank]);
        run_once();
    }
}

TEST(always_neither_inspects_nor_restores)
{
    assert_int_equal(
        setenv("ASSENT_RECONNECT", "always", 1) || open_client(NULL) || unsetenv("ASSENT_RECONNECT"), 0);
    kit_exec(pg, "SET default_transaction_isolation = serializable");
    run_once();
    assert_null(pg_watch_of(pg)->saved.rows);
    assert_result_after_loss(A, TX_OK, "");
    assert_int_equal(query(A, "SELECT 1 / (current_setting('transaction_isolation') <> 'serializable')::int"),
                     0);
}

/* Behind PgBouncer */

static int crash_behind_the_pooler(txn *t, void *arg, struct tx_error *error)
{
    int rc = write_both(t, arg, error);

    if (rc != 0 || n_writes > 1)
        return rc;
    world_server_kill(kit.bank[A]);
    world_server_start(kit.bank[A]);
    return query(A, "SELECT 1");
}

TEST(gets_past_a_crash_and_a_neighbour_behind_a_pooler)
{
    char conninfo[WORLD_LINE_SIZE];
    struct world_pooler pooler;

    world_pooler_open(&pooler, kit.bank[A], "pooler", "transaction", 1);
    for (int i = 0; i < 2; i++) {
        snprintf(conninfo, sizeof conninfo, "host=127.0.0.1 port=%u dbname=bank user=app %s", pooler.port,
                 i == 0 ? "application_name=neighbour" : "");
        PQfinish(pg);
        pg = PQconnectdb(conninfo);
        kit_exec(pg, "SELECT 1");
    }
    assert_run(crash_behind_the_pooler, NULL, 0, TX_OK, "");
    world_pooler_close(&pooler);
}

/* A reply whose end is unread */

static int copy_last(txn *t, void *is_read, struct tx_error *error)
{
    if (txn_enlist_pg(t, "bank_a", pg, error) || txn_enlist_mariadb(t, "bank_b", my, error) || query(B, WRITE))
        return -1;
    PQclear(PQexec(pg, "COPY receipts FROM STDIN"));
    assert_true(PQputCopyData(pg, "run\n", 4) == 1 && PQputCopyEnd(pg, NULL) == 1);
    if (*(const bool *)is_read)
        PQclear(PQgetResult(pg));
    return 0;
}

TEST(a_last_result_needs_no_null_after_it)
{
    assert_run(copy_last, &(bool){false}, 0, TX_EROLLBACK, "a result was not read");
    assert_run(copy_last, &(bool){true}, 0, TX_OK, "");
    forget_receipts();
    assert_true(PQsendQuery(pg, "SELECT 1"));
    PQclear(PQgetResult(pg));
    run_once();
}

/* The function's own connections */

struct pool {
    int bank;
    unsigned n_stale, n_discarded, n_returned;
};

/* Replaces a lost connection, by another lost one while the pool has any. */
static void return_to_pool(void *arg)
{
    struct pool *p = arg;

    p->n_returned++;
    if (p->bank == A && PQstatus(pg) != CONNECTION_OK) {
        PQreset(pg);
    } else if (p->bank == B && mysql_get_socket(my) < 0) {
        mysql_close(my);
        my = kit_connect_mariadb(world_server_port(kit.bank[B]));
    } else {
        return;
    }
    if (++p->n_discarded < p->n_stale)
        end_session(p->bank);
}

static int write_with_pool(txn *t, void *arg, struct tx_error *error)
{
    return txn_defer(t, return_to_pool, arg, error) || write_both(t, NULL, error);
}

TEST(a_pool_replaces_its_own_connections)
{
    for (int bank = A; bank <= B; bank++) {
        struct pool p = {.bank = bank, .n_stale = 7};

        run_once();
        end_session(bank);
        assert_run(write_with_pool, &p, 2, TX_OK, "");
        assert_int_equal(p.n_discarded, 7);
        assert_int_equal(p.n_returned, n_calls);
        forget_receipts();
    }
}

static char releases[8];

static void note_release(void *letter)
{
    releases[strlen(releases)] = *(char *)letter;
}

TEST(deferred_calls_run_once_and_the_latest_first)
{
    txn *t = kit_begin(client);

    assert_int_equal(txn_defer(t, NULL, NULL, &e), TX_EINVAL);
    assert_int_equal(txn_defer(t, note_release, "a", &e) || txn_defer(t, note_release, "b", &e), 0);
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    assert_int_equal(txn_defer(t, note_release, "c", &e), TX_EINVAL);
    txn_free(t);
    assert_string_equal(releases, "cba");
}
