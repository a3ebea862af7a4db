/* test_run_reconnect: how txn_run() gets past a lost connection, and when it must not. */
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "libtx/libtx_step.h"
#include "tests/e2e/commit/client/run_kit.h"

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

/* The option reconnect */

static int open_client(const char *reconnect)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .reconnect = reconnect};

    tx_client_close(client);
    client = NULL;
    unsetenv("ASSENT_RECONNECT");
    return tx_client_open(&client, &options, &e);
}

/* No view lists such a variable, so nothing could show that a new session lacks it. */
TEST(by_default_a_lost_connection_stays_lost)
{
    assert_int_equal(open_client("restorable"), TX_EINVAL);
    assert_non_null(strstr(e.msg, "write always or never"));
    for (int bank = A; bank <= B; bank++) {
        assert_int_equal(open_client(NULL), TX_OK);
        assert_int_equal(query(bank, bank == A ? "SET app.tenant = 'acme'" : "SET @tenant = 'acme'"), 0);
        run_once();
        end_session(bank);
        assert_run(write_both, NULL, 0, TX_EROLLBACK, "set ASSENT_RECONNECT=always");
        assert_int_equal(n_calls, 2);
        assert_int_equal(query(bank, "SELECT 1"), 1);
        open_anew();
    }
}

static int reopen_and_write(txn *t, void *arg, struct tx_error *error)
{
    if (PQstatus(pg) != CONNECTION_OK)
        PQreset(pg);
    return write_both(t, arg, error);
}

TEST(the_function_may_reopen_a_connection_itself)
{
    assert_int_equal(open_client(NULL), TX_OK);
    end_session(A);
    assert_run(reopen_and_write, NULL, 2, TX_OK, "");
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
