/* test_rm_mariadb_recovery: the agent's MariaDB resource manager by itself, against a real server: branches of
 * other sessions, crashes, receipts, the pool and settings. Known faults of the server have tests too, so that
 * we notice a fix and can review our workarounds. */
#include <time.h>

#include "tests/lib/kits/rm_mariadb_kit.h"

SUITE(.open = open_group, .set_up = set_up, .tear_down = tear_down);

/* branches of other sessions */

/* The agent cannot end an application's MariaDB session, so an unprepared branch could still be prepared
 * later. */
TEST(test_settled_only_by_being_prepared)
{
    MYSQL *my = session_new("app");
    char gid[GID_SIZE];
    struct rm_find_request l = {.gid = gid, .backend = "pid=1 start=1"};

    session_prepare(my, gid, 1, true);
    seen.came = false;
    ops->find_prepared(rm, &l, answered, NULL);
    assert_int_equal(answer(), RM_DONE);
    mysql_close(my);
    assert_int_equal(finish_in_the_end(gid, false), RM_DONE);
    seen.came = false;
    ops->find_prepared(rm, &l, answered, NULL);
    assert_int_equal(answer(), RM_FAILED);
    assert_non_null(strstr(seen.text, "cannot be ended"));
}

/* A prepared branch survives a crash of the server. */
TEST(test_crash_of_the_server)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

    assert_int_equal(prepare(w, gid), RM_DONE);
    ops->end(w);
    world_server_kill(bank);
    world_server_start(bank);
    assert_int_equal(finish_in_the_end(gid, true), RM_DONE);
    assert_int_equal(balance(1), 101);
    world_accounts(bank, 10, 100);
}

TEST(test_work_is_lost_with_the_server)
{
    char gid[GID_SIZE];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");

    seen.lost = seen.reported = false;
    world_server_kill(bank);
    turn_until(&seen.lost);
    ops->end(w);
    turn_until(&seen.reported);
    assert_false(seen.up);
    world_server_start(bank);
    turn_until(&seen.up);
    assert_int_equal(balance(1), 100);
}

/* Reconnects until the server assigns this connection id, and returns that session. */
static MYSQL *session_numbered(const char *user, unsigned long number)
{
    MYSQL *my = session_new(user);

    while (mysql_thread_id(my) < number) {
        mysql_close(my);
        my = session_new(user);
    }
    assert_int_equal(mysql_thread_id(my), number);
    return my;
}

/* After a server restart, a lost branch's connection id belongs to another session, which must not be
 * killed. */
TEST(test_number_of_a_lost_session)
{
    enum { BEHIND_THE_SERVERS_OWN = 100 };
    MYSQL *my;
    char gid[GID_SIZE];
    struct rm_branch *w;
    unsigned long number;

    close_rm();
    for (number = 0; number < BEHIND_THE_SERVERS_OWN; mysql_close(my)) {
        my = session_new("app");
        number = mysql_thread_id(my);
    }
    open_rm("");
    w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    number = (unsigned long)world_sql_number(
        bank, "SELECT MAX(ID) FROM information_schema.PROCESSLIST WHERE USER = 'assent_agent'");
    seen.lost = seen.reported = false;
    world_server_kill(bank);
    turn_until(&seen.lost);
    turn_until(&seen.reported);
    world_server_start(bank);
    turn_until(&seen.up);
    my = session_numbered("assent_agent", number);
    assert_int_equal(look_for_work(gid, w), RM_NOT_FOUND);
    assert_int_equal(mysql_ping(my), 0);
    mysql_close(my);
    ops->end(w);
}

/* Leaves a prepared branch whose receipt has the number of `other`, as a quick restart or a failover can. */
static void prepare_under_number_of(MYSQL *other, char gid[GID_SIZE], int account)
{
    MYSQL *my = session_new("root");
    char sql[64];

    snprintf(sql, sizeof sql, "SET pseudo_thread_id = %lu", mysql_thread_id(other));
    session_exec(my, sql);
    session_prepare(my, gid, account, true);
    mysql_close(my);
}

TEST(test_number_in_a_receipt_is_reused)
{
    MYSQL *others[] = {session_new("app"), session_new("assent_agent"), session_new("app")};
    MYSQL *holder = session_new("app");
    char gids[3][GID_SIZE], held[GID_SIZE];

    session_prepare(holder, held, 4, true);
    for (int i = 0; i < 3; i++)
        prepare_under_number_of(others[i], gids[i], i + 1);
    world_sleep_ms(1100); /* the server shows a transaction's start in whole seconds */
    session_exec(others[2], "START TRANSACTION WITH CONSISTENT SNAPSHOT");
    for (int i = 0; i < 3; i++) {
        assert_int_equal(finish_in_the_end(gids[i], true), RM_DONE);
        assert_int_equal(balance(i + 1), 101);
        assert_int_equal(mysql_ping(others[i]), 0);
        mysql_close(others[i]);
    }
    if (!world_dialect()->detaches) {
        assert_int_equal(finish(held, false), RM_UNKNOWN);
        assert_non_null(strstr(seen.text, "is still connected"));
    }
    mysql_close(holder);
    assert_int_equal(finish_in_the_end(held, false), RM_DONE);
    world_accounts(bank, 10, 100);
}

/* After a quick restart, the recovered transaction begins in its receipt's second. On an idle server, only the
 * agent's own query can then show that the list of transactions is newer than the receipt. */
TEST(test_number_is_reused_on_an_idle_server)
{
    MYSQL *other = session_new("app"), *holder = session_new("app");
    char gid[GID_SIZE], held[GID_SIZE];
    enum rm_outcome outcome;

    session_prepare(holder, held, 2, true);
    prepare_under_number_of(other, gid, 1);
    /* The server refreshes that list only after 0.1 s without a reader. */
    for (int i = 0; (outcome = finish(gid, true)) == RM_UNKNOWN && i < 50; i++)
        world_sleep_ms(150);
    assert_int_equal(outcome, RM_DONE);
    assert_int_equal(balance(1), 101);
    assert_int_equal(mysql_ping(other), 0);
    if (!world_dialect()->detaches) {
        world_sleep_ms(150);
        assert_int_equal(finish(held, true), RM_UNKNOWN);
        assert_non_null(strstr(seen.text, "is still connected"));
    }
    mysql_close(other);
    mysql_close(holder);
    assert_int_equal(finish_in_the_end(held, false), RM_DONE);
    world_accounts(bank, 10, 100);
}

/* If the reason changes while the resource stays down, the new reason is reported. */
TEST(test_another_reason)
{
    world_sql(bank, "ALTER USER assent_agent@'127.0.0.1' IDENTIFIED BY 'another'");
    world_server_stop(bank);
    await_reason("connect");
    world_server_start(bank);
    await_reason("denied");
    world_sql(bank, "ALTER USER assent_agent@'127.0.0.1' IDENTIFIED BY '" WORLD_AGENT_PASSWORD "'");
    turn_until(&seen.up);
}

/* the list */

TEST(test_list)
{
    char gids[3][GID_SIZE], foreign[GID_SIZE], after[GID_SIZE];
    struct txid other = {0xbeef, 1, 1, 1};
    MYSQL *my;

    for (int i = 0; i < 3; i++) {
        my = session_new("app");
        session_prepare(my, gids[i], i + 1, i != 2);
        mysql_close(my);
    }
    gid_format(&other, 1, foreign);
    my = session_new("app");
    session_try(my, "START", foreign);
    session_exec(my, "UPDATE accounts SET balance = 1 WHERE id = 9");
    session_try(my, "END", foreign);
    session_try(my, "PREPARE", foreign);
    assert_int_equal(list("assent-000000000000abcd-", "", 100), 3);
    assert_non_null(strstr(seen.gids, gids[1]));
    assert_non_null(strstr(seen.gids, "thread="));
    assert_null(strstr(seen.gids, foreign));
    assert_int_equal(seen.total, 3);
    assert_true(seen.in_doubt >= 1);        /* the branch without a receipt counts as in doubt */
    assert_true(seen.oldest_ms >= 3600000); /* its age is unknown, so it counts as old */
    assert_int_equal(list("assent-000000000000abcd-", "", 2), 2);
    assert_int_equal(seen.total, 3);
    snprintf(after, sizeof after, "%.*s", (int)strcspn(seen.gids, " "), seen.gids);
    assert_int_equal(list("assent-000000000000abcd-", after, 100), 2);
    assert_int_equal(seen.total, 2);
    for (int i = 0; i < 3; i++)
        assert_int_equal(finish_in_the_end(gids[i], false), RM_DONE);
    session_try(my, "ROLLBACK", foreign);
    mysql_close(my);
    assert_int_equal(list("assent-", "", 100), 0);
    assert_int_equal(seen.total, 0);
}

static int committed_of(const char *gid)
{
    struct txid id;
    unsigned branch;

    assert_true(gid_parse(gid, &id, &branch));
    seen.came = false;
    ops->committed(rm, &id, listed, NULL);
    turn_until(&seen.came);
    return seen.n;
}

/* Committed branches can be found from the transaction's id alone, after their votes are lost. */
TEST(test_committed_branches)
{
    char gids[2][GID_SIZE];

    for (int i = 0; i < 2; i++) {
        MYSQL *my = session_new("app");

        session_prepare(my, gids[i], i + 1, true);
        mysql_close(my);
    }
    assert_int_equal(committed_of(gids[0]), 0);
    assert_int_equal(finish_in_the_end(gids[0], true), RM_DONE);
    assert_int_equal(committed_of(gids[0]), 1);
    assert_non_null(strstr(seen.gids, gids[0]));
    assert_int_equal(finish_in_the_end(gids[1], false), RM_DONE);
    assert_int_equal(committed_of(gids[1]), 0);
}

/* There are more branches than one listing examines, but the total must count all of them. */
TEST(test_long_list)
{
    enum { MANY = 1100, PAGE = 50 };
    static char gids[MANY][GID_SIZE];
    MYSQL *my;

    world_accounts(bank, MANY, 100);
    for (int i = 0; i < MANY; i++) {
        my = session_new("app");
        session_prepare(my, gids[i], i + 1, true);
        mysql_close(my);
    }
    assert_int_equal(list("assent-", "", PAGE), PAGE);
    assert_int_equal(seen.total, MANY);
    assert_true(seen.in_doubt >= PAGE && seen.in_doubt <= MANY);
    assert_true(seen.oldest_ms < 3600000);
    close_rm();
    my = session_new("root");
    for (int i = 0; i < MANY; i++) {
        for (int k = 0; k < RETRIES && session_try(my, "ROLLBACK", gids[i]) != 0; k++)
            world_sleep_ms(5); /* its session is about to end */
    }
    mysql_close(my);
    world_accounts(bank, 10, 100);
}

/* for the operator */

static void on_reported_json(void *arg, const char *json, const char *error)
{
    (void)error;
    *(char **)arg = strdup(json == NULL ? "" : json);
    seen.came = true;
}

static char *inspect(const char *gid)
{
    char *json = NULL;

    seen.came = false;
    ops->inspect(rm, gid, on_reported_json, &json);
    turn_until(&seen.came);
    return json;
}

/* The search for lock waits runs a transaction, and leaves its connection without a reset. */
TEST(test_own_commit_is_not_blamed_on_a_branch)
{
    char gid[GID_SIZE];

    for (int i = 0; i < CONNECTIONS; i++) {
        char *json = NULL;

        seen.came = false;
        ops->waits(rm, on_reported_json, &json);
        turn_until(&seen.came);
        free(json);
        abandon(begin(gid, "DO 0"));
    }
}

struct blocked {
    const char *gid;
    char *json;
};

static bool shows_who_waits(void *arg)
{
    struct blocked *b = arg;

    world_sleep_ms(150); /* InnoDB refreshes its lock tables only after 100 ms without a read */
    free(b->json);
    b->json = inspect(b->gid);
    return strstr(b->json, "balance = 77") != NULL && strstr(b->json, "stale") == NULL;
}

TEST(test_inspect)
{
    static const char wait[] = "UPDATE accounts SET balance = 77 WHERE id = 1";
    MYSQL *my = session_new("app"), *waiting = session_new("app");
    char gid[GID_SIZE];
    struct blocked b = {.gid = gid};

    session_prepare(my, gid, 1, true);
    assert_int_equal(mysql_send_query(waiting, wait, sizeof wait - 1), 0);
    if (!world_wait(KIT_SETTLE_MS, shows_who_waits, &b))
        fail_msg("nobody waits: %s", b.json);
    assert_non_null(strstr(b.json, "\"prepared\":true"));
    assert_true(world_dialect()->detaches || strstr(b.json, "\"connected\":true") != NULL);
    assert_non_null(strstr(b.json, "prepared_at"));
    assert_non_null(strstr(b.json, "accounts"));
    mysql_close(my);
    assert_true(world_wait(KIT_SETTLE_MS, shows_who_waits, &b));
    assert_int_equal(finish_in_the_end(gid, false), RM_DONE);
    free(b.json);
    b.json = inspect(gid);
    assert_non_null(strstr(b.json, "\"prepared\":false"));
    free(b.json);
    mysql_read_query_result(waiting);
    mysql_close(waiting);
    world_accounts(bank, 10, 100);
}

/* The resource is closed with operations in flight, as when its settings change. Every operation gets an
 * answer, and the reopened resource finishes the prepared branches. */
TEST(test_closed_meanwhile)
{
    static const char *const sql = "UPDATE accounts SET balance = balance + 1 WHERE id = %d";
    struct rm_statement slow = {.text = "SELECT SLEEP(20)"};
    char parked[GID_SIZE], executing[GID_SIZE], preparing[GID_SIZE], foreign[GID_SIZE], text[128];
    struct rm_branch *w[3];
    struct tx_error e;
    MYSQL *my = session_new("app");

    session_prepare(my, foreign, 4, true);
    mysql_close(my);
    for (int i = 0; i < 2; i++) {
        snprintf(text, sizeof text, sql, i + 1);
        w[i] = begin(i == 0 ? parked : executing, text);
        if (i == 0)
            assert_int_equal(prepare(w[i], parked), RM_DONE);
    }
    seen.rows_came = seen.came = false;
    assert_int_equal(ops->exec(w[1], &slow, executed, NULL, &e), TX_OK);
    ops->commit(rm, &(struct rm_prepared){.gid = foreign}, answered, NULL);
    close_rm();
    assert_true(seen.rows_came && seen.rows_lost);
    assert_int_equal(seen.outcome, RM_UNKNOWN);
    ops->end(w[0]);
    ops->end(w[1]);
    open_rm("");
    snprintf(text, sizeof text, sql, 3);
    w[2] = begin(preparing, text);
    seen.came = false;
    ops->prepare(w[2], preparing, answered, NULL);
    close_rm();
    assert_true(seen.came && (seen.outcome == RM_UNKNOWN || seen.outcome == RM_REFUSED));
    ops->end(w[2]);
    open_rm("");
    assert_int_equal(finish_in_the_end(parked, true), RM_DONE);
    assert_int_equal(finish_in_the_end(foreign, true), RM_DONE);
    (void)finish_in_the_end(preparing, false);
    assert_int_equal(balance(1) + balance(4), 202);
    assert_int_equal(balance(2) + balance(3), 200);
    world_accounts(bank, 10, 100);
}

/* With a binary log, a one-phase commit prepares the branch first, and its session may end in between. A status
 * query then commits the branch, because its caller has already requested the commit. */
TEST(test_one_phase_left_prepared)
{
    char gid[GID_SIZE], key[XA_KEY_SQL_SIZE], sql[256], evidence[EVIDENCE_LIMIT + 1];
    MYSQL *my = session_new("app");
    struct txid id;
    unsigned branch;

    new_gid(gid);
    assert_true(gid_parse(gid, &id, &branch));
    xa_xid_key(&id, branch, key);
    key[strlen(key) - 1] = '\0'; /* drop the closing quote, to append a suffix */
    session_try(my, "START", gid);
    session_exec(my, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    snprintf(sql, sizeof sql, "INSERT INTO assent.receipt VALUES (%s0123456789abcdef', CONNECTION_ID(), NOW())",
             key);
    session_exec(my, sql);
    session_try(my, "END", gid);
    assert_int_equal(session_try(my, "PREPARE", gid), 0);
    snprintf(evidence, sizeof evidence, "receipt=%s0123456789abcdef at=%lld", key + 2, (long long)time(NULL));
    assert_int_equal(status_of(evidence), RM_UNKNOWN);
    assert_int_equal(balance(1), 100);
    mysql_close(my);
    for (int i = 0; i < RETRIES && status_of(evidence) == RM_UNKNOWN; i++)
        world_sleep_ms(20);
    assert_int_equal(seen.outcome, RM_DONE);
    assert_int_equal(balance(1), 101);
    world_accounts(bank, 10, 100);
}

/* The other server stands for a replica that has not applied the commit yet. */
TEST(test_another_server_cannot_deny_a_commit)
{
    char gid[GID_SIZE], evidence[EVIDENCE_LIMIT + 1];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    struct world_server *primary = bank;
    struct world_server *other =
        world_server_new(world, "other", &(struct world_server_options){.mariadb = true});

    assert_int_equal(prove(w), RM_DONE);
    strcpy(evidence, seen.evidence);
    assert_int_equal(one_phase(w), RM_DONE);
    ops->end(w);
    world_accounts(bank, 10, 100);
    close_rm();
    bank = other;
    open_rm("");
    bank = primary;
    assert_int_equal(status_of(evidence), RM_UNKNOWN);
    assert_non_null(strstr(seen.text, "another server"));
    world_server_kill(other);
}

/* receipts */

static bool old_receipts_are_gone(void *arg)
{
    (void)arg;
    uv_run(&loop, UV_RUN_NOWAIT);
    return world_sql_number(
               bank, "SELECT COUNT(*) FROM assent.receipt WHERE at < NOW() - INTERVAL 5 DAY AND gid <> ''"
                     " AND thread <> 77") == 0;
}

/* A deleted receipt leads to a hazard, not to a wrong answer. Uncommitted receipts do not block the cleanup. */
TEST(test_old_receipts_go)
{
    char gid[GID_SIZE], committed[EVIDENCE_LIMIT + 1], undone[EVIDENCE_LIMIT + 1];
    struct rm_branch *w = begin(gid, "UPDATE accounts SET balance = balance + 1 WHERE id = 1");
    MYSQL *my = session_new("root");

    assert_int_equal(prove(w), RM_DONE);
    strcpy(committed, seen.evidence);
    assert_int_equal(one_phase(w), RM_DONE);
    ops->end(w);
    close_rm();
    world_accounts(bank, 1200, 100);
    world_sql(bank,
              "UPDATE assent.receipt SET at = at - INTERVAL 8 DAY;"
              "INSERT INTO assent.receipt SELECT UNHEX(LPAD(HEX(id), 68, '0')), 1, NOW() - INTERVAL 9 DAY "
              "FROM accounts");
    session_exec(my, "BEGIN");
    session_exec(my, "INSERT INTO assent.receipt VALUES ('uncommitted', 77, NOW() - INTERVAL 10 DAY)");
    open_rm("receipts=6d");
    if (!world_wait(KIT_SETTLE_MS, old_receipts_are_gone, NULL))
        fail_msg("old receipts stay");
    session_exec(my, "ROLLBACK");
    mysql_close(my);
    snprintf(undone, sizeof undone, "%.*s at=%lld", (int)strcspn(committed, " "), committed,
             (long long)time(NULL) - 8 * 86400 - 100);
    assert_int_equal(status_of(undone), RM_HAZARD);
    snprintf(undone, sizeof undone, "%.*s at=%lld", (int)strcspn(committed, " "), committed,
             (long long)time(NULL));
    assert_int_equal(status_of(undone), RM_REFUSED);
    /* Evidence without a valid receipt must not match the marker row that the cleanup leaves in the table. */
    assert_int_equal(status_of("statements=1"), RM_HAZARD);
    assert_int_equal(status_of("receipt=abc at=9999999999"), RM_HAZARD);
    assert_int_equal(finish(gid, true), RM_HAZARD);
    assert_int_equal(finish(gid, false), RM_NOT_FOUND);
    world_accounts(bank, 10, 100);
}

/* With one batch for each tick, a busy server would write receipts faster than the agent deletes them. */
TEST(test_one_tick_deletes_all_old_receipts)
{
    struct rm_pool *pool;

    close_rm();
    world_accounts(bank, 3 * RM_MARIADB_PRUNE_BATCH, 100);
    world_sql(bank, "INSERT INTO assent.receipt SELECT id, 1, NOW() - INTERVAL 9 DAY FROM accounts");
    world_accounts(bank, 10, 100);
    open_rm("");
    pool = &rm_mariadb_of(rm)->pool;
    uv_timer_stop(&pool->tick);
    pool->ops->tick(pool);
    assert_true(world_wait(KIT_SETTLE_MS, old_receipts_are_gone, NULL));
}

/* the pool */

/* settings and server requirements */

TEST(test_unfit_servers)
{
    const char *script = world_is_mysql() ? "setup-mysql.sql" : "setup-mariadb.sql";

    /* The user exists, because MySQL gives an unknown one a random method to log in, with varying errors. */
    world_sql(bank, "CREATE USER nobody@127.0.0.1 IDENTIFIED BY 'unknown'");
    assert_down("user=nobody", "nobody");
    assert_down("user=app password=''", script);
    assert_down("ssl=on", "TLS");
    assert_down("host=no.such.host.invalid", "resolved");
    world_sql(bank, "SET GLOBAL innodb_flush_log_at_trx_commit = 2");
    assert_down("", "innodb_flush_log_at_trx_commit");
    world_sql(
        bank,
        "SET GLOBAL innodb_flush_log_at_trx_commit = 1; REVOKE PROCESS ON *.* FROM assent_agent@127.0.0.1");
    assert_down("", "PROCESS");
    world_sql(bank, "GRANT PROCESS ON *.* TO assent_agent@127.0.0.1; RENAME TABLE assent.receipt TO assent.r");
    assert_down("", script);
    world_sql(bank, "RENAME TABLE assent.r TO assent.receipt");
}

TEST(test_settings)
{
    static const char *const cases[][2] = {{"host=x user=y hots=z", "\"hots\""},
                                           {"user=y", "host"},
                                           {"host=x", "user"},
                                           {"host=x user=y port=0", "port"},
                                           {"host=x user=y port=1x", "port"},
                                           {"host=x user", "keyword=value"},
                                           {"host=x user='y", "keyword=value"},
                                           {"host=x user=y unix_socket=/z", "unix_socket"},
                                           {"host=x user=y receipts=1s", "receipts"},
                                           {"host=x user=y passfile=/no/such", "/no/such"},
                                           {"host=x user=y password=a secret=b", "single quotes"}};
    struct rm_options options = {.loop = &loop, .name = "bank", .connections = CONNECTIONS, .status = status};
    struct rm *opened;
    struct tx_error e;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        options.settings = cases[i][0];
        assert_int_equal(ops->open(&opened, &options, &e), TX_EINVAL);
        if (strstr(e.msg, cases[i][1]) == NULL || strstr(e.msg, "secret") != NULL)
            fail_msg("\"%s\" gives \"%s\"", cases[i][0], e.msg);
    }
}

TEST(test_attached_elsewhere_only_mariadb)
{
    MYSQL *my = session_new("app"), *other = session_new("root");
    char gid[GID_SIZE], second[GID_SIZE];

    session_prepare(my, gid, 1, true);
    assert_int_equal(session_try(other, "COMMIT", gid),
                     1397); /* "unknown XID", although the branch is prepared */
    assert_int_equal(look(gid), RM_DONE);
    assert_int_equal(finish(gid, true), RM_UNKNOWN);
    assert_int_equal(finish(gid, false), RM_UNKNOWN);
    mysql_close(my);
    assert_int_equal(finish_in_the_end(gid, true), RM_DONE);
    assert_int_equal(balance(1), 101);
    my = session_new("app");
    session_prepare(my, second, 2, true);
    mysql_close(my);
    assert_int_equal(finish_in_the_end(second, false), RM_DONE);
    assert_int_equal(balance(2), 100);
    mysql_close(other);
    world_accounts(bank, 10, 100);
}

/* A session of the agent's user still holds the branch, as after the loss of an agent's machine. It gets
 * killed. */
TEST(test_own_session_is_made_to_end_only_mariadb)
{
    MYSQL *my = session_new("assent_agent");
    char gid[GID_SIZE];

    session_prepare(my, gid, 1, true);
    assert_int_equal(finish_in_the_end(gid, true), RM_DONE);
    assert_int_equal(balance(1), 101);
    mysql_close(my);
    world_accounts(bank, 10, 100);
}

/* If the preparing session was reset, XA COMMIT from another session returns OK but commits nothing. The agent
 * must not trust that answer. The branch reappears when the server restarts. */
TEST(test_commit_that_is_none_only_mariadb)
{
    MYSQL *my = session_new("app"), *other = session_new("root");
    char gid[GID_SIZE];

    session_prepare(my, gid, 1, true);
    assert_int_equal(mysql_reset_connection(my), 0);
    assert_int_equal(session_try(other, "COMMIT", gid), 0);
    assert_int_equal(balance(1), 100);
    assert_int_equal(world_prepared_count(bank), 0);
    mysql_close(my);
    mysql_close(other);
    assert_int_equal(finish_in_the_end(gid, true), RM_FAILED);
    assert_non_null(strstr(seen.text, "restart"));
    assert_int_equal(finish(gid, false), RM_FAILED);
    close_rm();
    world_server_kill(bank);
    world_server_start(bank);
    open_rm("");
    assert_int_equal(look(gid), RM_DONE);
    assert_int_equal(finish_in_the_end(gid, true), RM_DONE);
    assert_int_equal(balance(1), 101);
    world_accounts(bank, 10, 100);
}

TEST(test_without_a_receipt_only_mariadb)
{
    MYSQL *my = session_new("app");
    char gid[GID_SIZE];

    session_prepare(my, gid, 1, false);
    mysql_close(my);
    assert_int_equal(finish_in_the_end(gid, true), RM_FAILED);
    assert_non_null(strstr(seen.text, "receipt"));
    assert_int_equal(finish_in_the_end(gid, false), RM_DONE);
    assert_int_equal(balance(1), 100);
}

/* Prepared branches hold every connection that is available for statements. They can still be finished. */
TEST(test_pool_is_exhausted_only_mariadb)
{
    char gids[CONNECTIONS - 2][GID_SIZE], gid[GID_SIZE];
    struct rm_branch *w;

    for (int i = 0; i < CONNECTIONS - 2; i++) {
        char sql[96];

        snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + 1 WHERE id = %d", i + 1);
        w = begin(gids[i], sql);
        assert_int_equal(prepare(w, gids[i]), RM_DONE);
        ops->end(w);
    }
    new_gid(gid);
    w = ops->begin(rm, gid, work_lost, NULL);
    assert_int_equal(exec(w, "SELECT 1"), TX_EBUSY);
    assert_true(seen.rows_lost);
    ops->end(w);
    for (int i = 0; i < CONNECTIONS - 2; i++)
        assert_int_equal(finish(gids[i], false), RM_DONE);
    w = begin(gid, "SELECT 1");
    abandon(w);
}

/* The loop pauses, as in a stopped agent, while the server's answer about its role is on the way. */
TEST(test_late_answer_does_not_vouch_for_the_role)
{
    MYSQL *my = session_new("app");
    enum rm_outcome outcome;
    char gid[GID_SIZE];

    session_prepare(my, gid, 1, true);
    mysql_close(my);
    world_sleep_ms(2 * RM_MARIADB_ROLE_MS);
    uv_update_time(&loop);
    seen.came = false;
    ops->list(rm, "", "", 1, listed, NULL);
    uv_run(&loop, UV_RUN_NOWAIT);
    world_sleep_ms(2 * RM_MARIADB_ROLE_MS);
    world_sql(bank, "SET GLOBAL read_only = ON");
    turn_until(&seen.came);
    outcome = finish(gid, false);
    world_sql(bank, "SET GLOBAL read_only = OFF");
    assert_int_equal(outcome, RM_UNKNOWN);
    assert_int_equal(world_prepared_count(bank), 1);
    turn_until(&seen.up);
    assert_int_equal(finish_in_the_end(gid, false), RM_DONE);
}
