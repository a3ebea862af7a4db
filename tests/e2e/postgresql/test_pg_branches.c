/* test_pg_branches: what consumers of PostgreSQL's logical decoding see of a branch. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

/* Consumers of logical decoding */

static void transfer(enum kit_mode mode)
{
    static struct kit_account account;
    struct world_process *client = kit_start_transfers(&kit, mode, 2, NULL);

    account.n = 0;
    kit_hear(client, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(client, KIT_SETTLE_MS), 0);
    assert_int_equal(account.n, 2);
    kit_assert_results(&kit, &account);
}

/* Returns test_decoding's output for all changes since the previous call. */
static char *consume(void)
{
    return world_sql_text(kit.bank[1],
                          "SELECT string_agg(data, E'\\n') FROM pg_logical_slot_get_changes('consumer', NULL, "
                          "NULL)");
}

KIT(.settings = WORLD_ARGS("wal_level=logical"));

TEST(test_consumers_receive_rows_alone)
{
    static const enum kit_mode modes[] = {KIT_DIRECT, KIT_REMOTE, KIT_PARALLEL};
    char *nothing;

    world_sql(kit.bank[1], "DROP TABLE assent.witness"); /* the one table whose rows Assent writes */
    world_sql(kit.bank[1], "SELECT pg_create_logical_replication_slot('consumer', 'test_decoding')");
    for (size_t i = 0; i < sizeof modes / sizeof *modes; i++) {
        char *changes;

        transfer(modes[i]);
        changes = consume();
        if (strstr(changes, "table public.receipts: INSERT") == NULL || strstr(changes, "message") != NULL)
            fail_msg("mode %d: %s", modes[i], changes);
        free(changes);
    }
    /* The agent uses such an empty transaction to check that a synchronous standby has caught up. */
    world_sql(kit.bank[1], "BEGIN; PREPARE TRANSACTION 'empty'");
    world_sql(kit.bank[1], "ROLLBACK PREPARED 'empty'");
    nothing = consume();
    assert_string_equal(nothing, "");
    free(nothing);
    world_sql(kit.bank[1], "SELECT pg_drop_replication_slot('consumer')");
}
