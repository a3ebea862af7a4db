/*
 * sim_app: an application on the real libtx. It has one client and one or two threads, which run transactions
 * with direct and remote branches in up to three resources. It is restarted after a crash.
 *
 * In some seeds the applications call each other. Each request then gets a thread of its own.
 *
 * One application uses the step-wise interface instead. Its workers are coroutines of one thread.
 */
#include "tests/sim/sim_app.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/txn/core/txn.h"
#include "tests/sim/sim_caller.h"
#include "tests/sim/sim_calls.h"
#include "tests/sim/sim_copies.h"
#include "tests/sim/sim_deadlock.h"
#include "tests/sim/sim_hold.h"
#include "tests/sim/sim_lock.h"
#include "tests/sim/sim_ranks.h"
#include "tests/sim/sim_redis.h"
#include "tests/sim/sim_rows.h"
#include "tests/sim/sim_silence.h"
#include "tests/sim/sim_standby.h"
#include "tests/sim/sim_steps.h"
#include "tests/sim/sim_world.h"

bool __wrap_session_take_warning(struct app_session *s, struct tx_error *warning);

/* Keeps libtx's warning of an outage out of the simulator's own output. */
bool __wrap_session_take_warning(struct app_session *s, struct tx_error *warning)
{
    (void)s;
    (void)warning;
    return false;
}

enum { DOUBTS = 256 };

/* An application. `doubts` lists the transactions whose outcome it still has to ask for. */
struct app {
    struct proc *proc;
    unsigned incarnation;
    tx_client *client;
    uint64_t thread; /* the number of its main thread */
    char doubts[DOUBTS][TXID_TEXT_SIZE];
    struct txid doubt_ids[DOUBTS];
    size_t n_doubts;
    unsigned n_handlers; /* requests that it is serving */
    bool asking, is_serving, finished;
};

/* A thread, and its connections. */
struct worker {
    struct app *app;
    struct call_run *run; /* the request that it serves, or NULL */
    struct connection {
        struct backend *backend; /* NULL if not connected */
        bool known;              /* libtx knows the backend's identity from an earlier PREPARE */
    } connections[SIM_SERVERS];
    struct steps_connection stepwise[SIM_SERVERS];
};

/* the driver of direct branches */

struct direct {
    struct connection *connection; /* owned by the worker */
    struct work_item *work;
    struct server_request *request;
    struct txn_branch *branch;
    bool over, lost;
    bool doubtful; /* the application may have ended the branch behind libtx's back */
    int ended;     /* TX_OK if the branch is still open; else TX_EROLLBACK, TX_EHEURISTIC or TX_EHAZARD */
};

static void direct_answered(struct server_request *r)
{
    struct direct *d = r->arg;

    if (d == NULL)
        return;
    d->over = true;
    for (struct fiber *f = r->from->fibers; f != NULL; f = f->next)
        fiber_wake(f);
}

static void direct_lose(struct direct *d)
{
    d->lost = true;
    *d->connection = (struct connection){0};
}

static bool direct_ready(struct txn_branch *b)
{
    struct direct *d = b->link;

    if (!d->lost)
        return true;
    err_set(&b->cause, TX_EUNREACHABLE, "connection lost");
    return false;
}

static void direct_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    struct direct *d = b->link;

    (void)deadline_ms;
    if (d->request != NULL)
        d->request->arg = NULL; /* ignore a late answer to a statement that timed out */
    d->over = op == OP_CHECK;
    if (d->over)
        return;
    d->request = server_ask(d->work->server, sim_direct_op(op), d->work, d->work->gid, b->evidence);
    d->request->done = direct_answered;
    d->request->arg = d;
    server_send(d->request);
}

static enum branch_answer direct_answer(struct txn_branch *b, const struct server_request *r)
{
    const struct direct *d = b->link;
    bool reads = b->op == OP_ASK || b->op == OP_PREPARE;

    /* The xid may have arrived before the connection was lost. */
    if (r->outcome == RM_UNKNOWN && b->op == OP_PREPARE && d->work->wrote && sim_chance(7000))
        snprintf(b->evidence, sizeof b->evidence, "x%llu", (unsigned long long)r->xid);
    if (r->outcome == RM_UNKNOWN)
        return ANSWER_LOST;
    d->connection->known = d->connection->known || b->op == OP_PREPARE;
    if (reads && r->outcome == RM_DONE)
        b->wrote = r->answer[0] != '\0';
    if (reads && b->wrote)
        snprintf(b->evidence, sizeof b->evidence, "%s", r->answer);
    switch (r->outcome) {
    case RM_READ_ONLY:
        return ANSWER_YES;
    case RM_DONE:
        return b->op == OP_ASK && !b->wrote ? ANSWER_READ_ONLY : ANSWER_YES;
    case RM_FAILED:
        return strcmp(r->text, "busy") == 0 ? ANSWER_BUSY : ANSWER_NO;
    case RM_HAZARD:
        return b->op == OP_STATUS ? ANSWER_LOST : ANSWER_NO;
    default:
        return ANSWER_NO;
    }
}

static bool direct_step(struct txn_branch *b)
{
    struct direct *d = b->link;

    if (!d->over)
        return false;
    if (b->op == OP_CHECK) {
        b->answer = d->ended == TX_OK ? ANSWER_YES : ANSWER_NO;
        if (d->ended != TX_OK)
            err_set(&b->cause, d->ended, "%s: ended by the application", b->resource);
        return true;
    }
    b->answer = direct_answer(b, d->request);
    if (b->answer == ANSWER_NO || b->answer == ANSWER_LOST)
        err_set(&b->cause, TX_EROLLBACK, "%s: %s", b->resource, b->answer == ANSWER_NO ? "refused" : "lost");
    if (b->answer == ANSWER_LOST && b->op != OP_STATUS)
        direct_lose(d);
    if (b->op == OP_PREPARE && d->request->outcome == RM_READ_ONLY)
        b->wrote = false;
    return true;
}

static size_t direct_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    uint64_t soon = clock_now_ms() + 5;

    (void)b;
    (void)fd;
    if (soon < *until_ms)
        *until_ms = soon;
    return 0;
}

static void direct_abandon(struct txn_branch *b)
{
    struct direct *d = b->link;

    d->request->arg = NULL;
    direct_lose(d);
    b->answer = ANSWER_LOST;
    err_set(&b->cause, TX_ETIMEOUT, "%s: no answer", b->resource);
}

static void direct_release(struct txn_branch *b)
{
    struct direct *d = b->link;

    if (d->request != NULL)
        d->request->arg = NULL;
    /* The ROLLBACK counted as done because the connection broke. The server has not noticed that yet. */
    if (d->work->state == WORK_ACTIVE)
        direct_lose(d);
    free(d);
}

static const char *direct_session(struct txn_branch *b)
{
    const struct direct *d = b->link;

    return d->connection->known ? d->work->backend->text : "";
}

static bool direct_holds(struct txn_branch *b)
{
    return !((struct direct *)b->link)->doubtful;
}

/* Runs in a thread of its own. The request may be slow or lost. */
static void direct_cancel(void *link, uint64_t statement)
{
    const struct direct *d = link;

    (void)statement;
    sim_point("a cancel request");
    for (uint64_t end = sim_now_us + sim_random(!world_calm() && sim_chance(2000) ? 1500000 : 2000);
         sim_now_us < end;)
        fiber_wait(end);
    if (sim_options.sabotage != SABOTAGE_NO_CANCEL && (world_calm() || !sim_chance(1000)))
        rows_cancel(d->work);
}

static const struct branch_driver direct_driver = {
    .ready = direct_ready,
    .start = direct_start,
    .step = direct_step,
    .wants = direct_wants,
    .abandon = direct_abandon,
    .release = direct_release,
    .session = direct_session,
    .in_branch = direct_holds,
    .cancel = direct_cancel,
};

/*
 * Sends a request on the branch's connection and waits. Returns false if no answer arrives in time. A wait for
 * a row has no such limit.
 */
static bool direct_send(struct direct *d, enum server_op op, const char *statement)
{
    struct server_request *r = server_ask(d->work->server, op, d->work, statement, NULL);

    r->done = direct_answered;
    r->arg = d;
    d->request = r;
    d->over = false;
    server_send(r);
    for (uint64_t end = sim_now_us + 3000000; !d->over && sim_now_us < end;) {
        fiber_wait(end);
        if (rows_is_waiting(d->work))
            end = sim_now_us + 3000000;
    }
    return d->over;
}

/* Commits or rolls back the branch behind libtx's back. Sometimes it only raises that suspicion. */
static void direct_take(struct direct *d)
{
    bool commits = sim_chance(5000);

    d->doubtful = true;
    if (sim_chance(2000))
        return;
    sim_count(FAULT_taken);
    d->work->taken = true;
    if (!direct_send(d, commits ? SERVER_ONE_PHASE : SERVER_ABANDON, NULL) || d->request->outcome == RM_UNKNOWN)
        d->ended = TX_EHAZARD;
    else
        d->ended = commits && d->request->outcome == RM_DONE ? TX_EHEURISTIC : TX_EROLLBACK;
    if (d->ended == TX_EHAZARD)
        direct_lose(d);
}

/* Adds a direct branch and runs a statement in it. Returns false if the statement failed. */
static bool direct_enlist(struct worker *w, struct txn *t, unsigned server, bool writes)
{
    struct direct *d = calloc(1, sizeof *d);
    struct txn_branch *b;
    struct tx_error e;
    bool answered;

    assert(d != NULL);
    if (txn_add_branch(t, BRANCH_DIRECT, server_name(server), &direct_driver, d, &b, &e) != TX_OK)
        sim_fail("a direct branch is refused: %s", e.msg);
    d->branch = b;
    d->connection = &w->connections[server];
    if (d->connection->backend == NULL)
        d->connection->backend = server_connect(server);
    d->work = server_begin(server, d->connection->backend, &t->id, b->number);
    txn_list_branch(b, d->work->pid, 0);
    answered = direct_send(d, SERVER_WORK, writes ? "write" : "read");
    /* After a lock timeout or a cancel request, the application returns to a savepoint. */
    if (answered && d->request->outcome == RM_FAILED)
        return txn_check(t, NULL) == TX_OK;
    if (!answered || d->request->outcome != RM_DONE)
        direct_lose(d);
    if (d->lost)
        txn_fail(t, &(struct tx_error){TX_ESTATEMENT, "the statement failed"});
    return !d->lost;
}

/* one transaction */

static enum outcome outcome_of(int code)
{
    switch (code) {
    case TX_OK:
        return OUTCOME_COMMITTED;
    case TX_EROLLBACK:
        return OUTCOME_ROLLED_BACK;
    case TX_ETIMEOUT:
        return OUTCOME_LATE;
    case TX_EINDOUBT:
        return OUTCOME_DOUBT;
    case TX_EHEURISTIC:
    case TX_EHAZARD:
        return OUTCOME_HEURISTIC;
    default:
        return OUTCOME_FAILED;
    }
}

/* The options of a transaction. Parallel commit needs all branches to be direct and to write. */
struct manner {
    bool direct, logged;
};

static bool work_on(struct worker *w, struct txn *t, unsigned server, const struct manner *m)
{
    bool direct = m->direct || sim_chance(5000), writes = sim_chance(m->direct ? 9800 : 8500), good = true;

    if (sim_is_redis(server) || sim_is_participant(server)) {
        direct = false;
        writes = true;
    } else if (writes) {
        deadlock_statement_begins(&t->id, server);
    }
    if (direct) {
        good = sim_steps_are_used() ? sim_steps_enlist(t, &w->stepwise[server], server, writes)
                                    : direct_enlist(w, t, server, writes);
        deadlock_statement_ends(&t->id);
        return good;
    }
    for (uint64_t i = 0, n = 1 + sim_random(3); i < n && good; i++) {
        const struct txn_statement s = {server_name(server), writes && i == 0 ? "write" : "read", 0, NULL,
                                        NULL};
        bool is_last = i == n - 1 && sim_chance(6000);

        good = (sim_steps_are_used() ? sim_steps_exec(t, s.resource, s.text, is_last)
                                     : txn_exec_all(t, &s, 1, is_last, NULL)) == TX_OK;
        deadlock_statement_ends(&t->id);
    }
    return good;
}

static bool do_work(struct worker *w, struct txn *t, const struct manner *m)
{
    unsigned first = (unsigned)sim_random(SIM_SERVERS), n = 1 + (unsigned)sim_random(SIM_SERVERS);
    unsigned stride = sim_chance(5000) ? 1 : SIM_SERVERS - 1; /* opposite orders cause deadlocks */
    bool good = true;

    for (unsigned i = 0; i < n && good; i++) {
        good = work_on(w, t, (first + i * stride) % SIM_SERVERS, m);
        if (sim_chance(1000))
            fiber_sleep(sim_random(300000));
        else if (deadlock_uses_rows())
            fiber_sleep(sim_random(60000));
        if (good && deadlock_uses_rows() && sim_chance(3000))
            sim_lock_take(t); /* with a row locked, so that both kinds of locks form cycles */
    }
    return good;
}

/* Adds calls before and after the transaction's own work. Some callers have no work of their own. */
static bool do_work_and_calls(struct worker *w, struct txn *t, const struct manner *m)
{
    bool calls_first = sim_calls_are_wanted(w->run);

    if (calls_first && !sim_calls_make(t, w->run))
        return false;
    if (!(calls_first && sim_chance(2500)) && !do_work(w, t, m))
        return false;
    return !sim_calls_are_wanted(w->run) || sim_calls_make(t, w->run);
}

static void remember_doubt(struct app *a, struct txn *t)
{
    const char *id = txn_id(t);

    if (*id == '\0' || a->n_doubts == DOUBTS)
        return;
    snprintf(a->doubts[a->n_doubts], TXID_TEXT_SIZE, "%s", id);
    a->doubt_ids[a->n_doubts++] = t->id;
}

void app_report(const struct txn *t, int code, const char *what, const struct tx_error *e)
{
    sim_log(sim_self()->name, "%llu/%llu %s -> %s%s%s", (unsigned long long)t->id.session,
            (unsigned long long)t->id.sequence, what, tx_strerror(code), code == TX_OK ? "" : ": ",
            code == TX_OK ? "" : e->msg);
    if (code == TX_EDEADLOCK) {
        deadlock_check_victim(&t->id);
        code = TX_EROLLBACK;
    }
    if (txn_is_private(t) && code == TX_OK)
        sim_count(FAULT_private_committed);
    if (t->needs_session)
        sim_count(FAULT_private_refused);
    sim_tally->outcomes[outcome_of(code)]++;
    check_reported(&t->id, code);
}

/* Sometimes ends a branch behind libtx's back. Returns the error that libtx must report, or TX_OK for none. */
static int take_a_branch(struct txn *t)
{
    const struct txn_branch *b = t->n_branches > 0 ? t->branches[sim_random(t->n_branches)] : NULL;

    if (b == NULL || b->driver != &direct_driver || world_calm() || !sim_chance(200))
        return TX_OK;
    direct_take(b->link);
    return ((struct direct *)b->link)->ended;
}

/* Ends a transaction in which the application has ended a branch itself, and checks libtx's result. */
static int end_taken(struct txn *t, int want, struct tx_error *e)
{
    bool commits = sim_chance(7000);
    int rc = commits ? txn_commit(t, TXN_COMPLETED, e) : txn_rollback(t, e);

    if (rc == TX_EDEADLOCK) {
        deadlock_check_victim(&t->id);
        rc = TX_EROLLBACK;
    }
    if (rc != (commits || want != TX_EROLLBACK ? want : TX_OK))
        sim_fail("truth: a branch was ended by the application, and it was told \"%s\"", tx_strerror(rc));
    return TX_EROLLBACK;
}

static void roll_back(struct txn *t)
{
    struct tx_error e = {0};
    int rc = sim_steps_are_used() ? sim_steps_end(t, false, TXN_COMPLETED, &e) : txn_rollback(t, &e);

    if (rc != SIM_STEPS_GIVEN_UP)
        app_report(t, rc == TX_OK ? TX_EROLLBACK : rc, "rollback", &e);
}

/* `wants_outcome`: the application has called txn_id(). */
static void commit(struct app *a, struct txn *t, enum txn_return when, bool wants_outcome)
{
    bool is_victim = txn_check(t, NULL) == TX_EDEADLOCK;
    struct tx_error e = {0};
    int rc;

    sim_ranks_assign(t);
    rc = sim_steps_are_used() ? sim_steps_end(t, true, when, &e) : txn_commit(t, when, &e);
    if (rc == SIM_STEPS_GIVEN_UP)
        return;
    sim_calls_check_commit(t, rc);
    app_report(t, rc, "commit", &e);
    if (is_victim && rc != TX_EDEADLOCK && outcome_of(rc) != OUTCOME_HEURISTIC)
        sim_fail("victim: its commit returned \"%s\"", tx_strerror(rc));
    if (rc == TX_OK || rc == TX_ETIMEOUT)
        check_committed(&t->id, rc == TX_OK && when == TXN_COMPLETED);
    if (rc == TX_OK && when == TXN_DECISION_LOGGED)
        sim_redis_note_logged(&t->id);
    if (rc == TX_EINDOUBT || wants_outcome)
        remember_doubt(a, t);
}

static void worker_free_txn(struct worker *w, struct txn *t)
{
    if (sim_steps_are_used())
        sim_steps_free(t, w->stepwise);
    else
        txn_free(t);
}

static void one_transaction(struct worker *w)
{
    bool direct = sim_chance(4000), logged = sim_chance(1500);
    const struct manner m = {.direct = direct, .logged = sim_chance(direct ? 9000 : 2500)};
    struct app *a = w->app;
    struct tx_error e = {0};
    struct txn *t;
    int taken = TX_OK;
    bool good;

    if ((sim_steps_are_used() ? sim_steps_begin(a->client, &t, &e) : txn_begin(a->client, &t, &e)) != TX_OK) {
        fiber_sleep(50000);
        return;
    }
    sim_tally->transactions++;
    sim_tally->outcomes[OUTCOME_UNREPORTED]++; /* undone when the application gets the outcome */
    sim_log(a->proc->name, "%llu/%llu begins", (unsigned long long)t->id.session,
            (unsigned long long)t->id.sequence);
    deadlock_begin(&t->id);
    sim_lock_take(t);
    if (logged)
        (void)txn_id(t);
    good = do_work_and_calls(w, t, &m);
    if (good)
        taken = take_a_branch(t);
    if (txn_check(t, NULL) == TX_EDEADLOCK)
        deadlock_check_victim(&t->id);
    if (taken != TX_OK)
        app_report(t, end_taken(t, taken, &e), "ended by the application", &e);
    else if (!good && sim_chance(7000))
        roll_back(t);
    else
        commit(a, t, m.logged ? TXN_DECISION_LOGGED : TXN_COMPLETED, logged);
    if (t->over)
        sim_tally->outcomes[OUTCOME_UNREPORTED]--;
    deadlock_end(&t->id);
    worker_free_txn(w, t);
}

/* Asks for the outcome of an in-doubt transaction. Returns false if the application must ask again. */
static bool ask_doubt(struct app *a, size_t i)
{
    enum tx_outcome outcome;
    struct tx_error e;

    if (tx_client_outcome(a->client, a->doubts[i], &outcome, &e) != TX_OK)
        return false;
    sim_log(a->proc->name, "%s: outcome %d", a->doubts[i], (int)outcome);
    if (outcome == TX_OUTCOME_PENDING)
        return false;
    if (outcome != TX_OUTCOME_FORGOTTEN)
        check_reported(&a->doubt_ids[i], outcome == TX_OUTCOME_COMMITTED ? TX_ETIMEOUT : TX_EROLLBACK);
    else if (!sim_copies_share_session(&a->doubt_ids[i]))
        check_forgotten(&a->doubt_ids[i]);
    return true;
}

static void ask_doubts(struct app *a)
{
    if (a->asking)
        return;
    a->asking = true;
    for (size_t i = 0; i < a->n_doubts;) {
        if (!ask_doubt(a, i)) {
            i++;
            continue;
        }
        memcpy(a->doubts[i], a->doubts[--a->n_doubts], TXID_TEXT_SIZE);
        a->doubt_ids[i] = a->doubt_ids[a->n_doubts];
    }
    a->asking = false;
}

/* Asks for the outcome of a random transaction of any application, and checks the answer. */
static void ask_other(struct app *a)
{
    char text[TXID_TEXT_SIZE];
    enum tx_outcome outcome;
    struct tx_error e;
    struct txid id;

    if (!check_pick_asked(&id))
        return;
    txid_format(&id, text);
    if (tx_client_outcome(a->client, text, &outcome, &e) == TX_OK && outcome <= TX_OUTCOME_ABORTED)
        check_outcome(&id, outcome == TX_OUTCOME_COMMITTED);
}

/* the application as a service */

static void handle_request(void *arg)
{
    const struct manner m = {.direct = sim_chance(7000)};
    struct worker *w = arg;
    struct txn *t;

    if (sim_steps_are_used())
        fiber_current()->number = w->app->thread;
    t = sim_calls_join(w->app->client, w->run);
    if (t != NULL) {
        sim_calls_answer(t, w->run, !t->over && do_work_and_calls(w, t, &m));
        worker_free_txn(w, t);
    }
    w->app->n_handlers--;
    free(w);
}

void app_receive(struct proc *p, struct call_run *run)
{
    struct app *a = p->data;
    struct worker *w;

    if (!p->up || a == NULL || a->incarnation != p->incarnation || !a->is_serving)
        return;
    w = calloc(1, sizeof *w);
    assert(w != NULL);
    *w = (struct worker){.app = a, .run = run};
    a->n_handlers++;
    fiber_new(p, handle_request, w);
}

/* main loop */

static void *work_loop(void *arg)
{
    struct app *a = arg;
    struct worker *w = calloc(1, sizeof *w);

    assert(w != NULL);
    w->app = a;
    if (sim_steps_are_used())
        fiber_current()->number = a->thread;
    while (!world_calm() || deadlock_wants_work()) {
        one_transaction(w);
        sim_copies_step(a->client);
        sim_hold_read_snapshot(a->client);
        fiber_sleep(sim_random(sim_chance(500) ? 3000000 : 60000));
        if (sim_chance(2000))
            ask_doubts(a);
        if (sim_chance(1000))
            ask_other(a);
    }
    free(w);
    return NULL;
}

static bool fails_in_outage(void)
{
    return sim_options.sabotage == SABOTAGE_NONE ? sim_options.seed % 5 == 3
                                                 : sim_options.sabotage == SABOTAGE_OUTAGE_PREPARED;
}

static void open_client(struct app *a)
{
    unsigned timeout_ms = sim_chance(3000) ? 1500 : 4000;
    unsigned session_ms = sim_chance(5000) ? 2000 : 700;
    const struct tx_client_options options = {
        .coordinators = world_coordinators(),
        .application_name = a->proc->name,
        .insecure = 1,
        .connect_timeout_ms = sim_chance(3000) ? 200 : 1500,
        .session_timeout_ms = sim_silence_is_used() ? 4 * SIM_SILENCE_TIMEOUT_MS : session_ms,
        .transaction_timeout_ms = deadlock_uses_rows() ? DEADLOCK_PATIENCE_MS : timeout_ms,
        .commit_timeout_ms = 3000,
        .parallel_commit = sim_chance(8000) ? 1 : -1,
        .outage = fails_in_outage() ? "fail" : "wait"};
    bool is_lazy = sim_steps_are_used() || sim_chance(5000);
    struct tx_error e;

    if (sim_copies_resume(&a->client, &options))
        return;
    while ((is_lazy ? tx_client_new(&a->client, &options, &e) : tx_client_open(&a->client, &options, &e)) !=
           TX_OK)
        fiber_sleep(100000);
}

void app_main(void *arg)
{
    struct proc *p = arg;
    struct app *a = calloc(1, sizeof *a);
    pthread_t second;
    bool two = sim_steps_are_used() || sim_chance(5000);

    assert(a != NULL);
    a->proc = p;
    a->incarnation = p->incarnation;
    a->thread = fiber_current()->number;
    p->data = a;
    open_client(a);
    a->is_serving = true;
    if (two && pthread_create(&second, NULL, work_loop, a) != 0)
        abort();
    work_loop(a);
    if (two)
        pthread_join(second, NULL);
    for (int i = 0; i < 100 && a->n_doubts > 0; i++) {
        ask_doubts(a);
        fiber_sleep(200000);
    }
    for (size_t i = 0; i < a->n_doubts; i++)
        check_doubt_ends(&a->doubt_ids[i]);
    a->is_serving = false;
    while (a->n_handlers > 0)
        fiber_sleep(50000);
    tx_client_close(a->client);
    sim_lock_check();
    a->finished = true;
    sim_log(p->name, "has finished");
}

bool app_finished(const struct proc *p)
{
    const struct app *a = p->data;

    return p->up && a != NULL && a->finished;
}
