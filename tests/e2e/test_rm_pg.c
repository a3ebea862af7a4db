/* test_rm_pg: the agent's PostgreSQL resource manager by itself, against a real server: a branch that is
 * prepared together with its last statement; and what becomes of one whose statement ends the transaction
 * although its text did not look so. No such text is known, so here the text is not looked at.
 */
#include "participant/postgresql/connection/rm_pg.h"

enum pg_statement rm_pg_statement_read(const char *sql);
#define rm_pg_statement rm_pg_statement_read
#include "participant/postgresql/rm_pg_statement.c"
#undef rm_pg_statement

#include "tests/lib/kit.h"

enum { TURNS_MS = 30000, CONNECTIONS = 4 };
#define GID "assent-test"

static struct world *world;
static struct world_server *bank;
static uv_loop_t loop;
static struct rm *rm;
static struct {
    bool told, rows_came, came, lost, closed;
    int code;
    enum rm_outcome outcome;
} seen;

enum pg_statement rm_pg_statement(const char *sql)
{
    enum pg_statement s = rm_pg_statement_read(sql);

    return s == PG_STATEMENT_ENDS ? PG_STATEMENT_PLAIN : s;
}

static void turn_until(const bool *flag)
{
    uint64_t end = world_now_ms() + TURNS_MS;

    while (!*flag && world_now_ms() < end)
        uv_run(&loop, UV_RUN_ONCE);
    assert_true(*flag);
}

static void status(void *arg, bool up, const char *error)
{
    (void)arg;
    (void)error;
    seen.told = up;
}

static void executed(void *arg, const struct wire_rows *rows, bool lost)
{
    (void)arg;
    seen.rows_came = true;
    seen.code = rows->code;
    seen.lost = lost;
}

static void answered(void *arg, const struct rm_answer *a)
{
    (void)arg;
    seen.outcome = a->outcome;
    seen.came = true;
}

static void closed(void *arg)
{
    (void)arg;
    seen.closed = true;
}

static void work_lost(void *arg, const char *why)
{
    (void)arg;
    (void)why;
    seen.lost = true;
}

static struct rm_work *begin(const char *sql)
{
    struct rm_statement first = {"INSERT INTO receipts VALUES ('first')", 0, NULL, false},
                        s = {sql, 0, NULL, false};
    struct rm_work *w = rm_pg_work_begin(rm, GID, work_lost, NULL);

    seen.rows_came = false;
    assert_int_equal(rm_pg_work_exec(w, &first, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    seen.rows_came = false;
    assert_int_equal(rm_pg_work_exec(w, &s, executed, NULL, NULL), TX_OK);
    return w;
}

static void test_an_end_is_never_a_success(void **state)
{
    static const char *const sql[] = {"COMMIT", "COMMIT AND CHAIN",         "ROLLBACK AND CHAIN", "BEGIN",
                                      "END",    "PREPARE TRANSACTION 'foo'"};

    (void)state;
    for (size_t i = 0; i < sizeof sql / sizeof *sql; i++) {
        struct rm_work *w = begin(sql[i]);

        turn_until(&seen.rows_came);
        if (seen.code != TX_EHEURISTIC || !seen.lost)
            fail_msg("%s: %d", sql[i], seen.code);
        rm_pg_work_end(w);
    }
    world_sql(bank, "ROLLBACK PREPARED 'foo'");
}

/* The answer comes while the branch is being abandoned. */
static void test_an_end_meets_a_rollback(void **state)
{
    struct rm_work *w = begin("COMMIT");

    (void)state;
    seen.came = false;
    rm_pg_work_abandon(w, answered, NULL);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_DONE);
    assert_true(seen.rows_came);
    assert_int_not_equal(seen.code, TX_OK);
    rm_pg_work_end(w);
}

static void test_savepoints_go_on(void **state)
{
    struct rm_statement back = {"ROLLBACK TO s", 0, NULL, false};
    struct rm_work *w = begin("SAVEPOINT s");

    (void)state;
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    seen.rows_came = seen.came = false;
    assert_int_equal(rm_pg_work_exec(w, &back, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    rm_pg_work_abandon(w, answered, NULL);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_DONE);
    rm_pg_work_end(w);
}

/* The last statement */

static void executed_last(void *arg, const struct wire_rows *rows, bool lost)
{
    executed(NULL, rows, lost);
    if (rows->code == TX_OK)
        rm_pg_work_prepare(arg, GID, answered, NULL);
}

static struct rm_work *begin_last(const char *sql)
{
    struct rm_statement s = {sql, 0, NULL, true};
    struct rm_work *w = rm_pg_work_begin(rm, GID, work_lost, NULL);

    seen.rows_came = seen.came = seen.lost = false;
    assert_int_equal(rm_pg_work_exec(w, &s, executed_last, w, NULL), TX_OK);
    return w;
}

static enum rm_outcome vote_after(const char *sql)
{
    struct rm_work *w = begin_last(sql);

    turn_until(&seen.came);
    assert_true(seen.rows_came);
    rm_pg_work_end(w);
    return seen.outcome;
}

static long long prepared(void)
{
    return world_sql_number(bank, "SELECT count(*) FROM pg_prepared_xacts");
}

/* One that writes, so that the next one's vote is asked for together with its statement. */
static void write_one(void)
{
    assert_int_equal(vote_after("INSERT INTO receipts VALUES ('one')"), RM_DONE);
    assert_int_equal(prepared(), 1);
    world_sql(bank, "ROLLBACK PREPARED '" GID "'");
}

static void test_last_is_prepared(void **state)
{
    (void)state;
    write_one();
    write_one();
}

/* Session's state that the last statement leaves behind goes with it, on every connection there is. */
static void test_last_leaves_a_clean_session(void **state)
{
    (void)state;
    write_one();
    for (int i = 0; i < 2 * CONNECTIONS; i++) {
        assert_int_equal(vote_after("INSERT INTO receipts SELECT set_config('assent.left', 'behind', false)"
                                    " FROM pg_advisory_lock(7)"),
                         RM_DONE);
        world_sql(bank, "ROLLBACK PREPARED '" GID "'");
        assert_int_equal(world_sql_number(bank, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"),
                         0);
        assert_int_equal(
            vote_after("INSERT INTO receipts SELECT 'x' WHERE 1 /"
                       " (current_setting('assent.left', true) IS DISTINCT FROM 'behind')::int = 1"),
            RM_DONE);
        world_sql(bank, "ROLLBACK PREPARED '" GID "'");
    }
}

static void test_last_that_cannot_be_prepared(void **state)
{
    (void)state;
    write_one();
    assert_int_equal(vote_after("INSERT INTO once VALUES (1), (1)"), RM_REFUSED); /* found at the end alone */
    assert_int_equal(vote_after("CREATE TEMP TABLE t (n int)"), RM_REFUSED);
    assert_int_equal(prepared(), 0);
    assert_int_equal(vote_after("INSERT INTO receipts VALUES ('after')"), RM_DONE);
    world_sql(bank, "ROLLBACK PREPARED '" GID "'");
}

static void test_last_that_fails(void **state)
{
    struct rm_work *w;

    (void)state;
    write_one();
    w = begin_last("SELECT 1 / 0");
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_ESTATEMENT);
    if (!seen.lost) {
        rm_pg_work_abandon(w, answered, NULL);
        turn_until(&seen.came);
        assert_int_equal(seen.outcome, RM_DONE);
    }
    rm_pg_work_end(w);
    assert_int_equal(prepared(), 0);
}

static struct rm_work *begin_last_and_wait(const char *sql)
{
    struct rm_work *w = begin_last(sql);

    for (uint64_t end = world_now_ms() + 100; world_now_ms() < end;)
        uv_run(&loop, UV_RUN_NOWAIT);
    assert_false(seen.rows_came);
    return w;
}

static void abandon_and_end(struct rm_work *w)
{
    rm_pg_work_abandon(w, answered, NULL);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_DONE);
    assert_int_not_equal(seen.code, TX_OK);
    rm_pg_work_end(w);
    assert_int_equal(prepared(), 0);
}

/* It is prepared by the time that the answer comes, and nobody will ever ask for the vote. */
static void test_last_that_is_abandoned(void **state)
{
    (void)state;
    write_one();
    abandon_and_end(begin_last_and_wait("INSERT INTO receipts SELECT 'late' FROM pg_sleep(0.3)"));
}

/* Whether it is prepared nobody knows; the scan sees it, should it be. */
static void test_last_that_is_abandoned_and_lost(void **state)
{
    struct rm_work *w;

    (void)state;
    write_one();
    w = begin_last_and_wait("INSERT INTO receipts SELECT 'lost' FROM pg_sleep(30)");
    world_sql(bank, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                    " WHERE wait_event = 'PgSleep' AND pid <> pg_backend_pid()");
    abandon_and_end(w);
}

static void fail_test(const char *message)
{
    fail_msg("%s", message);
}

static int open_group(void **state)
{
    struct world_options options = {.name = "rm-pg", .fail = fail_test};
    char conninfo[WORLD_PATH_SIZE];
    struct rm_options rm_options = {
        .loop = &loop, .name = "bank", .connections = CONNECTIONS, .status = status};
    struct tx_error e;

    (void)state;
    world = world_new(&options);
    bank = world_server_new(world, "bank", NULL);
    world_sql(bank, "CREATE TABLE receipts (name text); GRANT INSERT ON receipts TO assent_agent");
    world_sql(bank, "CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                    " GRANT INSERT ON once TO assent_agent");
    uv_loop_init(&loop);
    rm_options.settings = world_server_conninfo(bank, "assent_agent", conninfo);
    if (rm_find("postgresql")->open(&rm, &rm_options, &e) != TX_OK)
        fail_msg("open: %s", e.msg);
    turn_until(&seen.told);
    return 0;
}

static int close_group(void **state)
{
    (void)state;
    rm_find("postgresql")->close(rm, closed, NULL);
    turn_until(&seen.closed);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_end_is_never_a_success),
        cmocka_unit_test(test_an_end_meets_a_rollback),
        cmocka_unit_test(test_savepoints_go_on),
        cmocka_unit_test(test_last_is_prepared),
        cmocka_unit_test(test_last_leaves_a_clean_session),
        cmocka_unit_test(test_last_that_cannot_be_prepared),
        cmocka_unit_test(test_last_that_fails),
        cmocka_unit_test(test_last_that_is_abandoned),
        cmocka_unit_test(test_last_that_is_abandoned_and_lost),
    };
    int failed = cmocka_run_group_tests(tests, open_group, close_group);

    return world_free(world, failed != 0) ? failed : 1;
}
