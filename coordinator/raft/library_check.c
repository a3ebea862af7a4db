/* library_check: tests libraft's behaviour, because its main branch also calls itself 0.22.1. That branch
 * copies what the release takes over, so Assent would leak memory with each entry. The first of those changes
 * was to the configuration in RAFT_START. */
#include "coordinator/raft/library_check.h"

#include <raft.h>

#include "libtx/shared/util/err.h"

static int start_from_snapshot(struct raft *raft, bool *has_copied)
{
    struct raft_snapshot_metadata m = {.index = 1, .term = 1, .configuration_index = 1};
    struct raft_event event = {.type = RAFT_START, .start = {.term = 1, .metadata = &m, .start_index = 2}};
    struct raft_update update;
    int rv = raft_configuration_add(&m.configuration, 2, "peer", RAFT_VOTER);

    if (rv == 0)
        rv = raft_step(raft, &event, &update);
    *has_copied = raft->configuration.servers != m.configuration.servers;
    if (*has_copied)
        raft_configuration_close(&m.configuration);
    return rv;
}

int library_check_raft(struct tx_error *e)
{
    struct raft raft = {0};
    bool has_copied = false;
    int rv = raft_init(&raft, NULL, NULL, 1, "self");

    if (rv == 0) {
        rv = start_from_snapshot(&raft, &has_copied);
        raft_close(&raft, NULL);
    }
    if (rv == RAFT_NOMEM)
        return err_set(e, TX_ENOMEM, "out of memory");
    if (rv != 0 || has_copied)
        return err_set(e, TX_EREFUSED,
                       "the installed libraft differs from release 0.22.1, and would leak memory. Install that "
                       "release, or run \"make raft\" in Assent's source and build again");
    return 0;
}
