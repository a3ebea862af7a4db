/* test_global_settings: a server's global settings apply to the application's statements, but they stop neither
 * the agent nor the scripts in sql/. */
#include "tests/lib/kits/rm_mariadb_kit.h"

static const struct setting {
    const char *name, *mariadb, *mysql, *value; /* each server's variable; NULL if it lacks the setting */
    bool refuses_writes;
} settings[] = {
    {"safe_updates", "sql_safe_updates", "sql_safe_updates", "ON", false},
    {"select_limit", "sql_select_limit", "sql_select_limit", "0", false},
    {"join_size", "max_join_size", "max_join_size", "1000", false},
    {"read_only", "tx_read_only", "transaction_read_only", "ON", true},
    {"statement_time", "max_statement_time", NULL, "0.5", false},
    {"oracle", "sql_mode", NULL, "'ORACLE'", false},
    {"empty_is_null", "sql_mode", NULL, "'EMPTY_STRING_IS_NULL'", false},
    {"strict", "sql_mode", "sql_mode",
     "'ANSI,TRADITIONAL,ONLY_FULL_GROUP_BY,HIGH_NOT_PRECEDENCE,NO_BACKSLASH_ESCAPES'", false},
    {"regex", "default_regex_flags", NULL, "'EXTENDED'", false},
    {"completion", "completion_type", "completion_type", "'RELEASE'", false},
    {"primary_key", NULL, "sql_require_primary_key", "ON", false},
};

static const char *variable_of(const struct setting *s)
{
    return world_is_mysql() ? s->mysql : s->mariadb;
}

static void note_report(void *arg, const char *json, const char *error)
{
    (void)arg;
    seen.came = true;
    snprintf(seen.error, sizeof seen.error, "%s", json == NULL ? error : "");
}

static void await_report(void)
{
    seen.came = false;
    turn_until(&seen.came);
    assert_string_equal(seen.error, "");
}

static void assert_script_prints(const char *script, const char *part)
{
    struct world_output o =
        world_server_script(bank, "root", script, "SET @agent = 'assent_agent@127.0.0.1', @databases = 'bank'");

    assert_string_equal(o.error, "");
    assert_non_null(strstr(o.text, part));
    world_output_release(&o);
}

/* Prepares a branch before the setting changes, and leaves it to the agent. */
static void abandon_and_set(const struct setting *s, char gid[GID_SIZE])
{
    MYSQL *my = session_new("app");

    session_prepare(my, gid, 1, true);
    mysql_close(my);
    world_sql(bank, "SET GLOBAL %s = %s", variable_of(s), s->value);
}

static void assert_branch_has(const struct setting *s)
{
    char gid[GID_SIZE], sql[256];
    struct rm_branch *w;

    snprintf(
        sql, sizeof sql,
        "SELECT 1 FROM DUAL WHERE @@%s = @@global.%s AND @@sql_big_selects = (@@max_join_size > 1000) LIMIT 1",
        variable_of(s), variable_of(s));
    w = begin(gid, sql);
    assert_int_equal(seen.n, 1);
    assert_int_equal(exec(w, "UPDATE accounts SET balance = balance + 1 WHERE id = 2"),
                     s->refuses_writes ? TX_ESTATEMENT : TX_OK);
    assert_int_equal(prepare(w, gid), s->refuses_writes ? RM_REFUSED : RM_DONE);
    ops->end(w);
    if (!s->refuses_writes)
        assert_int_equal(finish_in_the_end(gid, true), RM_DONE);
}

static void check_setting(void **state)
{
    const struct setting *s = *state;
    char gid[GID_SIZE];

    world_sql(bank, "REPLACE INTO assent.receipt VALUES ('old', 1, NOW() - INTERVAL 9 DAY)");
    abandon_and_set(s, gid);
    set_up(state);
    for (int i = 0; i < CONNECTIONS; i++) {
        assert_branch_has(s);
        ops->waits(rm, note_report, NULL);
        await_report();
        ops->inspect(rm, gid, note_report, NULL);
        await_report();
    }
    ops->diagnose(rm, "", note_report, NULL);
    await_report();
    assert_script_prints("in-doubt", "000000000000abcd-1-");
    assert_int_equal(finish_in_the_end(gid, true), RM_DONE);
    UNTIL (world_sql_number(bank, "SELECT COUNT(*) FROM assent.receipt WHERE gid = 'old' LIMIT 1") == 0,
           KIT_SETTLE_MS)
        uv_run(&loop, UV_RUN_ONCE);
    if (!s->refuses_writes)
        assert_script_prints("setup", "ready");
}

/* Also ends the branch of a failed test, which would block the next. */
FIXTURE(reset_setting)
{
    world_sql(bank, "SET GLOBAL %s = DEFAULT", variable_of(*state));
    close_rm();
    open_rm("");
    while (list("", "", 1) > 0)
        finish_in_the_end(strtok(seen.gids, " "), false);
    close_rm();
}

SUITE(.open = open_group, .tear_down = reset_setting);

MORE_TESTS(add_settings)
{
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
        if (variable_of(&settings[i]) != NULL)
            test_add(&(struct test){.name = settings[i].name, .run = check_setting, .state = &settings[i]});
    }
}

/* This limit refuses even SHOW STATUS, so no new branch could run. */
TEST(test_recovery_with_the_lowest_join_size, .state = &settings[2])
{
    struct setting lowest = *(const struct setting *)*state;
    char gid[GID_SIZE];

    lowest.value = "1";
    abandon_and_set(&lowest, gid);
    set_up(state);
    assert_int_equal(finish_in_the_end(gid, true), RM_DONE);
}

/* The reset after a branch gives an open session the new value. */
TEST(test_a_change_while_the_agent_runs, .state = &settings[1])
{
    char gid[GID_SIZE], other[GID_SIZE];

    set_up(state);
    abandon_and_set(*state, gid);
    for (int i = 0; i < CONNECTIONS; i++)
        abandon(begin(other, "DO 0"));
    world_sleep_ms(RM_MARIADB_ROLE_MS);
    uv_update_time(&loop);
    assert_int_equal(finish_in_the_end(gid, true), RM_DONE);
}
