/* test_unchecked_dump: txadmin snapshot goes on working with daemons that cannot check for rewritten tables,
 * and says so. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/versions.h"

#define DUMP WORLD_ARGS("snapshot", "--max-pause=5s", "--", "true")

TEST(test_old_daemons_cause_a_warning)
{
    bool has_snapshots = !versions_release_is("0.1.0");
    const char *text = has_snapshots ? "bank_b: its agent or the leader is too old to check" : "too old";

    versions_open(&kit, "unchecked_dump", &(struct kit_options){.nodes = 1});
    versions_use(&kit, CURRENT);
    kit_await_admin(&kit, DUMP, !has_snapshots, text);
    versions_change(&kit, kit.node[1], CURRENT);
    kit_await_admin(&kit, DUMP, !has_snapshots, text);
}
