/* mariadb_price_kit: a step-wise MariaDB or MySQL connection that announces its statements, and counts libtx's
 * requests. libtx expects a writer on it. Include it in only one file of a program. */
#ifndef ASSENT_TESTS_MARIADB_PRICE_KIT_H
#define ASSENT_TESTS_MARIADB_PRICE_KIT_H

#include "tests/lib/kits/mariadb_direct_kit.h"

#define WRITE "INSERT INTO receipts VALUES ('kept')"
#define READ "SELECT balance FROM accounts WHERE id = 1"
#define HIDDEN_WRITE "SELECT hide_write()"

enum { ABILITIES = TX_RAISES_ERRORS | TX_ANNOUNCES | TX_ONE_SESSION, READ_ONLY = 1792 };

static struct step_conn conn, other;
static struct tx_error e;
static int n_requests, n_counts; /* libtx's own to bank_b, and those among them that read the counters */
static void (*before_request)(const char *sql);

static inline void renew(void)
{
    step_close(&conn);
    connect_mariadb();
    step_open_mariadb(&conn, my, false);
    step_renew_mariadb(&conn, ABILITIES);
    conn.flags = TXN_ANNOUNCED;
    expect_writer(&conn);
}

FIXTURE(open_shortcuts)
{
    set_up(state);
    step_open_pg(&other, pg, TX_SCRIPT_VALUE | TX_WARNINGS, true);
    step_open_mariadb(&conn, my, false);
    before_request = NULL;
    renew();
}

FIXTURE(close_shortcuts)
{
    step_close(&conn);
    step_close(&other);
    my = NULL;
    pg = NULL;
    tear_down(state);
}

static inline int run(txn *t)
{
    struct tx_request r;

    for (; txn_step(t, &r) != TX_DONE; step_serve(t, &r)) {
        if (r.action != TX_QUERY || r.user != &conn)
            continue;
        n_requests++;
        n_counts += strcasestr(r.sql, "SESSION_STATUS") != NULL && strstr(r.sql, "@assent_undone") == NULL;
        n_counts += strstr(r.sql, "SESSION STATUS") != NULL;
        if (before_request != NULL)
            before_request(r.sql);
    }
    e = r.result;
    return e.code;
}

/* Unless the branch `is_alone`, PostgreSQL writes too. */
static inline txn *begin(unsigned flags, bool is_alone)
{
    txn *t = kit_begin(client);

    n_requests = n_counts = 0;
    assert_int_equal(txn_enlist(t, "bank_b", conn.conn, conn.flags | flags, &e), TX_OK);
    if (!is_alone)
        assert_int_equal(txn_enlist(t, "bank_a", other.conn, 0, &e), TX_OK);
    if (run(t) != TX_OK)
        fail_msg("%s", e.msg);
    if (!is_alone) {
        kit_exec(pg, "UPDATE accounts SET balance = balance WHERE id = 1");
        tx_conn_note_write(other.conn);
    }
    return t;
}

/* Returns the number of the statement's error, or 0. */
static inline unsigned attempt(const char *sql)
{
    struct step_reply r;

    step_work(&conn, sql, &r);
    return r.reply.kind == TX_REPLY_OK ? 0 : r.reply.number;
}

static inline void work(const char *sql)
{
    assert_int_equal(attempt(sql), 0);
}

/* Commits, and checks the result, and the new rows and receipts. */
static inline void assert_ends(txn *t, int code, long long rows, long long receipts)
{
    long long before = evidence_texts();

    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    if (run(t) != code)
        fail_msg("expected %d, got %d \"%s\"", code, e.code, e.msg);
    txn_free(t);
    assert_int_equal(world_sql_number(kit.bank[1], "SELECT COUNT(*) FROM receipts"), rows);
    assert_int_equal(evidence_texts(), before + receipts);
    world_sql(kit.bank[1], "DELETE FROM receipts");
}

static inline void assert_price(int mariadb, int mysql, int counts)
{
    assert_int_equal(n_requests, world_is_mysql() ? mysql : mariadb);
    assert_int_equal(n_counts, counts);
}

static inline void assert_writes(bool is_alone)
{
    txn *t = begin(0, is_alone);

    work(WRITE);
    assert_ends(t, TX_OK, 1, 1);
}

static inline void assert_reads(unsigned flags, bool is_alone)
{
    txn *t = begin(flags, is_alone);

    work(READ);
    assert_ends(t, TX_OK, 0, 0);
}

/* A reader beside a writer writes after the first request of its commit, whose text must contain `check`. */
static inline void assert_stray_write_is_refused(const char *check)
{
    txn *t = begin(0, false);
    struct tx_request r;

    work(READ);
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, &e), TX_OK);
    while (txn_step(t, &r) != TX_QUERY || r.user != &conn)
        step_serve(t, &r);
    assert_non_null(strstr(r.sql, check));
    step_serve(t, &r);
    work(WRITE);
    assert_int_equal(run(t), TX_EROLLBACK);
    assert_non_null(strstr(e.msg, "used during the commit"));
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "kept"), 0);
}

static inline void assert_locked_until_committed(const char *sql)
{
    static const char is_free[] = "SELECT COUNT(*) FROM accounts WHERE id = 1 FOR UPDATE SKIP LOCKED";

    assert_int_equal(world_sql_number(kit.bank[1], is_free), 0);
    if (strstr(sql, "XA COMMIT") != NULL)
        assert_int_equal(world_sql_number(kit.bank[0], "SELECT COUNT(*) FROM receipts"), 1);
}

/* The server chooses the transaction that has written less as the victim. */
static inline void assert_victim_rolls_back(unsigned flags, const char *locks_1, const char *locks_2,
                                            const char *afterwards)
{
    static const char waits[] = "UPDATE accounts SET balance = 0 WHERE id = 1";

    for (int i = 0; i < 2; i++) {
        MYSQL *writer = connect_root();
        txn *t = begin(flags, i == 0);

        work(locks_1);
        query(writer, "BEGIN");
        query(writer, "UPDATE accounts SET balance = 0 WHERE id BETWEEN 2 AND 12");
        assert_int_equal(mysql_send_query(writer, waits, sizeof waits - 1), 0);
        assert_int_equal(attempt(locks_2), 1213);
        assert_int_not_equal(attempt(afterwards), 0);
        assert_ends(t, TX_EROLLBACK, 0, 0);
        assert_int_equal(mysql_read_query_result(writer), 0);
        query(writer, "ROLLBACK");
        mysql_close(writer);
    }
}

#endif
