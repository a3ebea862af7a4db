/* Tests of a decision's text. The expected texts are stored bytes, which must not change. */
#include <string.h>

#include "coordinator/leader/txn/decision_notes.h"
#include "tests/lib/test.h"

static const struct branch_ref branches[] = {{.number = 1},
                                             {.number = 4096, .rank = 2, .service = "stock"},
                                             {.number = 4097, .rank = 1, .service = "stock"},
                                             {.number = 4112, .service = "billing"}};
static char text[TEXT_LIMIT + 1], service[NAME_LIMIT + 1];
static struct decision_notes parsed;

static void assert_stored(struct decision_notes notes, enum verdict decision, size_t n, const char *expected)
{
    assert_string_equal(decision_notes_format(&notes, decision, branches, n, text), expected);
    decision_notes_parse(text, &parsed);
    assert_string_equal(parsed.label, notes.label);
}

TEST(test_a_commit)
{
    assert_null(
        decision_notes_format(&(struct decision_notes){.reason = "unused"}, VERDICT_COMMIT, branches, 1, text));
    assert_stored((struct decision_notes){.label = "order 1"}, VERDICT_COMMIT, 1, "name: order 1");
    assert_null(parsed.reason);
    assert_stored((struct decision_notes){.label = "order 1"}, VERDICT_COMMIT, 4,
                  "name: order 1\nservices: 4096=stock 4112=billing\nranks: 0210");
    assert_memory_equal(parsed.ranks, "\0\2\1\0", 5);
    assert_true(decision_notes_find_service(&parsed, 4098, service));
    assert_string_equal(service, "stock");
    assert_null(parsed.reason);
}

TEST(test_an_abort)
{
    const struct decision_notes notes = {
        .cause = {.reason = 1, .sqlstate = "40001"}, .blamed = "bank_a", .reason = "not\n 8192=this"};

    assert_stored(notes, VERDICT_ABORT, 2, "services: 4096=stock\ncause: 1 0 40001 bank_a\nnot\n 8192=this");
    assert_string_equal(parsed.reason, notes.reason);
    assert_string_equal(parsed.blamed, "bank_a");
    assert_string_equal(parsed.cause.sqlstate, "40001");
    assert_false(decision_notes_find_service(&parsed, 8192, service));
    assert_false(parsed.is_safe_abort);
    assert_stored((struct decision_notes){.label = "a", .reason = REASON_SAFE_ABORT}, VERDICT_ABORT, 1,
                  "name: a\ndecided by the operator while nobody could have committed it");
    assert_true(parsed.is_safe_abort);
    assert_non_null(strstr(parsed.reason, "txadmin resolve"));
}

TEST(test_services_leave_room_for_the_reason)
{
    const size_t room = TEXT_LIMIT - strlen("name: a\n");
    char reason[TEXT_LIMIT + 1] = "";

    for (size_t n = 1; n <= TEXT_LIMIT; n++) {
        reason[n - 1] = 'x';
        decision_notes_parse(decision_notes_format(&(struct decision_notes){.label = "a", .reason = reason},
                                                   VERDICT_ABORT, branches, 4, text),
                             &parsed);
        assert_int_equal(strlen(parsed.reason), n < room ? n : room);
        assert_int_equal(decision_notes_find_service(&parsed, 4096, service),
                         n + strlen("services: 4096=stock\n") <= room);
    }
}

TEST(test_malformed_lines_count_as_absent)
{
    decision_notes_parse("nonce: 0123456789abcdef\ncause: 7 x\nwhy", &parsed);
    assert_string_equal(parsed.blamed, "");
    assert_string_equal(parsed.reason, "why");
    memset(stpcpy(text, "ranks: "), '2', 200);
    decision_notes_parse(text, &parsed);
    assert_int_equal(parsed.ranks[BRANCH_LIMIT - 1], 2);
    assert_int_equal(parsed.cause.reason, WIRE_REASON_UNSTATED);
}
