/* test_rm_pg: the PostgreSQL resource manager without an agent, against a real server. It covers preparing a
 * branch together with its last statement, the votes of branches without an xid, and statements that end the
 * transaction unexpectedly. No known statement gets past the check of its text, so these tests turn that check
 * off. */
#include "participant/postgresql/driver.h"
#include "participant/postgresql/exec.h"
#include "tests/lib/kits/kit.h"

enum { TURNS_MS = 30000, CONNECTIONS = 4, SLOTS = 4 };
#define GID "assent-test"
#define GROUP "assent-00000000000000ff-"

static struct world *world;
static struct world_server *bank;
static uv_loop_t loop;
static struct rm *rm;
static struct {
    bool told, rows_came, came, lost, closed;
    int code;
    enum rm_outcome outcome;
    char evidence[EVIDENCE_LIMIT + 1];
} seen;

__typeof__(rm_pg_statement) __real_rm_pg_statement, __wrap_rm_pg_statement;

/* The linker sends the driver's calls here. Lets through the statements that end a transaction. */
enum pg_statement __wrap_rm_pg_statement(const char *sql)
{
    enum pg_statement s = __real_rm_pg_statement(sql);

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
    if (a->evidence != NULL)
        snprintf(seen.evidence, sizeof seen.evidence, "%s", a->evidence);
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

static struct rm_branch *begin(const char *sql)
{
    struct rm_statement first = {.text = "INSERT INTO receipts VALUES ('first')"}, s = {.text = sql};
    struct rm_branch *w = rm_pg_branch_begin(rm, GID, work_lost, NULL);

    seen.rows_came = false;
    assert_int_equal(rm_pg_branch_exec(w, &first, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    seen.rows_came = false;
    assert_int_equal(rm_pg_branch_exec(w, &s, executed, NULL, NULL), TX_OK);
    return w;
}

FIXTURE(open_group)
{
    struct world_options options = {.name = "rm-pg", .fail = kit_fail};
    char conninfo[WORLD_PATH_SIZE];
    struct rm_options rm_options = {
        .loop = &loop, .name = "bank", .connections = CONNECTIONS, .status = status};
    struct tx_error e;

    world = world_new(&options);
    bank = world_server_new(world, "bank", &(struct world_server_options){.max_prepared_transactions = SLOTS});
    world_sql(bank, "CREATE TABLE receipts (name text); GRANT INSERT ON receipts TO assent_agent");
    world_sql(bank, "CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                    " GRANT INSERT ON once TO assent_agent");
    world_sql(
        bank,
        "CREATE FUNCTION write_one() RETURNS void LANGUAGE sql AS 'INSERT INTO receipts VALUES (1)';"
        "CREATE EXTENSION postgres_fdw;"
        "CREATE SERVER here FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '%u', dbname "
        "'bank');"
        "CREATE USER MAPPING FOR assent_agent SERVER here OPTIONS (user 'postgres', password_required 'false');"
        "CREATE FOREIGN TABLE far (name text) SERVER here OPTIONS (table_name 'receipts');"
        "GRANT SELECT, INSERT, UPDATE ON far, receipts TO assent_agent",
        world_server_port(bank));
    uv_loop_init(&loop);
    rm_options.settings = world_server_conninfo(bank, "assent_agent", conninfo);
    if (rm_find("postgresql")->open(&rm, &rm_options, &e) != TX_OK)
        fail_msg("open: %s", e.msg);
    turn_until(&seen.told);
}

FIXTURE(close_group)
{
    rm_find("postgresql")->close(rm, closed, NULL);
    turn_until(&seen.closed);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
}

SUITE(.open = open_group, .close = close_group);

TEST(test_an_end_is_never_a_success)
{
    static const char *const sql[] = {"COMMIT", "COMMIT AND CHAIN",         "ROLLBACK AND CHAIN", "BEGIN",
                                      "END",    "PREPARE TRANSACTION 'foo'"};

    for (size_t i = 0; i < sizeof sql / sizeof *sql; i++) {
        struct rm_branch *w = begin(sql[i]);

        turn_until(&seen.rows_came);
        if (seen.code != TX_EHEURISTIC || !seen.lost)
            fail_msg("%s: %d", sql[i], seen.code);
        rm_pg_branch_end(w);
    }
    world_sql(bank, "ROLLBACK PREPARED 'foo'");
}

/* The server has committed, but the driver reads the answer only after the branch was abandoned. */
TEST(test_an_end_meets_a_rollback)
{
    static const char count[] = "SELECT count(*) FROM receipts";
    int64_t before = world_sql_number(bank, count);
    struct rm_branch *w = begin("COMMIT");

    UNTIL (world_sql_number(bank, count) != before, TURNS_MS)
        world_sleep_ms(5);
    seen.came = false;
    rm_pg_branch_abandon(w, answered, NULL);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_HEURISTIC_COMMIT);
    assert_true(seen.rows_came);
    assert_int_equal(seen.code, TX_EHEURISTIC);
    rm_pg_branch_end(w);
}

TEST(test_savepoints_go_on)
{
    struct rm_statement back = {.text = "ROLLBACK TO s"};
    struct rm_branch *w = begin("SAVEPOINT s");

    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    seen.rows_came = seen.came = false;
    assert_int_equal(rm_pg_branch_exec(w, &back, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    rm_pg_branch_abandon(w, answered, NULL);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_DONE);
    rm_pg_branch_end(w);
}

/* Whether the pool keeps a connection on which a branch has sent a statement of this size. */
static bool is_kept_after(int text_bytes, size_t value_bytes)
{
    static char text[2 << 20], value[2 << 20];
    const struct rm_statement s = {.text = text, .n_values = 2, .values = (const char *[]){value, NULL}};
    struct rm_branch *w = rm_pg_branch_begin(rm, GID, work_lost, NULL);
    bool is_kept = false;
    uint64_t pid;

    snprintf(text, sizeof text, "%-*s", text_bytes, "SELECT length($1), length($2)");
    memset(value, 'x', value_bytes);
    value[value_bytes] = '\0';
    seen.rows_came = seen.came = false;
    assert_int_equal(rm_pg_branch_exec(w, &s, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    pid = ((struct pg_branch *)w)->conn->pid;
    rm_pg_branch_abandon(w, answered, NULL);
    turn_until(&seen.came);
    rm_pg_branch_end(w);
    for (struct rm_conn *c = pg_rm_of(rm)->pool.conns; c != NULL; c = c->next)
        is_kept = is_kept || (!c->broken && ((struct pg_conn *)c)->pid == pid);
    return is_kept;
}

/* libpq never shrinks its output buffer. Idle connections would use up the memory that the agent has for rows.
 */
TEST(test_a_large_statement_leaves_no_buffer)
{
    assert_true(is_kept_after(100, (1 << 20) - 100));
    assert_false(is_kept_after(100, (1 << 20) - 99));
    assert_false(is_kept_after((1 << 20) + 1, 0));
}

/* The last statement */

static void executed_last(void *arg, const struct wire_rows *rows, bool lost)
{
    executed(NULL, rows, lost);
    if (rows->code == TX_OK)
        rm_pg_branch_prepare(arg, GID, answered, NULL);
}

static struct rm_branch *begin_last(const char *sql)
{
    struct rm_statement s = {.text = sql, .last = true};
    struct rm_branch *w = rm_pg_branch_begin(rm, GID, work_lost, NULL);

    seen.rows_came = seen.came = seen.lost = false;
    assert_int_equal(rm_pg_branch_exec(w, &s, executed_last, w, NULL), TX_OK);
    return w;
}

static enum rm_outcome vote_after(const char *sql)
{
    struct rm_branch *w = begin_last(sql);

    turn_until(&seen.came);
    assert_true(seen.rows_came);
    rm_pg_branch_end(w);
    return seen.outcome;
}

static long long prepared(void)
{
    return world_sql_number(bank, "SELECT count(*) FROM pg_prepared_xacts");
}

/* Prepares a branch that writes, and rolls it back. */
static void write_one(void)
{
    assert_int_equal(vote_after("INSERT INTO receipts VALUES ('one')"), RM_DONE);
    assert_int_equal(prepared(), 1);
    world_sql(bank, "ROLLBACK PREPARED '" GID "'");
}

TEST(test_last_is_prepared)
{
    write_one();
    write_one();
}

/* Session state from a branch's last statement must not survive on any pooled connection. */
TEST(test_last_leaves_a_clean_session)
{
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

TEST(test_last_that_cannot_be_prepared)
{
    write_one();
    /* The constraint is deferred. */
    assert_int_equal(vote_after("INSERT INTO once VALUES (1), (1)"), RM_REFUSED);
    assert_int_equal(vote_after("CREATE TEMP TABLE t (n int)"), RM_REFUSED);
    assert_int_equal(prepared(), 0);
    assert_int_equal(vote_after("INSERT INTO receipts VALUES ('after')"), RM_DONE);
    world_sql(bank, "ROLLBACK PREPARED '" GID "'");
}

TEST(test_last_that_fails)
{
    struct rm_branch *w;

    write_one();
    w = begin_last("SELECT 1 / 0");
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_ESTATEMENT);
    if (!seen.lost) {
        rm_pg_branch_abandon(w, answered, NULL);
        turn_until(&seen.came);
        assert_int_equal(seen.outcome, RM_DONE);
    }
    rm_pg_branch_end(w);
    assert_int_equal(prepared(), 0);
}

static struct rm_branch *begin_last_and_wait(const char *sql)
{
    struct rm_branch *w = begin_last(sql);

    for (uint64_t end = world_now_ms() + 100; world_now_ms() < end;)
        uv_run(&loop, UV_RUN_NOWAIT);
    assert_false(seen.rows_came);
    return w;
}

static void abandon_and_end(struct rm_branch *w)
{
    rm_pg_branch_abandon(w, answered, NULL);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_DONE);
    assert_int_not_equal(seen.code, TX_OK);
    rm_pg_branch_end(w);
    assert_int_equal(prepared(), 0);
}

/* The abandoned branch is already prepared when the answer arrives, and nobody will ask for its vote. */
TEST(test_last_that_is_abandoned)
{
    write_one();
    abandon_and_end(begin_last_and_wait("INSERT INTO receipts SELECT 'late' FROM pg_sleep(0.3)"));
}

/* It is unknown whether the branch was prepared. If it was, a scan will discover it. */
TEST(test_last_that_is_abandoned_and_lost)
{
    struct rm_branch *w;

    write_one();
    w = begin_last_and_wait("INSERT INTO receipts SELECT 'lost' FROM pg_sleep(30)");
    world_sql(bank, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity"
                    " WHERE wait_event = 'PgSleep' AND pid <> pg_backend_pid()");
    abandon_and_end(w);
}

/* What a branch holds */

/* Runs `before` and `sql` in one branch and returns its vote. `last` marks `sql` as the branch's last
 * statement. */
static enum rm_outcome vote(const char *before, const char *sql, bool last)
{
    struct rm_statement first = {.text = before}, s = {.text = sql, .last = last};
    struct rm_branch *w = rm_pg_branch_begin(rm, GID, work_lost, NULL);

    seen.rows_came = seen.came = seen.lost = false;
    assert_int_equal(rm_pg_branch_exec(w, &first, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    assert_int_equal(seen.code, TX_OK);
    seen.rows_came = false;
    assert_int_equal(rm_pg_branch_exec(w, &s, executed_last, w, NULL), TX_OK);
    turn_until(&seen.came);
    rm_pg_branch_end(w);
    if (seen.outcome == RM_DONE)
        world_sql(bank, "ROLLBACK PREPARED '" GID "'");
    assert_int_equal(prepared(), 0);
    return seen.outcome;
}

/* The vote depends neither on earlier branches of the resource, nor on whether the last statement is marked. */
TEST(test_a_branch_votes_by_what_it_holds)
{
    static const struct {
        const char *before, *sql;
        enum rm_outcome outcome;
    } branches[] = {
        {"SELECT 1", "SELECT * FROM far", RM_READ_ONLY},
        {"SELECT * FROM far", "SELECT count(*) FROM receipts", RM_READ_ONLY},
        {"SELECT 1", "INSERT INTO receipts SELECT 'none' WHERE false", RM_READ_ONLY},
        {"SELECT 1", "SELECT pg_advisory_xact_lock(7)", RM_DONE},
        {"LOCK TABLE receipts IN SHARE MODE", "SELECT 1", RM_DONE},
        {"INSERT INTO receipts VALUES ('x')", "SELECT 1", RM_DONE},
        {"SELECT write_one()", "SELECT 1", RM_DONE},
        {"SELECT 1", "INSERT INTO far VALUES ('far')", RM_REFUSED},
        {"INSERT INTO far VALUES ('far')", "SELECT 1", RM_REFUSED},
        {"SELECT * FROM far", "INSERT INTO receipts VALUES ('x')", RM_REFUSED},
        {"SELECT 1", "SELECT pg_notify('a', 'b')", RM_REFUSED},
        {"/* first */ NOTIFY a", "SELECT 1", RM_REFUSED},
        {"INSERT INTO receipts VALUES ('x')", "NOTIFY a", RM_REFUSED},
    };

    for (size_t i = 0; i < 2 * sizeof branches / sizeof *branches; i++) {
        bool last = i % 2 == 1;
        enum rm_outcome outcome = vote(branches[i / 2].before, branches[i / 2].sql, last);

        /* A last statement that looks like a write may be prepared even if it changed no row. */
        if (outcome != branches[i / 2].outcome &&
            !(last && outcome == RM_DONE && strstr(branches[i / 2].sql, "'none'") != NULL))
            fail_msg("%s; %s (last: %d): %d", branches[i / 2].before, branches[i / 2].sql, last, outcome);
        write_one();
    }
    assert_int_equal(world_sql_number(bank, "SELECT count(*) FROM receipts WHERE name = 'far'"), 0);
}

static void proved(void *arg, const struct rm_answer *a)
{
    *(bool *)arg = a->evidence != NULL;
    answered(NULL, a);
}

/* As the only branch, such a write commits in one phase, and its outcome can be looked up. */
TEST(test_a_write_to_a_foreign_table_commits_alone)
{
    struct rm_statement s = {.text = "INSERT INTO far VALUES ('alone')"};
    struct rm_branch *w = rm_pg_branch_begin(rm, GID, work_lost, NULL);
    bool has_proof = false;

    seen.rows_came = seen.came = false;
    assert_int_equal(rm_pg_branch_exec(w, &s, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    rm_pg_branch_get_evidence(w, proved, &has_proof);
    turn_until(&seen.came);
    assert_true(has_proof);
    seen.came = false;
    rm_pg_branch_one_phase(w, answered, NULL);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_DONE);
    rm_pg_branch_end(w);
    assert_int_equal(world_sql_number(bank, "SELECT count(*) FROM receipts WHERE name = 'alone'"), 1);
}

/* A synchronous standby that does not exist, so each wait for it lasts until it is cancelled */

static void set_standby(const char *name)
{
    world_sql(bank, "ALTER SYSTEM SET synchronous_standby_names = '%s'", name);
    world_sql(bank, "SELECT pg_reload_conf()");
    while (strcmp(name, "") != 0 &&
           world_sql_number(bank, "SELECT count(*) FROM pg_settings WHERE name ="
                                  " 'synchronous_standby_names' AND setting <> ''") == 0)
        world_sleep_ms(10);
}

static void cancel_wait(const char *statement)
{
    UNTIL (world_sql_number(
               bank,
               "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
               " AND starts_with(query, '%s')",
               statement) > 0,
           TURNS_MS)
        uv_run(&loop, UV_RUN_NOWAIT);
}

/* Cancels each statement's wait, then checks the outcome. A change is not final while the standby may lack
 * it. */
static void assert_waits(const char *const *statements, enum rm_outcome outcome)
{
    for (; *statements != NULL; statements++)
        cancel_wait(*statements);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, outcome);
    seen.came = false;
}

static void assert_done(void)
{
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_DONE);
    seen.came = false;
}

static void listed(void *arg, const struct rm_list *list)
{
    *(int *)arg = list->n;
    seen.came = true;
}

TEST(test_the_list_leaves_out_what_only_waits)
{
    int n = -1;

    seen.came = false;
    world_sql(bank, "BEGIN; PREPARE TRANSACTION '" GROUP "2-18446744073709551615-0000000000000001-1'");
    world_sql(bank, "BEGIN; PREPARE TRANSACTION '" GROUP "1-18446744073709551615-0000000000000001-1'");
    rm_find("postgresql")->list(rm, GROUP, "", 10, listed, &n);
    turn_until(&seen.came);
    seen.came = false;
    assert_int_equal(n, 1);
    world_sql(bank, "ROLLBACK PREPARED '" GROUP "2-18446744073709551615-0000000000000001-1'");
    world_sql(bank, "ROLLBACK PREPARED '" GROUP "1-18446744073709551615-0000000000000001-1'");
}

static void commit_for_application(const char *evidence)
{
    const struct rm_prepared f = {.gid = GID, .evidence = evidence, .by_application = true};

    seen.came = false;
    rm_find("postgresql")->commit(rm, &f, answered, NULL);
    turn_until(&seen.came);
    assert_int_equal(seen.outcome, RM_DONE);
}

/* The agent first tries the previous branch's owner, who may have fewer rights than the agent itself. */
TEST(test_questions_need_only_the_agents_rights)
{
    world_sql(bank, "CREATE ROLE other ROLE assent_agent;"
                    "REVOKE ALL ON pg_prepared_xacts FROM PUBLIC;"
                    "REVOKE ALL ON FUNCTION pg_xact_status FROM PUBLIC;"
                    "GRANT SELECT ON pg_prepared_xacts TO assent_agent;"
                    "GRANT EXECUTE ON FUNCTION pg_xact_status TO assent_agent");
    world_sql(bank, "BEGIN; SET LOCAL ROLE other; PREPARE TRANSACTION 'later'");
    world_sql(bank, "BEGIN; SET LOCAL ROLE app; PREPARE TRANSACTION '" GID "'");
    commit_for_application(NULL);
    commit_for_application(seen.evidence);        /* a duplicate: asks what became of the xid */
    world_sql(bank, "ROLLBACK PREPARED 'later'"); /* it kept the agent from assuming a sole owner */
    world_sql(bank, "BEGIN; SET LOCAL ROLE other; PREPARE TRANSACTION '" GID "'");
    commit_for_application("xid=7"); /* asks for the owner */
}

TEST(test_nothing_is_done_that_the_standby_lacks)
{
    const struct rm_prepared finish = {.gid = GID, .evidence = seen.evidence};
    const struct rm_find_request look = {GID, NULL, NULL}, settle = {GID, NULL, ""};
    struct rm_branch *w;

    set_standby("nobody");
    w = begin_last("INSERT INTO receipts VALUES ('waits')");
    assert_waits(WORLD_ARGS("PREPARE"), RM_UNKNOWN);
    rm_pg_branch_end(w);
    rm_pg_find_prepared(rm, &look, answered, NULL);
    assert_waits(WORLD_ARGS("ROLLBACK PREPARED"), RM_UNKNOWN);
    rm_pg_find_prepared(rm, &settle, answered, NULL);
    assert_waits(WORLD_ARGS("ROLLBACK PREPARED"), RM_UNKNOWN);
    rm_pg_commit(rm, &finish, answered, NULL); /* this evidence has no level, so the check waits for replay */
    assert_waits(WORLD_ARGS("COMMIT PREPARED ''" GID, "COMMIT PREPARED ''" GROUP "2-"), RM_UNKNOWN);
    rm_pg_commit(rm, &finish, answered, NULL);
    assert_waits(WORLD_ARGS("COMMIT PREPARED ''" GROUP "2-"), RM_UNKNOWN);
    rm_pg_commit(rm, &finish, answered, NULL);
    set_standby("");
    assert_done();
}

/* A branch can be looked up even when prepared transactions fill all of the server's slots. */
TEST(test_the_standby_is_asked_where_no_slot_is_free)
{
    const struct rm_find_request look = {GID, NULL, NULL};

    world_sql(bank, "BEGIN; PREPARE TRANSACTION '" GID "'");
    for (int i = 1; i < SLOTS; i++)
        world_sql(bank, "BEGIN; PREPARE TRANSACTION 'full %d'", i);
    set_standby("nobody");
    rm_pg_find_prepared(rm, &look, answered, NULL);
    assert_waits(WORLD_ARGS("SELECT pg_catalog.lo_unlink"), RM_UNKNOWN);
    rm_pg_find_prepared(rm, &look, answered, NULL);
    set_standby("");
    assert_done();
    for (int i = 1; i < SLOTS; i++)
        world_sql(bank, "ROLLBACK PREPARED 'full %d'", i);
    world_sql(bank, "ROLLBACK PREPARED '" GID "'");
}

TEST(test_one_phase_waits_for_the_standby)
{
    struct rm_statement s = {.text = "INSERT INTO receipts VALUES ('waits alone')"};
    struct rm_branch *w = rm_pg_branch_begin(rm, GID, work_lost, NULL);
    char evidence[EVIDENCE_LIMIT + 1];

    set_standby("nobody");
    seen.rows_came = seen.came = false;
    assert_int_equal(rm_pg_branch_exec(w, &s, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    rm_pg_branch_get_evidence(w, answered, NULL);
    assert_done();
    memcpy(evidence, seen.evidence, sizeof evidence);
    rm_pg_branch_one_phase(w, answered, NULL);
    assert_waits(WORLD_ARGS("COMMIT"), RM_UNKNOWN);
    rm_pg_branch_end(w);
    rm_pg_status(rm, evidence, answered, NULL);
    assert_waits(WORLD_ARGS("ROLLBACK PREPARED"), RM_UNKNOWN);
    set_standby("");
    rm_pg_status(rm, evidence, answered, NULL);
    assert_done();
}
