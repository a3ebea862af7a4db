/* sim_lineage: lets an old copy of a server answer, and fails the run if its stale branch is rolled back. */
#include "tests/sim/sim_lineage.h"

#include <string.h>

#include "coordinator/leader/core/routes.h"
#include "coordinator/leader/leader.h"
#include "coordinator/leader/recovery/lineage.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_primary.h"
#include "tests/sim/sim_rehearsal.h"
#include "tests/sim/sim_world.h"

static struct {
    const struct work_item *stale; /* NULL: the right server answers */
    const struct proc *agent;      /* the only agent that sees the copy; NULL: all do */
    uint64_t until_us;
} old_copies[SIM_SERVERS];

uint64_t __real_lineage_note_forgotten(struct leader *ld, const struct wire_report *r);
uint64_t __wrap_lineage_note_forgotten(struct leader *ld, const struct wire_report *r);

uint64_t __wrap_lineage_note_forgotten(struct leader *ld, const struct wire_report *r)
{
    uint64_t check;

    if (sim_options.sabotage == SABOTAGE_SERVER_UNCHECKED)
        return 0;
    check = __real_lineage_note_forgotten(ld, r);
    if (check == 0 && !sim_rehearsal_is_running())
        sim_primary_note_unchecked(r->resource);
    return check;
}

struct agent_resource *__real_routes_next(const struct leader *ld, const struct served_resource *s,
                                          const struct task *w);
struct agent_resource *__wrap_routes_next(const struct leader *ld, const struct served_resource *s,
                                          const struct task *w);

/* The sabotage sends a rollback to the agent that reported the branch, whichever agent has passed the check. */
struct agent_resource *__wrap_routes_next(const struct leader *ld, const struct served_resource *s,
                                          const struct task *w)
{
    struct task unchecked;

    if (sim_options.sabotage != SABOTAGE_AGENT_UNCHECKED || w->for_whom != FOR_CHECKED)
        return __real_routes_next(ld, s, w);
    unchecked = *w;
    unchecked.for_whom = FOR_NAMED;
    return __real_routes_next(ld, s, &unchecked);
}

static const struct work_item *stale_branch(const struct proc *agent)
{
    const struct proc *only = old_copies[fleet_server(agent)].agent;

    return only == NULL || only == agent ? old_copies[fleet_server(agent)].stale : NULL;
}

const char *sim_lineage_stale_gid(const struct proc *agent)
{
    return stale_branch(agent) != NULL ? stale_branch(agent)->gid : NULL;
}

void sim_lineage_check_rollback(const struct proc *agent, const char *gid)
{
    const struct work_item *w = stale_branch(agent);

    if (w != NULL && strcmp(w->gid, gid) == 0 && !check_is_meddled(&w->id))
        sim_fail("atomicity: %s is committed, and is rolled back on an old copy of its server", gid);
}

/* An agent gets to another server only by connecting anew. */
static void connect_to_copy(unsigned server)
{
    struct proc *agent = fleet_agent(server, (unsigned)sim_random(fleet_size(server)));

    old_copies[server].agent = fleet_size(server) > 1 && sim_chance(7000) ? agent : NULL;
    if (old_copies[server].agent == NULL) {
        server_crash(server, 50000);
        return;
    }
    sim_count(FAULT_old_copy_for_one);
    sim_log(agent->name, "alone sees the old copy");
    fleet_begin_outage(agent, 250000);
}

/* Picks a branch that no scan has seen, because an order to roll it back may be on its way otherwise. */
static void begin_old_copy(const struct ledger *l, unsigned server)
{
    if (hosts_has_gate(server) || !server_up(server) ||
        *ledger_get_position(l, server_name(server)).text == '\0')
        return;
    for (const struct work_item *w = server_works(server); w != NULL; w = w->next) {
        if (w->state != WORK_COMMITTED || w->reached[WORK_PREPARED] == 0 || w->was_listed ||
            w->backend == NULL || check_is_meddled(&w->id) || ledger_outcome(l, &w->id) != STATUS_FORGOTTEN)
            continue;
        sim_count(FAULT_old_copy);
        sim_log(server_name(server), "is replaced by an old copy, in which %s is prepared", w->gid);
        server_note_listed(w);
        old_copies[server].stale = w;
        old_copies[server].until_us = sim_now_us + 2000000 + sim_random(4000000);
        connect_to_copy(server);
        return;
    }
}

/* Commits the branches whose commit a failover has undone, as `resolve --all` does from the history. Returns
 * false while there is one, because `resource accept` then refuses. */
static bool redo_commits(struct proc *leader, unsigned server)
{
    bool is_done = true;

    for (const struct work_item *w = server_works(server); w != NULL; w = w->next) {
        if (!w->is_undone || w->state != WORK_PREPARED)
            continue;
        is_done = false;
        (void)leader_resolve(node_leader(leader), node_now_ms(leader), sim_now_us / 1000, &w->id,
                             VERDICT_COMMIT, node_ignore_result, NULL, NULL);
    }
    return is_done;
}

static void accept_servers(void *arg)
{
    struct leader *ld = node_leader(arg);

    for (unsigned s = 0; s < SIM_SERVERS && ld != NULL && leader_is_active(ld); s++) {
        if (lineage_problem(ld, server_name(s)) != NULL && sim_primary_is_repaired(s) && redo_commits(arg, s))
            (void)lineage_accept(ld, server_name(s));
    }
}

void sim_lineage_tick(struct proc *leader)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (old_copies[s].stale != NULL && (world_calm() || sim_now_us >= old_copies[s].until_us)) {
            sim_log(server_name(s), "replaces its old copy");
            old_copies[s].stale = NULL;
        } else if (old_copies[s].stale == NULL && leader != NULL && !world_calm() && sim_chance(20)) {
            begin_old_copy(node_ledger(leader), s);
        }
    }
    if (world_calm() && leader != NULL && sim_chance(500))
        loop_post(leader, 0, accept_servers, leader);
}
