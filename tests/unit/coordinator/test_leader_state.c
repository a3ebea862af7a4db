/* test_leader_state: the helpers that all parts of the leader share. */
#include "coordinator/leader/core/state.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/leader_kit.h"

/* Some records must be applied together, so they share a log entry even if it reaches its size limit. */
TEST(test_records_that_are_kept_together)
{
    struct leader_kit *k = kit_new(NULL);
    struct record r = {.type = RECORD_FORGET, .session = k->session, .sequence = 1};

    for (size_t bytes = 0; bytes < 4 * ENTRY_LIMIT; bytes += 3 * 16) {
        uint64_t first;

        (void)leader_log(k->d, &r);
        leader_keep_together(k->d);
        first = leader_log(k->d, &r);
        assert_int_equal(leader_log(k->d, &r), first);
    }
    kit_free(k);
}
