/* sim_election: refuses a follower's connection to the leader, and then kills the leader. */
#include "tests/sim/sim_election.h"

#include "coordinator/raft/early_election.h"
#include "coordinator/raft/replog_internal.h"
#include "tests/sim/sim_world.h"

enum { SETTLE_US = 1000000, SHORTEST_ELECTION_MS = 300 /* a shorter timeout can expire without any fault */ };

__typeof__(early_election_note_node) __real_early_election_note_node, __wrap_early_election_note_node;
__typeof__(early_election_adapt_event) __real_early_election_adapt_event, __wrap_early_election_adapt_event;

void __wrap_early_election_note_node(struct replog *r, uint64_t id, bool is_down)
{
    if (sim_options.sabotage != SABOTAGE_DEATH_UNSEEN)
        __real_early_election_note_node(r, id, is_down);
}

void __wrap_early_election_adapt_event(struct replog *r, struct raft_event *event)
{
    __real_early_election_adapt_event(r, event);
    if (sim_options.sabotage == SABOTAGE_MINORITY_DEPOSES && event->type == RAFT_RECEIVE &&
        event->receive.message->type == RAFT_REQUEST_VOTE)
        event->receive.message->request_vote.disrupt_leader = true;
}

static void refuse_follower(const struct proc *leader, const struct proc *follower)
{
    unsigned from = follower->number, to = leader->number;

    net_refuse(follower, leader);
    net_cut(from, to, true);
    world_run_for(world_election_ms() * 1000ull);
    net_cut(from, to, false);
    world_run_for(SETTLE_US);
    if (!node_leads(leader))
        sim_fail("election: %s has deposed a healthy leader", follower->name);
}

static void kill_leader(struct proc *leader, unsigned nodes)
{
    bool has_successor = false;

    proc_kill(leader);
    /* Stop before any timeout can expire. It counts from the last heartbeat. */
    world_run_for(world_election_ms() * 1000ull * 3 / 4);
    for (unsigned i = 0; i < nodes; i++)
        has_successor = has_successor || node_leads(&sim_procs[i]);
    if (!has_successor)
        sim_fail("election: the followers of the dead %s wait for their timeout", leader->name);
    sim_count(FAULT_early_election);
    proc_start(leader);
    world_run_for(SETTLE_US);
}

void sim_election_play(struct proc *leader, unsigned nodes)
{
    if (nodes < 3 || world_election_ms() < SHORTEST_ELECTION_MS || sim_options.seed % 4 != 2)
        return;
    world_run_for(SETTLE_US);
    refuse_follower(leader, &sim_procs[(leader->number + 1 + sim_random(nodes - 1)) % nodes]);
    kill_leader(leader, nodes);
}
