/* reach: finds out whether programs and agents reach a follower, but not the leader.
 *
 * A sender is stranded if it keeps asking a follower although that names the leader. The follower lists such
 * senders, and the leader compares the list with the senders that it hears. */
#ifndef ASSENT_LEADER_CORE_REACH_H
#define ASSENT_LEADER_CORE_REACH_H

#include "coordinator/leader/core/interface.h"

enum {
    REACH_PROGRAM_LIMIT = 256, /* a follower lists no more programs than this */
    REACH_HEARD_MS = 6000,     /* a leader hears every running program within this time, even an idle one */
};

/* The senders that keep asking a follower. */
struct reach_stranded {
    uint32_t n_agents, n_programs;
    uint64_t sessions[REACH_PROGRAM_LIMIT]; /* one for each program; 0: its requests name no session */
    bool is_reached; /* some program has asked this follower lately, even once; a bid does not carry this */
};

/* The leader's view of such a list. A listed program that the leader hears only waits for a slow answer, and
 * so counts as heard. */
struct reach_tally {
    uint32_t stranded_programs, stranded_agents;
    uint32_t heard_programs, heard_agents;
    /* False if the leader has just begun or stalled, or cannot tell yet whether programs still reach it. */
    bool is_certain;
    bool has_active_session; /* an open session has sent a request since the senders were stranded */
    bool has_heard_program;  /* some program has sent a request since this node took the lead */
    uint64_t silence_ms;     /* time since the last such request, or else since this node took the lead */
};

extern const struct leader_part reach_part;

/* Notes a request that this node serves as the leader, or redirects as a follower. */
void reach_note_request(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                        const struct wire_message *m);
/* Forgets all senders, because the lead has changed. */
void reach_restart(struct leader *ld);

/* On a follower: lists the stranded senders. Returns true if there have been some for two seconds. */
bool reach_list_stranded(const struct leader *ld, uint64_t now, struct reach_stranded *out);
/* On the leader: compares a follower's list with the senders that this node hears. It visits every session. */
struct reach_tally reach_compare(const struct leader *ld, const struct reach_stranded *list);

#endif
