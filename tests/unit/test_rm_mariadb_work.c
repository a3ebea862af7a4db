/* Tests of a branch's work in MariaDB: its statements, and how it is prepared, committed alone or rolled back;
 * for each answer that the server can give, what is sent next and what is reported. */
#include "tests/unit/rm_work_kit.h"

/* The session's counters: ended branches, and rows deleted, updated and written. */
#define COUNTS(ends, writes) \
    "(Com_xa_end|" ends ")(Handler_delete|" writes ")(Handler_update|0)(Handler_write|0)"
#define NOTHING COUNTS("0", "0")
#define WROTE COUNTS("0", "2")

/* What is sent, of long statements the beginning. */
#define UPDATES "XA START X'000000000000000100000000000000020\nUPDATE t\nrows 0, changed 3\n"
#define BEGINS "XA START X'000000000000000100000000000000020\n"
#define COUNTS_THEM "SHOW SESSION STATUS WHERE Variable_name IN (\n"
#define WRITES_RECEIPT "SET STATEMENT time_zone = '+00:00' FOR INSER\n"
#define PREPARES "XA END X'00000000000000010000000000000002000\nXA PREPARE X'0000000000000001000000000000000\n"
#define ROLLS_BACK \
    "XA END X'00000000000000010000000000000002000\nXA ROLLBACK X'000000000000000100000000000000\n"
#define COMMITS "XA END X'00000000000000010000000000000002000\nXA COMMIT X'00000000000000010000000000000002\n"

static const struct kit_situation situations[] = {
    /* statements */
    {{EXEC("SELECT 1")}, {"=0", "(a|NULL)(b|c)"}, BEGINS "SELECT 1\nrows 2, changed 0\n"},
    {{EXEC("SELECT 1"), EXEC("SELECT 1")},
     {"=0", "(1)(2)", "(1)"},
     BEGINS "SELECT 1\nrows 2, changed 0\nSELECT 1\nrows 1, changed 0\n"},
    {{EXEC("UPDATE t"), EXEC("DELETE t")}, {"=0", "=3", "=2"}, UPDATES "DELETE t\nrows 0, changed 2\n"},
    {{EXEC("UPDATE t"), EXEC("DELETE t"), PREPARE},
     {"=0", "!1062", "=0", "=0"},
     BEGINS "UPDATE t\nerror -16, as the server says\nrefused\n" ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t")}, {"!1440"}, BEGINS "error -11, as the server says, lost\n"},
    {{EXEC("UPDATE t")}, {"=0", "lost"}, BEGINS "UPDATE t\nerror -11, why, lost\n"},
    {{EXEC("COMMIT")}, {NULL}, "refused\n"},
    {{EXEC("CALL p()")}, {"=0", "=0", NOTHING}, BEGINS "CALL p()\n" COUNTS_THEM "rows 0, changed 0\n"},
    {{EXEC("CALL p()")},
     {"=0", "=0", "!1317", NOTHING},
     BEGINS "CALL p()\n" COUNTS_THEM COUNTS_THEM "rows 0, changed 0\n"},
    {{EXEC("CALL p()")},
     {"=0", "=0", COUNTS("1", "0")},
     BEGINS "CALL p()\n" COUNTS_THEM "error -13, why, lost\n"},
    {{EXEC("CALL p()")}, {"=0", "=0", "!1142"}, BEGINS "CALL p()\n" COUNTS_THEM "error -13, why, lost\n"},
    /* two phases */
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=3", WROTE, "=1", "=0", "=0"},
     UPDATES COUNTS_THEM WRITES_RECEIPT PREPARES "DONE thread=1\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", NOTHING, "=0", "=0"},
     BEGINS "UPDATE t\nrows 0, changed 0\n" COUNTS_THEM COMMITS "READ_ONLY\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", NOTHING, "=0", "!1402", "=0", "=0"},
     BEGINS "UPDATE t\nrows 0, changed 0\n" COUNTS_THEM COMMITS ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=3", "!1142", "=0", "=0"},
     UPDATES COUNTS_THEM ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=3", WROTE, "!1142", "=0", "=0"},
     UPDATES COUNTS_THEM WRITES_RECEIPT ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=3", WROTE, "=1", "=0", "!1402", "!1398", "=0"},
     UPDATES COUNTS_THEM WRITES_RECEIPT PREPARES ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=3", WROTE, "=1", "=0", "!1402", "!1398", "!1397"},
     UPDATES COUNTS_THEM WRITES_RECEIPT PREPARES ROLLS_BACK "UNKNOWN, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=3", WROTE, "=1", "=0", "!1402", "!1398", "!1399"},
     UPDATES COUNTS_THEM WRITES_RECEIPT PREPARES ROLLS_BACK "UNKNOWN, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=3", WROTE, "=1", "=0", "lost"},
     UPDATES COUNTS_THEM WRITES_RECEIPT PREPARES "UNKNOWN, why\n"},
    {{EXEC("UPDATE t"), PREPARE}, {"=0", "=3", "lost"}, UPDATES COUNTS_THEM "REFUSED, why\n"},
    /* the session that prepared it finishes it */
    {{EXEC("UPDATE t"), PREPARE, FINISH},
     {"=0", "=3", WROTE, "=1", "=0", "=0", "=0"},
     UPDATES COUNTS_THEM WRITES_RECEIPT PREPARES
     "DONE thread=1\nXA COMMIT X'00000000000000010000000000000002\nDONE\n"},
    {{EXEC("UPDATE t"), PREPARE, FINISH},
     {"=0", "=3", WROTE, "=1", "=0", "=0", "!1397"},
     UPDATES COUNTS_THEM WRITES_RECEIPT PREPARES
     "DONE thread=1\nXA COMMIT X'00000000000000010000000000000002\nUNKNOWN, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE, FINISH, FINISH},
     {"=0", "=3", WROTE, "=1", "=0", "=0", "!1399", "=0"},
     UPDATES COUNTS_THEM WRITES_RECEIPT PREPARES
     "DONE thread=1\nXA COMMIT X'00000000000000010000000000000002\nFAILED, as the server says\nXA COMMIT "
     "X'00000000000000010000000000000002\nDONE\n"},
    /* one phase */
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=0", "=3", NOTHING, "=0", "=0"},
     UPDATES COUNTS_THEM "DONE\n" COMMITS "DONE\n"},
    {{EXEC("UPDATE t"), PROVE, ABANDON},
     {"=0", "=3", "!1142", "=0", "=0"},
     UPDATES COUNTS_THEM "REFUSED, as the server says\n" ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), PROVE, ABANDON},
     {"=0", "!1062", WROTE, "=0", "=0"},
     BEGINS "UPDATE t\nerror -16, as the server says\n" COUNTS_THEM "REFUSED, as the server says\n" ROLLS_BACK
            "DONE\n"},
    {{EXEC("UPDATE t"), PROVE, ABANDON},
     {"=0", "=3", WROTE, "!1142", "=0", "=0"},
     UPDATES COUNTS_THEM WRITES_RECEIPT "REFUSED, as the server says\n" ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), PROVE}, {"=0", "=3", "lost"}, UPDATES COUNTS_THEM "REFUSED, why\nlost, why\n"},
    /* away */
    {{EXEC("UPDATE t"), AT_ONCE PROVE, ABANDON},
     {"=0", "=3", WROTE, "=0", "=0"},
     UPDATES COUNTS_THEM "REFUSED, why\n" ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), ABANDON}, {"=0", "=3", "=0", "=0"}, UPDATES ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), ABANDON}, {"=0", "=3", "!1398", "!1399"}, UPDATES ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), ABANDON},
     {"=0", "=3", "lost"},
     UPDATES "XA END X'00000000000000010000000000000002000\nDONE\n"},
};

static void test_answers(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++)
        kit_play(&kit_mariadb, &situations[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_answers)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
