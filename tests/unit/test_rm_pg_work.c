/* Tests of a branch's work in PostgreSQL: its statements, and how it is prepared, committed alone or rolled
 * back; for each answer that the server can give, what is sent next and what is reported. */
#include "tests/unit/rm_work_kit.h"

#define VOTE "(7|7|0/100|on|warning)"
#define PREPARED VOTE, "=PREPARE TRANSACTION", "=DISCARD ALL"

/* What is sent and reported again and again. Of a long statement it is the beginning. */
#define PREPARES "SELECT pg_catalog.pg_current_xact_id_if_assi\nPREPARE TRANSACTION 'g'\nDISCARD ALL\n"
#define ASKS_WHAT_IT_HOLDS "SELECT (pg_catalog.pg_current_xact_id_if_ass\n"
#define ASKS_XID "SELECT CASE WHEN true THEN pg_catalog.pg_cur\n"
#define ASKS_XID_IF_IT_HOLDS "SELECT CASE WHEN (pg_catalog.pg_current_xact\n"
#define UPDATES "BEGIN\nUPDATE t\nrows 0, changed 3\n"
#define READS "BEGIN\nSELECT 1\nrows 1, changed 0\n"

static const struct kit_situation situations[] = {
    /* statements */
    {{EXEC("SELECT 1")}, {"=BEGIN", "(a|NULL)"}, READS},
    {{EXEC("SELECT 1"), EXEC("SELECT 1")},
     {"=BEGIN", "(1)(2)", "(1)"},
     "BEGIN\nSELECT 1\nrows 2, changed 0\nSELECT 1\nrows 1, changed 0\n"},
    {{EXEC("SELECT 1")}, {"=BEGIN", "()"}, "BEGIN\nSELECT 1\nno rows of 1 columns\n"},
    {{EXEC("UPDATE t")}, {"=BEGIN", "=UPDATE 3"}, UPDATES},
    {{EXEC("UPDATE t"), EXEC("DELETE t")},
     {"=BEGIN", "=UPDATE 3", "=DELETE 2"},
     UPDATES "DELETE t\nrows 0, changed 2\n"},
    {{EXEC("UPDATE t")}, {"=BEGIN", "!23505"}, "BEGIN\nUPDATE t\nerror -16, as the server says\n"},
    {{EXEC("UPDATE t")}, {"=BEGIN", "lost"}, "BEGIN\nUPDATE t\nerror -11, why, lost\n"},
    {{EXEC("COMMIT")}, {NULL}, "refused\n"},
    {{EXEC("CALL p()")}, {"=BEGIN", "=COMMIT"}, "BEGIN\nCALL p()\nerror -13, why, lost\n"},
    /* two phases */
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", PREPARED},
     UPDATES PREPARES "DONE xid=7 sys=71 tli=1 lsn=0/100\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 0", "(f)", "=COMMIT"},
     "BEGIN\nUPDATE t\nrows 0, changed 0\n" ASKS_WHAT_IT_HOLDS "COMMIT\nREAD_ONLY\nDISCARD ALL\n"},
    {{EXEC("SELECT 1"), PREPARE},
     {"=BEGIN", "(1)", "(f)", "=COMMIT", "=DISCARD ALL"},
     READS ASKS_WHAT_IT_HOLDS "COMMIT\nREAD_ONLY\nDISCARD ALL\n"},
    {{EXEC("SELECT 1"), PREPARE},
     {"=BEGIN", "(1)", "(f)", "!40001", "=DISCARD ALL"},
     READS ASKS_WHAT_IT_HOLDS "COMMIT\nREFUSED, as the server says\nDISCARD ALL\n"},
    {{EXEC("SELECT 1"), PREPARE},
     {"=BEGIN", "(1)", "(t)", PREPARED},
     READS ASKS_WHAT_IT_HOLDS PREPARES "DONE xid=7 sys=71 tli=1 lsn=0/100\n"},
    {{EXEC("SELECT 1"), PREPARE},
     {"=BEGIN", "(1)", "!57014", "=ROLLBACK", "=DISCARD ALL"},
     READS ASKS_WHAT_IT_HOLDS "ROLLBACK\nREFUSED, as the server says\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "!23505", "=ROLLBACK", "=DISCARD ALL"},
     "BEGIN\nUPDATE t\nerror -16, as the server says\nROLLBACK\nREFUSED, why\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "!23503", "=DISCARD ALL"},
     UPDATES PREPARES "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "!0A000", "=DISCARD ALL"},
     UPDATES PREPARES "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "=ROLLBACK", "=DISCARD ALL"},
     UPDATES PREPARES "REFUSED, why\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "~PREPARE TRANSACTION", "=DISCARD ALL"},
     UPDATES PREPARES "UNKNOWN xid=7 sys=71 tli=1 lsn=0/100, why\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "lost"},
     UPDATES "SELECT pg_catalog.pg_current_xact_id_if_assi\nPREPARE TRANSACTION 'g'\nUNKNOWN, why\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "=PREPARE TRANSACTION", "!57014", "=DISCARD ALL"},
     UPDATES PREPARES "DONE xid=7 sys=71 tli=1 lsn=0/100\nDISCARD ALL\n"},
    {{EXEC("SELECT 1"), PREPARE}, {"=BEGIN", "(1)", "lost"}, READS ASKS_WHAT_IT_HOLDS "REFUSED, why\n"},
    /* with the last statement */
    {{LAST("UPDATE t")},
     {"=BEGIN", "=UPDATE 3", PREPARED},
     "BEGIN\nUPDATE t\n" PREPARES "rows 0, changed 3\nDONE xid=7 sys=71 tli=1 lsn=0/100\n"},
    {{LAST("SELECT 1")},
     {"=BEGIN", "(1)", "(f)", "=COMMIT", "=DISCARD ALL"},
     READS ASKS_WHAT_IT_HOLDS "COMMIT\nREAD_ONLY\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), LAST("SELECT 1")},
     {"=BEGIN", "=UPDATE 3", "(1)", PREPARED},
     UPDATES "SELECT 1\n" PREPARES "rows 1, changed 0\nDONE xid=7 sys=71 tli=1 lsn=0/100\n"},
    {{LAST("UPDATE t")},
     {"=BEGIN", "!23505", "=DISCARD ALL"},
     "BEGIN\nUPDATE t\nDISCARD ALL\nerror -16, as the server says\n"},
    {{LAST("UPDATE t")},
     {"=BEGIN", "=UPDATE 3", VOTE, "!23503", "=DISCARD ALL"},
     "BEGIN\nUPDATE t\n" PREPARES "rows 0, changed 3\nREFUSED, as the server says\n"},
    /* one phase */
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=BEGIN", "=UPDATE 3", "(7|1.5/00000001)", "=COMMIT", "=DISCARD ALL"},
     UPDATES ASKS_XID "DONE xid=7 epoch=1.5/00000001\nCOMMIT\nDONE xid=7 epoch=1.5/00000001\nDISCARD ALL\n"},
    {{EXEC("SELECT 1"), PROVE, ONE_PHASE},
     {"=BEGIN", "(1)", "(NULL|1.5/00000001)", "=COMMIT", "=DISCARD ALL"},
     READS ASKS_XID_IF_IT_HOLDS "DONE\nCOMMIT\nDONE\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=BEGIN", "=UPDATE 3", "(7|1.5/00000001)", "~COMMIT", "=DISCARD ALL"},
     UPDATES ASKS_XID
     "DONE xid=7 epoch=1.5/00000001\nCOMMIT\nUNKNOWN xid=7 epoch=1.5/00000001, why\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=BEGIN", "=UPDATE 3", "(7|1.5/00000001)", "=ROLLBACK", "=DISCARD ALL"},
     UPDATES ASKS_XID "DONE xid=7 epoch=1.5/00000001\nCOMMIT\nREFUSED, why\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=BEGIN", "=UPDATE 3", "(7|1.5/00000001)", "!23503", "=DISCARD ALL"},
     UPDATES ASKS_XID "DONE xid=7 epoch=1.5/00000001\nCOMMIT\nREFUSED, as the server says\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=BEGIN", "=UPDATE 3", "(7|1.5/00000001)", "lost"},
     UPDATES ASKS_XID "DONE xid=7 epoch=1.5/00000001\nCOMMIT\nUNKNOWN xid=7 epoch=1.5/00000001, why\n"},
    {{EXEC("SELECT 1"), PROVE, ONE_PHASE},
     {"=BEGIN", "(1)", "(NULL|1.5/00000001)", "lost"},
     READS ASKS_XID_IF_IT_HOLDS "DONE\nCOMMIT\nREFUSED, why\n"},
    {{EXEC("UPDATE t"), PROVE},
     {"=BEGIN", "!23505", "!25P02"},
     "BEGIN\nUPDATE t\nerror -16, as the server says\n" ASKS_XID_IF_IT_HOLDS "REFUSED, why\n"},
    {{EXEC("UPDATE t"), PROVE}, {"=BEGIN", "=UPDATE 3", "lost"}, UPDATES ASKS_XID "REFUSED, why\nlost, why\n"},
    /* away */
    {{EXEC("UPDATE t"), AT_ONCE PROVE, ABANDON},
     {"=BEGIN", "=UPDATE 3", "(7|1.5/00000001)", "=ROLLBACK", "=DISCARD ALL"},
     UPDATES ASKS_XID "REFUSED, why\nROLLBACK\nDONE\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), ABANDON},
     {"=BEGIN", "=UPDATE 3", "=ROLLBACK", "=DISCARD ALL"},
     UPDATES "ROLLBACK\nDONE\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), ABANDON}, {"=BEGIN", "=UPDATE 3", "lost"}, UPDATES "ROLLBACK\nDONE\n"},
    {{EXEC("UPDATE t"), EXEC("SELECT 1"), PROVE, ABANDON},
     {"=BEGIN", "=UPDATE 3", "(1)", "(7|1.5/00000001)", "=ROLLBACK", "!XX000"},
     UPDATES "SELECT 1\nrows 1, changed 0\n" ASKS_XID
             "DONE xid=7 epoch=1.5/00000001\nROLLBACK\nDONE\nDISCARD ALL\n"},
};

static void test_answers(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++)
        kit_play(&kit_pg, &situations[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_answers)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
