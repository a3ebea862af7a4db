/*
 * sim_node: replaces txcoordd's main.c, so that several coordinators run in one process. The log, the leader,
 * the server and the connections between nodes are the daemon's own code.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/group/group.h"
#include "coordinator/leader/leader.h"
#include "coordinator/raft/replog.h"
#include "coordinator/server.h"
#include "libtx/shared/util/clock.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_deadlock.h"
#include "tests/sim/sim_old_image.h"
#include "tests/sim/sim_server.h"
#include "tests/sim/sim_silence.h"
#include "tests/sim/sim_world.h"

struct node {
    struct proc *proc;
    uv_loop_t loop;
    struct audit *audit;
    struct server *server;
    struct group *group;
    struct replog *replog;
    struct leader *leader;
    struct buf snapshot;
    bool has_snapshot, leading;
    uint64_t applied, restores;
    char listen[64], peer[64], dir[32];
};

struct place places[SIM_NODES];
int node_change_rc = TX_OK;

/* callbacks of the log */

static struct node *self(void)
{
    return sim_self()->data;
}

static void learn_group(struct node *n)
{
    uint64_t group = replog_group(n->replog);

    if (group != 0 && ledger_group(leader_ledger(n->leader)) == 0)
        leader_set_group(n->leader, group);
}

static void check_state(struct node *n)
{
    struct buf state;
    uint64_t digest = 0xcbf29ce484222325ULL;

    buf_init(&state);
    leader_snapshot(n->leader, &state);
    for (size_t i = 0; i < state.len; i++)
        digest = (digest ^ state.data[i]) * 0x100000001b3ULL;
    check_applied(n->applied, digest);
    buf_release(&state);
}

static int on_apply(void *ctx, uint64_t index, const void *data, size_t len, struct tx_error *e)
{
    struct node *n = self();
    int rc = TX_OK;

    (void)ctx;
    learn_group(n);
    if (sim_options.sabotage != SABOTAGE_UNORDERED || n->proc->number != 1 || index % 50 != 49)
        rc = leader_apply(n->leader, uv_now(&n->loop), index, data, len, e);
    n->applied = index;
    sim_old_image_hear_leader(n->leader);
    if (index % 4 == 0)
        check_state(n);
    check_bounds(leader_ledger(n->leader));
    return rc;
}

static int on_restore(void *ctx, const void *data, size_t len, struct tx_error *e)
{
    struct node *n = self();
    struct replog_status status;

    (void)ctx;
    if (n->leader != NULL) {
        learn_group(n);
        replog_get_status(n->replog, &status);
        sim_log(n->proc->name, "is given a snapshot of %zu bytes", len);
        sim_count(FAULT_install);
        return leader_restore(n->leader, data, len, e);
    }
    buf_reset(&n->snapshot);
    buf_put_bytes(&n->snapshot, data, len);
    n->has_snapshot = true;
    return TX_OK;
}

static void on_snapshot(void *ctx, struct buf *out)
{
    (void)ctx;
    sim_count(FAULT_snapshot);
    leader_snapshot(self()->leader, out);
}

static void on_role(void *ctx, enum replog_role role, uint64_t term, uint64_t leader_id)
{
    struct node *n = self();

    (void)ctx;
    learn_group(n);
    n->leading = role == REPLOG_LEADER;
    sim_log(n->proc->name, "%s in term %" PRIu64 ", the leader is %" PRIu64, n->leading ? "leads" : "follows",
            term, leader_id);
    if (n->leading && places[n->proc->number].is_copy)
        sim_fail("old copy: %s leads", n->proc->name);
    if (n->leading)
        check_leader(term, places[n->proc->number].id);
    sim_old_image_note_role(n->leader, n->replog, n->leading);
    leader_set_role(n->leader, uv_now(&n->loop), clock_wall_ms(), n->leading, leader_id);
}

/* A node may stop after an injected disk error, or if it is a copy. So may one that rejoins, while it is empty:
 * a deposed leader can still address it as a voter. Any other cause fails the seed. */
static void stop(const char *what, const struct tx_error *e)
{
    struct proc *p = sim_self();
    const struct place *place = &places[p->number];
    bool is_empty = place->is_rejoined && strstr(e->msg, "data directory is empty") != NULL;

    if (!p->disk_failed && !is_empty && !(place->is_copy && e->code == TX_EREFUSED))
        sim_fail("%s %s: %s", p->name, what, e->msg);
    sim_log(p->name, "%s: %s", what, e->msg);
    proc_kill(p);
}

static void on_fatal(void *ctx, const struct tx_error *e)
{
    (void)ctx;
    stop("has lost its log", e);
}

/* callbacks of the leader */

static void on_proposed(void *arg, enum replog_result result, uint64_t index)
{
    struct node *n = self();

    (void)index;
    leader_proposed(n->leader, uv_now(&n->loop), (uintptr_t)arg, result == REPLOG_COMMITTED);
}

static void on_propose(void *ctx, uint8_t *entry, size_t len, uint64_t proposal_id)
{
    struct node *n = ctx;

    replog_propose(n->replog, entry, len, on_proposed, (void *)(uintptr_t)proposal_id);
}

static void on_reply(void *ctx, const struct reply_to *to, const struct wire_message *m)
{
    struct node *n = ctx;

    if (m->type == WIRE_WORK)
        check_orders(n->proc->name, &m->work);
    server_reply(n->server, to, m);
}

/* start */

static void open_log(struct node *n)
{
    const struct replog_options options = {.data_dir = n->dir,
                                           .node_id = places[n->proc->number].id,
                                           .address = n->peer,
                                           .bootstrap = places[n->proc->number].founds,
                                           .group = 0x5157,
                                           .heartbeat_ms = world_election_ms() / 6,
                                           .election_ms = world_election_ms(),
                                           .segment_bytes = 32768,
                                           .in_loop_us = sim_random(2) == 0 ? 0 : 500,
                                           .snapshot_bytes = 16384};
    const struct replog_callbacks callbacks = {.ctx = n->group,
                                               .send = group_send,
                                               .members = group_members,
                                               .apply = on_apply,
                                               .restore = on_restore,
                                               .snapshot = on_snapshot,
                                               .role = on_role,
                                               .fatal = on_fatal};
    struct tx_error e;

    if (replog_open(&n->replog, &n->loop, &options, &callbacks, &e) != TX_OK)
        stop("does not start", &e);
}

static void open_leader(struct node *n)
{
    /* Only the longer vote timeout leaves time to ask another agent instead of a silent one. */
    const struct leader_options options = {
        .vote_timeout_ms = sim_options.seed % 3 == 1 ? 5000 : 1500,
        .deadlock_timeout_ms = deadlock_uses_rows() && sim_options.seed % 3 != 0 ? 200 : 1000,
        .silence_timeout_ms = sim_silence_is_used() ? SIM_SILENCE_TIMEOUT_MS : 0,
        .grace_ms = 500,
        .agent_timeout_ms = 2000,
        .retention_ms = 4000,
        .node_id = places[n->proc->number].id,
        .address = n->listen};
    const struct leader_ops ops = {.ctx = n,
                                   .reply = on_reply,
                                   .propose = on_propose,
                                   .deadlock = deadlock_check_choice,
                                   .old_image = sim_old_image_check_alarm};
    struct tx_error e;
    int rc = leader_new(&n->leader, replog_group(n->replog), &options, &ops, &e);

    if (rc == TX_OK && n->has_snapshot)
        rc = leader_restore(n->leader, n->snapshot.data, n->snapshot.len, &e);
    if (rc != TX_OK)
        sim_fail("%s: %s", n->proc->name, e.msg);
}

static void open_lines(struct node *n)
{
    struct server_options server = {.address = n->listen};
    const struct group_options group = {.node_id = places[n->proc->number].id,
                                        .peer_listen = n->peer,
                                        .peer_address = n->peer,
                                        .clients = n->listen,
                                        .allows_handover = true};
    struct tx_error e;

    int rc = audit_open(&n->audit, NULL, &e);

    server.audit = n->audit;
    if (rc == TX_OK)
        rc = server_new(&n->server, &n->loop, &server, &e);
    if (rc == TX_OK)
        rc = group_open(&n->group, &n->loop, &group, &e);
    if (rc != TX_OK)
        sim_fail("%s: %s", n->proc->name, e.msg);
}

void node_main(void *arg)
{
    struct proc *p = arg;
    struct node *n = calloc(1, sizeof *n);

    assert(n != NULL);
    n->proc = p;
    p->data = n;
    buf_init(&n->snapshot);
    loop_new(p, &n->loop);
    snprintf(n->listen, sizeof n->listen, "tcp://127.0.0.%u:7401", p->number + 1);
    snprintf(n->peer, sizeof n->peer, "tcp://127.0.0.%u:7402", p->number + 1);
    snprintf(n->dir, sizeof n->dir, "/sim/%u", p->number);
    open_lines(n);
    open_log(n);
    open_leader(n);
    group_start(n->group, n->replog, n->leader);
    server_start(n->server, n->leader, NULL);
    uv_run(&n->loop, UV_RUN_DEFAULT);
}

/* the functions of sim_world.h */

static struct node *node_of(const struct proc *p)
{
    return p->up && p->loop != NULL ? p->data : NULL;
}

bool node_leads(const struct proc *p)
{
    const struct node *n = node_of(p);

    return n != NULL && n->leading;
}

const struct ledger *node_ledger(const struct proc *p)
{
    const struct node *n = node_of(p);

    return n == NULL || n->leader == NULL ? NULL : leader_ledger(n->leader);
}

struct leader *node_leader(const struct proc *p)
{
    return ((struct node *)p->data)->leader;
}

void node_ignore_result(void *arg, int rc, enum verdict verdict)
{
    (void)arg;
    (void)rc;
    (void)verdict;
}

void node_get_status(const struct proc *p, struct replog_status *out)
{
    replog_get_status(((struct node *)p->data)->replog, out);
}

uint64_t node_now_ms(const struct proc *p)
{
    return uv_now(&((struct node *)p->data)->loop);
}

uint64_t node_applied(const struct proc *p)
{
    const struct node *n = node_of(p);
    struct replog_status s;

    if (n == NULL || n->replog == NULL)
        return 0;
    replog_get_status(n->replog, &s);
    return s.applied_index;
}

bool node_has_member(const struct proc *leader, uint64_t id, bool voter)
{
    const struct node *n = node_of(leader);
    const struct group_node *member = n == NULL || n->replog == NULL ? NULL : group_find(n->group, id);

    return member != NULL && (member->voter || !voter);
}

/* A membership change, which is posted to the leader's loop. */
struct order {
    struct proc *proc;
    bool add;
    unsigned place;
    uint64_t replaces;
};

static struct order *newest_order;

static void on_changed(void *arg, int rc, const char *why)
{
    struct order *o = arg;

    sim_log(o->proc->name, "%s node %" PRIu64 ": %s %s", o->add ? "adds" : "removes", places[o->place].id,
            tx_strerror(rc), why != NULL ? why : "");
    if (o == newest_order)
        node_change_rc = rc;
}

static void run_change(void *arg)
{
    struct order *o = arg;
    struct node *n = self();
    char address[64];
    const struct replog_newcomer newcomer = {
        .id = places[o->place].id, .address = address, .replaces = o->replaces};

    snprintf(address, sizeof address, "tcp://127.0.0.%u:7402", o->place + 1);
    if (o->add)
        replog_add(n->replog, &newcomer, on_changed, o);
    else
        replog_remove(n->replog, places[o->place].id, on_changed, o);
}

void node_change(struct proc *leader, bool add, unsigned place, uint64_t replaces)
{
    struct order *o = malloc(sizeof *o);

    assert(o != NULL);
    *o = (struct order){leader, add, place, replaces};
    newest_order = o;
    node_change_rc = 1;
    loop_post(leader, 0, run_change, o);
}

static void on_transferred(void *arg, int rc, const char *why)
{
    (void)why;
    sim_log(((struct proc *)arg)->name, "has handed over: %s", tx_strerror(rc));
}

static void run_transfer(void *arg)
{
    replog_transfer(self()->replog, 0, on_transferred, arg);
}

void node_transfer(struct proc *leader)
{
    loop_post(leader, 0, run_transfer, leader);
}

/* Picks a random undecided transaction for an operator to resolve. */
static bool pick_doubt(void *arg, const struct leader_transaction *t)
{
    struct txid *id = arg;

    if (t->verdict == VERDICT_NONE && sim_chance(5000))
        *id = t->id;
    return id->session == 0;
}

static void on_resolved(void *arg, int rc, enum verdict stands)
{
    sim_log(((struct proc *)arg)->name, "operator's decision: %s, %s stands", tx_strerror(rc),
            verdict_name(stands));
}

static void run_resolve(void *arg)
{
    struct node *n = self();
    struct txid id = {0};
    struct tx_error e;

    leader_each_transaction(n->leader, uv_now(&n->loop), sim_now_us / 1000, NULL, pick_doubt, &id);
    if (id.session == 0)
        return;
    check_meddled(&id);
    sim_count(FAULT_resolve);
    (void)leader_resolve(n->leader, uv_now(&n->loop), sim_now_us / 1000, &id,
                         sim_chance(5000) ? VERDICT_COMMIT : VERDICT_ABORT, on_resolved, arg, &e);
}

void node_resolve(struct proc *leader)
{
    loop_post(leader, 0, run_resolve, leader);
}

static void ignore_end(void *arg, enum replog_result result, uint64_t index)
{
    (void)arg;
    (void)result;
    (void)index;
}

/* Builds an ABORT for a branch that an agent has discovered. Recovery may propose this at any time. */
static bool pick_found(struct record *r)
{
    static struct branch_ref found;
    const struct work_item *w = check_pick_undecided();

    if (w == NULL)
        return false;
    found = (struct branch_ref){
        .number = (uint16_t)w->number, .kind = BRANCH_DIRECT, .resource = server_name(w->server)};
    r->session = w->id.session;
    r->sequence = w->id.sequence;
    r->decide.verdict = VERDICT_ABORT;
    r->decide.branches = &found;
    r->decide.n_branches = sim_chance(5000) ? 1 : 0;
    return true;
}

/*
 * Builds a late proposal: an ABORT from recovery, or either verdict for a transaction that is already decided.
 */
static bool pick_late(struct record *r)
{
    enum verdict stands;

    if (sim_chance(3000) && pick_found(r))
        return true;
    r->decide.verdict = VERDICT_ABORT;
    if (!check_pick_decided(&r->session, &r->sequence, &stands))
        return false;
    if (stands == VERDICT_ABORT || sim_chance(3000))
        r->decide.verdict = VERDICT_COMMIT;
    return true;
}

static void run_propose_late(void *arg)
{
    struct node *n = self();
    struct record r = {.type = RECORD_DECIDE, .at_ms = sim_now_us / 1000};
    struct buf entry;

    r.decide.origin = ORIGIN_RECOVERY;
    if (!n->leading || !pick_late(&r))
        return;
    sim_log(((struct proc *)arg)->name, "%" PRIu64 "/%" PRIu64 " is proposed by another: %s", r.session,
            r.sequence, verdict_name((enum verdict)r.decide.verdict));
    sim_count(FAULT_late_proposal);
    buf_init(&entry);
    record_begin(&entry);
    record_append(&entry, &r);
    replog_propose(n->replog, entry.data, entry.len, ignore_end, NULL);
}

void node_propose_late(struct proc *leader)
{
    loop_post(leader, 0, run_propose_late, leader);
}

static void run_propose_empty(void *arg)
{
    struct buf entry;

    (void)arg;
    buf_init(&entry);
    record_begin(&entry);
    replog_propose(self()->replog, entry.data, entry.len, ignore_end, NULL);
}

void node_propose_empty(struct proc *leader, unsigned entries)
{
    for (unsigned i = 0; i < entries; i++)
        loop_post(leader, 0, run_propose_empty, NULL);
}
