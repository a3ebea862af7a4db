/* Tests which branches a client prepares and finishes itself, in which order, and what it reports about them.
 * The coordinator and the branches are scripted. */
#include <stdlib.h>

#include "libtx/shared/protocol/call_vote.h"
#include "libtx/txn/commit/commit_internal.h"
#include "libtx/txn/core/conn.h"
#include "libtx/txn/requests/refusals.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

#define SERVED "1/5 bank"

static struct fake_coordinator *fake;
static struct tx_client *client;
static struct txn *t;
static struct tx_error e;

static struct {
    atomic_bool aborts;          /* because the resource "a" is unavailable */
    atomic_uchar heuristic;      /* enum heuristic, in each decision */
    atomic_uint n_incomplete;    /* so many requests for completion learn that a branch is unfinished */
    atomic_int completion_error; /* the answer to a request for completion, if not 0 */
    atomic_bool has_finished_writers, was_handed_over, was_named;
    atomic_uint n_finished; /* the branches that the last request for completion has reported */
} leader;

static char finished[64]; /* the branches that the client has committed or rolled back, in that order */

/* The coordinator */

static int answer(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    const struct wire_decide *request = &in->decide;

    (void)k;
    if (in->type == WIRE_IDENTIFY) {
        out->type = WIRE_IDENTITY;
        out->identity.identity = SERVED;
        return 1;
    }
    fake_answer_well(in, out);
    if (in->type != WIRE_DECIDE)
        return 1;
    leader.was_handed_over |= request->agents_finish != 0;
    leader.was_named |= request->label != NULL && strcmp(request->label, "order 7") == 0;
    leader.has_finished_writers |= request->wait == WAIT_WRITERS;
    out->decided.completed = request->wait == WAIT_COMPLETED && leader.n_incomplete == 0;
    if (leader.aborts)
        out->decided = (struct wire_decided){.verdict = VERDICT_ABORT,
                                             .reason = "a is drained",
                                             .cause = {.reason = WIRE_REASON_UNAVAILABLE},
                                             .resource = "a"};
    out->decided.heuristic = leader.heuristic;
    if (request->wait != WAIT_COMPLETED)
        return 1;
    leader.n_incomplete -= leader.n_incomplete > 0;
    leader.n_finished = (unsigned)request->acks.n_finished;
    return leader.completion_error != 0 ? fake_error(out, leader.completion_error, NULL) : 1;
}

/* The driver. A branch's link is the SQLSTATE with which it refuses to prepare, or NULL. */

static bool ready(struct txn_branch *b)
{
    (void)b;
    return true;
}

static void start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    size_t n = strlen(finished);

    (void)deadline_ms;
    if (op == OP_COMMIT_PREPARED && b->is_last)
        assert_true(leader.has_finished_writers);
    if (op == OP_COMMIT_PREPARED || op == OP_ROLLBACK_PREPARED)
        snprintf(finished + n, sizeof finished - n, "%c%s", op == OP_COMMIT_PREPARED ? '+' : '-', b->resource);
}

static bool step(struct txn_branch *b)
{
    b->wrote = true;
    b->answer = b->op == OP_PREPARE && b->link != NULL ? ANSWER_NO : ANSWER_YES;
    if (b->answer == ANSWER_NO) {
        err_set(&b->cause, TX_EROLLBACK, "refused");
        snprintf(b->detail.sqlstate, sizeof b->detail.sqlstate, "%s", (const char *)b->link);
    }
    return true;
}

static void release(struct txn_branch *b)
{
    (void)b;
}

static const char *identity(struct txn_branch *b)
{
    return strcmp(b->resource, "astray") == 0 ? "1/6 shop" : SERVED;
}

static const struct branch_driver driver = {
    .ready = ready, .start = start, .step = step, .release = release, .identity = identity};

/* Transactions */

static struct txn_branch *add(enum branch_kind kind, const char *resource)
{
    struct txn_branch *b;

    assert_int_equal(txn_add_branch(t, kind, resource, &driver, NULL, &b, &e), TX_OK);
    return b;
}

static void assert_commit(int code, const char *part, const char *expected_finished)
{
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), code);
    if (code != TX_OK && strstr(e.msg, part) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", e.msg, part);
    assert_string_equal(finished, expected_finished);
}

FIXTURE(set_up)
{
    struct tx_client_options o = {
        .commit_timeout_ms = 20000, .application_name = "test", .insecure = 1, .parallel_commit = -1};

    memset(&leader, 0, sizeof leader);
    *finished = '\0';
    fake = fake_start(answer);
    o.coordinators = fake->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
}

FIXTURE(tear_down)
{
    txn_free(t);
    tx_client_close(client);
    fake_stop(fake);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* Phase one */

TEST(test_a_branch_in_the_wrong_database_is_rolled_back)
{
    add(BRANCH_DIRECT, "a");
    add(BRANCH_DIRECT, "astray");
    assert_commit(TX_EROLLBACK, "its connection leads to shop", "-a-astray");
}

static void commit_for_tenants(unsigned n)
{
    for (unsigned i = 0; i < n;) {
        struct txn_branch *b;
        struct txn *other;
        char name[32];

        assert_int_equal(txn_begin(client, &other, &e), TX_OK);
        for (unsigned k = 0; k < 50; k++) {
            snprintf(name, sizeof name, "tenant%u", i++);
            assert_int_equal(txn_add_branch(other, BRANCH_DIRECT, name, &driver, NULL, &b, &e), TX_OK);
        }
        assert_int_equal(txn_commit(other, TXN_COMPLETED, &e), TX_OK);
        txn_free(other);
    }
    *finished = '\0';
}

TEST(test_a_client_remembers_a_thousand_resources)
{
    commit_for_tenants(1000);
    fake->asked[WIRE_IDENTIFY] = 0;
    commit_for_tenants(1000);
    /* A busy machine may repeat a few requests that timed out. */
    assert_in_range(fake->asked[WIRE_IDENTIFY], 0, 20);
}

/* Acts like another thread that visits many tenants while this branch prepares. */
static bool step_after_evictions(struct txn_branch *b)
{
    if (b->op == OP_PREPARE)
        commit_for_tenants(RESOURCE_NOTE_LIMIT);
    return step(b);
}

TEST(test_an_eviction_does_not_hide_a_wrong_database)
{
    static struct branch_driver slow;

    slow = driver;
    slow.step = step_after_evictions;
    add(BRANCH_DIRECT, "a");
    add(BRANCH_DIRECT, "astray")->driver = &slow;
    assert_commit(TX_EROLLBACK, "its connection leads to shop", "-a-astray");
}

static const struct refusal {
    const char *name;
    char *sqlstate;
    bool is_temporary;
} refusals[] = {
    {"test_a_presumed_writer_makes_an_unsupported_prepare_temporary", "0A000", true},
    {"test_a_presumed_writer_makes_a_disabled_prepare_temporary", "55000", true},
    {"test_a_presumed_writer_leaves_a_violated_constraint_final", "23505", false},
};

static void refuse_beside_a_presumed_writer(void **state)
{
    const struct refusal *r = *state;
    struct tx_cause cause;

    add(BRANCH_DIRECT, "a")->is_presumed = true;
    add(BRANCH_DIRECT, "b")->link = r->sqlstate;
    assert_commit(TX_EROLLBACK, "refused", "-a");
    txn_cause(t, &cause, sizeof cause);
    assert_int_equal(cause.is_temporary, r->is_temporary);
}

TEST_ROWS(refusals, refuse_beside_a_presumed_writer);

TEST(test_a_withdrawn_request_leaves_the_blame_to_the_lost_one)
{
    struct exchange withdrawn = {.was_withdrawn = true};
    struct txn_branch branches[] = {{.resource = "a", .answer = ANSWER_NO, .exchange = &withdrawn},
                                    {.resource = "b", .answer = ANSWER_LOST, .cause = {.msg = "b is silent"}}};
    struct commit c = {.txn = &(struct txn){.branches = {&branches[0], &branches[1]}, .n_branches = 2}};

    commit_fail_branch(&c, &branches[0]);
    assert_string_equal(c.error.msg, "rolled back: b is silent");
}

/* The decision */

TEST(test_the_request_has_the_name_of_the_transaction)
{
    assert_int_equal(txn_set_name(t, "order 7"), TX_OK);
    add(BRANCH_DIRECT, "a");
    add(BRANCH_DIRECT, "b");
    assert_commit(TX_OK, "", "+a+b");
    assert_true(leader.was_named);
}

TEST(test_an_abort_gives_its_reason_and_marks_the_unavailable_resource)
{
    leader.aborts = true;
    add(BRANCH_DIRECT, "a");
    add(BRANCH_DIRECT, "b");
    assert_commit(TX_EROLLBACK, "rolled back: a is drained", "-a-b");
    assert_true(refusals_include(client, "a"));
    assert_false(refusals_include(client, "b"));
}

TEST(test_a_request_that_reaches_no_coordinator_may_be_retried)
{
    const struct tx_error outage = {TX_EUNREACHABLE, "no coordinator answered"};
    struct commit c = {.txn = t, .phase = PHASE_DECIDE, .decision = DECISION_UNREQUESTED};

    commit_follow_decision(&c, outage.code, NULL, &outage);
    assert_int_equal(c.code, TX_EROLLBACK);
    assert_true(c.cause.is_temporary);
}

/* Phase two */

TEST(test_the_client_rolls_back_its_pooled_branch)
{
    add(BRANCH_DIRECT, "a")->is_pooled = true;
    add(BRANCH_DIRECT, "b")->link = "23505";
    assert_commit(TX_EROLLBACK, "refused", "-a");
}

TEST(test_the_client_commits_a_marked_branch_after_the_remote_writers)
{
    add(BRANCH_DIRECT, "a");
    add(BRANCH_DIRECT, "last")->is_last = true;
    add(BRANCH_REMOTE, "remote");
    assert_commit(TX_OK, "", "+a+last");
    assert_false(leader.was_handed_over);
}

TEST(test_a_locker_behind_a_remote_marked_branch_is_left_to_the_agents)
{
    add(BRANCH_REMOTE, "remote");
    add(BRANCH_REMOTE, "last")->is_last = true;
    add(BRANCH_DIRECT, "locker")->only_locks = true;
    assert_commit(TX_OK, "", "");
    assert_true(leader.was_handed_over);
}

/* So the two kinds of branches commit at the same time. */
TEST(test_completion_is_requested_before_the_direct_branches_have_committed)
{
    add(BRANCH_DIRECT, "a");
    add(BRANCH_REMOTE, "remote");
    leader.n_finished = 1;
    assert_commit(TX_OK, "", "+a");
    assert_int_equal(leader.n_finished, 0);
    assert_false(leader.was_handed_over);
}

TEST(test_the_client_asks_until_the_agents_have_finished)
{
    leader.n_incomplete = 2;
    add(BRANCH_DIRECT, "a");
    add(BRANCH_REMOTE, "remote");
    assert_commit(TX_OK, "", "+a");
    assert_int_equal(leader.n_incomplete, 0);
}

TEST(test_a_restored_group_cannot_finish_a_committed_transaction)
{
    leader.completion_error = TX_ESESSION;
    add(BRANCH_DIRECT, "a");
    add(BRANCH_REMOTE, "remote");
    assert_commit(TX_ETIMEOUT, "an operator finishes it", "+a");
}

TEST(test_a_resolved_transaction_reports_no_single_branches)
{
    struct finished_branch unreported[BRANCH_LIMIT];
    size_t n;

    add(BRANCH_DIRECT, "a");
    add(BRANCH_DIRECT, "b");
    assert_commit(TX_OK, "", "+a+b");
    pthread_mutex_lock(&client->session.mutex);
    n = finished_branches_copy(&client->session.finished, unreported);
    pthread_mutex_unlock(&client->session.mutex);
    assert_int_equal(n, 0);
}

/* A caller that gives up */

static struct commit give_up_in(enum commit_phase phase)
{
    struct commit c = {.txn = t, .phase = phase, .decision = DECISION_COMMIT, .deadline_ms = UINT64_MAX};

    commit_give_up(&c);
    return c;
}

TEST(test_giving_up_interrupts_neither_the_decision_nor_phase_two)
{
    const enum commit_phase cut[] = {PHASE_VOTE, PHASE_STAGE, PHASE_SINGLE, PHASE_YIELD};
    const enum commit_phase kept[] = {PHASE_DECIDE, PHASE_CONFIRM, PHASE_COMMIT, PHASE_ROLLBACK};

    for (size_t i = 0; i < sizeof cut / sizeof *cut; i++)
        assert_int_not_equal(give_up_in(cut[i]).deadline_ms, UINT64_MAX);
    for (size_t i = 0; i < sizeof kept / sizeof *kept; i++)
        assert_int_equal(give_up_in(kept[i]).deadline_ms, UINT64_MAX);
    assert_int_equal(give_up_in(PHASE_AWAIT).phase, PHASE_OVER);
}

/* Codes */

static const struct ending {
    const char *name;
    bool aborts;
    enum heuristic heuristic;
    int code;
    const char *part;
} endings[] = {
    {"test_a_commit_without_a_heuristic", false, HEURISTIC_NONE, TX_OK, ""},
    {"test_a_commit_with_a_heuristic_commit", false, HEURISTIC_COMMIT, TX_OK, ""},
    {"test_a_commit_with_a_heuristic_rollback", false, HEURISTIC_ROLLBACK, TX_EHEURISTIC,
     "commit; a branch was"},
    {"test_a_commit_with_a_hazard", false, HEURISTIC_HAZARD, TX_EHAZARD, "commit; a branch may"},
    {"test_an_abort_without_a_heuristic", true, HEURISTIC_NONE, TX_EROLLBACK, "drained"},
    {"test_an_abort_with_a_heuristic_commit", true, HEURISTIC_COMMIT, TX_EHEURISTIC, "rollback; a branch was"},
    {"test_an_abort_with_a_heuristic_rollback", true, HEURISTIC_ROLLBACK, TX_EROLLBACK, "drained"},
    {"test_an_abort_with_a_hazard", true, HEURISTIC_HAZARD, TX_EHAZARD, "rollback; a branch may"},
};

static void end_with_a_heuristic(void **state)
{
    const struct ending *r = *state;

    leader.aborts = r->aborts;
    leader.heuristic = (unsigned char)r->heuristic;
    add(BRANCH_DIRECT, "a");
    add(BRANCH_REMOTE, "remote");
    assert_commit(r->code, r->part, r->aborts ? "-a" : "+a");
}

TEST_ROWS(endings, end_with_a_heuristic);

static const struct refused_vote {
    const char *name;
    int code;
    bool lacks_nested_vote;
    int of_accept, of_commit;
} refused_votes[] = {
    {"test_a_vote_with_a_rollback", TX_EROLLBACK, false, TX_EROLLBACK, TX_EROLLBACK},
    {"test_a_vote_with_a_deadlock", TX_EDEADLOCK, false, TX_EDEADLOCK, TX_EROLLBACK},
    {"test_a_vote_with_a_heuristic", TX_EHEURISTIC, false, TX_EHEURISTIC, TX_EHEURISTIC},
    {"test_a_vote_with_a_hazard", TX_EHAZARD, false, TX_EHAZARD, TX_EHAZARD},
    {"test_an_incomplete_vote_with_a_rollback", TX_EROLLBACK, true, TX_EPROTO, TX_EROLLBACK},
    {"test_an_incomplete_vote_with_a_deadlock", TX_EDEADLOCK, true, TX_EPROTO, TX_EROLLBACK},
    {"test_an_incomplete_vote_with_a_heuristic", TX_EHEURISTIC, true, TX_EHEURISTIC, TX_EHEURISTIC},
    {"test_an_incomplete_vote_with_a_hazard", TX_EHAZARD, true, TX_EHAZARD, TX_EHAZARD},
};

static void accept_a_refusal(void **state)
{
    const struct refused_vote *r = *state;
    const struct call_vote vote = {
        .code = r->code, .text = "sold out", .lacks_nested_vote = r->lacks_nested_vote};
    tx_call *call;
    char *text;

    t->calls.term = 1; /* the scripted coordinator reports none */
    assert_int_equal(txn_call(t, "stock", &call, &e), TX_OK);
    text = call_vote_format(&vote, tx_call_context(call));
    assert_int_equal(txn_accept(call, text, &e), r->of_accept);
    free(text);
    assert_commit(r->of_commit, "sold out", "");
}

TEST_ROWS(refused_votes, accept_a_refusal);
