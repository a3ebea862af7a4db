/* test_restore_running: a group is restored from a backup while applications run. Every outcome reported to
 * them must be true. The restored group's first answer ends an old session, and no transaction that began after
 * the restore needs an operator. */
#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

static char backup[WORLD_PATH_SIZE];

/* One application for each way that a commit can go. Their sessions last for an hour, and they send a heartbeat
 * every five seconds, which is longer than a restore takes. */
static struct app {
    const char *name;
    enum txn_return when;
    int parallel;
    bool remote[2]; /* per bank: a remote branch instead of a direct one */
    bool last;      /* marks its statements as last, which prepares their branches */
    tx_client *client;
    PGconn *conn[2];
    txn *t;
    char id[KIT_ID_SIZE];
} apps[] = {
    {.name = "direct"},
    {.name = "mixed", .remote = {false, true}},
    {.name = "remote", .remote = {true, true}},
    {.name = "logged", .when = TXN_DECISION_LOGGED},
    {.name = "parallel", .when = TXN_DECISION_LOGGED, .parallel = 1},
    {.name = "last", .remote = {true, true}, .last = true},
};

enum {
    APPS = sizeof apps / sizeof *apps,
    SCANNED_MS = 2000, /* a scan has reported a prepared branch by then */
    MOMENT_MS = 2000,  /* by then the leader has asked the agents for their databases' positions */
};

static const char *const banks[2] = {"bank_a", "bank_b"};

static void open_app(struct app *a)
{
    a->client =
        kit_open_client(kit.world, (struct tx_client_options){.application_name = a->name,
                                                              .session_timeout_ms = 3600000,
                                                              .transaction_timeout_ms = 3600000,
                                                              .parallel_commit = a->parallel != 0 ? 1 : -1});
    kit_connect_both(&kit, a->conn);
}

static void close_app(struct app *a)
{
    tx_client_close(a->client);
    kit_disconnect_both(a->conn);
}

/* Inserts a receipt in both banks. It updates no account, so that applications do not wait for each other's
 * locks. */
static void work(struct app *a)
{
    char sql[2][KIT_ID_SIZE + 64];
    struct txn_statement statements[2];
    struct tx_error e;
    size_t n = 0;

    a->t = kit_begin(a->client);
    snprintf(a->id, sizeof a->id, "%s", txn_id(a->t));
    for (int i = 0; i < 2; i++) {
        snprintf(sql[i], sizeof sql[i], "INSERT INTO receipts VALUES ('%s')", a->id);
        if (a->remote[i]) {
            statements[n++] = (struct txn_statement){.resource = banks[i], .text = sql[i]};
            continue;
        }
        kit_enlist(a->t, banks[i], a->conn[i]);
        kit_exec(a->conn[i], sql[i]);
    }
    if (n > 0 && txn_exec_all(a->t, statements, n, a->last, &e) != TX_OK)
        fail_msg("%s: txn_exec_all: %s", a->name, e.msg);
}

static int commit(struct app *a, struct tx_error *e)
{
    int rc = txn_commit(a->t, a->when, e);

    assert_string_equal(txn_id(a->t), a->id);
    txn_free(a->t);
    return rc;
}

static void assert_commits(struct app *a)
{
    struct tx_error e;

    work(a);
    if (commit(a, &e) != TX_OK)
        fail_msg("%s: txn_commit: %s", a->name, e.msg);
}

/* Asserts that a transaction rolls back if it began before the restore and asks to commit after it. */
static void assert_rolls_back(struct app *a)
{
    struct tx_error e;
    int rc = commit(a, &e);

    if (rc != TX_EROLLBACK || strstr(e.msg, "restored from a backup") == NULL)
        fail_msg("%s: txn_commit: %s: %s", a->name, tx_strerror(rc), e.msg);
    assert_int_equal(kit_receipts(&kit, a->id), 0);
}

/* The transaction's branches were prepared before the restore. Once a scan has reported such a branch, the
 * application may no longer roll it back, and an operator must decide. The outcome is in doubt if that happened
 * to both. */
static void assert_rolls_back_or_is_left(struct app *a)
{
    struct tx_error e;
    int rc = commit(a, &e);

    if ((rc != TX_EROLLBACK && rc != TX_EINDOUBT) || strstr(e.msg, "restored from a backup") == NULL)
        fail_msg("%s: txn_commit: %s: %s", a->name, tx_strerror(rc), e.msg);
    kit_resolve_all(&kit);
    assert_int_equal(kit_receipts(&kit, a->id), rc == TX_EROLLBACK ? 0 : 2);
}

static void restore(void)
{
    world_process_kill(kit.node[1]);
    world_node_restore(kit.world, kit.node[1], 1, backup);
    kit_await_agents(&kit);
}

static void confirm_restore(void)
{
    kit_assert_admin(&kit, WORLD_ARGS("doctor"), 3, "txadmin confirm-restore");
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restore", "--yes"), 0, "the original group is gone");
}

static void make_backup(void)
{
    remove(backup);
    kit_assert_admin(&kit, WORLD_ARGS("backup", backup), 0, "log index");
}

FIXTURE(set_up)
{
    snprintf(backup, sizeof backup, "%.*s/backup", WORLD_PATH_SIZE - 8, world_dir(kit.world));
}

SUITE(.set_up = set_up);
KIT(.nodes = 1);

/* The transactions begin before the restore. In the first round their sessions are in the backup. In the second
 * they are newer, so the restored ledger does not know them. */
TEST(test_commits_under_way)
{
    for (int later = 0; later < 2; later++) {
        if (later)
            make_backup();
        for (size_t i = 0; i < APPS; i++) {
            open_app(&apps[i]);
            assert_commits(&apps[i]);
        }
        kit_assert_sound(&kit);
        if (!later)
            make_backup();
        for (size_t i = 0; i < APPS; i++)
            work(&apps[i]);
        world_sleep_ms(later ? SCANNED_MS : 0);
        restore();
        for (size_t i = 0; i < APPS; i++) {
            if (apps[i].last)
                assert_rolls_back_or_is_left(&apps[i]);
            else
                assert_rolls_back(&apps[i]);
            assert_commits(&apps[i]);
            close_app(&apps[i]);
        }
        kit_assert_sound(&kit);
    }
}

/* Prepares a transaction in both banks and abandons it. */
static void leave_prepared(struct app *a, char id[KIT_ID_SIZE])
{
    txn *t = kit_begin(a->client);

    snprintf(id, KIT_ID_SIZE, "%s", txn_id(t));
    kit_prepare(&kit, id);
    txn_free(t);
}

static bool one_is_left(void *arg)
{
    (void)arg;
    return world_prepared_count(kit.bank[0]) == 1 && world_prepared_count(kit.bank[1]) == 1;
}

/* An old session abandons two transactions. The one from after the restore is rolled back automatically. The
 * one from before it needs an operator. */
TEST(test_what_nobody_asks_for)
{
    char before[KIT_ID_SIZE], after[KIT_ID_SIZE];

    make_backup();
    open_app(&apps[0]);
    leave_prepared(&apps[0], before);
    restore();
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, before);
    confirm_restore();
    world_sleep_ms(MOMENT_MS);
    leave_prepared(&apps[0], after);
    assert_false(one_is_left(NULL));
    if (!world_wait(KIT_SETTLE_MS, one_is_left, NULL))
        fail_msg("%s is not rolled back", after);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", before, "commit", "--yes"), 0, "commit");
    kit_assert_sound(&kit);
    assert_int_equal(kit_receipts(&kit, before), 2);
    assert_int_equal(kit_receipts(&kit, after), 0);
    close_app(&apps[0]);
}

/* The leader still lists a transaction that its application rolled back after a scan had reported it. */
TEST(test_rolled_back_after_a_scan)
{
    char id[KIT_ID_SIZE];

    make_backup();
    open_app(&apps[0]);
    leave_prepared(&apps[0], id);
    restore();
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, id);
    for (int i = 0; i < 2; i++)
        world_sql(kit.bank[i], "ROLLBACK PREPARED 'assent-%s-%d'", id, i + 1);
    close_app(&apps[0]);
    kit_assert_admin(&kit, WORLD_ARGS("resolve", "--all", "--yes"), 0, "Nothing is left");
}

static size_t count_results(int rc)
{
    size_t n = 0;

    for (size_t i = 0; i < kit_load_results(&kit); i++)
        n += kit.load.account.results[i].rc == rc;
    return n;
}

/* Each thread leaves at most one transaction to the operator: the one in flight when the group died. That
 * transaction keeps its locks until it is resolved. */
TEST(test_under_load)
{
    kit_load_begin(&kit, KIT_CROWD);
    make_backup();
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    restore();
    kit_resolve_all(&kit);
    kit_load_progress(&kit, KIT_LOAD_PROGRESS);
    assert_in_range(count_results(TX_EINDOUBT), 0, KIT_CROWD_THREADS);
    kit_load_end_mixed(&kit);
}

SUITE(.set_up = set_up);
KIT(.nodes = 1, .mariadb = true);

TEST_AGAIN(test_under_load);
