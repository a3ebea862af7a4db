/* Tests of resolving a branch of a staged transaction in PostgreSQL: for each answer that the server can give,
 * what is sent next and what is reported. */
#include "libtx/shared/util/log.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_kit.h"

/*
 * Facts about the session that may still prepare the branch: is the named one, may be terminated, is outside a
 * transaction, its role, that role is a superuser, the agent may assume that role.
 */
#define WORKS "(t|t|f|app|f|t)"
#define SESSION "pid=7 start=1763675418123456"
#define PREPARED "(app|7|9|t|f)"

/* The statements that the driver sends, as the log shows them. */
#define ASKS "<session>\n<prepared branches>\n"
#define ASKS_STANDBY "<standby>\n"
#define ENDS_IT "<terminate session>\n"

static const struct kit_question situations[] = {
    {RESOLVE_STAGED, SESSION, {"()", "()"}, ASKS "NOT_FOUND, why\n"},
    {RESOLVE_STAGED, SESSION, {"(f|t|f|app|f|t)", "()"}, ASKS "NOT_FOUND, why\n"},
    {RESOLVE_STAGED, SESSION, {WORKS, PREPARED, NO_STANDBY}, ASKS ASKS_STANDBY "DONE xid=7 sys=71 tli=1\n"},
    {RESOLVE_STAGED,
     SESSION,
     {WORKS, PREPARED, SYNCHRONOUS},
     ASKS ASKS_STANDBY "UNKNOWN xid=7 sys=71 tli=1, why\n"},
    {RESOLVE_STAGED, SESSION, {"(t|t|t|app|f|t)", "()"}, ASKS "NOT_FOUND, why\n"},
    {RESOLVE_STAGED, SESSION, {"(t|f|f|agent|f|t)", "()"}, ASKS "FAILED, why\n"},
    {RESOLVE_STAGED,
     SESSION,
     {"(NULL|t|f|app|f|t)", "()", "=SET", "(t|t|t|app|f|t)", "()", "=RESET"},
     ASKS "SET ROLE \"app\"\n" ASKS "RESET ROLE\nNOT_FOUND, why\n"},
    {RESOLVE_STAGED,
     SESSION,
     {"(NULL|t|f|app|f|t)", "()", "!42501", "(t|t|t|app|f|t)", "()", "=RESET"},
     ASKS "SET ROLE \"app\"\n" ASKS "RESET ROLE\nUNKNOWN, why\n"},
    {RESOLVE_STAGED, SESSION, {"(NULL|t|f|boss|t|f)", "()"}, ASKS "FAILED, why\n"},
    {RESOLVE_STAGED, SESSION, {"(NULL|t|f|app|f|f)", "()"}, ASKS "FAILED, why\n"},
    {RESOLVE_STAGED,
     SESSION,
     {WORKS, "()", "(t)", "(NULL)", "()", "()"},
     ASKS ENDS_IT "<sleep 0.005>\n" ASKS "NOT_FOUND, why\n"},
    {RESOLVE_STAGED,
     SESSION,
     {WORKS, "()", "(t)", "(NULL)", WORKS, "()", "(t)", "(NULL)", WORKS, "()", "(t)", "(NULL)", WORKS, "()"},
     ASKS ENDS_IT "<sleep 0.005>\n" ASKS ENDS_IT "<sleep 0.05>\n" ASKS ENDS_IT "<sleep 0.2>\n" ASKS
                  "UNKNOWN, why\n"},
    {RESOLVE_STAGED,
     SESSION,
     {WORKS, "()", "!42501", "(NULL)", WORKS, "()", "=SET", "(t)", "(NULL)", "()", "()", "=RESET"},
     ASKS ENDS_IT "<sleep 0.005>\n" ASKS "SET ROLE \"app\"\n" ENDS_IT "<sleep 0.005>\n" ASKS
                  "RESET ROLE\nNOT_FOUND, why\n"},
    {RESOLVE_STAGED,
     SESSION,
     {WORKS, "()", "!57014", "(NULL)", WORKS, "()"},
     ASKS ENDS_IT "<sleep 0.005>\n" ASKS "UNKNOWN, as the server says\n"},
    {RESOLVE_STAGED, SESSION, {"!57014", "()"}, ASKS "UNKNOWN, as the server says\n"},
    {RESOLVE_STAGED, SESSION, {WORKS, "!57014"}, ASKS "UNKNOWN, as the server says\n"},
    {RESOLVE_STAGED, SESSION, {"lost"}, "<session>\nUNKNOWN, why\n"},
    {RESOLVE_STAGED, NULL, {"()"}, "<prepared branches>\nFAILED, why\n"},
    {RESOLVE_STAGED,
     NULL,
     {PREPARED, NO_STANDBY},
     "<prepared branches>\n" ASKS_STANDBY "DONE xid=7 sys=71 tli=1\n"},
};

TEST(test_answers)
{
    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++)
        kit_assert_question(&kit_pg, &situations[i]);
}

static const char *answer_another(const char *sql)
{
    return kit_statement_is(sql, "prepared branches") ? "()" : "(f|t|f|app|f|t)";
}

static unsigned resolve_many(struct rm_kit *k, int n)
{
    static const struct kit_question question = {RESOLVE_STAGED, SESSION, {NULL}, NULL};
    unsigned asked = k->asked;

    for (int i = 0; i < n; i++) {
        kit_ask(k, &question);
        kit_settle(k);
    }
    return k->asked - asked;
}

static void count_line(void *count, const char *line)
{
    *(unsigned *)count += strstr(line, "20 sessions that clients named within a minute") != NULL;
}

/* Many wrong sessions in a row look like guessing, so the driver refuses for the rest of the minute. */
TEST(test_guesses)
{
    static unsigned warnings;
    struct rm_kit k;

    kit_begin(&k, &kit_pg, 4, NULL);
    k.answer = answer_another;
    log_divert(count_line, &warnings);
    assert_int_equal(resolve_many(&k, 20), 40);
    assert_int_equal(resolve_many(&k, 2), 0);
    kit_pass(&k, 59999);
    assert_int_equal(resolve_many(&k, 1), 0);
    kit_pass(&k, 1);
    assert_int_equal(resolve_many(&k, 21), 40);
    assert_int_equal(warnings, 2); /* one a minute */
    kit_end(&k);
}

TEST(test_details)
{
    static const struct kit_question details[] = {

        {RESOLVE_STAGED, SESSION, {"()", "()"}, "1763675418123456"},
        {RESOLVE_STAGED, SESSION, {"()", "()"}, "'g'"},
        {RESOLVE_STAGED,
         SESSION,
         {WORKS, "()", "lost"},
         "pg_terminate_backend(pid) FROM pg_catalog.pg_stat_get_activity(7)"},
        {RESOLVE_STAGED, SESSION, {"(NULL|t|f|boss|t|f)", "()"}, "SELECT pg_terminate_backend(7)"},
        {RESOLVE_STAGED, SESSION, {"(NULL|t|f|app|f|f)", "()"}, "pg_read_all_stats TO \"agent\""},
        {RESOLVE_STAGED, SESSION, {"(t|f|f|agent|f|t)", "()"}, "the agent's own role"},
    };

    for (size_t i = 0; i < sizeof details / sizeof *details; i++)
        kit_assert_detail(&kit_pg, &details[i]);
}

TEST(test_sessions_that_are_gone_are_no_guesses)
{
    struct rm_kit k;

    kit_begin(&k, &kit_pg, 4, NULL);
    for (int i = 0; i < 22; i++) {
        kit_script(&k, "()", "()");
        assert_int_equal(resolve_many(&k, 1), 2);
    }
    kit_end(&k);
}

TEST(test_a_connection_that_keeps_a_role_is_closed)
{
    struct rm_kit k;

    kit_begin(&k, &kit_pg, 4, NULL);
    kit_script(&k, "(NULL|t|f|app|f|t)", "()", "=SET", "()", "()", "!57014");
    resolve_many(&k, 1);
    assert_false(db_mock_is_open(k.server, 1));
    kit_end(&k);
}
