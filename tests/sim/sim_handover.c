/* sim_handover: cuts programs and agents off from some nodes, and counts the changes of leaders. */
#include "tests/sim/sim_handover.h"

#include "coordinator/group/handover.h"
#include "coordinator/raft/replog.h"
#include "libtx/libtx_lock.h"
#include "tests/sim/sim_world.h"

enum {
    PROGRAMS = 2,
    SETTLE_US = 7000000,
    AIM_US = 10000000,   /* the time for each change of leaders */
    WATCH_US = 12000000, /* the lead must then stay for this long */
    STEP_US = 10000,
    WORK_US = 500000,
    SHORTEST_ELECTION_MS = 300,
    SEED_PERIOD = 7,
};

/* Which nodes a process reaches. "First" is the leader before the fault. */
enum route {
    TO_ALL,
    TO_NONE,
    TO_FIRST,
    TO_OTHERS,
    TO_FOLLOWERS,     /* whichever node leads is cut off */
    TO_LEADING_FIRST, /* as through a load balancer that reaches only the first node */
};
enum habit { BUSY, IDLE, SHORT };

enum { EACH_NODE_ONCE = -1 };

static const struct firewall {
    const char *name;
    enum route programs[PROGRAMS], first_agent, other_agents;
    int n_changes; /* with 2, the lead must be back at the first node */
    enum habit habit;
    enum sabotage catches;
} firewalls[] = {
    {"all are shut out", {TO_OTHERS, TO_OTHERS}, TO_OTHERS, TO_OTHERS, 1, BUSY, SABOTAGE_NO_BID},
    {"programs are shut out", {TO_OTHERS, TO_OTHERS}, TO_ALL, TO_ALL, 1, BUSY, SABOTAGE_NONE},
    {"short programs are shut out", {TO_OTHERS, TO_OTHERS}, TO_ALL, TO_ALL, 1, SHORT, SABOTAGE_NONE},
    {"agents are shut out", {TO_ALL, TO_ALL}, TO_OTHERS, TO_OTHERS, 1, IDLE, SABOTAGE_NONE},
    {"only an agent is shut in", {TO_OTHERS, TO_OTHERS}, TO_FIRST, TO_OTHERS, 1, BUSY, SABOTAGE_NONE},
    {"one program is shut out", {TO_OTHERS, TO_ALL}, TO_ALL, TO_ALL, 0, BUSY, SABOTAGE_HEARD_IGNORED},
    {"one short program is shut out", {TO_OTHERS, TO_ALL}, TO_ALL, TO_ALL, 0, SHORT, SABOTAGE_NONE},
    {"one agent is shut out", {TO_ALL, TO_ALL}, TO_OTHERS, TO_ALL, 0, BUSY, SABOTAGE_NONE},
    {"idle programs are shut out", {TO_OTHERS, TO_OTHERS}, TO_ALL, TO_ALL, 0, IDLE, SABOTAGE_NONE},
    {"all agents are away", {TO_ALL, TO_ALL}, TO_NONE, TO_NONE, 0, SHORT, SABOTAGE_NONE},
    {"programs are shut in", {TO_FIRST, TO_FIRST}, TO_FIRST, TO_OTHERS, 2, BUSY, SABOTAGE_NO_RECALL},
    {"one program is shut in", {TO_FIRST, TO_ALL}, TO_OTHERS, TO_OTHERS, 2, SHORT, SABOTAGE_NO_PIN},
    {"a needed agent is shut in", {TO_ALL, TO_ALL}, TO_FIRST, TO_OTHERS, 2, BUSY, SABOTAGE_NONE},
    {"a balancer is shut in",
     {TO_LEADING_FIRST, TO_LEADING_FIRST},
     TO_OTHERS,
     TO_OTHERS,
     2,
     BUSY,
     SABOTAGE_NONE},
    {"agents reach no leader",
     {TO_ALL, TO_ALL},
     TO_FOLLOWERS,
     TO_FOLLOWERS,
     EACH_NODE_ONCE,
     IDLE,
     SABOTAGE_NO_REST},
};

enum { FIREWALLS = sizeof firewalls / sizeof *firewalls };

static struct proc *const programs = &sim_procs[SIM_NODES + SIM_AGENTS];
static const struct firewall *firewall;
static const struct proc *first;
static unsigned n_served[PROGRAMS], n_ended;
static bool is_over;

/* Sabotage */

__typeof__(handover_make_bid) __real_handover_make_bid, __wrap_handover_make_bid;
__typeof__(handover_take_bid) __real_handover_take_bid, __wrap_handover_take_bid;

void __wrap_handover_make_bid(struct handover *h, uint64_t now, bool is_lasting, struct handover_bid *bid)
{
    enum sabotage s = sim_options.sabotage;

    if (s == SABOTAGE_NO_REST)
        h->yield.at_ms = 0;
    __real_handover_make_bid(h, now, is_lasting, bid);
    if (s == SABOTAGE_NO_BID || (s == SABOTAGE_NO_RECALL && bid->kind != BID_ASK))
        bid->kind = BID_NONE;
}

bool __wrap_handover_take_bid(struct handover *h, uint64_t now, uint64_t bidder, enum handover_bid_kind kind,
                              const struct reach_tally *t)
{
    struct reach_tally tally = *t;

    if (sim_options.sabotage == SABOTAGE_HEARD_IGNORED)
        tally.heard_programs = tally.heard_agents = 0;
    if (sim_options.sabotage == SABOTAGE_NO_PIN)
        h->pin = PIN_NONE;
    return __real_handover_take_bid(h, now, bidder, kind, &tally);
}

/* The programs */

/* Takes a named lock, because that needs the leader and no agent. */
static void use_leader(tx_client *client)
{
    txn *t;

    if (txn_begin(client, &t, NULL) != TX_OK)
        return;
    if (txn_lock(t, sim_self()->name, TX_LOCK_SHARED, 0, NULL) == TX_OK &&
        txn_commit(t, TXN_COMPLETED, NULL) == TX_OK)
        n_served[sim_self()->number]++;
    txn_free(t);
}

static void run_program(void *arg)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(), .insecure = 1};
    tx_client *client;

    (void)arg;
    while (!is_over) {
        if (tx_client_open(&client, &options, NULL) != TX_OK)
            continue;
        do {
            if (firewall->habit != IDLE)
                use_leader(client);
            fiber_sleep_fully(WORK_US);
        } while (!is_over && firewall->habit != SHORT);
        tx_client_close(client);
    }
    n_ended++;
}

/* The firewall */

static bool reaches(enum route route, const struct proc *node)
{
    switch (route) {
    case TO_FIRST:
        return node == first;
    case TO_OTHERS:
        return node != first;
    case TO_FOLLOWERS:
        return !node_leads(node);
    case TO_LEADING_FIRST:
        return node == first && node_leads(node);
    default:
        return route == TO_ALL;
    }
}

static void set_route(unsigned from, enum route route)
{
    for (unsigned node = 0; node < SIM_NODES; node++) {
        net_cut(from, node, !reaches(route, &sim_procs[node]));
        net_cut(node, from, !reaches(route, &sim_procs[node]));
    }
}

static void run_behind_firewall(uint64_t duration_us)
{
    for (uint64_t end_us = sim_now_us + duration_us; sim_now_us < end_us; world_run_for(STEP_US)) {
        for (unsigned i = 0; i < SIM_AGENTS; i++)
            set_route(SIM_NODES + i, i == 0 ? firewall->first_agent : firewall->other_agents);
        for (unsigned i = 0; i < PROGRAMS; i++)
            set_route(SIM_NODES + SIM_AGENTS + i, firewall->programs[i]);
    }
}

static uint64_t read_term(void)
{
    struct replog_status log;

    node_get_status(first, &log);
    return log.term;
}

static void check_changes(uint64_t first_term, unsigned n_changes)
{
    if (read_term() != first_term + n_changes || world_leader() == NULL ||
        (firewall->n_changes == 2 && world_leader() != first))
        sim_fail("handover: %s, and the lead changes %u times instead of %u", firewall->name,
                 (unsigned)(read_term() - first_term), n_changes);
}

static void check_firewall(unsigned nodes)
{
    unsigned n_changes = firewall->n_changes == EACH_NODE_ONCE ? nodes - 1 : (unsigned)firewall->n_changes;
    uint64_t first_term = read_term();

    run_behind_firewall((uint64_t)AIM_US * n_changes);
    check_changes(first_term, n_changes);
    for (unsigned i = 0; i < PROGRAMS; i++)
        n_served[i] = 0;
    run_behind_firewall(WATCH_US);
    check_changes(first_term, n_changes);
    for (unsigned i = 0; i < PROGRAMS; i++) {
        if (firewall->habit != IDLE && reaches(firewall->programs[i], world_leader()) && n_served[i] == 0)
            sim_fail("handover: %s, and %s commits nothing", firewall->name, programs[i].name);
    }
}

static const struct firewall *choose_firewall(void)
{
    if (sim_options.sabotage == SABOTAGE_NONE)
        return sim_options.seed % SEED_PERIOD == 5 ? &firewalls[sim_options.seed / SEED_PERIOD % FIREWALLS]
                                                   : NULL;
    for (const struct firewall *f = firewalls; f < firewalls + FIREWALLS; f++) {
        if (f->catches == sim_options.sabotage)
            return f;
    }
    return NULL;
}

void sim_handover_play(unsigned nodes)
{
    firewall = choose_firewall();
    if (firewall == NULL || nodes < 3 || world_election_ms() < SHORTEST_ELECTION_MS)
        return;
    for (struct proc *p = programs; p < programs + PROGRAMS; p++) {
        p->main = run_program;
        proc_start(p);
    }
    world_run_for(SETTLE_US + sim_random(SETTLE_US));
    first = world_leader();
    sim_log("world", "firewall: %s", firewall->name);
    sim_count(FAULT_firewall);
    check_firewall(nodes);
    net_heal();
    is_over = true;
    world_run_for(SETTLE_US);
    if (n_ended < PROGRAMS)
        sim_fail("handover: a program does not end");
    for (struct proc *p = programs; p < programs + PROGRAMS; p++) {
        proc_kill(p);
        p->main = app_main;
    }
}
