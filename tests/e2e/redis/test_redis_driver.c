/* test_redis_driver: the commands of a branch in Redis, its vote, and its receipt. */
#include "tests/lib/rm_redis_kit.h"

static void test_commands_take_effect_once_and_only_at_the_commit(void **state)
{
    struct driver other;

    (void)state;
    open_driver(&other, "jobs", server, "");
    prepare(gid(1), "rpush mail a b; Incr n");
    expect_reply(server, "EXISTS mail n", "0");
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    world_redis_do(server, "SCRIPT FLUSH");
    assert_int_equal(commit(&other, gid(1)), RM_DONE);
    world_server_kill(server);
    world_server_start(server);
    RUN_UNTIL(commit(&jobs, gid(1)) == RM_DONE);
    expect_reply(server, "LRANGE mail 0 -1", "a b");
    expect_reply(server, "GET n", "1");
    expect_reply(server, "EXISTS assent:jobs:prepared assent:jobs:commands", "0");
    assert_int_equal(roll_back(gid(1)), RM_HEURISTIC_COMMIT);
    close_driver(&other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_commands_take_effect_once_and_only_at_the_commit),
    };

    return cmocka_run_group_tests(tests, open_world, close_world);
}
