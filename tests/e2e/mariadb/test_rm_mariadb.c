/* test_rm_mariadb: the agent's MariaDB resource manager by itself, against a real server: statements, votes and
 * commits in one phase. */
#include "tests/lib/kits/rm_mariadb_kit.h"

/* statements */

static void assert_cells(const char *const *expected, int n)
{
    struct cur c;

    cur_init(&c, seen.cells, seen.n_cells);
    for (int i = 0; i < n; i++) {
        const char *cell = cur_str(&c, ROWS_LIMIT);

        if (expected[i] == NULL)
            assert_null(cell);
        else
            assert_string_equal(cell, expected[i]);
    }
    assert_true(cur_done(&c));
}

#define CELLS(...)                                   \
    assert_cells((const char *const[]){__VA_ARGS__}, \
                 (int)(sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *)))

SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

TEST(test_rows_are_text)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "SELECT 1 AS one, NULL AS none, 'zwölf €' AS t, 1.50 AS d, 0.1e0 AS f, "
                                     "TIMESTAMP'2026-01-02 03:04:05.6' AS at");

    CELLS("one", "none", "t", "d", "f", "at", "1", NULL, "zwölf €", "1.50", "0.1", "2026-01-02 03:04:05.6");
    assert_int_equal(seen.n, 1);
    assert_int_equal(exec(w, "SELECT id, balance FROM accounts WHERE id < 4 ORDER BY id"), TX_OK);
    CELLS("id", "balance", "1", "100", "2", "100", "3", "100");
    assert_int_equal(exec(w, "SELECT id FROM accounts WHERE id < 0"), TX_OK);
    CELLS("id");
    assert_int_equal(exec(w, "UPDATE accounts SET balance = balance + 1 WHERE id IN (1, 2)"), TX_OK);
    assert_int_equal(seen.affected, 2);
    abandon(w);
}

TEST(test_values_are_parameters)
{
    const char *const values[] = {
        "zwölf €", NULL, "1.50", "0.1", "2026-01-02 03:04:05.6", "'; DROP TABLE accounts"};
    char gid[GID_SIZE], *big = malloc(100001);
    struct rm_branch *w = begin(gid, "SELECT 1");
    const char *const one[] = {big};

    assert_int_equal(
        exec_values(w,
                    "SELECT ? AS t, ? AS none, CAST(? AS DECIMAL(4,2)) AS d, CAST(? AS DOUBLE) AS f, "
                    "CAST(? AS DATETIME(1)) AS at, ? AS q, 7 AS n",
                    6, values),
        TX_OK);
    CELLS("t", "none", "d", "f", "at", "q", "n", "zwölf €", NULL, "1.50", "0.1", "2026-01-02 03:04:05.6",
          "'; DROP TABLE accounts", "7");
    assert_int_equal(exec_values(w, "UPDATE accounts SET balance = balance + ? WHERE id = ?", 2,
                                 (const char *const[]){"5", "1"}),
                     TX_OK);
    assert_int_equal(seen.affected, 1);
    assert_int_equal(exec_values(w, "SELECT balance FROM accounts WHERE id = ?", 1, (const char *const[]){"1"}),
                     TX_OK);
    CELLS("balance", "105");
    memset(big, 'x', 100000);
    big[100000] = '\0';
    assert_int_equal(exec_values(w, "SELECT LENGTH(?) AS n", 1, one), TX_OK);
    CELLS("n", "100000");
    assert_int_equal(exec_values(w, "SELECT REPEAT(?, 300) AS r, 1 AS n UNION ALL SELECT ?, 2", 2,
                                 (const char *const[]){"y", "short"}),
                     TX_OK);
    assert_int_equal(seen.n, 2);
    assert_non_null(memmem(seen.cells, seen.n_cells, "yyyyyyy\0\2", 8));
    assert_int_equal(exec_values(w, "SELECT ?", 2, (const char *const[]){"1", "2"}), TX_ESTATEMENT);
    assert_non_null(strstr(seen.text, "placeholder"));
    abandon(w);
    free(big);
}

static int exec_statement(struct rm_branch *w, const struct rm_statement *s)
{
    seen.rows_came = false;
    assert_int_equal(ops->exec(w, s, executed, NULL, NULL), TX_OK);
    turn_until(&seen.rows_came);
    return seen.code;
}

static int exec_typed(struct rm_branch *w, const char *sql, enum txn_type type, const char *value)
{
    return exec_statement(
        w, &(struct rm_statement){
               .text = sql, .n_values = 1, .values = &value, .types = (const uint8_t[]){(uint8_t)type}});
}

TEST(test_values_keep_their_types)
{
    static const struct {
        const char *sql;
        enum txn_type type;
        const char *value, *result;
    } cases[] = {
        {"SELECT 9007199254740993 + ? AS v", TXN_NUMBER, "10", "9007199254741003"},
        {"SELECT 1 + ? = 1.000000000000000001 AS v", TXN_NUMBER, "0.000000000000000001", "1"},
        {"SELECT ? AS v", TXN_NUMBER, "18446744073709551615", "18446744073709551615"},
        {"SELECT 1 + ? AS v", TXN_FLOAT, "0.5", "1.5"},
        {"SELECT COUNT(*) AS v FROM accounts WHERE id = ?", TXN_NUMBER, "1.4", "0"},
        {"SELECT COUNT(*) AS v FROM accounts WHERE id < ?", TXN_FLOAT, "1.4", "1"},
        {"SELECT id AS v FROM accounts ORDER BY id LIMIT ?", TXN_NUMBER, "1", "1"},
    };
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "SELECT 1");

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_int_equal(exec_typed(w, cases[i].sql, cases[i].type, cases[i].value), TX_OK);
        CELLS("v", cases[i].result);
    }
    assert_int_equal(exec_typed(w, "SELECT 1 + ?", TXN_FLOAT, "nan"), TX_ESTATEMENT);
    assert_non_null(strstr(seen.text, world_dialect()->name));
    abandon(w);
}

/* MySQL would derive these placeholders' types from the statement. */
TEST(test_values_in_expressions)
{
    static const struct {
        const char *expression;
        uint8_t type;
        const char *values[2], *result;
    } cases[] = {
        {"FLOOR(? * ?)", TXN_NUMBER, {"1.15", "100"}, "115"},
        {"? + ?", TXN_NUMBER, {"9007199254740993", "2"}, "9007199254740995"},
        {"ABS(?) - (?)", TXN_NUMBER, {"-0.3", "0.1"}, "0.2"},
        {"? + ? > 1", TXN_NUMBER, {"1", "1E-35"}, "1"},
        {"? + ?", TXN_NUMBER, {"18446744073709551614", "1"}, "18446744073709551615"},
        {"(SELECT 7 LIMIT ?, ?)", TXN_NUMBER, {"0", "1"}, "7"},
        {"NTILE(?) OVER (ORDER BY NULL) + ?", TXN_NUMBER, {"2", "1"}, "2"},
        {"ADDTIME(?, ?)", TXN_TEXT, {"2024-01-02 10:00:00", "01:00:00"}, "2024-01-02 11:00:00"},
        {"CAST(? + INTERVAL ? DAY AS DATETIME)", TXN_TEXT, {"2024-01-02 10:00:00", "1"}, "2024-01-03 10:00:00"},
        {"? + INTERVAL ? DAY", TXN_TEXT, {"2024-01-02 10:00:00.123456", "1"}, "2024-01-03 10:00:00.123456"},
        {"ADDDATE(?, ?)", TXN_TEXT, {"2024-01-02 10:00:00.123456", "1"}, "2024-01-03 10:00:00.123456"},
        {"COALESCE(? - INTERVAL 1 DAY, INTERVAL 1 DAY + ?, 0)", TXN_TEXT, {"10:00:00", "10:00:00"}, "0"},
        {"COALESCE(DATE_ADD(?, INTERVAL 1 DAY), SUBDATE(?, 1), 0)", TXN_TEXT, {"10:00:00", "10:00:00"}, "0"},
        {"HOUR(TIMEDIFF(?, ?))", TXN_TEXT, {"2024-01-03 10:00:00", "2024-01-02 09:00:00"}, "25"},
        {"HOUR(?) + MINUTE(?)", TXN_TEXT, {"08:00:00", "00:30:00"}, "38"},
        {"(SELECT COUNT(*) FROM slots WHERE t = ? AND t > ?)", TXN_TEXT, {"09:00:00", "8:30"}, "1"},
        {"(SELECT COUNT(*) FROM slots WHERE t = ADDTIME(?, ?))", TXN_TEXT, {"08:00:00", "01:00:00"}, "1"},
        {"(? = CONVERT(? USING latin1))", TXN_TEXT, {"1-a", "1-a"}, "1"},
    };
    char gid[GID_SIZE], sql[128];
    struct rm_branch *w;

    world_sql(bank, "CREATE TABLE slots (t TIME(6)); INSERT INTO slots VALUES ('09:00:00')");
    w = begin(gid, "SELECT 1");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const uint8_t types[] = {cases[i].type, cases[i].type};

        snprintf(sql, sizeof sql, "SELECT %s AS v", cases[i].expression);
        if (exec_statement(w,
                           &(struct rm_statement){
                               .text = sql, .n_values = 2, .values = cases[i].values, .types = types}) != TX_OK)
            fail_msg("%s: %s", sql, seen.text);
        CELLS("v", cases[i].result);
    }
    abandon(w);
}

/* MySQL converts an offset to the session's zone. MariaDB would drop it, so the agent refuses. */
TEST(test_values_with_offsets)
{
    static const char *const conditions[] = {"(d = ?)", "ADDTIME(?, '01:00:00') = d + INTERVAL 1 HOUR",
                                             "TIME_TO_SEC(TIMEDIFF(?, d)) = 0",
                                             "? + INTERVAL 1 DAY = d + INTERVAL 1 DAY"};
    char gid[GID_SIZE], sql[128];

    world_sql(bank, "CREATE TABLE moments (d DATETIME); INSERT INTO moments VALUES ('2024-01-02 08:00:00')");
    for (size_t i = 0; i < sizeof conditions / sizeof *conditions; i++) {
        struct rm_branch *w = begin(gid, "SET time_zone = '+00:00'");

        snprintf(sql, sizeof sql, "SELECT COUNT(*) AS v FROM moments WHERE %s", conditions[i]);
        assert_int_equal(exec_typed(w, sql, TXN_ZONED_TIME, "2024-01-02 10:00:00+02:00"),
                         world_is_mysql() ? TX_OK : TX_ESTATEMENT);
        if (world_is_mysql())
            CELLS("v", "1");
        abandon(w);
    }
}

static long long status_requests(void)
{
    MYSQL *my = session_new("root");
    MYSQL_RES *rows;
    long long n;

    session_exec(my, "SHOW GLOBAL STATUS LIKE 'Com_show_status'");
    rows = mysql_store_result(my);
    n = atoll(mysql_fetch_row(rows)[1]);
    mysql_free_result(rows);
    mysql_close(my);
    return n;
}

TEST(test_procedures)
{
    char gid[GID_SIZE];
    struct rm_branch *w;

    world_sql(bank, "DROP PROCEDURE IF EXISTS p; CREATE PROCEDURE p(x int) BEGIN SELECT x AS a; SELECT 2 AS b; "
                    "UPDATE accounts SET balance = balance + 1 WHERE id = 1; END");
    w = begin(gid, "CALL p(1)");
    CELLS("a", "1");
    assert_int_equal(exec_values(w, "CALL p(?)", 1, (const char *const[]){"3"}), TX_OK);
    CELLS("a", "3");
    assert_int_equal(exec(w, "SELECT balance FROM accounts WHERE id = 1"), TX_OK);
    CELLS("balance", "102");
    abandon(w);
    assert_int_equal(balance(1), 100);
}

TEST(test_handler_hides_a_refused_end)
{
    static const char *const ends[] = {"ROLLBACK", "COMMIT", "START TRANSACTION"};
    char gid[GID_SIZE];

    for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
        struct rm_branch *w;

        world_sql(bank,
                  "DROP PROCEDURE IF EXISTS decline; CREATE PROCEDURE decline() BEGIN"
                  " DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0;"
                  " UPDATE accounts SET balance = 0 WHERE id = 1; %s; END",
                  ends[i]);
        w = begin(gid, "SELECT 1");
        assert_int_equal(exec(w, "CALL decline()"), TX_ESTATEMENT);
        assert_int_equal(prepare(w, gid), RM_REFUSED);
        ops->end(w);
        assert_int_equal(balance(1), 100);
    }
}

TEST(test_words_in_a_block_count_only_if_they_run_only_mariadb)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "SELECT 1");

    assert_int_equal(exec(w, "IF 0 THEN COMMIT; END IF"), TX_OK);
    assert_int_equal(
        exec(w, "BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN ROLLBACK; RESIGNAL; END;"
                " UPDATE accounts SET balance = 0 WHERE id = 1; END"),
        TX_OK);
    assert_int_equal(prepare(w, gid), RM_DONE);
    ops->end(w);
    assert_int_equal(finish(gid, true), RM_DONE);
    assert_int_equal(balance(1), 0);
    world_accounts(bank, 10, 100);
    w = begin(gid, "SELECT 1");
    assert_int_equal(exec(w, "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1399 DO 0; ROLLBACK; END"),
                     TX_ESTATEMENT);
    assert_int_equal(prepare(w, gid), RM_REFUSED);
    ops->end(w);
}

/* Neither the application nor a procedure that it calls can end the branch. */
TEST(test_statements_that_end_it)
{
    static const char *const refused[] = {"COMMIT",
                                          " /* a */ rollback work",
                                          "BEGIN",
                                          "start transaction",
                                          "XA END X'01'",
                                          "/*!50000 XA */ END X'01'",
                                          "# x\nxa recover",
                                          "(COMMIT)",
                                          "/*!999999 SELECT /* */ */ XA RECOVER",
                                          "/*M! SELECT /* */ XA RECOVER",
                                          "/*+ SELECT */ COMMIT"};
    static const char *const failed[] = {"CREATE TABLE t (i int)", "LOCK TABLES accounts READ",
                                         "TRUNCATE accounts", "CALL commits()"};
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "SELECT 1");

    world_sql(bank, "DROP PROCEDURE IF EXISTS commits; CREATE PROCEDURE commits() COMMIT");
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++)
        assert_int_equal(exec(w, refused[i]), TX_EREFUSED);
    assert_int_equal(exec(w, "SAVEPOINT s"), TX_OK);
    assert_int_equal(exec(w, "ROLLBACK TO SAVEPOINT s"), TX_OK);
    assert_int_equal(exec(w, "BEGIN NOT ATOMIC SELECT 1; END"),
                     world_dialect()->has_compounds ? TX_OK : TX_ESTATEMENT);
    abandon(w);
    for (size_t i = 0; i < sizeof failed / sizeof *failed; i++) {
        w = begin(gid, "UPDATE accounts SET balance = 0 WHERE id = 1");
        assert_int_equal(exec(w, failed[i]), TX_ESTATEMENT);
        assert_non_null(strstr(seen.text, "1399"));
        abandon(w);
        assert_int_equal(balance(1), 100);
    }
}

/* Creates a procedure that commits this branch and then runs `more`. It has the invoker's rights, because a
 * user may not kill a statement that runs as another user. */
static void make_ending(const char *gid, const char *more)
{
    char xid[XA_XID_SQL_SIZE];
    struct txid id;
    unsigned branch;

    assert_true(gid_parse(gid, &id, &branch));
    xa_xid_format(&id, branch, xid);
    world_sql(bank,
              "DROP PROCEDURE IF EXISTS ends; CREATE PROCEDURE ends() SQL SECURITY INVOKER BEGIN XA END %s; XA "
              "COMMIT %s ONE "
              "PHASE; %s %s; END",
              xid, xid, more, strcmp(more, "XA START") == 0 ? xid : "");
}

/* The agent cannot see what a CALL will do, so it checks afterwards whether the branch has ended. That must
 * work even if the call then failed, or started another branch with the same xid. */
TEST(test_statement_that_ends_it_by_another)
{
    static const char *const more[] = {"DO 0", "SIGNAL SQLSTATE '45000'", "XA START"};

    for (size_t i = 0; i < sizeof more / sizeof *more; i++) {
        char gid[GID_SIZE];
        struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

        make_ending(gid, more[i]);
        assert_int_equal(exec(w, "CALL ends()"), TX_EHEURISTIC);
        assert_true(seen.rows_lost);
        ops->end(w);
        assert_int_equal(balance(1), 101 + (int)i); /* committed, so reporting a rollback would be wrong */
    }
    world_accounts(bank, 10, 100);
}

/* The branch is abandoned while the procedure that committed it is still running. */
TEST(test_abandon_finds_it_ended)
{
    struct rm_statement s = {.text = "CALL ends()"};
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    struct tx_error e;

    make_ending(gid, "DO SLEEP(1000)");
    seen.rows_came = false;
    assert_int_equal(ops->exec(w, &s, executed, NULL, &e), TX_OK);
    for (int i = 0; i < RETRIES && balance(1) != 101; i++) {
        uv_run(&loop, UV_RUN_NOWAIT);
        world_sleep_ms(5);
    }
    seen.came = false;
    ops->abandon(w, answered, NULL);
    assert_int_equal(answer(), RM_HEURISTIC_COMMIT);
    assert_int_equal(seen.code, TX_EHEURISTIC);
    ops->end(w);
    world_accounts(bank, 10, 100);
}

/* A pooled session must carry no state from one branch to the next. */
TEST(test_sessions_are_clean)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "SET @secret = 1, sql_mode = 'ANSI', NAMES latin1, autocommit = 0");

    if (!world_dialect()->detaches && exec(w, "CREATE TEMPORARY TABLE scratch (i int)") != TX_OK)
        fail_msg("%s", seen.text);
    assert_int_equal(exec(w, "USE information_schema"), TX_OK);
    assert_int_equal(exec(w, "SELECT CONNECTION_ID() AS id"), TX_OK);
    abandon(w);
    w = begin(gid,
              "SELECT @secret, @@sql_mode LIKE '%ANSI%', @@character_set_client, @@autocommit, DATABASE()");
    CELLS("@secret", "@@sql_mode LIKE '%ANSI%'", "@@character_set_client", "@@autocommit", "DATABASE()", NULL,
          "0", "utf8mb4", "1", "bank");
    assert_int_equal(exec(w, "SELECT 1 FROM scratch"), TX_ESTATEMENT);
    abandon(w);
}

/* votes */

TEST(test_prepare_and_commit)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

    assert_int_equal(prepare(w, gid), RM_DONE);
    assert_non_null(strstr(seen.evidence, "thread="));
    ops->end(w);
    assert_int_equal(world_prepared_count(bank), 1);
    assert_int_equal(finish(gid, true), RM_DONE);
    assert_int_equal(balance(1), 101);
    assert_int_equal(finish(gid, true), RM_DONE); /* the receipt proves the earlier commit */
    assert_int_equal(finish(gid, false), RM_HEURISTIC_COMMIT);
    world_accounts(bank, 10, 100);
}

TEST(test_prepare_and_roll_back)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

    assert_int_equal(prepare(w, gid), RM_DONE);
    ops->end(w);
    assert_int_equal(finish(gid, false), RM_DONE);
    assert_int_equal(balance(1), 100);
    assert_int_equal(finish(gid, false), RM_NOT_FOUND);
    assert_int_equal(finish(gid, true), RM_HAZARD);
    assert_int_equal(look(gid), RM_NOT_FOUND);
}

TEST(test_read_only)
{
    static const char *const reads[] = {"SELECT * FROM accounts",
                                        "UPDATE accounts SET balance = 0 WHERE id = -1",
                                        "SELECT balance INTO @b FROM accounts WHERE id = 1",
                                        "SELECT id, COUNT(*) FROM accounts GROUP BY balance, id ORDER BY 2",
                                        "SELECT * FROM information_schema.tables"};
    /* MySQL counts the rows of its own temporary tables as writes. */
    size_t n = world_is_mysql() ? 3 : sizeof reads / sizeof *reads;
    long long receipts = world_sql_number(bank, "SELECT COUNT(*) FROM assent.receipt");
    char gid[GID_SIZE];
    struct rm_branch *w;

    for (size_t i = 0; i < n; i++) {
        w = begin(gid, reads[i]);
        assert_int_equal(prepare(w, gid), RM_READ_ONLY);
        ops->end(w);
    }
    assert_int_equal(world_sql_number(bank, "SELECT COUNT(*) FROM assent.receipt"), receipts);
}

/* Only new connections and the first branch after the search for old receipts read the counters. */
TEST(test_writers_do_not_read_the_counters)
{
    enum { BRANCHES = 40 };
    long long before = status_requests();
    char gid[GID_SIZE];

    for (int i = 0; i < BRANCHES; i++) {
        struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

        assert_int_equal(prepare(w, gid), RM_DONE);
        ops->end(w);
        assert_int_equal(finish(gid, true), RM_DONE);
    }
    assert_true(status_requests() - before < BRANCHES / 2);
    world_sql(bank, "UPDATE accounts SET balance = balance - %d WHERE id = 1", BRANCHES);
}

/* A read-only vote would release the locks before the other branches have committed. */
TEST(test_locker_is_prepared)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "SELECT * FROM accounts FOR UPDATE");

    assert_int_equal(prepare(w, gid), RM_DONE);
    ops->end(w);
    assert_int_equal(finish(gid, true), RM_DONE);
}

/* Each of these statements must be detected as a write, because a read-only vote would lose it. */
TEST(test_every_write_counts)
{
    static const char *const writes[] = {
        "UPDATE accounts SET balance = balance + 1 WHERE id = 1",
        "INSERT INTO accounts VALUES (11, 1)",
        "REPLACE INTO accounts VALUES (1, 1)",
        "INSERT INTO accounts VALUES (1, 1) ON DUPLICATE KEY UPDATE balance = 2",
        "DELETE FROM accounts WHERE id = 1",
        "DELETE FROM accounts",
        "INSERT INTO accounts SELECT id + 100, balance FROM accounts",
        "UPDATE accounts a JOIN accounts b ON a.id = b.id + 1 SET a.balance = 3",
        "DELETE a FROM accounts a JOIN accounts b ON a.id = b.id + 1",
        "CALL writes()",
        "SELECT writer()",
        "DELETE FROM parent WHERE id = 1",
        "UPDATE parent SET id = 2 WHERE id = 1",
        "INSERT INTO parted VALUES (1), (200)",
        "UPDATE parted SET id = 150 WHERE id = 50"};
    char gid[GID_SIZE];
    struct rm_branch *w;

    world_sql(bank,
              "CREATE PROCEDURE writes() UPDATE accounts SET balance = 1 WHERE id = 1;"
              "CREATE TABLE parent (id int PRIMARY KEY);"
              "CREATE TABLE child (id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES parent (id) "
              "ON DELETE CASCADE ON UPDATE CASCADE);"
              "INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1, 1);"
              "CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN "
              "(100), PARTITION b VALUES LESS THAN MAXVALUE); INSERT INTO parted VALUES (50);");
    world_sql(bank, "CREATE FUNCTION writer() RETURNS int BEGIN UPDATE accounts SET balance = 1 WHERE id = 1; "
                    "RETURN 1; END");
    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
        w = begin(gid, writes[i]);
        if (prepare(w, gid) != RM_DONE)
            fail_msg("%s: outcome %d %s", writes[i], seen.outcome, seen.text);
        ops->end(w);
        assert_int_equal(finish(gid, false), RM_DONE);
    }
}

/* After a failed statement MariaDB would still prepare the rest of the branch, so the agent must refuse to. */
TEST(test_failed_statement_poisons)
{
    char gid[GID_SIZE];
    MYSQL *my = session_new("app");
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

    assert_int_equal(exec(w, "INSERT INTO accounts VALUES (1, 1)"), TX_ESTATEMENT);
    assert_non_null(strstr(seen.text, "1062"));
    assert_int_equal(exec(w, "SELECT 1"), TX_ESTATEMENT);
    assert_non_null(strstr(seen.text, "had failed: 1062: Duplicate entry"));
    assert_int_equal(prepare(w, gid), RM_REFUSED);
    assert_non_null(strstr(seen.text, "had failed: 1062: Duplicate entry"));
    ops->end(w);
    assert_int_equal(balance(1), 100);

    new_gid(gid);
    session_try(my, "START", gid);
    session_exec(my, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    assert_int_not_equal(mysql_query(my, "INSERT INTO accounts VALUES (1, 1)"), 0);
    assert_int_equal(session_try(my, "END", gid), 0);
    assert_int_equal(session_try(my, "PREPARE", gid), 0); /* the server itself does not object */
    assert_int_equal(session_try(my, "ROLLBACK", gid), 0);
    mysql_close(my);
}

TEST(test_lock_wait_poisons)
{
    char gid[GID_SIZE], other[GID_SIZE];
    struct rm_branch *holder = begin(other, "UPDATE accounts SET balance = 1 WHERE id = 1");
    struct rm_branch *w = begin(gid, "SET innodb_lock_wait_timeout = 0");

    assert_int_equal(exec(w, "UPDATE accounts SET balance = 2 WHERE id = 1"), TX_ESTATEMENT);
    assert_non_null(strstr(seen.text, "1205"));
    assert_int_equal(prepare(w, gid), RM_REFUSED);
    ops->end(w);
    abandon(holder);
}

/* The result of a statement in one of two concurrent branches. */
struct reported {
    bool came, lost;
    int code;
    char text[256];
};

static void on_reported_rows(void *arg, const struct wire_rows *rows, bool lost)
{
    struct reported *t = arg;

    t->came = true;
    t->lost = lost;
    t->code = rows->code;
    snprintf(t->text, sizeof t->text, "%s", rows->text == NULL ? "" : rows->text);
}

static void exec_at_once(struct rm_branch *w, const char *sql, struct reported *t)
{
    struct rm_statement s = {.text = sql};
    struct tx_error e;

    assert_int_equal(ops->exec(w, &s, on_reported_rows, t, &e), TX_OK);
}

/* The server rolls back one of the deadlocked branches, which must then vote no. */
static void assert_deadlock(const char *update_second, const char *update_first)
{
    char gids[2][GID_SIZE];
    struct rm_branch *w[2] = {begin(gids[0], "UPDATE accounts SET balance = 1 WHERE id = 1"),
                              begin(gids[1], "UPDATE accounts SET balance = 1 WHERE id = 2")};
    struct reported reported[2] = {{.came = false}};
    int loser;

    exec_at_once(w[0], update_second, &reported[0]);
    exec_at_once(w[1], update_first, &reported[1]);
    turn_until(&reported[0].came);
    turn_until(&reported[1].came);
    loser = reported[1].code == TX_ESTATEMENT;
    assert_int_equal(reported[loser].code, TX_ESTATEMENT);
    assert_int_equal(reported[!loser].code, TX_OK);
    assert_non_null(strstr(reported[loser].text, "1213: Deadlock"));
    assert_int_equal(prepare(w[loser], gids[loser]), RM_REFUSED);
    assert_non_null(strstr(seen.text, "1213: Deadlock"));
    ops->end(w[loser]);
    abandon(w[!loser]);
}

TEST(test_deadlock)
{
    assert_deadlock("UPDATE accounts SET balance = 1 WHERE id = 2",
                    "UPDATE accounts SET balance = 1 WHERE id = 1");
    world_sql(bank, "CREATE PROCEDURE touch(other int) UPDATE accounts SET balance = 1 WHERE id = other");
    assert_deadlock("CALL touch(2)", "CALL touch(1)");
}

/* The procedure ignores the error and continues after the server has rolled its transaction back. */
TEST(test_deadlock_in_a_procedure)
{
    char gids[2][GID_SIZE];
    struct rm_branch *w[2] = {begin(gids[0], "UPDATE accounts SET balance = 1 WHERE id = 1"),
                              begin(gids[1], "UPDATE accounts SET balance = 1 WHERE id = 2")};
    struct reported reported[2] = {{.came = false}};
    int loser;

    world_sql(bank, "DROP PROCEDURE IF EXISTS goes_on; CREATE PROCEDURE goes_on(other int) BEGIN"
                    " DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;"
                    " UPDATE accounts SET balance = 1 WHERE id = other;"
                    " UPDATE accounts SET balance = 1 WHERE id = other + 2; END");
    exec_at_once(w[0], "CALL goes_on(2)", &reported[0]);
    exec_at_once(w[1], "CALL goes_on(1)", &reported[1]);
    turn_until(&reported[0].came);
    turn_until(&reported[1].came);
    loser = reported[1].code != TX_OK;
    assert_int_equal(reported[!loser].code, TX_OK);
    assert_int_equal(reported[loser].code, TX_EROLLBACK);
    assert_true(reported[loser].lost);
    assert_non_null(strstr(reported[loser].text, "victim of a deadlock"));
    ops->end(w[loser]);
    abandon(w[!loser]);
    assert_int_equal(balance(3) + balance(4), 200);
}

TEST(test_abandon_stops_a_statement)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = 1 WHERE id = 1");
    struct rm_statement s = {.text = "SELECT SLEEP(1000)"};
    struct tx_error e;

    assert_int_equal(ops->exec(w, &s, executed, NULL, &e), TX_OK);
    world_sleep_ms(50);
    uv_run(&loop, UV_RUN_NOWAIT);
    abandon(w);
    assert_int_equal(seen.code, TX_EROLLBACK);
    assert_int_equal(balance(1), 100);
}

TEST(test_gid_that_is_taken)
{
    struct rm_branch *w, *second;
    char gid[GID_SIZE];

    w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    assert_int_equal(prepare(w, gid), RM_DONE);
    ops->end(w);
    second = ops->begin(rm, gid, work_lost, NULL);
    assert_int_equal(exec(second, "SELECT 1"), TX_EROLLBACK);
    assert_true(seen.rows_lost);
    ops->end(second);
    assert_int_equal(finish(gid, true), RM_DONE);
    /* After the commit, the branch's receipt still prevents reuse of the gid. */
    second = ops->begin(rm, gid, work_lost, NULL);
    assert_int_equal(exec(second, "UPDATE accounts SET balance = balance + 1 WHERE id = 1"), TX_OK);
    assert_int_equal(prepare(second, gid), RM_REFUSED);
    ops->end(second);
    assert_int_equal(balance(1), 101);
    world_accounts(bank, 10, 100);
}

/* one phase */

TEST(test_one_phase)
{
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

    assert_int_equal(prove(w), RM_DONE);
    strcpy(evidence, seen.evidence);
    assert_int_equal(status_of(evidence), RM_UNKNOWN); /* not over yet */
    assert_int_equal(one_phase(w), RM_DONE);
    ops->end(w);
    assert_int_equal(status_of(evidence), RM_DONE);
    assert_int_equal(balance(1), 101);

    w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    assert_int_equal(prove(w), RM_DONE);
    strcpy(evidence, seen.evidence);
    abandon(w);
    assert_int_equal(status_of(evidence), RM_REFUSED);

    w = begin(gid, "SELECT 1");
    assert_int_equal(prove(w), RM_DONE);
    assert_string_equal(seen.evidence, "");
    assert_int_equal(one_phase(w), RM_DONE);
    ops->end(w);
    assert_int_equal(status_of("nonsense"), RM_HAZARD);
    world_accounts(bank, 10, 100);
}

/* A branch that is begun again under the same gid gets different evidence. */
TEST(test_one_phase_proofs_differ)
{
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

    assert_int_equal(prove(w), RM_DONE);
    strcpy(evidence, seen.evidence);
    abandon(w);
    w = ops->begin(rm, gid, work_lost, NULL);
    assert_int_equal(exec(w, "UPDATE accounts SET balance = balance + 1 WHERE id = 1"), TX_OK);
    assert_int_equal(prove(w), RM_DONE);
    assert_string_not_equal(evidence, seen.evidence);
    assert_int_equal(one_phase(w), RM_DONE);
    ops->end(w);
    assert_int_equal(status_of(evidence), RM_REFUSED);
    world_accounts(bank, 10, 100);
}

/* The application's SET timestamp must not affect receipts, because one that looks old would be deleted
 * early. */
TEST(test_clock_of_the_application)
{
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

    assert_int_equal(exec(w, "SET timestamp = 1000000000, time_zone = '-05:00'"), TX_OK);
    assert_int_equal(prepare(w, gid), RM_DONE);
    ops->end(w);
    assert_int_equal(finish(gid, true), RM_DONE);
    w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    assert_int_equal(exec(w, "SET timestamp = 1000000000, time_zone = '-05:00'"), TX_OK);
    assert_int_equal(prove(w), RM_DONE);
    strcpy(evidence, seen.evidence);
    assert_true(labs(atol(strstr(evidence, " at=") + 4) - (long)time(NULL)) < 600);
    assert_int_equal(one_phase(w), RM_DONE);
    ops->end(w);
    assert_int_equal(world_sql_number(bank, "SELECT COUNT(*) FROM assent.receipt"
                                            " WHERE ABS(TIMESTAMPDIFF(SECOND, at, NOW())) > 600"),
                     0);
    world_accounts(bank, 10, 100);
}

TEST(test_select_limit_of_the_application)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "SET sql_select_limit = 0");

    assert_int_equal(exec(w, "SELECT * FROM accounts"), TX_OK);
    assert_int_equal(seen.n, 0);
    assert_int_equal(prepare(w, gid), RM_READ_ONLY);
    ops->end(w);
    w = begin(gid, "SET sql_select_limit = 0");
    assert_int_equal(exec(w, "UPDATE accounts SET balance = balance + 1 WHERE id = 1"), TX_OK);
    assert_int_equal(prove(w), RM_DONE);
    assert_int_equal(one_phase(w), RM_DONE);
    ops->end(w);
    world_accounts(bank, 10, 100);
}

/* The subquery fails at the third row, after the server has sent two. */
TEST(test_an_error_behind_rows_is_reported)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "SELECT 1");
    int rc =
        exec_values(w, "SELECT (SELECT b.id FROM accounts b WHERE b.id < a.id), ? FROM accounts a ORDER BY id",
                    1, (const char *[]){"x"});

    assert_int_equal(rc, TX_ESTATEMENT);
    assert_non_null(strstr(seen.text, "1242"));
    abandon(w);
}
