/* Tests of the agent's connections to a MariaDB server. */
#include "tests/unit/rm_conn_kit.h"

/* Of a server on which everything works. */
static const char *answer_all(const char *sql)
{
    if (strncmp(sql, "SELECT 1 FROM assent.receipt", 28) == 0)
        return "(1)"; /* every branch is committed */
    return strncmp(sql, "SELECT", 6) == 0 ? "(1|1|NULL)" : "=0";
}

static const struct kit_pool pool = {&kit_mariadb, answer_all,
                                     /* taken */
                                     "XA START X'000000000000000100000000000000020\n"
                                     "SELECT 0\n"
                                     "rows 1, changed 0\n"
                                     "XA START X'000000000000000100000000000000020\n"
                                     "SELECT 0\n"
                                     "rows 1, changed 0\n"
                                     "two wait\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMI\n"
                                     "SELECT r.thread, UNIX_TIMESTAMP(r.at), p.USE\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ COMMITT\n"
                                     "SELECT 1 FROM assent.receipt WHERE gid = X'0\n"
                                     "DONE\n"
                                     "one waits no more\n"
                                     "error -11, why\n"
                                     "DONE\n"
                                     "one gives its connection back\n"
                                     "XA END X'00000000000000010000000000000002000\n"
                                     "XA ROLLBACK X'000000000000000100000000000000\n"
                                     "DONE\n"
                                     "XA START X'000000000000000100000000000000020\n"
                                     "SELECT 3\n"
                                     "rows 1, changed 0\n",
                                     /* many */
                                     "XA START X'000000000000000100000000000000020\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "XA START X'000000000000000100000000000000020\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "one more\n"
                                     "error -6, why, lost\n",
                                     /* breaks */
                                     "XA START X'000000000000000100000000000000020\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "XA START X'000000000000000100000000000000020\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "SELECT 2\n"
                                     "the server crashes\n"
                                     "lost, why\n"
                                     "error -11, why, lost\n"
                                     "and is back\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMI\n"
                                     "SELECT r.thread, UNIX_TIMESTAMP(r.at), p.USE\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ COMMITT\n"
                                     "SELECT 1 FROM assent.receipt WHERE gid = X'0\n"
                                     "DONE\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ COMMITT\n"
                                     "SELECT HEX(gid), at FROM assent.receipt WHER\n"
                                     "INSERT INTO assent.receipt (gid, thread, at)\n"
                                     "SET TRANSACTION ISOLATION LEVEL REPEATABLE R\n"
                                     "DELETE r FROM (SELECT NULL AS gid UNION ALL \n"};

static void test_pool(void **state)
{
    (void)state;
    kit_pool_taken(&pool);
    kit_pool_many(&pool);
    kit_pool_breaks(&pool);
}

/* A branch's work waits for a connection for ten seconds. */
static void test_waiting_ends(void **state)
{
    struct rm_work *w[3];
    struct kit k;

    (void)state;
    kit_begin(&k, &kit_mariadb, 4, NULL);
    k.answer = answer_all;
    for (int i = 0; i < 3; i++) {
        w[i] = kit_work(&k);
        kit_exec(&k, w[i], "SELECT 1", false);
        kit_settle(&k);
    }
    k.log[0] = '\0';
    kit_pass(&k, 9700);
    assert_null(strstr(k.log, "error"));
    kit_pass(&k, 600);
    assert_non_null(strstr(k.log, "error -6, why, lost\n"));
    kit_end(&k);
    for (int i = 0; i < 3; i++)
        kit_ops->end(w[i]);
}

/* Servers on which a branch can't be prepared, or may be lost. */
static void test_unfit_servers(void **state)
{
    static const struct {
        const char *facts, *reason; /* user, time, log forced?, binary log forced?, Galera? */
    } servers[] = {
        {"agent|1000000|1|1|1|1|NULL", ""},
        {"agent|1000000|2|0|1|1|NULL", "innodb_flush_log_at_trx_commit is 2"},
        {"agent|1000000|1|1|7|0|NULL", "sync_binlog is 7"},
        {"agent|1000000|1|1|1|1|1", "Galera"},
    };
    struct kit k;

    (void)state;
    for (size_t i = 0; i < sizeof servers / sizeof *servers; i++) {
        kit_mariadb_facts = servers[i].facts;
        kit_begin(&k, &kit_mariadb, 4, NULL);
        assert_int_equal(k.up, i == 0);
        assert_non_null(strstr(k.error, servers[i].reason));
        kit_end(&k);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_pool), cmocka_unit_test(test_waiting_ends),
                                       cmocka_unit_test(test_unfit_servers)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
