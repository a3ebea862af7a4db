/* test_aged_server: the operator's tools on a MariaDB or MySQL server with many receipts and former primaries.
 */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/mariadb.h"
#include "tests/lib/kits/banks_kit.h"

enum { RECEIPTS = 32768, PRIMARIES = 200 };

#define BRANCH_ROW "000000000000abcd-7-42-0000000000000001\t3\t"

static const struct txid id = {0xabcd, 7, 42, 1};
static struct world_server *bank;

FIXTURE(open_world)
{
    const char *const *settings =
        world_is_mysql() ? WORLD_ARGS("log-bin=binlog", "gtid-mode=ON", "enforce-gtid-consistency=ON")
                         : WORLD_ARGS("log-bin=binlog", "sync-binlog=1");

    kit.world = world_new(&(struct world_options){.name = "aged", .no_fsync = true, .fail = kit_fail});
    bank = world_server_new(kit.world, "bank",
                            &(struct world_server_options){.mariadb = true, .settings = settings});
    world_sql(bank, "INSERT INTO assent.receipt VALUES ('first', 0, NOW() - INTERVAL 2 DAY)");
    for (int n = 1; n < RECEIPTS; n *= 2)
        world_sql(bank,
                  "INSERT INTO assent.receipt SELECT UUID(), 0, at - INTERVAL %d SECOND FROM assent.receipt "
                  "WHERE gid <> ''",
                  n);
    world_sql(bank, "ANALYZE TABLE assent.receipt");
    kit.coordinator = world_coordinator_new(kit.world, "txcoordd", NULL);
    world_process_start_ready(kit.coordinator, NULL);
    world_process_start_ready(world_agent_new(kit.world, "agent", &bank, 1, NULL), NULL);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "receipts reach back to");
}

SUITE(.open = open_world);

/* Returns the number of rows that the server has handled in this way, such as "read" or "write". */
static long long count_rows(const char *how)
{
    return world_sql_number(bank,
                            "SELECT CAST(SUM(VARIABLE_VALUE) AS SIGNED) FROM %s_schema.global_status WHERE "
                            "VARIABLE_NAME LIKE 'Handler_%s%%'",
                            world_is_mysql() ? "performance" : "information", how);
}

static long long count_rows_of_script(const char *how, bool lists_branch)
{
    long long before = count_rows(how);
    struct world_output o =
        world_server_script(bank, "root", "in-doubt", "SET time_zone = '-08:00', autocommit = 0");

    assert_string_equal(o.error, "");
    assert_int_equal(strstr(o.text, lists_branch ? BRANCH_ROW : "\tbranch\t") != NULL, lists_branch);
    world_output_release(&o);
    return count_rows(how) - before;
}

TEST(test_doctor_reads_few_receipts)
{
    long long before = count_rows("read");

    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, "receipts reach back to");
    assert_in_range(count_rows("read") - before, 1, RECEIPTS / 4);
}

/* Repeats the script, because a write of InnoDB's own on a young server looks like a recovered branch. */
TEST(test_the_script_reads_few_receipts)
{
    MYSQL *branch = kit_connect_mariadb(world_server_port(bank));
    char receipt[XA_RECEIPT_SQL_SIZE];

    xa_xid_receipt(world_dialect(), &id, 3, receipt);
    assert_int_equal(mysql_query(branch, "BEGIN"), 0);
    assert_int_equal(mysql_query(branch, receipt), 0);
    UNTIL (count_rows_of_script("read", true) < RECEIPTS / 4, KIT_SETTLE_MS)
        world_sleep_ms(150);
    assert_int_equal(mysql_query(branch, "ROLLBACK"), 0);
    mysql_close(branch);
    (void)count_rows_of_script("read", false);
}

TEST(test_the_script_leaves_the_callers_transaction_open)
{
    static const char *const starts[] = {"SET autocommit = 0; INSERT INTO bank.accounts VALUES (-1, 0)",
                                         "BEGIN; INSERT INTO bank.accounts VALUES (-1, 0)"};

    for (int i = 0; i < 2; i++) {
        struct world_output o = world_server_script(bank, "root", "in-doubt", starts[i]);

        assert_string_equal(o.error, "");
        assert_int_equal(world_sql_number(bank, "SELECT COUNT(*) FROM accounts WHERE id = -1"), 0);
        assert_non_null(strstr(o.text, "Your transaction is open"));
        world_output_release(&o);
    }
}

TEST(test_the_script_restores_autocommit)
{
    char program[WORLD_PATH_SIZE], root[PATH_MAX], command[256];
    struct world_output o;

    assert_non_null(realpath(".", root));
    world_server_program(bank, "mysql", program);
    snprintf(command, sizeof command,
             "(echo 'SET autocommit = 0;'; cat \"$1\"/sql/in-doubt-%s.sql; echo 'SELECT @@autocommit') |"
             " \"$0\" --no-defaults -h 127.0.0.1 -P %u -u root",
             world_is_mysql() ? "mysql" : "mariadb", world_server_port(bank));
    o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", command, program, root));
    assert_non_null(strstr(o.text, "Newest committed receipts"));
    assert_non_null(strstr(o.text, "@@autocommit\n0"));
    world_output_release(&o);
}

TEST(test_a_restore_point_after_many_primaries)
{
    for (int i = 1; i <= PRIMARIES; i++) {
        if (world_is_mysql())
            world_sql(bank, "SET GLOBAL gtid_purged = '+00000000-0000-0000-0000-001000000%03d:1-9'", i);
        else
            world_sql(bank, "SET gtid_domain_id = 1000000%03d; INSERT INTO accounts VALUES (%d, 0)", i, i);
    }
    kit_await_admin(&kit, WORLD_ARGS("restore-point", "aged", "--dir", world_dir(kit.world)), 0, "1000000200");
    kit_assert_admin(&kit, WORLD_ARGS("restore-point", "show", "aged", "--dir", world_dir(kit.world)), 0,
                     "1000000200");
}

TEST(test_the_script_finds_an_old_branch_after_a_restart_and_copies_little)
{
    char xid[XA_XID_SQL_SIZE], receipt[XA_RECEIPT_SQL_SIZE];

    xa_xid_format(&id, 3, xid);
    xa_xid_receipt(world_dialect(), &id, 3, receipt);
    world_sql(
        bank,
        "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; XA START %s; %s;"
        " UPDATE assent.receipt SET at = at - INTERVAL 50 HOUR WHERE thread <> 0; XA END %s; XA PREPARE %s",
        xid, receipt, xid, xid);
    world_server_kill(bank);
    world_server_start(bank);
    assert_in_range(count_rows_of_script("write", true), 0, RECEIPTS / 4);
}
