/* Tests how a client handles the coordinator's answer to a request for a decision, or the lack of one. The
 * coordinator and the branches are scripted. */
#include "libtx/client/requests/servers_internal.h"
#include "libtx/txn/core/txn.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

enum { COMMITS = 3, FIRST_COMMITS = 16, SHORT_MS = 400, LONG_MS = 2200 };

static struct fake_coordinator *fake;

/* Guarded by the fake's mutex. */
static struct {
    bool silent;      /* answer no request for a decision */
    bool silent_once; /* answer no request that waits for completion */
    int abort_code;   /* the error for a request for ABORT, or 0 to grant it */
    int refusal;      /* the error for each request for a decision, or 0 */
    unsigned n_lost;  /* the requests for a decision that get no answer before that */
    bool reports_outcomes;
    bool reads_id;          /* the program reads the id before each commit */
    uint64_t hurried;       /* the transaction whose finished branches must be reported at once */
    char asked[8];          /* what each request waited for: c for completion, d for the decision */
    unsigned acks[COMMITS]; /* how many transactions each request acknowledged */
    unsigned n;
    bool
        is_last_waiting; /* a remote branch waits until a request reports the direct ones, or hands them over */
    bool was_resolved, was_handed_over, is_agent_stuck;
} play;

/* the coordinator */

static unsigned count_acknowledged(const struct wire_acks *acks)
{
    unsigned n = 0;

    for (size_t i = 0; i < acks->n_acknowledged; i++)
        n += (unsigned)(acks->acknowledged[i].to - acks->acknowledged[i].from + 1);
    return n;
}

/* A request that is sent again counts once. */
static void note_request(char letter)
{
    size_t n = strlen(play.asked);

    if ((n == 0 || play.asked[n - 1] != letter) && n + 1 < sizeof play.asked)
        play.asked[n] = letter;
}

static int decide(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    fake_answer_well(in, out);
    if (in->type == WIRE_OUTCOME) {
        out->outcome_is.outcome = TX_OUTCOME_PENDING;
        return play.reports_outcomes;
    }
    if (in->type != WIRE_DECIDE)
        return 1;
    if (play.refusal != 0)
        return k->asked[WIRE_DECIDE] <= play.n_lost ? 0 : fake_error(out, play.refusal, NULL);
    out->decided.report_at_once = in->decide.id.sequence == play.hurried;
    if (play.is_last_waiting) {
        play.was_resolved |= in->decide.acks.n_resolved > 0;
        play.was_handed_over |= in->decide.agents_finish != 0;
        out->decided.completed = play.was_resolved || play.was_handed_over;
        out->decided.report_at_once = !out->decided.completed;
    }
    if (play.is_agent_stuck)
        out->decided.completed = 0;
    note_request(in->decide.wait == WAIT_COMPLETED ? 'c' : 'd');
    if (play.n < COMMITS)
        play.acks[play.n++] = count_acknowledged(&in->decide.acks);
    if (in->decide.verdict == VERDICT_ABORT && play.abort_code != 0)
        return fake_error(out, play.abort_code, NULL);
    return !play.silent && !(play.silent_once && in->decide.wait == WAIT_COMPLETED);
}

/* The driver: "lost" branches lose their votes, "dies" loses its commit, and "untold" votes no, but may still
 * be prepared. Others succeed. */

static bool ready(struct txn_branch *b)
{
    (void)b;
    return true;
}

static unsigned sibling_ops; /* a bit for each operation that began while its transaction was a committer */
static unsigned started_ops; /* a bit for each operation that began */

static void start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    (void)deadline_ms;
    started_ops |= 1U << op;
    if (b->txn->waiter->committer.is_preparing)
        sibling_ops |= 1U << op;
}

static bool step(struct txn_branch *b)
{
    b->answer = b->op == OP_PREPARE && strncmp(b->resource, "lost", 4) == 0 ? ANSWER_LOST : ANSWER_YES;
    if (b->op == OP_COMMIT_PREPARED && strcmp(b->resource, "dies") == 0)
        b->answer = ANSWER_LOST;
    b->rollback_pending = strcmp(b->resource, "untold") == 0;
    if (b->rollback_pending && b->op == OP_PREPARE)
        b->answer = ANSWER_NO;
    b->wrote = true;
    b->is_pooled = strcmp(b->resource, "pooled") == 0;
    if (b->answer != ANSWER_YES)
        err_set(&b->cause, TX_EROLLBACK, "%s: lost", b->resource);
    return true;
}

static size_t wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    (void)b;
    (void)fd;
    *until_ms = clock_now_ms() + 1;
    return 0;
}

static void abandon(struct txn_branch *b)
{
    b->answer = ANSWER_LOST;
}

static void release(struct txn_branch *b)
{
    (void)b;
}

static const struct branch_driver driver = {
    .ready = ready, .start = start, .step = step, .wants = wants, .abandon = abandon, .release = release};

/* transactions */

static struct tx_client *open_client(unsigned commit_timeout_ms)
{
    const struct tx_client_options o = {.coordinators = fake->address,
                                        .commit_timeout_ms = commit_timeout_ms,
                                        .application_name = "test",
                                        .insecure = 1};
    struct tx_client *client;
    struct tx_error e;

    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    return client;
}

static int commit(struct tx_client *client, enum branch_kind kind, const char *first, const char *second,
                  struct tx_error *e)
{
    struct txn_branch *b;
    struct txn *t;
    int rc;

    assert_int_equal(txn_begin(client, &t, e), TX_OK);
    assert_int_equal(txn_add_branch(t, kind, first, &driver, NULL, &b, e), TX_OK);
    assert_int_equal(
        txn_add_branch(t, strcmp(second, "jobs") == 0 ? BRANCH_REMOTE : kind, second, &driver, NULL, &b, e),
        TX_OK);
    if (play.reads_id)
        (void)txn_id(t);
    rc = txn_commit(t, TXN_COMPLETED, e);
    txn_free(t);
    return rc;
}

static void assert_asked(const char *expected)
{
    char asked[sizeof play.asked];

    pthread_mutex_lock(&fake->mutex);
    memcpy(asked, play.asked, sizeof asked);
    pthread_mutex_unlock(&fake->mutex);
    assert_string_equal(asked, expected);
}

FIXTURE(set_up)
{
    memset(&play, 0, sizeof play);
    started_ops = 0;
    fake = fake_start(decide);
}

FIXTURE(tear_down)
{
    fake_stop(fake);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* A coordinator keeps a decision until it is acknowledged, so the client must acknowledge each, but only
 * once. */
TEST(test_each_transaction_is_acknowledged_once)
{
    struct tx_client *client = open_client(SHORT_MS);
    struct tx_error e;

    for (int i = 0; i < COMMITS; i++)
        assert_int_equal(commit(client, BRANCH_DIRECT, "a", "b", &e), TX_OK);
    pthread_mutex_lock(&fake->mutex);
    assert_int_equal(play.acks[0], 0);
    assert_int_equal(play.acks[1], 1);
    assert_int_equal(play.acks[2], 1);
    pthread_mutex_unlock(&fake->mutex);
    tx_client_close(client);
}

/* The client falls back to asking only for the decision while it still has time. */
TEST(test_completion_takes_too_long)
{
    struct tx_client *client = open_client(LONG_MS);
    struct tx_error e;

    play.silent_once = true;
    assert_int_equal(commit(client, BRANCH_REMOTE, "a", "b", &e), TX_OK);
    assert_asked("cd");
    tx_client_close(client);
}

/* If the coordinator answers look-ups but does not decide, it must be waiting for an agent. */
TEST(test_an_agent_is_silent)
{
    struct tx_client *client = open_client(SHORT_MS);
    struct tx_error e;

    play.silent = true;
    play.reports_outcomes = true;
    assert_int_equal(commit(client, BRANCH_REMOTE, "a", "b", &e), TX_EINDOUBT);
    assert_non_null(strstr(e.msg, "no answer from the agent of a or b"));
    play.reports_outcomes = false;
    assert_int_equal(commit(client, BRANCH_REMOTE, "a", "b", &e), TX_EINDOUBT);
    assert_null(strstr(e.msg, "agent"));
    tx_client_close(client);
}

/* The group does not know the session: it was restored from a backup, and presumes no abort. */
TEST(test_nobody_can_roll_back)
{
    struct tx_client *client = open_client(SHORT_MS);
    struct tx_error e;

    play.abort_code = TX_ESESSION;
    assert_int_equal(commit(client, BRANCH_DIRECT, "lost_a", "lost_b", &e), TX_EINDOUBT);
    assert_non_null(strstr(e.msg, "no branch of"));
    tx_client_close(client);
}

TEST(test_one_branch_is_rolled_back)
{
    struct tx_client *client = open_client(SHORT_MS);
    struct tx_error e;

    play.abort_code = TX_ESESSION;
    assert_int_equal(commit(client, BRANCH_DIRECT, "a", "lost_b", &e), TX_EROLLBACK);
    tx_client_close(client);
}

static void assert_first_attempt_rolls_back(int refusal)
{
    struct tx_client *client = open_client(60000);
    struct tx_error e;
    int rc;

    play.refusal = refusal;
    rc = commit(client, BRANCH_DIRECT, "a", "b", &e);
    /* On a busy machine the client may have resent its request before the refusal came. */
    if (rc != TX_EINDOUBT || fake->asked[WIRE_DECIDE] == 1) {
        assert_int_equal(rc, TX_EROLLBACK);
        assert_true(started_ops & 1U << OP_ROLLBACK_PREPARED);
    }
    tx_client_close(client);
}

static void assert_resend_stays_in_doubt(int refusal)
{
    struct tx_client *client = open_client(60000);
    struct tx_error e;

    play.refusal = refusal;
    play.n_lost = 1;
    assert_int_equal(commit(client, BRANCH_DIRECT, "a", "b", &e), TX_EINDOUBT);
    assert_false(started_ops & (1U << OP_ROLLBACK_PREPARED | 1U << OP_COMMIT_PREPARED));
    tx_client_close(client);
}

TEST(test_a_restored_group_refuses_the_first_attempt)
{
    assert_first_attempt_rolls_back(TX_ESESSION);
}

/* The group from before the restore may have decided to commit, and its answer was lost. */
TEST(test_a_restored_group_refuses_after_an_unanswered_attempt)
{
    assert_resend_stays_in_doubt(TX_ESESSION);
}

TEST(test_a_number_is_forgotten_at_the_first_attempt)
{
    assert_first_attempt_rolls_back(TX_ENOTFOUND);
}

/* The first attempt may have committed, before another copy of the client acknowledged the number. */
TEST(test_a_number_is_forgotten_after_an_unanswered_attempt)
{
    assert_resend_stays_in_doubt(TX_ENOTFOUND);
}

TEST(test_branches_are_reported_at_once_only_at_first_and_on_request)
{
    struct tx_client *client = open_client(0);
    struct tx_error e;
    unsigned reports;

    pthread_mutex_lock(&fake->mutex);
    play.hurried = FIRST_COMMITS + 2;
    play.reads_id = true;
    pthread_mutex_unlock(&fake->mutex);
    for (int i = 0; i < FIRST_COMMITS + COMMITS; i++)
        assert_int_equal(commit(client, BRANCH_DIRECT, "a", "b", &e), TX_OK);
    tx_client_close(client);
    pthread_mutex_lock(&fake->mutex);
    reports = fake->asked[WIRE_RESOLVED];
    pthread_mutex_unlock(&fake->mutex);
    assert_int_equal(reports, FIRST_COMMITS + 1);
}

TEST(test_the_unfinished_branch_is_named)
{
    struct tx_client *client = open_client(LONG_MS);
    struct tx_error e;

    play.silent_once = play.is_agent_stuck = true;
    assert_int_equal(commit(client, BRANCH_DIRECT, "dies", "b", &e), TX_ETIMEOUT);
    assert_string_equal(e.msg, "committed; the branch on dies is not finished yet, its agent will finish it");
    assert_int_equal(commit(client, BRANCH_REMOTE, "a", "b", &e), TX_ETIMEOUT);
    assert_string_equal(e.msg, "committed; the branch on a or b is not finished yet, its agent will "
                               "finish it; txadmin show says which");
    tx_client_close(client);
}

static void commit_before_jobs(const char *database, bool is_committed)
{
    struct tx_client *client = open_client(60000);
    struct tx_error e;
    bool was_resolved, was_handed_over;
    unsigned reports;

    client->session.n_first_commits = FIRST_COMMITS;
    play.is_last_waiting = true;
    assert_int_equal(commit(client, BRANCH_DIRECT, database, "jobs", &e), TX_OK);
    assert_asked("dc");
    tx_client_close(client);
    pthread_mutex_lock(&fake->mutex);
    was_resolved = play.was_resolved;
    was_handed_over = play.was_handed_over;
    reports = fake->asked[WIRE_RESOLVED];
    pthread_mutex_unlock(&fake->mutex);
    assert_int_equal(was_resolved, is_committed);
    assert_int_equal(was_handed_over, !is_committed);
    assert_int_equal(reports, 0);
}

TEST(test_the_request_for_completion_reports_committed_branches)
{
    commit_before_jobs("a", true);
}

TEST(test_a_branch_that_is_left_to_agents_is_not_reported)
{
    commit_before_jobs("dies", false);
}

TEST(test_a_branch_that_may_be_prepared_is_handed_over)
{
    struct tx_client *client = open_client(LONG_MS);
    struct tx_error e;

    assert_int_equal(commit(client, BRANCH_DIRECT, "a", "untold", &e), TX_EROLLBACK);
    assert_asked("d");
    tx_client_close(client);
}

TEST(test_a_transaction_is_a_committer_while_it_prepares)
{
    struct tx_client *client = open_client(LONG_MS);
    struct tx_error e;

    rpcs_set_commit_delay(client->rpcs, COMMIT_DELAY_ON);
    client_note_write(client, "a", true);
    client_note_write(client, "b", true);
    client_note_write(client, "untold", true);
    sibling_ops = 0;
    assert_int_equal(commit(client, BRANCH_DIRECT, "a", "b", &e), TX_OK);
    assert_int_equal(sibling_ops, 1U << OP_ASK | 1U << OP_PREPARE);
    sibling_ops = 0;
    assert_int_equal(commit(client, BRANCH_DIRECT, "a", "untold", &e), TX_EROLLBACK);
    assert_int_equal(sibling_ops, 1U << OP_ASK | 1U << OP_PREPARE);
    tx_client_close(client);
}

TEST(test_only_a_commit_of_remote_branches_goes_in_a_slow_batch)
{
    struct tx_client *client = open_client(LONG_MS);
    const struct rpc_batch *slow = &client->rpcs->leader->slow;
    struct tx_error e;

    assert_int_equal(commit(client, BRANCH_DIRECT, "a", "b", &e), TX_OK);
    assert_int_equal(slow->sent[0].sent_ms, 0);
    assert_int_equal(commit(client, BRANCH_REMOTE, "a", "b", &e), TX_OK);
    assert_int_not_equal(slow->sent[0].sent_ms, 0);
    tx_client_close(client);
}

TEST(test_agents_get_a_pooled_branch_at_once)
{
    struct tx_client *client = open_client(LONG_MS);
    struct tx_error e;

    play.is_last_waiting = true;
    play.silent_once = true; /* no agent runs, so the client commits in the end */
    assert_int_equal(commit(client, BRANCH_DIRECT, "a", "pooled", &e), TX_OK);
    pthread_mutex_lock(&fake->mutex);
    assert_true(play.was_handed_over);
    pthread_mutex_unlock(&fake->mutex);
    tx_client_close(client);
}
