/* sim_steps: serves the requests of txn_step() on the simulated servers. */
#include "tests/sim/sim_steps.h"

#include <stdlib.h>

#include "libtx/libtx_call.h"
#include "libtx/txn/step.h"
#include "tests/sim/sim_app.h"
#include "tests/sim/sim_caller.h"
#include "tests/sim/sim_rows.h"

enum { STATEMENT_US = 3000000 }; /* a wait for a row has no such limit */

/* Sabotage needs the parallel commits of the blocking interface, to be caught within few seeds. */
bool sim_steps_are_used(void)
{
    if (sim_options.sabotage == SABOTAGE_KEPT_COMMITS)
        return true;
    return sim_options.sabotage == SABOTAGE_NONE && sim_self()->number == SIM_APPS - 1;
}

/* Connections */

static void connection_answered(struct server_request *r)
{
    struct steps_connection *c = r->arg;

    if (c == NULL)
        return;
    c->is_answered = true;
    fiber_wake(c->user);
}

static void connection_send(struct steps_connection *c, enum server_op op, const char *text)
{
    if (c->conn == NULL || c->request != NULL)
        sim_fail("steps: a request for a connection that is %s", c->conn == NULL ? "closed" : "busy");
    c->request = server_ask(c->server, op, c->work, text, NULL);
    c->request->done = connection_answered;
    c->request->arg = c;
    server_send(c->request);
}

static const struct server_request *connection_take_answer(struct steps_connection *c)
{
    const struct server_request *r = c->request;

    c->request = NULL;
    c->is_answered = false;
    return r;
}

static void connection_close(struct steps_connection *c)
{
    if (c->request != NULL)
        c->request->arg = NULL;
    if (c->work != NULL)
        server_disconnect(c->work);
    tx_conn_free(c->conn);
    *c = (struct steps_connection){0};
}

/* The loop */

/* The requests of one operation that may be under way, by server. */
struct run {
    txn *txn;
    struct steps_connection *asked[SIM_SERVERS];
};

/* The server calls a ROLLBACK done if the connection broke, but a caller sees only the loss. Answers to a
 * one-phase commit get lost more often than others, so that the agents have some to look up. */
static bool is_lost(const struct server_request *r)
{
    if (r->op == SERVER_ONE_PHASE && r->work->wrote && !world_calm() && sim_chance(2000))
        return true;
    return r->outcome == RM_UNKNOWN || r->answer_lost ||
           (r->op == SERVER_ABANDON && r->work->state == WORK_ACTIVE);
}

static void run_reply(struct run *run, struct steps_connection *c)
{
    const struct server_request *r = connection_take_answer(c);
    struct tx_reply reply = {.kind = TX_REPLY_OK, .text = r->answer};
    struct tx_error e;

    if (is_lost(r))
        reply = (struct tx_reply){.kind = TX_REPLY_LOST};
    else if (r->outcome != RM_DONE)
        reply = (struct tx_reply){.kind = TX_REPLY_ERROR, .text = r->text, .number = r->outcome};
    if (txn_reply(run->txn, c->id, &reply, &e) != TX_OK)
        sim_fail("steps: %s", e.msg);
}

static bool run_take_answers(struct run *run)
{
    bool has_replied = false;

    for (unsigned i = 0; i < SIM_SERVERS; i++) {
        if (run->asked[i] != NULL && run->asked[i]->is_answered) {
            run_reply(run, run->asked[i]);
            has_replied = true;
        }
    }
    return has_replied;
}

/* Wakes up only for the reasons that TX_WAIT names, so that the run fails if libtx forgets a notification. */
static void run_wait(struct run *run, int wait_ms)
{
    uint64_t until_us = sim_now_us + 1 + (uint64_t)wait_ms * 1000;

    while (!run_take_answers(run) && !event_readable(txn_fd(run->txn)) && sim_now_us < until_us)
        fiber_wait(until_us);
}

static void run_send(struct run *run, const struct tx_request *r)
{
    struct steps_connection *c = r->user;

    run->asked[c->server] = c;
    c->id = r->id;
    if (c->work == NULL)
        c->work = server_begin(c->server, c->backend, &run->txn->id, r->conn->branch->number);
    connection_send(c, (enum server_op)atoi(r->sql), c->work->gid);
}

static enum tx_action run_step(struct run *run, struct tx_request *r)
{
    uint64_t waits = fiber_current()->waits;

    txn_step(run->txn, r);
    if (fiber_current()->waits != waits)
        sim_fail("steps: txn_step() has blocked");
    return r->action;
}

/* `started` is the result of the function that starts the operation. Before each wait, gives up with a
 * probability of `impatience` / 10,000. */
static int run_operation(txn *t, int started, unsigned impatience, struct tx_error *e)
{
    struct run run = {.txn = t};
    struct tx_request r;

    if (started != TX_OK)
        sim_fail("steps: an operation does not start: %s", tx_strerror(started));
    while (run_step(&run, &r) != TX_DONE) {
        if (r.action == TX_CLOSE)
            connection_close(r.user);
        else if (r.action != TX_WAIT)
            run_send(&run, &r);
        else if (!world_calm() && sim_chance(impatience))
            return SIM_STEPS_GIVEN_UP;
        else
            run_wait(&run, r.wait_ms);
    }
    for (unsigned i = 0; i < SIM_SERVERS; i++) {
        if (run.asked[i] != NULL && run.asked[i]->request != NULL)
            sim_fail("steps: TX_DONE while a request is under way");
    }
    if (e != NULL)
        *e = r.result;
    return r.result.code;
}

/* Operations */

int sim_steps_begin(tx_client *client, txn **out, struct tx_error *e)
{
    int rc = txn_start(client, out, e);

    rc = run_operation(*out, rc, 1000, e);
    if (rc != TX_OK)
        txn_free(*out);
    return rc;
}

int sim_steps_exec(txn *t, const char *resource, const char *sql, bool is_last)
{
    const struct txn_typed_statement s = {.resource = resource, .text = sql};

    return run_operation(t, txn_start_exec(t, &s, 1, is_last, NULL), 0, NULL);
}

int sim_steps_lock(txn *t, const char *name, enum tx_lock_mode mode, int wait_ms)
{
    return run_operation(t, txn_start_lock(t, name, mode, wait_ms, NULL), 0, NULL);
}

/* A transaction that is freed while its branches still vote must not commit. */
int sim_steps_end(txn *t, bool commits, enum txn_return when, struct tx_error *e)
{
    int rc = run_operation(t, commits ? txn_start_commit(t, when, e) : txn_start_rollback(t, e), 200, e);

    if (rc != SIM_STEPS_GIVEN_UP) {
        sim_count(FAULT_ended_in_steps);
    } else if (!commits || !t->steps->has_begun_end || t->steps->end.commit->phase <= PHASE_VOTE) {
        sim_count(FAULT_freed_early);
        check_reported(&t->id, TX_EROLLBACK);
    } else {
        sim_count(FAULT_freed_late);
    }
    return rc;
}

int sim_steps_join(tx_client *client, const char *context, txn **out, struct tx_error *e)
{
    int rc = txn_start_join(client, context, NULL, out, e);

    rc = run_operation(*out, rc, 100, e);
    if (rc == SIM_STEPS_GIVEN_UP)
        txn_free(*out);
    return rc;
}

int sim_steps_end_joined(txn *t, bool votes, struct tx_error *e)
{
    for (size_t i = 0; votes && i < t->n_branches; i++) {
        if (t->branches[i]->exchange != NULL && sim_chance(7000)) {
            sim_caller_attach(t->branches[i]);
            tx_conn_keep(t->branches[i]->exchange->conn, (unsigned)sim_random(2) * 4);
        }
    }
    return run_operation(t, votes ? txn_start_vote(t, e) : txn_start_rollback(t, e), 100, e);
}

void sim_steps_finish_kept(txn *t)
{
    if (t->operation == NULL)
        return;
    sim_count(FAULT_connection_kept);
    (void)run_operation(t, TX_OK, 100, NULL);
}

bool sim_steps_enlist(txn *t, struct steps_connection *c, unsigned server, bool writes)
{
    enum rm_outcome outcome;

    if (c->conn == NULL) {
        *c = (struct steps_connection){.backend = server_connect(server), .server = server};
        c->conn = sim_caller_new(c->backend, c);
        c->user = fiber_current();
    }
    if (run_operation(t, txn_enlist(t, server_name(server), c->conn, 0, NULL), 0, NULL) != TX_OK)
        return false;
    connection_send(c, SERVER_WORK, writes ? "write" : "read");
    for (uint64_t end = sim_now_us + STATEMENT_US; !c->is_answered && sim_now_us < end;) {
        fiber_wait(end);
        if (rows_is_waiting(c->work))
            end = sim_now_us + STATEMENT_US;
    }
    outcome = c->is_answered ? connection_take_answer(c)->outcome : RM_UNKNOWN;
    if (outcome == RM_FAILED) /* the application returns to a savepoint */
        return txn_check(t, NULL) == TX_OK;
    if (outcome != RM_DONE)
        connection_close(c);
    return outcome == RM_DONE;
}

void sim_steps_free(txn *t, struct steps_connection connections[SIM_SERVERS])
{
    bool was_over = t->over && t->operation == NULL;

    txn_free(t);
    for (struct steps_connection *c = connections; c < connections + SIM_SERVERS; c++) {
        if (c->work != NULL && !was_over)
            connection_close(c);
        if (c->work != NULL && c->work->state == WORK_ACTIVE)
            sim_fail("steps: a connection is left in its transaction, without TX_CLOSE");
        c->work = NULL;
    }
}
