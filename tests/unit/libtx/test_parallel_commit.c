/* test_parallel_commit: parallel commit in the client, with a fake coordinator and a fake driver. Each row
 * gives the votes, the coordinator's answers and their order, and the expected result, requests and branch
 * states. */
#include "libtx/txn/core/txn.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

enum { BRANCHES = 2, OPS = OP_ROLLBACK_PREPARED + 1, SOON_MS = 2000 };

/* Whether the votes or the answer to STAGED arrive first. The test holds back the other. */
enum order { ANY_ORDER, PREPARED_FIRST, STAGED_FIRST };

/* `votes` has a letter for each branch: y yes, n no, l lost.
 * `says` has the answers to STAGED, COMMIT and ABORT: a verdict (s, c, a), g session gone, r refused, - none.
 * `asked` has the expected requests (S, C, A), not counting resends.
 * `end` has each branch's final state: L left to agents, B rolled back, P prepared, U unknown. */
struct row {
    const char *name, *votes, *says;
    int rc;
    const char *asked, *end, *why; /* why: part of the error, or NULL */
    enum order order;
};

static const struct row rows[] = {
    {"prepared and staged is all that is waited for", "yy", "s--", TX_OK, "SC", "LL", NULL, ANY_ORDER},
    {"prepared before it is staged", "yy", "s--", TX_OK, "SC", "LL", NULL, PREPARED_FIRST},
    {"staged before it is prepared", "yy", "s--", TX_OK, "SC", "LL", NULL, STAGED_FIRST},
    {"agents were faster: decided", "yy", "c--", TX_OK, "S", "LL", NULL, ANY_ORDER},
    {"an abort stands instead", "yy", "a--", TX_EROLLBACK, "S", "BB", "as the test", ANY_ORDER},
    {"session gone: nobody has taken it", "yy", "g--", TX_EROLLBACK, "S", "BB", "as the test", ANY_ORDER},
    {"session gone, a lost vote", "yl", "g-g", TX_EROLLBACK, "SA", "BU", "b1: as voted", STAGED_FIRST},

    {"a no", "yn", "s-a", TX_EROLLBACK, "SA", "BB", "b1: as voted", ANY_ORDER},
    {"a no before it is staged", "ny", "--a", TX_EROLLBACK, "SA", "BB", "b0: as voted", ANY_ORDER},
    {"a no, the abort not answered", "yn", "s--", TX_EROLLBACK, "SA", "BB", "b1: as voted", ANY_ORDER},
    {"a no, an abort stands already", "yn", "a--", TX_EROLLBACK, "S", "BB", "b1: as voted", STAGED_FIRST},
    {"a no, committed by force", "yn", "s-c", TX_EHEURISTIC, "SA", "BB", "by force", ANY_ORDER},
    {"a no, committed by force before", "yn", "c-c", TX_EHEURISTIC, "SA", "BB", "by force", STAGED_FIRST},
    {"a no, committed by force, then silence", "yn", "c--", TX_EHEURISTIC, "SA", "BB", "by force",
     STAGED_FIRST},
    {"a no beside a lost vote", "ln", "s-a", TX_EROLLBACK, "SA", "UB", "b1: as voted", ANY_ORDER},

    {"a lost vote, abort stands", "yl", "s-a", TX_EROLLBACK, "SA", "BU", "b1: as voted", ANY_ORDER},
    {"a lost vote, commit stands", "yl", "s-c", TX_OK, "SA", "LU", NULL, ANY_ORDER},
    {"a lost vote, no answer", "yl", "s--", TX_EINDOUBT, "SA", "PU", NULL, ANY_ORDER},
    {"a lost vote, no answer at all", "yl", "---", TX_EINDOUBT, "SA", "PU", NULL, ANY_ORDER},
    {"a lost vote, an abort stood before", "yl", "a--", TX_EROLLBACK, "S", "BU", "b1: as voted", STAGED_FIRST},
    {"a lost vote, commit stood before", "yl", "c-c", TX_OK, "SA", "LU", NULL, STAGED_FIRST},
    {"a lost vote, session gone", "yl", "s-g", TX_EINDOUBT, "SA", "PU", NULL, ANY_ORDER},
    {"both votes lost, abort stands", "ll", "s-a", TX_EROLLBACK, "SA", "UU", "b0: as voted", ANY_ORDER},

    {"not staged in time: commit", "yy", "-c-", TX_OK, "SC", "LL", NULL, ANY_ORDER},
    {"not staged in time: abort", "yy", "-a-", TX_EROLLBACK, "SC", "BB", "as the test", ANY_ORDER},
    {"not staged in time: no answer", "yy", "---", TX_EINDOUBT, "SC", "PP", NULL, ANY_ORDER},
    {"not staged in time: session gone", "yy", "-g-", TX_EINDOUBT, "SC", "PP", NULL, ANY_ORDER},
    {"\"staged\" is no decision", "yy", "-s-", TX_EINDOUBT, "SC", "PP", "staged", ANY_ORDER},
    {"refused to stage: commit", "yy", "rc-", TX_OK, "SC", "LL", NULL, ANY_ORDER},
    {"refused to stage: refused again", "yy", "rr-", TX_EINDOUBT, "SC", "PP", NULL, ANY_ORDER},
};

/* The current row and its progress. */
static struct {
    const struct row *row;
    char asked[8];
    bool abort_stands, reachable;
} play; /* the fake's mutex guards it */

static struct link {
    const char *session;
    unsigned started[OPS];
} links[BRANCHES];

static atomic_uint prepared;
static atomic_bool stage_answered;
static struct fake_coordinator *fake;

/* the driver */

static bool row_ready(struct txn_branch *b)
{
    (void)b;
    return true;
}

/* A prepared branch may roll back after a no vote, after an ABORT decision, or if no coordinator has accepted
 * the transaction. A lost vote alone is not enough. With TXN_DECISION_LOGGED, the client commits no branch
 * itself. */
static void row_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    const struct row *r = play.row;

    (void)deadline_ms;
    ((struct link *)b->link)->started[op]++;
    if (r == NULL)
        return;
    assert_int_not_equal(op, OP_COMMIT_PREPARED);
    if (op != OP_ROLLBACK_PREPARED)
        return;
    pthread_mutex_lock(&fake->mutex);
    if (strchr(r->votes, 'n') != NULL)
        assert_null(strchr(play.asked, 'A'));
    else
        assert_true(play.abort_stands || !play.reachable || r->says[0] == 'g');
    pthread_mutex_unlock(&fake->mutex);
}

static bool row_step(struct txn_branch *b)
{
    static const enum branch_answer votes[] = {['y'] = ANSWER_YES, ['n'] = ANSWER_NO, ['l'] = ANSWER_LOST};
    const struct row *r = play.row;

    b->answer = ANSWER_YES;
    b->wrote = true;
    snprintf(b->evidence, sizeof b->evidence, "xid=%u", b->number);
    if (r == NULL || b->op != OP_PREPARE)
        return true;
    if (r->order == STAGED_FIRST && !stage_answered)
        return false;
    b->answer = votes[(int)r->votes[b->number - 1]];
    if (b->answer != ANSWER_YES)
        err_set(&b->cause, TX_EROLLBACK, "%s: as voted", b->resource);
    prepared++;
    return true;
}

static size_t row_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    (void)b;
    (void)fd;
    *until_ms = clock_now_ms() + 1;
    return 0;
}

static void row_abandon(struct txn_branch *b)
{
    b->answer = ANSWER_LOST;
    err_set(&b->cause, TX_EROLLBACK, "too late");
}

static void row_release(struct txn_branch *b)
{
    (void)b;
}

static const char *row_session(struct txn_branch *b)
{
    return ((struct link *)b->link)->session;
}

static const struct branch_driver named = {
    .ready = row_ready,
    .start = row_start,
    .step = row_step,
    .wants = row_wants,
    .abandon = row_abandon,
    .release = row_release,
    .session = row_session,
};
static const struct branch_driver nameless = {
    .ready = row_ready,
    .start = row_start,
    .step = row_step,
    .wants = row_wants,
    .abandon = row_abandon,
    .release = row_release,
};

/* the coordinator */

static int say(char what, struct wire_message *out)
{
    static const enum verdict verdicts[] = {
        ['s'] = VERDICT_STAGED, ['c'] = VERDICT_COMMIT, ['a'] = VERDICT_ABORT, ['-'] = VERDICT_NONE};

    if (what == 'g' || what == 'r')
        return fake_error(out, what == 'g' ? TX_ESESSION : TX_EREFUSED, NULL);
    out->decided.verdict = (uint8_t)verdicts[(int)what];
    out->decided.reason = "as the test wants it";
    return what != '-';
}

/* A request that can lead to a commit must list all branches: STAGED with their sessions, COMMIT with their
 * evidence. */
static void check_request(const struct wire_decide *m)
{
    char evidence[16];

    assert_true(m->wait == WAIT_DECIDED && m->agents_finish);
    if (m->verdict == VERDICT_ABORT)
        return;
    assert_int_equal(m->n_branches, BRANCHES);
    for (size_t i = 0; i < BRANCHES; i++) {
        snprintf(evidence, sizeof evidence, "xid=%zu", i + 1);
        assert_int_equal(m->branches[i].number, i + 1);
        assert_string_equal(m->branches[i].evidence,
                            m->verdict == VERDICT_STAGED ? links[i].session : evidence);
    }
}

static void note(char letter)
{
    size_t n = strlen(play.asked);

    if ((n == 0 || play.asked[n - 1] != letter) && n + 1 < sizeof play.asked)
        play.asked[n] = letter;
}

static int decide(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    static const char letters[] = {[VERDICT_COMMIT] = 'C', [VERDICT_ABORT] = 'A', [VERDICT_STAGED] = 'S'};
    const struct row *r = play.row;
    char what;

    (void)k;
    fake_answer_well(in, out);
    if (in->type == WIRE_OPEN_SESSION)
        out->session.session = k->asked[WIRE_OPEN_SESSION];
    if (in->type == WIRE_OUTCOME)
        out->outcome_is.outcome = TX_OUTCOME_PENDING;
    if (in->type == WIRE_CLOSE_SESSION)
        note('E');
    if (in->type != WIRE_DECIDE)
        return 1;
    note(letters[in->decide.verdict]);
    if (r == NULL)
        return 1;
    check_request(&in->decide);
    for (int i = 0; r->order == PREPARED_FIRST && prepared < BRANCHES && i < SOON_MS; i++)
        usleep(1000);
    what = r->says[in->decide.verdict == VERDICT_STAGED ? 0 : in->decide.verdict];
    play.abort_stands |= what == 'a';
    return say(what, out);
}

/* For STAGED_FIRST: releases the votes once the coordinator's answer has had time to reach the client. */
static void *answer_then_vote(void *arg)
{
    (void)arg;
    for (int i = 0; i < SOON_MS; i++) {
        pthread_mutex_lock(&fake->mutex);
        if (*play.asked != '\0')
            i = SOON_MS;
        pthread_mutex_unlock(&fake->mutex);
        usleep(1000);
    }
    usleep(20000);
    stage_answered = true;
    return NULL;
}

/* one transaction */

static void begin(const struct row *r)
{
    pthread_mutex_lock(&fake->mutex);
    memset(&play, 0, sizeof play);
    play.row = r;
    play.reachable = true;
    pthread_mutex_unlock(&fake->mutex);
    memset(links, 0, sizeof links);
    links[0].session = "pid=1 start=7";
    links[1].session = "pid=2 start=7";
    prepared = 0;
    stage_answered = false;
}

static void add(struct txn *t, enum branch_kind kind, const char *resource, const struct branch_driver *driver)
{
    struct txn_branch *b;
    struct tx_error e;

    assert_int_equal(txn_add_branch(t, kind, resource, driver, &links[t->n_branches], &b, &e), TX_OK);
}

/* Polls for the expected requests, because the client sends some in the background. */
static void assert_asked(const char *want)
{
    char asked[sizeof play.asked] = "";

    for (int i = 0; i < SOON_MS && strcmp(asked, want) != 0; i++) {
        usleep(1000);
        pthread_mutex_lock(&fake->mutex);
        memcpy(asked, play.asked, sizeof asked);
        pthread_mutex_unlock(&fake->mutex);
    }
    assert_string_equal(asked, want);
}

static struct tx_client *open_client(int parallel)
{
    const struct tx_client_options o = {.coordinators = fake->address,
                                        .commit_timeout_ms = 400,
                                        .application_name = "test",
                                        .insecure = 1,
                                        .parallel_commit = parallel};
    struct tx_client *client;
    struct tx_error e;

    assert_int_equal(tx_client_open(&client, &o, &e), TX_OK);
    client_note_write(client, "b0", true);
    client_note_write(client, "b1", true);
    return client;
}

/* The client must acknowledge every outcome that is not in doubt, and may report only a rollback as
 * resolved. */
static void check_acks(struct tx_client *client, const struct txn *t, int rc)
{
    struct app_session *s = &client->session;
    bool acknowledged, resolved, rolled_back = rc == TX_EROLLBACK || rc == TX_EHEURISTIC;

    pthread_mutex_lock(&s->mutex);
    acknowledged = ranges_contains(&s->over, t->id.sequence);
    resolved = ranges_contains(&s->resolved, t->id.sequence);
    pthread_mutex_unlock(&s->mutex);
    assert_int_equal(acknowledged, rc != TX_EINDOUBT);
    if (!rolled_back)
        assert_false(resolved);
}

static void plays_a_row(void **state)
{
    static const enum branch_state ends[] = {
        ['L'] = BRANCH_LEFT, ['B'] = BRANCH_ROLLED_BACK, ['P'] = BRANCH_PREPARED, ['U'] = BRANCH_UNKNOWN};
    const struct row *r = *state;
    struct tx_client *client;
    pthread_t thread;
    struct tx_error e;
    struct txn *t;

    begin(r);
    client = open_client(1);
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    add(t, BRANCH_DIRECT, "b0", &named);
    add(t, BRANCH_DIRECT, "b1", &named);
    pthread_create(&thread, NULL, answer_then_vote, NULL);
    assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), r->rc);
    pthread_join(thread, NULL);
    if (r->why != NULL && strstr(e.msg, r->why) == NULL)
        fail_msg("told \"%s\", not \"%s\"", e.msg, r->why);
    assert_asked(r->asked);
    for (size_t i = 0; i < BRANCHES; i++) {
        assert_int_equal(t->branches[i]->state, ends[(int)r->end[i]]);
        assert_int_equal(links[i].started[OP_PREPARE], 1);
        assert_int_equal(links[i].started[OP_ASK], 0);
    }
    if (r->says[0] != 'g') /* a session that is gone gets no acknowledgements */
        check_acks(client, t, r->rc);
    txn_free(t);
    tx_client_close(client);
}
TEST_ROWS(rows, plays_a_row);

/* Fallback to an ordinary commit */

static void commit(struct tx_client *client, enum txn_return when, enum branch_kind kind,
                   const struct branch_driver *second)
{
    struct tx_error e;
    struct txn *t;

    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    add(t, BRANCH_DIRECT, "b0", &named);
    if (second != NULL)
        add(t, kind, "b1", second);
    (void)txn_id(t);
    assert_int_equal(txn_commit(t, when, &e), TX_OK);
    txn_free(t);
}

static void goes(struct tx_client *client, enum branch_kind kind, const struct branch_driver *second,
                 const char *asked)
{
    commit(client, TXN_DECISION_LOGGED, kind, second);
    assert_asked(asked);
    tx_client_close(client);
}

FIXTURE(open_kit)
{
    fake = fake_start(decide);
}

FIXTURE(close_kit)
{
    fake_stop(fake);
}

SUITE(.open = open_kit, .close = close_kit);

TEST(goes_the_classic_way_where_it_is_off)
{
    begin(NULL);
    goes(open_client(-1), BRANCH_DIRECT, &named, "C");
}

/* MariaDB's sessions must finish their branches themselves. */
TEST(goes_the_classic_way_with_another_kind)
{
    begin(NULL);
    goes(open_client(1), BRANCH_DIRECT, &nameless, "C");
}

TEST(goes_the_classic_way_with_a_remote_branch)
{
    begin(NULL);
    goes(open_client(1), BRANCH_REMOTE, &nameless, "C");
}

/* With TXN_COMPLETED, the caller must be able to read its own writes. */
TEST(goes_the_classic_way_to_completion)
{
    struct tx_client *client;

    begin(NULL);
    client = open_client(1);
    commit(client, TXN_COMPLETED, BRANCH_DIRECT, &named);
    assert_asked("C");
    tx_client_close(client);
}

TEST(goes_the_classic_way_alone)
{
    begin(NULL);
    goes(open_client(1), BRANCH_DIRECT, NULL, "C");
}

/* The backend is unknown in a connection's first transaction, and behind a pooler. */
TEST(goes_the_classic_way_without_a_backend)
{
    begin(NULL);
    links[1].session = "";
    goes(open_client(1), BRANCH_DIRECT, &named, "C");
}

/* A read-only branch is never prepared, so recovery would find it missing and abort. */
TEST(goes_the_classic_way_where_a_branch_may_only_read)
{
    struct tx_client *client;

    begin(NULL);
    client = open_client(1);
    client_note_write(client, "b1", false);
    goes(client, BRANCH_DIRECT, &named, "C");
}

TEST(is_off_by_default)
{
    begin(NULL);
    goes(open_client(0), BRANCH_DIRECT, &named, "C");
}

TEST(is_switched_on_by_the_environment)
{
    const struct tx_client_options o = {.coordinators = fake->address, .insecure = 1};
    struct tx_client_options wrong = o;
    struct tx_client *client;
    struct tx_error e;

    begin(NULL);
    setenv("ASSENT_PARALLEL_COMMIT", "on", 1);
    goes(open_client(0), BRANCH_DIRECT, &named, "SC");
    begin(NULL);
    goes(open_client(-1), BRANCH_DIRECT, &named, "C");
    setenv("ASSENT_PARALLEL_COMMIT", "off", 1);
    begin(NULL);
    goes(open_client(0), BRANCH_DIRECT, &named, "C");
    setenv("ASSENT_PARALLEL_COMMIT", "1", 1);
    assert_int_equal(tx_client_open(&client, &o, &e), TX_EINVAL);
    assert_non_null(strstr(e.msg, "on or off"));
    unsetenv("ASSENT_PARALLEL_COMMIT");
    wrong.parallel_commit = 2;
    assert_int_equal(tx_client_open(&client, &wrong, &e), TX_EINVAL);
}

/* A request that was never sent cannot have been staged, so a rollback is safe. */
TEST(rolls_back_what_nobody_was_asked)
{
    static const struct row cases[] = {{.votes = "yy", .says = "--a"}, {.votes = "yl", .says = "--a"}};
    struct tx_client *client;
    struct tx_error e;
    struct txn *t;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        begin(&cases[i]);
        client = open_client(1);
        assert_int_equal(txn_begin(client, &t, &e), TX_OK);
        add(t, BRANCH_DIRECT, "b0", &named);
        add(t, BRANCH_DIRECT, "b1", &named);
        fake_silence(fake);
        usleep(100000); /* lets the client notice the disconnect */
        play.reachable = false;
        assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), TX_EROLLBACK);
        assert_int_equal(t->branches[0]->state, BRANCH_ROLLED_BACK);
        txn_free(t);
        fake_listen(fake);
        tx_client_close(client);
    }
}

/* A client that is closed right after a commit sends the final COMMIT first. */
TEST(sends_commit_before_the_session_is_closed)
{
    for (int i = 0; i < 50; i++) {
        struct tx_client *client;

        begin(NULL);
        client = open_client(1);
        commit(client, TXN_DECISION_LOGGED, BRANCH_DIRECT, &named);
        tx_client_close(client);
        assert_asked("SCE");
    }
}

/* Takes the coordinator down once it has received the request to stage. */
static void *goes_away(void *arg)
{
    bool asked = false;

    (void)arg;
    for (int i = 0; i < SOON_MS && !asked; i++) {
        usleep(1000);
        pthread_mutex_lock(&fake->mutex);
        asked = *play.asked != '\0';
        pthread_mutex_unlock(&fake->mutex);
    }
    fake_silence(fake);
    return NULL;
}

/* Once the request is sent, the transaction may be staged and agents may commit it. So the client must not roll
 * back, even if the coordinator then becomes unreachable. */
TEST(what_may_be_staged_is_in_doubt)
{
    static const struct row unanswered = {.votes = "yy", .says = "---"};
    struct tx_client *client;
    struct tx_error e;
    pthread_t thread;
    struct txn *t;

    begin(&unanswered);
    client = open_client(1);
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    add(t, BRANCH_DIRECT, "b0", &named);
    add(t, BRANCH_DIRECT, "b1", &named);
    pthread_create(&thread, NULL, goes_away, NULL);
    assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), TX_EINDOUBT);
    pthread_join(thread, NULL);
    assert_int_equal(t->branches[0]->state, BRANCH_PREPARED);
    assert_int_equal(t->branches[1]->state, BRANCH_PREPARED);
    check_acks(client, t, TX_EINDOUBT);
    txn_free(t);
    fake_listen(fake);
    tx_client_close(client);
}

/* Resending the final decision */

static unsigned decides_asked(void)
{
    unsigned n;

    pthread_mutex_lock(&fake->mutex);
    n = fake->asked[WIRE_DECIDE];
    pthread_mutex_unlock(&fake->mutex);
    return n;
}

static void now_plays(const struct row *r)
{
    pthread_mutex_lock(&fake->mutex);
    play.row = r;
    pthread_mutex_unlock(&fake->mutex);
}

static struct tx_client *ends(const struct row *r, struct txid *id)
{
    struct tx_client *client;
    struct tx_error e;
    struct txn *t;

    begin(r);
    client = open_client(1);
    assert_int_equal(txn_begin(client, &t, &e), TX_OK);
    add(t, BRANCH_DIRECT, "b0", &named);
    add(t, BRANCH_DIRECT, "b1", &named);
    (void)txn_id(t);
    *id = t->id;
    assert_int_equal(txn_commit(t, TXN_DECISION_LOGGED, &e), r->rc);
    txn_free(t);
    return client;
}

static enum tx_outcome outcome_of(struct tx_client *client, const struct txid *id)
{
    enum tx_outcome outcome;
    char text[TXID_TEXT_SIZE];
    struct tx_error e;

    txid_format(id, text);
    assert_int_equal(tx_client_outcome(client, text, &outcome, &e), TX_OK);
    return outcome;
}

static bool stops_resending(struct tx_client *client, const struct txid *id)
{
    for (int i = 0; i < SOON_MS && resends_verdict(&client->session.resends, id) != VERDICT_NONE; i++)
        usleep(1000);
    return resends_verdict(&client->session.resends, id) == VERDICT_NONE;
}

struct resend_row {
    const char *name;
    struct row unanswered, answered;
    enum verdict pending;
    enum tx_outcome outcome; /* the result of a look-up while the coordinator answers "pending" */
};

static const struct resend_row resend_rows[] = {
    {"the abort of a staged transaction is resent",
     {.votes = "yn", .says = "s--", .rc = TX_EROLLBACK},
     {.votes = "yn", .says = "s-a"},
     VERDICT_ABORT,
     TX_OUTCOME_ABORTED},
    {"an abort in doubt is resent, but not reported",
     {.votes = "yl", .says = "s--", .rc = TX_EINDOUBT},
     {.votes = "yl", .says = "s-a"},
     VERDICT_ABORT,
     TX_OUTCOME_PENDING},
    {"a commit is resent",
     {.votes = "yy", .says = "s--", .rc = TX_OK},
     {.votes = "yy", .says = "sc-"},
     VERDICT_COMMIT,
     TX_OUTCOME_COMMITTED},
};

/* The client resends the decision in the background until it gets an answer, and then stops. */
static void resends_until_answered(void **state)
{
    const struct resend_row *r = *state;
    struct txid id;
    struct tx_client *client = ends(&r->unanswered, &id);
    unsigned asked;

    assert_int_equal(resends_verdict(&client->session.resends, &id), r->pending);
    assert_int_equal(outcome_of(client, &id), r->outcome);
    usleep(400000);
    assert_int_equal(resends_verdict(&client->session.resends, &id), r->pending);
    now_plays(&r->answered);
    assert_true(stops_resending(client, &id));
    asked = decides_asked();
    usleep(400000);
    assert_int_equal(decides_asked(), asked);
    tx_client_close(client);
}
TEST_ROWS(resend_rows, resends_until_answered);

/* An answered request leaves the list of resends, even though nobody waited for the answer. */
TEST(does_not_resend_an_answered_request)
{
    static const struct row well = {.votes = "yy", .says = "sc-", .rc = TX_OK};
    unsigned asked = decides_asked();
    struct txid id;
    struct tx_client *client = ends(&well, &id);

    assert_true(stops_resending(client, &id));
    usleep(400000);
    assert_int_equal(decides_asked(), asked + 2);
    tx_client_close(client);
}

TEST(asks_once_more_when_it_is_closed)
{
    const struct resend_row *r = &resend_rows[0];
    struct txid id;
    struct tx_client *client = ends(&r->unanswered, &id);
    unsigned asked = decides_asked();

    now_plays(&r->answered);
    tx_client_close(client);
    assert_true(decides_asked() > asked);
}

/* Closing a client waits in resends_drain(). Without a deadline, only the answer can end the wait. */
TEST(resolving_ends_with_the_answer)
{
    const struct resend_row *r = &resend_rows[0];
    struct txid id;
    struct tx_client *client = ends(&r->unanswered, &id);

    now_plays(&r->answered);
    resends_drain(&client->session.resends, UINT64_MAX);
    assert_int_equal(resends_verdict(&client->session.resends, &id), VERDICT_NONE);
    tx_client_close(client);
}

/* The list of unanswered requests is bounded and keeps the newest. */
TEST(limits_the_list_of_resends)
{
    static const struct row mute = {.votes = "yy", .says = "---"};
    struct wire_message m = {.type = WIRE_DECIDE,
                             .decide = {.verdict = VERDICT_ABORT, .wait = WAIT_DECIDED, .agents_finish = 1}};
    struct resends *pending;
    struct tx_client *client;

    begin(&mute);
    client = open_client(1);
    pending = &client->session.resends;
    m.decide.id = (struct txid){FAKE_GROUP, FAKE_SESSION, 0, 5};
    for (unsigned i = 0; i < RESENDS_LIMIT + 50; i++) {
        m.decide.id.sequence++;
        resends_add(pending, &m);
    }
    pthread_mutex_lock(&pending->mutex);
    assert_int_equal(pending->n, RESENDS_LIMIT);
    assert_true(pending->bytes <= RESENDS_BYTES);
    pthread_mutex_unlock(&pending->mutex);
    assert_int_equal(resends_verdict(pending, &m.decide.id), VERDICT_ABORT);
    m.decide.id.sequence = 50;
    assert_int_equal(resends_verdict(pending, &m.decide.id), VERDICT_NONE);
    tx_client_close(client);
}
