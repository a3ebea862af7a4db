/* test_redis_scripts: Lua scripts in a branch, and the operator's list of them. */
#include "tests/lib/kits/rm_redis_kit.h"

#define PUSH "if redis.call('SADD', KEYS[1], ARGV[1]) == 1 then redis.call('RPUSH', KEYS[2], ARGV[1]) end"
#define ONE_DIGEST "486d9affb60dbb0063b03d8e23a6ccf6364ce203dc3a9f56f20e750eb41ecade" /* of "return 1" */

static char path[WORLD_PATH_SIZE];

static void reopen_with_file(const char *more)
{
    char settings[2 * WORLD_PATH_SIZE];

    snprintf(settings, sizeof settings, "scripts_file=%s %s", path, more);
    reopen(server, settings);
    await_up(&jobs);
}

FIXTURE(set_up_scripts)
{
    world_redis_do(server, "FLUSHALL");
    world_redis_scripts_file(server, path);
    world_redis_allow(server, PUSH);
    reopen_with_file("");
}

SUITE(.open = open_world, .close = close_world, .set_up = set_up_scripts, .tear_down = tear_down);

/* `words` are EVAL's arguments. */
static int eval(struct rm_branch *b, const char *const *words)
{
    struct rm_statement s = {.text = "EVAL", .values = words};

    while (words[s.n_values] != NULL)
        s.n_values++;
    return exec_statement(b, &s);
}

/* Begins a branch with one script, which it allows. */
static struct rm_branch *begin_script(const char *name, const char *const *words)
{
    struct rm_branch *b = ops->begin(jobs.rm, name, NULL, NULL);

    world_redis_allow(server, words[0]);
    if (eval(b, words) != TX_OK)
        fail_msg("%s: %s", words[0], got.text);
    return b;
}

static void write_list(const char *bytes, size_t size)
{
    FILE *f = fopen(path, "we");

    assert_non_null(f);
    assert_int_equal(fwrite(bytes, 1, size, f), size);
    assert_int_equal(fclose(f), 0);
}

static void on_report(void *arg, const char *json, const char *error)
{
    const char *part = json != NULL ? strstr(json, arg) : error;

    note_answer(json != NULL && part != NULL, part != NULL ? part : json);
}

TEST(test_a_script_runs_once_at_the_commit_in_its_place)
{
    struct rm_branch *b = begin(&jobs, gid(1), "RPUSH mail first");

    assert_int_equal(eval(b, WORLD_ARGS(PUSH, "2", "ids", "mail", "a")), TX_OK);
    assert_int_equal(eval(b, WORLD_ARGS(PUSH, "2", "ids", "mail", "a")), TX_OK);
    assert_int_equal(
        exec_statement(b, &(struct rm_statement){.text = "PIPELINE",
                                                 .n_values = 11,
                                                 .values = WORLD_ARGS("6", "eval", PUSH, "2", "ids", "mail",
                                                                      "b", "3", "RPUSH", "mail", "last")}),
        TX_OK);
    assert_int_equal(vote(b), RM_DONE);
    expect_reply(server, "EXISTS ids mail", "0");
    ops->inspect(jobs.rm, gid(1), on_report, "{\"command\":\"EVAL\",\"key\":\"ids\"}");
    assert_true(await_answer());
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_reply(server, "LRANGE mail 0 -1", "first a b last");
}

TEST(test_a_rollback_runs_no_script)
{
    assert_int_equal(vote(begin_script(gid(1), WORLD_ARGS(PUSH, "2", "ids", "mail", "a"))), RM_DONE);
    assert_int_equal(roll_back(gid(1)), RM_DONE);
    expect_reply(server, "EXISTS ids mail", "0");
}

TEST(test_an_agent_without_the_list_finishes_the_branch_after_a_restart)
{
    assert_int_equal(vote(begin_script(gid(1), WORLD_ARGS(PUSH, "2", "ids", "mail", "a"))), RM_DONE);
    world_server_kill(server);
    world_server_start(server);
    world_redis_do(server, "HDEL assent:jobs:meta server"); /* as on a promoted replica */
    reopen(server, "");
    await_up(&jobs);
    expect_reply(server, "HGET assent:jobs:meta format", "2");
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_reply(server, "LRANGE mail 0 -1", "a");
}

TEST(test_a_commit_in_one_phase_keeps_the_old_format)
{
    struct rm_branch *b = begin_script(gid(1), WORLD_ARGS(PUSH, "2", "ids", "mail", "a"));

    ops->one_phase(b, on_answer, NULL);
    assert_int_equal(await_answer(), RM_DONE);
    ops->end(b);
    prepare(gid(2), "INCR n");
    expect_reply(server, "LRANGE mail 0 -1", "a");
    expect_reply(server, "HGET assent:jobs:meta format", "1");
}

TEST(test_a_script_raises_an_older_format_each_time)
{
    for (unsigned i = 1; i <= 2; i++) {
        world_redis_do(server, "HSET assent:jobs:meta format 1");
        assert_int_equal(vote(begin_script(gid(i), WORLD_ARGS("return 1", "0"))), RM_DONE);
        expect_reply(server, "HGET assent:jobs:meta format", "2");
    }
}

TEST(test_only_a_listed_script_is_taken)
{
    struct rm_branch *b = begin(&jobs, gid(1), "INCR n");

    assert_int_equal(eval(b, WORLD_ARGS("return 1", "0")), TX_EREFUSED);
    expect_text(ONE_DIGEST);
    expect_text(path);
    world_redis_allow(server, "return 1");
    assert_int_equal(eval(b, WORLD_ARGS("return 1", "0")), TX_OK);
    assert_int_equal(eval(b, WORLD_ARGS("return 1 ", "0")), TX_EREFUSED);
    assert_int_equal(exec(b, "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0"), TX_EREFUSED);
    assert_int_equal(vote(b), RM_DONE);

    reopen(server, "");
    b = begin(&jobs, gid(2), "INCR n");
    assert_int_equal(eval(b, WORLD_ARGS("return 1", "0")), TX_EREFUSED);
    expect_text("scripts_file=PATH");
    ops->end(b);
}

TEST(test_a_refused_statement_leaves_no_trace_of_its_source)
{
    static const char *const counts[] = {"", "-1", "4", "2x", "99999999999999999999"};
    struct rm_branch *b = begin(&jobs, gid(1), "INCR n");

    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        assert_int_equal(eval(b, WORLD_ARGS(PUSH, counts[i], "ids", "mail", "a")), TX_EREFUSED);
        expect_text("pass 0 to 3");
    }
    assert_int_equal(eval(b, WORLD_ARGS(PUSH, "2", "ids", "assent:jobs:expiry", "a")), TX_EREFUSED);
    expect_text("belong to Assent");
    assert_int_equal(eval(b, WORLD_ARGS(PUSH, "2", "ids", "mail", "assent:value")), TX_OK);
    assert_int_equal(vote(b), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    expect_reply(server, "LRANGE mail 0 -1", "assent:value");
}

TEST(test_the_list_is_read_as_people_save_it)
{
#define FILE_CASE(bytes, problem)             \
    {                                         \
        (bytes), sizeof(bytes) - 1, (problem) \
    }
    static const struct {
        const char *bytes;
        size_t size;
        const char *problem;
    } cases[] = {
        FILE_CASE("\xef\xbb\xbf# queues\r\n\r\n\t" ONE_DIGEST "\tone.lua\r\n", NULL),
        FILE_CASE("\"" ONE_DIGEST "\"", NULL),
        FILE_CASE("486D9AFFB60DBB0063B03D8E23A6CCF6364CE203DC3A9F56F20E750EB41ECADE *one.lua\n", NULL),
        FILE_CASE("# " ONE_DIGEST "\n", "is not allowed"),
        FILE_CASE(ONE_DIGEST "\ne0e1f9fabfc9d4800c877a703b823ac0578ff8db\n", ":2: begin the line"),
        FILE_CASE(ONE_DIGEST "0\n", ":1: begin the line"),
        FILE_CASE("\xff\xfe#\0\n\0", "UTF-16"),
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct rm_branch *b = ops->begin(jobs.rm, gid(1), NULL, NULL);

        write_list(cases[i].bytes, cases[i].size);
        assert_int_equal(eval(b, WORLD_ARGS("return 1", "0")), cases[i].problem == NULL ? TX_OK : TX_EREFUSED);
        if (cases[i].problem != NULL)
            expect_text(cases[i].problem);
        ops->end(b);
    }
}

TEST(test_doctor_reads_the_list)
{
    ops->diagnose(jobs.rm, "", on_report, "scripts_file allows 1 script\"");
    assert_true(await_answer());
    write_list("#\n", 2);
    ops->diagnose(jobs.rm, "", on_report, "or remove the setting");
    assert_true(await_answer());
    assert_int_equal(remove(path), 0);
    ops->diagnose(jobs.rm, "", on_report, "scripts_file: cannot open");
    assert_true(await_answer());
}

TEST(test_a_source_counts_once_and_their_number_is_limited)
{
    enum { CALLS = 200 };
    static char source[REDIS_BRANCH_BYTES_LIMIT / CALLS * 2] = "redis.call('INCR', 'n')";
    struct rm_branch *b;

    memset(source + strlen(source), ' ', sizeof source - strlen(source) - 1);
    b = begin_script(gid(1), WORLD_ARGS(source, "0"));
    for (int i = 1; i < CALLS; i++)
        assert_int_equal(eval(b, WORLD_ARGS(source, "0")), TX_OK);
    for (int i = 1; i <= REDIS_BRANCH_SCRIPT_LIMIT; i++) {
        char other[32];

        snprintf(other, sizeof other, "return %d", i);
        world_redis_allow(server, other);
        assert_int_equal(eval(b, WORLD_ARGS(other, "0")), i < REDIS_BRANCH_SCRIPT_LIMIT ? TX_OK : TX_EREFUSED);
    }
    assert_int_equal(vote(b), RM_DONE);
    assert_int_equal(commit(&jobs, gid(1)), RM_DONE);
    assert_int_equal(world_redis_number(server, "GET n"), CALLS);
}

TEST(test_the_vote_checks_the_syntax_and_the_rights)
{
    assert_int_equal(vote(begin_script(gid(1), WORLD_ARGS("return (", "0"))), RM_REFUSED);
    expect_text("source:1:");
    world_redis_do(server,
                   "ACL SETUSER narrow on >secret ~assent:* ~ids ~mail resetchannels &events +@all -exists");
    reopen_with_file("user=narrow password=secret");
    assert_int_equal(vote(begin_script(gid(2), WORLD_ARGS(PUSH, "2", "ids", "other", "a"))), RM_REFUSED);
    expect_text("the ACL");
    assert_int_equal(
        vote(begin_script(gid(3),
                          WORLD_ARGS("local rcall = redis.call; return rcall( \"EXISTS\", 'ids')", "0"))),
        RM_REFUSED);
    expect_text("lacks +exists");
    assert_int_equal(
        vote(begin_script(gid(4), WORLD_ARGS("redis.call('PUBLISH', 'events', 1) -- call('me')\n" PUSH, "2",
                                             "ids", "mail", "a"))),
        RM_DONE);
}

TEST(test_a_script_that_fails_is_a_hazard_and_the_branch_goes_on)
{
    static const char *const cases[][2] = {
        {"redis.call('LPUSH', KEYS[1], 'x')", "WRONGTYPE"},
        {"return redis.pcall('LPUSH', KEYS[1], 'x')", "WRONGTYPE"},
        {"return redis.error_reply('no parent')", "no parent"},
        {"error(false)", "with a boolean"},
        {"return setmetatable({err = {}}, {__index = error, __tostring = error})", "with a table"},
        {"return nil + 1", "arithmetic"},
        {"_G.redis.call('select', 1)", "cannot SELECT"},
        {"redis.set_repl(redis.REPL_NONE)", "set_repl"},
        {"redis.pcall('DEL', 'other', 'assent:jobs:receipts')", "belong to Assent"},
    };

    world_redis_do(server, "SET text 0");
    for (unsigned i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct rm_branch *b = begin_script(gid(i + 1), WORLD_ARGS(cases[i][0], "1", "text"));

        if (i > 0)
            assert_int_equal(exec(b, "INCR text"), TX_OK);
        assert_int_equal(vote(b), RM_DONE);
        for (int again = 0; again < 2; again++) {
            assert_int_equal(commit(&jobs, gid(i + 1)), RM_HAZARD);
            expect_text("command 1 (EVAL text)");
            expect_text(cases[i][1]);
        }
        assert_int_equal(world_redis_number(server, "GET text"), i);
    }
}

TEST(test_a_script_that_fails_in_one_phase_is_a_hazard_too)
{
    struct rm_branch *b = begin_script(gid(1), WORLD_ARGS("redis.call('INCR', 'n'); error('late')", "0"));
    char evidence[EVIDENCE_LIMIT + 1];

    get_evidence(b, evidence);
    ops->one_phase(b, on_answer, NULL);
    assert_int_equal(await_answer(), RM_UNKNOWN);
    ops->end(b);
    assert_int_equal(status(evidence), RM_HAZARD);
    expect_text("late");
    expect_reply(server, "GET n", "1");
}
