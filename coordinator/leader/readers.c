/* readers: see readers.h. */
#include "coordinator/leader/readers.h"

#include <inttypes.h>

void leader_set_node_version(struct leader *ld, uint64_t id, unsigned version)
{
    for (size_t i = 0; i < ld->n_members; i++) {
        if (ld->members[i].id == id)
            ld->members[i].reads = version;
    }
}

int readers_check(const struct leader *ld, unsigned version, struct tx_error *e)
{
    if ((version <= RECORD_LOCKS && ledger_uses_locks(ld->ledger)) ||
        (version <= RECORD_POSITIONS && ledger_has_positions(ld->ledger)))
        return TX_OK; /* the log has such records already, so don't wait for a node that is down */
    for (size_t i = 0; i < ld->n_members; i++) {
        const struct group_member *m = &ld->members[i];

        if (m->id == ld->options.node_id || m->reads >= version)
            continue;
        if (m->reads != 0)
            return err_set(e, TX_EREFUSED, "node %" PRIu64 " runs an older version: upgrade it first", m->id);
        return err_set(
            e, TX_EREFUSED,
            "node %" PRIu64
            " has not reported its version yet: start it, or remove it (txadmin node remove), and try again",
            m->id);
    }
    return TX_OK;
}
