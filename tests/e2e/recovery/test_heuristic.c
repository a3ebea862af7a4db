/* test_heuristic: somebody finishes one prepared branch by hand before the other votes no. ROLLBACK PREPARED
 * then fails with "not found", just as if an agent had already rolled the branch back. */
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "libtx/txn/commit/commit.h"
#include "tests/lib/kits/client_kit.h"
#include "tests/lib/mocks/stopped_clock.h"

enum { VOTE_S = 2 };

struct hand {
    const char *verb; /* COMMIT or ROLLBACK */
    PGconn *conn;
    bool done;
};

/* Tries to finish the only prepared branch of bank_a, and returns whether that worked. */
static bool finish_by_hand(const struct hand *hand)
{
    PGresult *r = PQexec(hand->conn, "SELECT gid FROM pg_prepared_xacts WHERE database = current_database()");
    bool done = PQntuples(r) == 1;
    char sql[256];

    snprintf(sql, sizeof sql, "%s PREPARED '%s'", hand->verb, done ? PQgetvalue(r, 0, 0) : "");
    PQclear(r);
    if (!done)
        return false;
    r = PQexec(hand->conn, sql);
    done = PQresultStatus(r) == PGRES_COMMAND_OK;
    PQclear(r);
    return done;
}

static void *run_hand(void *arg)
{
    struct hand *hand = arg;

    for (uint64_t end = world_now_ms() + KIT_SETTLE_MS; !hand->done && world_now_ms() < end; usleep(10000))
        hand->done = finish_by_hand(hand);
    return NULL;
}

/* Makes the connection's PREPARE fail after VOTE_S seconds. */
static void refuse_late(PGconn *c)
{
    char sql[256];

    snprintf(sql, sizeof sql,
             "CREATE FUNCTION refuse_late() RETURNS trigger LANGUAGE plpgsql AS "
             "'BEGIN PERFORM pg_sleep(%d); RAISE EXCEPTION ''no''; END'",
             VOTE_S);
    kit_exec(c, sql);
    kit_exec(c, "CREATE TABLE refused (x int)");
    kit_exec(c, "CREATE CONSTRAINT TRIGGER late AFTER INSERT ON refused DEFERRABLE INITIALLY DEFERRED "
                "FOR EACH ROW EXECUTE FUNCTION refuse_late()");
    kit_exec(c, "INSERT INTO refused VALUES (1)");
}

/* Calls txn_commit() while a thread finishes bank_a's branch with `verb`, and returns the result. */
static int commit_against(const char *verb, txn *t)
{
    struct hand hand = {verb, kit_connect(&kit, 0), false};
    struct tx_error e;
    pthread_t thread;
    int rc;

    kit_enlist(t, "bank_a", conn[0]);
    kit_enlist(t, "bank_b", conn[1]);
    kit_move(conn[0], txn_id(t), -1);
    refuse_late(conn[1]);
    assert_int_equal(pthread_create(&thread, NULL, run_hand, &hand), 0);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    pthread_join(thread, NULL);
    PQfinish(hand.conn);
    assert_true(hand.done);
    return rc;
}

KIT();
SUITE(.set_up = set_up_connections, .tear_down = tear_down_connections);

/* Only half of the transfer commits. The application gets an error, and txadmin lists the transaction until an
 * operator forgets it. */
TEST(test_committed_by_hand)
{
    txn *t = kit_begin(client);

    assert_int_equal(commit_against("COMMIT", t), TX_EHEURISTIC);
    assert_int_equal(kit_receipts(&kit, txn_id(t)), 1);
    kit_assert_admin(&kit, WORLD_ARGS("show", txn_id(t)), 0, "heuristic commit");
    assert_true(world_process_logged(kit.agent[0], "event=heuristic"));
    kit_assert_admin(&kit, WORLD_ARGS("transactions"), 0, txn_id(t));
    kit_move(conn[1], txn_id(t), 1);
    kit_assert_admin(&kit, WORLD_ARGS("forget", txn_id(t), "--yes"), 0, "");
    txn_free(t);
    kit_assert_sound(&kit);
}

static bool was_confirmed;

/* Stops the clock during the hand-over, so that only an answer can end it. */
static void note_phase(enum commit_phase phase)
{
    if (phase == PHASE_HAND_OVER) {
        stopped_clock_begin(KIT_SETTLE_MS);
    } else if (phase == PHASE_OVER) {
        was_confirmed = stopped_clock_stands();
        stopped_clock_end(NULL);
    }
}

/* This looks as if an agent had been faster, so nothing is wrong. The agent must confirm that. A timeout would
 * give the application the same result. */
TEST(test_rolled_back_by_hand)
{
    txn *t = kit_begin(client);

    commit_observe(note_phase);
    assert_int_equal(commit_against("ROLLBACK", t), TX_EROLLBACK);
    assert_true(was_confirmed);
    txn_free(t);
    kit_assert_sound(&kit);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}
