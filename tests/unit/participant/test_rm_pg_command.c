/* Tests of how the agent sends COMMIT PREPARED: in which role, together with which others, and how it makes
 * sure that the standby has the result. */
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_inspect_kit.h"

#define DONE "=COMMIT PREPARED"
#define RESETS "=RESET", "=RESET", "=RESET"
#define OWNED "(app|7|9|t|f)", "(1)"

static struct rm_kit k;

/* Starts with one connection, and keeps the pool from opening more. */
static void begin(const char *facts)
{
    kit_pg_facts = facts;
    kit_begin(&k, &kit_pg, 4, NULL);
    kit_pg_facts = NULL;
    ((struct rm_pool *)k.rm)->retry_at_ms = UINT64_MAX;
}

/*
 * Commits a branch for each character. A capital is a branch that an application prepared; a digit is an
 * awaited one.
 */
static void submit(const char *gids)
{
    for (; *gids != '\0'; gids++) {
        const struct rm_prepared f = {.gid = (char[]){*gids, '\0'},
                                      .evidence = "xid=7 sys=71 tli=1 lsn=0/100",
                                      .by_application = *gids >= 'A' && *gids <= 'Z',
                                      .awaited = *gids <= '9'};

        kit_ops->commit(k.rm, &f, kit_answered, &k);
    }
}

/*
 * Commits the branches and returns the log in short: a branch's name for its COMMIT PREPARED, + and - for SET
 * ROLE and RESET ROLE, ? for a query, . for DONE and ! for anything else.
 */
static const char *commit(const char *gids)
{
    static const char *const signs[] = {"+SET ROLE", "-RESET ROLE", "?<", ".DONE", "!"};
    static char brief[128];
    size_t n = 0;

    submit(gids);
    kit_settle(&k);
    for (const char *line = k.log; *line != '\0' && n + 1 < sizeof brief; line = strchr(line, '\n') + 1) {
        const char *const *sign = signs;

        while (strncmp(line, *sign + 1, strlen(*sign + 1)) != 0)
            sign++;
        brief[n++] = *(strncmp(line, "COMMIT PREPARED '", 17) == 0 ? line + 17 : *sign);
    }
    brief[n] = k.log[0] = '\0';
    return brief;
}

static const char *agree(const char *sql)
{
    return *sql == 'C' ? DONE : *sql == 'S' ? "=SET" : "=RESET";
}

TEST(test_a_batch_is_a_fair_share_of_like_branches)
{
    begin(NULL);
    k.answer = agree;
    assert_string_equal(commit("abcde"), "abc...d.e.");
    assert_string_equal(commit("abcdefghijklmnopqrst"), "abcdefgh........ijklmn......opq...rs..t.");
    assert_string_equal(commit("abCDe1"), "1.ab..CD..e.");
    kit_end(&k);
}

TEST(test_a_batch_that_fails_in_part)
{
    begin(NULL);
    kit_script(&k, DONE, "!55000", "!55000", "!55000", DONE, DONE, DONE, DONE, DONE, "!55000");
    assert_string_equal(commit("abcdefg"), "abcd.efg...b.c.d!");
    kit_script(&k, DONE, "~COMMIT PREPARED", NO_STANDBY, DONE, SYNCHRONOUS);
    assert_string_equal(commit("abc"), "ab?.c.?!");
    kit_script(&k, DONE, "lost", DONE); /* c gets a new connection */
    assert_string_equal(commit("abc"), "ab!!c.");
    kit_end(&k);
}

TEST(test_a_role_is_kept_only_for_the_next_branch)
{
    begin(NULL);
    kit_script(&k, "!42501", OWNED, "=SET", DONE);
    assert_string_equal(commit("A"), "A??+A.");
    k.answer = agree;
    assert_string_equal(commit("AB"), "A.B.");
    assert_string_equal(commit("Ab"), "A.-b.");
    assert_string_equal(commit("A"), "+A.");
    kit_script(&k, "=RESET", "(aborted|1)");
    kit_ops->status(k.rm, "xid=7", kit_answered, &k);
    assert_string_equal(commit(""), "-?!");
    kit_pass(&k, 5000);
    kit_script(&k, "=SET", "!42501", "=RESET", "(agent|7|9|t|f)", "(1)", DONE);
    assert_string_equal(commit("A"), "+A-??A.");
    kit_end(&k);
}

TEST(test_an_idle_connection_loses_the_role_or_is_closed)
{
    begin(NULL);
    kit_script(&k, "!42501", OWNED, "=SET", DONE, "=RESET", "=SET", DONE, "!57014");
    assert_string_equal(commit("A"), "A??+A.");
    kit_pass(&k, 500);
    assert_string_equal(commit("A"), "-+A.");
    assert_true(db_mock_is_open(k.server, 1));
    kit_pass(&k, 500);
    assert_false(db_mock_is_open(k.server, 1));
    kit_end(&k);
}

TEST(test_a_remembered_owner_is_tried_once)
{
    begin(NULL);
    kit_script(&k, "!42501", "(boss|7|9|t|t)", "(1)", "!42501", "!42501", "!42501", "!42501", "!42501");
    assert_string_equal(commit("a"), "a??+a!");
    assert_string_equal(commit("b"), "b+b!");
    kit_assert_has(k.text, "as a superuser");
    kit_end(&k);
}

TEST(test_facts_about_the_agents_role)
{
    begin("(1|2024|agent|t|f|71|000000010000000000000001|f|t)"); /* a superuser that waits for no standby */
    kit_script(&k, "!42501", OWNED, DONE, NO_STANDBY);
    assert_string_equal(commit("A"), "A??A?.");
    kit_end(&k);
    begin("(1|2024|agent|f|f|71|000000010000000000000001|t|f)"); /* may read the history */
    kit_script(&k, "!42704", "!58P01");
    kit_ask(&k, &(struct kit_question){.asked = COMMIT, .evidence = "xid=7 sys=71 tli=2 lsn=0/100"});
    kit_settle(&k);
    kit_assert_has(k.log, "<history from the function>\n");
    kit_end(&k);
}

TEST(test_the_history_is_read_in_the_agents_role)
{
    const struct rm_prepared gone = {
        .gid = "B", .evidence = "xid=7 sys=71 tli=2 lsn=0/100", .by_application = true};

    begin("(1|2024|agent|f|f|71|000000010000000000000001|t|f)");
    kit_script(&k, "!42501", OWNED, "=SET", DONE);
    commit("A");
    kit_script(&k, "!42704", "=RESET", "!58P01", "=SET", DONE);
    kit_ops->commit(k.rm, &gone, kit_answered, &k);
    submit("C");
    kit_settle(&k);
    kit_assert_has(k.log, "RESET ROLE\n<history from the function>\n");
    kit_end(&k);
}

TEST(test_the_standby_is_asked_in_the_agents_role_or_not_at_all)
{
    begin(NULL);
    kit_script(&k, "!42501", OWNED, "=SET", "~COMMIT PREPARED", "=RESET", NO_STANDBY);
    assert_string_equal(commit("A"), "A??+A-?.");
    kit_script(&k, "=SET", "~COMMIT PREPARED", "!57014");
    assert_string_equal(commit("A"), "+A-!");
    assert_false(db_mock_is_open(k.server, 1));
    kit_end(&k);
}

TEST(test_the_standby_is_waited_for)
{
#define TRIAL(prepare, rollback) \
    "~COMMIT PREPARED", SYNCHRONOUS, "=BEGIN", "=SET", prepare, "(1)", rollback, RESETS
    static const struct {
        const char *answers[16], *outcome;
    } trials[] = {
        {{TRIAL("=PREPARE TRANSACTION", "=ROLLBACK PREPARED")}, "DONE"},
        {{TRIAL("=PREPARE TRANSACTION", "~ROLLBACK PREPARED")}, "UNKNOWN"},
        {{TRIAL("!57014", "!42704")}, "UNKNOWN"},
        {{TRIAL("!53200", "!42704"), "(1)", "(1)", RESETS}, "DONE"},
        {{TRIAL("!53200", "!42704"), "(1)", "!57014", RESETS}, "UNKNOWN"},
    };

    begin(NULL);
    kit_script(&k, "()");
    kit_ops->list(k.rm, "assent-1-", "", 1, kit_listed, &k); /* the driver learns the group from the prefix */
    kit_settle(&k);
    assert_string_equal(strchr(k.log, '\n'), "\n0 of 0, 0 in doubt, the oldest for 0 ms\n");
    for (size_t i = 0; i < sizeof trials / sizeof *trials; i++) {
        kit_set_answers(&k, trials[i].answers);
        submit("a");
        kit_settle(&k);
        assert_null(*k.answers);
        kit_assert_has(k.sql, "PREPARE TRANSACTION 'assent-1-2-18446744073709551615-");
        kit_assert_has(k.sql, "ROLLBACK PREPARED 'assent-1-2-18446744073709551615-");
        kit_assert_has(k.log, trials[i].outcome);
    }
    kit_end(&k);
}

static void commit_at(const char *gid, const char *lsn)
{
    char evidence[EVIDENCE_LIMIT + 1];

    snprintf(evidence, sizeof evidence, "xid=7 sys=71 tli=1%s", lsn);
    kit_ops->commit(k.rm, &(struct rm_prepared){.gid = gid, .evidence = evidence}, kit_answered, &k);
}

#define AT(level, commits) \
    "SET synchronous_commit TO '" level "'\n" commits "SET synchronous_commit TO DEFAULT\n"
#define COMMITS(gid) "COMMIT PREPARED '" gid "'\n"

TEST(test_a_batch_has_one_level)
{
    begin(NULL);
    kit_pg_scripts_levels = true;
    k.answer = agree;
    commit_at("a", " lsn=0/101");
    commit_at("b", ""); /* a discovered branch */
    commit_at("c", " lsn=0/102");
    for (int i = 0; i < 5; i++)
        commit_at("d", " lsn=0/100");
    kit_settle(&k);
    kit_pg_scripts_levels = false;
    kit_assert_has(k.sql, AT("remote_apply", COMMITS("a") COMMITS("b")) AT("on", COMMITS("c")) COMMITS("d"));
    kit_end(&k);
}

TEST(test_a_level_that_cannot_be_set_or_reset)
{
    begin(NULL);
    kit_pg_scripts_levels = true;
    kit_script(&k, "!57014", DONE, "=SET", SYNCHRONOUS);
    commit_at("a", " lsn=0/101");
    assert_string_equal(commit(""), "!a!?!");
    kit_script(&k, "=SET", DONE, "!57014");
    commit_at("a", " lsn=0/101");
    assert_string_equal(commit(""), "!a!.");
    kit_pg_scripts_levels = false;
    kit_pass(&k, 500);
    assert_false(db_mock_is_open(k.server, 1));
    kit_end(&k);
}
