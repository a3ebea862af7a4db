/* replog_change: changes the group's members or its leader. Only the leader does this, one change at a time.
 * Internal to replog.
 *
 *   add:      none ─▶ JOINING (until the node is committed as a member without a vote) ─▶ CATCHING_UP
 *             ─▶ PROMOTING (until it is committed as a voter) ─▶ none.
 *             If it does not catch up: ─▶ WITHDRAWING (until it is committed as removed) ─▶ none.
 *             If it has lost data that it had acknowledged: ─▶ CLEARING (until it is committed as removed)
 *             ─▶ JOINING. An addition also begins with CLEARING if an earlier one has left the node as a
 *             member without a vote.
 *   replace:  like add, but CATCHING_UP ─▶ ASKING ─▶ REMOVING (of the old node) ─▶ PROMOTING. If the
 *             remaining nodes do not answer: ASKING ─▶ WITHDRAWING.
 *   remove:   none ─▶ ASKING (until a majority of the remaining nodes has stored a new entry)
 *             ─▶ REMOVING ─▶ none. A member without a vote is removed without ASKING.
 *   move:     none ─▶ MOVING (until a member's new address is committed) ─▶ none.
 *             Happens by itself when a member was restarted with another address. Afterwards every node has
 *             the address in its log, and finds that member after a restart of its own.
 *   transfer: none ─▶ LEVELLING (until the other node has the whole log; new entries are refused)
 *             ─▶ TRANSFERRING ─▶ none.
 *
 * Only one voter is added or removed at a time, so that any two majorities have a node in common (Raft
 * dissertation, 4.1).
 */
#ifndef ASSENT_REPLOG_CHANGE_H
#define ASSENT_REPLOG_CHANGE_H

#include <stdbool.h>
#include <stdint.h>

#include "coordinator/raft/line/replog_message.h"
#include "coordinator/raft/replog.h"

enum replog_change_stage {
    REPLOG_CHANGE_NONE,
    REPLOG_CHANGE_JOINING,
    REPLOG_CHANGE_CATCHING_UP,
    REPLOG_CHANGE_PROMOTING,
    REPLOG_CHANGE_WITHDRAWING,
    REPLOG_CHANGE_CLEARING,
    REPLOG_CHANGE_ASKING,
    REPLOG_CHANGE_REMOVING,
    REPLOG_CHANGE_MOVING,
    REPLOG_CHANGE_LEVELLING,
    REPLOG_CHANGE_TRANSFERRING,
};

struct replog_change {
    enum replog_change_stage stage;
    uint64_t id; /* the node that the change is about */
    char address[REPLOG_MESSAGE_ADDRESS + 1];
    uint64_t leaving; /* the node that is removed: the same one, or the one that is replaced; 0: none */
    char leaving_address[REPLOG_MESSAGE_ADDRESS + 1];
    uint64_t index;    /* the entry that must be committed; ASKING: that the remaining nodes must store */
    uint64_t term;     /* the term in which the change takes place */
    uint64_t heard_ms; /* when the stage began, or when the node that catches up was last heard */
    bool stranger;     /* the node has the data of another log */
    bool emptied;      /* the node has lost data that it had acknowledged */
    int rc;            /* WITHDRAWING: the result of the change, and the reason */
    const char *why;
    replog_change_cb done;
    void *arg;
};

/* Ends the change or continues it, as far as possible. Called after each step of libraft. */
void replog_change_settle(struct replog *r);
/* A message from this node has arrived, and names this address as the node's own. */
void replog_change_heard(struct replog *r, uint64_t from, const char *address);
/* This node has the data of another log. */
void replog_change_stranger(struct replog *r, uint64_t from);
/* This node's log ends before an entry that it has acknowledged. */
void replog_change_emptied(struct replog *r, uint64_t from);
/* The configuration with this index is committed. */
void replog_change_committed(struct replog *r, uint64_t index);
/* Whether new entries are refused, because the leadership is being transferred. */
bool replog_change_refuses(const struct replog *r);
/* Ends the change when the log closes. Its result is TX_EUNKNOWN. */
void replog_change_abandon(struct replog *r);

#endif
