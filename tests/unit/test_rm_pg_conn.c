/* Tests of the agent's connections to a PostgreSQL server: how many there are, who gets one, who waits, and
 * what becomes of those that break. */
#include "tests/unit/rm_conn_kit.h"

/* Of a server on which everything works. */
static const char *answer_all(const char *sql)
{
    static const char *const answers[][2] = {{"BEGIN", "=BEGIN"},
                                             {"ROLLBACK", "=ROLLBACK"},
                                             {"COMMIT PREPARED", "=COMMIT PREPARED"},
                                             {"DISCARD", "=DISCARD ALL"}};

    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++)
        if (strncmp(sql, answers[i][0], strlen(answers[i][0])) == 0)
            return answers[i][1];
    return "(1)";
}

static const struct kit_pool pool = {&kit_pg, answer_all,
                                     /* taken */
                                     "BEGIN\n"
                                     "SELECT 0\n"
                                     "rows 1, changed 0\n"
                                     "BEGIN\n"
                                     "SELECT 0\n"
                                     "rows 1, changed 0\n"
                                     "two wait\n"
                                     "COMMIT PREPARED 'g'\n"
                                     "DONE\n"
                                     "one waits no more\n"
                                     "error -11, why\n"
                                     "DONE\n"
                                     "one gives its connection back\n"
                                     "ROLLBACK\n"
                                     "DONE\n"
                                     "DISCARD ALL\n"
                                     "BEGIN\n"
                                     "SELECT 3\n"
                                     "rows 1, changed 0\n",
                                     /* many */
                                     "BEGIN\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "BEGIN\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "one more\n"
                                     "error -6, why, lost\n",
                                     /* breaks */
                                     "BEGIN\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "BEGIN\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "SELECT 2\n"
                                     "the server crashes\n"
                                     "lost, why\n"
                                     "error -11, why, lost\n"
                                     "and is back\n"
                                     "COMMIT PREPARED 'g'\n"
                                     "DONE\n"};

static void test_pool(void **state)
{
    (void)state;
    kit_pool_taken(&pool);
    kit_pool_many(&pool);
    kit_pool_breaks(&pool);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_pool)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
