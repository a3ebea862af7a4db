/* Tests of the checks that run when an operator tests a PostgreSQL resource. */
#include "participant/postgresql/driver.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_inspect_kit.h"

/*
 * The columns of the first answer follow enum test_fact in postgresql/check.c: user, superuser, member of some
 * role, owners and superusers whose branches it can't finish, slots, taken, history, standby, database, may end
 * sessions, its own session, has no history.
 */
struct situation {
    const char *answers[8];
    const char *expected;
};

static const struct situation situations[] = {
    {{"(agent|off|t|NULL|NULL|100|99|t|f|bank|t|2|f)", "(1)", "=BEGIN", "=PREPARE TRANSACTION",
      "=ROLLBACK PREPARED"},
     "<query with a safe search path>\n"
     "<history from the function>\n"
     "BEGIN\n"
     "PREPARE TRANSACTION 'g'\n"
     "ROLLBACK PREPARED 'g'\n"
     "ok connection: bank as agent, server version 15; -\n"
     "ok role: may finish what applications prepare; -\n"
     "ok can end backends: the agent can end the sessions of staged transactions; -\n"
     "ok max_prepared_transactions: 99 of 100 slots are taken; -\n"
     "ok timeline history: can be read; -\n"
     "ok prepare and roll back: done with an empty transaction; -\n"},
    {{"(agent|on|t|app|boss|100|100|t|f|bank|t|2|f)", "=BEGIN", "=PREPARE TRANSACTION", "!42704"},
     "<query with a safe search path>\n"
     "BEGIN\n"
     "PREPARE TRANSACTION 'g'\n"
     "ROLLBACK PREPARED 'g'\n"
     "ok connection: bank as agent, server version 15; -\n"
     "ok role: a superuser; it needs fewer rights; -\n"
     "ok can end backends: the agent can end the sessions of staged transactions; -\n"
     "bad max_prepared_transactions: 100 of 100 slots are taken; look in pg_prepared_xacts for abandoned \n"
     "ok timeline history: can be read; -\n"
     "ok prepare and roll back: done with an empty transaction; -\n"},
    {{"(agent|off|t|app|boss|0|0|f|f|bank|f|2|f)", "=BEGIN", "!55000"},
     "<query with a safe search path>\n"
     "BEGIN\n"
     "PREPARE TRANSACTION 'g'\n"
     "ok connection: bank as agent, server version 15; -\n"
     "bad role: branches of app cannot be finished by agent; GRANT app TO agent, as a superuser or as\n"
     "bad branches of superusers: branches of boss, a superuser, cannot be finished by agent; finish them as a "
     "superuser: txadmin show\n"
     "ok can end backends: the agent can end the sessions of applications whose roles it is a member of; -\n"
     "bad max_prepared_transactions: is 0: nothing can be prepared; ALTER SYSTEM SET max_prepared_transactio\n"
     "bad timeline history: cannot be read: after a failover, branches that were committed before it may be "
     "reported as hazards; run sql/setup-postgresql.sql in database\n"
     "bad prepare and roll back: 55000: as the test says; ALTER SYSTEM SET max_prepared_transactio\n"},
    {{"(agent|off|f|NULL|NULL|9|0|f|f|bank|f|2|t)", "=BEGIN", "=PREPARE TRANSACTION", "!57014"},
     "<query with a safe search path>\n"
     "BEGIN\n"
     "PREPARE TRANSACTION 'g'\n"
     "ROLLBACK PREPARED 'g'\n"
     "ok connection: bank as agent, server version 15; -\n"
     "bad role: agent is a member of no application's role, so branches that applications leave "
     "prepared stay in doubt; GRANT the "
     "applications' roles TO agent, \n"
     "bad can end backends: sessions of roles that it is not a member of cannot be ended: a staged branch that "
     "is not prepared stays undecided until its session ends; make agent a member of the applications'\n"
     "ok max_prepared_transactions: 0 of 9 slots are taken; -\n"
     "ok timeline history: cannot be read: after a failover, branches that were committed before it may be "
     "reported as hazards; -\n"
     "bad prepare and roll back: 57014: as the test says; see the server's log; recovery rolls it \n"},
    {{"(agent|off|t|NULL|NULL|9|0|t|f|bank|t|2|f)", "!58P01", "=BEGIN", "!25006"},
     "<query with a safe search path>\n"
     "<history from the function>\n"
     "BEGIN\n"
     "PREPARE TRANSACTION 'g'\n"
     "ok connection: bank as agent, server version 15; -\n"
     "ok role: may finish what applications prepare; -\n"
     "ok can end backends: the agent can end the sessions of staged transactions; -\n"
     "ok max_prepared_transactions: 0 of 9 slots are taken; -\n"
     "ok timeline history: can be read; -\n"
     "bad prepare and roll back: 25006: as the test says; name the primary in the settings: this s\n"},
    {{"(agent|off|t|NULL|NULL|9|0|t|f|bank|t|2|f)", "!42501", "=BEGIN", "!53400"},
     "<query with a safe search path>\n"
     "<history from the function>\n"
     "BEGIN\n"
     "PREPARE TRANSACTION 'g'\n"
     "ok connection: bank as agent, server version 15; -\n"
     "ok role: may finish what applications prepare; -\n"
     "ok can end backends: the agent can end the sessions of staged transactions; -\n"
     "ok max_prepared_transactions: 0 of 9 slots are taken; -\n"
     "bad timeline history: 42501: as the test says; run sql/setup-postgresql.sql in database\n"
     "bad prepare and roll back: 53400: as the test says; raise max_prepared_transactions and rest\n"},
    {{"(agent|off|t|NULL|NULL|9|0|t|t|bank|t|2|f)"},
     "<query with a safe search path>\n"
     "ok connection: bank as agent, server version 15; -\n"
     "bad primary: the server is a standby, and a standby prepares no transactions; name the primary in the "
     "resource's setti\n"},
    {{"!42883"},
     "<query with a safe search path>\n"
     "ok connection: bank as agent, server version 15; -\n"
     "bad catalogs: 42883: as the test says; PostgreSQL 13 or later is needed; see th\n"},
};

TEST(test_trials)
{
    struct rm_kit k;

    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++) {
        kit_begin(&k, &kit_pg, 4, situations[i].answers);
        kit_try(&k);
        assert_string_equal(k.log, situations[i].expected);
        kit_end(&k);
    }
}

TEST(test_no_connection)
{
    static const char *const nothing[] = {NULL};
    struct rm_kit k;

    kit_begin(&k, &kit_pg, 4, nothing);
    db_mock_refuse(k.server, true);
    kit_try(&k);
    assert_non_null(strstr(k.log, "bad connection: "));
    assert_non_null(strstr(k.log, "; start the server"));
    kit_end(&k);
}

TEST(test_one_line)
{
    char out[64];

    pg_join_lines(out, sizeof out, "failed: Connection refused\n\tIs the server running?\nsecond  host\n");
    assert_string_equal(out, "failed: Connection refused. Is the server running? second host");
    pg_join_lines(out, sizeof out, "closed\n\tIt ended abnormally\n\tbefore the request\nnext host\n");
    assert_string_equal(out, "closed. It ended abnormally before the request. next host");
    pg_join_lines(out, 8, "\n a\n\tb \n");
    assert_string_equal(out, "a b");
    pg_join_lines(out, 8, "too long for it");
    assert_string_equal(out, "too lon");
    pg_join_lines(out, 8, " \n");
    assert_string_equal(out, "");
}
