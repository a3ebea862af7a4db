/* handover: moves the lead to a follower that programs and agents reach, if they cannot reach the leader.
 *
 * A follower with stranded senders (reach.h) sends the leader a bid. Nobody knows in advance whether the
 * leader's own senders reach that follower. So a node that has yielded recalls the lead if they are stranded in
 * turn, and then keeps it. These rules only choose the leader, so safety does not depend on them.
 *
 * Pure: no I/O and no clock. A struct handover starts as zeros. */
#ifndef ASSENT_GROUP_HANDOVER_H
#define ASSENT_GROUP_HANDOVER_H

#include "coordinator/leader/core/reach.h"
#include "libtx/shared/util/buf.h"

/* These values travel between nodes. */
enum handover_bid_kind {
    BID_NONE = 0,
    BID_ASK = 1,    /* senders have been stranded for a while */
    BID_RECALL = 2, /* the bidder has yielded, and that has stranded the listed senders */
    /* The bidder has just yielded while it served a program. That program may now reach no node at all, as
     * behind a load balancer. */
    BID_WATCH = 3,
};

struct handover_bid {
    enum handover_bid_kind kind;
    struct reach_stranded stranded;
};

/* A leader that has recalled the lead is pinned: it yields only to programs, and only if it hears none. */
enum handover_pin {
    PIN_NONE,
    PIN_OTHERS,   /* it has recalled the lead for agents, or with BID_WATCH */
    PIN_PROGRAMS, /* it has recalled the lead for programs, and yields only after ten minutes without any */
};

struct handover {
    bool is_leading;
    /* What this node served when it last yielded. Valid until it leads again. */
    struct {
        uint64_t at_ms; /* 0: it has not yielded */
        bool had_session, had_agents;
        bool had_stopped; /* programs were stranded, and it heard none */
    } yield;
    enum handover_pin pin;
    uint64_t pin_until_ms;
    uint64_t relieved_until_ms; /* see handover_note_relief() */
    uint64_t retry_ms;          /* the leader begins no transfer before this time */
    uint64_t backoff_ms;        /* the pause after the last transfer that it began; 0: it began none */
    uint64_t last_target;       /* the node of that transfer */
};

/* Call this before the other functions, whenever the role may have changed. */
void handover_set_role(struct handover *h, uint64_t now, bool is_leading);
/* An operator has asked this leader to transfer the lead. It then makes no bid for a while. */
void handover_note_relief(struct handover *h, uint64_t now);
/* On a follower: sets the kind of a bid whose list is filled in, and may shorten that list. `is_lasting` is the
 * result of reach_list_stranded(). */
void handover_make_bid(struct handover *h, uint64_t now, bool is_lasting, struct handover_bid *bid);
/* On the leader: returns true if the caller must transfer the lead to the bidder now. If this node still leads
 * afterwards, the transfer has failed, and the next one waits. */
bool handover_take_bid(struct handover *h, uint64_t now, uint64_t bidder, enum handover_bid_kind kind,
                       const struct reach_tally *t);
/* On a leader whose certificate callers refuse: returns the one of the `n` nodes in `fit` to which the caller
 * must transfer the lead now, or 0. After a failed transfer it waits, and then chooses the next of them. */
uint64_t handover_choose_successor(struct handover *h, uint64_t now, const uint64_t *fit, size_t n);

void handover_encode_bid(const struct handover_bid *bid, struct buf *out);
/* Returns false if the bid is malformed, or of an unknown kind. */
bool handover_decode_bid(struct handover_bid *bid, struct cur *c);

#endif
