/* Tests of a branch's work in PostgreSQL: its statements, and how it is prepared, committed alone or rolled
 * back; for each answer that the server can give, what is sent next and what is reported. */
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_work_kit.h"

#define VOTE "(7|0/100||on|NULL|on|on|warning)"
#define PREPARED VOTE, "=PREPARE TRANSACTION", "=DISCARD ALL"

/* Recurring parts of the expected log. */
#define TRIES_PREPARE "<assign xid>\nPREPARE TRANSACTION 'g'\n"
#define PREPARES TRIES_PREPARE "DISCARD ALL\n"
#define ASKS_WHAT_IT_HOLDS "<what the branch holds>\n"
#define ASKS_XID "<assign xid>\n"
#define ASKS_XID_IF_IT_HOLDS "<assign xid if the branch holds anything>\n"
#define UPDATES "BEGIN\nUPDATE t\nrows 0, changed 3\n"
#define STOPPED "CANCEL -- 1\nerror -11, why\n"
#define FINDS_BACKEND "<query with a safe search path>\n"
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
     UPDATES TRIES_PREPARE "REFUSED, as the server says\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "!0A000", "=DISCARD ALL"},
     UPDATES TRIES_PREPARE "REFUSED, as the server says\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "=ROLLBACK", "=DISCARD ALL"},
     UPDATES PREPARES "REFUSED, why\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "~PREPARE TRANSACTION", "=DISCARD ALL"},
     UPDATES PREPARES "UNKNOWN xid=7 sys=71 tli=1 lsn=0/100, why\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "lost"},
     UPDATES "<assign xid>\nPREPARE TRANSACTION 'g'\nUNKNOWN, why\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=BEGIN", "=UPDATE 3", VOTE, "=PREPARE TRANSACTION", "!57014", "=DISCARD ALL"},
     UPDATES PREPARES "DONE xid=7 sys=71 tli=1 lsn=0/100\nDISCARD ALL\n"},
    {{EXEC("SELECT 1"), PREPARE}, {"=BEGIN", "(1)", "lost"}, READS ASKS_WHAT_IT_HOLDS "REFUSED, why\n"},
    /* prepared together with the last statement */
    {{LAST("UPDATE t")},
     {"=BEGIN", "=UPDATE 3", PREPARED},
     "BEGIN\nUPDATE t\n" PREPARES "rows 0, changed 3\nDONE xid=7 sys=71 tli=1 lsn=0/100\n"},
    {{LAST("SELECT 1")},
     {"=BEGIN", "(1)", "(f)", "=COMMIT", "=DISCARD ALL"},
     READS ASKS_WHAT_IT_HOLDS "COMMIT\nREAD_ONLY\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), LAST("SELECT 1")},
     {"=BEGIN", "=UPDATE 3", "(1)", PREPARED},
     UPDATES "SELECT 1\n" PREPARES "rows 1, changed 0\nDONE xid=7 sys=71 tli=1 lsn=0/100\n"},
    {{LAST("UPDATE t")}, {"=BEGIN", "!23505"}, "BEGIN\nUPDATE t\nerror -16, as the server says\n"},
    {{LAST("UPDATE t")},
     {"=BEGIN", "=UPDATE 3", VOTE, "!23503", "=DISCARD ALL"},
     "BEGIN\nUPDATE t\n" TRIES_PREPARE "rows 0, changed 3\nREFUSED, as the server says\nDISCARD ALL\n"},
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
    /* abandoned */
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
    /* abandoned while the server works */
    {{HOLD, EXEC("SELECT 1"), ABANDON, LET_GO, KEPT},
     {"=BEGIN", "!57014", "=", "=ROLLBACK"},
     "BEGIN\nSELECT 1\n" STOPPED "ROLLBACK\nDONE\nclosed\n"},
    {{HOLD, EXEC("SELECT 1"), ABANDON, LET_GO}, {"!57014", "="}, "BEGIN\n" STOPPED "DONE\n"},
    {{HOLD, EXEC("CALL p()"), ABANDON, LET_GO},
     {"=BEGIN", "=COMMIT", "="},
     "BEGIN\nCALL p()\nCANCEL -- 1\nerror -13, why\nHEURISTIC_COMMIT, why\n"},
    {{HOLD, LAST("UPDATE t"), ABANDON, LET_GO},
     {"=BEGIN", "=UPDATE 3", PREPARED, "=", "=ROLLBACK PREPARED"},
     "BEGIN\nUPDATE t\n" PREPARES STOPPED "ROLLBACK PREPARED 'g'\nDONE\n"},
    {{HOLD, LAST("UPDATE t"), ABANDON, LET_GO},
     {"=BEGIN", "=UPDATE 3", PREPARED, "=", "!42704"},
     "BEGIN\nUPDATE t\n" PREPARES STOPPED "ROLLBACK PREPARED 'g'\nDONE\n"},
    {{HOLD, LAST("UPDATE t"), ABANDON, LET_GO},
     {"=BEGIN", "=UPDATE 3", PREPARED, "=", "!57014"},
     "BEGIN\nUPDATE t\n" PREPARES STOPPED "ROLLBACK PREPARED 'g'\nUNKNOWN, as the server says\n"},
    /* a silent server has five seconds for a rollback */
    {{EXEC("SELECT 1"), ABANDON, WAIT(4999), WAIT(1), WAIT(3000)},
     {"=BEGIN", "silent", "=", "()", "()", "()", "()", "()"},
     "BEGIN\nSELECT 1\nCANCEL -- 1\n" FINDS_BACKEND FINDS_BACKEND FINDS_BACKEND FINDS_BACKEND
     "waited\nerror -11, why\nDONE\n" FINDS_BACKEND "waited\nwaited\n"},
    {{EXEC("UPDATE t"), ABANDON, WAIT(4999), WAIT(1)},
     {"=BEGIN", "=UPDATE 3", "silent"},
     UPDATES "ROLLBACK\nwaited\nDONE\nwaited\n"},
    {{EXEC("UPDATE t"), PROVE, ABANDON, WAIT(4999), WAIT(1)},
     {"=BEGIN", "=UPDATE 3", "silent"},
     UPDATES ASKS_XID "waited\nREFUSED, why\nDONE\nwaited\n"},
    /* whether the pool keeps the connection */
    {{EXEC("UPDATE t"), ABANDON, KEPT},
     {"=BEGIN", "=UPDATE 3", "=ROLLBACK", "=DISCARD ALL"},
     UPDATES "ROLLBACK\nDONE\nDISCARD ALL\nfree\n"},
    {{EXEC("UPDATE t"), ABANDON, KEPT},
     {"=BEGIN", "=UPDATE 3", "=ROLLBACK", "!57014"},
     UPDATES "ROLLBACK\nDONE\nDISCARD ALL\nclosed\n"},
    {{EXEC("UPDATE t"), ABANDON, WAIT(10000), KEPT},
     {"=BEGIN", "=UPDATE 3", "=ROLLBACK", "silent"},
     UPDATES "ROLLBACK\nDONE\nDISCARD ALL\nwaited\nclosed\n"},
    {{EXEC("CALL p()"), KEPT}, {"=BEGIN", "=COMMIT"}, "BEGIN\nCALL p()\nerror -13, why, lost\nclosed\n"},
    {{EXEC("ROLLBACK TO s"), KEPT},
     {"=BEGIN", "=ROLLBACK"},
     "BEGIN\nROLLBACK TO s\nrows 0, changed 0\ntaken\n"},
    {{EXEC("SELECT 1"), KEPT}, {"!57014", "=DISCARD ALL"}, "BEGIN\nerror -16, why, lost\nDISCARD ALL\nfree\n"},
    /* values, rows and reasons */
    {{VALUES("SELECT $1"), CELLS, VALUES("UPDATE t"), CELLS},
     {"=BEGIN", "(a|NULL)(|b)", "=UPDATE 1"},
     "BEGIN\nSELECT $1 -- one,NULL,\nrows 2, changed 0\ncolumn column a NULL  b \n"
     "UPDATE t -- one,NULL,\nrows 0, changed 1\n\n"},
    {{EXEC("UPDATE t"), PREPARE, SAYS("in a transaction of its own")},
     {"=BEGIN", "=UPDATE 3", VOTE, "!0A000", "=DISCARD ALL"},
     UPDATES TRIES_PREPARE "REFUSED, as the server says\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PROVE},
     {"=BEGIN", "=UPDATE 3", "!57014"},
     UPDATES ASKS_XID "REFUSED, as the server says\n"},
    {{LAST("UPDATE t"), PREPARE, SAYS("had failed")},
     {"=BEGIN", "!23505", "=ROLLBACK", "=DISCARD ALL"},
     "BEGIN\nUPDATE t\nerror -16, as the server says\nROLLBACK\nREFUSED, why\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), HOLD, PREPARE, HANG_UP, LOOK_UP, SENT("pid OPERATOR(pg_catalog.=) 1 "),
      SENT("'2024-01-01'")},
     {"=BEGIN", "=UPDATE 3", PREPARED, "(0)", "()"},
     UPDATES PREPARES "UNKNOWN, why\n<session>\n"
                      "<prepared branches>\nNOT_FOUND\n"},
    {{EXEC("COPY t TO STDOUT"), SAYS("COPY is not possible"), KEPT},
     {"=BEGIN", "copy"},
     "BEGIN\nCOPY t TO STDOUT\nerror -11, why, lost\nclosed\n"},
    {{EXEC("UPDATE t"), ABANDON, KEPT}, {"=BEGIN", "=UPDATE 3", "=BEGIN"}, UPDATES "ROLLBACK\nDONE\nclosed\n"},
    {{EXEC("UPDATE t"), PREPARE, SAYS("57014")},
     {"=BEGIN", "=UPDATE 3", "!57014", "=ROLLBACK", "=DISCARD ALL"},
     UPDATES "<assign xid>\nROLLBACK\n"
             "REFUSED, as the server says\nDISCARD ALL\n"},
    {{EXEC("UPDATE t"), PROVE, SAYS("had failed")},
     {"=BEGIN", "=UPDATE 3", "!25P02"},
     UPDATES ASKS_XID "REFUSED, why\n"},
};

TEST(test_answers)
{
    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++)
        kit_play(&kit_pg, &situations[i]);
}
