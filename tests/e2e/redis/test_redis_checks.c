/* test_redis_checks: what a branch in Redis expects of its server and its keys. */
#include "tests/lib/kits/rm_redis_kit.h"

SUITE(.open = open_world, .close = close_world, .set_up = set_up, .tear_down = tear_down);

static void read_run_id(char out[REDIS_ID_SIZE])
{
    char *info = world_redis_text(server, "INFO server");

    assert_int_equal(strlen(redis_info_field(info, "run_id", out, REDIS_ID_SIZE)), REDIS_ID_SIZE - 1);
    free(info);
}

static int push_to_server(struct rm_branch *b, const char *run_id)
{
    return exec_statement(
        b, &(struct rm_statement){.text = "PIPELINE",
                                  .n_values = 8,
                                  .values = WORLD_ARGS("3", "SELECT", "0", run_id, "3", "RPUSH", "mail", "a")});
}

static void expect_no_reservation(void)
{
    expect_reply(server, "HEXISTS assent:jobs:meta reserved:task", "0");
}

TEST(test_a_statement_for_another_server_is_refused)
{
    struct rm_branch *right = ops->begin(jobs.rm, gid(1), NULL, NULL);
    struct rm_branch *wrong = ops->begin(jobs.rm, gid(2), NULL, NULL);
    char run_id[REDIS_ID_SIZE];

    read_run_id(run_id);
    assert_int_equal(push_to_server(right, run_id), TX_OK);
    run_id[0] ^= 1;
    assert_int_equal(push_to_server(wrong, run_id), TX_EREFUSED);
    expect_text("leads to another server");
    ops->end(wrong);
    assert_int_equal(vote(right), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_reply(server, "LRANGE mail 0 -1", "a");
}

TEST(test_the_vote_fails_without_a_key_that_must_exist)
{
    assert_int_equal(vote(begin(&jobs, gid(1), "EXISTS parent; RPUSH mail a")), RM_REFUSED);
    expect_text("command 1 (EXISTS parent): the key does not exist");
    world_redis_do(server, "HSET parent name flow");
    prepare(gid(2), "EXISTS parent; RPUSH mail b");
    assert_int_equal(commit(&jobs, gid(2)), RM_DONE);
    expect_reply(server, "LRANGE mail 0 -1", "b");
    expect_reply(server, "HGET assent:jobs:meta format", "1");
}

TEST(test_only_one_prepared_branch_reserves_a_key)
{
    struct rm_branch *lone = begin(&jobs, gid(3), "RESERVE task; SET task third");

    prepare(gid(1), "RESERVE task; SET task first");
    expect_reply(server, "HGET assent:jobs:meta format", "3");
    assert_int_equal(vote(begin(&jobs, gid(2), "RESERVE task; SET task second")), RM_REFUSED);
    expect_text("another client has taken the key; retry the transaction");
    ops->one_phase(lone, on_answer, NULL);
    assert_int_equal(await_answer(), RM_REFUSED);
    ops->end(lone);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_no_reservation();
    assert_int_equal(vote(begin(&jobs, gid(4), "RESERVE task; SET task fourth")), RM_REFUSED);
    expect_reply(server, "GET task", "first");
}

TEST(test_a_rollback_frees_a_reserved_key)
{
    prepare(gid(1), "RESERVE task; SET task first");
    assert_int_equal(roll_back(gid(1)), RM_DONE);
    expect_no_reservation();
    prepare(gid(2), "RESERVE task; SET task second");
    assert_int_equal(commit(&jobs, gid(2)), RM_DONE);
    expect_reply(server, "GET task", "second");
}

TEST(test_a_reserved_key_that_a_stranger_creates_is_a_hazard)
{
    prepare(gid(1), "RESERVE task; SETNX task ours");
    world_redis_do(server, "SET task theirs");
    assert_int_equal(commit(&jobs, gid(1)), RM_HAZARD);
    expect_text("another client has created the key since the vote");
    expect_no_reservation();
}

TEST(test_assents_own_keys_cannot_be_checked)
{
    struct rm_branch *b = ops->begin(jobs.rm, gid(1), NULL, NULL);

    assert_int_equal(exec(b, "RESERVE assent:jobs:meta"), TX_EREFUSED);
    expect_text("belong to Assent");
    ops->end(b);
}
