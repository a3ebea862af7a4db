/*
 * test_service_jobs: how resource manager calls reach a program's callbacks and return (service.h). No agent
 * runs.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "participant/service/service_internal.h"
#include "tests/lib/test.h"

enum { LISTED = 7 };

#define BRANCH "assent-00000000000000ab-7-9-00000000000000cd-1"
#define OTHER "assent-00000000000000ab-7-9-00000000000000cd-2"

static uv_loop_t loop;
static struct service service;
static struct rm *rm;

/* The program */

static int answers[8], n_answers; /* a stack of the callbacks' results; TX_OK once empty */
static char calls[256];
static size_t n_listed;

static int called(const char *what, const char *branch)
{
    size_t n = strlen(calls);

    snprintf(calls + n, sizeof calls - n, "%s%s%c", n > 0 ? " " : "", what, branch[strlen(branch) - 1]);
    return n_answers > 0 ? answers[--n_answers] : TX_OK;
}

static int on_prepare(void *arg, const char *branch)
{
    (void)arg;
    return called("prepare", branch);
}

static int on_commit(void *arg, const char *branch)
{
    (void)arg;
    return called("commit", branch);
}

static int on_rollback(void *arg, const char *branch)
{
    (void)arg;
    return called("rollback", branch);
}

static int on_list(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    char gid[GID_SIZE];

    (void)arg;
    for (size_t i = n_listed; i > 0; i--) {
        snprintf(gid, sizeof gid, "assent-00000000000000ab-7-9-00000000000000cd-%zu", i);
        found(list, gid, i * 1000);
    }
    found(list, "strange", 5000);
    return n_answers > 0 ? answers[--n_answers] : TX_OK;
}

static int on_exec(void *arg, const char *branch, const char *statement, int n_values,
                   const char *const *values, char *result, size_t size)
{
    (void)arg;
    (void)statement;
    (void)n_values;
    (void)values;
    memset(result, 'x', size); /* no terminating NUL */
    return called("exec", branch);
}

static void may_wake(void *arg)
{
    (void)arg;
}

/* The agent */

static struct rm_answer reported;
static char reported_text[TEXT_LIMIT + 1];
static unsigned n_reported;

static void on_reported(void *arg, const struct rm_answer *a)
{
    (void)arg;
    reported = *a;
    snprintf(reported_text, sizeof reported_text, "%s", a->text != NULL ? a->text : "");
    n_reported++;
}

static unsigned n_status;
static bool is_up;

static void on_status(void *arg, bool up, const char *error)
{
    (void)arg;
    is_up = up;
    n_status++;
    assert_true(up == (error == NULL));
}

static void on_closed(void *arg)
{
    *(bool *)arg = true;
}

/* Runs one operation; false: none can be run now. */
static bool run_one(uint64_t now_ms)
{
    struct service_operation *op = service_take(&service, now_ms);
    int rc;

    if (op == NULL)
        return false;
    rc = service_call(&service, op);
    if (rc == TX_PARTICIPANT_LATER)
        return true;
    op->answer = rc;
    op->answered = true;
    service_done(&service, op);
    return true;
}

static void run_all(void)
{
    while (run_one(UINT64_MAX - 1)) {
    }
}

FIXTURE(set_up)
{
    struct rm_options options = {.loop = &loop, .name = "stock", .context = &service, .status = on_status};
    struct tx_error e;

    uv_loop_init(&loop);
    service_init(&service);
    service.callbacks = (struct tx_participant_callbacks){.prepare = on_prepare,
                                                          .commit = on_commit,
                                                          .rollback = on_rollback,
                                                          .list_in_doubt = on_list,
                                                          .exec = on_exec};
    service.wake = may_wake;
    n_answers = 0;
    n_listed = n_reported = 0;
    calls[0] = '\0';
    if (service_ops.open(&rm, &options, &e) != TX_OK)
        fail();
    run_all(); /* the first list */
}

FIXTURE(tear_down)
{
    bool closed = false;

    if (rm != NULL)
        service_ops.close(rm, on_closed, &closed);
    uv_run(&loop, UV_RUN_DEFAULT);
    service_close(&service);
    assert_int_equal(uv_loop_close(&loop), 0);
}

/* Tests */

static void close_and_run(void)
{
    bool closed = false;

    service_ops.close(rm, on_closed, &closed);
    rm = NULL;
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_true(closed);
}

static struct rm_prepared finish_of(const char *branch)
{
    return (struct rm_prepared){.gid = branch};
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(one_of_a_branch_at_a_time)
{
    struct rm_prepared f = finish_of(BRANCH), g = finish_of(OTHER);

    answers[n_answers++] = TX_PARTICIPANT_LATER;
    service_ops.commit(rm, &f, on_reported, NULL);
    service_ops.inspect(rm, BRANCH, NULL, NULL);
    service_ops.commit(rm, &g, on_reported, NULL);
    assert_true(run_one(0));
    assert_true(run_one(0)); /* the other branch's */
    assert_string_equal(calls, "commit1 commit2");
    assert_false(run_one(0));
    assert_int_equal(n_reported, 1);
    /* No operation can run before the answer, so no wake-up is due. */
    assert_true(service_due_ms(&service) == UINT64_MAX);
    service_close(&service);
}

static struct wire_cause cause_of_vote(int answer, const char *text)
{
    struct rm_branch *b = service_ops.begin(rm, BRANCH, NULL, NULL);
    struct service_operation *op;

    service_ops.prepare(b, BRANCH, on_reported, NULL);
    op = service_take(&service, 0);
    service_answer(&service, BRANCH, answer, text);
    service_done(&service, op);
    run_all();
    service_ops.end(b);
    return reported.cause;
}

TEST(a_no_vote_states_its_cause)
{
    assert_int_equal(cause_of_vote(TX_EROLLBACK, "connection lost").reason, WIRE_REASON_REFUSED);
    assert_int_equal(cause_of_vote(TX_EROLLBACK, "23505: why").reason, WIRE_REASON_REFUSED);
    assert_int_equal(cause_of_vote(TX_EUNREACHABLE, "why").reason, WIRE_REASON_UNAVAILABLE);
    assert_int_equal(cause_of_vote(TX_EDEADLOCK, "why").reason, WIRE_REASON_CONFLICT);
    assert_int_equal(cause_of_vote(TX_EROLLBACK, "1213: why").number, 1213);
}

TEST(test_a_late_1_with_a_reason_is_a_no)
{
    (void)cause_of_vote(1, "SQL logic error");
    assert_int_equal(reported.outcome, RM_REFUSED);
    (void)cause_of_vote(1, NULL);
    assert_int_equal(reported.outcome, RM_READ_ONLY);
}

TEST(answered_later)
{
    struct rm_prepared f = finish_of(BRANCH);
    struct service_operation *op;

    answers[n_answers++] = TX_PARTICIPANT_LATER;
    service_ops.commit(rm, &f, on_reported, NULL);
    run_all();
    service_answer(&service, OTHER, TX_OK, NULL); /* no operation of this branch awaits an answer */
    assert_int_equal(n_reported, 0);
    service_answer(&service, BRANCH, TX_ENOTFOUND, NULL);
    service_answer(&service, BRANCH, TX_OK, NULL); /* the first answer counts */
    op = service_find(&service, BRANCH);
    assert_true(op->answered);
    service_done(&service, op);
    assert_int_equal(reported.outcome, RM_HAZARD);
}

static void settle(void)
{
    service_ops.find_prepared(rm, &(struct rm_find_request){.gid = BRANCH, .backend = "pid=1 start=1"},
                              on_reported, NULL);
}

/* A service has no session to terminate, so an unprepared branch may still become prepared. */
TEST(a_branch_is_settled_only_by_being_prepared)
{
    settle();
    run_all();
    assert_int_equal(reported.outcome, RM_FAILED);
    assert_non_null(strstr(reported_text, "cannot rule out"));
    n_listed = 1;
    settle();
    run_all();
    assert_int_equal(reported.outcome, RM_DONE);
}

/* A list callback cannot defer its answer, and a deferred answer for another operation must not complete the
 * list. */
TEST(a_list_is_not_answered_later)
{
    struct service_operation *op;

    answers[n_answers++] = TX_PARTICIPANT_LATER;
    service_ops.find_prepared(rm, &(struct rm_find_request){.gid = BRANCH}, on_reported, NULL);
    run_all();
    assert_int_equal(n_reported, 1);
    assert_int_equal(reported.outcome, RM_UNKNOWN);
    service_ops.find_prepared(rm, &(struct rm_find_request){.gid = BRANCH}, on_reported, NULL);
    op = service_take(&service, 0);
    service_answer(&service, BRANCH, TX_OK, NULL);
    assert_false(op->answered);
    op->answer = service_call(&service, op);
    service_done(&service, op);
    assert_int_equal(reported.outcome, RM_NOT_FOUND);
}

static char row[SERVICE_TEXT + 8];
static int row_code;

static void on_rows(void *arg, const struct wire_rows *rows, bool lost)
{
    struct cur c;
    const char *text;

    (void)arg;
    assert_false(lost);
    row_code = rows->code;
    if (rows->code != TX_OK)
        return;
    cur_init(&c, rows->cells, rows->cells_len);
    assert_string_equal(cur_str(&c, ROWS_LIMIT), "result");
    text = cur_str(&c, ROWS_LIMIT);
    snprintf(row, sizeof row, "%s", text);
}

/* The callback returns an unterminated text, and then a code that is invalid for a statement. */
TEST(a_statement_s_result_is_bounded)
{
    struct rm_statement s = {.text = "take"};
    struct tx_error e;
    struct rm_branch *w = service_ops.begin(rm, BRANCH, NULL, NULL);

    assert_int_equal(service_ops.exec(w, &s, on_rows, NULL, &e), TX_OK);
    run_all();
    assert_int_equal(row_code, TX_OK);
    assert_int_equal(strlen(row), SERVICE_TEXT - 1);
    answers[n_answers++] = TX_PARTICIPANT_READ_ONLY;
    assert_int_equal(service_ops.exec(w, &s, on_rows, NULL, &e), TX_OK);
    run_all();
    assert_int_equal(row_code, TX_ESTATEMENT);
    service_ops.end(w);
}

static size_t n_page;
static char first[GID_SIZE], last[GID_SIZE];
static struct rm_list page;

static void on_page(void *arg, const struct rm_list *list)
{
    (void)arg;
    page = *list;
    n_page = list->n < 0 ? 0 : (size_t)list->n;
    first[0] = last[0] = '\0';
    if (n_page > 0) {
        snprintf(first, sizeof first, "%s", list->found[0].gid);
        snprintf(last, sizeof last, "%s", list->found[n_page - 1].gid);
    }
}

/* Pages are sorted and hold only names with the prefix. Their totals include the later pages. */
TEST(lists_come_in_pages)
{
    n_listed = LISTED;
    service_ops.list(rm, "assent-00000000000000ab-", "", 4, on_page, NULL);
    run_all();
    assert_int_equal(n_page, 4);
    assert_string_equal(first, BRANCH);
    assert_int_equal(page.total, LISTED);
    assert_int_equal(page.in_doubt, LISTED);
    assert_int_equal(page.oldest_ms, LISTED * 1000);
    service_ops.list(rm, "assent-00000000000000ab-", last, 4, on_page, NULL);
    run_all();
    assert_int_equal(n_page, LISTED - 4);
    assert_int_equal(last[strlen(last) - 1], '0' + LISTED);
    service_ops.list(rm, "assent-00000000000000ab-", last, 4, on_page, NULL);
    run_all();
    assert_int_equal(n_page, 0);
    answers[n_answers++] = TX_EIO;
    service_ops.list(rm, "", "", 4, on_page, NULL);
    run_all();
    assert_true(page.n < 0);
}

TEST(a_rollback_goes_on_until_it_is_done)
{
    struct rm_branch *w = service_ops.begin(rm, BRANCH, NULL, NULL);

    answers[n_answers++] = TX_EIO;
    answers[n_answers++] = TX_EBUSY;
    answers[n_answers++] = TX_OK; /* for the list callback */
    uv_update_time(&loop);
    service_ops.abandon(w, on_reported, NULL);
    assert_true(run_one(uv_now(&loop)));
    assert_true(run_one(uv_now(&loop)));
    assert_false(run_one(uv_now(&loop))); /* the retry comes after a pause */
    assert_true(service_due_ms(&service) > uv_now(&loop));
    assert_int_equal(n_reported, 0);
    run_all();
    assert_int_equal(n_reported, 1);
    assert_int_equal(reported.outcome, RM_DONE);
    assert_string_equal(calls, "rollback1 rollback1 rollback1");
    service_ops.end(w);
}

/* A duplicate request's work has the prepared branch's name, so the program cannot tell them apart. */
TEST(a_duplicate_does_not_end_a_prepared_branch)
{
    struct rm_branch *w = service_ops.begin(rm, BRANCH, NULL, NULL);

    n_listed = 1;
    answers[n_answers++] = TX_EIO; /* for the list callback */
    service_ops.abandon(w, on_reported, NULL);
    run_all();
    assert_string_equal(calls, "");
    assert_int_equal(n_reported, 1);
    assert_int_equal(reported.outcome, RM_UNKNOWN);
    service_ops.end(w);
}

/* The program refuses to roll back a committed branch, and the rollback is not retried. */
TEST(a_duplicate_of_a_committed_branch_ends)
{
    struct rm_branch *w = service_ops.begin(rm, BRANCH, NULL, NULL);

    answers[n_answers++] = TX_EHEURISTIC;
    answers[n_answers++] = TX_OK; /* for the list callback */
    service_ops.abandon(w, on_reported, NULL);
    run_all();
    assert_string_equal(calls, "rollback1");
    assert_int_equal(n_reported, 1);
    assert_int_equal(reported.outcome, RM_HEURISTIC_COMMIT);
    service_ops.end(w);
}

static int admitted(const char *branch)
{
    struct tx_error e = {0};
    int rc = service_ops.admit(rm, branch, &e);

    assert_true((rc == TX_OK) == (*e.msg == '\0'));
    return rc;
}

/* No branch may begin with the name of a prepared one, or before the prepared ones have been listed. */
TEST(a_name_in_doubt_is_not_taken_again)
{
    assert_int_equal(admitted(BRANCH), TX_OK);
    n_listed = 1;
    service_ops.list(rm, "assent-00000000000000ab-", "", 4, on_page, NULL);
    run_all();
    assert_int_equal(admitted(BRANCH), TX_EREFUSED);
    assert_int_equal(admitted(OTHER), TX_OK);
    n_listed = 0;
    service_ops.list(rm, "assent-00000000000000ac-", "", 4, on_page, NULL); /* another group's */
    run_all();
    assert_int_equal(admitted(BRANCH), TX_EREFUSED);
    service_ops.list(rm, "assent-00000000000000ab-", "", 4, on_page, NULL);
    run_all();
    assert_int_equal(admitted(BRANCH), TX_OK);
}

TEST(nothing_is_taken_before_the_first_list)
{
    struct rm_options options = {.loop = &loop, .name = "stock", .context = &service, .status = on_status};
    struct tx_error e;

    close_and_run();
    n_status = 0;
    assert_int_equal(service_ops.open(&rm, &options, &e), TX_OK);
    assert_int_equal(admitted(OTHER), TX_EUNREACHABLE);
    answers[n_answers++] = TX_EIO;
    answers[n_answers++] = TX_EIO;
    n_listed = 1;
    assert_true(run_one(uv_now(&loop)));
    assert_int_equal(admitted(OTHER), TX_EUNREACHABLE);
    assert_int_equal(n_status, 1);
    assert_false(is_up);
    run_all();
    assert_int_equal(n_status, 2);
    assert_true(is_up);
    assert_int_equal(admitted(OTHER), TX_OK);
    assert_int_equal(admitted(BRANCH), TX_EREFUSED);
}

/* The coordinator doesn't know of a one-phase commit, so nobody else would finish it. */
TEST(a_commit_in_one_phase_goes_on_until_it_is_done)
{
    struct rm_branch *w = service_ops.begin(rm, BRANCH, NULL, NULL);

    answers[n_answers++] = TX_EIO;
    answers[n_answers++] = TX_OK; /* for the prepare callback */
    service_ops.one_phase(w, on_reported, NULL);
    run_all();
    assert_string_equal(calls, "prepare1 commit1 commit1");
    assert_int_equal(n_reported, 1);
    assert_int_equal(reported.outcome, RM_DONE);
    service_ops.end(w);
}

TEST(answers_mean)
{
    static const struct {
        bool commit;
        int answer;
        enum rm_outcome outcome;
    } rows[] = {
        {true, TX_OK, RM_DONE},
        {true, TX_ENOTFOUND, RM_HAZARD},
        {true, TX_EHEURISTIC, RM_HEURISTIC_ROLLBACK},
        {true, TX_EIO, RM_FAILED},
        {true, 99, RM_FAILED},
        {false, TX_OK, RM_DONE},
        {false, TX_ENOTFOUND, RM_FAILED},
        {false, TX_EHEURISTIC, RM_HEURISTIC_COMMIT},
        {false, TX_EIO, RM_FAILED},
    };
    struct rm_prepared f = finish_of(BRANCH);

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        answers[n_answers++] = rows[i].answer;
        (rows[i].commit ? service_ops.commit : service_ops.rollback)(rm, &f, on_reported, NULL);
        run_all();
        assert_int_equal(reported.outcome, rows[i].outcome);
    }
}

/* If evidence names no branch, the program is not asked to commit anything. */
TEST(a_strange_proof_commits_nothing)
{
    static const char *const evidence_texts[] = {"", "statements=3", "branch=", "branch=strange", "pg 17"};

    for (size_t i = 0; i < sizeof evidence_texts / sizeof *evidence_texts; i++) {
        service_ops.status(rm, evidence_texts[i], on_reported, NULL);
        run_all();
        assert_int_equal(reported.outcome, RM_HAZARD);
    }
    assert_string_equal(calls, "");
}

TEST(a_proof_shows_the_outcome)
{
    struct rm_branch *w;

    answers[n_answers++] = TX_ENOTFOUND;
    answers[n_answers++] = TX_OK; /* for the list callback */
    service_ops.status(rm, "branch=" BRANCH, on_reported, NULL);
    run_all();
    assert_int_equal(reported.outcome, RM_REFUSED);
    service_ops.status(rm, "branch=" BRANCH, on_reported, NULL);
    run_all();
    assert_int_equal(reported.outcome, RM_DONE);
    assert_string_equal(calls, "commit1 commit1");
    w = service_ops.begin(rm, BRANCH, NULL, NULL);
    service_ops.status(rm, "branch=" BRANCH, on_reported, NULL);
    run_all();
    assert_int_equal(reported.outcome, RM_UNKNOWN);
    service_ops.end(w);
    n_listed = 1;
    service_ops.status(rm, "branch=" BRANCH, on_reported, NULL);
    run_all();
    assert_int_equal(reported.outcome, RM_UNKNOWN);
    assert_string_equal(calls, "commit1 commit1"); /* the last two requests committed nothing */
}

/* Only active branches are rolled back, because any other may already have a commit decision. */
TEST(closing_rolls_back_what_is_at_work)
{
    struct rm_branch *idle = service_ops.begin(rm, OTHER, NULL, NULL);
    struct rm_branch *busy = service_ops.begin(rm, BRANCH, NULL, NULL);

    answers[n_answers++] = TX_PARTICIPANT_LATER; /* for the commit callback */
    answers[n_answers++] = TX_OK;
    service_ops.one_phase(busy, on_reported, NULL);
    run_all();
    assert_string_equal(calls, "prepare1 commit1");
    calls[0] = '\0';
    close_and_run();
    assert_string_equal(calls, "rollback2");
    assert_int_equal(n_reported, 1); /* the pending commit */
    assert_int_equal(reported.outcome, RM_UNKNOWN);
    service_ops.end(idle);
    service_ops.end(busy);
}

TEST(a_vague_failure_names_the_callback_and_its_result)
{
    struct rm_branch *w = service_ops.begin(rm, BRANCH, NULL, NULL);
    struct rm_prepared f = finish_of(BRANCH);

    answers[n_answers++] = -1;
    service_ops.prepare(w, BRANCH, on_reported, NULL);
    run_all();
    assert_int_equal(reported.outcome, RM_REFUSED);
    assert_non_null(
        strstr(reported_text, "prepare returned -1; to report an error, return tx_participant_fail()"));
    answers[n_answers++] = 1;
    service_ops.commit(rm, &f, on_reported, NULL);
    run_all();
    assert_non_null(strstr(reported_text, "commit returned 1;"));
    answers[n_answers++] = -999;
    service_ops.rollback(rm, &f, on_reported, NULL);
    run_all();
    assert_non_null(strstr(reported_text, "rollback returned -999;"));
    service_ops.end(w);
}

/* A duplicate request may have begun work under the name of a prepared branch. */
TEST(closing_spares_what_is_prepared)
{
    struct rm_branch *duplicate = service_ops.begin(rm, BRANCH, NULL, NULL);

    n_listed = 1;
    close_and_run();
    assert_string_equal(calls, "");
    service_ops.end(duplicate);
}

/* A one-phase commit has prepared the branch but not yet committed it. The branch stays in doubt. */
TEST(closing_between_the_phases)
{
    struct rm_branch *w = service_ops.begin(rm, BRANCH, NULL, NULL);

    service_ops.one_phase(w, on_reported, NULL);
    assert_true(run_one(0));
    close_and_run();
    assert_string_equal(calls, "prepare1");
    service_ops.end(w);
}

/* Checks of the store */

static struct rm_lineage_answer lineage;
static bool has_lineage;

static void on_lineage(void *arg, const struct rm_lineage_answer *a, const char *error)
{
    (void)arg;
    has_lineage = error == NULL;
    if (has_lineage)
        lineage = *a;
}

/* Checks against a position from another run, whose commit is `age_s` old. `commit` returns `answer` for it. */
static void check_store(long long age_s, int answer)
{
    char position[TEXT_LIMIT + 1];

    snprintf(position, sizeof position, "2 %lld " BRANCH, (long long)time(NULL) - age_s);
    calls[0] = '\0';
    answers[0] = answer;
    answers[1] = TX_OK; /* for the list */
    n_answers = 2;
    service_ops.lineage(rm, &(struct rm_lineage){position, "", "", false}, on_lineage, NULL);
    run_all();
}

TEST(test_only_a_new_run_repeats_a_commit)
{
    char position[TEXT_LIMIT + 1];

    check_store(60, TX_OK);
    assert_true(has_lineage && *lineage.lacks == '\0' && !lineage.is_successor);
    strcpy(position, lineage.position);
    service_ops.lineage(rm, &(struct rm_lineage){position, OTHER, "", false}, on_lineage, NULL);
    run_all();
    assert_string_equal(calls, "commit1");
    assert_non_null(strstr(lineage.position, OTHER));
}

TEST(test_a_store_may_forget_only_an_old_commit)
{
    check_store(60, TX_ENOTFOUND);
    assert_non_null(strstr(lineage.lacks, BRANCH));
    check_store(24 * 3600, TX_ENOTFOUND);
    assert_true(*lineage.lacks == '\0' && lineage.is_successor);
    check_store(60, TX_EIO);
    assert_false(has_lineage);
}

TEST(test_a_check_commits_no_prepared_branch)
{
    n_listed = 1;
    check_store(24 * 3600, TX_OK);
    assert_non_null(strstr(lineage.lacks, BRANCH));
    assert_string_equal(calls, "");
}

/* No votes, and mistakes */

static void vote(int answer)
{
    struct rm_branch *b = service_ops.begin(rm, BRANCH, NULL, NULL);

    answers[n_answers++] = answer;
    service_ops.prepare(b, BRANCH, on_reported, NULL);
    assert_true(run_one(0));
    service_ops.end(b);
}

static bool has_mistake(enum mistake_kind kind)
{
    return service.rm->mistakes.latest[kind].text[0] != '\0';
}

static void scan(void)
{
    service_ops.list(rm, GID_PREFIX, "", 4, on_page, NULL);
    run_all();
}

TEST(test_a_no_vote_does_not_wait_for_its_rollback)
{
    vote(TX_EBUSY);
    assert_int_equal(reported.outcome, RM_REFUSED);
    assert_true(run_one(0)); /* the list */
    for (int i = 1; i <= MISTAKE_FAILURES; i++) {
        answers[n_answers++] = TX_EIO;
        assert_true(run_one(UINT64_MAX - 1));
        assert_int_equal(has_mistake(MISTAKE_ROLLBACK), i == MISTAKE_FAILURES);
    }
    calls[0] = '\0';
    run_all();
    assert_false(has_mistake(MISTAKE_ROLLBACK));
    assert_string_equal(calls, "rollback1");
    assert_int_equal(n_reported, 1);
}

TEST(test_a_no_vote_in_one_phase_is_rolled_back_even_by_closing)
{
    struct rm_branch *b = service_ops.begin(rm, BRANCH, NULL, NULL);

    answers[n_answers++] = TX_EBUSY;
    service_ops.one_phase(b, on_reported, NULL);
    assert_true(run_one(0));
    service_ops.end(b);
    close_and_run();
    assert_string_equal(calls, "prepare1 rollback1");
}

TEST(test_a_no_to_a_duplicate_spares_the_prepared_branch)
{
    n_listed = 1;
    vote(TX_EBUSY);
    run_all();
    assert_string_equal(calls, "prepare1");
}

TEST(test_a_list_need_not_have_a_vote_that_came_meanwhile)
{
    struct rm_prepared f = finish_of(BRANCH);
    struct service_operation *list;

    vote(TX_PARTICIPANT_LATER);
    service_ops.list(rm, GID_PREFIX, "", 4, on_page, NULL);
    list = service_take(&service, 0);
    list->answer = service_call(&service, list);
    service_answer(&service, BRANCH, TX_OK, NULL);
    service_done(&service, service_find(&service, BRANCH));
    service_done(&service, list);
    assert_false(has_mistake(MISTAKE_OMITTED));
    scan();
    assert_true(has_mistake(MISTAKE_OMITTED));
    answers[n_answers++] = TX_EHEURISTIC;
    service_ops.commit(rm, &f, on_reported, NULL);
    run_all();
    assert_false(has_mistake(MISTAKE_OMITTED));
}

TEST(test_a_list_need_not_have_a_branch_whose_commit_is_open)
{
    struct rm_prepared f = finish_of(BRANCH);

    n_listed = 1;
    vote(TX_OK);
    scan();
    answers[n_answers++] = TX_PARTICIPANT_LATER;
    service_ops.commit(rm, &f, on_reported, NULL);
    n_listed = 0;
    scan();
    assert_false(has_mistake(MISTAKE_OMITTED));
}

TEST(test_a_statement_is_late_only_after_its_transaction)
{
    struct rm_branch *b = service_ops.begin(rm, BRANCH, NULL, NULL);

    answers[n_answers++] = TX_PARTICIPANT_LATER;
    assert_int_equal(service_ops.exec(b, &(struct rm_statement){.text = "take"}, on_rows, NULL, NULL), TX_OK);
    assert_true(run_one(0));
    mistakes_check_answers(service.rm, MISTAKE_UNANSWERED_MS);
    service_ops.abandon(b, on_reported, NULL);
    mistakes_check_answers(service.rm, MISTAKE_UNANSWERED_MS - 1);
    assert_false(has_mistake(MISTAKE_UNANSWERED));
    mistakes_check_answers(service.rm, MISTAKE_UNANSWERED_MS);
    assert_true(has_mistake(MISTAKE_UNANSWERED));
    service_answer(&service, BRANCH, TX_ESTATEMENT, NULL);
    service_done(&service, service_find(&service, BRANCH));
    assert_false(has_mistake(MISTAKE_UNANSWERED));
    service_ops.end(b);
}

TEST(test_votes_and_commits_take_turns_with_a_long_queue)
{
    struct rm_branch *b[4];
    char gid[GID_SIZE];

    for (int i = 0; i < 4; i++) {
        snprintf(gid, sizeof gid, "%.*s%d", (int)strlen(BRANCH) - 1, BRANCH, i + 1);
        b[i] = service_ops.begin(rm, gid, NULL, NULL);
        assert_int_equal(service_ops.exec(b[i], &(struct rm_statement){.text = "take"}, on_rows, NULL, NULL),
                         TX_OK);
    }
    service_ops.prepare(b[3], gid, on_reported, NULL); /* must not pass its own statement */
    service_ops.commit(rm, &(struct rm_prepared){.gid = BRANCH "5"}, on_reported, NULL);
    service_ops.commit(rm, &(struct rm_prepared){.gid = BRANCH "6"}, on_reported, NULL);
    run_all();
    assert_string_equal(calls, "commit5 exec1 commit6 exec2 exec3 exec4 prepare4");
    for (int i = 0; i < 4; i++)
        service_ops.end(b[i]);
}

TEST(test_a_journal_s_author_gets_no_advice_on_other_callbacks)
{
    struct service_operation failed = {.rm = service.rm, .branch = BRANCH, .text = "the disk is full"};
    cJSON *answer = cJSON_CreateObject();
    const cJSON *findings = cJSON_AddArrayToObject(answer, "findings");
    char *text;

    service.has_journal = true;
    service.rm->mistakes.latest[MISTAKE_STRANGE_NAME].text[0] = '\0'; /* a journal lists no such name */
    vote(TX_PARTICIPANT_LATER);
    mistakes_check_answers(service.rm, MISTAKE_UNANSWERED_MS);
    for (int i = 0; i < MISTAKE_FAILURES; i++) {
        mistakes_note_failure(&failed, MISTAKE_REPEATED_COMMIT, true);
        mistakes_note_failure(&failed, MISTAKE_ROLLBACK, true);
    }
    mistakes_add_findings(service.rm, answer);
    assert_int_equal(cJSON_GetArraySize(findings), 3);
    text = cJSON_PrintUnformatted(answer);
    assert_non_null(strstr(text, "the disk is full"));
    assert_non_null(strstr(text, "\"check\":\"callbacks\"")); /* scripts may select findings by this name */
    assert_null(strstr(text, "TX_"));
    assert_null(strstr(text, "tx_participant"));
    cJSON_free(text);
    cJSON_Delete(answer);
}

TEST(test_a_vote_waits_for_the_check_of_the_store)
{
    static struct rm_gate gate;
    struct rm_branch *b = service_ops.begin(rm, BRANCH, NULL, NULL);

    service.rm->options.gate = &gate;
    for (enum standing s = STANDING_PRIMARY; s <= STANDING_OTHER; s++) {
        rm_gate_begin(&gate, 1);
        assert_int_equal(admitted(BRANCH), TX_OK);
        service_ops.prepare(b, BRANCH, on_reported, NULL);
        assert_false(run_one(uv_now(&loop)));
        gate.standing = s;
        service_ops.resume(rm);
        run_all();
        assert_int_equal(reported.outcome, s == STANDING_PRIMARY ? RM_DONE : RM_REFUSED);
        assert_int_equal(admitted(BRANCH), s == STANDING_PRIMARY ? TX_OK : TX_EUNREACHABLE);
    }
    assert_string_equal(calls, "prepare1 rollback1 rollback1");
    service_ops.end(b);
}
