/* test_commit: how transactions end for any answers from the branches and the coordinator. Runs thousands of
 * random scripts against a fake coordinator and a fake driver, and checks the invariants after each. A failure
 * prints the seed; set TEST_SEED in the environment to repeat it. */
#include "libtx/txn/core/txn.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

enum { SCRIPTS = 2500, STAGED_LEAST = 300, BRANCHES = 3, OPS = OP_ROLLBACK_PREPARED + 1 };

enum decision { DECIDE_COMMIT, DECIDE_ABORT, DECIDE_NO_SESSION, DECIDE_NOTHING, DECISIONS };

/* How the coordinator answers a request to stage. Most scripts use STAGE_WELL. */
enum staging { STAGE_WELL, STAGE_FENCED, STAGE_NOTHING };

/* One branch's scripted answers, and the operations that were started on it. */
struct script {
    enum branch_answer answers[OPS];
    bool doubtful;        /* libtx must check that the connection is still in the branch */
    unsigned busy, delay; /* BUSY answers before *_PREPARED gets its answer; steps until an answer */
    unsigned waited;
    unsigned started[OPS];
    int ended; /* TX_EHEURISTIC or TX_EHAZARD if a no means that somebody else ended the branch, else 0 */
};

static struct {
    enum decision decision;
    enum staging staging;
    bool settled; /* agents find all staged branches prepared before the client asks for ABORT */
    enum txn_return when;
    bool logged;
    uint64_t session, sequence;
    struct script branches[BRANCHES];
    size_t n, n_direct;
    /* Returned to a request for ABORT that waits for completion. */
    enum heuristic abort_heuristic;
    /* Returned to a request for COMMIT that waits only for the decision, but not to one that waits for
     * completion. */
    enum heuristic commit_heuristic;
} play; /* written while the coordinator's thread waits for its mutex */

static atomic_bool parallel, asked_stage, asked_commit, asked_abort;
static _Atomic enum verdict stands; /* the verdict that the coordinator has recorded */
static atomic_int abort_wait;       /* the enum wire_wait of the request for ABORT */

static unsigned long long seed = 20240229;

static unsigned draw(unsigned n)
{
    seed = seed * 6364136223846793005ULL + 1442695040888963407ULL;
    return (unsigned)(seed >> 33) % n;
}

/* the driver */

static bool script_ready(struct txn_branch *b)
{
    (void)b;
    return true;
}

/* Returns whether any branch is scripted to give this vote. */
static bool voted(enum branch_answer answer)
{
    for (size_t i = 0; i < play.n; i++) {
        if (play.branches[i].answers[OP_PREPARE] == answer)
            return true;
    }
    return false;
}

static bool script_holds(struct txn_branch *b)
{
    return !((struct script *)b->link)->doubtful;
}

/* True if the client has not asked for COMMIT, or if the coordinator aborts or rejects the request. */
static bool cannot_be_committed(void)
{
    return !asked_commit || play.decision == DECIDE_ABORT || play.decision == DECIDE_NO_SESSION;
}

static void script_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct script *s = b->link;

    (void)deadline_ms;
    s->started[op]++;
    s->waited = 0;
    /* No branch may commit before the coordinator has decided COMMIT, or roll back afterwards. A staged branch
     * may roll back only after a no vote or an ABORT decision. */
    if (op == OP_ROLLBACK_PREPARED && asked_stage) {
        assert_true(stands == VERDICT_ABORT || voted(ANSWER_NO));
        return;
    }
    if (op == OP_COMMIT_PREPARED)
        assert_true(asked_commit && play.decision == DECIDE_COMMIT);
    if (op == OP_ROLLBACK_PREPARED)
        assert_true(cannot_be_committed());
}

static bool script_step(struct txn_branch *b)
{
    struct script *s = b->link;
    bool finishing = b->op == OP_COMMIT_PREPARED || b->op == OP_ROLLBACK_PREPARED;

    if (s->waited++ < s->delay)
        return false;
    b->answer = s->answers[b->op];
    if (finishing && s->busy > 0) {
        s->busy--;
        b->answer = ANSWER_BUSY;
    }
    b->wrote = b->answer == ANSWER_YES;
    if (b->answer != ANSWER_YES && b->answer != ANSWER_READ_ONLY)
        err_set(&b->cause, s->ended != TX_OK ? s->ended : TX_EROLLBACK, "as scripted");
    return true;
}

static size_t script_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    (void)b;
    (void)fd;
    *until_ms = 0;
    return 0;
}

static void script_abandon(struct txn_branch *b)
{
    b->answer = ANSWER_LOST;
    err_set(&b->cause, TX_EROLLBACK, "too late");
}

static void script_release(struct txn_branch *b)
{
    (void)b;
}

static const char *script_session(struct txn_branch *b)
{
    (void)b;
    return "somebody";
}

static const struct branch_driver script_driver = {
    .ready = script_ready,
    .start = script_start,
    .step = script_step,
    .wants = script_wants,
    .abandon = script_abandon,
    .release = script_release,
    .session = script_session,
    .in_branch = script_holds,
};

/* the coordinator */

static int answer_what_stands(struct wire_message *out)
{
    if (play.decision == DECIDE_NO_SESSION)
        return fake_error(out, TX_ESESSION, NULL);
    out->decided.verdict = (uint8_t)stands;
    return play.decision != DECIDE_NOTHING && stands != VERDICT_NONE;
}

static int stage(struct wire_message *out)
{
    asked_stage = true;
    if (stands == VERDICT_NONE && play.staging != STAGE_NOTHING)
        stands = play.staging == STAGE_FENCED ? VERDICT_ABORT : VERDICT_STAGED;
    out->decided.verdict = (uint8_t)stands;
    return stands != VERDICT_NONE;
}

/* The coordinator prepares remote branches, so a request for COMMIT may list only unprepared remote ones. */
static int decide(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    fake_answer_well(in, out);
    if (in->type == WIRE_OPEN_SESSION)
        out->session.session = k->asked[WIRE_OPEN_SESSION];
    if (in->type != WIRE_DECIDE || in->decide.id.sequence != play.sequence ||
        in->decide.id.session != play.session)
        return 1; /* not a request to decide the current transaction */
    if (in->decide.verdict == VERDICT_STAGED)
        return stage(out);
    if (in->decide.verdict == VERDICT_ABORT) {
        asked_abort = true;
        abort_wait = in->decide.wait;
        if (in->decide.wait == WAIT_COMPLETED)
            out->decided.heuristic = (uint8_t)play.abort_heuristic;
        if (stands == VERDICT_STAGED && play.settled && !voted(ANSWER_NO))
            stands = VERDICT_COMMIT;
        if (stands != VERDICT_COMMIT)
            stands = VERDICT_ABORT;
        return asked_stage ? answer_what_stands(out) : 1;
    }
    asked_commit = true;
    if (in->decide.wait == WAIT_DECIDED)
        out->decided.heuristic = (uint8_t)play.commit_heuristic;
    if (stands == VERDICT_STAGED || (stands == VERDICT_NONE && play.decision == DECIDE_COMMIT))
        stands = VERDICT_COMMIT;
    else if (stands == VERDICT_NONE && play.decision == DECIDE_ABORT)
        stands = VERDICT_ABORT;
    return answer_what_stands(out);
}

/* one script */

static enum branch_answer draw_answer(enum branch_op op)
{
    unsigned n = draw(12);

    if (op == OP_CHECK)
        return n < 4 ? ANSWER_YES : ANSWER_NO;
    if (op == OP_ASK && n < 4)
        return ANSWER_READ_ONLY;
    if (op == OP_ROLLBACK)
        return ANSWER_YES;
    return n == 10 ? ANSWER_NO : n == 11 ? ANSWER_LOST : ANSWER_YES;
}

static void clear_play(void)
{
    memset(&play, 0, sizeof play);
    asked_stage = asked_commit = asked_abort = false;
    stands = VERDICT_NONE;
}

static void draw_play(const struct txid *id)
{
    static const int ends[] = {TX_OK, TX_EHAZARD, TX_EHEURISTIC};

    clear_play();
    play.session = id->session;
    play.sequence = id->sequence;
    play.staging = (enum staging)(draw(6) != 0 ? STAGE_WELL : 1 + (draw(25) == 0));
    play.settled = draw(2) == 0;
    play.decision = draw(500) == 0 ? DECIDE_NOTHING : (enum decision)(draw(6) < 4 ? 0 : 1 + draw(2));
    play.when = draw(4) == 0 || (parallel && draw(2) == 0) ? TXN_DECISION_LOGGED : TXN_COMPLETED;
    play.logged = draw(5) == 0;
    play.n = 1 + draw(BRANCHES);
    play.n_direct = draw(3) == 0 ? draw((unsigned)play.n + 1) : play.n;
    for (size_t i = 0; i < play.n; i++) {
        struct script *s = &play.branches[i];

        s->busy = draw(8) == 0 ? draw(3) : 0;
        s->delay = draw(2);
        s->doubtful = i < play.n_direct && draw(12) == 0;
        for (int op = OP_CHECK; op < OPS; op++)
            s->answers[op] = draw_answer((enum branch_op)op);
        if (s->doubtful && s->answers[OP_CHECK] == ANSWER_NO)
            s->ended = ends[draw(3)];
    }
}

static void add_branches(struct txn *t)
{
    for (size_t i = 0; i < play.n; i++) {
        char name[] = {'b', (char)('0' + i), '\0'};
        struct txn_branch *b;
        struct tx_error e;

        assert_int_equal(txn_add_branch(t, i < play.n_direct ? BRANCH_DIRECT : BRANCH_REMOTE, name,
                                        &script_driver, &play.branches[i], &b, &e),
                         TX_OK);
    }
}

/* Begins a transaction with the branches that `play` describes. */
static struct txn *begin_play(struct tx_client *client)
{
    struct tx_error e;
    struct txn *t;

    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    play.session = t->id.session;
    play.sequence = t->id.sequence;
    add_branches(t);
    return t;
}

/* Checks that the result `rc` is consistent with the branch's final state. */
static void check_branch(const struct txn_branch *b, int rc)
{
    const struct script *s = b->link;
    bool remote_decided = b->kind == BRANCH_REMOTE && b->state == BRANCH_ACTIVE && asked_commit;

    assert_int_equal(b->op, OP_NONE);
    assert_true(s->started[OP_ASK] + s->started[OP_PREPARE] <= 2);
    assert_true(s->started[OP_COMMIT] + s->started[OP_PREPARE] <= 1);
    switch (rc) {
    case TX_OK:
        assert_true((asked_stage && (b->state == BRANCH_LEFT || b->state == BRANCH_UNKNOWN)) ||
                    b->state == BRANCH_COMMITTED || b->state == BRANCH_READ_ONLY || remote_decided ||
                    (b->state == BRANCH_LEFT && asked_commit && play.decision == DECIDE_COMMIT));
        break;
    case TX_EROLLBACK:
        assert_true(b->state != BRANCH_COMMITTED && b->state != BRANCH_PREPARED && b->state != BRANCH_ACTIVE);
        break;
    case TX_EINDOUBT:
        assert_true(b->state != BRANCH_ROLLED_BACK &&
                    (b->state != BRANCH_LEFT || play.decision == DECIDE_NO_SESSION));
        break;
    default:
        fail_msg("unexpected result %d", rc);
    }
}

/* Returns whether a connection had left its branch. If so, checks that all branches were only rolled back. */
static bool check_looks(const struct txn *t, int rc)
{
    int want = TX_OK;

    for (size_t i = 0; i < t->n_branches; i++) {
        const struct script *s = &play.branches[i];

        if (s->doubtful && s->answers[OP_CHECK] == ANSWER_NO && want != TX_EHEURISTIC &&
            (want != TX_EHAZARD || s->ended == TX_EHEURISTIC))
            want = s->ended != TX_OK ? s->ended : TX_EROLLBACK;
    }
    if (want == TX_OK)
        return false;
    assert_int_equal(rc, want);
    assert_false(asked_commit || asked_stage);
    for (size_t i = 0; i < t->n_branches; i++) {
        for (int op = OP_ASK; op < OPS; op++)
            assert_int_equal(play.branches[i].started[op], op == OP_ROLLBACK);
    }
    return true;
}

/* A transaction must be acknowledged if its outcome is known or it never reached the coordinator. It may count
 * as resolved only if the client has finished all its branches. */
static void check_acks(struct fake_coordinator *k, struct tx_client *client, const struct txn *t, int rc)
{
    struct app_session *s = &client->session;
    bool acknowledged, resolved, open = false;

    if (play.decision == DECIDE_NO_SESSION && (asked_commit || (asked_stage && asked_abort)))
        return;
    for (size_t i = 0; i < t->n_branches; i++)
        open |= t->branches[i]->state == BRANCH_LEFT || t->branches[i]->state == BRANCH_UNKNOWN;
    pthread_mutex_lock(&k->mutex);
    pthread_mutex_lock(&s->mutex);
    acknowledged =
        ranges_contains(&s->acknowledged, t->id.sequence) || ranges_contains(&k->acknowledged, t->id.sequence);
    resolved = ranges_contains(&s->resolved, t->id.sequence) || ranges_contains(&k->resolved, t->id.sequence);
    pthread_mutex_unlock(&s->mutex);
    pthread_mutex_unlock(&k->mutex);
    assert_int_equal(acknowledged, rc != TX_EINDOUBT || !(asked_commit || asked_stage));
    if (resolved)
        assert_true((asked_commit || asked_stage) && !open && rc != TX_EINDOUBT);
}

/* A staged transaction is committed once all branches are prepared; a lost vote leaves that open. `stands` is
 * read only once, because the client's final decision can arrive in the background at any time. */
static void check_staged(int rc)
{
    bool no = voted(ANSWER_NO), lost = voted(ANSWER_LOST);
    enum verdict now = stands;

    if (rc == TX_OK)
        assert_true(!no && (now == VERDICT_COMMIT || (now == VERDICT_STAGED && !lost)));
    if (rc == TX_EROLLBACK)
        assert_true(no || now == VERDICT_ABORT);
    if (rc == TX_EINDOUBT)
        assert_false(no);
    if (!no && !lost && play.staging == STAGE_WELL)
        assert_int_equal(rc, TX_OK);
    if (asked_commit)
        assert_false(no || lost);
}

/* Checks the whole transaction: the client asks for COMMIT only if all branches voted yes, and for ABORT only
 * if not. */
static void check_play(const struct txn *t, int rc)
{
    bool no = false, gone = false;

    if (check_looks(t, rc))
        return;
    for (size_t i = 0; i < t->n_branches; i++) {
        const struct script *s = &play.branches[i];

        gone |= s->started[OP_ROLLBACK_PREPARED] > 0 && s->answers[OP_ROLLBACK_PREPARED] == ANSWER_NO;
        no |= (s->started[OP_PREPARE] > 0 && s->answers[OP_PREPARE] != ANSWER_YES) ||
              (s->started[OP_COMMIT_READ_ONLY] > 0 && s->answers[OP_COMMIT_READ_ONLY] != ANSWER_YES) ||
              (s->started[OP_ASK] > 0 && s->answers[OP_ASK] != ANSWER_YES &&
               s->answers[OP_ASK] != ANSWER_READ_ONLY);
        check_branch(t->branches[i], rc);
    }
    if (asked_stage) {
        check_staged(rc);
        return;
    }
    if (no) {
        assert_false(asked_commit);
        assert_int_equal(rc, TX_EROLLBACK);
    }
    if (asked_commit && play.decision == DECIDE_COMMIT)
        assert_int_equal(rc, TX_OK);
    if (asked_commit && play.decision == DECIDE_NO_SESSION)
        assert_int_equal(rc, TX_EROLLBACK);
    if (asked_commit && play.decision == DECIDE_NOTHING)
        assert_int_equal(rc, TX_EINDOUBT);
    if (asked_abort)
        assert_true(!asked_commit || play.decision == DECIDE_NO_SESSION ||
                    (gone && play.decision == DECIDE_ABORT));
    if (gone)
        assert_true(asked_abort && abort_wait == WAIT_COMPLETED);
}

static void run_play(struct fake_coordinator *k, struct tx_client *client)
{
    struct tx_error e;
    struct txn *t;
    int rc;

    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    if (t->id.sequence == 1) {
        pthread_mutex_lock(&k->mutex);
        ranges_remove(&k->acknowledged, 1, UINT64_MAX);
        ranges_remove(&k->resolved, 1, UINT64_MAX);
        pthread_mutex_unlock(&k->mutex);
    }
    pthread_mutex_lock(&k->mutex);
    draw_play(&t->id);
    pthread_mutex_unlock(&k->mutex);
    if (play.logged)
        (void)txn_id(t);
    add_branches(t);
    rc = txn_commit(t, play.when, &e);
    check_play(t, rc);
    check_acks(k, client, t, rc);
    assert_int_equal(txn_commit(t, play.when, &e), TX_EINVAL);
    txn_free(t);
}

static void play_many(int parallel_commit, unsigned least)
{
    const char *text = getenv("TEST_SEED");
    struct tx_client_options o = {.commit_timeout_ms = 1000,
                                  .application_name = "test",
                                  .insecure = 1,
                                  .parallel_commit = parallel_commit};
    struct fake_coordinator *k = fake_start(decide);
    struct tx_client *client;
    struct tx_error e;
    unsigned staged = 0;

    parallel = parallel_commit > 0;
    if (text != NULL)
        seed = strtoull(text, NULL, 10);
    o.coordinators = k->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    for (int i = 0; i < SCRIPTS; i++) {
        if (i % 1000 == 0)
            print_message("seed %llu\n", seed);
        run_play(k, client);
        staged += asked_stage;
    }
    tx_client_close(client);
    fake_stop(k);
    assert_true(parallel ? staged >= least : staged == 0);
}

TEST(holds_whatever_is_answered)
{
    play_many(-1, 0);
}

TEST(holds_in_parallel_commit)
{
    play_many(1, STAGED_LEAST);
}

/* Commits with one yes and one no vote. The rollback of the prepared branch then fails with `answer`. */
static int roll_back(struct tx_client *client, enum branch_answer answer, enum heuristic heuristic)
{
    struct tx_error e;
    struct txn *t;
    int rc;

    clear_play();
    play.n = play.n_direct = 2;
    play.abort_heuristic = heuristic;
    play.branches[0].answers[OP_ROLLBACK_PREPARED] = answer;
    play.branches[1].answers[OP_PREPARE] = ANSWER_NO;
    t = begin_play(client);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    assert_true(asked_abort && !asked_commit);
    assert_int_equal(t->branches[0]->state, BRANCH_LEFT);
    txn_free(t);
    return rc;
}

/* A prepared branch that is missing may have been committed by hand, so the client waits for the agents to
 * check. Agents also take over a branch whose server is unreachable, but then the client does not wait. */
TEST(not_found_is_not_rolled_back)
{
    struct tx_client_options o = {.commit_timeout_ms = 1000, .application_name = "test", .insecure = 1};
    struct fake_coordinator *k = fake_start(decide);
    struct tx_client *client;
    struct tx_error e;

    o.coordinators = k->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    assert_int_equal(roll_back(client, ANSWER_NO, HEURISTIC_NONE), TX_EROLLBACK);
    assert_int_equal(abort_wait, WAIT_COMPLETED);
    assert_int_equal(roll_back(client, ANSWER_NO, HEURISTIC_COMMIT), TX_EHEURISTIC);
    assert_int_equal(roll_back(client, ANSWER_NO, HEURISTIC_HAZARD), TX_EHAZARD);
    assert_int_equal(roll_back(client, ANSWER_LOST, HEURISTIC_COMMIT), TX_EROLLBACK);
    assert_int_equal(abort_wait, WAIT_DECIDED);
    tx_client_close(client);
    fake_stop(k);
}

/* An operator forgets the heuristic outcome between the coordinator's two answers. The client still reports
 * it. */
TEST(a_heuristic_outcome_is_not_taken_back)
{
    struct tx_client_options o = {.commit_timeout_ms = 1000, .application_name = "test", .insecure = 1};
    struct fake_coordinator *k = fake_start(decide);
    struct tx_client *client;
    struct tx_error e;
    struct txn *t;

    o.coordinators = k->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    clear_play();
    play.n = play.n_direct = 2;
    play.commit_heuristic = HEURISTIC_ROLLBACK;
    play.branches[0].answers[OP_COMMIT_PREPARED] = ANSWER_NO;
    t = begin_play(client);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EHEURISTIC);
    assert_int_equal(k->decide.wait, WAIT_COMPLETED);
    assert_int_equal(t->branches[0]->state, BRANCH_LEFT);
    txn_free(t);
    tx_client_close(client);
    fake_stop(k);
}

/* Ends a transaction in which the driver discovers during `op` that somebody else has ended a branch. */
static int end_elsewhere(struct tx_client *client, int ended, enum branch_op op)
{
    struct tx_error e;
    struct txn *t;
    int rc;

    clear_play();
    play.n = play.n_direct = 2;
    play.branches[1].answers[op] = ANSWER_NO;
    play.branches[1].ended = ended;
    t = begin_play(client);
    rc = op == OP_ROLLBACK ? txn_rollback(t, &e) : txn_commit(t, TXN_COMPLETED, &e);
    assert_int_equal(e.code, rc);
    txn_free(t);
    return rc;
}

TEST(what_somebody_else_ended_is_reported)
{
    struct tx_client_options o = {.commit_timeout_ms = 1000, .application_name = "test", .insecure = 1};
    struct fake_coordinator *k = fake_start(decide);
    struct tx_client *client;
    struct tx_error e;

    o.coordinators = k->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    assert_int_equal(end_elsewhere(client, TX_EHEURISTIC, OP_PREPARE), TX_EHEURISTIC);
    assert_int_equal(end_elsewhere(client, TX_EHAZARD, OP_PREPARE), TX_EHAZARD);
    assert_int_equal(end_elsewhere(client, TX_EHEURISTIC, OP_ROLLBACK), TX_EHEURISTIC);
    assert_int_equal(end_elsewhere(client, TX_EHAZARD, OP_ROLLBACK), TX_EHAZARD);
    tx_client_close(client);
    fake_stop(k);
}

/* The unanswered request may have reached no coordinator, so only a resend can get it decided. */
TEST(who_is_in_doubt_is_asked_for_until_answered)
{
    struct tx_client_options o = {.commit_timeout_ms = 300, .application_name = "test", .insecure = 1};
    struct fake_coordinator *k = fake_start(decide);
    struct tx_client *client;
    struct tx_error e;
    struct txn *t;

    o.coordinators = k->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    clear_play();
    play.decision = DECIDE_NOTHING;
    play.n = play.n_direct = 2;
    t = begin_play(client);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, &e), TX_EINDOUBT);
    assert_int_equal(resends_verdict(&client->session.resends, &t->id), VERDICT_COMMIT);
    pthread_mutex_lock(&k->mutex);
    play.decision = DECIDE_COMMIT;
    pthread_mutex_unlock(&k->mutex);
    while (resends_verdict(&client->session.resends, &t->id) != VERDICT_NONE) /* the test has a time limit */
        poll(NULL, 0, 10);
    assert_int_equal(stands, VERDICT_COMMIT);
    txn_free(t);
    tx_client_close(client);
    fake_stop(k);
}

/* Waiting would not help, so the error must not suggest a retry. */
TEST(one_branch_more_than_possible_is_refused)
{
    struct tx_client_options o = {.application_name = "test", .insecure = 1};
    struct fake_coordinator *k = fake_start(decide);
    struct tx_client *client;
    struct txn_branch *b;
    char name[24];
    struct tx_error e;
    struct txn *t;

    o.coordinators = k->address;
    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    clear_play();
    t = begin_play(client);
    for (int i = 0; i < BRANCH_LIMIT; i++) {
        snprintf(name, sizeof name, "bank_%d", i);
        assert_int_equal(txn_add_branch(t, BRANCH_DIRECT, name, &script_driver, &play.branches[0], &b, &e),
                         TX_OK);
    }
    assert_int_equal(txn_add_branch(t, BRANCH_DIRECT, "shop", &script_driver, &play.branches[0], &b, &e),
                     TX_EREFUSED);
    assert_int_equal(txn_rollback(t, &e), TX_OK);
    txn_free(t);
    tx_client_close(client);
    fake_stop(k);
}
