/* Tests of the agent's connections to a MariaDB server. */
#include "participant/mariadb/driver.h"
#include "participant/mariadb/tls.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_conn_kit.h"

/* Answers like a server on which everything works. */
static const char *answer_all(const char *sql)
{
    return strstr(sql, "SELECT") == sql || strstr(sql, "*/ SELECT") != NULL
               ? "(1|1|NULL)"
               : "=0"; /* every branch has a committed receipt */
}

static const struct kit_pool pool = {&kit_mariadb, answer_all,
                                     /* the log of kit_pool_taken() */
                                     "XA START xid\n"
                                     "SELECT 0\n"
                                     "rows 1, changed 0\n"
                                     "XA START xid\n"
                                     "SELECT 0\n"
                                     "rows 1, changed 0\n"
                                     "two wait\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
                                     "<receipt and its session>\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n"
                                     "<receipts>\n"
                                     "DONE\n"
                                     "one waits no more\n"
                                     "error -11, why\n"
                                     "DONE\n"
                                     "one gives its connection back\n"
                                     "XA END xid\n"
                                     "XA ROLLBACK xid\n"
                                     "DONE\n"
                                     "XA START xid\n"
                                     "SELECT 3\n"
                                     "rows 1, changed 0\n",
                                     /* the log of kit_pool_many() */
                                     "XA START xid\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "XA START xid\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "one more\n"
                                     "error -6, why, lost\n",
                                     /* the log of kit_pool_breaks() */
                                     "XA START xid\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "XA START xid\n"
                                     "SELECT 1\n"
                                     "rows 1, changed 0\n"
                                     "SELECT 2\n"
                                     "the server crashes\n"
                                     "lost, why\n"
                                     "error -11, why, lost\n"
                                     "and is back\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
                                     "<receipt and its session>\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n"
                                     "<receipts>\n"
                                     "DONE\n"
                                     "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n"
                                     "<receipts>\n"
                                     "<write receipt>\n"
                                     "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ\n"
                                     "<delete receipts>\n"};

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

/* A branch waits at most ten seconds for a connection. */
TEST(test_waiting_ends)
{
    struct rm_branch *w[3];
    struct rm_kit k;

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
TEST(test_unfit_servers)
{
    static const struct {
        const char *facts, *reason; /* `facts` has the format of kit_mariadb_facts */
    } servers[] = {
        {"agent|1000000|1|1|1|1|NULL", ""},
        {"agent|1000000|2|0|1|1|NULL", "innodb_flush_log_at_trx_commit is 2"},
        {"agent|1000000|1|1|7|0|NULL", "sync_binlog is 7"},
        {"agent|1000000|1|1|1|1|1", "Galera"},
    };
    struct rm_kit k;

    for (size_t i = 0; i < sizeof servers / sizeof *servers; i++) {
        kit_mariadb_facts = servers[i].facts;
        kit_begin(&k, &kit_mariadb, 4, NULL);
        kit_mariadb_facts = servers[0].facts;
        assert_int_equal(k.up, i == 0);
        assert_non_null(strstr(k.error, servers[i].reason));
        kit_end(&k);
    }
}

/* Refusals that depend on the resource's kind. test_rm_mysql has those for which one real server is enough. */
TEST(test_kinds_and_versions)
{
#define FIT "agent|1000000|1|1|1|1|NULL|7|h|1|s|d|0|"
    static const struct {
        const char *kind, *version, *facts, *reason;
    } servers[] = {
        {"mysql", "8.0.29", FIT "NULL", ""},
        {"mysql", "9.6.0", FIT "0", ""},
        {"mysql", "8.0.28", FIT "NULL", "MySQL 8.0.30 or later is needed"},
        {"mariadb", "5.7.44-log", FIT "NULL", "MySQL 8.0.30 or later is needed"},
        {"mariadb", "8.4.2", FIT "NULL", "is MySQL 8.4.2: write the kind mysql instead of mariadb"},
        {"mysql", NULL, FIT "NULL", "is MariaDB 10.11.6: write the kind mariadb instead of mysql"},
        {"mysql", "8.4.2", FIT "1", "group_replication_single_primary_mode"},
        {"mysql", "8.4.2", "agent|1000000|1|1|0|0|NULL", "sync_binlog is 0"},
    };
    const char *usual = kit_mariadb_facts;
    struct kit_kind kind = kit_mariadb;
    struct rm_kit k;

    for (size_t i = 0; i < sizeof servers / sizeof *servers; i++) {
        kind.name = servers[i].kind;
        kit_mariadb_facts = servers[i].facts;
        kit_serve(&k, &kind, NULL);
        db_mock_login(k.server)->version = servers[i].version;
        assert_int_equal(kit_open(&k, NULL, 4), TX_OK);
        kit_settle(&k);
        kit_mariadb_facts = usual;
        assert_int_equal(k.up, *servers[i].reason == '\0');
        kit_assert_has(k.error, servers[i].reason);
        kit_end(&k);
    }
}

/* The statement of a session's set-up or reset that the server fails, and its answer. */
static const char *failing_sql, *failing_answer;

static const char *begin_failing(unsigned connection, const char *sql)
{
    const char *usual = kit_begin_mariadb(connection, sql);

    return usual != NULL && strstr(sql, failing_sql) != NULL ? failing_answer : usual;
}

static void begin_to_fail(struct rm_kit *k, const char *behind, const char *sql, const char *answer)
{
    static struct kit_kind kind;

    kind = kit_mariadb;
    kind.begin = begin_failing;
    kind.behind = behind;
    failing_sql = sql;
    failing_answer = answer;
    kit_begin(k, &kind, 4, NULL);
    rm_mariadb_of(k->rm)->prune_at_ms = UINT64_MAX;
}

TEST(test_missing_rights_name_their_remedy)
{
    static const char *const cases[][3] = {
        {"DELETE", "!1142", "run sql/setup-mariadb.sql (1142: as the test says)"},
        {"INNODB_TRX", "!1227", "GRANT PROCESS"},
        {"SESSION STATUS", "(Com_xa_end|0)", "counters are missing"},
    };
    struct rm_kit k;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        begin_to_fail(&k, kit_mariadb.behind, cases[i][0], cases[i][1]);
        kit_assert_has(k.error, cases[i][2]);
        kit_end(&k);
    }
}

/* The reset fails in three ways: the settings name no database, USE fails, or USE gets no answer. */
TEST(test_a_session_that_is_not_clean_is_closed)
{
    struct rm_branch *w;
    struct rm_kit k;

    for (int i = 0; i < 3; i++) {
        begin_to_fail(&k, i == 0 ? "/mariadb user=agent" : kit_mariadb.behind, "USE `bank`",
                      i == 1 ? "!1049" : "silent");
        k.answer = answer_all;
        w = kit_work(&k);
        assert_non_null(w);
        kit_exec(&k, w, "SELECT 1", false);
        kit_settle(&k);
        kit_assert_has(k.log, "rows 1");
        kit_ops->abandon(w, kit_answered, &k);
        kit_settle(&k);
        kit_pass(&k, i == 2 ? RM_CONNECT_TIMEOUT_MS : 0);
        assert_false(db_mock_is_open(k.server, 1));
        kit_end(&k);
        kit_ops->end(w);
    }
}

TEST(test_the_password_file_is_read_for_each_connection)
{
    struct rm_kit k;

    kit_serve(&k, &kit_mariadb, NULL);
    assert_int_equal(kit_open_with_passfile(&k, "secret\n"), TX_OK);
    kit_settle(&k);
    kit_assert_has(k.error, "No such file");
    kit_end(&k);
}

static unsigned number_option(MYSQL *my, enum mysql_option option)
{
    unsigned value = 0;

    assert_int_equal(mysql_get_option(my, option, &value), 0);
    return value;
}

TEST(test_the_librarys_options)
{
    const struct rm_mariadb_conn *c;
    const char *charset = NULL;
    struct rm_kit k;

    begin_to_fail(&k, "/mariadb user=agent password=secret dbname=bank", "nothing", NULL);
    assert_true(k.up);
    c = (const struct rm_mariadb_conn *)rm_mariadb_of(k.rm)->pool.conns;
    assert_string_equal(c->my->user, "agent");
    assert_string_equal(c->my->passwd, "secret");
    assert_string_equal(c->my->db, "bank");
    assert_int_equal(number_option(c->my, MYSQL_OPT_LOCAL_INFILE), 0);
    assert_int_equal(number_option(c->my, MYSQL_OPT_PROTOCOL), MYSQL_PROTOCOL_SOCKET);
    mysql_get_option(c->my, MYSQL_SET_CHARSET_NAME, &charset);
    assert_string_equal(charset, "utf8mb4");
    kit_end(&k);
}

TEST(test_old_receipts_are_deleted_in_batches)
{
    static char full[RM_MARIADB_PRUNE_BATCH * sizeof "(AB|1)"];
    char *end = full;
    struct rm_kit k;

    for (int i = 0; i < RM_MARIADB_PRUNE_BATCH; i++)
        end = stpcpy(end, "(AB|1)");
    kit_begin(&k, &kit_mariadb, 4, NULL);
    kit_script(&k, "=0", full, "=1", "=0", "=1", "=0", "(AB|monday)(CD|friday)", "=1", "=0", "=2");
    kit_pass(&k, 250); /* after a full batch the next one follows at once */
    kit_assert_has(k.sql, "INTERVAL 604800 SECOND");
    kit_assert_has(k.sql, "LIMIT 500");
    kit_assert_has(k.sql, "VALUES ('', 0, 'friday')");
    kit_assert_has(k.log, "REPEATABLE READ\n<delete receipts>\n");
    kit_assert_has(k.sql, "X'AB'");
    kit_assert_has(k.sql, "X'CD'");
    for (int i = 0; i < 4; i++) { /* otherwise the next batch waits for a minute */
        kit_script(&k, "=0", i < 2 ? full : "()", i == 0 ? "!1142" : "lost");
        kit_pass(&k, 59750);
        assert_string_equal(k.log, "");
        kit_pass(&k, 250);
        kit_assert_has(k.log, "<receipts>");
        assert_int_equal(*k.answers == NULL, i < 2);
    }
    kit_end(&k);
}

TEST(test_one_search_for_old_receipts_at_a_time)
{
    struct rm_kit k;

    kit_begin(&k, &kit_mariadb, 4, NULL);
    kit_script(&k, "silent");
    kit_pass(&k, 61000);
    assert_string_equal(k.sql, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n");
    kit_end(&k);
}

TEST(test_logins)
{
    struct rm_kit k;

    kit_assert_login(&kit_mariadb, (struct db_mock_login){"5.5.5-10.6.0-MariaDB", NULL}, "", NULL);
    kit_assert_login(&kit_mariadb, (struct db_mock_login){"5.5.5-10.5.9-MariaDB", NULL}, "is 10.5.9", NULL);
    kit_assert_login(&kit_mariadb, (struct db_mock_login){NULL, "Access denied for agent"}, "Access denied",
                     "put the user's password");
    kit_assert_login(&kit_mariadb, (struct db_mock_login){NULL, "Plugin 'mysql_native_password' is not loaded"},
                     "is not loaded", "check that the user exists");
    for (int blank = 0; blank <= 1; blank++) {
        kit_serve(&k, &kit_mariadb, NULL);
        db_mock_login(k.server)->denial = "denied";
        assert_int_equal(kit_open_with_passfile(&k, blank ? "secret \n" : "secret\n"), TX_OK);
        assert_string_equal(k.error, blank ? "denied; the password in its file ends with a blank" : "denied");
        kit_end(&k);
    }
}

/* The files are never read, because the server offers no TLS. */
TEST(test_tls_settings_reach_the_library)
{
    char settings[256];
    struct rm_kit k;
    MYSQL *my;

    for (unsigned verify = 0; verify <= 1; verify++) {
        kit_serve(&k, &kit_mariadb, NULL);
        snprintf(settings, sizeof settings,
                 "unix_socket=%s/mariadb user=agent ssl-ca=ca ssl-cert=cert ssl-key=key ssl-verify=%s", k.dir,
                 verify ? "true" : "false");
        assert_int_equal(kit_open(&k, settings, 4), TX_OK);
        my = mysql_init(NULL);
        rm_mariadb_tls_apply(my, &rm_mariadb_of(k.rm)->settings);
        assert_string_equal(my->options.ssl_ca, "ca");
        assert_string_equal(my->options.ssl_cert, "cert");
        assert_string_equal(my->options.ssl_key, "key");
        mysql_close(my);
        kit_settle(&k);
        assert_false(k.up);
        assert_true(strstr(k.error, "SSL") != NULL || strstr(k.error, "TLS") != NULL);
        kit_end(&k);
    }
}

TEST(test_missing_results)
{
    struct rm_mariadb_reply reply = {.n = 1};
    struct rm_mariadb_counters counters;
    struct rm_mariadb_traces evidence;
    char text[32];

    memset(&reply.results[1], 0xff, sizeof *reply.results); /* left over from an earlier request */
    assert_null(rm_mariadb_value(&reply, 1, 0));
    assert_false(rm_mariadb_listed(&reply, 1, kit_mariadb.gid));
    assert_false(rm_mariadb_counters_read(&reply, 1, &counters));
    assert_false(rm_mariadb_traces_read(NULL, &reply, 1, NULL, &evidence));
    rm_mariadb_error_text(rm_mariadb_failure(&reply), text, sizeof text);
    assert_string_equal(text, "unexpected answer");
}
