/* Tests of a branch's work in MariaDB: its statements, and how it is prepared, committed alone or rolled back;
 * for each answer that the server can give, what is sent next and what is reported. */
#include <sys/random.h>

#include "participant/mariadb/driver.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_work_kit.h"

/* The session's counters: ended branches, and rows deleted, updated and written. */
#define COUNTS(ends, writes)                                                                                  \
    "(Com_begin|0)(Com_commit|0)(Com_rollback|0)(Com_xa_end|" ends ")(Com_xa_start|1)(Handler_delete|" writes \
    ")(Handler_update|0)(Handler_write|0)"
#define NOTHING COUNTS("0", "0")
#define WROTE COUNTS("0", "2")

/* The statements that the driver sends, as the log shows them. */
#define UPDATES "XA START xid\nUPDATE t\nrows 0, changed 3\n"
#define MAY_WRITE "XA START xid\nUPDATE t\nrows 0, changed 0\n" /* but a trigger may have written */
#define BEGINS "XA START xid\n"
#define COUNTS_THEM "<counters>\n"
#define WRITES_RECEIPT "<write receipt>\n"
#define PREPARES "XA END xid\nXA PREPARE xid\n"
#define ROLLS_BACK "XA END xid\nXA ROLLBACK xid\n"
#define COMMITS "XA END xid\nXA COMMIT xid ONE PHASE\n"
#define ENDS "XA END xid\n"
#define KEY "00000000000000010000000000000002000000000000000300000000000000040001"
#define RECEIPT "receipt=" KEY "abababababababab at=100"
#define PROVES MAY_WRITE COUNTS_THEM WRITES_RECEIPT "DONE " RECEIPT "\n"
#define IN_A_BLOCK "<write receipt, commit and flush>\n"
#define BINDS BEGINS "SELECT ?, ?, ? -- one,NULL,\n"

/* Makes the random tail of a receipt's key predictable. */
ssize_t getrandom(void *buffer, size_t length, unsigned flags)
{
    (void)flags;
    memset(buffer, 0xab, length);
    return (ssize_t)length;
}

static void keep_old_receipts(void)
{
    rm_mariadb_of(k.rm)->prune_at_ms = UINT64_MAX;
}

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
    /* changed rows make the counters unnecessary */
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=3", "=1", "=0", "=0"},
     UPDATES WRITES_RECEIPT PREPARES "DONE thread=1\n"},
    {{EXEC("UPDATE t"), PROVE}, {"=0", "=3", "(100|1)"}, UPDATES WRITES_RECEIPT "DONE " RECEIPT "\n"},
    /* two phases */
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", WROTE, "=1", "=0", "=0"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES "DONE thread=1\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", NOTHING, "=0", "=0"},
     BEGINS "UPDATE t\nrows 0, changed 0\n" COUNTS_THEM COMMITS "READ_ONLY\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", NOTHING, "=0", "!1402", "=0", "=0"},
     BEGINS "UPDATE t\nrows 0, changed 0\n" COUNTS_THEM COMMITS ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", "!1142", "=0", "=0"},
     MAY_WRITE COUNTS_THEM ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", WROTE, "!1142", "=0", "=0"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", WROTE, "=1", "=0", "!1402", "!1398", "=0"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", WROTE, "=1", "=0", "!1402", "!1398", "!1397"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES ROLLS_BACK "UNKNOWN, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", WROTE, "=1", "=0", "!1402", "!1398", "!1399"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES ROLLS_BACK "UNKNOWN, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", WROTE, "=1", "=0", "lost"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES "UNKNOWN, why\n"},
    {{EXEC("UPDATE t"), PREPARE}, {"=0", "=0", "lost"}, MAY_WRITE COUNTS_THEM "REFUSED, why\n"},
    /* finished by the session that prepared the branch */
    {{EXEC("UPDATE t"), PREPARE, FINISH},
     {"=0", "=0", WROTE, "=1", "=0", "=0", "=0"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES "DONE thread=1\nXA COMMIT xid\nDONE\n"},
    {{EXEC("UPDATE t"), PREPARE, FINISH},
     {"=0", "=0", WROTE, "=1", "=0", "=0", "!1397"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES
     "DONE thread=1\nXA COMMIT xid\nUNKNOWN, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE, FINISH, FINISH},
     {"=0", "=0", WROTE, "=1", "=0", "=0", "!1399", "=0"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES
     "DONE thread=1\nXA COMMIT xid\nFAILED, as the server says\nXA COMMIT xid\nDONE\n"},
    /* one phase */
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=0", "=0", NOTHING, "=0", "=0"},
     MAY_WRITE COUNTS_THEM "DONE\n" COMMITS "DONE\n"},
    {{EXEC("UPDATE t"), PROVE, ABANDON},
     {"=0", "=0", "!1142", "=0", "=0"},
     MAY_WRITE COUNTS_THEM "REFUSED, as the server says\n" ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), PROVE, ABANDON},
     {"=0", "!1062", WROTE, "=0", "=0"},
     BEGINS "UPDATE t\nerror -16, as the server says\n" COUNTS_THEM "REFUSED, as the server says\n" ROLLS_BACK
            "DONE\n"},
    {{EXEC("UPDATE t"), PROVE, ABANDON},
     {"=0", "=0", WROTE, "!1142", "=0", "=0"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT "REFUSED, as the server says\n" ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), PROVE}, {"=0", "=0", "lost"}, MAY_WRITE COUNTS_THEM "REFUSED, why\nlost, why\n"},
    /* abandoned */
    {{EXEC("UPDATE t"), AT_ONCE PROVE, ABANDON},
     {"=0", "=0", WROTE, "=0", "=0"},
     MAY_WRITE COUNTS_THEM "REFUSED, why\n" ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), ABANDON}, {"=0", "=3", "=0", "=0"}, UPDATES ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), ABANDON}, {"=0", "=3", "!1398", "!1399"}, UPDATES ROLLS_BACK "DONE\n"},
    {{EXEC("UPDATE t"), ABANDON}, {"=0", "=3", "lost"}, UPDATES "XA END xid\nDONE\n"},
    /* one phase with a receipt; if the server doesn't force that to the disk, the branch is prepared first */
    {{EXEC("UPDATE t"), PROVE, SENT(KEY "abababababababab'"), ONE_PHASE, KEPT},
     {"=0", "=0", WROTE, "(100|1)", "=0", "=0"},
     PROVES COMMITS "DONE " RECEIPT "\nfree\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=0", "=0", WROTE, "(100|1)", "=0", "lost"},
     PROVES COMMITS "UNKNOWN " RECEIPT ", why\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=0", "=0", WROTE, "(100|1)", "!1399", "=0", "!1397"},
     PROVES ENDS ROLLS_BACK "REFUSED, as the server says\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE, KEPT},
     {"=0", "=0", WROTE, "(100|1)", "=0", "!1399", "=0", "!1397"},
     PROVES COMMITS ROLLS_BACK "UNKNOWN " RECEIPT ", as the server says\nclosed\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE, SENT(KEY "'")},
     {"=0", "=0", WROTE, "(100|0)", "=0"},
     PROVES IN_A_BLOCK "DONE " RECEIPT "\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=0", "=0", WROTE, "(100|0)", "lost"},
     PROVES IN_A_BLOCK "UNKNOWN " RECEIPT ", why\n"},
    {{EXEC("UPDATE t"), PROVE, ONE_PHASE},
     {"=0", "=0", NOTHING, "=0", "lost"},
     MAY_WRITE COUNTS_THEM "DONE\n" COMMITS "REFUSED, why\n"},
    {{EXEC("UPDATE t"), PROVE, EXEC("UPDATE t")},
     {"=0", "=0", WROTE, "!1142"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT "REFUSED, as the server says\nrefused\n"},
    {{EXEC("UPDATE t"), PROVE, PROVE},
     {"=0", "=0", WROTE, "!1142", WROTE},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT "REFUSED, as the server says\n" COUNTS_THEM
                                          "REFUSED, as the server says\n"},
    /* abandoned while the server works */
    {{EXEC("UPDATE t"), HOLD, EXEC("DELETE t"), ABANDON, LET_GO, KEPT},
     {"=0", "=3", "!1317", "=0", "=0", "=0"},
     UPDATES "DELETE t\nKILL QUERY 1\nerror -11, why\n" ROLLS_BACK "DONE\nclosed\n"},
    {{EXEC("UPDATE t"), HOLD, EXEC("CALL p()"), ABANDON, LET_GO},
     {"=0", "=3", "=0", "lost", COUNTS("1", "0")},
     UPDATES "CALL p()\nKILL QUERY 1\n" COUNTS_THEM "error -13, why\nHEURISTIC_COMMIT, why\n"},
    /* a silent server has five seconds for a rollback */
    {{EXEC("DELETE t"), ABANDON, WAIT(4999), WAIT(1)},
     {"=0", "silent", "silent"},
     BEGINS "DELETE t\nKILL QUERY 1\nwaited\nerror -11, why\nDONE\nwaited\n"},
    {{EXEC("UPDATE t"), ABANDON, WAIT(4999), WAIT(1)},
     {"=0", "=3", "silent"},
     UPDATES ENDS "waited\nDONE\nwaited\n"},
    {{EXEC("UPDATE t"), PROVE, ABANDON, WAIT(4999), WAIT(1)},
     {"=0", "=0", "silent"},
     MAY_WRITE COUNTS_THEM "waited\nREFUSED, why\nDONE\nwaited\n"},
    /* whether the pool keeps the connection */
    {{EXEC("UPDATE t"), ABANDON, KEPT}, {"=0", "=3", "=0", "!1613"}, UPDATES ROLLS_BACK "DONE\nfree\n"},
    {{EXEC("UPDATE t"), ABANDON, KEPT}, {"=0", "=3", "=0", "!1399"}, UPDATES ROLLS_BACK "DONE\nclosed\n"},
    {{EXEC("CALL p()"), KEPT},
     {"=0", "=0", COUNTS("1", "0")},
     BEGINS "CALL p()\n" COUNTS_THEM "error -13, why, lost\nclosed\n"},
    {{EXEC("SELECT f()"), SAYS("victim of a deadlock"), KEPT},
     {"=0", "~0", NOTHING},
     BEGINS "SELECT f()\n" COUNTS_THEM "error -11, why, lost\nclosed\n"},
    {{EXEC("UPDATE t"), PREPARE, KEPT},
     {"=0", "=0", WROTE, "!1142", "=0", "!1397"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT ROLLS_BACK "REFUSED, as the server says\nfree\n"},
    {{EXEC("UPDATE t"), PREPARE, KEPT},
     {"=0", "=0", NOTHING, "=0", "!1402", "=0", "!1397"},
     MAY_WRITE COUNTS_THEM COMMITS ROLLS_BACK "REFUSED, as the server says\nfree\n"},
    {{EXEC("UPDATE t"), PREPARE, KEPT},
     {"=0", "=0", NOTHING, "=0", "=0"},
     MAY_WRITE COUNTS_THEM COMMITS "READ_ONLY\nfree\n"},
    {{EXEC("UPDATE t"), PREPARE, SENT(KEY "'"), KEPT, FINISH, KEPT},
     {"=0", "=0", WROTE, "=1", "=0", "=0", "!1614"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES "DONE thread=1\ntaken\n"
                                                   "XA COMMIT xid\nUNKNOWN, as the server says\nclosed\n"},
    {{EXEC("UPDATE t"), PREPARE, LOOK_UP, SENT("ID = 1")},
     {"=0", "=0", WROTE, "=1", "=0", "lost", "!1142"},
     MAY_WRITE COUNTS_THEM WRITES_RECEIPT PREPARES "UNKNOWN, why\n"
                                                   "<session>\nUNKNOWN, why\n"},
    /* several results, and errors after rows */
    {{EXEC("SELECT 1"), CELLS},
     {"=0", "(a|NULL)&(b)&=2&=3"},
     BEGINS "SELECT 1\nrows 1, changed 5\ncolumn column a NULL \n"},
    {{EXEC("SELECT 1")},
     {"=0", "(a)&!1213", "(Error|1213|x)"},
     BEGINS "SELECT 1\nSHOW WARNINGS LIMIT 100\nerror -16, as the server says\n"},
    {{EXEC("SELECT 1")}, {"=0", "(a)!1242"}, BEGINS "SELECT 1\nerror -16, as the server says\n"},
    {{EXEC("UPDATE t"), PREPARE},
     {"=0", "=0", "(a|1)!1317", "=0", "=0"},
     MAY_WRITE COUNTS_THEM ROLLS_BACK "REFUSED, as the server says\n"},
    /* bound values */
    {{VALUES("SELECT ?, ?, ?"), CELLS},
     {"=0", "(*127|NULL|*128)(a||*300)(NULL|*129|b)"},
     BINDS "rows 3, changed 0\ncolumn column column *127 NULL *128 a  *300 NULL *129 b \n"},
    {{VALUES("SELECT ?, ?, ?"), CELLS, EXEC("DELETE t")},
     {"=0", "(a)&(b|c)&=2", "=0"},
     BINDS "rows 1, changed 2\ncolumn a \nDELETE t\nrows 0, changed 0\n"},
    {{VALUES("SELECT ?, ?, ?")}, {"=0", "=2&=3"}, BINDS "rows 0, changed 5\n"},
    {{VALUES("SELECT ?, ?, ?")}, {"=0", "!1062"}, BINDS "error -16, as the server says\n"},
    {{VALUES("SELECT ?, ?, ?")}, {"=0", "(a)!1242"}, BINDS "error -16, as the server says\n"},
    {{VALUES("SELECT ?, ?, ?")}, {"=0", "lost"}, BINDS "error -11, why, lost\n"},
    {{VALUES("SELECT ?, ?, ?")}, {"=0", "(a)!1927"}, BINDS "error -11, without the error, lost\n"},
    {{VALUES("SELECT ?"), SAYS("1210: the statement has 1 placeholders (?), and 3 values")},
     {"=0"},
     BEGINS "error -16, why\n"},
    {{VALUES("SELECT"), SAYS("1064: as the test says")}, {"=0"}, BEGINS "error -16, without the error\n"},
};

TEST(test_answers)
{
    kit_before_steps = keep_old_receipts;
    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++)
        kit_play(&kit_mariadb, &situations[i]);
}

TEST(test_errors_that_end_the_session)
{
    static const char *const errors[] = {"!1053", "!1152", "!1927", "!4031", "!1999", "!3000"};

    for (int i = 0; i < 6; i++) {
        const struct kit_situation s = {{EXEC("DELETE t"), KEPT},
                                        {"=0", errors[i]},
                                        i < 4 ? BEGINS "DELETE t\nerror -11, without the error, lost\nclosed\n"
                                              : BEGINS "DELETE t\nerror -16, as the server says\ntaken\n"};

        kit_play(&kit_mariadb, &s);
    }
}

/* The server has restarted within the same second, so only its stamp differs. */
#define RESTARTED_FACTS "agent|1000000|1|1|1|1|NULL|77"

/* After the server restarts, the id of the work's session may belong to another session. */
TEST(test_only_its_own_session_is_looked_for)
{
    const char *usual = kit_mariadb_facts;

    for (int restarted = 0; restarted <= 1; restarted++) {
        kit_begin(&k, &kit_mariadb, 4, NULL);
        kit_script(&k, "=0", "=3", "!1142");
        work = kit_work(&k);
        assert_non_null(work);
        step(EXEC("UPDATE t"));
        kit_settle(&k);
        kit_mariadb_facts = restarted ? RESTARTED_FACTS : usual;
        db_mock_hang_up(k.server);
        kit_settle(&k);
        step(LOOK_UP);
        kit_settle(&k);
        kit_mariadb_facts = usual;
        kit_assert_has(k.sql, restarted ? "ID = 0" : "ID = 1");
        kit_end(&k);
        kit_ops->end(work);
    }
}

TEST(test_only_its_own_statement_is_cancelled)
{
    const char *usual = kit_mariadb_facts;

    for (int restarted = 0; restarted <= 1; restarted++) {
        kit_begin(&k, &kit_mariadb, 4, NULL);
        kit_script(&k, "=0", "silent", "=0");
        work = kit_work(&k);
        step(EXEC("UPDATE t"));
        kit_settle(&k);
        assert_non_null(strstr(k.sql, "UPDATE t"));
        kit_mariadb_facts = restarted ? RESTARTED_FACTS : usual;
        db_mock_hang_up_one(k.server, 2); /* the spare */
        kit_settle(&k);
        step(ABANDON);
        kit_settle(&k);
        kit_mariadb_facts = usual;
        assert_int_equal(strstr(k.sql, "KILL QUERY") == NULL, restarted);
        kit_end(&k);
        kit_ops->end(work);
    }
}
