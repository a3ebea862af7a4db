/* Tests of the agent's connections to a PostgreSQL server: how many there are, who gets one, who waits, and
 * what becomes of those that break. */
#include "participant/postgresql/driver.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_conn_kit.h"

/* Answers like a server on which everything works. */
static const char *answer_all(const char *sql)
{
    static const char *const answers[][2] = {{"BEGIN", "=BEGIN"},
                                             {"ROLLBACK", "=ROLLBACK"},
                                             {"COMMIT PREPARED", "=COMMIT PREPARED"},
                                             {"DISCARD", "=DISCARD ALL"}};

    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++)
        if (strncmp(sql, answers[i][0], strlen(answers[i][0])) == 0)
            return answers[i][1];
    return kit_statement_is(sql, "standby") ? NO_STANDBY : "(1)";
}

static const struct kit_pool pool = {&kit_pg, answer_all,
                                     /* the log of kit_pool_taken() */
                                     "BEGIN\n"
                                     "SELECT 0\n"
                                     "rows 1, changed 0\n"
                                     "BEGIN\n"
                                     "SELECT 0\n"
                                     "rows 1, changed 0\n"
                                     "two wait\n"
                                     "COMMIT PREPARED 'g'\n"
                                     "<standby>\n"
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
                                     /* the log of kit_pool_many() */
                                     "BEGIN\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "BEGIN\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "one more\n"
                                     "error -6, why, lost\n",
                                     /* the log of kit_pool_breaks() */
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
                                     "<standby>\n"
                                     "DONE\n"};

TEST(test_pool)
{
    kit_pool_taken(&pool);
    kit_pool_many(&pool);
    kit_pool_breaks(&pool);
    kit_pool_order(&pool);
    kit_pool_opening(&pool);
    kit_pool_no_socket(&pool);
    kit_pool_long_statement(&pool);
    kit_pool_long_error(&pool);
    kit_pool_longest_proof(&pool);
}

TEST(test_unfit_servers)
{
    static const char *const servers[][2] = {{"(1|2024|agent|f|t|71|NULL|f|f)", "is a standby"},
                                             {"!42501", "as the test says"}};
    struct rm_kit k;

    for (int i = 0; i < 2; i++) {
        kit_pg_facts = servers[i][0];
        kit_begin(&k, &kit_pg, 4, NULL);
        kit_pg_facts = NULL;
        kit_assert_has(k.error, servers[i][1]);
        kit_end(&k);
    }
}

TEST(test_a_password_file_that_libpq_would_misread)
{
    struct rm_kit k;

    kit_serve(&k, &kit_pg, NULL);
    assert_int_equal(kit_open_with_passfile(&k, "\xef\xbb\xbf*:*:*:*:secret\n"), TX_EINVAL);
    kit_assert_has(k.e.msg, "passfile: ");
    assert_int_equal(kit_open_with_passfile(&k, "*:*:*:*:secret\n"), TX_OK);
    kit_end(&k);
}

/* The pool's growth depends on how long connecting took, and on how many branches were finished since. */
TEST(test_it_measures_the_server)
{
    struct rm_kit k;

    kit_serve(&k, &kit_pg, NULL);
    assert_int_equal(kit_open(&k, NULL, 4), TX_OK);
    kit_fire();
    kit_clock.now += 70;
    kit_settle(&k);
    k.answer = answer_all;
    for (int i = 0; i < 5; i++)
        kit_ask(&k, &(struct kit_question){.asked = COMMIT});
    kit_settle(&k);
    assert_int_equal(pg_rm_of(k.rm)->pool_size.connect_ms, 70);
    assert_int_equal(pg_rm_of(k.rm)->pool_size.finished, 5);
    assert_int_equal(db_mock_connections(k.server), 1);
    kit_end(&k);
}

TEST(test_a_blocking_connection_has_a_deadline)
{
    struct pg_blocking b = rm_pg_blocking_new(20);
    char why[TEXT_LIMIT + 1];
    struct rm_kit k;

    kit_begin(&k, &kit_pg, 4, NULL);
    rm_pg_blocking_why(&b, NULL, why, sizeof why);
    assert_string_equal(why, "out of memory");
    assert_false(
        rm_pg_blocking_connect(&b, pg_rm_of(k.rm)->settings, "test")); /* the mock server can't answer now */
    PQfinish(b.pg);
    assert_non_null(pg_rm_of(k.rm)->pool.conns);
    b = (struct pg_blocking){.pg = ((struct pg_conn *)pg_rm_of(k.rm)->pool.conns)->pg, .within_ms = 5000};
    assert_null(rm_pg_blocking_exec(&b, "SELECT 1"));
    rm_pg_blocking_why(&b, NULL, why, sizeof why);
    assert_string_equal(why, "no answer within 5 s");
    kit_end(&k);
}

TEST(test_logins)
{
    kit_assert_login(&kit_pg, (struct db_mock_login){"13.0", NULL}, "", NULL);
    kit_assert_login(&kit_pg, (struct db_mock_login){"12.9", NULL}, "older than PostgreSQL 13", NULL);
    kit_assert_login(&kit_pg, (struct db_mock_login){NULL, "wrong password"}, "wrong password",
                     "put the role's");
    kit_assert_login(&kit_pg, (struct db_mock_login){NULL, "too many clients"}, "too many",
                     "the server is full");
}

TEST(test_missing_results)
{
    PGresult *r = PQmakeEmptyPGresult(NULL, PGRES_COMMAND_OK);
    const struct pg_reply reply = {1, {r, r}};
    char text[64];

    assert_ptr_equal(rm_pg_result(&reply, 0), r);
    assert_null(rm_pg_result(&reply, 1));
    rm_pg_error_text(rm_pg_result(&reply, -1), text, sizeof text);
    assert_string_equal(text, "unexpected answer (none)");
    PQclear(r);
}
