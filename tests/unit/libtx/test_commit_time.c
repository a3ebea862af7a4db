/* Tests of the timing at the end of a transaction: when the client retries a busy branch, when it gives up on a
 * silent one, and which error it returns. They use a fake clock and no coordinator. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "libtx/client/requests/servers_internal.h"
#include "libtx/txn/commit/commit_internal.h"
#include "tests/lib/test.h"

enum { LOG = 4096, BEGAN_MS = 1000000 };

static struct {
    uint64_t now;
    jmp_buf end; /* ends the run when the client would contact a coordinator */
    char log[LOG];
} x;

/* Overrides the C library's function with the fake clock. */
int clock_gettime(clockid_t clock, struct timespec *t)
{
    (void)clock;
    *t = (struct timespec){.tv_sec = (time_t)(x.now / 1000), .tv_nsec = (long)(x.now % 1000) * 1000000};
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

/* The driver: a branch on the resource "busy" always answers that it is busy. Others never answer. */

static bool ready(struct txn_branch *b)
{
    (void)b;
    return true;
}

static void start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    note("%u: %s %s, until %u\n", (unsigned)(x.now - BEGAN_MS), branch_op_name(op), b->resource,
         (unsigned)(deadline_ms - BEGAN_MS));
}

static bool step(struct txn_branch *b)
{
    b->answer = ANSWER_BUSY;
    return strcmp(b->resource, "busy") == 0;
}

static size_t wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    (void)b;
    (void)fd;
    (void)until_ms;
    return 0;
}

static void abandon(struct txn_branch *b)
{
    b->answer = ANSWER_LOST;
    err_set(&b->cause, TX_EINDOUBT, "nobody knows");
}

static bool writes(struct txn_branch *b)
{
    (void)b;
    return true;
}

static const struct branch_driver driver = {
    .writes = writes, .ready = ready, .start = start, .step = step, .wants = wants, .abandon = abandon};

static void entered(enum commit_phase phase)
{
    static const char *const names[] = {
        [PHASE_VOTE] = "vote",   [PHASE_SINGLE] = "single",     [PHASE_COMMIT] = "commit",
        [PHASE_AWAIT] = "await", [PHASE_ROLLBACK] = "rollback", [PHASE_HAND_OVER] = "hand over",
        [PHASE_OVER] = "over"};

    note("%u: phase %s\n", (unsigned)(x.now - BEGAN_MS), names[phase] != NULL ? names[phase] : "other");
    if (phase == PHASE_HAND_OVER || phase == PHASE_AWAIT || phase == PHASE_DECIDE)
        longjmp(x.end, 1);
}

struct situation {
    enum commit_phase phase;
    const char *resource;
    enum branch_state state;
    size_t branches; /* 1, or 2 identical branches */
    const char *expected;
};

static const struct {
    enum commit_phase from;
    enum phase_event event;
    enum commit_decision decision;
} ways_in[] = {
    [PHASE_VOTE] = {PHASE_NEW, EVENT_COMMIT_WANTED, DECISION_UNREQUESTED},
    [PHASE_SINGLE] = {PHASE_VOTE, EVENT_ONE_WRITER, DECISION_UNREQUESTED},
    [PHASE_COMMIT] = {PHASE_DECIDE, EVENT_DECIDED, DECISION_COMMIT},
    [PHASE_ROLLBACK] = {PHASE_DECIDE, EVENT_DECIDED, DECISION_ABORT},
};

/* Runs a situation, moving the clock straight to each time that the client waits for. */
static void play(const struct situation *s)
{
    static struct rpcs rpcs;
    static struct tx_client client = {.rpcs = &rpcs};
    struct txn_branch branch = {.kind = BRANCH_DIRECT, .state = s->state, .driver = &driver}, other;
    struct txn t = {
        .client = &client, .begun_ms = BEGAN_MS, .n_branches = s->branches, .branches = {&branch, &other}};
    static struct commit f;
    struct pollfd fds[BRANCH_LIMIT];
    bool calling;

    memset(&x, 0, sizeof x);
    x.now = BEGAN_MS;
    t.timeout_ms = 60000;
    client.commit_timeout_ms = 8000;
    snprintf(branch.resource, sizeof branch.resource, "%s", s->resource);
    other = branch;
    f = (struct commit){.txn = &t, .phase = ways_in[s->phase].from, .decision = ways_in[s->phase].decision};
    commit_observe(entered);
    if (setjmp(x.end) == 0) {
        commit_advance(&f, ways_in[s->phase].event);
        while (!commit_step(&f))
            commit_wants(&f, fds, &x.now, &calling);
    }
    note("state %d: %s", (int)branch.state, branch.cause.msg);
    assert_string_equal(x.log, s->expected);
}

static const struct situation situations[] = {
    {PHASE_ROLLBACK, "busy", BRANCH_PREPARED, 1,
     "0: phase rollback\n"
     "0: rollback prepared busy, until 8000\n"
     "10: rollback prepared busy, until 8000\n"
     "30: rollback prepared busy, until 8000\n"
     "70: rollback prepared busy, until 8000\n"
     "150: rollback prepared busy, until 8000\n"
     "310: rollback prepared busy, until 8000\n"
     "630: rollback prepared busy, until 8000\n"
     "1270: rollback prepared busy, until 8000\n"
     "1270: phase over\n"
     "state 9: "},
    {PHASE_ROLLBACK, "silent", BRANCH_PREPARED, 1,
     "0: phase rollback\n"
     "0: rollback prepared silent, until 8000\n"
     "8000: phase over\n"
     "state 9: silent: rollback prepared: no answer within 8000 ms, see the commit timeout"},
    {PHASE_ROLLBACK, "silent", BRANCH_ACTIVE, 1,
     "0: phase rollback\n"
     "0: rollback silent, until 8000\n"
     "8000: phase over\n"
     "state 8: silent: rollback: no answer within 8000 ms, see the commit timeout"},
    {PHASE_COMMIT, "silent", BRANCH_PREPARED, 1,
     "0: phase commit\n"
     "0: commit prepared silent, until 4000\n"
     "4000: phase await\n"
     "state 9: silent: commit prepared: no answer within 4000 ms, see the commit timeout"},
    {PHASE_VOTE, "silent", BRANCH_ACTIVE, 1,
     "0: phase vote\n"
     "0: ask silent, until 60000\n"
     "60000: phase rollback\n"
     "60000: phase over\n"
     "state 8: silent: check for writes: no answer within 60000 ms, see the transaction timeout"},
    {PHASE_VOTE, "silent", BRANCH_ACTIVE, 2,
     "0: phase vote\n"
     "0: prepare silent, until 60000\n"
     "0: prepare silent, until 60000\n"
     "60000: phase rollback\n"
     "60000: phase hand over\n"
     "state 3: silent: prepare: no answer within 60000 ms, see the transaction timeout"},
    {PHASE_SINGLE, "silent", BRANCH_WRITER, 1,
     "0: phase single\n"
     "0: commit silent, until 8000\n"
     "8000: phase over\n"
     "state 10: no answer within 8000 ms, see the commit timeout: nobody knows"},
};

TEST(test_patience)
{
    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++)
        play(&situations[i]);
}

/* The client waits only briefly for the answer to STAGED, because it can ask for the decision instead. */
TEST(test_patience_with_staging)
{
    static struct tx_client client;
    struct txn t = {.client = &client};
    const struct commit f = {.txn = &t};

    client.commit_timeout_ms = 8000;
    assert_int_equal(commit_phase_timeout_ms(&f, PHASE_CONFIRM), 250);
    client.commit_timeout_ms = 100;
    assert_int_equal(commit_phase_timeout_ms(&f, PHASE_CONFIRM), 100);
}

/* Only the answers of agents and coordinators come through the client's own connections. */
TEST(test_who_waits_for_connections)
{
    struct txn_branch branch = {.kind = BRANCH_REMOTE, .op = OP_PREPARE, .driver = &driver};
    struct txn t = {.n_branches = 1, .branches = {&branch}};
    struct commit f = {.txn = &t, .deadline_ms = BEGAN_MS};
    struct pollfd fds[BRANCH_LIMIT];
    uint64_t until_ms;
    bool calling;

    (void)commit_wants(&f, fds, &until_ms, &calling);
    assert_true(calling);
    branch.kind = BRANCH_DIRECT;
    (void)commit_wants(&f, fds, &until_ms, &calling);
    assert_false(calling);
}
