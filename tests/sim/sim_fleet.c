/* sim_fleet: chooses each resource's agents, and stops them or cuts them off. */
#include "tests/sim/sim_fleet.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "participant/agent/agent.h"
#include "tests/sim/sim_standby.h"
#include "tests/sim/sim_world.h"

#define FOR_GOOD_US (24ULL * 3600 * 1000000)

static unsigned sizes[SIM_SERVERS];

static struct {
    unsigned weight;
    unsigned stopped_incarnation; /* the incarnation that was told to stop */
    uint64_t outage_until_us;
    bool is_lost;
} agents[SIM_AGENTS];

/* Which agents have dealt with a branch. */
static struct visit {
    UT_hash_handle hh;
    char gid[GID_SIZE];
    unsigned offered, finishers, settlers; /* a bit for each agent; offered: it got the first statement */
    const struct proc *holder;             /* the last agent that executed a statement */
} * visits;

/* Slots */

void fleet_draw(void)
{
    static const unsigned counts[] = {1, 1, 1, 2, 2, 3}, weights[] = {0, 0, 1, 1, 1, 2, 5};

    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        unsigned weighted; /* this agent's weight is not 0, or the resource would get no remote branches */

        sizes[s] = counts[sim_random(sizeof counts / sizeof *counts)];
        weighted = (unsigned)sim_random(sizes[s]);
        for (unsigned i = 0; i < sizes[s]; i++) {
            const struct proc *p = fleet_agent(s, i);

            do
                agents[p->number].weight = weights[sim_random(sizeof weights / sizeof *weights)];
            while (i == weighted && fleet_weight(p) == 0);
            sim_log(p->name, "serves %s with weight %u", server_name(s), fleet_weight(p));
        }
    }
}

unsigned fleet_size(unsigned server)
{
    return sizes[server];
}

struct proc *fleet_agent(unsigned server, unsigned index)
{
    return &sim_procs[SIM_NODES + index * SIM_SERVERS + server];
}

unsigned fleet_server(const struct proc *agent)
{
    return agent->number % SIM_SERVERS;
}

unsigned fleet_weight(const struct proc *agent)
{
    return agents[agent->number].weight;
}

bool fleet_is_wanted(const struct proc *p)
{
    return p->kind != PROC_AGENT ||
           (p->number / SIM_SERVERS < sizes[fleet_server(p)] && !agents[p->number].is_lost);
}

/* Faults */

static bool is_stopping(const struct proc *agent)
{
    return agent->up && agents[agent->number].stopped_incarnation == agent->incarnation;
}

void fleet_stop(struct proc *agent)
{
    if (agent->loop == NULL || is_stopping(agent))
        return;
    sim_count(FAULT_agent_stop);
    agents[agent->number].stopped_incarnation = agent->incarnation;
    loop_post(agent, 0, agent_terminate, agent);
}

bool fleet_is_stopping(void)
{
    for (unsigned i = SIM_NODES; i < SIM_NODES + SIM_AGENTS; i++) {
        if (fleet_is_wanted(&sim_procs[i]) && is_stopping(&sim_procs[i]))
            return true;
    }
    return false;
}

bool fleet_has_outage(const struct proc *p)
{
    return p->kind == PROC_AGENT && sim_now_us < agents[p->number].outage_until_us;
}

/* Replayed requests bring back first statements that this agent has refused, and that now run at another
 * agent. */
static void end_outage(void *arg, uint64_t until_us)
{
    struct proc *agent = arg;

    if (agents[agent->number].outage_until_us != until_us)
        return;
    sim_log(agent->name, "reaches %s again", server_name(fleet_server(agent)));
    agent_outage_changed(agent);
    if (!world_calm())
        net_echo(agent);
}

void fleet_begin_outage(struct proc *agent, uint64_t duration_us)
{
    sim_count(FAULT_agent_outage);
    sim_log(agent->name, "is cut off from %s", server_name(fleet_server(agent)));
    agents[agent->number].outage_until_us = sim_now_us + duration_us;
    server_holder_gone(agent);
    agent_outage_changed(agent);
    sim_at(duration_us, end_outage, agent, sim_now_us + duration_us);
}

void fleet_lose(struct proc *agent, enum fleet_loss loss, uint64_t duration_us)
{
    if (loss == LOSS_DEATH) {
        proc_kill(agent);
    } else if (loss == LOSS_FREEZE) {
        sim_log(agent->name, "stands still");
        agent->paused_us = sim_now_us + duration_us;
    } else {
        fleet_begin_outage(agent, duration_us);
    }
}

void fleet_lose_some(void)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        unsigned survivor = (unsigned)sim_random(sizes[s]);

        for (unsigned i = 0; i < sizes[s]; i++) {
            struct proc *agent = fleet_agent(s, i);
            unsigned losses = sim_is_participant(s) ? LOSS_OUTAGE : LOSS_COUNT; /* it has no server to lose */

            if (i == survivor || !sim_chance(2500))
                continue;
            sim_count(FAULT_agent_lost_for_good);
            sim_log(agent->name, "is lost for good");
            agents[agent->number].is_lost = true;
            fleet_lose(agent, (enum fleet_loss)sim_random(losses), FOR_GOOD_US);
        }
    }
}

/* Branches that meet several agents */

static struct visit *visit_of(const char *gid)
{
    struct visit *v;

    HASH_FIND_STR(visits, gid, v);
    if (v != NULL)
        return v;
    v = calloc(1, sizeof *v);
    assert(v != NULL);
    snprintf(v->gid, sizeof v->gid, "%s", gid);
    HASH_ADD_STR(visits, gid, v);
    return v;
}

/* Adds the calling agent to the set. Returns true if it is new there, and not the first. */
static bool joins_others(unsigned *set)
{
    unsigned before = *set;

    *set |= 1U << sim_self()->number;
    return before != 0 && *set != before;
}

void __real_agent_exec_statement(struct agent_server *s, const struct wire_exec *x,
                                 const struct reply_to *from);
void __wrap_agent_exec_statement(struct agent_server *s, const struct wire_exec *x,
                                 const struct reply_to *from);

/* Random faults rarely hit the moments at which another agent has to step in, so some faults aim at them. */
static bool strikes(unsigned per_10000)
{
    return !world_calm() && fleet_size(fleet_server(sim_self())) > 1 && sim_chance(per_10000);
}

static void lose_for_seconds(void *agent, uint64_t x)
{
    (void)x;
    if (!world_calm())
        fleet_lose(agent, sim_chance(5000) ? LOSS_FREEZE : LOSS_OUTAGE, 1000000 + sim_random(4000000));
}

static void note_first_statement(const struct wire_exec *x)
{
    char gid[GID_SIZE];
    struct visit *v;

    gid_format(&x->id, x->branch, gid);
    v = visit_of(gid);
    if (joins_others(&v->offered)) {
        sim_log(sim_self()->name, "gets the first statement of %s after another agent", gid);
        sim_count(FAULT_statement_moved);
    } else if (v->holder != NULL && v->holder != sim_self()) {
        sim_log(sim_self()->name, "gets a late duplicate for %s, which %s has begun", gid, v->holder->name);
        sim_count(FAULT_duplicate_after_move);
    }
}

void __wrap_agent_exec_statement(struct agent_server *s, const struct wire_exec *x, const struct reply_to *from)
{
    if (x->number == 1)
        note_first_statement(x);
    if (x->number == 1 && x->epoch != 0 && !fleet_has_outage(sim_self()) && strikes(4000))
        fleet_begin_outage(sim_self(), 1000 + sim_random(100000));
    __real_agent_exec_statement(s, x, from);
}

void fleet_note_request(enum server_op op, const char *gid)
{
    struct visit *v = visit_of(gid);
    bool is_held_elsewhere = v->holder != NULL && v->holder != sim_self();

    if ((op == SERVER_PREPARE || op == SERVER_SETTLE) && strikes(op == SERVER_PREPARE ? 200 : 600))
        sim_at(sim_random(500), lose_for_seconds, sim_self(), 0);
    if (op == SERVER_WORK)
        v->holder = sim_self();
    if ((op == SERVER_LOOK || op == SERVER_COMMIT) && is_held_elsewhere) {
        sim_log(sim_self()->name, "%s %s, which %s has begun", op == SERVER_LOOK ? "looks for" : "commits", gid,
                v->holder->name);
        sim_count(op == SERVER_LOOK ? FAULT_vote_by_other : FAULT_commit_by_other);
    }
    if (op == SERVER_SETTLE && joins_others(&v->settlers))
        sim_count(FAULT_settled_by_two);
    if ((op == SERVER_COMMIT || op == SERVER_ROLLBACK) && joins_others(&v->finishers))
        sim_count(FAULT_finished_by_two);
}
