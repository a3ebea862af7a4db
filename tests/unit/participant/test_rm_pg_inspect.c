/*
 * Tests of the PostgreSQL driver's diagnostics and other queries: what it reports for each answer of the
 * server.
 */
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_inspect_kit.h"

/*
 * The columns of `facts` follow enum fact in postgresql/inspect.c: version, user, superuser, slots, prepared,
 * may read statistics, may end sessions, owners that the agent is no member of, superusers, old branches,
 * orphans, database, is a member, may read the history, logs enough for
 * restore points, may create them. The later ones are null, because tests/e2e/admin/test_leftovers.c covers
 * them.
 */
struct situation {
    const char *facts;
    const char *expected;
};

static const struct situation situations[] = {
    {"(15.4|agent|off|100|79|t|t|NULL|NULL|NULL|NULL|bank|t|t|t|t)",
     "ok connection: PostgreSQL 15.4, database bank, as agent; -\n"
     "ok max_prepared_transactions: 79 of 100 slots are in use; -\n"
     "ok role: every branch that is prepared now can be finished; -\n"
     "ok pg_read_all_stats: sessions of all roles can be seen; -\n"
     "ok can end backends: the agent can end the sessions of staged transactions; -\n"
     "ok failover: the history of timelines can be read; -\n"
     "ok in doubt: nothing has been prepared for more than an hour; -\n"
     "ok orphans: no branches of other coordinator groups; -\n"
     "ok restore points: can be created; -\n"},
    {"(15.4|agent|on|100|80|f|f|app|boss|NULL|NULL|bank|f|f|f|t)",
     "ok connection: PostgreSQL 15.4, database bank, as agent; -\n"
     "warning max_prepared_transactions: 80 of 100 slots are in use; look for branches in doubt, or ALTER SYS\n"
     "warning role: the agent's role is a superuser; it needs fewer rights; sql/setup-postgresql.sql makes a "
     "role wi\n"
     "warning pg_read_all_stats: queries of sessions that wait for a branch cannot be shown; GRANT "
     "pg_read_all_stats TO agent, as a s\n"
     "ok can end backends: the agent can end the sessions of staged transactions; -\n"
     "ok failover: the history of timelines can be read; -\n"
     "ok in doubt: nothing has been prepared for more than an hour; -\n"
     "ok orphans: no branches of other coordinator groups; -\n"
     "ok restore points: not possible, because wal_level is minimal; -\n"},
    {"(15.4|agent|off|0|0|f|f|app|boss|g1 for two hours|g2 for an hour|bank|f|f|t|f)",
     "ok connection: PostgreSQL 15.4, database bank, as agent; -\n"
     "error max_prepared_transactions: max_prepared_transactions = 0: nothing can be prepared; ALTER SYSTEM "
     "SET max_prepared_transactio\n"
     "error role: branches of app cannot be finished by agent; GRANT app TO agent, as a superuser or as\n"
     "warning pg_read_all_stats: queries of sessions that wait for a branch cannot be shown; GRANT "
     "pg_read_all_stats TO agent, as a s\n"
     "error role: branches of boss, a superuser, cannot be finished by agent; finish them as a superuser: "
     "txadmin show\n"
     "warning can end backends: sessions of roles that it is not a member of cannot be ended: a staged branch "
     "that is not prepared stays undecided until its session ends; make agent a member of the applications'\n"
     "warning failover: the history of timelines cannot be read: after a failover, branches that were "
     "committed before it may be reported as hazards; run sql/setup-postgresql.sql in database\n"
     "warning in doubt: prepared for more than an hour: g1 for two hours; they hold locks and hold up VACUUM; "
     "run \n"
     "warning orphans: prepared by another coordinator group: g2 for an hour; this group does not finish them. "
     "If the \n"
     "warning restore points: the agent's role may not call pg_create_restore_point(); if you use txadmin "
     "restore-point, run sq\n"},
    {"(15.4|agent|off|100|0|t|f|NULL|boss|NULL|NULL|bank|t|t|t|t)",
     "ok connection: PostgreSQL 15.4, database bank, as agent; -\n"
     "ok max_prepared_transactions: 0 of 100 slots are in use; -\n"
     "ok pg_read_all_stats: sessions of all roles can be seen; -\n"
     "error role: branches of boss, a superuser, cannot be finished by agent; finish them as a superuser: "
     "txadmin show\n"
     "ok can end backends: the agent can end the sessions of applications whose roles it is a member of; -\n"
     "ok failover: the history of timelines can be read; -\n"
     "ok in doubt: nothing has been prepared for more than an hour; -\n"
     "ok orphans: no branches of other coordinator groups; -\n"
     "ok restore points: can be created; -\n"},
    {"(15.4|agent|off|100|0|t|f|NULL|NULL|NULL|NULL|bank|f|t|t|t)",
     "ok connection: PostgreSQL 15.4, database bank, as agent; -\n"
     "ok max_prepared_transactions: 0 of 100 slots are in use; -\n"
     "warning role: agent is a member of no application's role, so branches that applications leave "
     "prepared stay in doubt; GRANT the "
     "applications' roles TO agent, \n"
     "ok pg_read_all_stats: sessions of all roles can be seen; -\n"
     "warning can end backends: sessions of roles that it is not a member of cannot be ended: a staged branch "
     "that is not prepared stays undecided until its session ends; make agent a member of the applications'\n"
     "ok failover: the history of timelines can be read; -\n"
     "ok in doubt: nothing has been prepared for more than an hour; -\n"
     "ok orphans: no branches of other coordinator groups; -\n"
     "ok restore points: can be created; -\n"},
    {"!57014", "error, as the server says\n"},
    {"lost", "error connection: lost; start the server, or correct the setting\n"},
};

TEST(test_findings)
{
    struct rm_kit k;

    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++) {
        const char *const answers[] = {situations[i].facts, NULL};

        kit_begin(&k, &kit_pg, 4, answers);
        kit_ops->diagnose(k.rm, "assent-1-", kit_found, &k);
        kit_settle(&k);
        kit_assert_has(k.sql, "max_prepared_transactions");
        kit_assert_has(k.sql, "'assent-1-'");
        assert_string_equal(strchr(k.log, '\n') + 1, situations[i].expected);
        kit_end(&k);
    }
}

static void ask_all(struct rm_kit *k)
{
    kit_ops->inspect(k->rm, "g", kit_on_inspected, k);
    kit_settle(k);
    kit_ops->identify(k->rm, kit_on_inspected, k);
    kit_settle(k);
    kit_ops->moment(k->rm, kit_on_inspected, k);
    kit_settle(k);
    kit_ops->list(k->rm, "assent-1-", "assent-1-5", 10, kit_listed, k);
    kit_settle(k);
}

/*
 * Listed xids have 32 bits. The driver widens them using the snapshot's 64-bit xmax, which may be lower or
 * higher.
 */
TEST(test_questions)
{
    static const char *const answers[] = {"({\"prepared\": true})",
                                          "(5|bank)",
                                          "(7|0/100||on)",
                                          "(g|70|4294967290|8589934600|3|2|80)(h|80|9|8589934600|3|2|80)",
                                          "!57014",
                                          "!57014",
                                          "!57014",
                                          "!57014",
                                          "lost",
                                          "lost",
                                          "lost",
                                          "lost",
                                          NULL};
    struct rm_kit k;

    kit_begin(&k, &kit_pg, 4, answers);
    for (int i = 0; i < 3; i++)
        ask_all(&k);
    assert_string_equal(k.log, "<query with a safe search path>\n"
                               "{\"prepared\": true}\n"
                               "<query>\n"
                               "71/5 bank\n"
                               "<assign xid>\n"
                               "xid=7 sys=71 tli=1 lsn=0/100\n"
                               "<prepared branches> -- "
                               "assent-1-,assent-1-5,10,1000,assent-1-2-18446744073709551615-\n"
                               "2 of 3, 2 in doubt, the oldest for 80 ms\n"
                               "g 70 xid=8589934586 sys=71 tli=1\n"
                               "h 80 xid=8589934601 sys=71 tli=1\n"
                               "<query with a safe search path>\n"
                               "-, as the server says\n"
                               "<query>\n"
                               "-, as the server says\n"
                               "<assign xid>\n"
                               "-, as the server says\n"
                               "<prepared branches> -- "
                               "assent-1-,assent-1-5,10,1000,assent-1-2-18446744073709551615-\n"
                               "-1 of 0, 0 in doubt, the oldest for 0 ms\n"
                               "<query with a safe search path>\n"
                               "-, why\n"
                               "<query>\n"
                               "-, why\n"
                               "<assign xid>\n"
                               "-, why\n"
                               "<prepared branches> -- "
                               "assent-1-,assent-1-5,10,1000,assent-1-2-18446744073709551615-\n"
                               "-1 of 0, 0 in doubt, the oldest for 0 ms\n");
    kit_end(&k);
}
