/*
 * Tests of finishing a prepared branch in PostgreSQL: for each answer of the server, what the driver sends next
 * and what it reports.
 */
#include "participant/postgresql/driver.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_kit.h"

#define HERE "xid=7 sys=71 tli=1 lsn=0/100"
#define BEFORE "xid=7 sys=71 tli=2 lsn=0/100" /* prepared on another timeline than the server's present one */

/* The statements that the driver sends, as the log shows them. */
#define ASKS_XID "<xid status> -- 7\n"
#define ASKS_STANDBY "<standby>\n"
#define ASKS_OWNER "<prepared branches>\n<prepared branches>\n"
#define ASKS_HISTORY "<history from the file>\n"
#define ASKS_MARKERS ASKS_HISTORY "<markers>\n<end of recovery>\n"
#define LOOKS "<session>\n<prepared branches>\n"
#define COMMITS "COMMIT PREPARED 'g'\n"
#define ROLLS_BACK "ROLLBACK PREPARED 'g'\n"

static const struct kit_question situations[] = {
    {COMMIT, HERE, {"=COMMIT PREPARED"}, COMMITS "DONE " HERE "\n"},
    {COMMIT, NULL, {"=COMMIT PREPARED", NO_STANDBY}, COMMITS ASKS_STANDBY "DONE\n"},
    {COMMIT, NULL, {"~COMMIT PREPARED", NO_STANDBY}, COMMITS ASKS_STANDBY "DONE\n"},
    {COMMIT, NULL, {"~COMMIT PREPARED", SYNCHRONOUS}, COMMITS ASKS_STANDBY "UNKNOWN, why\n"},
    {COMMIT, NULL, {"!42704"}, COMMITS "HAZARD, why\n"},
    {COMMIT, "xid=7", {"!42704", "(committed|0/1)", NO_STANDBY}, COMMITS ASKS_XID ASKS_STANDBY "DONE xid=7\n"},
    {COMMIT, "xid=7", {"!42704", "(aborted|0/1)"}, COMMITS ASKS_XID "HEURISTIC_ROLLBACK xid=7, why\n"},
    {COMMIT, "xid=7", {"!42704", "(in progress|0/1)"}, COMMITS ASKS_XID "UNKNOWN xid=7, why\n"},
    {COMMIT, "xid=7", {"!42704", "(NULL|0/1)"}, COMMITS ASKS_XID "HAZARD xid=7, why\n"},
    {COMMIT, "xid=7", {"!42704", "!22023"}, COMMITS ASKS_XID "HAZARD xid=7, why\n"},
    {COMMIT, "xid=7", {"!42704", "!57014"}, COMMITS ASKS_XID "UNKNOWN xid=7, as the server says\n"},
    {COMMIT, HERE, {"!42704", "(committed|0/FF)"}, COMMITS ASKS_XID "HAZARD " HERE ", why\n"},
    {COMMIT,
     HERE,
     {"!42704", "(committed|0/100)", NO_STANDBY},
     COMMITS ASKS_XID ASKS_STANDBY "DONE " HERE "\n"},
    {COMMIT, "xid=7 sys=72 tli=1 lsn=0/100", {"!42704"}, COMMITS "HAZARD xid=7 sys=72 tli=1 lsn=0/100, why\n"},
    {COMMIT,
     BEFORE,
     {"!42704", "(2\t0/100\tfailover)", "(committed|0/300)", NO_STANDBY "\n"},
     COMMITS ASKS_HISTORY ASKS_XID ASKS_STANDBY "DONE " BEFORE "\n"},
    {COMMIT,
     BEFORE,
     {"!42704", "(2\t0/100\tfailover)", "(aborted|0/300)\n"},
     COMMITS ASKS_HISTORY ASKS_XID "HAZARD " BEFORE ", why\n"},
    {COMMIT, BEFORE, {"!42704", "(2\t0/FF\tfailover)"}, COMMITS ASKS_HISTORY "HAZARD " BEFORE ", why\n"},
    {COMMIT, BEFORE, {"!42704", "(3\t0/200\tfailover)"}, COMMITS ASKS_HISTORY "HAZARD " BEFORE ", why\n"},
    {COMMIT, BEFORE, {"!42704", "!58P01"}, COMMITS ASKS_HISTORY "HAZARD " BEFORE ", why\n"},
    /* The markers are for the xids 6 and 7 of timeline 2, and for xid 9 of timeline 1. */
    {COMMIT,
     BEFORE,
     {"!42704", "!42501", "(4294967305|8589934598|t)", "(NULL|f)", "(committed|0/200)"},
     COMMITS ASKS_MARKERS ASKS_XID "HAZARD " BEFORE ", why\n"},
    {COMMIT,
     BEFORE,
     {"!42704", "!42501", "(4294967305|8589934599|t)", "(NULL|f)", "(committed|0/200)", NO_STANDBY},
     COMMITS ASKS_MARKERS ASKS_XID ASKS_STANDBY "DONE " BEFORE "\n"},
    {COMMIT,
     BEFORE,
     {"!42704", "!42501", "!57014", "(NULL|f)"},
     COMMITS ASKS_MARKERS "UNKNOWN " BEFORE ", as the server says\n"},
    {COMMIT, BEFORE, {"!42704", "!57014"}, COMMITS ASKS_HISTORY "UNKNOWN " BEFORE ", as the server says\n"},
    {COMMIT, NULL, {"!55000"}, COMMITS "UNKNOWN, why\n"},
    {COMMIT, NULL, {"!53100"}, COMMITS "FAILED, as the server says\n"},
    {COMMIT, NULL, {"lost"}, COMMITS "UNKNOWN, why\n"},
    {COMMIT,
     HERE,
     {"!42501", "(app|7|9|t|f)", "(1)", "=SET", "=COMMIT PREPARED"},
     COMMITS ASKS_OWNER "SET ROLE \"app\"\n" COMMITS "DONE " HERE "\n"},
    {COMMIT,
     NULL,
     {"!42501", "(app|7|9|t|f)", "(1)", "!42501", "!42501"},
     COMMITS ASKS_OWNER "SET ROLE \"app\"\n" COMMITS "FAILED xid=7 sys=71 tli=1, as the server says\n"},
    {COMMIT,
     NULL,
     {"!42501", "(boss|7|9|t|t)", "(1)", "!42501", "!42501"},
     COMMITS ASKS_OWNER "SET ROLE \"boss\"\n" COMMITS "FAILED xid=7 sys=71 tli=1, why\n"},
    {COMMIT, NULL, {"!42501", "()", "(0)", "!42704"}, COMMITS ASKS_OWNER COMMITS "HAZARD, why\n"},
    {COMMIT, NULL, {"!42501", "()", "(0)", "!42501"}, COMMITS ASKS_OWNER COMMITS "UNKNOWN, why\n"},
    {COMMIT, NULL, {"!42501", "!57014", "(0)"}, COMMITS ASKS_OWNER "FAILED, as the server says\n"},
    {COMMIT_APPLICATIONS,
     NULL,
     {"(app|7|9|t|f)", "(1)", "=SET", "=COMMIT PREPARED", "=RESET", NO_STANDBY},
     ASKS_OWNER "SET ROLE \"app\"\n" COMMITS "RESET ROLE\n" ASKS_STANDBY "DONE xid=7 sys=71 tli=1\n"},
    {COMMIT_APPLICATIONS, HERE, {"=COMMIT PREPARED"}, COMMITS "DONE " HERE "\n"},
    {ROLLBACK, NULL, {"=ROLLBACK PREPARED"}, ROLLS_BACK "DONE\n"},
    {ROLLBACK, NULL, {"~ROLLBACK PREPARED"}, ROLLS_BACK "DONE\n"},
    {ROLLBACK, NULL, {"!42704"}, ROLLS_BACK "NOT_FOUND\n"},
    {ROLLBACK, "xid=7", {"!42704", "(committed|0/1)"}, ROLLS_BACK ASKS_XID "HEURISTIC_COMMIT xid=7, why\n"},
    {ROLLBACK, "xid=7", {"!42704", "(aborted|0/1)"}, ROLLS_BACK ASKS_XID "NOT_FOUND xid=7\n"},
    {ROLLBACK, "xid=7", {"!42704", "(in progress|0/1)"}, ROLLS_BACK ASKS_XID "NOT_FOUND xid=7\n"},
    {ROLLBACK, "xid=7", {"!42704", "(NULL|0/1)"}, ROLLS_BACK ASKS_XID "NOT_FOUND xid=7\n"},
    {LOOK, NULL, {"(0)", "(agent|7|9|t|f)", NO_STANDBY}, LOOKS ASKS_STANDBY "DONE xid=7 sys=71 tli=1\n"},
    {LOOK, NULL, {"(1)", "()"}, LOOKS "UNKNOWN, why\n"},
    {LOOK, NULL, {"(0)", "()"}, LOOKS "NOT_FOUND\n"},
    {LOOK, NULL, {"(0)", "!57014"}, LOOKS "UNKNOWN, why\n"},
    {LOOK, NULL, {"!57014", "()"}, LOOKS "UNKNOWN, why\n"},
    {STATUS,
     "xid=7 epoch=1.5/00000001",
     {"(committed|1.5/00000001)", NO_STANDBY "\n"},
     ASKS_XID ASKS_STANDBY "DONE xid=7 epoch=1.5/00000001\n"},
    {STATUS,
     "xid=7 epoch=1.5/00000001",
     {"(committed|2.5/00000001)\n"},
     ASKS_XID "HAZARD xid=7 epoch=1.5/00000001, why\n"},
    {STATUS, "xid=7", {"(committed|1.5/00000001)"}, ASKS_XID "HAZARD xid=7, why\n"},
    {STATUS,
     "xid=7 epoch=1.5/00000001",
     {"(aborted|1.5/00000001)\n"},
     ASKS_XID "REFUSED xid=7 epoch=1.5/00000001, why\n"},
    {STATUS,
     "xid=7 epoch=1.5/00000001",
     {"(in progress|1.5/00000001)\n"},
     ASKS_XID "UNKNOWN xid=7 epoch=1.5/00000001, why\n"},
    {STATUS,
     "xid=7 epoch=1.5/00000001",
     {"(NULL|1.5/00000001)\n"},
     ASKS_XID "HAZARD xid=7 epoch=1.5/00000001, why\n"},
    {STATUS, "xid=7 epoch=1.5/00000001", {"!22023"}, ASKS_XID "REFUSED xid=7 epoch=1.5/00000001, why\n"},
    {STATUS,
     "xid=7 epoch=1.5/00000001",
     {"!57014"},
     ASKS_XID "UNKNOWN xid=7 epoch=1.5/00000001, as the server says\n"},
    {STATUS, "no proof", {"(NULL|1.5/00000001)\n"}, "<xid status> -- 0\nHAZARD no proof, why\n"},
};

TEST(test_answers)
{
    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++)
        kit_assert_question(&kit_pg, &situations[i]);
}

/* Batches: several commits are sent together, and each gets its own answer. */

enum { MANY = 12, NOT_REPORTED = 99 };

static int outcomes[MANY + 1];

static void one_answered(void *arg, const struct rm_answer *a)
{
    int *outcome = arg;

    assert_int_equal(*outcome, NOT_REPORTED);
    *outcome = (int)a->outcome;
}

static unsigned number_of(const char *sql)
{
    const char *gid = strchr(sql, '\'');

    return gid == NULL ? 0 : (unsigned)strtoul(gid + 1, NULL, 10);
}

/* Answers as if every fourth branch had been rolled back by hand. */
static const char *answer_some(const char *sql)
{
    if (strncmp(sql, "SET", 3) == 0 || strncmp(sql, "RESET", 5) == 0)
        return *sql == 'S' ? "=SET" : "=RESET";
    if (kit_statement_is(sql, "standby"))
        return NO_STANDBY;
    if (strncmp(sql, "SELECT", 6) == 0)
        return "(aborted|0/1)";
    return number_of(sql) % 4 == 0 ? "!42704" : "=COMMIT PREPARED";
}

static void commit_many(struct rm_kit *k, bool by_application)
{
    char gid[8];

    for (unsigned i = 1; i <= MANY; i++) {
        outcomes[i] = NOT_REPORTED;
        snprintf(gid, sizeof gid, "%u", i);
        kit_ops->commit(k->rm,
                        &(struct rm_prepared){.gid = gid,
                                              .evidence = by_application ? "xid=7" : NULL,
                                              .by_application = by_application},
                        one_answered, &outcomes[i]);
    }
    kit_settle(k);
}

TEST(test_each_of_a_batch_has_its_answer)
{
    static const char *const owned[] = {"(app|7|9|t|f)", "(1)",      "=SET", "=COMMIT PREPARED",
                                        "=RESET",        NO_STANDBY, NULL};
    struct rm_kit k;

    for (int by_application = 0; by_application <= 1; by_application++) {
        kit_begin(&k, &kit_pg, 4, owned);
        if (by_application) { /* the batch will use the role that owned this branch */
            kit_ops->commit(k.rm, &(struct rm_prepared){.gid = "g", .by_application = true}, kit_answered, &k);
            kit_settle(&k);
        }
        k.answer = answer_some;
        k.log[0] = '\0';
        commit_many(&k, by_application);
        for (unsigned i = 1; i <= MANY; i++)
            assert_int_equal(outcomes[i], i % 4 != 0       ? RM_DONE
                                          : by_application ? RM_HEURISTIC_ROLLBACK
                                                           : RM_HAZARD);
        assert_in_range(k.most, 3, PG_RESULTS); /* sent together */
        assert_int_equal(strstr(k.log, "SET ROLE \"app\"") != NULL, by_application);
        kit_end(&k);
    }
}

/* The driver gives up on a silent server after a minute, and reports the outcome as unknown. */
TEST(test_silence)
{
    static const char *const silent[] = {"silent", NULL};
    struct rm_kit k;

    kit_begin(&k, &kit_pg, 4, silent);
    kit_ops->commit(k.rm, &(struct rm_prepared){.gid = "g"}, kit_answered, &k);
    kit_pass(&k, 59000);
    assert_string_equal(k.log, COMMITS);
    kit_pass(&k, 1500);
    assert_string_equal(k.log, COMMITS "UNKNOWN, why\n");
    kit_end(&k);
}

/* If one role owns all prepared branches, the driver remembers that for five seconds. */
TEST(test_the_only_owner_is_asked_for_once)
{
    static const char *const answers[] = {"!42501",
                                          "(app|7|9|t|f)",
                                          "(1)",
                                          "=SET",
                                          "=COMMIT PREPARED",
                                          "=RESET",
                                          "!42501",
                                          "=SET",
                                          "=COMMIT PREPARED",
                                          "=RESET",
                                          "!42501",
                                          "(app|7|9|t|f)",
                                          "(2)",
                                          "=SET",
                                          "=COMMIT PREPARED",
                                          "=RESET",
                                          "!42501",
                                          "(app|7|9|t|f)",
                                          "(2)",
                                          "=SET",
                                          "=COMMIT PREPARED",
                                          "=RESET",
                                          NULL};
    static const char as_owner[] = "SET ROLE \"app\"\n" COMMITS;
    char expected[1024];
    struct rm_kit k;

    kit_begin(&k, &kit_pg, 4, answers);
    for (int i = 0; i < 4; i++) {
        kit_ops->commit(k.rm, &(struct rm_prepared){.gid = "g", .evidence = HERE}, kit_answered, &k);
        kit_pass(&k, i == 1 ? 5000 : 1000);
    }
    snprintf(expected, sizeof expected,
             COMMITS ASKS_OWNER "%sDONE " HERE "\nRESET ROLE\n" COMMITS "%sDONE " HERE
                                "\nRESET ROLE\n" COMMITS ASKS_OWNER "%sDONE " HERE
                                "\nRESET ROLE\n" COMMITS ASKS_OWNER "%sDONE " HERE "\nRESET ROLE\n",
             as_owner, as_owner, as_owner, as_owner);
    assert_string_equal(k.log, expected);
    kit_end(&k);
}

TEST(test_details)
{
    static const struct kit_question details[] = {

        {COMMIT, "xid=7 sys=72 tli=1 lsn=0/100", {"!42704"}, "identifier 72 at the vote, 71 now"},
        {COMMIT,
         BEFORE,
         {"!42704", "(2\t0/FF\tx)"},
         "on timeline 2 after 0/100, and the current server left that timeline at 0/FF for timeline 1"},
        {COMMIT,
         "xid=7 sys=71 tli=2",
         {"!42704", "(3\t0/1\tx\n\n2\t1/FF\tx)"},
         "timeline 2 to 1 at 1/FF after"},
        {COMMIT, BEFORE, {"!42704", "!58P01"}, "on timeline 2, and the server that answers now is on 1,"},
        {COMMIT,
         BEFORE,
         {"!42704", "!3F000", "(NULL|NULL|f)", "(NULL|f)", "(committed|0/200)"},
         "from timeline 2 to 1, and the agent cannot ask"},
        {COMMIT, HERE, {"!42704", "(aborted|0/100)"}, "by hand (pg_xact_status: aborted)"},
        {COMMIT,
         NULL,
         {"!42501", "(app|7|9|t|f)", "(1)", "!22023", "!42501", "=RESET"},
         "GRANT \"app\" TO \"agent\" lets the agent finish it (22023"},
        {COMMIT,
         NULL,
         {"!42501", "(boss|7|9|t|t)", "(1)", "!42501", "!42501", "=RESET"},
         "\"boss\" prepared it as a superuser. Run as one: COMMIT PREPARED 'g'"},
        {COMMIT, NULL, {"!42501", "(agent|7|9|t|f)", "(1)", "!42501"}, "GRANT \"its owner\""},
        {COMMIT, NULL, {"!53100"}, "53100: as the test says; hint: make room"},
        {COMMIT_APPLICATIONS, NULL, {"(app|7|9|t|f)", "(1)", "=SET", "!55000", "=RESET"}, "is busy with it"},
        {COMMIT, NULL, {"=SELECT"}, "unexpected answer PGRES_COMMAND_OK"},
        {COMMIT, NULL, {"lost"}, "server closed the connection unexpectedly. This"},
        {LOOK, NULL, {"(0)", "()"}, "WHERE false"},
    };

    for (size_t i = 0; i < sizeof details / sizeof *details; i++)
        kit_assert_detail(&kit_pg, &details[i]);
}
