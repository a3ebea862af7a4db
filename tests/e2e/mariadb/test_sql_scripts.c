/* test_sql_scripts: the scripts in sql/ for MariaDB and MySQL, on a server with a binary log. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/mariadb.h"
#include "tests/lib/kits/banks_kit.h"

enum { DATABASE_DENIED = 1044, LOGIN_DENIED = 1045 };

static struct world_server *bank;

FIXTURE(open_server)
{
    kit.world = world_new(&(struct world_options){.name = "scripts", .no_fsync = true, .fail = kit_fail});
    bank = world_server_new(kit.world, "bank",
                            &(struct world_server_options){
                                .mariadb = true, .settings = WORLD_ARGS("log-bin=binlog", "sync-binlog=1")});
    world_accounts(bank, 1, 100);
}

static void assert_script(const char *user, const char *script, const char *variables, const char *part)
{
    struct world_output o = world_server_script(bank, user, script, variables);

    if (o.code != 0 || strstr(o.text, part) == NULL)
        fail_msg("%s: expected \"%s\", got: %s%s", variables, part, o.text, o.error);
    world_output_release(&o);
}

/* Logs in without a password and runs `sql`. Returns the error's number, or 0. */
static unsigned try_as(const char *user, const char *database, const char *sql)
{
    MYSQL *my = mysql_init(NULL);
    unsigned number;

    mysql_options(my, MYSQL_SET_CHARSET_NAME, "utf8mb4");
    if (mysql_real_connect(my, "127.0.0.1", user, "", database, world_server_port(bank), NULL, 0) != NULL)
        mysql_query(my, sql);
    number = mysql_errno(my);
    mysql_close(my);
    return number;
}

static void assert_names_are_literal(const char *agent, const char *mode)
{
    static const char *const granted[] = {"my_shop", "5%", "a`b", "c\\d"};
    char variables[256];

    world_sql(bank, "CREATE USER %s@'127.0.0.1'", agent);
    snprintf(variables, sizeof variables,
             "SET sql_mode = '%s', @agent = '%s@127.0.0.1', @databases = 'my_shop, 5%%,a`b, c\\\\d'", mode,
             agent);
    assert_script("root", "setup", variables, "next");
    for (size_t i = 0; i < sizeof granted / sizeof *granted; i++) {
        world_sql(bank, "CREATE DATABASE IF NOT EXISTS `%s`",
                  strcmp(granted[i], "a`b") == 0 ? "a``b" : granted[i]);
        assert_int_equal(try_as(agent, granted[i], "DO 0"), 0);
    }
    assert_int_equal(try_as(agent, "myxshop", "DO 0"), DATABASE_DENIED);
    assert_int_equal(try_as(agent, "500", "DO 0"), DATABASE_DENIED);
}

SUITE(.open = open_server);

TEST(test_a_database_name_is_no_pattern)
{
    assert_names_are_literal("plain", "");
    assert_names_are_literal("ansi", "ANSI,NO_BACKSLASH_ESCAPES");
}

/* `typed` is `name` as a terminal sends it. It names the database, the agent and the application. */
static void assert_granted_in_locale(const char *locale, const char *typed, const char *name)
{
    char variables[256], application[64];

    snprintf(application, sizeof application, "%s_app", name);
    world_sql(bank, "SET NAMES utf8mb4; CREATE DATABASE %s; CREATE USER %s@'127.0.0.1', %s@'127.0.0.1'", name,
              name, application);
    snprintf(variables, sizeof variables,
             "SET @agent = '%s@127.0.0.1', @applications = '%s_app@127.0.0.1', @databases = '%s'", typed, typed,
             typed);
    setenv("LC_ALL", locale, 1);
    assert_script("root", "setup", variables, "next");
    unsetenv("LC_ALL");
    assert_int_equal(try_as(name, name, "DO 0"), 0);
    assert_int_equal(try_as(application, "assent", "SELECT 1 FROM receipt"), 0);
}

/* In the locale C, the clients announce Latin-1. */
TEST(test_names_do_not_depend_on_the_locale)
{
    assert_granted_in_locale("C.UTF-8", "thé茶", "thé茶");
    assert_granted_in_locale("C", "café", "café");
    assert_granted_in_locale("C", "магазин", "магазин");
    assert_granted_in_locale("C", "cr\xe8me", "crème");
}

TEST(test_a_log_that_is_not_forced_is_reported)
{
    world_sql(bank, "SET GLOBAL innodb_flush_log_at_trx_commit = 2, GLOBAL sync_binlog = 0");
    assert_script("root", "setup", "DO 0", "set innodb_flush_log_at_trx_commit = 1");
    world_sql(bank, "SET GLOBAL innodb_flush_log_at_trx_commit = 1");
    assert_script("root", "setup", "DO 0", "set sync_binlog = 1");
    world_sql(bank, "SET GLOBAL sync_binlog = 1");
}

static bool shows_the_waiter(void *arg)
{
    struct world_output o = world_server_script(bank, "root", "in-doubt", "DO 0");
    bool shows = strstr(o.text, arg) != NULL;

    assert_string_equal(o.error, "");
    world_output_release(&o);
    world_sleep_ms(150); /* InnoDB refreshes INNODB_TRX only after 100 ms without a reader */
    return shows;
}

TEST(test_a_branch_in_doubt_is_shown_with_its_waiter)
{
    static char blocked[] = "UPDATE accounts SET balance = 2";
    const struct txid id = {0xabcd, 7, 42, 0x1234567890abcdef};
    char xid[XA_XID_SQL_SIZE], receipt[XA_RECEIPT_SQL_SIZE];
    MYSQL *waiter = kit_connect_mariadb(world_server_port(bank));

    xa_xid_format(&id, 3, xid);
    xa_xid_receipt(world_dialect(), &id, 3, receipt);
    world_sql(bank, "XA START %s; UPDATE accounts SET balance = 1; %s; XA END %s; XA PREPARE %s", xid, receipt,
              xid, xid);
    assert_script("root", "in-doubt", "DO 0", "000000000000abcd-7-42-1234567890abcdef\t3\t");
    assert_int_equal(mysql_query(waiter, "SET innodb_lock_wait_timeout = 1000"), 0);
    assert_int_equal(mysql_send_query(waiter, blocked, strlen(blocked)), 0);
    assert_true(world_wait(KIT_SETTLE_MS, shows_the_waiter, blocked));
    world_sql(bank, "XA ROLLBACK %s", xid);
    assert_int_equal(mysql_read_query_result(waiter), 0);
    mysql_close(waiter);
}

/* MySQL */

TEST(test_partial_revokes_leave_names_literal, .only_if = world_is_mysql)
{
    world_sql(bank, "SET GLOBAL partial_revokes = ON");
    assert_names_are_literal("partial", "");
    world_sql(bank, "SET GLOBAL partial_revokes = OFF");
}

TEST(test_a_server_that_does_not_detach_is_reported, .only_if = world_is_mysql)
{
    world_sql(bank, "SET GLOBAL xa_detach_on_prepare = OFF");
    assert_script("root", "setup", "DO 0", "set xa_detach_on_prepare = ON");
    world_sql(bank, "SET GLOBAL xa_detach_on_prepare = ON");
}

TEST(test_a_new_agent_needs_a_password)
{
    if (world_is_mysql())
        world_sql(bank, "INSTALL COMPONENT 'file://component_validate_password'");
    assert_script("root", "setup", "SET @agent = 'anywhere'", "ready");
    if (world_is_mysql())
        world_sql(bank, "UNINSTALL COMPONENT 'file://component_validate_password'");
    assert_int_equal(try_as("anywhere", NULL, "DO 0"), LOGIN_DENIED);
    world_sql(bank, "ALTER USER anywhere IDENTIFIED BY ''");
    assert_int_equal(try_as("anywhere", NULL, "DO 0"), 0);
}

static long long count_accounts(const char *user)
{
    return world_sql_number(bank, "SELECT COUNT(*) FROM mysql.user WHERE user = '%s'", user);
}

/* In this SQL mode, MariaDB's GRANT creates a missing user without a password. */
TEST(test_an_unknown_application_is_explained)
{
    struct world_output o =
        world_server_script(bank, "root", "setup", "SET sql_mode = '', @applications = 'nobody'");

    assert_int_equal(o.code, 1);
    assert_non_null(strstr(o.error, "has no account"));
    assert_int_equal(count_accounts("nobody"), 0);
    world_output_release(&o);
}

TEST(test_the_existing_account_is_the_default)
{
    assert_script("root", "setup", "SET @databases = 'another'", "ready");
    assert_int_equal(count_accounts("assent_agent"), 1);
    assert_int_equal(
        world_sql_number(bank, "SELECT COUNT(*) FROM mysql.db WHERE db = 'another' AND host = '127.0.0.1'"), 1);
}

static void leave_open(const char *account)
{
    world_sql(bank, "CREATE USER %s; GRANT SELECT, INSERT, UPDATE, DELETE ON assent.receipt TO %s", account,
              account);
}

TEST(test_an_open_second_account_is_dropped_only_mariadb)
{
    leave_open("assent_agent@localhost");
    assert_script("root", "setup", "DO 0", "dropped `assent_agent`@`localhost`");
    assert_int_equal(count_accounts("assent_agent"), 1);
    world_sql(bank, "CREATE USER custom IDENTIFIED BY 'x'");
    leave_open("assent_agent@localhost");
    assert_script("root", "setup", "SET @agent = 'custom'", "ready");
    assert_int_equal(count_accounts("assent_agent"), 1);
}

TEST(test_an_open_account_stays_if_an_agent_may_need_it_only_mariadb)
{
    MYSQL *my = mysql_init(NULL);

    leave_open("needy@'127.0.0.1'");
    assert_script("root", "setup", "SET @agent = 'needy@127.0.0.1'", "set a password for `needy`@`127.0.0.1`");
    assert_script("root", "setup", "SET @agent = 'needy@mistyped'", "set a password for `needy`@`127.0.0.1`");
    assert_non_null(mysql_real_connect(my, "127.0.0.1", "needy", "", NULL, world_server_port(bank), NULL, 0));
    world_sql(bank, "CREATE USER needy IDENTIFIED BY 'x'");
    assert_script("root", "setup", "SET @agent = 'needy'", "set a password for `needy`@`127.0.0.1`");
    assert_int_equal(count_accounts("needy"), 3);
    mysql_close(my);
}

TEST(test_an_account_with_another_secret_stays_only_mariadb)
{
    leave_open("safe@localhost");
    leave_open("safe@'127.0.0.1'");
    world_sql(bank,
              "ALTER USER safe@localhost IDENTIFIED VIA unix_socket; ALTER USER safe@'127.0.0.1' REQUIRE X509;"
              "CREATE USER safe IDENTIFIED BY 'x'");
    assert_script("root", "setup", "SET @agent = 'safe'", "ready");
    assert_int_equal(count_accounts("safe"), 3);
}

/* Counts three of the optional rights. */
static long long count_rights(void)
{
    return world_sql_number(
        bank,
        "SELECT (SELECT COUNT(*) FROM information_schema.user_privileges"
        "        WHERE grantee LIKE '%%modest%%' AND privilege_type LIKE 'CONNECTION_ADMIN')"
        " + (SELECT COUNT(*) FROM mysql.tables_priv WHERE user LIKE '%%modest' AND table_name = 'threads')"
        " + (SELECT COUNT(*) FROM mysql.db WHERE user LIKE '%%modest' AND delete_priv = 'Y')");
}

TEST(test_revoked_rights_return_only_on_request)
{
#define MODEST "SET @agent = '`it''s modest`@LOCALHOST', @databases = 'my_café"
    world_sql(bank, "CREATE USER `it's modest`@localhost IDENTIFIED BY 'x'");
    assert_script("root", "setup", MODEST "'", "ready");
    assert_int_equal(count_rights(), 3);
    world_sql(bank,
              "SET NAMES utf8mb4; REVOKE PROCESS, %s ON *.* FROM `it's modest`@localhost;"
              "REVOKE SELECT ON performance_schema.threads FROM `it's modest`@localhost;"
              "REVOKE DELETE ON `my\\_café`.* FROM `it's modest`@localhost",
              world_is_mysql() ? "CONNECTION_ADMIN" : "CONNECTION ADMIN");
    assert_script("root", "setup", MODEST "'", "ready");
    assert_int_equal(count_rights(), 0);
    assert_int_equal(
        world_sql_number(bank, "SELECT process_priv = 'Y' FROM mysql.user WHERE user LIKE '%%modest'"), 1);
    assert_script("root", "setup", MODEST ", second'", "ready");
    assert_int_equal(count_rights(), 1);
    assert_script("root", "setup", MODEST "', @regrant = 'on'", "ready");
    assert_int_equal(count_rights(), 4);
}

TEST(test_rights_of_a_role_or_on_a_table_count_as_prepared)
{
    world_sql(bank,
              "DROP USER `it's modest`@localhost; CREATE USER modest IDENTIFIED BY 'x'; CREATE ROLE narrow;"
              "GRANT narrow TO modest; GRANT ALL ON assent.receipt TO narrow;"
              "GRANT SELECT ON bank.accounts TO narrow");
    assert_script("root", "setup", "SET @agent = 'modest', @databases = 'bank'", "ready");
    assert_int_equal(count_rights(), 0);
}

/* MySQL lets a user who may update its grant tables pass on any dynamic right. */
static void assert_missing_right_is_named(const char *right)
{
    struct world_output o;

    world_sql(bank,
              "CREATE USER weak@'127.0.0.1'; GRANT ALL ON *.* TO weak@'127.0.0.1' WITH GRANT OPTION;"
              "REVOKE SUPER, UPDATE, %s ON *.* FROM weak@'127.0.0.1'",
              right);
    o = world_server_script(bank, "weak", "setup", "SET @agent = 'unlucky'");
    if (o.code != 1 || strstr(o.error, "The agent needs") == NULL || strstr(o.error, right) == NULL)
        fail_msg("%s: %s", right, o.error);
    world_output_release(&o);
    assert_script("root", "setup", "SET @agent = 'unlucky'", "ready");
    world_sql(bank, "DROP USER weak@'127.0.0.1', unlucky");
}

TEST(test_a_right_that_the_administrator_lacks_is_named)
{
    assert_missing_right_is_named("PROCESS");
    if (world_is_mysql())
        assert_missing_right_is_named("XA_RECOVER_ADMIN");
}

/* The administrator has its rights through a role, as on managed services, and lacks CONNECTION_ADMIN. */
TEST(test_an_administrator_needs_no_super, .only_if = world_is_mysql)
{
    static const char variables[] =
        "SET @agent = 'managed', @applications = 'app@127.0.0.1', @databases = 'bank, my_shop'";

    world_sql(bank,
              "DROP DATABASE assent; CREATE ROLE owner; CREATE USER boss DEFAULT ROLE owner;"
              "GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, PROCESS, EXECUTE, CREATE TEMPORARY TABLES,"
              " REPLICATION CLIENT, CREATE ROUTINE, ALTER ROUTINE, CREATE USER, XA_RECOVER_ADMIN"
              " ON *.* TO owner WITH GRANT OPTION");
    assert_script("boss", "setup", variables, "ready");
    world_sql(bank, "ALTER USER managed IDENTIFIED BY ''");
    assert_script("boss", "setup", variables, "ready");
    assert_script("boss", "in-doubt", "DO 0", "Newest committed receipts");
    assert_int_equal(try_as("managed", "bank", "XA RECOVER"), 0);
    assert_int_equal(try_as("managed", "my_shop", "CALL assent.binlog_status()"), 0);
    assert_int_equal(try_as("managed", NULL, "SELECT * FROM performance_schema.data_lock_waits"), 0);
    assert_int_equal(
        world_sql_number(bank,
                         "SELECT COUNT(*) FROM information_schema.routines WHERE routine_schema = 'assent'"),
        1);
}
