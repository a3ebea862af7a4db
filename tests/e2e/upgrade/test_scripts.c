/* test_scripts: txadmin exec runs scripts with a released agent beside a current one, and the released txadmin
 * runs them with both. */
#include "tests/e2e/admin/script_cases.h"
#include "tests/lib/world/versions.h"

FIXTURE(open_group)
{
    versions_open(&kit, "scripts", &(struct kit_options){.nodes = 1});
    versions_change(&kit, kit.agent[1], CURRENT);
    versions_use(&kit, CURRENT);
    kit_await_agents(&kit);
}

SUITE(.open = open_group);

TEST(test_the_released_txadmin)
{
    assert_shell("\"$ASSENT_RELEASED/txadmin\" exec --on bank_a,bank_b --role app -f - -c 'TABLE old' \\\n"
                 "  <<<'CREATE TABLE old (i int); INSERT INTO old VALUES (7)'",
                 WORLD_ARGS("bank_a: 1 row\ni\n7\nbank_b: 1 row\ni\n7\n", "Committed"));
}

TEST(test_new_defaults_apply_or_cause_a_warning)
{
    assert_shell(SCRIPT_TOOLS
                 "s 'SELECT 1'; both 'ALTER DATABASE bank SET work_mem = 777'\n"
                 "x --on bank_a -c 'SHOW work_mem' 2>&1 | grep -q '777kB\\|reused a session' && echo right",
                 WORLD_ARGS("\nright"));
}

TEST_ROWS(script_cases, run_script_case);
