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
#include "tests/lib/keys.h"
#include "tests/lib/transfer.h"

enum {
    SETTLE_MS = 60000, /* longer than any recovery takes */
    WARM_US = 300000,  /* undisturbed work before each fault */
    HEAR_MS = 5,
};

/* A cell being measured. */
struct run {
    struct deployment *deployment;
    struct cell *cell;
    struct world_process *client;
    struct keys committed, rolled_back;
    uint64_t fault_us; /* 0 before the fault */
    /* when each thread finished the first transfer that it began after the fault */
    uint64_t new_us[FAILOVER_THREADS];
    uint64_t first_us, slowest_us;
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
    count(r, t);
    if (r->fault_us == 0 || t->end_us < r->fault_us)
        return;
    if (t->begin_us >= r->fault_us) {
        if (r->new_us[t->thread] == 0)
            r->new_us[t->thread] = t->end_us;
        if (t->rc == TX_OK && (r->first_us == 0 || t->end_us < r->first_us))
            r->first_us = t->end_us;
    } else if (t->commit_us < r->fault_us) {
        r->cell->in_flight++;
        if (t->end_us - t->commit_us > r->slowest_us)
            r->slowest_us = t->end_us - t->commit_us;
    }
}

static void hear(struct run *r, unsigned timeout_ms)
{
    char line[WORLD_LINE_SIZE];
    struct attempt t;

    while (world_client_hear(r->client, line, timeout_ms)) {
        if (failover_parse(line, &t))
            take(r, &t);
    }
}

static void hear_for(struct run *r, uint64_t us)
{
    for (uint64_t until = transfer_now_us() + us; transfer_now_us() < until;)
        hear(r, HEAR_MS);
}

/*
 * Returns whether each thread has finished a transfer begun after the fault. Then all earlier ones are
 * reported.
 */
static bool all_new(const struct run *r)
{
    for (size_t i = 0; i < FAILOVER_THREADS; i++) {
        if (r->new_us[i] == 0)
            return false;
    }
    return r->first_us != 0;
}

static void await_new(struct run *r)
{
    uint64_t until = transfer_now_us() + SETTLE_MS * 1000ull;

    while (!all_new(r)) {
        hear(r, HEAR_MS);
        if (transfer_now_us() > until)
            world_fail(r->deployment->world, "%s, %s: the client has come to a standstill",
                       failover_mode_names[r->cell->mode], failover_fault_names[r->cell->fault]);
    }
}

/* The group */

/* Keeps reading the client's output while it waits, so that the client never blocks on its pipe. */
static void await_group(struct run *r)
{
    uint64_t until = transfer_now_us() + SETTLE_MS * 1000ull;

    while ((r->leader = world_group_leader(r->deployment->world, FAILOVER_NODES)) == 0) {
        if (transfer_now_us() > until)
            world_fail(r->deployment->world, "the group is not whole again");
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

static void fault(struct run *r)
{
    static const int signals[FAILOVER_FAULTS] = {SIGKILL, SIGSTOP, SIGTERM, 0};
    int signal = signals[r->cell->fault];

    memset(r->new_us, 0, sizeof r->new_us);
    r->first_us = r->slowest_us = 0;
    r->fault_us = transfer_now_us();
    if (signal != 0)
        world_process_signal(r->deployment->node[r->leader], signal);
    else
        transfer_lead(r);
}

static void mend(struct run *r)
{
    struct world_process *leader = r->deployment->node[r->leader];

    switch (r->cell->fault) {
    case FAILOVER_FREEZE:
        world_process_signal(leader, SIGCONT);
        break;
    case FAILOVER_KILL:
    case FAILOVER_STOP:
        (void)world_process_wait(leader, SETTLE_MS);
        world_process_start_ready(leader, NULL);
        break;
    default:
        break;
    }
}

static void one_failover(struct run *r)
{
    struct cell *c = r->cell;

    await_group(r);
    hear_for(r, WARM_US);
    fault(r);
    await_new(r);
    c->first_ms[c->n] = (double)(r->first_us - r->fault_us) / 1000;
    c->slowest_ms[c->n] = (double)r->slowest_us / 1000;
    c->n++;
    r->fault_us = 0;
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
                                      world_server_conninfo(s->bank[1], "app", b)));
    for (size_t i = 0; i < n; i++)
        one_failover(&r);
    await_group(&r);
    world_process_signal(r.client, SIGTERM);
    hear(&r, 1000);
    (void)world_process_wait(r.client, SETTLE_MS);
    hear(&r, 0);
    check_books(&r);
    keys_release(&r.committed);
    keys_release(&r.rolled_back);
}

bool cell_sound(const struct cell *c)
{
    return c->lost + c->half + c->in_doubt + c->rolled_back + c->otherwise + c->failures == 0 &&
           c->committed > 0;
}
