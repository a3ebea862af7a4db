/* test_xa_answers: a broker understands each question as question_write() prints it. xa_answer() has no JSON
 * parser, so it depends on the order of the members and on the absence of spaces. */
#include <stdio.h>
#include <stdlib.h>

#include "libtx/shared/protocol/question.h"
#include "libtx/xa/answers.h"
#include "tests/lib/mocks/xa_mock.h"
#include "tests/lib/test.h"

enum { GROUP = 7, PREPARED_BRANCH = 12, OTHER_BRANCH = 1 };

#define PREPARED_ID .id = {.group = GROUP, .session = 2, .sequence = 3, .nonce = 4}
#define OTHER_ID .id = {.group = GROUP, .session = 2, .sequence = 5, .nonce = 4}
#define NO_FINDINGS "\"findings\":[],\"identity\":\"server-1\""
#define NOT_UNDERSTOOD "\"error\":\"" TEXT_UNKNOWN_QUESTION "\""

static const cJSON no_branches = {.type = cJSON_Array};

static const struct row {
    const char *name;
    struct agent_question question; /* without its resource */
    const char *members;            /* of the answer, after "resource" */
} rows[] = {
    {"prepared_branch", {QUESTION_BRANCH, PREPARED_ID, .branch = PREPARED_BRANCH}, "\"prepared\":true"},
    {"other_branch", {QUESTION_BRANCH, PREPARED_ID, .branch = OTHER_BRANCH}, "\"prepared\":false"},
    {"branch_of_other_txn", {QUESTION_BRANCH, OTHER_ID, .branch = PREPARED_BRANCH}, "\"prepared\":false"},
    {"recall", {QUESTION_RECALL, PREPARED_ID}, "\"begun\":[],\"prepared\":[12]"},
    {"recall_of_other_txn", {QUESTION_RECALL, OTHER_ID}, "\"begun\":[],\"prepared\":[]"},
    {"scan", {.kind = QUESTION_SCAN}, NO_FINDINGS},
    {"scan_with_resource", {QUESTION_SCAN, .repeats_resource = true}, NO_FINDINGS},
    {"diagnose", {.kind = QUESTION_DIAGNOSE}, NO_FINDINGS},
    {"identify", {.kind = QUESTION_IDENTIFY}, "\"identity\":\"server-1\""},
    {"test",
     {.kind = QUESTION_TEST},
     "\"checks\":[{\"check\":\"recover\",\"ok\":true,\"text\":\"the broker lists its prepared branches\"}]"},
    {"no_drain", {QUESTION_DRAIN, .drain = DRAIN_NONE}, "\"held\":0,\"released\":false,\"listed\":1"},
    {"drain_done", {QUESTION_DRAIN, .drain = DRAIN_DONE}, "\"held\":0,\"released\":true,\"listed\":1"},
    {"moment", {.kind = QUESTION_MOMENT}, NOT_UNDERSTOOD},
    {"lineage", {QUESTION_LINEAGE, .lineage = {.position = ""}}, NOT_UNDERSTOOD},
    {"point", {QUESTION_POINT, .target = "t-1", .step = "mark"}, NOT_UNDERSTOOD},
    {"waits", {.kind = QUESTION_WAITS}, NOT_UNDERSTOOD},
    {"delegation",
     {QUESTION_DELEGATION, .target = "t-1",
      .delegation = {.op = DELEGATION_OP_CANCEL, .identity = "", .xid = "", .incarnation = ""}},
     NOT_UNDERSTOOD},
    {"witness", {.kind = QUESTION_WITNESS}, NOT_UNDERSTOOD},
    {"verify", {QUESTION_VERIFY, .target = "t-1", .verify = {&no_branches}}, NOT_UNDERSTOOD},
};

static struct xa_mock broker;
static struct xa_instance instance;
static struct xa_scan scan;

FIXTURE(scan_one_prepared_branch)
{
    const struct agent_question prepared = {PREPARED_ID};
    char gid[GID_SIZE], request[GID_SIZE + 16];
    struct xa_server server;

    broker = (struct xa_mock){.identity = "server-1"};
    instance = (struct xa_instance){.mock = &broker};
    server = xa_instance_server(&instance);
    scan = (struct xa_scan){.group = GROUP};
    gid_format(&prepared.id, PREPARED_BRANCH, gid);
    snprintf(request, sizeof request, "prepare %s", gid);
    assert_int_equal(xa_mock_execute(&broker, request), XA_OK);
    assert_true(xa_scan_run(&scan, &server));
}

FIXTURE(release_scan)
{
    xa_scan_release(&scan);
}

SUITE(.set_up = scan_one_prepared_branch, .tear_down = release_scan);

static void test_answer(void **state)
{
    const struct row *row = *state;
    struct agent_question question = row->question;
    char answer[XA_ANSWER_SIZE], expected[XA_ANSWER_SIZE];
    bool is_scan;
    char *json;

    question.resource = "broker";
    json = question_write(&question);
    is_scan = xa_question_is_scan(json);
    xa_answer(&scan, true, "broker", is_scan ? NULL : json, answer);
    free(json);
    assert_int_equal(is_scan, question.kind == QUESTION_SCAN);
    snprintf(expected, sizeof expected, "{\"resource\":\"broker\",%s}", row->members);
    assert_string_equal(answer, expected);
}

TEST_ROWS(rows, test_answer);

TEST(test_every_kind_of_question_has_a_row)
{
    bool is_seen[QUESTION_UNKNOWN] = {false};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        is_seen[rows[i].question.kind] = true;
    for (size_t kind = 0; kind < QUESTION_UNKNOWN; kind++)
        assert_true(is_seen[kind]);
}
