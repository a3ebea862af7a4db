/* test_pg_side_effects: a vote leaves no notification and no setting behind if the transaction rolls back. */
#include <string.h>

#include "libtx/libtx_call.h"
#include "tests/lib/kits/client_kit.h"
#include "tests/lib/kits/step_kit.h"

#define NO_VOTE "INSERT INTO checked VALUES (1), (1)" /* violates a deferred constraint */
#define CONFLICT "INSERT INTO conflicts VALUES (1)"   /* its vote fails with a temporary error */
#define WRITE "UPDATE accounts SET balance = balance WHERE id = 1"

static const char *const notifiers[] = {"SELECT pg_notify('news', 'x')", "NOTIFY news", "SELECT tell()"};
enum { NOTIFIERS = sizeof notifiers / sizeof *notifiers, VISIBLE_NOTIFIERS = 2 };

static struct tx_cause cause; /* of commit_in_steps() */
static PGconn *listener;
static struct step_conn stepped[2];

FIXTURE(set_up)
{
    set_up_connections(state);
    listener = kit_connect(&kit, 0);
    kit_exec(listener, "CREATE OR REPLACE FUNCTION tell() RETURNS void LANGUAGE sql AS 'NOTIFY news'");
    kit_exec(listener, "LISTEN news");
    for (int i = 0; i < 2; i++)
        step_open_pg(&stepped[i], kit_connect(&kit, i), TX_SCRIPT_VALUE | TX_TAGS, true);
}

FIXTURE(tear_down)
{
    for (int i = 0; i < 2; i++)
        step_close(&stepped[i]);
    PQfinish(listener);
    tear_down_connections(state);
}

FIXTURE(create_conflicts)
{
    world_sql(kit.bank[1], "CREATE TABLE conflicts (n int); GRANT ALL ON conflicts TO PUBLIC;"
                           "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql"
                           " AS 'BEGIN RAISE serialization_failure; END';"
                           "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON conflicts INITIALLY DEFERRED"
                           " FOR EACH ROW EXECUTE FUNCTION fail()");
}

KIT();
SUITE(.open = create_conflicts, .set_up = set_up, .tear_down = tear_down);

/* The listener's own notification arrives after all earlier ones. */
static int count_notifications(void)
{
    PGnotify *n;
    int count = -1;

    kit_exec(listener, "NOTIFY news, 'last'");
    for (; (n = PQnotifies(listener)) != NULL; count++)
        PQfreemem(n);
    return count;
}

static void work_in_steps(txn *t, int bank, const char *sql)
{
    struct step_reply r;

    assert_int_equal(txn_enlist(t, bank == 0 ? "bank_a" : "bank_b", stepped[bank].conn, 0, NULL), TX_OK);
    assert_int_equal(step_run(t, NULL), TX_OK);
    step_work(&stepped[bank], sql, &r);
    assert_int_equal(r.reply.kind, TX_REPLY_OK);
}

static int commit_in_steps(const char *first, const char *second, struct tx_error *e)
{
    txn *t = kit_begin(client);
    int rc;

    work_in_steps(t, 0, first);
    work_in_steps(t, 1, second);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, NULL), TX_OK);
    rc = step_run(t, e);
    txn_cause(t, &cause, sizeof cause);
    txn_free(t);
    return rc;
}

static int commit_with_libpq(const char *first, const char *second, struct tx_error *e)
{
    txn *t = kit_begin(client);
    int rc;

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_exec(conn[0], first);
    kit_exec(conn[1], second);
    rc = txn_commit(t, TXN_COMPLETED, e);
    txn_free(t);
    return rc;
}

TEST(test_a_reader_notifies_only_after_a_commit)
{
    for (int i = 0; i < 2 * NOTIFIERS; i++) {
        int (*commit)(const char *, const char *, struct tx_error *) =
            i % 2 == 0 ? commit_with_libpq : commit_in_steps;

        assert_int_equal(commit(notifiers[i / 2], NO_VOTE, NULL), TX_EROLLBACK);
        assert_int_equal(count_notifications(), 0);
        assert_int_equal(commit(notifiers[i / 2], WRITE, NULL), TX_OK);
        assert_int_equal(count_notifications(), 1);
    }
    kit_assert_usable(conn[0]);
    kit_assert_usable(stepped[0].pg);
}

TEST(test_a_remote_branch_that_notifies_is_refused_beside_a_writer)
{
    for (int i = 0; i < VISIBLE_NOTIFIERS; i++) {
        txn *t = kit_begin(client);
        struct tx_error e;

        assert_int_equal(txn_exec(t, "bank_a", notifiers[i], 0, NULL, NULL, NULL), TX_OK);
        assert_int_equal(txn_exec(t, "bank_b", WRITE, 0, NULL, NULL, NULL), TX_OK);
        assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "notify after the commit"));
        txn_free(t);
        assert_int_equal(count_notifications(), 0);

        t = kit_begin(client);
        assert_int_equal(txn_exec(t, "bank_a", notifiers[i], 0, NULL, NULL, NULL), TX_OK);
        kit_commit(t, TXN_COMPLETED);
        assert_int_equal(count_notifications(), 1);
    }
}

static int vote(txn *joined, bool in_steps, const char *sql, struct tx_error *e)
{
    if (!in_steps) {
        kit_enlist(joined, "bank_a", conn[0]);
        kit_exec(conn[0], sql);
        return txn_vote(joined, e);
    }
    work_in_steps(joined, 0, sql);
    assert_int_equal(txn_start_vote(joined, NULL), TX_OK);
    return step_run(joined, e);
}

TEST(test_a_service_that_notifies_votes_no)
{
    for (int i = 0; i < 2 * VISIBLE_NOTIFIERS; i++) {
        txn *t = kit_begin(client), *joined;
        struct tx_error e;
        tx_call *call;

        assert_int_equal(txn_call(t, "stock", &call, NULL), TX_OK);
        assert_int_equal(txn_join(client, tx_call_context(call), NULL, &joined, NULL), TX_OK);
        assert_int_equal(vote(joined, i % 2 == 1, notifiers[i / 2], &e), TX_EROLLBACK);
        assert_non_null(strstr(e.msg, "notify after the commit"));
        txn_free(joined);
        txn_free(t);
        assert_int_equal(count_notifications(), 0);
    }
}

TEST(test_a_setting_does_not_outlive_a_rollback_after_the_prepare)
{
    static const char *const lasting[] = {"SET app.tenant = 'b'; " WRITE, WRITE "; RESET work_mem",
                                          "SELECT set_config('app.tenant', 'b', false); " WRITE};
    struct tx_error e;

    for (size_t i = 0; i < sizeof lasting / sizeof *lasting; i++) {
        assert_int_equal(commit_in_steps(lasting[i], WRITE, NULL), TX_OK);
        assert_non_null(stepped[0].pg);
        assert_int_equal(commit_in_steps(lasting[i], CONFLICT, &e), TX_EROLLBACK);
        assert_false(cause.is_temporary);
        assert_non_null(strstr(e.msg, "closed the connection to bank_a to undo its SET"));
        assert_null(stepped[0].pg);
        assert_non_null(stepped[1].pg);
        step_close(&stepped[0]);
        step_open_pg(&stepped[0], kit_connect(&kit, 0), TX_SCRIPT_VALUE | TX_TAGS, true);
    }
    kit_assert_sound(&kit);
}

TEST(test_a_connection_stays_if_no_setting_can_outlive_the_rollback)
{
    assert_int_equal(commit_in_steps("SET LOCAL app.tenant = 'b'; " WRITE, CONFLICT, NULL), TX_EROLLBACK);
    assert_true(cause.is_temporary);
    assert_int_equal(commit_in_steps("SET app.tenant = 'b'; " NO_VOTE, WRITE, NULL), TX_EROLLBACK);
    assert_int_equal(commit_in_steps("SET app.tenant = 'b'", NO_VOTE, NULL), TX_EROLLBACK); /* a reader */
    assert_non_null(stepped[0].pg);
    kit_exec(stepped[0].pg, "DO $$BEGIN ASSERT coalesce(current_setting('app.tenant', true), '') = ''; END$$");
}
