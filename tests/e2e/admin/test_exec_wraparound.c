/* test_exec_wraparound: txadmin exec finds its own catalog rows although xids wrap around in its branch. */
#include "tests/lib/kits/exec_kit.h"

KIT();

TEST(test_a_wrong_owner_is_noticed_across_the_wraparound)
{
    world_sql(kit.bank[0], "GRANT CREATE ON SCHEMA public TO PUBLIC");
    world_server_approach_wraparound(kit.bank[0], 100);
    world_process_kill(kit.agent[0]);
    world_process_start_ready(kit.agent[0], NULL);
    world_process_await(kit.agent[0], "standing=primary", KIT_SETTLE_MS);
    kit_await_agents(&kit);
    /* Each turn of the loop takes an xid, and leaves nothing behind. */
    assert_shell("x --on bank_a -c 'SELECT pg_current_xact_id()::text::int8 >> 32 AS epoch'"
                 " -c \"DO 'BEGIN FOR i IN 1..100 LOOP BEGIN CREATE TABLE spent (); RAISE division_by_zero;"
                 " EXCEPTION WHEN division_by_zero THEN NULL; END; END LOOP; END'\""
                 " -c 'SAVEPOINT s' -c 'CREATE TABLE t ()'",
                 WORLD_ARGS("epoch\n5\n", "table public.t would belong", "exit 1"));
    assert_int_equal(world_sql_number(kit.bank[0], "SELECT pg_current_xact_id()::text::int8 >> 32"), 6);
}
