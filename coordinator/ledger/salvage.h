/* salvage: makes a backup from the log of a node that has lost its majority. Pure.
 *
 * Such a node does not know how much of its log is committed: after a restart it has applied only its snapshot.
 * A later leader may have replaced the last entries, and decided their transactions the other way. So the
 * backup has the entries that the log itself proves to be committed. From the others, the unconfirmed ones, it
 * takes only the changes of keys and resources. A restore leaves their transactions to an operator, like all
 * that are newer than a backup.
 */
#ifndef ASSENT_LEDGER_SALVAGE_H
#define ASSENT_LEDGER_SALVAGE_H

#include "coordinator/ledger/ledger.h"

typedef void (*salvage_entry_cb)(void *arg, uint64_t index, const void *data, size_t len);

struct salvage_source {
    const struct ledger *applied;
    uint64_t applied_index;
    /* Calls `f` for each entry after `applied_index`, in order. */
    void (*each_entry)(const void *log, salvage_entry_cb f, void *arg);
    const void *log;
};

struct salvage {
    uint64_t confirmed_index; /* all entries up to here are committed */
    struct ledger *safe;      /* the ledger for the backup */
    struct ledger *whole;     /* the ledger if all entries were committed */
};

/* TX_ECORRUPT, TX_EPROTO: an entry cannot be read. TX_ENOMEM. Call salvage_release() in any case. */
int salvage_run(struct salvage *s, const struct salvage_source *from, struct tx_error *e);
/* Returns whether this record of `whole` is an unfinished decision that `safe` lacks. */
bool salvage_leaves_out(const struct salvage *s, const struct decision *d);
void salvage_release(struct salvage *s);

#endif
