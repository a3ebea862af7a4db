/*
 * Tests of the MariaDB driver's diagnostics and other queries: what it reports for each answer of the server.
 */
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_inspect_kit.h"

/* The XID of branch 1 of a transaction in session 2, and its row in XA RECOVER. */
#define ID(group, sequence) \
    "0x000000000000000" group "0000000000000002000000000000000" sequence "00000000000000040001"
#define ROW(group, sequence) "(1095979860|32|2|" ID(group, sequence) ")"
#define FOREIGN(name) "(1|1|0|" name ")"

struct situation {
    enum { DIAGNOSE, INSPECT, LIST, IDENTIFY, COMMITTED, TRY } asked;
    const char *answers[16];
    const char *expected;
};

static const struct situation situations[] = {
    /* The answers: (version|database|user|log forced|binary log forced|binary log on|replicas), the oldest
     * receipt, the non-transactional tables, the replication filters, the binary log's position and filters if
     * it is on, and XA RECOVER.
     */
    {DIAGNOSE,
     {"(10.11|bank|agent|1|1|0|0)", "(2024)", "(0|NULL)", "()", "()", "()"},
     "<server>\n"
     "<receipts>\n"
     "<query>\n"
     "<query>\n"
     "XA RECOVER\n"
     "XA RECOVER\n"
     "ok connection: MariaDB 10.11, database bank, as agent; -\n"
     "ok innodb_flush_log_at_trx_commit: every commit is forced to the disk; -\n"
     "ok sync_binlog: the binary log is off; -\n"
     "ok receipts: receipts reach back to 2024; -\n"
     "ok engines: all tables here are transactional; -\n"
     "ok replicas: none is connected; -\n"
     "ok restore points: not possible, because the binary log is off; -\n"
     "ok in doubt: nothing has been prepared for more than an hour; -\n"
     "ok orphans: no branches of other coordinator groups; -\n"},
    {DIAGNOSE,
     {"(10.11|bank|agent|0|0|1|2)", "(NULL)", "(3|a,b,c)", "()", "(1|0-1-2|bank)", "(f|4|bank2,assent|)",
      ROW("1", "3") ROW("2", "5"), "=0", "(" ID("1", "3") "|9|3600000|0)(" ID("2", "5") "|9|10|0)", "()",
      FOREIGN("a") FOREIGN("b"), FOREIGN("a") FOREIGN("b"), "=0", FOREIGN("b") FOREIGN("c")},
     "<server>\n"
     "<receipts>\n"
     "<query>\n"
     "<query>\n"
     "<query>\n"
     "CALL assent.binlog_status()\n"
     "XA RECOVER\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipts>\n"
     "XA RECOVER\n"
     "XA RECOVER\n"
     "XA RECOVER\n"
     "DO SLEEP(1)\n"
     "XA RECOVER\n"
     "ok connection: MariaDB 10.11, database bank, as agent; -\n"
     "error innodb_flush_log_at_trx_commit: prepared branches can be lost in a crash; SET GLOBAL "
     "innodb_flush_log_at_trx_commi\n"
     "error sync_binlog: the binary log is on and not forced to the disk; SET GLOBAL sync_binlog = 1, and in "
     "the s\n"
     "ok receipts: receipts reach back to now; -\n"
     "warning engines: 3 tables without transactions, which keep what a branch wrote when it is rolled back: "
     "a,b,c; ALTER TABLE ... ENGINE = InnoDB, or leav\n"
     "error replicas: replication is not semi-synchronous, so a failover can lose branches; make it so "
     "(operations/mysql-and-mariadb\n"
     "warning restore points: binlog_do_db keeps the database bank out of the binary log; remove that option "
     "and restart the serve\n"
     "warning in doubt: prepared for more than an hour: assent-0000000000000001-2-3-0000000000000004-1 (3600 "
     "s); they hold locks and hold up purge; run t\n"
     "warning orphans: prepared by another coordinator group: assent-0000000000000002-2-5-0000000000000004-1 "
     "(0 s); this group does not finish them. If the \n"
     "warning foreign transactions: left prepared by another program: 'b','',1; they hold locks and hold up "
     "purge. Let t\n"},
    {DIAGNOSE,
     {"(10.11|bank|agent|1|1|1|0)", "(2024)", "(0|NULL)", "()", "(1|0-1-2|bank)", "(f|4||banks)", "!1142"},
     "<server>\n"
     "<receipts>\n"
     "<query>\n"
     "<query>\n"
     "<query>\n"
     "CALL assent.binlog_status()\n"
     "XA RECOVER\n"
     "ok connection: MariaDB 10.11, database bank, as agent; -\n"
     "ok innodb_flush_log_at_trx_commit: every commit is forced to the disk; -\n"
     "ok sync_binlog: the binary log is on, and forced to the disk; -\n"
     "ok receipts: receipts reach back to 2024; -\n"
     "ok engines: all tables here are transactional; -\n"
     "ok replicas: none is connected; -\n"
     "ok restore points: can be created; -\n"
     "error in doubt: XA RECOVER cannot be read; see the agent's log\n"},
    {DIAGNOSE,
     {"(12.3|bank|agent|1|1|1|3)", "(2024)", "(0|NULL)", "()", "(1|0-1-2|bank|1)", "(f|4||)", "!1142"},
     "<server>\n"
     "<receipts>\n"
     "<query>\n"
     "<query>\n"
     "<query>\n"
     "CALL assent.binlog_status()\n"
     "XA RECOVER\n"
     "ok connection: MariaDB 12.3, database bank, as agent; -\n"
     "ok innodb_flush_log_at_trx_commit: every commit is forced to the disk; -\n"
     "ok sync_binlog: the binary log is on, and forced to the disk; -\n"
     "ok receipts: receipts reach back to 2024; -\n"
     "ok engines: all tables here are transactional; -\n"
     "error replicas: with binlog_storage_engine = innodb, a failover loses the prepared branches; remove that "
     "option and restart the serve\n"
     "warning restore points: binlog_storage_engine = innodb keeps prepared branches out of the binary log; "
     "remove that option and restart the serve\n"
     "error in doubt: XA RECOVER cannot be read; see the agent's log\n"},
    {DIAGNOSE,
     {"(10.11|bank|agent|1|1|1|0)", "!1142"},
     "<server>\n"
     "<receipts>\n"
     "error, as the server says\n"},
    {DIAGNOSE,
     {"lost"},
     "<server>\n"
     "error connection: lost; start the server, or correct the setting\n"},
    {INSPECT,
     {ROW("1", "3"), "=0", "(9|1000000|agent)", "=0", "()", "=0", "(2024-01-01T00:00:00Z)", "=0", "(1)", "=0",
      "(7|app|UPDATE t|80|X|RECORD|t)"},
     "XA RECOVER\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipt and its session>\n"
     "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n"
     "<receipts>\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipt and its session>\n"
     "START TRANSACTION WITH CONSISTENT SNAPSHOT\n"
     "<InnoDB's transactions>\n"
     "COMMIT AND NO CHAIN NO RELEASE\n"
     "<InnoDB's transactions>\n"
     "{\"prepared\":true,\"committed\":false,\"prepared_at\":\"2024-01-01T00:00:00Z\",\"thread\":9,"
     "\"connected\":true,\"locks\":[{\"mode\":\"X\",\"type\":\"RECORD\",\"relation\":\"t\",\"granted\":true}],"
     "\"blocked\":[{\"pid\":7,\"user\":\"app\",\"application\":\"\",\"query\":\"UPDATE "
     "t\",\"waiting_ms\":80}]}\n"},
    {INSPECT,
     {"()", "=0", "()", "=0", "(1)", "=0", "()"},
     "XA RECOVER\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipt and its session>\n"
     "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n"
     "<receipts>\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipt and its session>\n"
     "{\"prepared\":false,\"committed\":true,\"connected\":false,\"locks\":[],\"blocked\":[]}\n"},
    {INSPECT,
     {"!1142"},
     "XA RECOVER\n"
     "-, as the server says\n"},
    {INSPECT,
     {"lost"},
     "XA RECOVER\n"
     "-, why\n"},
    {LIST,
     {ROW("1", "5") ROW("2", "3") ROW("1", "3") ROW("1", "1"), "=0",
      "(" ID("1", "3") "|9|999|0)(" ID("1", "5") "|8|-5|0)", ROW("1", "5")},
     "XA RECOVER\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipts>\n"
     "XA RECOVER\n"
     "1 of 2, 0 in doubt, the oldest for 999 ms\n"
     "assent-0000000000000001-2-3-0000000000000004-1 999 thread=9\n"},
    {LIST,
     {ROW("1", "5") ROW("1", "3"), "=0", "(" ID("1", "3") "|9|1000|0)", ROW("1", "5")},
     "XA RECOVER\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipts>\n"
     "XA RECOVER\n"
     "1 of 2, 2 in doubt, the oldest for 3600000 ms\n"
     "assent-0000000000000001-2-3-0000000000000004-1 1000 thread=9\n"},
    {LIST,
     {ROW("1", "5"), "=0", "()", "()"},
     "XA RECOVER\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipts>\n"
     "XA RECOVER\n"
     "0 of 0, 0 in doubt, the oldest for 0 ms\n"},
    {LIST,
     {ROW("1", "5"), "=0", "!1205", ROW("1", "5"), "=0"},
     "XA RECOVER\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipts>\n"
     "XA RECOVER\n"
     "1 of 1, 1 in doubt, the oldest for 1000 ms\n"
     "assent-0000000000000001-2-5-0000000000000004-1 1000 -\n"
     "COMMIT AND NO CHAIN NO RELEASE\n"},
    {LIST,
     {ROW("1", "5"), "=0", "!1142", ROW("1", "5")},
     "XA RECOVER\n"
     "SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED\n"
     "<receipts>\n"
     "XA RECOVER\n"
     "-1 of 0, 0 in doubt, the oldest for 0 ms\n"},
    {LIST,
     {"()"},
     "XA RECOVER\n"
     "0 of 0, 0 in doubt, the oldest for 0 ms\n"},
    {LIST,
     {"!1142"},
     "XA RECOVER\n"
     "-1 of 0, 0 in doubt, the oldest for 0 ms\n"},
    {LIST,
     {"lost"},
     "XA RECOVER\n"
     "-1 of 0, 0 in doubt, the oldest for 0 ms\n"},
    {IDENTIFY,
     {"(host|3306|/socket|/data)"},
     "<query>\n"
     "c74038f9e3fe84bee37d51dc7eae0dff host:3306\n"},
    {IDENTIFY,
     {"!1142"},
     "<query>\n"
     "-, as the server says\n"},
    {IDENTIFY,
     {"lost"},
     "<query>\n"
     "-, why\n"},
    {COMMITTED,
     {"=0", "(" ID("1", "3") ")(0x01)"},
     "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n"
     "<receipts>\n"
     "1 of 0, 0 in doubt, the oldest for 0 ms\n"
     "assent-0000000000000001-2-3-0000000000000004-1 0 -\n"},
    {COMMITTED,
     {"=0", "!1142"},
     "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n"
     "<receipts>\n"
     "-1 of 0, 0 in doubt, the oldest for 0 ms\n"},
    {COMMITTED,
     {"lost"},
     "SET TRANSACTION ISOLATION LEVEL READ COMMITTED\n"
     "-1 of 0, 0 in doubt, the oldest for 0 ms\n"},
    /* The answers: the server's facts; XA START, the receipt, XA END, XA PREPARE, XA ROLLBACK; SET
     * timestamp, and whether SYSDATE() ignores it. */
    {TRY,
     {"(10.11|bank|agent|1)", "=0", "=1", "=0", "=0", "=0", "=0", "(1)"},
     "<server>\n"
     "XA START xid\n"
     "<write receipt if in a branch>\n"
     "XA END xid\n"
     "XA PREPARE xid\n"
     "XA ROLLBACK xid\n"
     "SET timestamp = 1\n"
     "<query>\n"
     "ok connection: MariaDB 10.11, database bank, as agent; -\n"
     "ok forced log: prepared branches are forced to the disk; -\n"
     "ok receipts: can be written; -\n"
     "ok prepare and roll back: done with an empty branch; -\n"},
    {TRY,
     {"(10.11|bank|agent|0)", "=0", "=1", "=0", "!1399", "=0", "=0", "(0)"},
     "<server>\n"
     "XA START xid\n"
     "<write receipt if in a branch>\n"
     "XA END xid\n"
     "XA PREPARE xid\n"
     "XA ROLLBACK xid\n"
     "SET timestamp = 1\n"
     "<query>\n"
     "ok connection: MariaDB 10.11, database bank, as agent; -\n"
     "bad forced log: prepared branches can be lost in a crash; SET GLOBAL innodb_flush_log_at_trx_commi\n"
     "bad receipts: an application can falsify their age with SET timestamp; take sysdate-is-now out of "
     "the server's \n"
     "bad prepare and roll back: 1399: as the test says; see the server's log; recovery rolls bac\n"},
    {TRY,
     {"(10.11|bank|agent|1)", "!1440", "!1142", "=0", "=0", "=0", "=0", "(1)"},
     "<server>\n"
     "XA START xid\n"
     "<write receipt if in a branch>\n"
     "XA END xid\n"
     "XA PREPARE xid\n"
     "XA ROLLBACK xid\n"
     "SET timestamp = 1\n"
     "<query>\n"
     "ok connection: MariaDB 10.11, database bank, as agent; -\n"
     "ok forced log: prepared branches are forced to the disk; -\n"
     "bad receipts: 1142: as the test says; run sql/setup-mariadb.sql for the user t\n"
     "bad prepare and roll back: 1440: as the test says; see the server's log; recovery rolls bac\n"},
    {TRY,
     {"lost"},
     "<server>\n"
     "bad connection: lost; start the server, or correct the setting\n"},
};

static void ask(struct rm_kit *k, const struct situation *s)
{
    const struct txid id = {1, 2, 3, 4};

    setenv("MYSQL_PWD", "secret", 1); /* or doctor would examine the account too */
    if (s->asked == DIAGNOSE)
        kit_ops->diagnose(k->rm, "assent-0000000000000001-", kit_found, k);
    else if (s->asked == INSPECT)
        kit_ops->inspect(k->rm, k->kind->gid, kit_on_inspected, k);
    else if (s->asked == LIST)
        kit_ops->list(k->rm, "assent-0000000000000001-", "assent-0000000000000001-2-2", 1, kit_listed, k);
    else if (s->asked == IDENTIFY)
        kit_ops->identify(k->rm, kit_on_inspected, k);
    else if (s->asked == TRY)
        kit_ops->check_setup(k->rm, k->kind->gid, kit_checked, k);
    else
        kit_ops->committed(k->rm, &id, kit_listed, k);
}

TEST(test_answers)
{
    struct rm_kit k;

    for (size_t i = 0; i < sizeof situations / sizeof *situations; i++) {
        kit_begin(&k, &kit_mariadb, 4, situations[i].answers);
        ask(&k, &situations[i]);
        kit_settle(&k);
        assert_string_equal(k.log, situations[i].expected);
        kit_end(&k);
    }
}

/* Here `expected` is a part of the statements in full. */
TEST(test_statements_name_the_branch)
{
#define KEY "X'0000000000000001000000000000000200000000000000030000000000000004"
    static const struct situation details[] = {
        {LIST, {ROW("1", "3"), "=0", "()", "()"}, KEY "0001'"},
        {COMMITTED, {"=0", "()"}, KEY "0000' AND " KEY "ffff'"},
        {INSPECT,
         {"()", "=0", "(9|1000000|app)", "=0", "()", "=0", "()", "=0", "(1)", "=0", "()"},
         "thread_id = 9"},
        {INSPECT,
         {"()", "=0", "(9|1000000|NULL)", "=0", "()", "=0", "()", "=0", "(1)", "=0", "()"},
         "thread_id = 0"},
        {TRY, {"(10.11|bank|agent|1)", "=0", "lost"}, KEY "0001'"},
    };
    struct rm_kit k;

    for (size_t i = 0; i < sizeof details / sizeof *details; i++) {
        kit_begin(&k, &kit_mariadb, 4, details[i].answers);
        ask(&k, &details[i]);
        kit_settle(&k);
        kit_assert_has(k.sql, details[i].expected);
        kit_end(&k);
    }
}

/* Returns an answer to XA RECOVER with n branches of group 1, starting at transaction 3000. */
static const char *many_rows(unsigned n)
{
    static char rows[1 << 17];
    char *end = rows;

    for (unsigned i = 0; i < n; i++)
        end += sprintf(end, "(1095979860|32|2|0x%016x%016x%016x%016x0001)", 1u, 2u, 3000 + i, 4u);
    return rows;
}

TEST(test_long_lists)
{
    struct rm_kit k;

    kit_begin(&k, &kit_mariadb, 4, NULL);
    kit_script(&k, many_rows(1005), "=0", "()", "()"); /* the branches that the driver looks up are gone */
    kit_ops->list(k.rm, "assent-", "assent-0000000000000001-2-3000-0000000000000004-1", 1, kit_listed, &k);
    kit_settle(&k);
    kit_assert_has(k.log, "\n0 of 3, 3 in doubt");
    kit_script(&k, "(10.11|bank|agent|1|1|0|0)", "(2024)", "(0|NULL)", "()", many_rows(11), "=0", "()",
               many_rows(11));
    ask(&k, &(struct situation){.asked = DIAGNOSE});
    kit_settle(&k);
    kit_assert_has(k.log, "3000-0000000000000004-1 (3600 s), assent-");
    kit_assert_has(k.log, "3009-0000000000000004-1 (3600 s) and 1 more; they hold locks");
    kit_end(&k);
}

TEST(test_more_receipts_than_a_transaction_has_branches)
{
    char rows[(BRANCH_LIMIT + 1) * sizeof "(" ID("1", "3") ")"], *end = rows;
    struct rm_kit k;

    for (int i = 0; i <= BRANCH_LIMIT; i++)
        end = stpcpy(end, "(" ID("1", "3") ")");
    kit_begin(&k, &kit_mariadb, 4, (const char *const[]){"=0", rows, NULL});
    ask(&k, &(struct situation){.asked = COMMITTED});
    kit_settle(&k);
    kit_assert_has(k.log, "\n64 of 0");
    kit_end(&k);
}

static void on_lineage(void *arg, const struct rm_lineage_answer *answer, const char *error)
{
    kit_log(arg, "%s\n", answer != NULL ? answer->position : error);
}

TEST(test_the_check_of_the_server_gives_up_on_locked_receipts)
{
    char position[TEXT_LIMIT + 1];
    struct rm_kit k;

    kit_begin(&k, &kit_mariadb, 4, (const char *const[]){"=0", "!1205", "=0", NULL});
    snprintf(position, sizeof position, "1 1000 %s", k.kind->gid);
    kit_ops->lineage(k.rm, &(struct rm_lineage){position, k.kind->gid, "", false}, on_lineage, &k);
    kit_settle(&k);
    kit_assert_has(k.sql, "lock_wait_timeout = 0");
    kit_assert_has(k.sql, "WHERE gid = '')");
    kit_assert_has(k.log, "1205");
    kit_end(&k);
}
