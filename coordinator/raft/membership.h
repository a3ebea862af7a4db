/* membership: changes the group's members or its leader. Only the leader does this, one change at a time.
 * Internal to replog.
 *
 *   add:      none ─▶ JOINING (until the node is committed as a member without a vote) ─▶ CATCHING_UP
 *             ─▶ PROMOTING (until it is committed as a voter) ─▶ none.
 *             If it does not catch up: ─▶ WITHDRAWING (until it is committed as removed) ─▶ none.
 *             If it has lost data that it had acknowledged: ─▶ CLEARING (until it is committed as removed)
 *             ─▶ JOINING. An addition also begins with CLEARING if an earlier one has left the node as a
 *             member without a vote.
 *   replace:  like add, but CATCHING_UP ─▶ PROBING ─▶ REMOVING (of the old node) ─▶ PROMOTING. If the
 *             remaining nodes do not answer: PROBING ─▶ WITHDRAWING.
 *   remove:   none ─▶ PROBING (until a majority of the remaining nodes has stored a new entry)
 *             ─▶ REMOVING ─▶ none. A member without a vote is removed without PROBING.
 *   move:     none ─▶ MOVING (until a member's new address is committed) ─▶ none.
 *             Happens by itself when a member was restarted with another address. Afterwards every node has
 *             the address in its log, and finds that member after a restart of its own.
 *   transfer: none ─▶ SYNCING (until the other node has the whole log; new entries are refused)
 *             ─▶ TRANSFERRING ─▶ none.
 *
 * Only one voter is added or removed at a time, so that any two majorities have a node in common (Raft
 * dissertation, 4.1).
 */
#ifndef ASSENT_RAFT_MEMBERSHIP_H
#define ASSENT_RAFT_MEMBERSHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "coordinator/raft/replog.h"

/* Advances the current change as far as possible. Call it after each step of libraft. */
void membership_advance(struct replog *r);
/* Notes that a message from node `from` has arrived, with the address that it advertises. */
void membership_heard(struct replog *r, uint64_t from, const char *address);
/* Notes that node `from` has the data of another log. If that node is being added, the addition fails. */
void membership_foreign(struct replog *r, uint64_t from);
/* Notes that node `from` has lost acknowledged entries. If it is being added, the addition starts over. */
void membership_emptied(struct replog *r, uint64_t from);
/* Continues the change that waited for the configuration at `index` to be committed. */
void membership_committed(struct replog *r, uint64_t index);
/* Returns whether new entries are refused, because the leadership is being transferred. */
bool membership_refuses_entries(const struct replog *r);
/* Ends the change when the log closes. Its result is TX_EUNKNOWN. */
void membership_abandon(struct replog *r);

#endif
