/* Checks the leader after each call of leader.h that changes it. An operator's command only gathers records and
 * tasks, and is checked by the leader_flush() that ends its turn. */
#include "coordinator/leader/leader.h"
#include "tests/invariants/invariants.h"

static _Thread_local size_t n_skipped, n_items;

static void check(const struct leader *ld)
{
    if (!leader_is_active(ld))
        (void)invariants_check_leader(ld);
    else if (invariants_are_due(&n_skipped, n_items))
        n_items = invariants_check_leader(ld);
}

CHECK_AFTER_VOID(leader_request,
                 (struct leader * ld, uint64_t now, uint64_t wall, const struct sender *sender,
                  const struct reply_to *from, const struct wire_message *m),
                 (ld, now, wall, sender, from, m), check(ld))
CHECK_AFTER_VOID(leader_tick, (struct leader * ld, uint64_t now, uint64_t wall), (ld, now, wall), check(ld))
CHECK_AFTER_VOID(leader_flush, (struct leader * ld, uint64_t now), (ld, now), check(ld))
CHECK_AFTER_VOID(leader_proposed, (struct leader * ld, uint64_t now, uint64_t proposal_id, bool committed),
                 (ld, now, proposal_id, committed), check(ld))
CHECK_AFTER_VOID(leader_set_role,
                 (struct leader * ld, uint64_t now, uint64_t wall, bool leading, uint64_t leader_id),
                 (ld, now, wall, leading, leader_id), check(ld))

/* A node stops if one of these fails, so its state no longer matters. */
CHECK_AFTER(int, leader_apply,
            (struct leader * ld, uint64_t now, uint64_t index, const void *data, size_t len,
             struct tx_error *e),
            (ld, now, index, data, len, e), if (result == TX_OK) check(ld))
CHECK_AFTER(int, leader_restore, (struct leader * ld, const void *data, size_t len, struct tx_error *e),
            (ld, data, len, e), if (result == TX_OK) check(ld))

/* Forget the size, so that a large leader does not delay the checks of the next test. */
CHECK_AFTER_VOID(leader_free, (struct leader * ld), (ld), n_items = 0)
