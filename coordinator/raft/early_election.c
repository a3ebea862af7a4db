/* early_election: schedules a follower's pre-votes when its leader is down, and shortens libraft's timeout. */
#include "coordinator/raft/early_election.h"

#include <inttypes.h>

#include "coordinator/raft/replog_internal.h"
#include "libtx/shared/util/log.h"

enum {
    /* These divide the election timeout, which operators raise for a slow network or disk. */
    NOTICE_DIVISOR = 60, /* gives the wait before the first turn, in which the others notice the death too */
    TURN_DIVISOR = 12,   /* gives the time between the turns of two voters */
    ANSWER_DIVISOR = 2,  /* gives the time after which an unanswered pre-vote counts as lost */
    /* Each voter gets several turns. The only one with the whole log may still be writing it at its first turn,
     * or may ask before the others have noticed. */
    TURNS = 3,
};

static void begin_election(struct replog *r)
{
    struct replog_member members[REPLOG_MESSAGE_NODES];
    size_t n = replog_list_members(r, members, REPLOG_MESSAGE_NODES);
    uint64_t gap_ms = r->election_ms / TURN_DIVISOR;

    r->early = (struct early_election){.leader = r->leader_id,
                                       .term = raft_current_term(&r->raft),
                                       .turn_ms = uv_now(r->loop) + r->election_ms / NOTICE_DIVISOR};
    for (size_t i = 0; i < n; i++) {
        if (!members[i].voter || members[i].id == r->leader_id)
            continue;
        r->early.round_ms += gap_ms;
        if (members[i].id < r->raft.id)
            r->early.turn_ms += gap_ms;
        else if (members[i].id == r->raft.id)
            r->early.turns = TURNS;
    }
    log_line(LOG_INFO, "leader_down", "node=%" PRIu64 " term=%" PRIu64, r->early.leader, r->early.term);
}

void early_election_note_node(struct replog *r, uint64_t id, bool is_down)
{
    if (is_down && id == r->leader_id)
        begin_election(r);
    else if (!is_down && id == r->early.leader)
        r->early.leader = 0;
}

/* A message from the leader does not count as a sign of life, because it may have been sent before its death.
 */
static bool is_leader_down(const struct replog *r)
{
    return r->early.leader != 0 && r->early.term == raft_current_term(&r->raft) &&
           (r->leader_id == r->early.leader || r->leader_id == 0);
}

static bool is_turn_due(const struct replog *r, uint64_t at_ms)
{
    return is_leader_down(r) && r->early.turns > 0 && r->early.turn_ms <= at_ms;
}

uint64_t early_election_next_timeout(const struct replog *r)
{
    uint64_t due_ms = raft_timeout(&r->raft);

    return is_turn_due(r, due_ms) ? r->early.turn_ms : due_ms;
}

/* Returns whether a later voter's pre-vote has crossed this node's own, and names the same last index. */
static bool is_tie(struct replog *r, const struct raft_request_vote *v)
{
    return v->pre_vote && raft_state(&r->raft) == RAFT_CANDIDATE &&
           uv_now(r->loop) < r->early.asking_until_ms && v->candidate_id > r->raft.id &&
           v->last_log_index == r->raft.last_stored;
}

/* Makes the later voter lose a tie, by showing libraft a shorter log. A log with a newer term still wins. After
 * a refusal this node may not win itself, so it stops breaking ties until its next turn. */
static void adapt_message(struct replog *r, struct raft_message *m)
{
    if (m->type == RAFT_REQUEST_VOTE) {
        m->request_vote.disrupt_leader = true;
        if (is_tie(r, &m->request_vote))
            m->request_vote.last_log_index = 0;
    } else if (m->type == RAFT_REQUEST_VOTE_RESULT && !m->request_vote_result.vote_granted) {
        r->early.asking_until_ms = 0;
    }
}

/* libraft (0.22.1) has no call for an early pre-vote: its TimeoutNow skips the pre-vote, and so would depose a
 * healthy leader. So this function writes two of its fields:
 * - `disrupt_leader` lets a follower that still has a leader consider a candidate. It checks the candidate's
 * term and log as usual.
 * - `election_timer_start` moves so that the timer expires now. libraft restarts the timer in the same step. */
void early_election_adapt_event(struct replog *r, struct raft_event *event)
{
    if (event->type == RAFT_RECEIVE && is_leader_down(r)) {
        adapt_message(r, event->receive.message);
    } else if (event->type == RAFT_TIMEOUT && is_turn_due(r, event->time)) {
        r->raft.election_timer_start += event->time - raft_timeout(&r->raft);
        r->early.turn_ms = event->time + r->early.round_ms;
        r->early.asking_until_ms = event->time + r->election_ms / ANSWER_DIVISOR;
        r->early.turns--;
    }
}
