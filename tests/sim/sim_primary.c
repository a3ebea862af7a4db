/* sim_primary: injects failovers and wrong addresses, checks the agents' gates, and repairs the addresses as an
 * operator would. */
#include "tests/sim/sim_primary.h"

#include <string.h>

#include "coordinator/leader/leader.h"
#include "coordinator/leader/recovery/lineage.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_standby.h"
#include "tests/sim/sim_streamed.h"
#include "tests/sim/sim_world.h"

enum { VERDICT_US = 2000000, START_US = 10000000, POLL_US = 20000 };

static struct {
    char position[TEXT_LIMIT + 1]; /* the newest position that a leader's ledger has shown */
    uint64_t unchecked_step;       /* when the leader last presumed an abort without checking the server */
} resources[SIM_SERVERS];

static uint64_t repair_us[SIM_AGENTS]; /* when the agent returns to the right server */
static uint64_t kept_us[SIM_AGENTS];   /* nobody repairs its address before this time */

static bool is_astray(const struct proc *agent)
{
    return hosts_address(agent) != NULL || hosts_reached(agent) != NULL;
}

/* Faults */

static void plan_repair(const struct proc *agent)
{
    repair_us[agent->number] = sim_now_us + sim_random(sim_chance(3000) ? 8000000 : 1500000);
}

static void redirect(struct proc *agent, struct host *h)
{
    if (h != NULL && sim_is_streamed(h->server))
        return;
    if (h != NULL && resources[h->server].position[0] == '\0')
        h->is_excused = true;
    hosts_set_address(agent, h);
    plan_repair(agent);
    agent_reconnect(agent);
}

void sim_primary_redirect(struct proc *agent, struct host *h, uint64_t duration_us)
{
    redirect(agent, h);
    kept_us[agent->number] = sim_now_us + duration_us;
}

static void redirect_all(struct host *h)
{
    for (unsigned i = 0; i < fleet_size(h->server); i++)
        redirect(fleet_agent(h->server, i), h);
}

static void misdirect(struct proc *agent)
{
    static const enum fault faults[] = {FAULT_lagging_standby, FAULT_old_primary_returns,
                                        FAULT_unrelated_server, FAULT_other_database};
    enum host_kind kind = (enum host_kind)sim_random(sizeof faults / sizeof *faults);
    struct host *h = hosts_add(fleet_server(agent), kind, sim_tally->steps - sim_random(sim_tally->steps / 2));

    if (h == NULL)
        return;
    sim_count(faults[kind]);
    if (kind <= HOST_OLD_PRIMARY && sim_chance(5000))
        redirect_all(h);
    else
        redirect(agent, h);
    if (sim_chance(3000))
        fleet_begin_outage(agent, sim_random(300000));
}

/* Promotes a standby. If the old primary stays up, the addresses of some agents still lead to it. */
static void promote(unsigned server)
{
    bool stays_up = sim_chance(5000);
    struct host *old = hosts_promote(server, stays_up);

    sim_count(stays_up ? FAULT_old_primary_stays : FAULT_promotion);
    for (unsigned i = 0; i < fleet_size(server) && stays_up; i++) {
        plan_repair(fleet_agent(server, i));
        if (sim_chance(2000))
            redirect(fleet_agent(server, i), old);
    }
}

static void misdirect_later(void *agent, uint64_t x)
{
    (void)x;
    if (!world_calm())
        misdirect(agent);
}

/* Sometimes sends the agent to a wrong server just after it has connected. The leader's verdict on the first
 * server may then arrive while the agent is on the second. */
void sim_primary_note_up(void)
{
    if (!world_calm() && resources[fleet_server(sim_self())].position[0] != '\0' && sim_chance(300))
        sim_at(sim_random(1000), misdirect_later, sim_self(), 0);
}

/* Sometimes puts an unrelated server in the resource's place, just as an agent looks for the branch of a staged
 * transaction that was reported as committed. */
void sim_primary_note_settle(const char *gid)
{
    unsigned server = fleet_server(sim_self()), number;
    struct txid id;

    if (world_calm() || !hosts_has_gate(server) || is_astray(sim_self()) || !gid_parse(gid, &id, &number) ||
        !check_promised_before(&id, sim_tally->steps) || sim_chance(5000))
        return;
    fleet_begin_outage(sim_self(), 1000);
    redirect_all(hosts_add(server, HOST_UNRELATED, 0));
}

/* Checks */

void sim_primary_note_open_gate(void)
{
    const struct host *h = hosts_reached(sim_self());

    if (h != NULL && !h->is_excused)
        sim_fail("right server: %s may begin branches on a server that lacks commits", sim_self()->name);
}

void sim_primary_note_unchecked(const char *resource)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (strcmp(server_name(s), resource) == 0)
            resources[s].unchecked_step = sim_tally->steps;
    }
}

/* After a late scan, the leader may order the rollback of a branch that is committed and forgotten. That is
 * harmless on the right server. So this function lets a standby without the COMMIT take over at that moment,
 * and fails the run if the rollback reaches such a host. */
void sim_primary_note_rollback(const char *gid)
{
    unsigned server = fleet_server(sim_self());
    const struct work_item *w = server_find_committed(server, gid);
    const struct host *h = hosts_reached(sim_self());

    if (w == NULL || check_is_meddled(&w->id) || w->reached[WORK_PREPARED] <= resources[server].unchecked_step)
        return;
    /* A standby that the ledger has accepted is exempt. Applications may still have committed on their own
     * connections to the old server, and no gate stops those. */
    if (h != NULL && !h->is_logged && host_has_prepared(h, w)) {
        sim_about(w->id.session, w->id.sequence);
        sim_fail("atomicity: %s is committed, and is rolled back on a server that lacks the commit", gid);
    }
    if (h == NULL && !world_calm()) {
        sim_count(FAULT_failover_in_rollback);
        fleet_begin_outage(sim_self(), 1000);
        redirect_all(hosts_add(server, HOST_STANDBY, w->reached[WORK_COMMITTED] - 1));
    }
}

/* The operator */

bool sim_primary_is_repaired(unsigned server)
{
    for (unsigned i = 0; i < fleet_size(server); i++) {
        if (fleet_is_wanted(fleet_agent(server, i)) && is_astray(fleet_agent(server, i)))
            return false;
    }
    return true;
}

/* Acts as an operator would. An agent on a server that lacks commits is sent back only after the leader has
 * raised an alarm, so a missing alarm fails the run. An agent that is refused on the right server is restarted,
 * but only if the leader had reason to take a wrong one for the primary. */
static void follow_alarms(struct proc *agent, const struct leader *ld)
{
    unsigned server = fleet_server(agent);
    const struct host *h = hosts_reached(agent);
    enum standing standing = agent_standing(agent);
    bool has_alarm = standing == STANDING_OTHER ||
                     (standing == STANDING_BEHIND && lineage_problem(ld, server_name(server)) != NULL);

    if (is_astray(agent) && (has_alarm || h == NULL || !host_lacks(h, resources[server].position)))
        redirect(agent, NULL);
    else if (standing == STANDING_OTHER && !sim_is_participant(server) && sim_primary_is_repaired(server) &&
             hosts_any_excused(server))
        fleet_stop(agent);
}

static void tick_resource(unsigned server, const struct proc *leader)
{
    const struct leader *ld = leader != NULL ? node_leader(leader) : NULL;

    if (ld != NULL && leader_is_active(ld))
        snprintf(resources[server].position, sizeof resources[server].position, "%s",
                 ledger_get_position(leader_ledger(ld), server_name(server)).text);
    for (unsigned i = 0; i < fleet_size(server); i++) {
        struct proc *agent = fleet_agent(server, i);

        if (sim_now_us < kept_us[agent->number])
            continue;
        if (world_calm() && ld != NULL && fleet_is_wanted(agent))
            follow_alarms(agent, ld);
        else if (!world_calm() && is_astray(agent) && sim_now_us >= repair_us[agent->number])
            redirect(agent, NULL);
    }
    if (!world_calm() && sim_chance(5))
        misdirect(fleet_agent(server, (unsigned)sim_random(fleet_size(server))));
    if (!world_calm() && server_up(server) && !sim_is_streamed(server) && sim_chance(4))
        promote(server);
}

void sim_primary_tick(const struct proc *leader)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (hosts_has_gate(s))
            tick_resource(s, leader);
    }
}

static bool has_right_verdict(const struct proc *agent)
{
    const struct proc *first = sim_is_participant(fleet_server(agent)) ? sim_standby_find_primary() : NULL;

    return agent_standing(agent) == (first == NULL || first == agent ? STANDING_PRIMARY : STANDING_OTHER);
}

const char *sim_primary_check_rest(void)
{
    static char text[128];

    for (const struct proc *p = &sim_procs[SIM_NODES]; p->kind == PROC_AGENT; p++) {
        if (!fleet_is_wanted(p) || !hosts_has_gate(fleet_server(p)) || (!is_astray(p) && has_right_verdict(p)))
            continue;
        snprintf(text, sizeof text, "%s is on %s, with the verdict \"%s\"", p->name,
                 is_astray(p) ? "a wrong server unnoticed" : "the right server",
                 standing_name(agent_standing(p)));
        return text;
    }
    return NULL;
}

/* A scripted switchover. It runs before the random faults, while the resource has no position. */

static void await_verdict(const struct proc *agent, enum standing standing, uint64_t within_us,
                          const char *when)
{
    uint64_t end_us = sim_now_us + within_us;

    while (hosts_reached(agent) != hosts_address(agent) || agent_standing(agent) != standing) {
        if (sim_now_us >= end_us)
            sim_fail("right server: %s, %s does not get the verdict \"%s\"", when, agent->name,
                     standing_name(standing));
        world_run_for(POLL_US);
    }
}

static void rehearse(unsigned server)
{
    struct proc *first = fleet_agent(server, 0), *second = fleet_agent(server, 1);

    sim_count(FAULT_rehearsal);
    await_verdict(first, STANDING_PRIMARY, START_US, "at the start");
    await_verdict(second, STANDING_PRIMARY, START_US, "at the start");
    (void)hosts_promote(server, true);
    world_run_for(POLL_US);
    agent_reconnect(second);
    await_verdict(second, STANDING_PRIMARY, VERDICT_US, "after a switchover");
    await_verdict(first, STANDING_PRIMARY, VERDICT_US, "after a switchover");
    redirect(second, hosts_add(server, sim_chance(5000) ? HOST_UNRELATED : HOST_OTHER_DATABASE, 0));
    await_verdict(second, STANDING_OTHER, VERDICT_US, "with wrong settings");
    fleet_begin_outage(first, 500000);
    world_run_for(500000);
    await_verdict(first, STANDING_PRIMARY, VERDICT_US, "after an outage");
    await_verdict(second, STANDING_OTHER, 0, "after the right agent's outage");
}

void sim_primary_rehearse(void)
{
    unsigned server = (unsigned)(sim_options.seed % SIM_SERVERS);

    if (hosts_has_gate(server) && !sim_is_participant(server) && !sim_is_streamed(server) &&
        fleet_size(server) == 2 && sim_tally->transactions == 0)
        rehearse(server);
}
