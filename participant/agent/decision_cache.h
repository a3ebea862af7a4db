/* decision_cache: remembers the decisions that coordinators have sent to this agent, and the branches that
 * applications have begun here. After a restore from a backup, the group's own record may be incomplete, so
 * txadmin asks the agents what they remember. New entries replace the oldest ones. */
#ifndef ASSENT_PARTICIPANT_AGENT_DECISION_CACHE_H
#define ASSENT_PARTICIPANT_AGENT_DECISION_CACHE_H

#include <stddef.h>

#include "libtx/shared/protocol/txid.h"
#include "libtx/shared/protocol/wire.h"

enum { DECISION_CACHE_LIMIT = 1 << 17 /* entries of 24 bytes each */ };

struct decision_entry;

/* The agent's memory of recent decisions and begun branches. A zeroed struct is empty. */
struct decision_cache {
    struct decision_entry *ring; /* a ring buffer of DECISION_CACHE_LIMIT entries; owned */
    size_t n;                    /* number of all entries that were ever noted */
};

/* Notes a decision. Without memory for the ring, nothing is noted. */
void decision_cache_note(struct decision_cache *v, const struct txid *id, enum verdict verdict);
/* The newest decision noted for this transaction; VERDICT_NONE: not known. */
enum verdict decision_cache_find(const struct decision_cache *v, const struct txid *id);
/* Notes that an application has begun this branch here. */
void decision_cache_note_begun(struct decision_cache *v, const struct txid *id, uint16_t branch);
/* Returns a bit mask of the transaction's branches that began here. Branch n is bit n - 1. */
uint64_t decision_cache_begun(const struct decision_cache *v, const struct txid *id);
void decision_cache_release(struct decision_cache *v);

#endif
