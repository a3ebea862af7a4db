/* test_question: the JSON of each question and answer is pinned, and the reader gets back what the writer was
 * given. */
#include <stdlib.h>

#include "libtx/shared/protocol/question.h"
#include "libtx/shared/util/json.h"
#include "tests/lib/test.h"

#define ID             \
    {                  \
        0xa, 2, 3, 0xb \
    }
#define ID_TEXT "\"000000000000000a-2-3-000000000000000b\""

#define ASKED_BRANCH                                                                                          \
    "{\"gid\":\"assent-000000000000000a-2-3-000000000000000b-7\",\"proof\":\"x5\",\"decided\":8,\"doubted\":" \
    "9,\"late\":true}"

static const cJSON asked_branches = {.type = cJSON_Raw, .valuestring = "[" ASKED_BRANCH "]"};

static const struct {
    struct agent_question question;
    const char *json;
} questions[] = {
    {{QUESTION_BRANCH, "a", .id = ID, .branch = 7},
     "{\"inspect\":" ID_TEXT ",\"branch\":7,\"resource\":\"a\"}"},
    {{QUESTION_RECALL, "a", .id = ID}, "{\"trace\":" ID_TEXT ",\"resource\":\"a\"}"},
    {{QUESTION_SCAN, .resource = "a"}, "{\"scan\":\"a\"}"},
    {{QUESTION_SCAN, "a", .repeats_resource = true}, "{\"scan\":\"a\",\"resource\":\"a\"}"},
    {{QUESTION_DIAGNOSE, .resource = "a"}, "{\"diagnose\":\"a\"}"},
    {{QUESTION_IDENTIFY, .resource = "a"}, "{\"identify\":\"a\"}"},
    {{QUESTION_MOMENT, .resource = "a"}, "{\"moment\":\"a\"}"},
    {{QUESTION_LINEAGE, "a", .lineage = {"p \"1\"", "g", "x5", false}},
     "{\"lineage\":\"a\",\"position\":\"p \\\"1\\\"\",\"gid\":\"g\",\"proof\":\"x5\"}"},
    {{QUESTION_LINEAGE, "a", .lineage = {"", "", "", false}},
     "{\"lineage\":\"a\",\"position\":\"\",\"gid\":\"\",\"proof\":\"\"}"},
    {{QUESTION_LINEAGE, "a", .lineage = {.position = "p"}},
     "{\"lineage\":\"a\",\"position\":\"p\",\"reconnect\":false}"},
    {{QUESTION_LINEAGE, "a", .lineage = {.position = "p", .reconnects = true}},
     "{\"lineage\":\"a\",\"position\":\"p\",\"reconnect\":true}"},
    {{QUESTION_POINT, "a", .target = "t-1", .step = "mark"},
     "{\"point\":\"mark\",\"resource\":\"a\",\"target\":\"t-1\"}"},
    {{QUESTION_WAITS, .resource = "a"}, "{\"waits\":\"a\"}"},
    {{QUESTION_DELEGATION, "a", .target = "1-2-3",
      .delegation = {DELEGATION_OP_CANCEL, ID, 4, "a", "7/1 bank", 5, UINT64_MAX, 6, 8, "9", "1.1", 2}},
     "{\"job\":\"a\",\"target\":\"1-2-3\",\"op\":3,\"transaction\":" ID_TEXT ",\"branch\":4,"
     "\"identity\":\"7/1 bank\",\"backend\":5,\"stamp\":18446744073709551615,\"statement\":6,\"age_ms\":8,"
     "\"xid\":\"9\",\"incarnation\":\"1.1\",\"level\":2}"},
    {{QUESTION_TEST, .resource = "a"}, "{\"test\":\"a\"}"},
    {{QUESTION_DRAIN, "a", .drain = DRAIN_DONE}, "{\"drain\":\"a\",\"state\":2}"},
    {{QUESTION_WITNESS, "a", .witness = {INT64_MAX, 2, 3}},
     "{\"witness_of\":\"a\",\"log\":9223372036854775807,\"count\":2,\"seal\":3}"},
    {{QUESTION_VERIFY, "a", .target = "t-1", .verify = {&asked_branches, 10}},
     "{\"verify\":\"a\",\"target\":\"t-1\",\"now_ms\":10,\"branches\":[" ASKED_BRANCH "]}"},
};

static void assert_written(const struct agent_question *q, const char *expected)
{
    char *json = question_write(q);

    assert_string_equal(json, expected);
    free(json);
}

TEST(test_every_question_keeps_its_bytes)
{
    bool is_seen[QUESTION_UNKNOWN] = {false};

    for (size_t i = 0; i < sizeof questions / sizeof *questions; i++) {
        assert_written(&questions[i].question, questions[i].json);
        is_seen[questions[i].question.kind] = true;
    }
    for (size_t kind = 0; kind < QUESTION_UNKNOWN; kind++)
        assert_true(is_seen[kind]);
}

TEST(test_the_reader_loses_nothing)
{
    for (size_t i = 0; i < sizeof questions / sizeof *questions; i++) {
        const struct agent_question *sent = &questions[i].question;
        cJSON *json = json_parse(questions[i].json);
        struct agent_question q;

        assert_null(question_read(json, &q));
        assert_int_equal(q.kind, sent->kind);
        q.repeats_resource = sent->repeats_resource;
        if (q.kind == QUESTION_LINEAGE && sent->lineage.gid == NULL) {
            assert_string_equal(q.lineage.gid, "");
            q.lineage.gid = NULL;
        }
        assert_written(&q, questions[i].json);
        cJSON_Delete(json);
    }
}

#define DELEGATION(members) "{\"job\":\"a\",\"transaction\":" ID_TEXT "," members "}"

TEST(test_malformed_questions)
{
    static const struct {
        const char *json, *error;
    } cases[] = {
        {"[]", "the agent does not understand the question"},
        {"{\"scan\":1}", "the agent does not understand the question"},
        {"{\"inspect\":\"x\",\"branch\":1}", "not a transaction and branch number"},
        {"{\"inspect\":" ID_TEXT ",\"branch\":0}", "not a transaction and branch number"},
        {"{\"inspect\":" ID_TEXT ",\"branch\":65537}", "not a transaction and branch number"},
        {"{\"trace\":\"x\"}", "not a transaction"},
        {"{\"verify\":\"a\",\"branches\":[]}", "not a list of branches"},
        {"{\"verify\":\"a\",\"branches\":[{\"gid\":\"x\"}]}", "not a list of branches"},
        {"{\"job\":\"a\",\"op\":1,\"branch\":1}", "not a job"},
        {DELEGATION("\"op\":0,\"branch\":1"), "not a job"},
        {DELEGATION("\"op\":257,\"branch\":1"), "not a job"},
        {DELEGATION("\"op\":1"), "not a job"},
        {DELEGATION("\"op\":1,\"branch\":1,\"level\":3"), "not a job"},
    };
    struct agent_question q;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cJSON *json = json_parse(cases[i].json);
        const char *error;

        assert_non_null(json);
        error = question_read(json, &q);
        assert_non_null(error);
        assert_string_equal(error, cases[i].error);
        cJSON_Delete(json);
    }
    assert_non_null(question_read(NULL, &q));
    assert_int_equal(q.kind, QUESTION_UNKNOWN);
    assert_null(q.resource);
}

static void assert_printed(const cJSON *o, const char *expected)
{
    char *json = cJSON_PrintUnformatted(o);

    assert_non_null(json);
    assert_string_equal(json, expected);
    free(json);
}

TEST(test_the_answer_about_lineage)
{
    cJSON *o = lineage_answer_write(
        &(struct lineage_answer){.position = "p", .lacks = "why", .lacks_reference = true});
    struct lineage_answer a;

    assert_printed(o, "{\"lacks\":\"why\",\"successor\":false,\"lacks_witness\":true,\"position\":\"p\"}");
    assert_true(lineage_answer_read(o, &a));
    assert_string_equal(a.position, "p");
    assert_string_equal(a.lacks, "why");
    assert_true(!a.is_successor && a.lacks_reference);
    cJSON_DeleteItemFromObject(o, "position");
    assert_false(lineage_answer_read(o, &a));
    assert_false(lineage_answer_read(NULL, &a));
    cJSON_Delete(o);
    o = lineage_answer_write(&(struct lineage_answer){"p", "", false, false, true, UINT32_MAX, 7});
    assert_true(lineage_answer_read(o, &a));
    assert_true(a.is_unrelated && a.database_oid == UINT32_MAX && a.schema_oid == 7);
    cJSON_Delete(o);
}

TEST(test_the_answers_to_a_delegation)
{
    static const char *const answers[DELEGATION_UNANSWERED] = {
        [DELEGATION_DONE] = "{\"result\":\"done\",\"text\":\"why\",\"target\":\"t\"}",
        [DELEGATION_ROLLED_BACK] = "{\"result\":\"rolled back\",\"text\":\"why\",\"target\":\"t\"}",
        [DELEGATION_UNKNOWABLE] = "{\"result\":\"unknowable\",\"text\":\"why\",\"target\":\"t\"}",
        [DELEGATION_LATER] = "{\"result\":\"later\",\"text\":\"why\",\"target\":\"t\"}",
        [DELEGATION_REFUSED] = "{\"result\":\"refused\",\"text\":\"why\",\"target\":\"t\"}",
    };
    cJSON *o;

    for (enum delegation_result result = DELEGATION_DONE; result < DELEGATION_UNANSWERED; result++) {
        o = delegation_answer_write(&(struct delegation_answer){result, "why"});
        cJSON_AddStringToObject(o, ANSWER_TARGET, "t");
        assert_printed(o, answers[result]);
        assert_int_equal(delegation_answer_read(o, "t").result, result);
        assert_string_equal(delegation_answer_read(o, "t").text, "why");
        assert_int_equal(delegation_answer_read(o, "another").result, DELEGATION_UNANSWERED);
        cJSON_Delete(o);
    }
    o = json_parse("{\"error\":\"busy\"}");
    assert_int_equal(delegation_answer_read(o, "t").result, DELEGATION_UNANSWERED);
    assert_string_equal(delegation_answer_read(o, "t").text, "busy");
    cJSON_Delete(o);
}

TEST(test_the_members_of_other_answers)
{
    assert_string_equal(ANSWER_IDENTITY " " ANSWER_MOMENT, "identity moment");
    assert_string_equal(ANSWER_PREPARED " " ANSWER_COMMITTED " " ANSWER_BEGUN " " ANSWER_VERDICT,
                        "prepared committed begun told");
}
