/* test_redis_driver: the commands of a branch in Redis, its vote, and its receipt. */
#include "libtx/shared/db/values.h"
#include "tests/lib/kits/rm_redis_kit.h"

SUITE(.open = open_world, .close = close_world, .set_up = set_up, .tear_down = tear_down);

TEST(test_concurrent_large_branches_arrive_whole)
{
    check_large_branches(server);
}

TEST(test_commands_take_effect_once_and_only_at_the_commit)
{
    struct driver other;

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

TEST(test_every_listed_command_works)
{
    prepare(gid(1),
            "RPUSH l b x; LPUSH l a; LPUSHX l z; RPUSHX l c; LREM l 0 x; LTRIM l 1 -1;"
            "XADD x 1-1 f v; XADD x 2-1 f v; XADD x 3-1 f v; XDEL x 3-1; XTRIM x MAXLEN 1;"
            "SADD s a b; SREM s a; ZADD z 0 a 0 b 0 c 0 d 0 e; ZREMRANGEBYLEX z [a [a; ZREM z b;"
            "ZINCRBY z 2 e; ZREMRANGEBYRANK z 0 0; ZREMRANGEBYSCORE z 0 1;"
            "HSET h a 1; HMSET h b 2 c 3; HSETNX h a 9; HDEL h c; HINCRBY h a 2; HINCRBYFLOAT h b 0.5;"
            "SET n 1; SETNX n 9; APPEND n 0; INCR n; DECR n; INCRBY n 5; DECRBY n 1; INCRBYFLOAT n 0.5;"
            "SETEX a 9000 v; PSETEX b 9000000 v; MSET c v d v e v f v; PERSIST a; EXPIRE b 0; PEXPIRE c 0;"
            "EXPIREAT d 1; PEXPIREAT e 1; DEL f; SET g v; UNLINK g; PUBLISH assent:channel hello");
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_reply(server, "LRANGE l 0 -1", "a b c");
    expect_reply(server, "XRANGE x - +", "2-1 f v");
    expect_reply(server, "SMEMBERS s", "b");
    expect_reply(server, "ZRANGE z 0 -1 WITHSCORES", "e 2");
    expect_reply(server, "HGETALL h", "a 3 b 2.5");
    expect_reply(server, "GET n", "14.5");
    expect_reply(server, "TTL a", "-1");
    expect_reply(server, "EXISTS b c d e f g", "0");
}

TEST(test_values_arrive_unchanged)
{
    static const uint8_t types[] = {TXN_BYTES, TXN_BYTES, TXN_BYTES, TXN_NUMBER, TXN_TEXT};
    char bytes[256], *encoded;
    struct rm_branch *b = begin(&jobs, gid(1), "DEL unused");
    redisReply *r;

    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (char)i;
    encoded = value_encode_bytes(bytes, sizeof bytes);
    assert_int_equal(exec_statement(b, &(struct rm_statement){.text = "RPUSH",
                                                              .n_values = 5,
                                                              .values = WORLD_ARGS(encoded, encoded, "\\x",
                                                                                   "9007199254740993", "\\x00"),
                                                              .types = types}),
                     TX_OK);
    free(encoded);
    assert_int_equal(vote(b), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    r = world_redis_reply(server, "LRANGE %b 0 -1", bytes, sizeof bytes);
    assert_int_equal(r->elements, 4);
    assert_int_equal(r->element[0]->len, sizeof bytes);
    assert_memory_equal(r->element[0]->str, bytes, sizeof bytes);
    assert_int_equal(r->element[1]->len, 0);
    assert_string_equal(r->element[2]->str, "9007199254740993");
    assert_string_equal(r->element[3]->str, "\\x00");
    freeReplyObject(r);
}

TEST(test_a_refused_statement_leaves_the_branch_unchanged)
{
    static const char *const cases[][2] = {
        {"GET k", "write commands"},
        {"FLUSHALL", "write commands"},
        {"LPUSH k", "at least 2"},
        {"INCR k 1", "takes 1 argument, not 2"},
        {"HSET h a 1 b", "in pairs"},
        {"SET assent:x 1", "belong to Assent"},
        {"DEL a assent:x", "belong to Assent"},
        {"MSET a 1 assent:x 1", "belong to Assent"},
    };
    struct rm_branch *b = begin(&jobs, gid(1), "MSET a assent:value");

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_int_equal(exec(b, cases[i][0]), TX_EREFUSED);
        expect_text(cases[i][1]);
    }
    assert_int_equal(exec_statement(b, &(struct rm_statement){.text = "LPUSH mail 1"}), TX_EREFUSED);
    expect_text("as its values");
    assert_int_equal(
        exec_statement(b, &(struct rm_statement){.text = "SET", .n_values = 2, .values = WORLD_ARGS("a")}),
        TX_EREFUSED);
    expect_text("argument 2 of SET is NULL");
    assert_int_equal(exec_statement(b, &(struct rm_statement){.text = "DEL",
                                                              .n_values = 1,
                                                              .values = WORLD_ARGS("\\x617373656e743a"),
                                                              .types = (const uint8_t[]){TXN_BYTES}}),
                     TX_EREFUSED);
    expect_text("belong to Assent");
    assert_int_equal(vote(b), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_reply(server, "GET a", "assent:value");
}

TEST(test_a_branch_can_reach_its_limits_but_not_exceed_them)
{
    enum { LARGE = REDIS_BRANCH_BYTES_LIMIT / 8 * 5 };
    static const char *values[REDIS_ARGUMENT_LIMIT + 1];
    struct rm_statement s = {.text = "RPUSH", .n_values = REDIS_ARGUMENT_LIMIT + 1, .values = values};
    struct rm_branch *b = begin(&jobs, gid(1), "INCR n");
    char *large = memset(calloc(1, LARGE + 1), 'x', LARGE);

    for (int i = 0; i < s.n_values; i++)
        values[i] = "l";
    assert_int_equal(exec_statement(b, &s), TX_EREFUSED);
    expect_text("split it");
    s.n_values--;
    assert_int_equal(exec_statement(b, &s), TX_OK);
    s.n_values = 2;
    values[1] = large;
    assert_int_equal(exec_statement(b, &s), TX_OK);
    assert_int_equal(exec_statement(b, &s), TX_EREFUSED);
    expect_text("8 MiB");
    free(large);
    for (int n = 3; n < REDIS_COMMAND_LIMIT; n++)
        assert_int_equal(exec(b, "INCR n"), TX_OK);
    assert_int_equal(exec(b, "INCR n"), TX_EREFUSED);
    assert_int_equal(vote(b), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    assert_int_equal(world_redis_number(server, "GET n"), REDIS_COMMAND_LIMIT - 2);
    assert_int_equal(world_redis_number(server, "LLEN l"), REDIS_ARGUMENT_LIMIT);
}

TEST(test_the_arguments_of_a_branch_are_limited)
{
    static const char *values[REDIS_ARGUMENT_LIMIT];
    const struct rm_statement s = {.text = "SADD", .n_values = REDIS_ARGUMENT_LIMIT, .values = values};
    struct rm_branch *b = ops->begin(jobs.rm, gid(1), NULL, NULL);

    for (int i = 0; i < s.n_values; i++)
        values[i] = "s";
    for (int n = 0; n < REDIS_BRANCH_ARGUMENT_LIMIT; n += s.n_values)
        assert_int_equal(exec_statement(b, &s), TX_OK);
    assert_int_equal(exec(b, "INCR n"), TX_EREFUSED);
    expect_text("200000 arguments");
    ops->end(b);
}

TEST(test_a_command_that_cannot_succeed_makes_the_vote_a_no)
{
    /* The commands, and a part of the reason; NULL: the vote is a yes. */
    static const char *const cases[][2] = {
        {"SET a 1; LPUSH text x", "command 2 (LPUSH text): WRONGTYPE"},
        {"DEL text; LPUSH text x", NULL},
        {"UNLINK other text; LPUSH text x", NULL},
        {"MSET a 1 list 1; INCR list", NULL},
        {"MSET a 1 new x; INCR new", "not an integer"},
        {"EXPIRE brief 0 NX; LPUSH brief x", "WRONGTYPE"},
        {"EXPIRE brief 0 XX; LPUSH brief x", NULL},
        {"SET new 1; SADD new x", "WRONGTYPE"},
        {"LTRIM list 1 -1; SADD list x", "WRONGTYPE"},
        {"INCR text", "not an integer"},
        {"INCR most", "overflow"},
        {"DECR most; INCR most", NULL},
        {"HINCRBY hash word 1", "not an integer"},
        {"HDEL hash word; HINCRBY hash word 1; HINCRBY hash other 1", NULL},
        {"ZINCRBY zset -inf top", "NaN"},
        {"ZADD zset high m", "not a valid float"},
        {"XADD stream 5-5 f v", "equal or smaller"},
        {"XADD stream 5-6 f v; XADD empty 0-1 f v; XADD stream MAXLEN ~ 9 * f v", NULL},
        {"SET a 1 EX 0", "invalid expire time"},
        {"SET a 1 SOON", "syntax error"},
    };
    char name[GID_SIZE];
    long long keys;

    prepare(gid(1), "MSET text abc most 9223372036854775807; RPUSH list a b; HSET hash word abc;"
                    "ZADD zset inf top; XADD stream 5-5 f v; XDEL stream 5-5; SETEX brief 9000 v");
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    world_redis_do(server, "XGROUP CREATE empty group $ MKSTREAM");
    keys = world_redis_number(server, "DBSIZE");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        gid_format(&(struct txid){1, 2, i + 1, 1}, 1, name);
        if (cases[i][1] == NULL) {
            prepare(name, cases[i][0]);
            assert_int_equal(roll_back(name), RM_DONE);
        } else {
            assert_int_equal(vote(begin(&jobs, name, cases[i][0])), RM_REFUSED);
            expect_text(cases[i][1]);
        }
        assert_int_equal(world_redis_number(server, "DBSIZE"), keys);
    }
    world_server_kill(server);
    world_server_start(server);
    assert_int_equal(world_redis_number(server, "DBSIZE"), keys);
    expect_reply(server, "LRANGE list 0 -1", "a b");
}

/* A stand-in for each key would block the server for seconds if a branch had very many. */
TEST(test_keys_that_are_only_deleted_or_replaced_get_no_stand_in)
{
    char *calls;

    world_redis_do(server, "CONFIG RESETSTAT");
    prepare(gid(1), "DEL a b c; UNLINK d e; MSET f 1 g 2; INCR g");
    calls = world_redis_text(server, "INFO commandstats");
    assert_non_null(strstr(calls, "cmdstat_type:calls=1,"));
    free(calls);
}

TEST(test_a_command_that_fails_after_the_vote_is_named_every_time)
{
    prepare(gid(1), "INCR n; LPUSH mail 1; INCR n");
    prepare(gid(2), "LPUSH mail 1");
    world_redis_do(server, "SET mail text");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(commit(&jobs, gid(1)), RM_HAZARD);
        expect_text("1 of 3 commands failed, first command 2 (LPUSH mail): WRONGTYPE");
        assert_int_equal(commit(&jobs, gid(2)), RM_HEURISTIC_ROLLBACK);
        expect_text("LPUSH mail");
        world_redis_do(server, "DEL mail");
    }
    expect_reply(server, "GET n", "2");
}

static int find_prepared(const char *name)
{
    ops->find_prepared(jobs.rm, &(struct rm_find_request){.gid = name}, on_answer, NULL);
    return await_answer();
}

static int abandon(const char *name)
{
    struct rm_branch *b = begin(&jobs, name, "RPUSH mail abandoned");

    ops->abandon(b, on_answer, NULL);
    await_answer();
    ops->end(b);
    return got.code;
}

TEST(test_a_duplicate_changes_nothing)
{
    assert_int_equal(abandon(gid(1)), RM_DONE);
    prepare(gid(1), "RPUSH mail original");
    prepare(gid(1), "RPUSH mail duplicate");
    assert_int_equal(abandon(gid(1)), RM_UNKNOWN);
    assert_int_equal(find_prepared(gid(1)), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    prepare(gid(1), "RPUSH mail late");
    assert_int_equal(abandon(gid(1)), RM_HEURISTIC_COMMIT);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_reply(server, "LRANGE mail 0 -1", "original");
    expect_reply(server, "EXISTS assent:jobs:prepared", "0");
}

TEST(test_a_late_prepare_does_not_bring_a_branch_back)
{
    prepare(gid(1), "INCR n");
    assert_int_equal(roll_back(gid(1)), RM_DONE);
    assert_int_equal(roll_back(gid(2)), RM_NOT_FOUND);
    assert_int_equal(find_prepared(gid(3)), RM_NOT_FOUND);
    for (unsigned i = 1; i <= 3; i++) {
        assert_int_equal(vote(begin(&jobs, gid(i), "INCR n")), RM_REFUSED);
        assert_int_equal(find_prepared(gid(i)), RM_NOT_FOUND);
        assert_int_equal(commit(&jobs, gid(i)), i == 1 ? RM_HEURISTIC_ROLLBACK : RM_HAZARD);
    }
    expect_reply(server, "EXISTS n", "0");
}

static int commit_in_one_phase(struct rm_branch *b)
{
    ops->one_phase(b, on_answer, NULL);
    await_answer();
    ops->end(b);
    return got.code;
}

TEST(test_evidence_shows_the_outcome_of_one_phase)
{
    static const char *const commands[] = {"INCR n", "INCR n; LPUSH n 1", "INCR n"};
    char evidence[3][EVIDENCE_LIMIT + 1];
    struct rm_branch *b[3];

    for (unsigned i = 0; i < 3; i++) {
        b[i] = begin(&jobs, gid(i + 1), commands[i]);
        get_evidence(b[i], evidence[i]);
    }
    assert_int_equal(commit_in_one_phase(b[0]), RM_DONE);
    assert_int_equal(commit_in_one_phase(b[1]), RM_REFUSED);
    world_server_kill(server);
    world_server_start(server);
    RUN_UNTIL(status(evidence[0]) == RM_DONE);
    assert_int_equal(status(evidence[1]), RM_REFUSED);
    assert_int_equal(status(evidence[2]), RM_REFUSED);
    assert_int_equal(commit_in_one_phase(b[2]), RM_REFUSED);
    assert_int_equal(status("receipt=00 at=1"), RM_HAZARD);
    expect_reply(server, "GET n", "1");
}

TEST(test_a_damaged_key_does_not_separate_a_receipt_from_its_commands)
{
    char evidence[EVIDENCE_LIMIT + 1];
    struct rm_branch *b = begin(&jobs, gid(1), "INCR n");

    get_evidence(b, evidence);
    world_redis_do(server, "SET assent:jobs:commands damaged");
    (void)commit_in_one_phase(b);
    assert_int_equal(status(evidence), RM_DONE);
    expect_reply(server, "GET n", "1");
}

/* The server's clock was a year ahead for a moment. */
TEST(test_a_receipt_from_the_future_does_not_keep_later_ones)
{
    world_redis_do(server, "EVAL %s 0",
                   "for i, days in ipairs({365, 365, -30, 0}) do redis.call('RPUSH', 'assent:jobs:expiry', i) "
                   "redis.call('HSET', 'assent:jobs:receipts', i, "
                   "(redis.call('TIME')[1] + days * 86400) .. '000 committed') end");
    reopen(server, "");
    await_up(&jobs);
    expect_reply(server, "LRANGE assent:jobs:expiry 0 -1", "4 1 2");
    assert_int_equal(world_redis_number(server, "HLEN assent:jobs:receipts"), 3);
}

TEST(test_old_receipts_expire_without_a_wrong_answer)
{
    enum { OLD = 2500 };
    char evidence[EVIDENCE_LIMIT + 1];
    struct rm_branch *b;

    world_redis_do(
        server, "EVAL %s 0 %d",
        "for i = 1, ARGV[1] do redis.call('RPUSH', 'assent:jobs:expiry', i) "
        "redis.call('HSET', 'assent:jobs:receipts', i, (redis.call('TIME')[1] - 7200) .. '000 committed') end",
        OLD);
    prepare(gid(1), "INCR n");
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    reopen(server, "");
    await_up(&jobs);
    assert_int_equal(world_redis_number(server, "HLEN assent:jobs:receipts"), OLD + 1);
    reopen(server, "receipts=1h");
    RUN_UNTIL(world_redis_number(server, "LLEN assent:jobs:expiry") == 1);
    expect_reply(server, "HKEYS assent:jobs:receipts", gid(1));
    snprintf(evidence, sizeof evidence, "%s 1000 server token", gid(2));
    assert_int_equal(status(evidence), RM_HAZARD);
    expect_text("have been deleted");

    /* The branch's fence may be among the deleted receipts. */
    b = begin(&jobs, gid(3), "INCR n");
    world_redis_do(server, "HINCRBY assent:jobs:meta cutoff 86400000");
    assert_int_equal(vote(b), RM_REFUSED);
    expect_text("older than the receipts");
}

static int list(const struct driver *d, const char *prefix, const char *after, unsigned limit)
{
    ops->list(d->rm, prefix, after, limit, on_list, NULL);
    return await_answer();
}

TEST(test_lists_have_pages_and_keep_groups_and_resources_apart)
{
    char prefix[GID_GROUP_PREFIX_LEN + 1], foreign[GID_SIZE], page[2 * GID_SIZE + 2];
    struct driver mail;

    gid_format_prefix(1, prefix);
    gid_format(&(struct txid){2, 1, 1, 1}, 1, foreign);
    prepare(foreign, "INCR n");
    for (unsigned i = 4; i > 0; i--)
        prepare(gid(i), "INCR n");
    world_redis_do(server, "HINCRBY assent:jobs:prepared %s -3600000", gid(4));
    assert_int_equal(list(&jobs, prefix, gid(1), 2), 2);
    snprintf(page, sizeof page, "%s %s ", gid(2), gid(3));
    assert_string_equal(got.text, page);
    assert_int_equal(got.list.total, 3);
    assert_in_range(got.list.in_doubt, 1, 3);
    assert_in_range(got.list.oldest_ms, 3500000, 7200000);
    open_driver(&mail, "mail", server, "");
    assert_int_equal(list(&mail, prefix, "", 9), 0);
    close_driver(&mail);

    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    assert_int_equal(roll_back(gid(2)), RM_DONE);
    assert_int_equal(list(&jobs, prefix, "", 9), 2);
    for (uint64_t i = 1; i <= 3; i++) {
        ops->committed(jobs.rm, &(struct txid){1, 1, i, 1}, on_list, NULL);
        assert_int_equal(await_answer(), i == 1);
    }
}

TEST(test_an_unknown_format_is_left_alone)
{
    prepare(gid(1), "INCR n");
    world_redis_do(server, "HSET assent:jobs:meta format 4");
    assert_int_equal(commit(&jobs, gid(1)), RM_UNKNOWN);
    await_down(&jobs, "upgrade this agent");
    expect_reply(server, "EXISTS n", "0");
}

/* The next connection may lead to a server that the leader has not checked. */
TEST(test_a_call_that_waits_for_a_reconnect_fails_when_the_resource_goes_down)
{
    prepare(gid(1), "INCR n");
    RUN_UNTIL(!redis_rm_of(jobs.rm)->is_checking);
    world_redis_do(server, "CONFIG SET appendfsync everysec");
    RUN_UNTIL(redis_rm_of(jobs.rm)->is_checking);
    ops->reconnect(jobs.rm);
    ops->rollback(jobs.rm, &(struct rm_prepared){.gid = gid(1)}, on_answer, NULL);
    await_down(&jobs, "appendfsync");
    world_redis_do(server, "CONFIG SET appendfsync always");
    RUN_UNTIL(got.has_come && jobs.is_up);
    assert_int_equal(got.code, RM_UNKNOWN);
    expect_reply(server, "EXISTS assent:jobs:prepared", "1");
}
