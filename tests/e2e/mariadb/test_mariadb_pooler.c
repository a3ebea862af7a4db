/* test_mariadb_pooler: a transaction has a branch behind PgBouncer, and one in MariaDB that only its own
 * connection can end. All of the pool's sessions are taken, as if their programs waited for the MariaDB row. */
#include "tests/lib/kits/mariadb_direct_kit.h"
#include "tests/lib/kits/step_kit.h"

/* A client tries its pooler if the agent is slow, so one good round is enough. */
enum { POOL_SIZE = 20, ROUNDS = 5 };
enum variant { COMMITS, COMMITS_MARIADB_LAST, ABORTS };

static struct world_pooler pooler;
static PGconn *waiters[POOL_SIZE];

static PGconn *connect_pooled(void)
{
    char settings[WORLD_PATH_SIZE];

    return PQconnectdb(world_pooler_conninfo(&pooler, "app", settings));
}

static void free_pool(void)
{
    for (int i = 0; i < POOL_SIZE; i++) {
        PQfinish(waiters[i]);
        waiters[i] = NULL;
    }
}

/* Executes the requests in turn. Returns whether one of them needed a session after the PREPARE. */
static bool needs_pool(enum variant variant)
{
    static unsigned n;
    struct step_conn pooled, attached;
    txn *t = kit_begin(client);
    bool has_needed = false;
    struct tx_request r;
    char receipt[32];

    snprintf(receipt, sizeof receipt, "pooled %u", ++n);
    step_open_pg(&pooled, connect_pooled(), TX_SCRIPT_VALUE | TX_WARNINGS, true);
    step_open_mariadb(&attached, kit_connect_mariadb(world_server_port(kit.bank[1])), true);
    /* Commits go in the reverse order of enlisting, and rollbacks do not. */
    if (variant != ABORTS)
        assert_int_equal(txn_enlist(t, "bank_b", attached.conn, 0, NULL), TX_OK);
    assert_int_equal(txn_enlist(t, "bank_a", pooled.conn, 0, NULL), TX_OK);
    if (variant == ABORTS)
        assert_int_equal(txn_enlist(t, "unregistered", attached.conn, 0, NULL), TX_OK);
    assert_int_equal(step_run(t, NULL), TX_OK);
    kit_move(pooled.pg, receipt, -1);
    move(attached.mariadb, receipt, 1);
    if (variant == COMMITS_MARIADB_LAST)
        assert_int_equal(txn_commit_last(t, "bank_b", NULL), TX_OK);
    for (int i = 0; i < POOL_SIZE; i++) {
        waiters[i] = connect_pooled();
        assert_true(PQsendQuery(waiters[i], "BEGIN"));
    }
    assert_int_equal(txn_start_commit(t, TXN_COMPLETED, NULL), TX_OK);
    while (txn_step(t, &r) != TX_DONE) {
        if (r.sql != NULL && strstr(r.sql, "XA COMMIT") != NULL && variant == COMMITS_MARIADB_LAST)
            assert_int_equal(kit_receipts(&kit, receipt), 1);
        if (r.sql != NULL && r.user == &pooled && strstr(r.sql, " PREPARED ") != NULL) {
            if (variant != COMMITS_MARIADB_LAST)
                query(my, "SELECT balance INTO @b FROM accounts WHERE id = 1 FOR UPDATE NOWAIT");
            has_needed = true;
            free_pool();
        }
        step_serve(t, &r);
    }
    assert_int_equal(r.result.code, variant == ABORTS ? TX_EROLLBACK : TX_OK);
    assert_int_equal(kit_receipts(&kit, receipt), variant == ABORTS ? 0 : 2);
    assert_true(has_needed || attached.mariadb != NULL);
    txn_free(t);
    free_pool();
    step_close(&pooled);
    step_close(&attached);
    return has_needed;
}

FIXTURE(open_pooled_group)
{
    world_pooler_open(&pooler, kit.bank[0], "pooler", "transaction", 1);
}

FIXTURE(close_group)
{
    world_pooler_close(&pooler);
}

KIT(.mariadb = true);
SUITE(.open = open_pooled_group, .close = close_group, .set_up = set_up, .tear_down = tear_down);

TEST(test_commit_needs_no_session)
{
    for (int round = 1; needs_pool(COMMITS); round++)
        assert_true(round < ROUNDS);
}

TEST(test_ordered_commit_needs_no_session)
{
    for (int round = 1; needs_pool(COMMITS_MARIADB_LAST); round++)
        assert_true(round < ROUNDS);
}

/* MySQL detaches a prepared branch, so there the agent can free the row while the client waits. */
TEST(test_rollback_frees_the_row_first_only_mariadb)
{
    assert_true(needs_pool(ABORTS));
}
