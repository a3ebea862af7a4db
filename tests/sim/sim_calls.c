/* sim_calls: carries requests and votes between applications, and knows whose votes were accepted. */
#include "tests/sim/sim_calls.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/call_context.h"
#include "libtx/txn/join.h"
#include "tests/sim/sim_steps.h"
#include "tests/sim/sim_world.h"

enum {
    ATTEMPTS = 3,         /* how often a proxy sends a request */
    PATIENCE_US = 400000, /* how long it waits for each response */
    LATE_US = 3000000,
    DEPTH_LIMIT = 2,
};

struct call {
    struct txid id;
    char context[CALL_CONTEXT_SIZE];
    struct call_run *parent; /* the run that made the call; NULL: the transaction's own client did */
    unsigned depth;          /* 1 without a parent */
    struct fiber *waiter;    /* NULL once the caller has stopped waiting */
    struct call_run *responder, *accepted; /* the run whose response came first; the same, if its yes counts */
    unsigned n_joins;
    struct call *next;
};

struct call_run {
    struct call *call;
    unsigned first_branch; /* 0: it has not joined */
    char *vote;
    bool has_voted_yes;
    struct call_run *next;
};

/* The newest come first. Only runs that have joined are listed. */
static struct call *calls;
static struct call_run *runs;

static bool calls_are_used(void)
{
    enum sabotage s = sim_options.sabotage;

    if (s != SABOTAGE_NONE)
        return s >= SABOTAGE_VOTE_UNAWAITED && s <= SABOTAGE_KEPT_COMMITS;
    return sim_options.seed % 8 == 3 || sim_options.seed % 8 == 6;
}

bool sim_calls_are_wanted(const struct call_run *run)
{
    if (!calls_are_used() || (run != NULL && run->call->depth == DEPTH_LIMIT))
        return false;
    return sim_chance(run == NULL ? 4000 : 1500);
}

static void call_log(const struct call *c, const char *what, const char *detail)
{
    sim_log(sim_self()->name, "%" PRIu64 "/%" PRIu64 " call of depth %u: %s: %s", c->id.session, c->id.sequence,
            c->depth, what, detail);
}

static _Noreturn void calls_fail(const struct txid *id, const char *what)
{
    sim_about(id->session, id->sequence);
    sim_fail("calls: transaction %" PRIu64 "/%" PRIu64 ": %s", id->session, id->sequence, what);
}

/* What really happened */

const struct call_run *sim_calls_find_run(const struct txid *id, unsigned number)
{
    if (!branch_is_joined(number))
        return NULL;
    for (const struct call_run *r = runs; r != NULL; r = r->next) {
        if (txid_equal(&r->call->id, id) && number - r->first_branch < JOIN_BRANCH_LIMIT)
            return r;
    }
    calls_fail(id, "a branch has a number that no join has received");
}

bool work_is_accepted(const struct work_item *w)
{
    const struct call_run *r = w->run;

    while (r != NULL && r->call->accepted == r)
        r = r->call->parent;
    return r == NULL;
}

static bool lacks_vote(const struct txid *id, const struct call_run *parent)
{
    for (const struct call *c = calls; c != NULL; c = c->next) {
        if (c->accepted == NULL && c->parent == parent && txid_equal(&c->id, id))
            return true;
    }
    return false;
}

void sim_calls_check_commit(const txn *t, int rc)
{
    if (!lacks_vote(&t->id, NULL))
        return;
    sim_count(FAULT_commit_forbidden);
    if (rc == TX_OK || rc == TX_ETIMEOUT || rc == TX_EINDOUBT)
        calls_fail(&t->id, "it may have committed, although a call has no accepted vote");
}

/* The checks have ignored the run's branches so far. */
static void note_accepted(struct call *c)
{
    c->accepted = c->responder;
    sim_count(c->parent == NULL ? FAULT_call_accepted : FAULT_call_nested);
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        for (const struct work_item *w = server_works(s); w != NULL; w = w->next) {
            if (w->run != NULL && txid_equal(&w->id, &c->id))
                check_work(w);
        }
    }
}

static void note_joined(struct call_run *run, unsigned first_branch)
{
    for (const struct call_run *r = runs; r != NULL; r = r->next) {
        if (r->first_branch == first_branch && txid_equal(&r->call->id, &run->call->id))
            calls_fail(&run->call->id, "two joins have the same branch numbers");
    }
    if (run->call->n_joins++ > 0)
        sim_count(FAULT_joined_twice);
    run->first_branch = first_branch;
    run->next = runs;
    runs = run;
}

/* The network between applications */

/* Calls fn(arg) after a delay, or never. */
static void transmit(void (*fn)(void *arg, uint64_t x), void *arg, enum fault loss)
{
    if (!world_calm() && sim_chance(600))
        sim_count(loss);
    else
        sim_at(sim_random(!world_calm() && sim_chance(600) ? LATE_US : 2000), fn, arg, 0);
}

static void request_arrives(void *call, uint64_t x)
{
    struct call_run *run = calloc(1, sizeof *run);

    (void)x;
    assert(run != NULL);
    run->call = call;
    if (run->call->waiter == NULL)
        sim_count(FAULT_request_late);
    app_receive(&sim_procs[SIM_PROCS - 1 - sim_random(SIM_APPS)], run);
}

static void response_arrives(void *arg, uint64_t x)
{
    struct call_run *run = arg;
    struct call *c = run->call;

    (void)x;
    if (c->waiter == NULL || c->responder != NULL)
        return;
    c->responder = run;
    fiber_wake(c->waiter);
}

/* A leader admits each context only once. So the leader often changes before a request is sent again. */
static void send_request(struct call *c, unsigned attempt)
{
    if (attempt > 0 && !world_calm() && sim_chance(5000)) {
        world_transfer();
        fiber_sleep(50000);
    }
    transmit(request_arrives, c, FAULT_request_lost);
    if (!world_calm() && sim_chance(1000))
        sim_at(sim_random(sim_chance(5000) ? LATE_US : 2000), request_arrives, c, 0);
}

/* The caller */

static void await_response(struct call *c)
{
    c->waiter = fiber_current();
    for (unsigned attempt = 0; attempt < ATTEMPTS && c->responder == NULL; attempt++) {
        send_request(c, attempt);
        for (uint64_t end = sim_now_us + PATIENCE_US; c->responder == NULL && sim_now_us < end;)
            fiber_wait(end);
        if (sim_chance(2000))
            break;
    }
    c->waiter = NULL;
}

bool sim_calls_make(txn *t, struct call_run *run)
{
    struct tx_error e = {0};
    tx_call *handle;
    struct call *c;
    int rc = txn_call(t, "service", &handle, &e);

    if (rc == TX_EROLLBACK || (rc != TX_OK && txn_is_cut_off(t))) /* an earlier failure, or an outage */
        return false;
    c = calloc(1, sizeof *c);
    assert(c != NULL);
    *c = (struct call){.id = t->id, .parent = run, .depth = run == NULL ? 1 : run->call->depth + 1};
    if (rc != TX_OK)
        calls_fail(&c->id, e.msg);
    snprintf(c->context, sizeof c->context, "%s", tx_call_context(handle));
    c->next = calls;
    calls = c;
    await_response(c);
    if (c->responder == NULL) {
        call_log(c, "no response", "the caller gives up");
        if (sim_chance(5000))
            tx_call_note_lost(handle, "no response");
        else if (sim_chance(5000))
            tx_call_fail(handle, "no response", 1);
        return false;
    }
    rc = txn_accept(handle, c->responder->vote, &e);
    call_log(c, "accept", rc == TX_OK ? "yes" : e.msg);
    if (rc == TX_EPROTO)
        calls_fail(&c->id, "a service's vote is not understood");
    if (rc == TX_OK && !c->responder->has_voted_yes)
        calls_fail(&c->id, "a refusal is accepted as a yes vote");
    if (rc == TX_OK)
        note_accepted(c);
    return rc == TX_OK;
}

/* The service */

txn *sim_calls_join(tx_client *client, struct call_run *run)
{
    struct call *c = run->call;
    struct tx_error e = {0};
    txn *t = NULL;
    int rc = sim_steps_are_used() ? sim_steps_join(client, c->context, &t, &e)
                                  : txn_join(client, c->context, NULL, &t, &e);

    if (rc == SIM_STEPS_GIVEN_UP)
        return NULL;
    call_log(c, "join", rc == TX_OK ? "admitted" : e.msg);
    if (rc == TX_OK)
        note_joined(run, t->join->first_branch);
    else if (rc == TX_EREFUSED)
        sim_count(FAULT_join_refused);
    else if (t == NULL || rc == TX_EPROTO || rc == TX_EDENIED)
        calls_fail(&c->id, e.msg);
    return t;
}

static int end_joined(txn *t, bool votes, struct tx_error *e)
{
    if (!votes)
        txn_refuse(t, "the handler has failed", NULL, 0);
    if (sim_steps_are_used())
        return sim_steps_end_joined(t, votes, e);
    return votes ? txn_vote(t, e) : txn_rollback(t, e);
}

/* A careless handler votes after an error, and libtx must turn that into a refusal if work is missing. */
void sim_calls_answer(txn *t, struct call_run *run, bool is_good)
{
    struct call *c = run->call;

    if (!t->over) {
        bool votes = sim_chance(is_good ? 9600 : 5000);
        struct tx_error e = {0};
        int rc = end_joined(t, votes, &e);

        if (rc == SIM_STEPS_GIVEN_UP)
            return;
        run->has_voted_yes = votes && rc == TX_OK;
        call_log(c, "vote", run->has_voted_yes ? "yes" : votes ? e.msg : "refused");
        if (run->has_voted_yes && lacks_vote(&c->id, run))
            calls_fail(&c->id, "a service votes yes, although its own call has no accepted vote");
        if (!run->has_voted_yes)
            sim_count(FAULT_call_refused);
    }
    if (txn_vote_text(t) == NULL)
        calls_fail(&c->id, "a joined transaction is over, and has no vote");
    run->vote = strdup(txn_vote_text(t));
    assert(run->vote != NULL);
    if (run->has_voted_yes && !world_calm() && sim_chance(100)) {
        sim_count(FAULT_death_after_vote);
        world_stumble(sim_self());
    }
    transmit(response_arrives, run, FAULT_response_lost);
    sim_steps_finish_kept(t);
}
