/* test_mariadb: transactions over PostgreSQL (bank_a) and remote branches in MariaDB (bank_b), with a
 * coordinator. test_rm_mariadb covers the resource manager alone, and test_crash the crash points. */
#include <cjson/cJSON.h>
#include <mysql.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/client/client.h"
#include "libtx/shared/db/mariadb.h"
#include "tests/lib/kits/client_kit.h"
#include "tests/lib/kits/commit_kit.h"

/* Helpers */

static void exec(txn *t, const char *bank, const char *sql)
{
    struct tx_error e;

    if (txn_exec(t, bank, sql, 0, NULL, NULL, &e) != TX_OK)
        fail_msg("%s: %s", sql, e.msg);
}

static void move(txn *t, const char *bank, const char *receipt, int amount)
{
    char sql[128];

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + (%d) WHERE id = 1", amount);
    exec(t, bank, sql);
    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    exec(t, bank, sql);
}

static txn *begin_both(const char *receipt)
{
    txn *t = kit_begin(client);

    move(t, "bank_a", receipt, -1);
    move(t, "bank_b", receipt, 1);
    return t;
}

static int commit(txn *t, struct tx_error *e)
{
    int rc = txn_commit(t, TXN_COMPLETED, e);

    txn_free(t);
    return rc;
}

static void assert_committed(txn *t)
{
    struct tx_error e;

    if (commit(t, &e) != TX_OK)
        fail_msg("txn_commit: %s", e.msg);
}

static long long evidence_texts(void)
{
    return world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM assent.receipt");
}

KIT(.mariadb = true);
SUITE(.set_up = set_up_client, .tear_down = tear_down_client);

/* Both databases */

TEST(test_commit)
{
    assert_committed(begin_both("both"));
    assert_int_equal(kit_receipts(&kit, "both"), 2);
    kit_assert_sound(&kit);
}

TEST(test_rollback)
{
    txn *t = begin_both("none");

    assert_int_equal(txn_rollback(t, NULL), TX_OK);
    txn_free(t);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "none"), 0);
}

/* Both branches are prepared along with their last statements. */
TEST(test_last_statements)
{
    char receipt[32];

    for (int i = 0; i < 4; i++) {
        const char *values[] = {receipt};
        const struct txn_statement s[] = {{"bank_a", "INSERT INTO receipts VALUES ($1)", 1, values, NULL},
                                          {"bank_b", "INSERT INTO receipts VALUES (?)", 1, values, NULL}};
        struct tx_error e;
        txn *t = kit_begin(client);

        snprintf(receipt, sizeof receipt, "last %d", i);
        if (txn_exec_all(t, s, 2, 1, &e) != TX_OK)
            fail_msg("%s", e.msg);
        if (i % 2 == 0) {
            assert_committed(t);
        } else {
            assert_int_equal(txn_rollback(t, &e), TX_OK);
            txn_free(t);
            kit_assert_sound(&kit);
        }
        assert_int_equal(kit_receipts(&kit, receipt), i % 2 == 0 ? 2 : 0);
    }
}

TEST(test_refused_statement)
{
    txn *t = begin_both("refused");
    struct tx_error e;

    assert_int_equal(txn_exec(t, "bank_b", "INSERT INTO receipts VALUES ('refused')", 0, NULL, NULL, &e),
                     TX_ESTATEMENT);
    assert_non_null(strstr(e.msg, "1062"));
    assert_int_equal(commit(t, &e), TX_EROLLBACK);
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "refused"), 0);
}

/* MariaDB votes no: the receipt that the agent is about to write is there already. */
TEST(test_refused_vote)
{
    txn *t = begin_both("voted no");
    char sql[XA_RECEIPT_SQL_SIZE];
    struct tx_error e;
    struct txid id;

    assert_true(txid_parse(txn_id(t), &id));
    xa_xid_receipt(world_dialect(), &id, 2, sql);
    world_sql(kit.bank[1], "%s", sql);
    assert_int_equal(commit(t, &e), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "1062"));
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, "voted no"), 0);
}

TEST(test_read_only)
{
    long long before = evidence_texts();
    txn *t = kit_begin(client);

    exec(t, "bank_a", "INSERT INTO receipts VALUES ('writer')");
    exec(t, "bank_b", "SELECT * FROM accounts");
    assert_committed(t);
    assert_int_equal(evidence_texts(), before);
    world_sql(kit.bank[0], "DELETE FROM receipts");
    kit_assert_sound(&kit);
}

TEST(test_values)
{
    const char *const values[] = {"a'b\"c\\d", NULL};
    txn *t = kit_begin(client);
    struct tx_error e;
    txn_rows *rows;

    if (txn_exec(t, "bank_b", "SELECT ? AS quoted, ? AS none", 2, values, &rows, &e) != TX_OK)
        fail_msg("%s", e.msg);
    assert_string_equal(txn_rows_name(rows, 0), "quoted");
    assert_string_equal(txn_rows_value(rows, 0, 0), values[0]);
    assert_null(txn_rows_value(rows, 0, 1));
    txn_rows_free(rows);
    assert_int_equal(txn_rollback(t, NULL), TX_OK);
    txn_free(t);
}

/* Values may contain zero bytes, as packed numbers do. A value over 128 bytes is fetched separately. */
TEST(test_binary_values)
{
    static const char sql[] =
        "SELECT CAST(X'6100620063' AS BINARY(6)), b'100000000', REPEAT(X'00ff', 100), NULL, ''";
    static const size_t lengths[] = {6, 2, 200, 0, 0};
    const char *const values[] = {"1"};
    struct tx_error e;
    txn_rows *rows;

    for (int n = 0; n < 2; n++) { /* as a plain query, then as a prepared statement */
        txn *t = kit_begin(client);
        char text[sizeof sql + 16];

        snprintf(text, sizeof text, "%s%s", sql, n == 0 ? "" : " WHERE ? = 1");
        if (txn_exec(t, "bank_b", text, n, values, &rows, &e) != TX_OK)
            fail_msg("%s", e.msg);
        for (int i = 0; i < 5; i++)
            assert_int_equal(txn_rows_length(rows, 0, i), lengths[i]);
        assert_memory_equal(txn_rows_value(rows, 0, 0), "a\0b\0c\0", 7);
        assert_memory_equal(txn_rows_value(rows, 0, 1), "\1\0", 3);
        assert_memory_equal(txn_rows_value(rows, 0, 2) + 196, "\0\377\0\377", 5);
        assert_null(txn_rows_value(rows, 0, 3));
        assert_string_equal(txn_rows_value(rows, 0, 4), "");
        assert_int_equal(txn_rows_length(rows, 1, 0), 0);
        txn_rows_free(rows);
        txn_free(t);
    }
}

/* The agent reuses its sessions many times, and must never report a commit that did not happen. */
TEST(test_many_at_once)
{
    static struct kit_account account;
    struct world_process *p = kit_start_transfers(&kit, KIT_CROWD, 600, NULL);

    account.n = 0;
    kit_hear(p, &account, 10 * KIT_SETTLE_MS); /* returns when the client ends */
    assert_int_equal(world_process_wait(p, KIT_SETTLE_MS), 0);
    assert_int_equal(account.n, 600);
    for (size_t i = 0; i < account.n; i++)
        assert_int_equal(account.results[i].rc, TX_OK);
    kit_assert_results(&kit, &account);
}

/* A procedure commits the branch itself. Both txn_commit() and txn_rollback() must report that. */
TEST(test_branch_that_a_procedure_commits)
{
    for (int commit = 0; commit < 2; commit++) {
        txn *t = kit_begin(client);
        char xid[XA_XID_SQL_SIZE];
        struct tx_error e;
        struct txid id;

        assert_true(txid_parse(txn_id(t), &id));
        xa_xid_format(&id, 1, xid);
        world_sql(kit.bank[1],
                  "DROP PROCEDURE IF EXISTS ends; CREATE PROCEDURE ends() BEGIN XA END %s; XA COMMIT %s ONE "
                  "PHASE; END",
                  xid, xid);
        exec(t, "bank_b", "INSERT INTO receipts VALUES ('half')");
        exec(t, "bank_a", "INSERT INTO receipts VALUES ('half')");
        assert_int_equal(txn_exec(t, "bank_b", "CALL ends()", 0, NULL, NULL, &e), TX_EHEURISTIC);
        assert_int_equal(commit == 0 ? txn_rollback(t, &e) : txn_commit(t, TXN_COMPLETED, &e), TX_EHEURISTIC);
        assert_non_null(strstr(e.msg, "bank_b"));
        txn_free(t);
        assert_int_equal(kit_receipts(&kit, "half"), 1);
        world_sql(kit.bank[1], "DELETE FROM receipts");
    }
}

/* One phase */

TEST(test_one_phase)
{
    long long before = evidence_texts();
    txn *t = kit_begin(client);

    exec(t, "bank_b", "INSERT INTO receipts VALUES ('alone')");
    assert_committed(t);
    assert_int_equal(evidence_texts(), before + 1);
    assert_int_equal(kit_receipts(&kit, "alone"), 1);
    world_sql(kit.bank[1], "DELETE FROM receipts");
}

static void arm_agent(const char *env)
{
    world_process_kill(kit.agent[1]);
    world_process_start_ready(kit.agent[1], env);
    kit_await_agents(&kit);
}

/* Kills the agent during the commit, and the server too if `with_server`. The restarted agent learns the
 * outcome from the receipt. Returns the result of txn_commit(). */
static int one_phase_dies(const char *env, bool with_server, const char *receipt)
{
    struct commit_fsm c;
    char sql[96];
    txn *t;

    arm_agent(env);
    t = kit_begin(client);
    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    exec(t, "bank_b", sql);
    start_commit(&c, t);
    assert_int_equal(world_process_wait(kit.agent[1], KIT_SETTLE_MS), -SIGKILL);
    if (with_server) {
        world_server_kill(kit.bank[1]);
        world_server_start(kit.bank[1]);
    }
    world_process_start_ready(kit.agent[1], NULL);
    return end_commit(&c);
}

TEST(test_one_phase_and_the_agent_dies)
{
    assert_int_equal(one_phase_dies("ASSENT_CRASH=agent.before_commit=kill", false, "before"), TX_EROLLBACK);
    assert_int_equal(one_phase_dies("ASSENT_CRASH=agent.committed=kill", false, "after"), TX_OK);
    assert_int_equal(kit_receipts(&kit, "before"), 0);
    assert_int_equal(kit_receipts(&kit, "after"), 1);
    world_sql(kit.bank[1], "DELETE FROM receipts");
}

/* The receipt survives a server crash. The result may be "in doubt", but never wrong. */
TEST(test_one_phase_and_both_die)
{
    int rc;

    rc = one_phase_dies("ASSENT_CRASH=agent.before_commit=kill", true, "before");
    assert_true(rc == TX_EROLLBACK || rc == TX_EINDOUBT);
    rc = one_phase_dies("ASSENT_CRASH=agent.committed=kill", true, "after");
    assert_true(rc == TX_OK || rc == TX_EINDOUBT);
    assert_int_equal(kit_receipts(&kit, "before"), 0);
    assert_int_equal(kit_receipts(&kit, "after"), 1);
    world_sql(kit.bank[1], "DELETE FROM receipts");
}

/* Recovery */

/* MariaDB does not flush XA ROLLBACK. A branch that reappears after a crash must be rolled back again. */
TEST(test_rollback_is_not_durable)
{
    static struct kit_account account;
    struct world_process *p;

    account.n = 0;
    p = kit_start_transfers(&kit, KIT_REFUSED, 1, NULL);
    kit_hear(p, &account, KIT_SETTLE_MS);
    assert_int_equal(world_process_wait(p, KIT_SETTLE_MS), 0);
    assert_int_equal(account.results[0].rc, TX_EROLLBACK);
    world_server_kill(kit.bank[1]);
    world_server_start(kit.bank[1]);
    kit_assert_results(&kit, &account);
}

/* The agent dies after the decision, and its successor commits the prepared branch. */
TEST(test_prepared_branch_of_a_dead_agent)
{
    struct commit_fsm c;

    arm_agent("ASSENT_CRASH=agent.before_commit=kill");
    start_commit(&c, begin_both("left behind"));
    assert_int_equal(world_process_wait(kit.agent[1], KIT_SETTLE_MS), -SIGKILL);
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    world_process_start_ready(kit.agent[1], NULL);
    assert_int_equal(end_commit(&c), TX_OK);
    assert_int_equal(kit_receipts(&kit, "left behind"), 2);
    kit_assert_sound(&kit);
}

/* Prepares a branch of this transaction in a new MariaDB session, and returns the open connection. */
static MYSQL *prepare_by_hand(const char *id_text, unsigned branch)
{
    char xid[XA_XID_SQL_SIZE], sql[XA_RECEIPT_SQL_SIZE + XA_XID_SQL_SIZE];
    static const char *const verbs[] = {"XA START", "UPDATE accounts SET balance = 0 WHERE id = 50", NULL,
                                        "XA END", "XA PREPARE"};
    MYSQL *my = mysql_init(NULL);
    struct txid id;

    assert_true(txid_parse(id_text, &id));
    xa_xid_format(&id, branch, xid);
    if (mysql_real_connect(my, "127.0.0.1", "app", "", "bank", world_server_port(kit.bank[1]), NULL, 0) == NULL)
        fail_msg("connect: %s", mysql_error(my));
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
        if (verbs[i] == NULL)
            xa_xid_receipt(world_dialect(), &id, branch, sql);
        else
            snprintf(sql, sizeof sql, "%s %s", verbs[i], strncmp(verbs[i], "XA", 2) == 0 ? xid : "");
        if (mysql_query(my, sql) != 0)
            fail_msg("%s: %s", sql, mysql_error(my));
    }
    return my;
}

/* MariaDB lets nobody else finish a branch while its session is connected. Afterwards the agent's scan does. In
 * MySQL the scan does not wait, and the session lives on. */
TEST(test_branch_of_a_session_that_lives)
{
    char id[KIT_ID_SIZE];
    txn *t = kit_begin(client);
    MYSQL *my;

    world_process_stop(kit.agent[1]);
    snprintf(id, sizeof id, "%s", txn_id(t));
    txn_free(t);
    tx_client_close(client); /* the session's transactions can no longer commit */
    client = kit_client(&kit);
    my = prepare_by_hand(id, 7);
    world_process_start_ready(kit.agent[1], NULL);
    if (world_dialect()->detaches) {
        kit_assert_sound(&kit);
    } else {
        world_sleep_ms(1500);
        assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    }
    assert_int_equal(mysql_ping(my), 0);
    mysql_close(my);
    kit_assert_sound(&kit);
}

/* The operator */

static cJSON *finding_of(cJSON *answer, const char *check)
{
    cJSON *r, *f;

    cJSON_ArrayForEach(r, cJSON_GetObjectItem(answer, "subjects"))
    {
        if (strcmp(cJSON_GetStringValue(cJSON_GetObjectItem(r, "subject")), "bank_b") != 0)
            continue;
        cJSON_ArrayForEach(f, cJSON_GetObjectItem(r, "findings"))
        {
            if (strcmp(cJSON_GetStringValue(cJSON_GetObjectItem(f, "check")), check) == 0)
                return f;
        }
    }
    fail_msg("bank_b has no finding \"%s\": %s", check, cJSON_PrintUnformatted(answer));
    return NULL;
}

static void assert_finding(const char *check, const char *level)
{
    cJSON *answer = world_admin_json(kit.world, WORLD_ARGS("doctor"), NULL);

    assert_string_equal(cJSON_GetStringValue(cJSON_GetObjectItem(finding_of(answer, check), "level")), level);
    cJSON_Delete(answer);
}

#define ORPHAN_XID "X'00000000000000aa0000000000000001%016x00000000000000bb',X'0001',1095979860"

TEST(test_doctor_counts_what_it_omits)
{
    enum { ORPHANS = 260 };

    world_sql(kit.bank[1], "CREATE TABLE orphaned (id int)");
    for (unsigned i = 1; i <= ORPHANS; i++)
        world_sql(kit.bank[1],
                  "XA START " ORPHAN_XID "; INSERT INTO orphaned VALUES (1); XA END " ORPHAN_XID
                  "; XA PREPARE " ORPHAN_XID,
                  i, i, i);
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, "only 256 of 260 prepared branches");
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 0, ") and 246 more");
    for (unsigned i = 1; i <= ORPHANS; i++)
        world_sql(kit.bank[1], "XA ROLLBACK " ORPHAN_XID, i);
    world_sql(kit.bank[1], "DROP TABLE orphaned");
}

TEST(test_doctor)
{
    assert_finding("connection", "ok");
    assert_finding("in doubt", "ok");
    assert_finding("innodb_flush_log_at_trx_commit", "ok");
    assert_finding("engines", "ok");
    world_sql(kit.bank[1], "CREATE TABLE stays (id int) ENGINE = MyISAM;"
                           "GRANT SELECT ON bank.* TO assent_agent@'127.0.0.1'");
    assert_finding("engines", "warning");
    world_sql(kit.bank[1], "DROP TABLE stays");
    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 2");
    assert_finding("innodb_flush_log_at_trx_commit", "error");
    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 1");
}

/* Runs `txadmin resource test` on a healthy server, without a grant, with unsafe flushing, and on a dead
 * server. */
TEST(test_resource_test)
{
    const char *const *test = WORLD_ARGS("resource", "test", "bank_b");
    long long before = evidence_texts();

    kit_assert_admin(&kit, test, 0, "done with an empty branch");
    kit_assert_admin(&kit, test, 0, "can be written");
    assert_int_equal(world_prepared_count(kit.bank[1]), 0);
    assert_int_equal(evidence_texts(), before);
    world_sql(kit.bank[1], "REVOKE INSERT ON assent.receipt FROM assent_agent@'127.0.0.1'");
    kit_assert_admin(&kit, test, 3, world_is_mysql() ? "run sql/setup-mysql.sql" : "run sql/setup-mariadb.sql");
    world_sql(kit.bank[1], "GRANT INSERT ON assent.receipt TO assent_agent@'127.0.0.1'");
    kit_assert_admin(&kit, test, 0, "can be written");
    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 2");
    kit_assert_admin(&kit, test, 3, "innodb_flush_log_at_trx_commit = 1");
    world_sql(kit.bank[1], "SET GLOBAL innodb_flush_log_at_trx_commit = 1");
    world_server_kill(kit.bank[1]);
    kit_assert_admin(&kit, test, 3, "start the server");
    world_server_start(kit.bank[1]);
    kit_await_agents(&kit);
    kit_assert_sound(&kit);
}
