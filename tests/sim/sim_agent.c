/* sim_agent: runs the real agent on a simulated resource (struct rm_ops). */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/agent/agent.h"
#include "participant/rm/report.h"
#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_give_up.h"
#include "tests/sim/sim_lineage.h"
#include "tests/sim/sim_managed.h"
#include "tests/sim/sim_old_image.h"
#include "tests/sim/sim_primary.h"
#include "tests/sim/sim_redis.h"
#include "tests/sim/sim_rows.h"
#include "tests/sim/sim_standby.h"
#include "tests/sim/sim_streamed.h"
#include "tests/sim/sim_world.h"

struct rm {
    struct rm_options options;
    struct proc *proc;
    unsigned incarnation, server;
    enum { LINK_NEW, LINK_UP, LINK_DOWN, LINK_CLOSED } link;
};

struct rm_branch {
    struct rm *rm;
    struct work_item *work;
    struct server_request *pending;
    void (*lost)(void *arg, const char *why);
    void *arg;
    bool ended, over;
    bool has_connection;  /* it has passed the gate */
    uint64_t held_us;     /* since when its first statement waits at the gate; 0: it does not */
    bool votes_early;     /* PREPARE follows the pending statement, and the rows wait for its result */
    rm_answer_cb on_vote; /* the callback of a prepare() whose result came with the rows */
    void *vote_arg;
    struct rm_branch *next;
};

enum { LIST_MOST = 64, POOL_PIDS = 10000 };
enum { DRAIN_TICK_US = 20000, STOP_TIMEOUT_MS = 10000, HASTY_STOP_TIMEOUT_MS = 500 };

/* A pending request for the list of prepared branches. */
struct listing {
    struct rm *rm;
    char prefix[GID_SIZE], after[GID_SIZE];
    unsigned limit;
    rm_list_cb done;
    void *arg;
    struct rm_list list;
    struct rm_found found[LIST_MOST];
    char evidence_texts[LIST_MOST][24];
};

/* A pending request for the lock waits. */
struct waits_request {
    struct rm *rm;
    cJSON *answer;
    rm_json_cb done;
    void *arg;
};

/* A pending request to cancel a victim's statement. */
struct cancel_request {
    struct txid victim;
    uint64_t pid, statement;
    rm_answer_cb done;
    void *arg;
};

/* A pending check of the server. */
struct lineage_request {
    char position[TEXT_LIMIT + 1], gid[GID_SIZE];
    struct rm_lineage_answer answer;
    rm_lineage_cb done;
    void *arg;
};

static struct rm *open_rms[SIM_AGENTS];
static struct rm_branch *works; /* the branches of all agents, including dead agents */

/* answers */

static void answered(struct server_request *r)
{
    struct rm_answer a = {.outcome = r->outcome,
                          .text = r->outcome == RM_UNKNOWN ? "connection lost" : r->text,
                          .evidence = r->answer[0] != '\0' ? r->answer : NULL};

    if (r->op == SERVER_COMMIT && r->outcome == RM_HAZARD && (r->is_unproven || sim_chance(5000))) {
        a.cause.reason = WIRE_REASON_UNPROVEN;
        a.text = "nothing proves that the server had the branch";
    }
    if (sim_options.sabotage == SABOTAGE_EARLY_PROOF && r->op == SERVER_PREPARE && r->outcome == RM_UNKNOWN) {
        snprintf(r->answer, sizeof r->answer, "x%llu", (unsigned long long)r->xid);
        a.evidence = r->answer;
    }

    ((rm_answer_cb)r->callback)(r->arg, &a);
}

/* Returns the work that waited for this request, or NULL if it was abandoned. */
static struct rm_branch *take_pending(const struct server_request *r)
{
    struct rm_branch *w = works;

    while (w != NULL && w->pending != r)
        w = w->next;
    if (w != NULL)
        w->pending = NULL;
    return w;
}

static void work_answered(struct server_request *r)
{
    (void)take_pending(r);
    answered(r);
}

static void answer_rows(struct server_request *r, bool lost, const char *early_vote)
{
    struct rm_branch *w = take_pending(r);
    struct wire_rows rows = {.code = TX_OK, .affected = 1, .early_vote = early_vote};

    if (w != NULL)
        w->over = lost;
    if (lost)
        rows = (struct wire_rows){.code = TX_EUNREACHABLE, .text = "connection lost"};
    ((rm_rows_cb)r->callback)(r->arg, &rows, lost);
}

/* A lock timeout fails the statement, but leaves the connection usable. */
static void rows_answered(struct server_request *r)
{
    const struct wire_rows timed_out = {.code = TX_ESTATEMENT, .text = "lock timeout"};

    if (r->op == SERVER_WORK && r->outcome == RM_FAILED) {
        (void)take_pending(r);
        ((rm_rows_cb)r->callback)(r->arg, &timed_out, false);
        return;
    }
    answer_rows(r, r->outcome != RM_DONE, NULL);
}

/* Answers a last statement and then its prepare(), as the PostgreSQL driver does after one round trip. */
static void early_vote_answered(struct server_request *r)
{
    struct rm_branch *w;
    bool is_yes = r->outcome == RM_DONE || sim_options.sabotage == SABOTAGE_ROWS_ARE_YES;

    if (r->outcome == RM_UNKNOWN && sim_chance(5000)) {
        rows_answered(r);
        return;
    }
    w = take_pending(r);
    if (is_yes)
        sim_count(FAULT_early_vote);
    answer_rows(r, false, is_yes ? r->answer : NULL);
    assert(w != NULL && w->on_vote != NULL);
    r->callback = (void *)w->on_vote;
    r->arg = w->vote_arg;
    answered(r);
}

/* Sends or fails a branch's first statement, unless it must go on waiting for the verdict. */
static void try_gate(void *arg)
{
    struct rm_branch *w = arg;
    const struct rm *rm = w->rm;

    if (w->held_us == 0 || w->pending == NULL || rm->link == LINK_CLOSED)
        return;
    if (rm_gate_is_open(rm->options.gate)) {
        sim_primary_note_open_gate();
        w->held_us = 0;
        w->has_connection = true;
        server_send(w->pending);
    } else if (rm->link == LINK_DOWN ||
               rm_gate_refusal(rm->options.gate, (sim_now_us - w->held_us) / 1000) != NULL) {
        w->held_us = 0;
        server_drop(w->pending);
    }
}

static void enter_gate(struct rm_branch *w)
{
    w->held_us = sim_now_us;
    try_gate(w);
    if (w->held_us == 0)
        return;
    sim_count(FAULT_held_at_gate);
    loop_post(w->rm->proc, RM_GATE_WAIT_MS * 1000ULL, try_gate, w);
}

static void sim_resume(struct rm *rm)
{
    if (rm_gate_is_open(rm->options.gate))
        sim_primary_note_open_gate();
    for (struct rm_branch *w = works; w != NULL; w = w->next) {
        if (w->rm == rm)
            try_gate(w);
    }
}

static void send_pending(struct rm_branch *w, enum server_op op, const char *text,
                         void (*done)(struct server_request *r), void *callback, void *arg)
{
    struct server_request *r = server_ask(w->rm->server, op, w->work, text, NULL);

    r->done = done;
    r->callback = callback;
    r->arg = arg;
    w->pending = r;
    fleet_note_request(op, w->work->gid);
    if (w->has_connection)
        server_send(r);
    else
        enter_gate(w);
}

static void last_statement_answered(struct server_request *r)
{
    if (r->outcome == RM_DONE)
        send_pending(take_pending(r), SERVER_PREPARE, NULL, early_vote_answered, r->callback, r->arg);
    else
        rows_answered(r);
}

/* operations on an open branch */

/* Returns the first free session of the agent's pool. So a session soon works for another transaction. */
static unsigned free_pid(const struct rm *rm)
{
    unsigned first = (rm->incarnation * SIM_AGENTS + rm->proc->number) * POOL_PIDS, pid = first;

    for (const struct rm_branch *w = works; w != NULL;) {
        bool is_taken = w->rm == rm && w->work->pid == pid && (!w->ended || w->work->state == WORK_ACTIVE);

        pid += is_taken;
        w = is_taken ? works : w->next;
    }
    assert(pid < first + POOL_PIDS);
    return pid;
}

static struct rm_branch *sim_begin(struct rm *rm, const char *gid, void (*lost)(void *arg, const char *why),
                                   void *arg)
{
    struct rm_branch *w = calloc(1, sizeof *w);
    struct txid id;
    unsigned number;

    if (w == NULL || !gid_parse(gid, &id, &number))
        abort();
    w->rm = rm;
    w->work = server_begin(rm->server, NULL, &id, number);
    w->work->pid = free_pid(rm);
    w->lost = lost;
    w->arg = arg;
    w->next = works;
    works = w;
    return w;
}

static void ask_work(struct rm_branch *w, enum server_op op, const char *gid, rm_answer_cb done, void *arg)
{
    send_pending(w, op, gid, work_answered, (void *)done, arg);
}

static int sim_exec(struct rm_branch *w, const struct rm_statement *s, rm_rows_cb done, void *arg,
                    struct tx_error *e)
{
    (void)e;
    w->votes_early = s->last && sim_chance(5000);
    send_pending(w, SERVER_WORK, s->text, w->votes_early ? last_statement_answered : rows_answered,
                 (void *)done, arg);
    return TX_OK;
}

static void sim_prepare(struct rm_branch *w, const char *gid, rm_answer_cb done, void *arg)
{
    w->on_vote = done;
    w->vote_arg = arg;
    if (!w->votes_early)
        ask_work(w, SERVER_PREPARE, gid, done, arg);
}

static void sim_prove(struct rm_branch *w, rm_answer_cb done, void *arg)
{
    ask_work(w, SERVER_PROVE, NULL, done, arg);
}

static void sim_one_phase(struct rm_branch *w, rm_answer_cb done, void *arg)
{
    ask_work(w, SERVER_ONE_PHASE, NULL, done, arg);
}

static void answer_pending(void *arg)
{
    struct server_request *r = arg;

    r->outcome = RM_REFUSED;
    if (r->done != work_answered)
        rows_answered(r);
    else
        answered(r);
}

/* A pending request is cancelled and answered first. */
static void sim_abandon(struct rm_branch *w, rm_answer_cb done, void *arg)
{
    struct server_request *r = server_ask(w->rm->server, SERVER_ABANDON, w->work, NULL, NULL);

    if (w->pending != NULL) {
        w->pending->cancelled = true;
        loop_post(w->rm->proc, 0, answer_pending, w->pending);
        w->pending = NULL;
    }
    r->done = answered;
    r->callback = (void *)done;
    r->arg = arg;
    server_send(r);
}

static void sim_end(struct rm_branch *w)
{
    w->ended = true;
}

/* operations by gid */

static void ask_gid(struct rm *rm, enum server_op op, struct work_item *work, const struct rm_prepared *f,
                    rm_answer_cb done, void *arg)
{
    struct server_request *r = server_ask(rm->server, op, work, f->gid, f->evidence);

    fleet_note_request(op, f->gid);
    r->done = answered;
    r->callback = (void *)done;
    r->arg = arg;
    server_send(r);
}

static void sim_look(struct rm *rm, const struct rm_find_request *l, rm_answer_cb done, void *arg)
{
    const struct rm_prepared f = {.gid = l->gid, .evidence = l->backend};

    if (l->backend != NULL)
        sim_primary_note_settle(l->gid);
    ask_gid(rm, l->backend == NULL ? SERVER_LOOK : SERVER_SETTLE,
            l->rm_branch != NULL ? l->rm_branch->work : NULL, &f, done, arg);
}

static void sim_commit(struct rm *rm, const struct rm_prepared *f, rm_answer_cb done, void *arg)
{
    ask_gid(rm, SERVER_COMMIT, NULL, f, done, arg);
}

static void sim_rollback(struct rm *rm, const struct rm_prepared *f, rm_answer_cb done, void *arg)
{
    sim_give_up_check_rollback(rm->server, f->gid);
    if (hosts_has_gate(rm->server))
        sim_primary_note_rollback(f->gid);
    else
        sim_lineage_check_rollback(rm->proc, f->gid);
    ask_gid(rm, SERVER_ROLLBACK, NULL, f, done, arg);
}

static void sim_status(struct rm *rm, const char *evidence, rm_answer_cb done, void *arg)
{
    const struct rm_prepared f = {.gid = "", .evidence = evidence};

    ask_gid(rm, SERVER_STATUS, NULL, &f, done, arg);
}

/* lists */

static void list_figures(const struct listing *l, struct rm_list *out)
{
    uint64_t age;

    for (const struct work_item *w = server_next(l->rm->server, l->prefix, l->after); w != NULL;
         w = server_next(l->rm->server, l->prefix, w->gid)) {
        age = (sim_now_us - w->prepared_us) / 1000;
        out->total++;
        out->in_doubt += age >= RM_YOUNG_MS;
        out->oldest_ms = age > out->oldest_ms ? age : out->oldest_ms;
    }
}

static void list_add(struct listing *l, const struct work_item *w, uint64_t age_ms)
{
    int n = l->list.n++;

    snprintf(l->evidence_texts[n], sizeof l->evidence_texts[0], "x%llu", (unsigned long long)w->xid);
    l->found[n] = (struct rm_found){w->gid, age_ms, l->evidence_texts[n]};
}

/* A host's branches fit on one page. */
static void list_host(struct listing *l, const struct host *h, unsigned limit)
{
    for (const struct work_item *w = server_works(h->server); w != NULL && l->after[0] == '\0'; w = w->next) {
        if (host_has_prepared(h, w) && (unsigned)l->list.n < limit)
            list_add(l, w, RM_YOUNG_MS);
    }
}

/* Runs at the server, so the list may be stale when it reaches the agent. */
static void list_make(struct server_request *r)
{
    struct listing *l = r->arg;
    const struct work_item *w;
    unsigned limit = l->limit < LIST_MOST ? l->limit : LIST_MOST;

    if (sim_options.sabotage == SABOTAGE_NO_SCAN)
        return;
    if (r->host != NULL) {
        list_host(l, r->host, limit);
        return;
    }
    list_figures(l, &l->list);
    for (w = server_next(l->rm->server, l->prefix, l->after); w != NULL && (unsigned)l->list.n < limit;
         w = server_next(l->rm->server, l->prefix, w->gid)) {
        list_add(l, w, (sim_now_us - w->prepared_us) / 1000);
        server_note_listed(w);
    }
    if (sim_lineage_stale_gid(r->from) != NULL && l->after[0] == '\0' && (unsigned)l->list.n < limit)
        l->found[l->list.n++] = (struct rm_found){sim_lineage_stale_gid(r->from), RM_YOUNG_MS, NULL};
}

static void list_answered(struct server_request *r)
{
    struct listing *l = r->arg;

    if (r->outcome != RM_DONE)
        l->list = (struct rm_list){.n = -1};
    l->list.found = l->found;
    l->done(l->arg, &l->list);
    free(l);
}

static void ask_server(const struct rm *rm, enum server_op op, void (*at_server)(struct server_request *r),
                       void (*done)(struct server_request *r), void *arg)
{
    struct server_request *r = server_ask(rm->server, op, NULL, NULL, NULL);

    r->at_server = at_server;
    r->done = done;
    r->arg = arg;
    server_send(r);
}

static void sim_list(struct rm *rm, const char *prefix, const char *after, unsigned limit, rm_list_cb done,
                     void *arg)
{
    struct listing *l = calloc(1, sizeof *l);

    assert(l != NULL);
    l->rm = rm;
    l->limit = limit;
    l->done = done;
    l->arg = arg;
    snprintf(l->prefix, sizeof l->prefix, "%s", prefix);
    snprintf(l->after, sizeof l->after, "%s", after);
    ask_server(rm, SERVER_LIST, list_make, list_answered, l);
}

/* lock waits */

static void waits_make(struct server_request *r)
{
    struct waits_request *q = r->arg;
    char server[64];

    snprintf(server, sizeof server, "%s %llu", server_name(r->server), (unsigned long long)r->epoch);
    q->answer = rm_waits_new(server);
    rows_report(r->server, q->answer);
}

/* Like the real drivers, names the branches' sessions when the answer arrives. The waits may be older. */
static void waits_answered(struct server_request *r)
{
    struct waits_request *q = r->arg;
    cJSON *answer = r->outcome == RM_DONE ? q->answer : NULL;

    for (const struct rm_branch *w = works; w != NULL && answer != NULL; w = w->next) {
        if (w->rm == q->rm && !w->ended && !w->over && sim_options.sabotage != SABOTAGE_BRANCHES_UNNAMED)
            rm_waits_add_branch(answer, w->work->pid, 0, w->work->gid);
    }
    rm_report_send(answer, "connection lost", q->done, q->arg);
    free(q);
}

static void sim_waits(struct rm *rm, rm_json_cb done, void *arg)
{
    struct waits_request *q = calloc(1, sizeof *q);

    assert(q != NULL);
    *q = (struct waits_request){.rm = rm, .done = done, .arg = arg};
    ask_server(rm, SERVER_WAITS, waits_make, waits_answered, q);
}

/* delegations of step-wise clients */

static void sim_look_up(struct rm *rm, const struct wire_delegation *d, rm_answer_cb done, void *arg)
{
    char evidence[64];

    if (strcmp(d->identity, server_name(rm->server)) != 0)
        sim_fail("the agent of %s got a look-up for %s", server_name(rm->server), d->identity);
    snprintf(evidence, sizeof evidence, "x%s e%s", d->xid, d->incarnation);
    sim_status(rm, evidence, done, arg);
}

static void cancel_make(struct server_request *r)
{
    const struct cancel_request *q = r->arg;

    if (r->host == NULL)
        rows_cancel_statement(r->server, q->pid, q->statement, &q->victim);
}

/* The request may still reach the server after its answer was lost, so it is never freed. */
static void cancel_answered(struct server_request *r)
{
    const struct cancel_request *q = r->arg;

    q->done(q->arg, &(struct rm_answer){.outcome = r->outcome});
}

static void sim_cancel(struct rm *rm, const struct wire_delegation *d, rm_answer_cb done, void *arg)
{
    struct cancel_request *q = calloc(1, sizeof *q);

    assert(q != NULL);
    *q = (struct cancel_request){d->id, d->backend, d->statement, done, arg};
    ask_server(rm, SERVER_LIST, cancel_make, cancel_answered, q);
}

/* checks of the server */

static void lineage_make(struct server_request *r)
{
    struct lineage_request *q = r->arg;

    hosts_check(r->server, r->host, q->position, q->gid, &q->answer);
    sim_managed_check(r, q->position, q->gid, &q->answer);
    if (*q->gid != '\0')
        sim_streamed_note_wait(r->server);
    if (sim_lineage_stale_gid(r->from) != NULL)
        snprintf(q->answer.lacks, sizeof q->answer.lacks, "it is an old copy");
}

static void lineage_answered(struct server_request *r)
{
    struct lineage_request *q = r->arg;

    q->done(q->arg, r->outcome == RM_DONE ? &q->answer : NULL, "connection lost");
    free(q);
}

static void sim_lineage(struct rm *rm, const struct rm_lineage *question, rm_lineage_cb done, void *arg)
{
    struct lineage_request *q = calloc(1, sizeof *q);

    assert(q != NULL);
    *q = (struct lineage_request){.done = done, .arg = arg};
    snprintf(q->position, sizeof q->position, "%s", question->position);
    snprintf(q->gid, sizeof q->gid, "%s", question->gid);
    ask_server(rm, SERVER_LIST, lineage_make, lineage_answered, q);
}

/* availability of the resource */

/* Connects anew, and reports what has changed. */
static void report_status(void *arg)
{
    struct rm *rm = arg;
    bool up = (hosts_address(rm->proc) != NULL || server_up(rm->server)) && !fleet_has_outage(rm->proc);
    bool is_replaced;

    if (rm->link == LINK_CLOSED)
        return;
    is_replaced = up && rm_gate_note_server(rm->options.gate, hosts_connect(rm->proc));
    if (up && rm->link == LINK_UP) {
        if (!is_replaced)
            return;
        sim_count(FAULT_reconnect_at_once);
        rm->options.status(rm->options.arg, false, RM_REPLACED_TEXT);
    }
    rm->link = up ? LINK_UP : LINK_DOWN;
    rm->options.status(rm->options.arg, up, up ? NULL : "the server is down");
    if (up)
        sim_primary_note_up();
    else
        sim_resume(rm);
}

/* Returns NULL if the agent is not running. */
static struct rm *rm_of(const struct proc *agent)
{
    struct rm *rm = open_rms[agent->number];

    return rm != NULL && agent->up && agent->incarnation == rm->incarnation && rm->link != LINK_CLOSED ? rm
                                                                                                       : NULL;
}

void agent_reconnect(const struct proc *agent)
{
    struct rm *rm = rm_of(agent);

    if (rm != NULL)
        loop_post(rm->proc, 0, report_status, rm);
}

static void sim_reconnect(struct rm *rm)
{
    if (sim_options.sabotage != SABOTAGE_OLD_CONNECTION)
        agent_reconnect(rm->proc);
}

enum standing agent_standing(const struct proc *agent)
{
    const struct rm *rm = rm_of(agent);

    return rm != NULL ? rm->options.gate->standing : STANDING_UNCHECKED;
}

static void report_lost(void *arg)
{
    struct rm_branch *w = arg;

    if (!w->ended && !w->over && w->pending == NULL)
        w->lost(w->arg, "the server has gone");
    w->over = true;
}

void agent_server_changed(unsigned server)
{
    for (unsigned i = 0; i < SIM_AGENTS; i++) {
        struct rm *rm = open_rms[i];

        if (rm == NULL || rm->server != server || !rm->proc->up || rm->proc->incarnation != rm->incarnation)
            continue;
        for (struct rm_branch *w = works; w != NULL && !server_up(server); w = w->next) {
            if (w->rm == rm && !w->ended && !w->over && w->pending == NULL &&
                w->work->state == WORK_ROLLED_BACK)
                loop_post(rm->proc, 0, report_lost, w);
        }
        if (hosts_reached(rm->proc) == NULL || rm->link != LINK_UP)
            loop_post(rm->proc, sim_random(5000), report_status, rm);
    }
}

/* The driver needs a while to notice, and may accept statements until then. */
void agent_outage_changed(const struct proc *agent)
{
    struct rm *rm = rm_of(agent);

    if (rm == NULL)
        return;
    for (struct rm_branch *w = works; w != NULL && fleet_has_outage(agent); w = w->next) {
        if (w->rm == rm && !w->ended && !w->over && w->pending == NULL && w->work->state == WORK_ACTIVE &&
            sim_chance(5000))
            loop_post(rm->proc, 0, report_lost, w);
    }
    if (agent == sim_self())
        report_status(rm);
    else
        loop_post(rm->proc, sim_random(fleet_has_outage(agent) ? 200000 : 5000), report_status, rm);
}

static int sim_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    struct rm *rm = calloc(1, sizeof *rm);

    (void)e;
    assert(rm != NULL);
    rm->options = *options;
    rm->proc = sim_self();
    rm->incarnation = rm->proc->incarnation;
    rm->server = (unsigned)atoi(options->settings);
    open_rms[rm->proc->number] = rm;
    loop_post(rm->proc, 1000, report_status, rm);
    *out = rm;
    return TX_OK;
}

static void sim_close(struct rm *rm, void (*closed)(void *arg), void *arg)
{
    rm->link = LINK_CLOSED;
    loop_post(rm->proc, 0, closed, arg);
}

static const struct rm_ops sim_ops = {
    .kind = "simulated",
    .open = sim_open,
    .close = sim_close,
    .begin = sim_begin,
    .exec = sim_exec,
    .prepare = sim_prepare,
    .get_evidence = sim_prove,
    .one_phase = sim_one_phase,
    .abandon = sim_abandon,
    .end = sim_end,
    .find_prepared = sim_look,
    .commit = sim_commit,
    .rollback = sim_rollback,
    .status = sim_status,
    .look_up = sim_look_up,
    .cancel = sim_cancel,
    .list = sim_list,
    .lineage = sim_lineage,
    .witness = sim_old_image_witness,
    .waits = sim_waits,
};

/* Redis and a participant have no direct branches and no locks. */
static const struct rm_ops *ops_of(unsigned server)
{
    static struct rm_ops all[SIM_SERVERS];
    struct rm_ops *ops = &all[server];

    *ops = sim_ops;
    if (hosts_has_gate(server)) {
        ops->resume = sim_resume;
        ops->reconnect = sim_reconnect;
    }
    if (sim_is_redis(server) || sim_is_participant(server)) {
        ops->kind = sim_is_redis(server) ? "redis" : "service";
        ops->look_up = NULL;
        ops->cancel = NULL;
        ops->waits = NULL;
    }
    return ops;
}

static void on_stopped(void *arg)
{
    struct proc *p = arg;

    sim_log(p->name, "has stopped");
    proc_kill(p);
}

static void drain(void *arg)
{
    struct proc *p = arg;

    if (drain_turn(p->data, world_calm() || p->incarnation % 2 == 0 ? STOP_TIMEOUT_MS : HASTY_STOP_TIMEOUT_MS))
        agent_stop(p->data, on_stopped, p);
    else
        loop_post(p, DRAIN_TICK_US, drain, p);
}

void agent_terminate(void *arg)
{
    struct proc *p = arg;

    sim_log(p->name, "is told to stop");
    agent_drain(p->data);
    loop_post(p, DRAIN_TICK_US, drain, p);
}

void agent_main(void *arg)
{
    struct proc *p = arg;
    uv_loop_t *loop = calloc(1, sizeof *loop);
    struct agent *a = calloc(1, sizeof *a);
    char settings[8], listen[ADDRESS_LIMIT];
    struct resource_config resource = {.ops = ops_of(fleet_server(p)), .settings = settings};
    const struct security security = {.insecure = true};
    struct agent_options options = {.name = p->name,
                                    .coordinators = world_coordinators(),
                                    .listen = listen,
                                    .advertise = listen,
                                    .security = &security,
                                    .connections = 8,
                                    .scan_interval_ms = 500,
                                    .weight = fleet_weight(p),
                                    .is_spare = fleet_weight(p) == 0,
                                    .n_resources = 1,
                                    .resources = &resource};
    struct tx_error e;

    assert(loop != NULL && a != NULL);
    p->data = a;
    loop_new(p, loop);
    snprintf(listen, sizeof listen, "tcp://127.0.0.%u:7501", 20 + p->number);
    snprintf(settings, sizeof settings, "%u", fleet_server(p));
    resource.name = server_name(fleet_server(p));
    if (agent_open(a, loop, &options, &e) != TX_OK)
        sim_fail("agent does not start: %s", e.msg);
    uv_run(loop, UV_RUN_DEFAULT);
}
