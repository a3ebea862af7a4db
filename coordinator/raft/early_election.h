/* early_election: replaces a leader whose process has died, without waiting for the election timeout. Internal
 * to replog.
 *
 * A follower whose leader is down (transport.h) answers candidates as if its timeout had passed. It also starts
 * a pre-vote itself. The voters take turns at that in the order of their ids, so that they do not split the
 * vote. On a slow network two pre-votes may cross. If the logs are equal, the earlier voter then refuses the
 * later one.
 *
 * This changes only the timing, on which Raft's safety does not depend. A follower that still reaches the
 * leader refuses the pre-vote, so a minority deposes nobody. If all turns fail, the ordinary timeout applies.
 */
#ifndef ASSENT_RAFT_EARLY_ELECTION_H
#define ASSENT_RAFT_EARLY_ELECTION_H

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

struct replog;

struct early_election {
    uint64_t leader;   /* the leader that is down; 0: none */
    uint64_t term;     /* the leader's term; the early election ends with it */
    uint64_t turn_ms;  /* when this node starts its next pre-vote */
    uint64_t round_ms; /* the time in which each voter has one turn */
    unsigned turns;    /* how many pre-votes this node may still start */
    /* Until when this node expects answers to its last pre-vote; 0: it has started none, or was refused. */
    uint64_t asking_until_ms;
};

/* Begins an early election if the leader is down, and ends it if that node is back. Ignores other nodes. */
void early_election_note_node(struct replog *r, uint64_t id, bool is_down);

/* Returns when libraft needs its next RAFT_TIMEOUT: at raft_timeout(), or at this node's turn. */
uint64_t early_election_next_timeout(const struct replog *r);

/* Lets libraft handle the event as if the election timeout had passed, if the leader is down. Call it before
 * each raft_step(). */
void early_election_adapt_event(struct replog *r, struct raft_event *event);

#endif
