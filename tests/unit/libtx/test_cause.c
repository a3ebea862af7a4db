/* test_cause: which errors a retry can get past, and how the texts of agents and coordinators are read. */
#include <stdio.h>

#include "libtx/txn/core/cause.h"
#include "tests/lib/test.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

/* `expected` is "resource,sqlstate,number,is_temporary". */
static void assert_cause(struct tx_cause cause, const char *expected)
{
    char text[128];

    snprintf(text, sizeof text, "%s,%s,%u,%d", cause.resource, cause.sqlstate, cause.number,
             cause.is_temporary);
    assert_string_equal(text, expected);
}

TEST(test_sqlstates)
{
    static const char *const temporary[] = {"40001", "40P01", "55P03", "08006", "57P01", "57P03", "53300"};
    static const char *const lasting[] = {"23505", "42601", "42501",  "25P02", "57014",
                                          "55000", "0A000", "57P04",  "08007", "40003",
                                          "40002", "40",    "400011", "",      NULL};

    for (size_t i = 0; i < COUNT(temporary); i++)
        assert_int_equal(tx_is_temporary(temporary[i], 0), 1);
    for (size_t i = 0; i < COUNT(lasting); i++)
        assert_int_equal(tx_is_temporary(lasting[i], 0), 0);
}

TEST(test_numbers)
{
    static const unsigned temporary[] = {1213, 1205, 1020, 1614, 1053, 1927, 2006, 2013};
    static const unsigned lasting[] = {1062, 1064, 1142, 1045, 1317, 1969, 1290, 2014, 40001};

    for (size_t i = 0; i < COUNT(temporary); i++)
        assert_int_equal(tx_is_temporary(NULL, temporary[i]), 1);
    for (size_t i = 0; i < COUNT(lasting); i++)
        assert_int_equal(tx_is_temporary(NULL, lasting[i]), 0);
    assert_int_equal(tx_is_temporary("HY000", 1205), 1);
    assert_int_equal(tx_is_temporary("40001", 1644), 0);
}

TEST(test_codes)
{
    for (int code = TX_OK; code >= TX_ELOCKLOST; code--)
        assert_int_equal(cause_of_code(code).is_temporary, code == TX_EBUSY || code == TX_ETIMEOUT ||
                                                               code == TX_EUNREACHABLE ||
                                                               code == TX_ENOTLEADER || code == TX_ESESSION ||
                                                               code == TX_EDEADLOCK || code == TX_ELOCKED);
}

TEST(test_texts_of_agents)
{
    assert_cause(cause_of_agent(TX_ESTATEMENT, "40P01: deadlock detected"), ",40P01,0,1");
    assert_cause(cause_of_agent(TX_ESTATEMENT, "1062: Duplicate entry '40001: x'"), ",,1062,0");
    assert_cause(cause_of_agent(TX_ESTATEMENT, "P0001: connection lost"), ",P0001,0,0");
    assert_cause(cause_of_agent(TX_ESTATEMENT, "connection lost"), ",,0,0");
    assert_cause(cause_of_agent(TX_ESTATEMENT, "ERROR: out of stock"), ",,0,0");
    assert_cause(cause_of_agent(TX_ESTATEMENT, "40001"), ",,0,0");
    assert_cause(cause_of_agent(TX_EROLLBACK, "connection lost"), ",,0,1");
    assert_cause(cause_of_agent(TX_EROLLBACK, "COPY is not possible through an agent"), ",,0,0");
    assert_cause(cause_of_agent(TX_EBUSY, NULL), ",,0,1");
    assert_cause(cause_for_mariadb(cause_blame(cause_of_agent(TX_ESTATEMENT, "40001: own"), "b")),
                 "b,,40001,0");
}

TEST(test_reasons_of_coordinators)
{
    assert_cause(cause_of_abort("branch 2 on a.b-c voted no: 23505: duplicate key"), "a.b-c,23505,0,0");
    assert_cause(cause_of_abort("branch 12 on a voted no: 40001: could not serialize"), "a,40001,0,1");
    assert_cause(cause_of_abort("branch 1 on a voted no: resource b did not vote"), "a,,0,0");
    assert_cause(cause_of_abort("branch 1 on a voted no: the agent was restarted, or rolled"), "a,,0,1");
    assert_cause(cause_of_abort("branch 1 on a was not prepared, and its agent at x did not vote"), "a,,0,1");
    assert_cause(cause_of_abort("resource a did not vote within 10 ms"), "a,,0,1");
    assert_cause(cause_of_abort("no running agent serves resource a"), "a,,0,1");
    assert_cause(cause_of_abort("no resource a: txadmin resource add a KIND SETTINGS"), "a,,0,0");
    assert_cause(cause_of_abort("resource a is of kind x, and takes no part in parallel commit"), ",,0,0");
    assert_cause(cause_of_abort("session expired"), ",,0,1");
    assert_cause(cause_of_abort("decided by the operator"), ",,0,0");
    assert_cause(cause_of_abort(""), ",,0,0");
}

TEST(test_results)
{
    for (int code = 1; code >= TX_ELOCKLOST - 1; code--) {
        assert_int_equal(tx_result_of(code) == TX_RESULT_COMMITTED, code == TX_OK || code == TX_ETIMEOUT);
        assert_int_equal(tx_result_of(code) == TX_RESULT_ROLLED_BACK,
                         code == TX_EROLLBACK || code == TX_EDEADLOCK);
    }
}

static struct tx_cause cause_in_version(uint8_t version, const struct wire_message *m)
{
    static struct wire_scratch scratch;
    struct wire_message back;
    struct tx_cause cause;
    struct buf b;

    buf_init(&b);
    assert_int_equal(wire_encode_in(version, m, &b), TX_OK);
    assert_int_equal(wire_decode(&back, b.data, b.len, &scratch, NULL), TX_OK);
    if (back.type == WIRE_DECIDED)
        cause = cause_of_decision(&back.decided);
    else if (back.type == WIRE_ERROR)
        cause = cause_of_missing_agent(&back.error.cause, back.error.text);
    else if (back.type == WIRE_ROWS)
        cause = cause_of_answer(back.rows.code, &back.rows.cause, back.rows.text);
    else
        cause = cause_of_answer(back.finished.code, &back.finished.cause, back.finished.text);
    buf_release(&b);
    return cause;
}

TEST(test_text_counts_only_in_older_messages)
{
    static const struct {
        struct wire_message message;
        const char *old, *new;
    } cases[] = {
        {{WIRE_ROWS,
          .rows = {.code = TX_EROLLBACK, .text = "connection lost", .cause = {WIRE_REASON_REFUSED, "", 0}}},
         ",,0,1",
         ",,0,0"},
        {{WIRE_ERROR, .error = {TX_ENOTFOUND, "no running agent", NULL, {WIRE_REASON_REFUSED, "", 0}}},
         ",,0,1",
         ",,0,0"},
        {{WIRE_ERROR, .error = {TX_ENOTFOUND, "why", NULL, {WIRE_REASON_UNAVAILABLE, "", 0}}},
         ",,0,0",
         ",,0,1"},
        {{WIRE_FINISHED, .finished = {TX_EROLLBACK, "why", NULL, {WIRE_REASON_UNAVAILABLE, "", 1290}}},
         ",,0,0",
         ",,1290,1"},
        {{WIRE_DECIDED, .decided = {.verdict = VERDICT_ABORT,
                                    .reason = "why",
                                    .cause = {WIRE_REASON_REFUSED, "40001", 0},
                                    .resource = "a"}},
         ",,0,0",
         "a,40001,0,1"},
        {{WIRE_DECIDED,
          .decided = {.verdict = VERDICT_ABORT, .reason = "branch 1 on a voted no: 1213: old agent"}},
         "a,,1213,1",
         "a,,1213,1"},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        assert_cause(cause_in_version(9, &cases[i].message), cases[i].old);
        assert_cause(cause_in_version(10, &cases[i].message), cases[i].new);
    }
}
