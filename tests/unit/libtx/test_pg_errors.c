/*
 * test_pg_errors: how PostgreSQL's replies change a branch's state, and their error messages. Needs no server.
 */
#include <stdio.h>
#include <string.h>

#include "libtx/postgresql/libpq/query.h"
#include "tests/lib/test.h"

static struct pg_response tag(const char *text)
{
    struct pg_response r = {.lost = false};

    snprintf(r.tag, sizeof r.tag, "%s", text);
    return r;
}

static struct pg_response failure(const char *sqlstate, const char *text)
{
    struct pg_response r = {.lost = false};

    snprintf(r.sqlstate, sizeof r.sqlstate, "%s", sqlstate);
    snprintf(r.text, sizeof r.text, "%s", text);
    return r;
}

static enum branch_answer judge(enum branch_op op, struct pg_response r)
{
    return pg_judge(op, &r);
}

TEST(votes_yes_on_the_exact_tag_alone)
{
    assert_int_equal(judge(OP_PREPARE, tag("PREPARE TRANSACTION")), ANSWER_YES);
    assert_int_equal(judge(OP_PREPARE, tag("ROLLBACK")), ANSWER_NO);
    assert_int_equal(judge(OP_PREPARE, tag("PREPARE")), ANSWER_NO);
    assert_int_equal(judge(OP_PREPARE, tag("SELECT 1")), ANSWER_NO);
    assert_int_equal(judge(OP_PREPARE, tag("")), ANSWER_NO);
    assert_int_equal(judge(OP_COMMIT, tag("COMMIT")), ANSWER_YES);
    assert_int_equal(judge(OP_COMMIT, tag("ROLLBACK")), ANSWER_NO);
    assert_int_equal(judge(OP_COMMIT, tag("COMMIT PREPARED")), ANSWER_NO);
    assert_int_equal(judge(OP_COMMIT_READ_ONLY, tag("ROLLBACK")), ANSWER_NO);
}

/* A command tag counts even if the connection breaks afterwards. Without a tag the outcome is unknown. */
TEST(loses_no_answer_that_came)
{
    static const enum branch_op ops[] = {OP_PREPARE, OP_COMMIT, OP_COMMIT_PREPARED, OP_ROLLBACK_PREPARED,
                                         OP_ASK};
    struct pg_response r = tag("PREPARE TRANSACTION");

    r.lost = true;
    assert_int_equal(pg_judge(OP_PREPARE, &r), ANSWER_YES);
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        r = failure("57P01", "terminating connection due to administrator command");
        r.lost = true;
        assert_int_equal(pg_judge(ops[i], &r), ANSWER_LOST);
    }
}

TEST(distinguishes_writers_from_readers)
{
    struct pg_response r = tag("SELECT 1");

    r.rows = true;
    assert_int_equal(pg_judge(OP_ASK, &r), ANSWER_READ_ONLY);
    strcpy(r.column[0], "4711");
    assert_int_equal(pg_judge(OP_ASK, &r), ANSWER_YES);
    assert_int_equal(judge(OP_ASK, failure("25P02", "current transaction is aborted")), ANSWER_NO);
}

/*
 * If the server stopped waiting for its standby, a failover may lose the prepare or commit, so it doesn't
 * count.
 */
TEST(waits_for_a_synchronous_standby)
{
    static const struct {
        enum branch_op op;
        const char *tag;
        enum branch_answer answer;
    } rows[] = {
        {OP_PREPARE, "PREPARE TRANSACTION", ANSWER_LOST},        {OP_COMMIT, "COMMIT", ANSWER_LOST},
        {OP_COMMIT_PREPARED, "COMMIT PREPARED", ANSWER_LOST},    {OP_COMMIT_READ_ONLY, "COMMIT", ANSWER_YES},
        {OP_ROLLBACK_PREPARED, "ROLLBACK PREPARED", ANSWER_YES}, /* abort is presumed anyway */
    };
    struct tx_error e;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct pg_response r = tag(rows[i].tag);

        r.early = true;
        assert_int_equal(pg_judge(rows[i].op, &r), rows[i].answer);
        pg_explain(&e, "bank_a", rows[i].op, &r);
        assert_non_null(strstr(e.msg, "synchronous standby"));
    }
}

TEST(finishes_prepared_branches)
{
    assert_int_equal(judge(OP_COMMIT_PREPARED, tag("COMMIT PREPARED")), ANSWER_YES);
    assert_int_equal(judge(OP_ROLLBACK_PREPARED, tag("ROLLBACK PREPARED")), ANSWER_YES);
    assert_int_equal(judge(OP_COMMIT_PREPARED, failure("55000", "is busy")), ANSWER_BUSY);
    assert_int_equal(judge(OP_ROLLBACK_PREPARED, failure("55000", "is busy")), ANSWER_BUSY);
    /* A missing branch was committed or rolled back by someone else. The client must not guess which. */
    assert_int_equal(judge(OP_COMMIT_PREPARED, failure("42704", "does not exist")), ANSWER_NO);
    assert_int_equal(judge(OP_ROLLBACK_PREPARED, failure("42704", "does not exist")), ANSWER_NO);
    assert_int_equal(judge(OP_COMMIT_PREPARED, failure("42501", "permission denied")), ANSWER_NO);
    /* At PREPARE, 55000 means that the server is not configured for it, so a retry would not help. */
    assert_int_equal(judge(OP_PREPARE, failure("55000", "prepared transactions are disabled")), ANSWER_NO);
}

TEST(names_a_remedy)
{
    assert_non_null(strstr(pg_remedy(OP_PREPARE, "55000"), "max_prepared_transactions"));
    assert_non_null(strstr(pg_remedy(OP_PREPARE, "53200"), "max_prepared_transactions"));
    assert_non_null(strstr(pg_remedy(OP_PREPARE, "0A000"), "temporary"));
    assert_non_null(strstr(pg_remedy(OP_PREPARE, "40001"), "retry"));
    assert_non_null(strstr(pg_remedy(OP_COMMIT, "40P01"), "retry"));
    assert_non_null(strstr(pg_remedy(OP_COMMIT, "23503"), "constraint"));
    assert_null(strstr(pg_remedy(OP_COMMIT, "53200"), "max_prepared_transactions"));
    assert_null(pg_remedy(OP_COMMIT, "55000"));
    assert_null(pg_remedy(OP_PREPARE, "22012"));
}

TEST(sends_writers_to_the_foreign_server)
{
    struct pg_response r =
        failure("0A000", "cannot PREPARE a transaction that has operated on postgres_fdw foreign tables");
    struct tx_error e;

    pg_explain(&e, "bank_a", OP_PREPARE, &r);
    assert_non_null(strstr(e.msg, "the foreign table's own server"));
}

TEST(explains_cause_and_remedy)
{
    struct pg_response r = failure("40001", "could not serialize access due to concurrent update");
    struct tx_error e;

    pg_explain(&e, "bank_a", OP_PREPARE, &r);
    assert_int_equal(e.code, TX_EROLLBACK);
    assert_string_equal(e.msg,
                        "bank_a: prepare: 40001 could not serialize access due to concurrent update; retry "
                        "the transaction");
    r = failure("22012", "division by zero");
    pg_explain(&e, "bank_a", OP_COMMIT, &r);
    assert_string_equal(e.msg, "bank_a: commit: 22012 division by zero");
    r = tag("ROLLBACK");
    pg_explain(&e, "bank_a", OP_PREPARE, &r);
    assert_non_null(strstr(e.msg, "rolled back"));
    r = tag("");
    r.lost = true;
    pg_explain(&e, "bank_a", OP_PREPARE, &r);
    assert_string_equal(e.msg, "bank_a: prepare: connection lost");
}

/* An unknown outcome must become neither success nor failure. */
TEST(keeps_the_unknown_unknown)
{
    assert_int_equal(branch_next(OP_PREPARE, ANSWER_LOST), BRANCH_UNKNOWN);
    assert_int_equal(branch_next(OP_COMMIT, ANSWER_LOST), BRANCH_IN_DOUBT);
    assert_int_equal(branch_next(OP_STATUS, ANSWER_LOST), BRANCH_IN_DOUBT);
    assert_int_equal(branch_next(OP_COMMIT_PREPARED, ANSWER_LOST), BRANCH_LEFT);
    assert_int_equal(branch_next(OP_ROLLBACK_PREPARED, ANSWER_LOST), BRANCH_LEFT);
    assert_int_equal(branch_next(OP_COMMIT_PREPARED, ANSWER_NO), BRANCH_LEFT);
    assert_int_equal(branch_next(OP_COMMIT_PREPARED, ANSWER_BUSY), BRANCH_PREPARED);
}

TEST(moves_on_known_answers)
{
    assert_int_equal(branch_next(OP_ASK, ANSWER_YES), BRANCH_WRITER);
    assert_int_equal(branch_next(OP_ASK, ANSWER_READ_ONLY), BRANCH_ACTIVE);
    assert_int_equal(branch_next(OP_ASK, ANSWER_LOST), BRANCH_ROLLED_BACK);
    assert_int_equal(branch_next(OP_COMMIT_READ_ONLY, ANSWER_YES), BRANCH_READ_ONLY);
    assert_int_equal(branch_next(OP_PREPARE, ANSWER_YES), BRANCH_PREPARED);
    assert_int_equal(branch_next(OP_PREPARE, ANSWER_NO), BRANCH_REFUSED);
    assert_int_equal(branch_next(OP_COMMIT, ANSWER_YES), BRANCH_COMMITTED);
    assert_int_equal(branch_next(OP_COMMIT, ANSWER_NO), BRANCH_REFUSED);
    assert_int_equal(branch_next(OP_STATUS, ANSWER_YES), BRANCH_COMMITTED);
    assert_int_equal(branch_next(OP_STATUS, ANSWER_NO), BRANCH_REFUSED);
    assert_int_equal(branch_next(OP_ROLLBACK, ANSWER_LOST), BRANCH_ROLLED_BACK);
    assert_int_equal(branch_next(OP_COMMIT_PREPARED, ANSWER_YES), BRANCH_COMMITTED);
    assert_int_equal(branch_next(OP_ROLLBACK_PREPARED, ANSWER_YES), BRANCH_ROLLED_BACK);
}
