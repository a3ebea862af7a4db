/* Tests how an agent handles one branch. After each task from the coordinator and each answer from the
 * resource, they check the agent's next operation and its report. The agent runs without a network, on a fake
 * clock. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/agent/agent.h"
#include "tests/lib/test.h"

enum { GROUP = 7, LOG = 4096, STEPS = 12 };

static const struct txid id = {GROUP, 3, 5, 11};

static uint16_t number = 1; /* of the branch */

static struct {
    uint64_t now;
    uv_timer_cb tick;
    uv_loop_t loop;
    struct agent agent;
    struct coordinator_conn leader;
    rm_answer_cb done;
    void *arg;
    rm_list_cb listed;
    void *list_arg;
    bool stopped, has_logged_heuristic;
    enum verdict remembered; /* after the last step */
    char log[LOG];
} x;

/* The fake clock: these functions override libuv's. */

uint64_t uv_now(const uv_loop_t *loop)
{
    (void)loop;
    return x.now;
}

int uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout, uint64_t repeat)
{
    (void)timeout;
    (void)repeat;
    if (timer == &x.agent.tick)
        x.tick = cb;
    return 0;
}

int uv_timer_stop(uv_timer_t *timer)
{
    (void)timer;
    return 0;
}

static void note(const char *format, ...) __attribute__((format(printf, 1, 2)));
static void note(const char *format, ...)
{
    size_t used = strlen(x.log);
    va_list args;

    va_start(args, format);
    vsnprintf(x.log + used, LOG - used, format, args);
    va_end(args);
}

static const char *or_dash(const char *text)
{
    return text == NULL ? "-" : text;
}

/* The resource */

static void await(rm_answer_cb done, void *arg)
{
    assert_null(x.done);
    x.done = done;
    x.arg = arg;
}

static int open_bank(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    (void)options;
    (void)e;
    *out = (struct rm *)&x;
    return TX_OK;
}

static void close_bank(struct rm *rm, void (*closed)(void *arg), void *arg)
{
    (void)rm;
    closed(arg);
}

static void prepare(struct rm_branch *work, const char *gid, rm_answer_cb done, void *arg)
{
    (void)work;
    note("prepare %s\n", gid + strlen(gid) - 2);
    await(done, arg);
}

static void abandon(struct rm_branch *work, rm_answer_cb done, void *arg)
{
    (void)work;
    note("abandon\n");
    await(done, arg);
}

static void end(struct rm_branch *work)
{
    (void)work;
    note("end\n");
}

static void look(struct rm *rm, const struct rm_find_request *l, rm_answer_cb done, void *arg)
{
    (void)rm;
    note("look%s, session %s\n", l->rm_branch != NULL ? " with its work" : "", or_dash(l->backend));
    await(done, arg);
}

static void commit(struct rm *rm, const struct rm_prepared *f, rm_answer_cb done, void *arg)
{
    (void)rm;
    note("commit %s%s\n", or_dash(f->evidence), f->by_application ? ", the application's" : "");
    await(done, arg);
}

static void rollback(struct rm *rm, const struct rm_prepared *f, rm_answer_cb done, void *arg)
{
    (void)rm;
    note("rollback %s%s\n", or_dash(f->evidence), f->by_application ? ", the application's" : "");
    await(done, arg);
}

static void list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                 void *arg)
{
    (void)rm;
    (void)prefix;
    (void)after;
    (void)limit;
    x.listed = done;
    x.list_arg = arg;
}

static const struct rm_ops ops = {.kind = "test",
                                  .open = open_bank,
                                  .close = close_bank,
                                  .prepare = prepare,
                                  .abandon = abandon,
                                  .end = end,
                                  .find_prepared = look,
                                  .commit = commit,
                                  .rollback = rollback,
                                  .list = list};

/* Steps */

struct step {
    enum { OVER, ACTIVE, WORK, DIRECT, TWIN, ANSWER, PASS, DOUBT, FOUND } what;
    int value; /* WORK: enum task_kind; ANSWER: enum rm_outcome; PASS, DOUBT: ms */
    const char *text, *evidence;
};

struct situation {
    struct step steps[STEPS];
    const char *expected;
};

/* Indexed by enum report_kind. */
static const char *const reports[] = {
    "",      "PREPARED",         "READ_ONLY",          "REFUSED", "COMMITTED", "ROLLED_BACK",
    "FOUND", "HEURISTIC_COMMIT", "HEURISTIC_ROLLBACK", "HAZARD",  "STUCK"};

static void report_all(void)
{
    struct wire_report out[REPORT_LIMIT];
    size_t n = outbox_fill(&x.agent.outbox, 1, out);

    for (size_t i = 0; i < n; i++)
        note("%s%s, %s, %s, for %u ms\n", strcmp(out[i].resource, "twin") == 0 ? "twin: " : "",
             reports[out[i].kind], or_dash(out[i].text), or_dash(out[i].evidence), (unsigned)out[i].age_ms);
    outbox_received(&x.agent.outbox, 1);
}

/* Adds an active branch, as if a statement had run in it. */
static void begin_branch(void)
{
    struct agent_branch *h = branch_table_add(&x.agent.branches, &x.agent.resources[0].quota,
                                              &(struct branch_key){.id = id, .number = number});

    assert_non_null(h);
    h->agent = &x.agent;
    h->resource = &x.agent.resources[0];
    h->state = AT_ACTIVE;
    h->rm_branch = (struct rm_branch *)&x;
}

static void work(const struct step *s)
{
    const struct wire_task item = {.kind = (uint8_t)s->value,
                                   .id = id,
                                   .branch = number,
                                   .branch_kind = s->what == DIRECT ? BRANCH_DIRECT : BRANCH_REMOTE,
                                   .resource = s->what == TWIN ? "twin" : "bank",
                                   .evidence = s->evidence};

    x.agent.coordinator.options.work(x.agent.coordinator.options.arg,
                                     &(struct wire_work){.group = GROUP, .n_items = 1, .items = &item});
}

static void answer(const struct step *s)
{
    rm_answer_cb done = x.done;

    assert_non_null(done);
    x.done = NULL;
    done(x.arg, &(struct rm_answer){(enum rm_outcome)s->value, s->text, s->evidence, {0}, NULL});
}

/* Advances the clock, and logs each action of the agent with the elapsed time. */
static void pass(unsigned ms)
{
    for (uint64_t begin = x.now; x.now < begin + ms;) {
        size_t before = strlen(x.log);
        char what[LOG];

        x.now += 100;
        x.tick(&x.agent.tick);
        if (x.log[before] == '\0')
            continue;
        strcpy(what, x.log + before);
        x.log[before] = '\0';
        note("after %u ms: %s", (unsigned)(x.now - begin), what);
    }
}

/* Advances the clock while the resource answers every operation with RM_UNKNOWN. */
static void doubt(unsigned ms)
{
    for (uint64_t end = x.now + ms, asked = x.now; x.now < end; x.now += 100, x.tick(&x.agent.tick)) {
        if (x.done == NULL)
            continue;
        note("asked after %u ms\n", (unsigned)(x.now - asked));
        asked = x.now;
        answer(&(struct step){ANSWER, RM_UNKNOWN, NULL, NULL});
    }
}

static void found(void)
{
    char gid[GID_SIZE];
    const struct rm_found f = {gid, 60000, "xid=8"};

    gid_format(&id, number, gid);
    recovery_request_scan(&x.agent.resources[0], false);
    recovery_continue_scan(&x.agent.resources[0]);
    assert_non_null(x.listed);
    x.listed(x.list_arg, &(struct rm_list){&f, 1, 1, 1, 60000});
}

static void take_step(const struct step *s)
{
    switch (s->what) {
    case OVER:
        return;
    case ACTIVE:
        begin_branch();
        break;
    case WORK:
    case DIRECT:
    case TWIN:
        work(s);
        break;
    case ANSWER:
        answer(s);
        break;
    case PASS:
        pass((unsigned)s->value);
        break;
    case DOUBT:
        doubt((unsigned)s->value);
        break;
    case FOUND:
        found();
        break;
    }
    report_all();
}

static void stopped(void *arg)
{
    (void)arg;
    x.stopped = true;
}

static void open_agent(void)
{
    static const struct resource_config both[] = {{.name = "bank", .ops = &ops}, {.name = "twin", .ops = &ops}};
    const struct agent_options options = {.name = "agent",
                                          .coordinators = "tcp://127.0.0.1:1",
                                          .connections = 4,
                                          .scan_interval_ms = 1000000,
                                          .n_resources = 2,
                                          .resources = both};
    struct tx_error e;

    memset(&x, 0, sizeof x);
    x.now = 1000000;
    uv_loop_init(&x.loop);
    if (agent_open(&x.agent, &x.loop, &options, &e) != TX_OK)
        fail_msg("%s", e.msg);
    x.agent.group = GROUP;
    x.agent.coordinator.leader = &x.leader;
    x.agent.resources[0].up = true;
}

static void close_agent(void)
{
    x.agent.coordinator.leader = NULL;
    agent_stop(&x.agent, stopped, NULL);
    uv_run(&x.loop, UV_RUN_DEFAULT);
    assert_true(x.stopped);
    agent_release(&x.agent);
    assert_int_equal(uv_loop_close(&x.loop), 0);
}

static void assert_situation(const struct situation *s)
{
    open_agent();
    for (int i = 0; i < STEPS; i++)
        take_step(&s->steps[i]);
    assert_string_equal(x.log, s->expected);
    x.remembered = decision_cache_find(&x.agent.decisions, &id);
    close_agent();
}

#define COMMIT(evidence)                  \
    {                                     \
        WORK, TASK_COMMIT, NULL, evidence \
    }
#define ROLLBACK                        \
    {                                   \
        WORK, TASK_ROLLBACK, NULL, NULL \
    }
#define SETTLE(session)                            \
    {                                              \
        DIRECT, TASK_RESOLVE_STAGED, NULL, session \
    }
#define PREPARE                        \
    {                                  \
        WORK, TASK_PREPARE, NULL, NULL \
    }
#define BEGUN                 \
    {                         \
        ACTIVE, 0, NULL, NULL \
    }
#define SCANNED              \
    {                        \
        FOUND, 0, NULL, NULL \
    }
#define ANSWERS(outcome, text, evidence)     \
    {                                        \
        ANSWER, RM_##outcome, text, evidence \
    }
#define PASSES(ms)           \
    {                        \
        PASS, ms, NULL, NULL \
    }

static const struct situation situations[] = {
    /* phase two */
    {{COMMIT("xid=7"), ANSWERS(DONE, NULL, NULL), COMMIT("xid=7")},
     "commit xid=7\n"
     "COMMITTED, -, xid=7, for 0 ms\n"
     "COMMITTED, -, xid=7, for 0 ms\n"},
    {{{DIRECT, TASK_COMMIT, NULL, "xid=7"}, ANSWERS(HEURISTIC_ROLLBACK, "by hand", "xid=9"), COMMIT(NULL)},
     "commit xid=7, the application's\n"
     "HEURISTIC_ROLLBACK, by hand, xid=9, for 0 ms\n"
     "HEURISTIC_ROLLBACK, by hand, xid=9, for 0 ms\n"},
    {{COMMIT(NULL), ANSWERS(HAZARD, "gone", NULL), COMMIT(NULL), ANSWERS(DONE, NULL, NULL)},
     "commit -\n"
     "HAZARD, gone, -, for 0 ms\n"
     "commit -\n"
     "COMMITTED, -, -, for 0 ms\n"},
    {{ROLLBACK, ANSWERS(DONE, NULL, NULL), ROLLBACK, ANSWERS(NOT_FOUND, NULL, NULL)},
     "rollback -\n"
     "ROLLED_BACK, -, -, for 0 ms\n"
     "rollback -\n"
     "ROLLED_BACK, -, -, for 0 ms\n"},
    {{ROLLBACK, ANSWERS(HEURISTIC_COMMIT, "by hand", NULL), ROLLBACK},
     "rollback -\n"
     "HEURISTIC_COMMIT, by hand, -, for 0 ms\n"
     "HEURISTIC_COMMIT, by hand, -, for 0 ms\n"},
    /* the leader also names a second resource on the same server */
    {{{TWIN, TASK_COMMIT, NULL, NULL},
      ANSWERS(DONE, NULL, NULL),
      COMMIT("xid=7"),
      ANSWERS(DONE, NULL, NULL),
      COMMIT("xid=7")},
     "commit -\n"
     "twin: COMMITTED, -, -, for 0 ms\n"
     "commit xid=7\n"
     "COMMITTED, -, xid=7, for 0 ms\n"
     "COMMITTED, -, xid=7, for 0 ms\n"},
    /* the second resource lets the first try, and reports its own result */
    {{COMMIT(NULL),
      {TWIN, TASK_COMMIT, NULL, NULL},
      ANSWERS(DONE, NULL, NULL),
      PASSES(100),
      ANSWERS(HAZARD, "gone", NULL),
      COMMIT(NULL)},
     "commit -\n"
     "COMMITTED, -, -, for 0 ms\n"
     "after 100 ms: commit -\n"
     "twin: HAZARD, gone, -, for 0 ms\n"
     "COMMITTED, -, -, for 0 ms\n"},
    /* the second resource never votes, yields only once, and leaves a remote branch its entry */
    {{BEGUN,
      PREPARE,
      ANSWERS(DONE, NULL, NULL),
      {TWIN, TASK_PREPARE, NULL, NULL},
      {TWIN, TASK_ROLLBACK, NULL, NULL},
      PASSES(100),
      ANSWERS(NOT_FOUND, NULL, NULL),
      {TWIN, TASK_PREPARE, NULL, NULL},
      PREPARE},
     "prepare -1\n"
     "end\n"
     "PREPARED, -, -, for 0 ms\n"
     "after 100 ms: rollback -\n"
     "twin: ROLLED_BACK, -, -, for 0 ms\n"
     "PREPARED, -, -, for 0 ms\n"},
    /* pauses between tries grow up to five seconds */
    {{COMMIT(NULL), {DOUBT, 25000, NULL, NULL}},
     "commit -\n"
     "asked after 0 ms\n"
     "commit -\n"
     "asked after 100 ms\n"
     "commit -\n"
     "asked after 200 ms\n"
     "commit -\n"
     "asked after 400 ms\n"
     "commit -\n"
     "asked after 800 ms\n"
     "commit -\n"
     "asked after 1600 ms\n"
     "commit -\n"
     "asked after 3200 ms\n"
     "commit -\n"
     "asked after 5000 ms\n"
     "commit -\n"
     "asked after 5000 ms\n"
     "commit -\n"
     "asked after 5000 ms\n"},
    {{ROLLBACK, {DOUBT, 1000, NULL, NULL}},
     "rollback -\n"
     "asked after 0 ms\n"
     "rollback -\n"
     "asked after 100 ms\n"
     "rollback -\n"
     "asked after 200 ms\n"
     "rollback -\n"
     "asked after 400 ms\n"},
    /* a reason is reported when it changes */
    {{COMMIT(NULL), ANSWERS(FAILED, "GRANT this", NULL), PASSES(200), ANSWERS(FAILED, "GRANT this", NULL),
      PASSES(300), ANSWERS(FAILED, "GRANT that", NULL), PASSES(500), ANSWERS(DONE, NULL, NULL)},
     "commit -\n"
     "STUCK, GRANT this, -, for 0 ms\n"
     "after 100 ms: commit -\n"
     "after 200 ms: commit -\n"
     "STUCK, GRANT that, -, for 0 ms\n"
     "after 400 ms: commit -\n"
     "COMMITTED, -, -, for 0 ms\n"},
    /* votes */
    {{BEGUN, PREPARE, ANSWERS(DONE, NULL, "xid=7"), PREPARE, COMMIT(NULL), ANSWERS(DONE, NULL, NULL)},
     "prepare -1\n"
     "end\n"
     "PREPARED, -, xid=7, for 0 ms\n"
     "PREPARED, -, xid=7, for 0 ms\n"
     "commit xid=7\n"
     "COMMITTED, -, xid=7, for 0 ms\n"},
    {{BEGUN, PREPARE, ANSWERS(READ_ONLY, NULL, NULL), COMMIT(NULL)},
     "prepare -1\n"
     "end\n"
     "READ_ONLY, -, -, for 0 ms\n"
     "COMMITTED, -, -, for 0 ms\n"},
    {{BEGUN, PREPARE, ANSWERS(REFUSED, "deferred", NULL), PREPARE},
     "prepare -1\n"
     "end\n"
     "REFUSED, deferred, -, for 0 ms\n"
     "REFUSED, deferred, -, for 0 ms\n"},
    {{BEGUN, PREPARE, ANSWERS(UNKNOWN, "lost", NULL), ANSWERS(UNKNOWN, NULL, NULL), PASSES(200),
      ANSWERS(NOT_FOUND, NULL, NULL)},
     "prepare -1\n"
     "look with its work, session -\n"
     "after 100 ms: look with its work, session -\n"
     "end\n"
     "REFUSED, lost, -, for 0 ms\n"},
    {{BEGUN, PREPARE, ROLLBACK, ANSWERS(DONE, NULL, "xid=7"), ANSWERS(DONE, NULL, NULL)},
     "prepare -1\n"
     "end\n"
     "rollback xid=7\n"
     "ROLLED_BACK, -, xid=7, for 0 ms\n"},
    {{PREPARE, ANSWERS(DONE, NULL, "xid=7"), ROLLBACK, ANSWERS(DONE, NULL, NULL)},
     "look, session -\n"
     "PREPARED, -, xid=7, for 0 ms\n"
     "rollback xid=7\n"
     "ROLLED_BACK, -, xid=7, for 0 ms\n"},
    {{PREPARE, ANSWERS(NOT_FOUND, NULL, NULL), PREPARE},
     "look, session -\n"
     "REFUSED, the agent was restarted, or rolled the branch back; its work is lost, -, for 0 ms\n"
     "REFUSED, the agent was restarted, or rolled the branch back; its work is lost, -, for 0 ms\n"},
    {{BEGUN, ROLLBACK, ANSWERS(DONE, "not told", NULL), PREPARE},
     "abandon\n"
     "end\n"
     "ROLLED_BACK, -, -, for 0 ms\n"
     "REFUSED, the branch was rolled back before, -, for 0 ms\n"},
    {{BEGUN, ROLLBACK, PREPARE, ANSWERS(DONE, NULL, NULL)},
     "abandon\n"
     "REFUSED, the branch was rolled back before, -, for 0 ms\n"
     "end\n"
     "ROLLED_BACK, -, -, for 0 ms\n"},
    {{BEGUN, COMMIT("xid=7"), ANSWERS(DONE, NULL, NULL), ANSWERS(DONE, NULL, NULL)},
     "abandon\n"
     "end\n"
     "commit xid=7\n"
     "COMMITTED, -, xid=7, for 0 ms\n"},
    /* staged */
    {{SETTLE("pid=1"), ANSWERS(DONE, NULL, "xid=7"), COMMIT(NULL), ANSWERS(DONE, NULL, NULL)},
     "look, session pid=1\n"
     "PREPARED, -, xid=7, for 0 ms\n"
     "commit xid=7, the application's\n"
     "COMMITTED, -, xid=7, for 0 ms\n"},
    {{SETTLE(NULL), ANSWERS(FAILED, "GRANT this", NULL), SETTLE(NULL), ANSWERS(FAILED, "GRANT this", NULL)},
     "look, session \n"
     "STUCK, GRANT this, -, for 0 ms\n"
     "look, session \n"},
    {{SETTLE("pid=1"), ANSWERS(UNKNOWN, NULL, NULL), PASSES(6000), SETTLE("pid=2"),
      ANSWERS(NOT_FOUND, "gone", NULL)},
     "look, session pid=1\n"
     "look, session pid=2\n"
     "REFUSED, gone, -, for 0 ms\n"},
    /* found by the scan */
    {{SCANNED}, "FOUND, -, xid=8, for 60000 ms\n"},
    {{COMMIT(NULL), ANSWERS(DONE, NULL, NULL), PASSES(100), SCANNED, PASSES(100), SCANNED, ROLLBACK},
     "commit -\n"
     "COMMITTED, -, -, for 0 ms\n"
     "FOUND, -, xid=8, for 60000 ms\n"
     "rollback xid=8\n"},
    {{PREPARE, ANSWERS(DONE, NULL, NULL), SCANNED, COMMIT(NULL)},
     "look, session -\n"
     "PREPARED, -, -, for 0 ms\n"
     "FOUND, -, xid=8, for 60000 ms\n"
     "commit xid=8\n"},
    {{BEGUN, SCANNED, ANSWERS(DONE, NULL, NULL), COMMIT(NULL)},
     "abandon\n"
     "end\n"
     "FOUND, -, xid=8, for 60000 ms\n"
     "commit xid=8\n"},
};

TEST(test_every_answer)
{
    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++)
        assert_situation(&situations[i]);
}

static void note_heuristic(void *arg, const char *line)
{
    (void)arg;
    x.has_logged_heuristic |= strstr(line, "event=heuristic") != NULL;
}

/* The leader gets the report in every case. */
TEST(test_a_commit_is_heuristic_only_against_a_known_abort)
{
    const struct step discovered = {DIRECT, TASK_ROLLBACK, NULL, NULL};
    const struct step committed = ANSWERS(HEURISTIC_COMMIT, NULL, NULL);
    const struct {
        bool is_aborted;
        struct situation situation;
    } cases[] = {
        {false, {{discovered, committed}, "rollback -, the application's\nHEURISTIC_COMMIT, -, -, for 0 ms\n"}},
        {true, {{ROLLBACK, committed}, "rollback -\nHEURISTIC_COMMIT, -, -, for 0 ms\n"}},
        {true,
         {{{DIRECT, TASK_ROLLBACK, NULL, "xid=8"}, committed},
          "rollback xid=8, the application's\nHEURISTIC_COMMIT, -, xid=8, for 0 ms\n"}},
        {true,
         {{discovered, ANSWERS(FAILED, "denied", NULL), PASSES(100), committed},
          "rollback -, the application's\nSTUCK, denied, -, for 0 ms\n"
          "after 100 ms: rollback -, the application's\nHEURISTIC_COMMIT, -, -, for 0 ms\n"}},
    };

    log_divert(note_heuristic, NULL);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_situation(&cases[i].situation);
        assert_int_equal(x.has_logged_heuristic, cases[i].is_aborted);
        assert_int_equal(x.remembered, cases[i].is_aborted ? VERDICT_ABORT : VERDICT_NONE);
    }
    log_divert(NULL, NULL);
}

/* A COMMIT leaves out the branch of a duplicate request. */
TEST(test_the_rollback_of_a_joined_branch_proves_no_abort)
{
    const struct situation s = {{{DIRECT, TASK_ROLLBACK, NULL, NULL}, ANSWERS(DONE, NULL, NULL)},
                                "rollback -, the application's\nROLLED_BACK, -, -, for 0 ms\n"};

    assert_situation(&s);
    assert_int_equal(x.remembered, VERDICT_ABORT);
    number = JOINED_FIRST;
    assert_situation(&s);
    number = 1;
    assert_int_equal(x.remembered, VERDICT_NONE);
}

/* The leader is so slow that the agent renews its PULL before the answer arrives. */
TEST(test_a_late_acknowledgement_makes_room_for_the_next_reports)
{
    const struct wire_report report = {.kind = REPORT_FOUND, .id = id, .branch = 1, .resource = "bank"};
    struct coordinator_client *client = &x.agent.coordinator;

    open_agent();
    for (int i = 0; i <= REPORT_LIMIT; i++)
        agent_report(&x.agent, &report);
    (void)outbox_fill(&x.agent.outbox, ++client->number, x.agent.reports);
    for (uint64_t received = 1; received <= 2; received++) {
        (void)outbox_fill(&x.agent.outbox, ++client->number, x.agent.reports);
        client->due = false;
        client->options.work(client->options.arg, &(struct wire_work){.group = GROUP, .received = received});
        assert_int_equal(x.agent.outbox.n, 1);
        assert_int_equal(client->due, received == 1); /* the third PULL already carries the last report */
    }
    close_agent();
}
