/* Tests what libtx and txadmin make of each code in codes.tsv, and how they name each outcome. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "coordinator/leader/view/state.h"
#include "coordinator/txadmin/client.h"
#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/credentials.h"
#include "coordinator/txadmin/exec/outcome.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/resolve_all.h"
#include "libtx/client/stats.h"
#include "libtx/shared/protocol/call_vote.h"
#include "libtx/shared/util/json.h"
#include "libtx/txn/core/cause.h"
#include "libtx/txn/core/trace.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

#define TABLE "tests/e2e/rules/codes.tsv"
#define NAME_AND_CODE(name, code, text) {#name, code},

static const struct {
    const char *name;
    int code;
} declared[] = {TX_ERROR_LIST(NAME_AND_CODE)};

enum { CODES = sizeof declared / sizeof *declared };

static struct row {
    char name[24], outcome[16], temporary[4], exit[4];
    int code;
} rows[CODES];

static const struct row *const errors = rows + 1, *const end = rows + CODES;

/* Fails unless the table has exactly the codes of libtx.h. */
FIXTURE(read_table)
{
    FILE *f = fopen(TABLE, "r");
    char line[256];
    size_t n = 0;

    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL) {
        struct row *r = &rows[n];

        if (*line == '#')
            continue;
        assert_true(n < CODES);
        assert_int_equal(
            sscanf(line, "%23s %d %15s %3s %3s", r->name, &r->code, r->outcome, r->temporary, r->exit), 5);
        assert_string_equal(r->name, declared[n].name);
        assert_int_equal(r->code, declared[n++].code);
    }
    fclose(f);
    if (n < CODES)
        fail_msg("%s needs a row in " TABLE, declared[n].name);
}

SUITE(.open = read_table);

static bool is(const struct row *r, const char *outcome)
{
    return strcmp(r->outcome, outcome) == 0;
}

/* Returns whether a statement or a rollback that fails like this may have committed something. */
static bool is_damage(const struct row *r)
{
    return is(r, "heuristic") || is(r, "hazard");
}

static void assert_row(const struct row *r, const char *actual, const char *expected)
{
    if (strcmp(actual, expected) != 0)
        fail_msg("%s gives \"%s\", and not \"%s\"", r->name, actual, expected);
}

static void assert_number(const struct row *r, long actual, long expected)
{
    if (actual != expected)
        fail_msg("%s gives %ld, and not %ld", r->name, actual, expected);
}

struct capture {
    int out, err;
    FILE *file;
};

/* Collects both outputs until capture_end(). */
static struct capture capture_begin(void)
{
    const struct capture c = {dup(STDOUT_FILENO), dup(STDERR_FILENO), tmpfile()};

    assert_non_null(c.file);
    fflush(stdout);
    dup2(fileno(c.file), STDOUT_FILENO);
    dup2(fileno(c.file), STDERR_FILENO);
    return c;
}

static void capture_end(const struct capture *c, char *text, size_t size)
{
    fflush(stdout);
    dup2(c->out, STDOUT_FILENO);
    dup2(c->err, STDERR_FILENO);
    close(c->out);
    close(c->err);
    rewind(c->file);
    text[fread(text, 1, size - 1, c->file)] = '\0';
    fclose(c->file);
}

/* libtx */

TEST(test_each_code_has_its_own_text)
{
    for (const struct row *r = rows; r < end; r++) {
        assert_string_not_equal(tx_strerror(r->code), tx_strerror(1));
        for (const struct row *other = rows; other < r; other++)
            assert_string_not_equal(tx_strerror(r->code), tx_strerror(other->code));
    }
}

TEST(test_temporary_codes)
{
    for (const struct row *r = rows; r < end; r++)
        assert_row(r, cause_of_code(r->code).is_temporary ? "yes" : "no", r->temporary);
}

TEST(test_results_of_a_commit)
{
    for (const struct row *r = rows; r < end; r++)
        assert_number(r, tx_result_of(r->code),
                      is(r, "committed")     ? TX_RESULT_COMMITTED
                      : is(r, "rolled_back") ? TX_RESULT_ROLLED_BACK
                                             : TX_RESULT_UNKNOWN);
    assert_int_equal(tx_result_of(1), TX_RESULT_UNKNOWN);
    assert_int_equal(tx_result_of(-CODES), TX_RESULT_UNKNOWN);
}

static const char *trace_outcome(int code, bool commits, bool is_joined)
{
    struct trace trace = {0};

    trace_end(&trace, code, commits, is_joined);
    return trace.outcome;
}

TEST(test_outcomes_of_a_trace)
{
    for (const struct row *r = rows; r < end; r++) {
        const char *expected = is(r, "-") ? "in_doubt" : r->outcome;

        assert_row(r, trace_outcome(r->code, true, false), expected);
        assert_row(r, trace_outcome(r->code, true, true), is(r, "committed") ? "prepared" : expected);
        if (r->code == TX_OK || is_damage(r))
            assert_row(r, trace_outcome(r->code, false, false), is_damage(r) ? expected : "rolled_back");
    }
}

TEST(test_counters_of_a_commit)
{
    for (const struct row *r = rows; r < end; r++) {
        struct tx_stats n = {0};

        if (r->code == TX_EDEADLOCK)
            continue; /* a victim is counted while its code is still TX_EROLLBACK */
        stats_commit(&n, r->code, 1);
        assert_number(r, (long)n.committed, r->code == TX_OK);
        assert_number(r, (long)n.unfinished, r->code != TX_OK && is(r, "committed"));
        assert_number(r, (long)n.aborted, is(r, "rolled_back"));
        assert_number(r, (long)n.in_doubt, is(r, "in_doubt") || is(r, "-"));
        assert_number(r, (long)n.heuristic, is(r, "heuristic"));
        assert_number(r, (long)n.hazard, is(r, "hazard"));
    }
}

TEST(test_codes_that_a_refused_vote_can_carry)
{
    for (const struct row *r = errors; r < end; r++) {
        char *header = call_vote_format(&(struct call_vote){.code = r->code, .text = "the reason"}, "context");
        struct call_vote *vote = NULL;
        int rc = header != NULL ? call_vote_parse(header, "context", &vote, NULL) : TX_EPROTO;

        assert_number(r, rc == TX_OK ? vote->code : rc,
                      is(r, "rolled_back") || is_damage(r) ? r->code : TX_EPROTO);
        free(vote);
        free(header);
    }
}

/* txadmin exec */

struct report {
    const char *title, *name;
    long status;
};

static const struct report committed = {"Committed: ID\n", "committed", 0},
                           unknown = {"Outcome unknown: ID\n", "unknown", 7};

static struct report rolled_back(const struct row *r)
{
    return (struct report){"Rolled back: ID\n", "rolled_back", r->code == TX_EDENIED ? 5 : 1};
}

static long capture_report(struct exec_plan *p, const struct exec_outcome *o, char *text, size_t size)
{
    const struct capture c = capture_begin();
    long status = outcome_report(p, o);

    capture_end(&c, text, size);
    return status;
}

static void assert_report(const struct row *r, struct exec_outcome o, bool is_dry_run, struct report expected)
{
    struct exec_plan p = {.is_dry_run = is_dry_run};
    char text[2048];
    cJSON *json;

    assert_number(r, capture_report(&p, &o, text, sizeof text), expected.status);
    assert_row(r, text + strlen(text) - MIN(strlen(text), strlen(expected.title)), expected.title);
    assert_number(r, strstr(text, "before you run it again") != NULL, expected.status == unknown.status);
    assert_number(r, strstr(text, "the reason") != NULL, r->code != TX_OK);
    o.results = cJSON_CreateArray();
    assert_number(r, capture_report(&p, &o, text, sizeof text), expected.status);
    json = cJSON_Parse(strchr(text, '{'));
    assert_row(r, json_text(json, "outcome"), expected.name);
    assert_number(r, json_is_true(json, "ok"), expected.status == 0);
    if (expected.status != 0)
        assert_number(r, (long)cJSON_GetNumberValue(json_member(json, "code")), r->code);
    cJSON_Delete(json);
}

static struct tx_error error_of(const struct row *r)
{
    return (struct tx_error){.code = r->code, .msg = "the reason"};
}

TEST(test_exec_fails_before_its_transaction)
{
    for (const struct row *r = errors; r < end; r++) {
        const struct exec_outcome o = {.result = TX_RESULT_ROLLED_BACK, .error = error_of(r)};

        assert_report(r, o, false, (struct report){"the reason\n", "rolled_back", *r->exit - '0'});
    }
}

TEST(test_exec_commits)
{
    for (const struct row *r = rows; r < end; r++) {
        const struct tx_error e = error_of(r);
        struct exec_outcome o = {.id = "ID"};

        outcome_take_commit(&o, e.code, &e);
        assert_report(r, o, false,
                      is(r, "committed")     ? committed
                      : is(r, "rolled_back") ? rolled_back(r)
                                             : unknown);
    }
}

TEST(test_exec_rolls_back_after_a_failed_step)
{
    for (const struct row *r = errors; r < end; r++) {
        struct exec_outcome o = {.id = "ID", .error = error_of(r)};

        outcome_take_rollback(&o, TX_OK, &(struct tx_error){0});
        assert_report(r, o, false, is_damage(r) ? unknown : rolled_back(r));
        assert_report(r, o, true, is_damage(r) ? unknown : rolled_back(r));
    }
}

TEST(test_exec_finds_damage_in_its_rollback)
{
    for (const struct row *r = errors; r < end; r++) {
        const struct tx_error e = error_of(r);
        struct exec_outcome failed = {.id = "ID", .error = {TX_ESTATEMENT, "an earlier error"}},
                            dry = {.id = "ID"};

        outcome_take_rollback(&failed, e.code, &e);
        outcome_take_rollback(&dry, e.code, &e);
        if (is_damage(r)) {
            assert_report(r, failed, false, unknown);
            assert_report(r, dry, true, unknown);
        } else {
            assert_number(r, failed.error.code, TX_ESTATEMENT);
            assert_report(rows, dry, true, (struct report){"passed, and rolled back: ID\n", "rolled_back", 0});
        }
    }
}

/* txadmin's other commands */

TEST(test_statuses_of_a_command_that_is_a_client)
{
    for (const struct row *r = errors; r < end; r++)
        assert_number(r, client_exit_status(r->code), *r->exit - '0');
}

static atomic_int scripted;

static int refuse_question(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    (void)in;
    return fake_error(out, scripted, NULL);
}

TEST(test_statuses_of_a_refused_question)
{
    struct fake_coordinator *k = fake_start(refuse_question);

    for (const struct row *r = errors; r < end; r++) {
        /* txadmin asks again after these, until its time is over. */
        bool is_repeated = r->code == TX_EBUSY || r->code == TX_ENOTLEADER || r->code == TX_ETIMEOUT ||
                           r->code == TX_EUNREACHABLE || r->code == TX_EUNKNOWN;
        const struct arguments a = {
            .coordinators = k->address, .timeout_ms = is_repeated ? 100 : 20000, .insecure = true};

        scripted = r->code;
        assert_number(r, request_run(&a, request_question("status")),
                      is_repeated            ? EXIT_SILENCE
                      : r->code == TX_EINVAL ? EXIT_REFUSED /* the arguments were right, because it was sent */
                                             : *r->exit - '0');
        credentials_close();
    }
    fake_stop(k);
}

TEST(test_json_codes_of_a_batch)
{
    static const struct {
        int refusal, code;
        enum exit_status status;
    } cases[] = {{TX_EREFUSED, TX_EREFUSED, EXIT_REFUSED},
                 {TX_ENOTFOUND, TX_EREFUSED, EXIT_REFUSED},
                 {TX_EBUSY, TX_EUNREACHABLE, EXIT_SILENCE},
                 {TX_EDENIED, TX_EDENIED, EXIT_DENIED},
                 {TX_OK, TX_EINVAL, EXIT_USAGE}};
    struct fake_coordinator *k = fake_start(refuse_question);

    for (size_t i = 0; i < 2 * sizeof cases / sizeof *cases; i++) {
        enum exit_status expected = cases[i / 2].status, status;
        const struct arguments a = {.coordinators = expected == EXIT_USAGE ? "no address" : k->address,
                                    .timeout_ms = expected == EXIT_SILENCE ? 100 : 20000,
                                    .insecure = true,
                                    .json = true};
        const struct capture c = capture_begin();
        char text[2048];
        cJSON *json;

        scripted = cases[i / 2].refusal;
        status = i % 2 == 0 ? resolve_all(&a) : forget_all(&a);
        capture_end(&c, text, sizeof text);
        credentials_close();
        assert_int_equal(status, expected);
        json = cJSON_Parse(strchr(text, '{'));
        assert_true(cJSON_IsFalse(json_member(json, "ok")));
        assert_int_equal((int)cJSON_GetNumberValue(json_member(json, "code")), cases[i / 2].code);
        cJSON_Delete(json);
    }
    fake_stop(k);
}

/* `expected` is "" if there must be no such line. */
static void assert_outcome_line(enum heuristic h, bool is_suspect, const char *state, const char *expected)
{
    char text[4096], actual[64] = "";
    const char *line;
    struct capture c;
    cJSON *t;

    snprintf(text, sizeof text, "{\"heuristic\": \"%s\", \"suspect\": %s, \"branches\": [{\"state\": \"%s\"}]}",
             heuristic_name(h), is_suspect ? "true" : "false", state);
    t = cJSON_Parse(text);
    c = capture_begin();
    show_print(t);
    capture_end(&c, text, sizeof text);
    cJSON_Delete(t);
    line = strstr(text, "\nOutcome ");
    if (line != NULL)
        assert_int_equal(sscanf(line, " Outcome %63[^\n]", actual), 1);
    assert_string_equal(actual, expected);
}

TEST(test_the_outcome_line_of_show)
{
    for (enum view_branch_state s = 0; s <= VIEW_BRANCH_HEURISTIC_HAZARD; s++) {
        bool is_finishing = s == VIEW_BRANCH_COMMITTING || s == VIEW_BRANCH_ROLLING_BACK;
        const char *name = view_branch_state_name(s);

        assert_outcome_line(HEURISTIC_NONE, false, name, "");
        for (enum heuristic h = HEURISTIC_COMMIT; h <= HEURISTIC_HAZARD; h++) {
            assert_outcome_line(h, true, name, heuristic_name(h));
            assert_outcome_line(h, false, name, is_finishing ? "as decided so far" : "as decided");
        }
    }
}

/* Outcomes */

static int report_outcome(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    fake_answer_well(in, out);
    if (in->type == WIRE_OUTCOME)
        out->outcome_is.outcome = (uint8_t)scripted;
    return 1;
}

TEST(test_a_client_passes_on_each_outcome)
{
    struct fake_coordinator *k = fake_start(report_outcome);
    const struct tx_client_options options = {.coordinators = k->address, .insecure = 1};
    char id[TXN_ID_SIZE];
    enum tx_outcome outcome;
    tx_client *client;
    struct tx_error e;

    assert_int_equal(tx_client_open(&client, &options, &e), TX_OK);
    txid_format(&(struct txid){FAKE_GROUP, FAKE_SESSION + 1, 1, 1}, id);
    for (scripted = TX_OUTCOME_COMMITTED; scripted <= TX_OUTCOME_FORGOTTEN; scripted++) {
        assert_int_equal(tx_client_outcome(client, id, &outcome, &e), TX_OK);
        assert_int_equal(outcome, scripted);
    }
    tx_client_close(client);
    fake_stop(k);
}

/* Each switch lacks a default, so that the compiler reports a new value without a row. */
#define NAMED(value, name) \
    case value:            \
        return name

static const char *expect_heuristic(enum heuristic h)
{
    switch (h) {
        NAMED(HEURISTIC_NONE, "none");
        NAMED(HEURISTIC_COMMIT, "heuristic commit");
        NAMED(HEURISTIC_ROLLBACK, "heuristic rollback");
        NAMED(HEURISTIC_HAZARD, "heuristic hazard");
    }
    return NULL;
}

static const char *expect_txn_state(enum view_txn_state state)
{
    switch (state) {
        NAMED(VIEW_TXN_OPEN, "open");
        NAMED(VIEW_TXN_IN_DOUBT, "in doubt");
        NAMED(VIEW_TXN_COMMITTING, "committing");
        NAMED(VIEW_TXN_ABORTING, "aborting");
        NAMED(VIEW_TXN_FINISHED, "finished");
        NAMED(VIEW_TXN_HEURISTIC, "heuristic");
        NAMED(VIEW_TXN_NEW, "new");
        NAMED(VIEW_TXN_PREPARING, "preparing");
        NAMED(VIEW_TXN_STAGING, "staging");
        NAMED(VIEW_TXN_STAGED, "staged");
        NAMED(VIEW_TXN_INSPECTING, "inspecting");
        NAMED(VIEW_TXN_DECIDING, "deciding");
        NAMED(VIEW_TXN_RESOLVING, "resolving");
        NAMED(VIEW_TXN_ENDING, "ending");
        NAMED(VIEW_TXN_OVER, "over");
    }
    return NULL;
}

static const char *expect_branch_state(enum view_branch_state state)
{
    switch (state) {
        NAMED(VIEW_BRANCH_OPEN, "open");
        NAMED(VIEW_BRANCH_UNKNOWN, "unknown");
        NAMED(VIEW_BRANCH_PREPARING, "preparing");
        NAMED(VIEW_BRANCH_VOTED_YES, "voted yes");
        NAMED(VIEW_BRANCH_READ_ONLY, "read-only");
        NAMED(VIEW_BRANCH_PREPARED, "prepared");
        NAMED(VIEW_BRANCH_COMMITTING, "committing");
        NAMED(VIEW_BRANCH_COMMITTED, "committed");
        NAMED(VIEW_BRANCH_ROLLING_BACK, "rolling back");
        NAMED(VIEW_BRANCH_ROLLED_BACK, "rolled back");
        NAMED(VIEW_BRANCH_HEURISTIC_COMMIT, "heuristic commit");
        NAMED(VIEW_BRANCH_HEURISTIC_ROLLBACK, "heuristic rollback");
        NAMED(VIEW_BRANCH_HEURISTIC_HAZARD, "heuristic hazard");
    }
    return NULL;
}

/* Scripts and the status page read these names in the JSON of txadmin and of the coordinators. */
TEST(test_names_for_operators)
{
    for (enum heuristic h = 0; expect_heuristic(h) != NULL; h++)
        assert_string_equal(heuristic_name(h), expect_heuristic(h));
    for (enum view_txn_state s = 0; expect_txn_state(s) != NULL; s++)
        assert_string_equal(view_txn_state_name(s), expect_txn_state(s));
    for (enum view_branch_state s = 0; expect_branch_state(s) != NULL; s++)
        assert_string_equal(view_branch_state_name(s), expect_branch_state(s));
}
