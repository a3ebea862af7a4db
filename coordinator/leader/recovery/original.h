/* original: keeps a restored group from undoing the work of the group that it was copied from.
 *
 * A restore may be a rehearsal, whose agents reach the databases of an original that still runs. So until an
 * operator confirms that the original is gone, the leader aborts no transaction whose decision may be missing
 * (restore_xid.h).
 *
 * After a restore to a point no decision is missing, but only if the databases went back too. So the leader
 * presumes an abort for an earlier session only in a database that shows no sign of the original. Only
 * PostgreSQL's timeline shows that a server has not gone back, so those servers also speak for the other kinds.
 */
#ifndef ASSENT_LEADER_RECOVERY_ORIGINAL_H
#define ASSENT_LEADER_RECOVERY_ORIGINAL_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part original_part;

/* What this leader has seen of one resource. */
struct original_watch {
    struct leader *leader;
    uint64_t asked_ms;
    uint64_t scanned_ms;  /* when the first scan ended; 0: not yet */
    bool is_at_work;      /* an earlier session has prepared a branch since then */
    bool needs_timelines; /* a branch's abort depends on whether the databases went back */
    uint64_t timeline_asked_ms;
    uint32_t timeline; /* of its PostgreSQL server; 0: unknown */
    bool is_rehearsed; /* every resource with a known timeline is still on its first, and there is one */
};

enum original_verdict {
    ORIGINAL_ABSENT,   /* the abort may be presumed */
    ORIGINAL_WATCHING, /* it is too early to say */
    ORIGINAL_PRESENT,  /* only the operator's confirmation helps */
};

/* Notes a branch that a scan has discovered just now. Pure. */
void original_note_branch(struct original_watch *w, const struct ledger *l, const struct txid *id);
/* Judges a discovered branch, once the resource has been watched for `wait_ms`. Pure. */
enum original_verdict original_judge(const struct original_watch *w, const struct ledger *l,
                                     const struct wire_report *r, uint64_t now, uint64_t wait_ms);

struct original_watch *original_get_watch(struct leader *ld, const char *resource);

#endif
