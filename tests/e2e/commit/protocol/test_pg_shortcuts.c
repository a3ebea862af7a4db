/* test_pg_shortcuts: the shortcuts of a lone or reading PostgreSQL branch, and when they must not apply. The
 * shared suite of drivers has lost connections and stray statements. */
#include <stdio.h>

#include "libtx/txn/core/txn.h"
#include "tests/lib/kits/step_banks_kit.h"

FIXTURE(delete_receipts)
{
    world_sql(kit.bank[0], "DELETE FROM receipts");
    tear_down(state);
}

SUITE(.set_up = set_up, .tear_down = delete_receipts);
KIT();

static struct step_conn *const db = &conns[0];
static char sent[16384]; /* the requests of the last commit, each followed by a line break */
static bool only_locked; /* the last commit ranked its first branch after the writers */

static txn *begin_with(unsigned flags)
{
    txn *t = start(0);

    db->flags = flags;
    assert_error(txn_enlist(t, banks[0], db->conn, step_flags(db), &e), TX_OK, "");
    assert_done(t);
    return t;
}

static enum tx_reply_kind work(const char *sql)
{
    struct step_reply result;

    step_work(db, sql, &result);
    return result.reply.kind;
}

/* Returns the result. With `loses_commit`, the answer to the request that commits is lost. */
static int end(txn *t, bool loses_commit)
{
    struct step_reply result;
    struct tx_request r;

    *sent = '\0';
    assert_error(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK, "");
    while (txn_step(t, &r) != TX_DONE) {
        bool is_sql = r.action == TX_QUERY || r.action == TX_SCRIPT;

        if (is_sql)
            snprintf(sent + strlen(sent), sizeof sent - strlen(sent), "%s\n", r.sql);
        if (!is_sql || !loses_commit || strstr(r.sql, "COMMIT") == NULL) {
            step_serve(t, &r);
            continue;
        }
        step_execute(db, r.action, r.sql, &result);
        if (result.reply.kind == TX_REPLY_OK)
            result.reply.kind = TX_REPLY_LOST;
        assert_int_equal(txn_reply(t, r.id, &result.reply, &e), TX_OK);
    }
    e = r.result;
    only_locked = t->branches[0]->only_locks;
    txn_free(t);
    return e.code;
}

/* Commits one statement, and returns how many requests the commit has sent. */
static int run(unsigned flags, const char *sql)
{
    txn *t = begin_with(flags);
    int n = 0;

    assert_int_equal(work(sql), TX_REPLY_OK);
    assert_error(end(t, false), TX_OK, "");
    for (const char *at = sent; (at = strchr(at, '\n')) != NULL; at++)
        n++;
    return n;
}

static void read_until_expected(void)
{
    for (int i = 0; i < 2; i++)
        assert_int_equal(run(0, "SELECT 1"), 2);
    assert_int_equal(run(0, "SELECT 1"), 1);
}

static void assert_lost_commit_is_found(const char *sql, const char *receipt)
{
    txn *t = begin_with(0);

    assert_int_equal(work(sql), TX_REPLY_OK);
    assert_error(end(t, true), TX_OK, "");
    assert_int_equal(kit_receipts(&kit, receipt), 1);
}

TEST(test_a_reader_scans_no_locks_and_releases_its_own)
{
    read_until_expected();
    assert_int_equal(run(0, "SELECT pg_advisory_xact_lock(1)"), 1);
    assert_null(strstr(sent, "pg_lock_status"));
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"),
                     0);
}

TEST(test_a_miss_pauses_the_readers_shortcut)
{
    read_until_expected();
    assert_int_equal(run(0, "INSERT INTO receipts VALUES ('missed')"), 3);
    assert_int_equal(kit_receipts(&kit, "missed"), 1);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(run(0, "SELECT 1"), 2);
        assert_null(strstr(sent, "pg_lock_status"));
    }
}

/* libtx keeps only the beginning of a message, and Georgian takes three bytes for a letter. */
TEST(test_a_miss_is_recognized_in_a_long_translation)
{
    struct step_reply result;
    struct tx_request r;
    char text[512];
    txn *t;

    read_until_expected();
    t = begin_with(0);
    assert_int_equal(work("INSERT INTO receipts VALUES ('translated')"), TX_REPLY_OK);
    assert_error(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK, "");
    assert_int_equal(txn_step(t, &r), TX_SCRIPT);
    step_execute(db, r.action, r.sql, &result);
    assert_string_equal(result.reply.sqlstate, "42704");
    snprintf(text, sizeof text, "შეცდომა: უცნობი კონფიგურაციის პარამეტრი: %s", strchr(result.reply.text, '"'));
    result.reply.text = text;
    assert_int_equal(txn_reply(t, r.id, &result.reply, &e), TX_OK);
    assert_done(t);
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "translated"), 1);
}

/* The table is newer than what libtx remembers, and the write takes no xid. */
TEST(test_a_write_through_a_foreign_table_is_no_read)
{
    read_until_expected();
    world_sql(kit.bank[0],
              "CREATE EXTENSION postgres_fdw; CREATE SERVER self FOREIGN DATA WRAPPER postgres_fdw"
              " OPTIONS (host '127.0.0.1', port '%u', dbname 'bank');"
              "CREATE USER MAPPING FOR PUBLIC SERVER self OPTIONS (user 'app', password_required 'false');"
              "CREATE FOREIGN TABLE far (name text) SERVER self OPTIONS (table_name 'receipts');"
              "GRANT ALL ON far TO PUBLIC",
              world_server_port(kit.bank[0]));
    assert_lost_commit_is_found("INSERT INTO far VALUES ('far')", "far");
    step_close(db);
    step_open_pg(db, kit_connect(&kit, 0), ALL_ABILITIES, true);
    assert_int_equal(run(0, "SELECT 1"), 2);
    assert_lost_commit_is_found("INSERT INTO far VALUES ('farther')", "farther"); /* after the short question */
    world_sql(kit.bank[0], "DROP EXTENSION postgres_fdw CASCADE");
    world_sql(kit.bank[0], "VACUUM FULL pg_foreign_table");
}

TEST(test_a_revoked_function_only_costs_time)
{
    read_until_expected();
    world_sql(kit.bank[0], "REVOKE EXECUTE ON FUNCTION pg_relation_size(regclass, text) FROM PUBLIC");
    assert_int_equal(run(0, "SELECT 1"), 3);
    for (int i = 0; i < 3; i++)
        assert_int_equal(run(0, "SELECT 1"), 2);
    world_sql(kit.bank[0], "GRANT EXECUTE ON FUNCTION pg_relation_size(regclass, text) TO PUBLIC");
}

TEST(test_the_short_question_suffices_to_find_a_lost_commit)
{
    run(0, "INSERT INTO receipts VALUES ('first')");
    assert_lost_commit_is_found("INSERT INTO receipts VALUES ('second')", "second");
    assert_null(strstr(sent, "pg_control_system"));
}

TEST(test_a_declared_reader)
{
    txn *t;

    run(TXN_ANNOUNCED | TXN_READ_ONLY, "SELECT 1");
    assert_string_equal(sent, "COMMIT\n");
    for (unsigned flags = 0; flags <= TXN_ANNOUNCED; flags += TXN_ANNOUNCED) {
        t = begin_with(flags | TXN_READ_ONLY);
        assert_int_equal(work("INSERT INTO receipts VALUES ('declared')"), TX_REPLY_ERROR);
        assert_error(end(t, false), TX_EROLLBACK, "a statement had failed");
    }
    t = begin_with(TXN_ANNOUNCED | TXN_READ_ONLY);
    assert_int_equal(work("SET TRANSACTION READ WRITE"), TX_REPLY_OK);
    assert_int_equal(work("INSERT INTO receipts VALUES ('lifted')"), TX_REPLY_OK);
    assert_error(end(t, true), TX_OK, "");
    assert_int_equal(kit_receipts(&kit, "lifted"), 1);
}

TEST(test_an_announced_branch_without_a_statement_sends_nothing)
{
    assert_error(end(begin_with(TXN_ANNOUNCED), false), TX_OK, "");
    assert_string_equal(sent, "");
}

TEST(test_an_empty_branch_leaves_the_other_one_lone)
{
    txn *t = begin_with(TXN_ANNOUNCED | TXN_READ_ONLY);

    assert_int_equal(work("SELECT 1"), TX_REPLY_OK);
    assert_error(txn_enlist(t, banks[1], conns[1].conn, TXN_ANNOUNCED, &e), TX_OK, "");
    assert_done(t);
    assert_error(end(t, false), TX_OK, "");
    assert_string_equal(sent, "COMMIT\n");
}

/* A bare COMMIT would roll the failed transaction back without an error. */
TEST(test_a_stray_statement_while_the_other_branch_is_asked)
{
    struct tx_request writer, reader;
    txn *t = begin_with(TXN_ANNOUNCED);

    assert_int_equal(work("INSERT INTO receipts VALUES ('strayed')"), TX_REPLY_OK);
    assert_error(txn_enlist(t, banks[1], conns[1].conn, 0, &e), TX_OK, "");
    assert_done(t);
    assert_error(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK, "");
    while (txn_step(t, &writer) == TX_WAIT)
        step_serve(t, &writer);
    assert_ptr_equal(writer.user, db);
    step_serve(t, &writer);
    assert_int_equal(txn_step(t, &reader), TX_SCRIPT);
    assert_int_equal(txn_step(t, &writer), TX_WAIT);
    assert_int_equal(work("SELECT 1 / 0"), TX_REPLY_ERROR);
    step_serve(t, &reader);
    assert_error(step_run(t, &e), TX_EROLLBACK, "a statement had failed");
    txn_free(t);
}

/* The status is 'T' throughout, so only the marker shows the COMMIT. */
TEST(test_a_text_with_several_statements_sets_the_marker)
{
    txn *t = begin_with(TXN_ANNOUNCED);

    assert_int_equal(work("INSERT INTO receipts VALUES ('chained')"), TX_REPLY_OK);
    assert_int_equal(work("SELECT 1; COMMIT AND CHAIN"), TX_REPLY_OK);
    assert_error(end(t, false), TX_EHEURISTIC, "COMMIT was sent");
}

TEST(test_a_refused_begin_is_no_hazard)
{
    for (int goes_on = 0; goes_on < 2; goes_on++) {
        txn *t = begin_with(TXN_ANNOUNCED);

        tx_conn_note_result(db->conn, NULL, 'E');
        tx_conn_note_result(db->conn, NULL, 'I');
        if (goes_on)
            assert_int_equal(work("INSERT INTO receipts VALUES ('again')"), TX_REPLY_OK);
        assert_error(goes_on ? txn_start_commit(t, TXN_COMPLETED, &e) : txn_start_rollback(t, &e), TX_OK, "");
        assert_done(t);
        txn_free(t);
        assert_int_equal(kit_receipts(&kit, "again"), goes_on);
    }
}

/* PgBouncer reports a dead server as a violation of the protocol. */
TEST(test_a_connection_that_is_dead_at_the_begin_is_temporary)
{
    const struct tx_reply reply = {.kind = TX_REPLY_ERROR, .text = "server conn crashed?", .sqlstate = "08P01"};
    struct tx_request r;
    struct tx_cause cause;
    txn *t = start(0);

    assert_error(txn_enlist(t, banks[0], db->conn, TXN_IDLE, &e), TX_OK, "");
    while (txn_step(t, &r) == TX_WAIT)
        step_serve(t, &r);
    assert_int_equal(txn_reply(t, r.id, &reply, &e), TX_OK);
    assert_error(step_run(t, &e), TX_EIO, "crashed");
    txn_cause(t, &cause, sizeof cause);
    assert_true(cause.is_temporary);
    txn_free(t);
}

TEST(test_a_driver_without_the_pid_can_set_the_isolation_level)
{
    step_close(db);
    step_open_pg(db, kit_connect(&kit, 0), 0, false);
    for (int i = 0; i < 2; i++)
        run(0, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
}

/* The lock guards the remote write, so it must last until the decision. A lone reader's commit would release
 * it. */
TEST(test_a_reader_beside_a_remote_branch_is_not_lone)
{
    txn *t;

    read_until_expected();
    t = begin_with(0);
    assert_int_equal(work("SELECT pg_advisory_xact_lock(1)"), TX_REPLY_OK);
    assert_error(txn_exec(t, banks[1], "UPDATE accounts SET balance = balance", 0, NULL, NULL, &e), TX_OK, "");
    assert_error(end(t, false), TX_OK, "");
    assert_non_null(strstr(sent, "PREPARE TRANSACTION"));
}

/* A reader beside a writer */

static txn *begin_beside_writer(unsigned flags, const char *sql)
{
    txn *t = begin_with(flags);
    struct step_reply result;

    assert_int_equal(work(sql), TX_REPLY_OK);
    assert_error(txn_enlist(t, banks[1], conns[1].conn, 0, &e), TX_OK, "");
    assert_done(t);
    step_work(&conns[1], "UPDATE accounts SET balance = balance WHERE id = 1", &result);
    tx_conn_note_write(conns[1].conn);
    return t;
}

/* Reads until the question's text is no longer sent. */
static void prepare_question(unsigned flags)
{
    for (int i = 0; i == 0 || strstr(sent, "pg_lock_status") != NULL; i++) {
        assert_in_range(i, 0, 9);
        assert_error(end(begin_beside_writer(flags, "SELECT count(*) FROM accounts"), false), TX_OK, "");
        assert_null(strstr(sent, "PREPARE TRANSACTION"));
    }
}

TEST(test_the_prepared_question_finds_locks_and_writes)
{
    static const char *const holds[] = {
        "SELECT pg_advisory_xact_lock(1)", "SELECT FROM accounts WHERE id = 1 FOR SHARE",
        "DO 'BEGIN LOCK receipts; END'",
        "WITH w AS (UPDATE accounts SET balance = balance WHERE id = 1) SELECT 1"};

    for (int i = 0; i < 2 * 4; i++) {
        unsigned flags = i % 2 == 0 ? 0 : TXN_ANNOUNCED;

        prepare_question(flags);
        assert_error(end(begin_beside_writer(flags, holds[i / 2]), false), TX_OK, "");
        assert_non_null(strstr(sent, "PREPARE TRANSACTION"));
        assert_int_equal(only_locked, i / 2 < 3);
    }
}

TEST(test_a_deallocated_question_loses_no_lock)
{
    prepare_question(0);
    assert_error(end(begin_beside_writer(0, "DO 'BEGIN LOCK receipts; DEALLOCATE ALL; END'"), false), TX_OK,
                 "");
    assert_non_null(strstr(sent, "PREPARE TRANSACTION"));
}

TEST(test_the_prepared_question_notices_another_transaction)
{
    txn *t;

    prepare_question(0);
    t = begin_beside_writer(0, "SELECT 1");
    kit_exec(db->pg, "ROLLBACK; BEGIN");
    assert_int_not_equal(end(t, false), TX_OK);
    assert_null(strstr(sent, "; COMMIT"));
}

TEST(test_a_stray_write_into_a_held_reader_is_not_lost)
{
    struct tx_request r;
    txn *t;

    prepare_question(0);
    t = begin_beside_writer(0, "SELECT 1");
    assert_error(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK, "");
    while (txn_step(t, &r) == TX_WAIT || r.user != db)
        step_serve(t, &r);
    step_serve(t, &r);
    kit_exec(db->pg, "INSERT INTO receipts VALUES ('stray')");
    assert_error(step_run(t, &e), TX_OK, "");
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "stray"), 1);
    world_sql(kit.bank[0], "DELETE FROM receipts WHERE name = 'stray'");
}
