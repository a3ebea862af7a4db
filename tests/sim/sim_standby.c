/* sim_standby: checks when a participant's standby takes over, and has the sabotage switches for that.
 * sim_primary.c fails the run if a process may work on a store that lacks commits. */
#include "tests/sim/sim_standby.h"

#include "coordinator/leader/core/resources.h"
#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_hosts.h"
#include "tests/sim/sim_primary.h"
#include "tests/sim/sim_world.h"

enum {
    POLL_US = 20000,
    WATCH_US = (APPEAR_MS + 1000) * 1000,
    TAKEOVER_US = 10000000,
    FREEZE_AFTER_US = 500000, /* time for the standby to get its verdict */
    FREEZE_US = 4000000,      /* twice the leader's timeout for an agent */
};

/* These seeds have no row locks and no ranks, which a participant lacks. */
bool sim_is_participant(unsigned server)
{
    enum sabotage s = sim_options.sabotage;

    if (server != SIM_SERVICE || !hosts_has_gate(server))
        return false;
    if (s != SABOTAGE_NONE)
        return s >= SABOTAGE_STANDBY_WAITS && s <= SABOTAGE_STANDBY_UNCHECKED;
    return sim_options.seed % 8 == 7 && sim_options.seed % 7 != 2;
}

static struct proc *find_process(enum standing standing)
{
    for (unsigned i = 0; i < fleet_size(SIM_SERVICE); i++) {
        struct proc *p = fleet_agent(SIM_SERVICE, i);

        if (fleet_is_wanted(p) && agent_standing(p) == standing)
            return p;
    }
    return NULL;
}

struct proc *sim_standby_find_primary(void)
{
    return find_process(STANDING_PRIMARY);
}

static struct proc *await_process(enum standing standing, const char *failure)
{
    for (uint64_t end_us = sim_now_us + TAKEOVER_US; find_process(standing) == NULL; world_run_for(POLL_US)) {
        if (sim_now_us >= end_us)
            sim_fail("standby: %s", failure);
    }
    return find_process(standing);
}

void sim_standby_play_takeover(void)
{
    struct proc *first;

    if (!sim_is_participant(SIM_SERVICE) || fleet_size(SIM_SERVICE) == 1)
        return;
    (void)await_process(STANDING_OTHER, "no process of the participant becomes a standby");
    first = await_process(STANDING_PRIMARY, "no process of the participant may work");
    for (uint64_t end_us = sim_now_us + WATCH_US; sim_now_us < end_us; world_run_for(POLL_US)) {
        if (agent_standing(first) != STANDING_PRIMARY)
            sim_fail("standby: %s is replaced, although it runs", first->name);
    }
    proc_kill(first);
    (void)await_process(STANDING_PRIMARY, "nobody takes over from the participant's dead process");
    sim_count(FAULT_standby_took_over);
}

static void freeze(void *process, uint64_t x)
{
    (void)x;
    if (fleet_is_wanted(process))
        fleet_lose(process, LOSS_FREEZE, FREEZE_US);
}

/* Gives a standby an old store, and freezes the process that works. Returns false if there are no such two. */
static bool offer_old_store(void)
{
    struct proc *first = find_process(STANDING_PRIMARY), *standby = find_process(STANDING_OTHER);

    if (first == NULL || standby == NULL)
        return false;
    sim_count(FAULT_standby_old_store);
    sim_primary_redirect(standby, hosts_add(SIM_SERVICE, HOST_STANDBY, sim_random(sim_tally->steps / 2)),
                         FREEZE_US);
    sim_at(FREEZE_AFTER_US, freeze, first, 0);
    return true;
}

void sim_standby_tick(void)
{
    if (sim_is_participant(SIM_SERVICE) && !world_calm() && sim_chance(50))
        (void)offer_old_store();
}

bool sim_standby_play_old_store(void)
{
    if (!sim_is_participant(SIM_SERVICE) || !offer_old_store())
        return false;
    world_run_for(FREEZE_AFTER_US + FREEZE_US);
    return true;
}

/* Sabotage. sim_sabotage_gate.c has STANDBY_UNCHECKED. */

__typeof__(resources_is_service) __real_resources_is_service, __wrap_resources_is_service;
__typeof__(resources_oldest_agent) __real_resources_oldest_agent, __wrap_resources_oldest_agent;

bool __wrap_resources_is_service(const struct agent_resource *ar)
{
    return __real_resources_is_service(ar) &&
           !(sim_options.sabotage == SABOTAGE_STANDBY_WAITS && ar->server.standing == STANDING_OTHER);
}

struct agent_resource *__wrap_resources_oldest_agent(const struct leader *ld, const struct served_resource *s)
{
    struct agent_resource *oldest = __real_resources_oldest_agent(ld, s);

    return sim_options.sabotage == SABOTAGE_STANDBY_EARLY && oldest != NULL && resources_is_service(oldest)
               ? NULL
               : oldest;
}
