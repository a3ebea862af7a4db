/* test_agent_parallel_commit: how an agent resolves a branch of a staged transaction: which database session it
 * ends, how it votes, and what it reports while it cannot vote. A real agent runs against a fake resource
 * manager and a fake coordinator. */
#include "participant/agent/agent.h"
#include "tests/lib/test.h"
#include "tests/unit/fake_coordinator.h"

enum { WAIT_MS = 10000, RESEND_MS = 50, QUIET_MS = 1500, ANSWERS = 4, REPORTS = 16 };

#define BACKEND "pid=4711 start=1763675418123456"

static const struct txid id = {FAKE_GROUP, FAKE_SESSION, 2, 1};

struct reported {
    uint8_t kind;
    char text[TEXT_LIMIT + 1], evidence[EVIDENCE_LIMIT + 1];
};

static struct fixture {
    uv_loop_t loop;
    struct agent agent;
    struct fake_coordinator *fake;
    bool stopped;
    /* The coordinator's state. Guarded by the fake's mutex. */
    bool due; /* `item` has yet to be sent */
    struct wire_task item;
    struct reported reports[REPORTS];
    size_t n_reports, n_reported; /* reports stored, and reports received */
    uint64_t heard;               /* number of the last PULL that carried reports */
} x;

/* The fake resource manager. Only the loop's thread uses it. */

struct rm {
    struct rm_options options;
    uv_timer_t timer;
    bool up;
    struct rm_answer answers[ANSWERS]; /* look() returns these in order, then repeats the last */
    unsigned n_looks, n_lists;
    char backend[64], committed_by[64]; /* `committed_by` is the evidence passed to the commit */
    /* The branch that scans find, or "". The agent forgets a prepared branch that a scan does not list. */
    char prepared[GID_SIZE];
    bool by_application;
    rm_answer_cb done;
    rm_list_cb listed;
    void *arg, *list_arg;
    struct rm_answer answer;
};

static struct rm rm;

/* Delivers answers from a timer, because a resource manager must not call back from inside a call. */
static void fake_turn(uv_timer_t *timer)
{
    rm_answer_cb done = rm.done;
    rm_list_cb listed = rm.listed;
    const struct rm_found found = {.gid = rm.prepared};
    const int n = *rm.prepared != '\0';

    (void)timer;
    rm.done = NULL;
    rm.listed = NULL;
    if (!rm.up)
        rm.options.status(rm.options.arg, true, NULL);
    rm.up = true;
    if (done != NULL)
        done(rm.arg, &rm.answer);
    if (listed != NULL)
        listed(rm.list_arg, &(struct rm_list){.found = &found, .n = n, .total = (uint32_t)n});
}

static void fake_answer(struct rm_answer a, rm_answer_cb done, void *arg)
{
    assert_null(rm.done); /* a branch has one operation at a time */
    rm.answer = a;
    rm.done = done;
    rm.arg = arg;
}

static int fake_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    (void)e;
    rm.options = *options;
    uv_timer_init(options->loop, &rm.timer);
    uv_timer_start(&rm.timer, fake_turn, 1, 1);
    *out = &rm;
    return TX_OK;
}

static void fake_timer_closed(uv_handle_t *handle)
{
    void (*closed)(void *arg) = (void (*)(void *))handle->data;

    closed(rm.options.context);
}

static void fake_close(struct rm *r, void (*closed)(void *arg), void *arg)
{
    r->options.context = arg;
    r->timer.data = (void *)closed;
    uv_close((uv_handle_t *)&r->timer, fake_timer_closed);
}

static void fake_look(struct rm *r, const struct rm_find_request *l, rm_answer_cb done, void *arg)
{
    unsigned n = r->n_looks < ANSWERS - 1 ? r->n_looks : ANSWERS - 1;

    assert_null(l->rm_branch);
    assert_non_null(l->backend);
    snprintf(r->backend, sizeof r->backend, "%s", l->backend);
    r->n_looks++;
    snprintf(r->prepared, sizeof r->prepared, "%s", r->answers[n].outcome == RM_DONE ? l->gid : "");
    fake_answer(r->answers[n], done, arg);
}

static void fake_commit(struct rm *r, const struct rm_prepared *f, rm_answer_cb done, void *arg)
{
    snprintf(r->committed_by, sizeof r->committed_by, "%s", f->evidence == NULL ? "nothing" : f->evidence);
    r->by_application = f->by_application;
    r->prepared[0] = '\0';
    fake_answer((struct rm_answer){RM_DONE, NULL, NULL, {0}, NULL}, done, arg);
}

static void fake_list(struct rm *r, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                      void *arg)
{
    (void)prefix;
    (void)after;
    (void)limit;
    r->n_lists++;
    r->listed = done;
    r->list_arg = arg;
}

static const struct rm_ops fake_ops = {.kind = "fake",
                                       .open = fake_open,
                                       .close = fake_close,
                                       .find_prepared = fake_look,
                                       .commit = fake_commit,
                                       .list = fake_list};

/* the coordinator */

/* Stores the reports of a PULL, unless the agent has merely resent it. */
static void note_reports(const struct wire_pull *pull)
{
    if (pull->n_reports > 0 && pull->number == x.heard)
        return;
    if (pull->n_reports > 0)
        x.heard = pull->number;
    x.n_reported += pull->n_reports;
    for (size_t i = 0; i < pull->n_reports && x.n_reports < REPORTS; i++) {
        const struct wire_report *r = &pull->reports[i];
        struct reported *t = &x.reports[x.n_reports++];

        t->kind = r->kind;
        snprintf(t->text, sizeof t->text, "%s", r->text == NULL ? "" : r->text);
        snprintf(t->evidence, sizeof t->evidence, "%s", r->evidence == NULL ? "" : r->evidence);
    }
}

static int coordinate(struct fake_coordinator *k, const struct wire_message *in, struct wire_message *out)
{
    (void)k;
    if (in->type == WIRE_LOCATE) {
        *out = fake_locate(x.fake->address, NULL, NULL);
        return 1;
    }
    note_reports(&in->pull);
    *out = (struct wire_message){.type = WIRE_WORK};
    out->work = (struct wire_work){.group = FAKE_GROUP, .received = in->pull.number};
    if (x.due)
        out->work.n_items = 1;
    out->work.items = &x.item;
    x.due = false;
    return 1;
}

/* Waits first until the agent knows that its reports have arrived, because a new PULL would repeat them. */
static void send_work(uint8_t kind, const char *evidence)
{
    for (uint64_t end = uv_hrtime() / 1000000 + WAIT_MS; x.agent.outbox.n > 0; uv_run(&x.loop, UV_RUN_ONCE))
        assert_true(uv_hrtime() / 1000000 < end);
    pthread_mutex_lock(&x.fake->mutex);
    x.item = (struct wire_task){.kind = kind,
                                .id = id,
                                .branch = 1,
                                .branch_kind = BRANCH_DIRECT,
                                .resource = "bank",
                                .evidence = evidence};
    x.due = true;
    pthread_mutex_unlock(&x.fake->mutex);
    coordinator_client_wake(&x.agent.coordinator); /* the fake answers each PULL only once */
}

/* Waits for report number n, counted from 0, and returns it. */
static struct reported report(size_t n)
{
    uint64_t end = uv_hrtime() / 1000000 + WAIT_MS;
    struct reported t = {0};
    size_t have = 0;

    while (have <= n && uv_hrtime() / 1000000 < end) {
        uv_run(&x.loop, UV_RUN_ONCE);
        pthread_mutex_lock(&x.fake->mutex);
        have = x.n_reports;
        t = x.reports[n];
        pthread_mutex_unlock(&x.fake->mutex);
    }
    assert_true(have > n);
    return t;
}

/* Runs the loop until a new scan has begun and ended. */
static void await_scan(void)
{
    uint64_t end = uv_hrtime() / 1000000 + WAIT_MS;

    for (unsigned before = rm.n_lists; rm.n_lists == before || rm.listed != NULL; uv_run(&x.loop, UV_RUN_ONCE))
        assert_true(uv_hrtime() / 1000000 < end);
}

/* tests */

static void answers(struct rm_answer first, struct rm_answer then)
{
    for (int i = 0; i < ANSWERS; i++)
        rm.answers[i] = i == 0 ? first : then;
}

static const struct rm_answer prepared = {RM_DONE, NULL, "xid=5", {0}, NULL},
                              gone = {RM_NOT_FOUND, "it is gone", NULL, {0}, NULL},
                              alive = {RM_UNKNOWN, "it lives", NULL, {0}, NULL},
                              forbidden = {RM_FAILED, "GRANT this", NULL, {0}, NULL};

FIXTURE(set_up)
{
    static const struct resource_config resource = {.name = "bank", .ops = &fake_ops};
    struct agent_options options = {.name = "agent_a", .n_resources = 1, .resources = &resource};
    struct tx_error e;

    memset(&x, 0, sizeof x);
    memset(&rm, 0, sizeof rm);
    uv_loop_init(&x.loop);
    x.fake = fake_start(coordinate);
    options.coordinators = x.fake->address;
    options.connections = 4;
    options.scan_interval_ms = 1000;
    if (agent_open(&x.agent, &x.loop, &options, &e) != TX_OK)
        fail_msg("%s", e.msg);
}

TEST(votes_yes_for_what_is_prepared)
{
    struct reported t;

    answers(prepared, prepared);
    send_work(TASK_RESOLVE_STAGED, BACKEND);
    t = report(0);
    assert_int_equal(t.kind, REPORT_PREPARED);
    assert_string_equal(t.evidence, "xid=5");
    assert_string_equal(rm.backend, BACKEND);
    await_scan();
    send_work(TASK_RESOLVE_STAGED, BACKEND); /* the vote was lost */
    assert_int_equal(report(1).kind, REPORT_PREPARED);
    assert_int_equal(rm.n_looks, 1);
    send_work(TASK_COMMIT, NULL);
    assert_int_equal(report(2).kind, REPORT_COMMITTED);
    assert_string_equal(rm.committed_by, "xid=5");
    assert_true(rm.by_application);
}

/* The agent must not use the name of the database session as the branch's evidence. */
TEST(votes_no_when_the_session_is_gone)
{
    struct reported t;

    answers(gone, gone);
    send_work(TASK_RESOLVE_STAGED, BACKEND);
    t = report(0);
    assert_int_equal(t.kind, REPORT_REFUSED);
    assert_string_equal(t.text, "it is gone");
    assert_string_equal(t.evidence, "");
    send_work(TASK_COMMIT, NULL); /* the coordinator counted another agent's vote */
    assert_int_equal(report(1).kind, REPORT_COMMITTED);
    assert_string_equal(rm.committed_by, "nothing");
}

static void turn_for(uint64_t ms)
{
    for (uint64_t end = uv_hrtime() / 1000000 + ms; uv_hrtime() / 1000000 < end;)
        uv_run(&x.loop, UV_RUN_ONCE);
}

/* Resends TASK_RESOLVE_STAGED until the agent has looked for the branch at least `looks` times. */
static void ask_until(unsigned looks)
{
    uint64_t end = uv_hrtime() / 1000000 + WAIT_MS;

    while (rm.n_looks < looks && uv_hrtime() / 1000000 < end) {
        send_work(TASK_RESOLVE_STAGED, BACKEND);
        turn_for(RESEND_MS);
    }
    assert_true(rm.n_looks >= looks);
}

TEST(no_vote_while_the_session_lives)
{
    struct reported t;

    answers(alive, gone);
    rm.answers[1] = alive;
    ask_until(3);
    t = report(0);
    assert_int_equal(t.kind, REPORT_REFUSED);
    assert_string_equal(t.text, "it is gone");
}

/* The agent must not retry by itself, even after a reconnect or a scan. Another agent may have resolved the
 * branch, and a retry could end a database session that is in another transaction by now. */
TEST(what_nobody_asks_for_any_more_is_not_looked_for)
{
    static const struct rm_answer *const without_vote[] = {&alive, &forbidden};

    for (size_t i = 0; i < sizeof without_vote / sizeof *without_vote; i++) {
        unsigned looks;

        answers(*without_vote[i], *without_vote[i]);
        ask_until(rm.n_looks + 1);
        turn_for(QUIET_MS);
        looks = rm.n_looks;
        rm.options.status(rm.options.arg, false, "down");
        rm.options.status(rm.options.arg, true, NULL);
        turn_for(QUIET_MS);
        assert_int_equal(rm.n_looks, looks);
    }
}

TEST(reports_why_it_cannot_vote)
{
    struct reported t;

    answers(forbidden, prepared);
    rm.answers[1] = forbidden; /* the same reason is reported only once */
    ask_until(3);
    t = report(0);
    assert_int_equal(t.kind, REPORT_STUCK);
    assert_string_equal(t.text, "GRANT this");
    t = report(1);
    assert_int_equal(t.kind, REPORT_PREPARED);
    assert_string_equal(t.text, "");
}

TEST(what_could_not_be_settled_is_finished)
{
    answers(alive, alive);
    ask_until(1);
    turn_for(QUIET_MS);
    send_work(TASK_COMMIT, "xid=7"); /* decided by other agents' votes, or by the client */
    assert_int_equal(report(0).kind, REPORT_COMMITTED);
    assert_string_equal(rm.committed_by, "xid=7");
}

/* The resource manager gets an empty session name, which still asks it to resolve the branch. */
TEST(a_session_that_is_not_named)
{
    answers(forbidden, forbidden);
    snprintf(rm.backend, sizeof rm.backend, "untouched");
    send_work(TASK_RESOLVE_STAGED, NULL);
    assert_int_equal(report(0).kind, REPORT_STUCK);
    assert_string_equal(rm.backend, "");
}

TEST(a_no_is_looked_for_anew)
{
    answers(gone, prepared);
    send_work(TASK_RESOLVE_STAGED, BACKEND);
    assert_int_equal(report(0).kind, REPORT_REFUSED);
    send_work(TASK_RESOLVE_STAGED, BACKEND);
    assert_int_equal(report(1).kind, REPORT_PREPARED);
    assert_int_equal(rm.n_looks, 2);
}

/* Reports that do not fit into one PULL go with the next, as soon as the first is answered. */
TEST(many_reports_at_once)
{
    const uint64_t end = uv_hrtime() / 1000000 + WAIT_MS;
    const struct wire_report r = {.kind = REPORT_COMMITTED, .id = id, .branch = 1, .resource = "bank"};
    size_t reported = 0;

    for (int i = 0; i < 12 * REPORT_LIMIT; i++)
        agent_report(&x.agent, &r);
    while (reported < 12 * REPORT_LIMIT && uv_hrtime() / 1000000 < end) {
        uv_run(&x.loop, UV_RUN_ONCE);
        pthread_mutex_lock(&x.fake->mutex);
        reported = x.n_reported;
        pthread_mutex_unlock(&x.fake->mutex);
    }
    assert_int_equal(reported, 12 * REPORT_LIMIT);
}

static void stopped(void *arg)
{
    (void)arg;
    x.stopped = true;
}

FIXTURE(tear_down)
{
    agent_stop(&x.agent, stopped, NULL);
    uv_run(&x.loop, UV_RUN_DEFAULT);
    assert_true(x.stopped);
    agent_release(&x.agent);
    assert_int_equal(uv_loop_close(&x.loop), 0);
    fake_stop(x.fake);
}

SUITE(.set_up = set_up, .tear_down = tear_down);
