/* test_pg_txn_state: what a connection's results say about the transaction that was enlisted: track.c,
 * without a server. What servers really answer is in tests/e2e/commit/errors/test_connection_reuse.c.
 */
#include <string.h>

#include "libtx/postgresql/track.h"
#include "tests/lib/test.h"

/* Tracks these results. Each is a command tag, or "!" and the SQLSTATE of an error. */
static struct pg_track after(const char *const *results, bool in_block)
{
    struct pg_track t = {.savepoint = true};

    pg_track_begin(&t, in_block);
    for (; *results != NULL; results++) {
        if (**results == '!')
            pg_track_error(&t, *results + 1, "why");
        else
            pg_track_command(&t, *results);
    }
    return t;
}

#define AFTER(...) after((const char *const[]){__VA_ARGS__, NULL}, false)
#define IN_BLOCK_AFTER(...) after((const char *const[]){__VA_ARGS__, NULL}, true)

static void assert_fate(struct pg_track t, enum pg_block status, enum pg_fate want)
{
    assert_int_equal(pg_track_fate(&t, status), want);
}

TEST(holds_what_was_not_ended)
{
    assert_fate(AFTER("BEGIN", "UPDATE 1", "", "SAVEPOINT", "RELEASE"), BLOCK_OPEN, PG_HELD);
    assert_fate(AFTER("!22012"), BLOCK_FAILED, PG_HELD);
    assert_fate(AFTER("!22012", "ROLLBACK"), BLOCK_NONE, PG_ROLLED_BACK);
}

TEST(knows_a_rollback_from_one_to_a_savepoint)
{
    assert_fate(AFTER("ROLLBACK", "BEGIN"), BLOCK_OPEN, PG_ROLLED_BACK);
    assert_fate(AFTER("SAVEPOINT", "ROLLBACK"), BLOCK_NONE, PG_ROLLED_BACK);
    assert_fate(AFTER("SAVEPOINT", "ROLLBACK"), BLOCK_OPEN, PG_DOUBTFUL);
    assert_fate(IN_BLOCK_AFTER("ROLLBACK"), BLOCK_OPEN, PG_DOUBTFUL);
    /* A failed transaction accepts no query that could settle the doubt. */
    assert_fate(AFTER("SAVEPOINT", "ROLLBACK", "!22012"), BLOCK_FAILED, PG_HELD);
    assert_fate(AFTER("SAVEPOINT", "ROLLBACK", "BEGIN", "!22012"), BLOCK_FAILED, PG_ROLLED_BACK);
}

TEST(trusts_the_marker_unless_it_can_be_gone)
{
    struct pg_track plain = AFTER("SAVEPOINT", "ROLLBACK"), reset = AFTER("SAVEPOINT", "RESET", "ROLLBACK"),
                    both = AFTER("SAVEPOINT", "RESET", "ROLLBACK", "BEGIN"), block = IN_BLOCK_AFTER("ROLLBACK");

    assert_int_equal(pg_track_marked(&plain, true), PG_HELD);
    assert_int_equal(pg_track_marked(&plain, false), PG_ROLLED_BACK);
    assert_int_equal(pg_track_marked(&reset, false), PG_HELD);
    assert_int_equal(pg_track_marked(&block, false), PG_HELD);
    assert_int_equal(pg_track_marked(&both, true), PG_HELD);
    assert_int_equal(pg_track_marked(&both, false), PG_DOUBTFUL);
}

/* The first end of the transaction counts, whatever follows. */
TEST(remembers_how_it_ended)
{
    assert_fate(AFTER("COMMIT"), BLOCK_NONE, PG_COMMITTED);
    assert_fate(AFTER("COMMIT", "BEGIN", "ROLLBACK", "BEGIN"), BLOCK_OPEN, PG_COMMITTED);
    assert_fate(AFTER("ROLLBACK", "BEGIN", "COMMIT"), BLOCK_NONE, PG_ROLLED_BACK);
    assert_fate(AFTER("PREPARE TRANSACTION"), BLOCK_NONE, PG_UNKNOWN);
    assert_fate(AFTER("SAVEPOINT", "ROLLBACK", "COMMIT"), BLOCK_NONE, PG_UNKNOWN);
    assert_fate(AFTER("UPDATE 1"), BLOCK_NONE, PG_UNKNOWN); /* its end was not seen */
}

TEST(knows_a_commit_that_failed)
{
    assert_fate(AFTER("!23505"), BLOCK_NONE, PG_ROLLED_BACK);
    assert_fate(AFTER("!23505", "BEGIN", "INSERT 0 1"), BLOCK_OPEN, PG_ROLLED_BACK);
    assert_fate(AFTER("!23505", "BEGIN", "COMMIT"), BLOCK_NONE, PG_ROLLED_BACK);
}

TEST(knows_a_lost_session)
{
    struct pg_track held = AFTER("UPDATE 1"), committed = AFTER("COMMIT");

    pg_track_lost(&held);
    pg_track_lost(&committed);
    assert_fate(held, BLOCK_OPEN, PG_ROLLED_BACK);
    assert_fate(committed, BLOCK_OPEN, PG_COMMITTED);
}

TEST(knows_writers)
{
    static const char *const wrote[] = {"INSERT 0 1", "UPDATE 20", "DELETE 3", "MERGE 10"};
    static const char *const read[] = {"INSERT 0 0", "UPDATE 0", "SELECT 5", "UPDATE", "SET", "COPY 5"};

    for (size_t i = 0; i < sizeof wrote / sizeof *wrote; i++)
        assert_true(AFTER(wrote[i], "SELECT 1").wrote);
    for (size_t i = 0; i < sizeof read / sizeof *read; i++)
        assert_false(AFTER(read[i]).wrote);
}

TEST(keeps_the_first_error)
{
    struct pg_track t = AFTER("!22012", "!25P02");

    assert_string_equal(t.sqlstate, "22012");
    assert_string_equal(t.text, "why");
}

/* Commands between BEGIN and enlisting count. Commands before BEGIN do not. */
TEST(remembers_a_transaction_from_its_beginning)
{
    static const struct {
        const char *tags[4];
        bool marker, wrote;
    } rows[] = {
        {{"COMMIT", "BEGIN", "UPDATE 1"}, false, true},
        {{"COMMIT", "UPDATE 1", "BEGIN"}, false, false},
        {{"COMMIT", "BEGIN", "UPDATE 1", "BEGIN"}, false, true},
        {{"SAVEPOINT", "COMMIT", "BEGIN"}, true, false},
        {{"SELECT 1"}, true, false}, /* begun before the connection was watched */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct pg_track t = {.savepoint = true};

        for (size_t k = 0; k < 4 && rows[i].tags[k] != NULL; k++)
            pg_track_command(&t, rows[i].tags[k]);
        assert_int_equal(pg_track_needs_marker(&t), rows[i].marker);
        pg_track_begin(&t, true);
        assert_int_equal(t.wrote, rows[i].wrote);
        pg_track_command(&t, "ROLLBACK");
        assert_fate(t, BLOCK_OPEN, i < 4 ? PG_ROLLED_BACK : PG_DOUBTFUL);
    }
}

/* A failed COMMIT or PREPARE TRANSACTION ends the transaction, so its writes no longer count. */
TEST(forgets_a_transaction_that_failed_to_commit)
{
    struct pg_track t = AFTER("SAVEPOINT", "UPDATE 1", "NOTIFY", "!23505", "BEGIN");

    pg_track_begin(&t, true);
    assert_false(t.wrote || t.notified || t.savepoint);
}

/* A transaction without a marker that set a savepoint after it was enlisted. */
TEST(does_without_a_marker)
{
    struct pg_track t = {.savepoint = false};

    pg_track_begin(&t, true);
    pg_track_command(&t, "SAVEPOINT");
    pg_track_command(&t, "ROLLBACK");
    assert_fate(t, BLOCK_OPEN, PG_DOUBTFUL);
    assert_int_equal(pg_track_marked(&t, false), PG_HELD);
    pg_track_command(&t, "BEGIN");
    assert_int_equal(pg_track_marked(&t, false), PG_DOUBTFUL);
}
