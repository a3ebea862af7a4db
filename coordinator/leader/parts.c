/* parts: puts the leader's parts in order, and connects the transactions' hooks to the features. */
#include "coordinator/leader/parts.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/agents/agents.h"
#include "coordinator/leader/agents/denials.h"
#include "coordinator/leader/agents/name_clash.h"
#include "coordinator/leader/agents/open_branches.h"
#include "coordinator/leader/calls/joins.h"
#include "coordinator/leader/clients/delegations.h"
#include "coordinator/leader/clients/locks.h"
#include "coordinator/leader/clients/lookups.h"
#include "coordinator/leader/clients/sessions.h"
#include "coordinator/leader/core/nodes.h"
#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/reach.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/core/trust.h"
#include "coordinator/leader/deadlock/deadlock.h"
#include "coordinator/leader/operator/drains.h"
#include "coordinator/leader/pause/client_pause.h"
#include "coordinator/leader/pause/commit_pause.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/primary.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/restart.h"
#include "coordinator/leader/recovery/restore_xid.h"
#include "coordinator/leader/recovery/stale_reports.h"
#include "coordinator/leader/recovery/witness.h"
#include "coordinator/leader/txn/quota.h"
#include "coordinator/leader/txn/upkeep.h"

/* Keep the order where a comment gives a reason for it. */
const struct leader_part *const leader_parts[] = {
    &sessions_part,
    &upkeep_part, /* begins after `sessions`, which a resumed transaction looks up */
    &nodes_part,
    &trust_part,
    &commit_pause_part, /* is cleared after `upkeep`, so that it proposes no delayed verdict */
    &client_pause_part, /* is cleared after `commit_pause`, whose attempts point into it */
    &locks_part,
    &joins_part,
    &witness_part,
    &restart_part,
    &recovery_part,
    &stale_reports_part,
    &restore_xid_part,
    &primary_part,
    &lineage_part,
    &drains_part,
    &pending_part,     /* follows `trust`, because a callback may begin the next change of keys */
    &delegations_part, /* is cleared after `pending`, whose questions point into it */
    &deadlock_part,    /* likewise */
    &lookups_part,
    &agents_part,
    &open_branches_part, /* is cleared after `agents`, which forgets each agent's branches */
    &name_clash_part,
    &denials_part,
    &reach_part,
    &quota_part,
    &resources_part, /* is cleared last, because the others point into its memory */
    NULL,
};

static bool delay_verdict(struct leader *ld, struct leader_txn *t)
{
    return commit_pause_delay(ld, t) || recovery_delay_abort(ld, t);
}

static const struct leader_hooks hooks = {
    .delay_verdict = delay_verdict,
    .forget_verdict = commit_pause_forget,
    .hurries_clients = commit_pause_hurries,
    .hand_out_kept = joins_hand_out,
    .list_calls = joins_list_calls,
    .find_service = joins_find_service,
    .note_commit = lineage_note_commit,
    .note_abort = lineage_note_abort,
    .delaying_end = lineage_delaying_end,
    .explain_doubt = recovery_explain_doubt,
    .note_finished = recovery_note_finished,
    .find_awaited = recovery_awaited,
    .find_label = recovery_label,
};

void parts_new(struct leader *ld)
{
    ld->hooks = &hooks;
    for (const struct leader_part *const *part = leader_parts; *part != NULL; part++) {
        void *state;

        if ((*part)->state_size == 0)
            continue;
        state = leader_alloc(1, (*part)->state_size);
        memcpy((char *)ld + (*part)->state_offset, &state, sizeof state);
    }
}

void parts_free(struct leader *ld)
{
    for (const struct leader_part *const *part = leader_parts; *part != NULL; part++) {
        void *state;

        if ((*part)->state_size == 0)
            continue;
        memcpy(&state, (char *)ld + (*part)->state_offset, sizeof state);
        free(state);
    }
}
