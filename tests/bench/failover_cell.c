/*
 * failover_cell: repeats one fault while a client works in one mode, and compares the client's results with the
 * databases.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx.h"
#include "tests/bench/failover.h"
#include "tests/lib/load/keys.h"
#include "tests/lib/load/transfer.h"

enum {
    SETTLE_MS = 60000, /* longer than any recovery takes */
    WARM_US = 300000,  /* undisturbed work before each fault */
    EFFECT_US = 50000, /* a signal has taken effect after this time */
    SCAN_US = 1000000,
    HEAR_MS = 5,
};

/* A cell being measured. */
struct run {
    struct deployment *deployment;
    struct cell *cell;
    struct world_process *client, *victim;
    struct keys committed, rolled_back;
    struct attempt last[FAILOVER_THREADS]; /* each thread's latest commit */
    uint64_t wait_us; /* the longest time between two commits of one thread, in this round */
    unsigned leader;
};

/* The client's reports */

static void count(struct run *r, const struct attempt *t)
{
    struct cell *c = r->cell;
    bool committed = t->rc == TX_OK || t->rc == TX_ETIMEOUT;

    if (committed)
        keys_add(&r->committed, t->key);
    else if (t->rc != TX_EINDOUBT)
        keys_add(&r->rolled_back, t->key);
    c->committed += committed;
    c->rolled_back += t->rc == TX_EROLLBACK;
    c->in_doubt += t->rc == TX_EINDOUBT;
    c->failures += !committed && t->rc != TX_EROLLBACK && t->rc != TX_EINDOUBT;
    if (t->again < 0)
        return;
    c->asked_again++;
    if (t->again != TX_OUTCOME_FORGOTTEN && t->rc != TX_EINDOUBT)
        c->otherwise += (t->again == TX_OUTCOME_COMMITTED) != committed;
}

static void take(struct run *r, const struct attempt *t)
{
    struct attempt *last = &r->last[t->thread];

    count(r, t);
    if (t->rc != TX_OK)
        return;
    if (t->end_us - last->end_us > r->wait_us)
        r->wait_us = t->end_us - last->end_us;
    *last = *t;
}

/* Takes one report. Returns false if none comes. */
static bool hear(struct run *r, unsigned timeout_ms)
{
    char line[WORLD_LINE_SIZE];
    struct attempt t;

    if (!world_client_hear(r->client, line, timeout_ms))
        return false;
    if (failover_parse(line, &t))
        take(r, &t);
    return true;
}

static void hear_for(struct run *r, uint64_t us)
{
    for (uint64_t until = transfer_now_us() + us; transfer_now_us() < until;)
        hear(r, HEAR_MS);
}

/* Waits until each thread has committed a transfer that begins after this call. */
static void await_commits(struct run *r)
{
    uint64_t since_us = transfer_now_us();

    for (size_t i = 0; i < FAILOVER_THREADS; i++) {
        while (r->last[i].begin_us < since_us) {
            hear(r, HEAR_MS);
            if (transfer_now_us() - since_us > SETTLE_MS * 1000ull)
                world_fail(r->deployment->world, "%s, %s: the client has come to a standstill",
                           failover_mode_names[r->cell->mode], r->cell->fault->name);
        }
    }
}

/* Waits for all nodes and databases. Keeps reading the client's output, so that the client never blocks on its
 * pipe. */
static void await_group(struct run *r)
{
    struct world *w = r->deployment->world;
    uint64_t until = transfer_now_us() + SETTLE_MS * 1000ull;

    while ((r->leader = world_group_leader(w, FAILOVER_NODES)) == 0 ||
           world_resources_up(w, NULL) < r->deployment->databases) {
        if (transfer_now_us() > until)
            world_fail(w, "the group is not whole again");
        hear_for(r, 20000);
    }
}

/* Faults */

static void transfer_lead(struct run *r)
{
    char number[16];
    struct world_output o;

    snprintf(number, sizeof number, "%u", r->leader % FAILOVER_NODES + 1);
    o = world_admin(r->deployment->world, WORLD_ARGS("node", "transfer", number));
    if (o.code != 0)
        world_fail(r->deployment->world, "txadmin node transfer: %s", o.error);
    world_output_release(&o);
}

/* Returns when the victim has reached its stage. */
static void start_victim(struct run *r)
{
    const struct deployment *d = r->deployment;
    char a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE], stage[16], timeout[16];

    snprintf(stage, sizeof stage, "%d", (int)r->cell->fault->victim);
    snprintf(timeout, sizeof timeout, "%u", r->cell->session_timeout_ms);
    if (r->victim != NULL)
        world_process_start(r->victim, NULL);
    else
        r->victim = world_client_start(d->world, "victim", NULL,
                                       WORLD_ARGS("victim", stage, timeout, deployment_conninfo(d, 0, "app", a),
                                                  deployment_conninfo(d, 1, "app", b)));
    while (!world_process_stopped(r->victim)) {
        if (!world_process_running(r->victim))
            world_fail(d->world, "%s: the victim has not reached its stage", r->cell->fault->name);
        hear(r, HEAR_MS);
    }
}

/* Returns the daemon that gets a signal, or NULL. */
static struct world_process *find_daemon(const struct run *r)
{
    const struct failover_fault *f = r->cell->fault;

    if (f->target == TARGET_AGENT)
        return r->deployment->agent[1];
    return f->target == TARGET_LEADER && f->target_signal != 0 ? r->deployment->node[r->leader] : NULL;
}

static void inject_fault(struct run *r)
{
    const struct failover_fault *f = r->cell->fault;

    if (f->victim != VICTIM_NONE)
        start_victim(r);
    if (find_daemon(r) != NULL) {
        world_process_signal(find_daemon(r), f->target_signal);
    } else if (f->target == TARGET_LEADER) {
        transfer_lead(r);
    } else if (f->target == TARGET_DATABASE) {
        world_server_kill(r->deployment->bank[1]);
        world_server_start(r->deployment->bank[1]);
    }
    if (f->victim != VICTIM_NONE)
        world_process_signal(r->victim, f->victim_signal);
}

static void mend(struct run *r)
{
    struct world_process *daemon = find_daemon(r);

    if (r->victim != NULL)
        world_process_kill(r->victim);
    if (daemon == NULL)
        return;
    if (r->cell->fault->target_signal == SIGSTOP) {
        world_process_signal(daemon, SIGCONT);
        return;
    }
    (void)world_process_wait(daemon, SETTLE_MS);
    world_process_start_ready(daemon, NULL);
}

static void run_round(struct run *r, size_t rounds)
{
    struct cell *c = r->cell;

    await_group(r);
    /* Spread the rounds over the interval of the agents' scans, because the last one may have ended with a
     * scan. */
    hear_for(r, WARM_US + (c->fault->victim != VICTIM_NONE ? SCAN_US * c->n / rounds : 0));
    await_commits(r);
    r->wait_us = 0;
    inject_fault(r);
    hear_for(r, EFFECT_US);
    await_commits(r);
    c->wait_ms[c->n++] = (double)r->wait_us / 1000;
    mend(r);
}

/* The books */

static void check_books(struct run *r)
{
    struct keys in[2] = {{NULL, 0, 0}, {NULL, 0, 0}};
    struct cell *c = r->cell;

    if (!world_wait_nothing_prepared(r->deployment->world, SETTLE_MS))
        world_fail(r->deployment->world, "branches stay prepared");
    for (int b = 0; b < 2; b++) {
        keys_load(&in[b], r->deployment->bank[b]);
        keys_sort(&in[b]);
    }
    for (size_t i = 0; i < r->committed.n; i++)
        c->lost += !keys_contain(&in[0], r->committed.items[i]) || !keys_contain(&in[1], r->committed.items[i]);
    for (size_t i = 0; i < r->rolled_back.n; i++)
        c->otherwise += keys_contain(&in[0], r->rolled_back.items[i]);
    for (int b = 0; b < 2; b++) {
        for (size_t i = 0; i < in[b].n; i++)
            c->half += !keys_contain(&in[1 - b], in[b].items[i]);
        world_sql(r->deployment->bank[b], "TRUNCATE receipts");
    }
    keys_release(&in[0]);
    keys_release(&in[1]);
}

void cell_measure(struct deployment *s, struct cell *c, size_t n)
{
    static unsigned generation;
    struct run r = {.deployment = s, .cell = c};
    char a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE], name[32], mode[16], number[16];

    snprintf(name, sizeof name, "application%u", ++generation);
    snprintf(number, sizeof number, "%u", generation);
    snprintf(mode, sizeof mode, "%d", (int)c->mode);
    r.client =
        world_client_start(s->world, name, NULL,
                           WORLD_ARGS("failover", mode, number, world_server_conninfo(s->bank[0], "app", a),
                                      world_server_conninfo(s->bank[1], "app", b),
                                      c->fault->victim == VICTIM_LOCK ? FAILOVER_LOCK : ""));
    for (size_t i = 0; i < n; i++)
        run_round(&r, n);
    await_group(&r);
    world_process_signal(r.client, SIGTERM);
    while (hear(&r, SETTLE_MS))
        continue;
    (void)world_process_wait(r.client, SETTLE_MS);
    check_books(&r);
    keys_release(&r.committed);
    keys_release(&r.rolled_back);
}

bool cell_sound(const struct cell *c)
{
    bool may_fail = c->fault->target == TARGET_AGENT || c->fault->target == TARGET_DATABASE;

    return c->lost + c->half + c->otherwise + c->failures == 0 &&
           (may_fail || c->in_doubt + c->rolled_back == 0);
}
