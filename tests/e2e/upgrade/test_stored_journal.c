/* test_stored_journal: this version opens the journal that a release's participant wrote, and the release opens
 * it again. The participant is the SQLite example. */
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/world/sqlite_stock.h"
#include "tests/lib/world/versions.h"

static struct world_process *stock;
static tx_client *client;

FIXTURE(open_stock)
{
    versions_open(&kit, "stored_journal", &(struct kit_options){.nodes = 1});
    stock = sqlite_stock_open(kit.world);
    client = kit_default_client(&kit);
}

FIXTURE(close_client)
{
    tx_client_close(client);
}

SUITE(.open = open_stock, .close = close_client);

static long long nuts(void)
{
    return sqlite_stock_sql(kit.world, "SELECT n FROM stock WHERE item = 'nut'");
}

/* Takes nuts, and leaves a receipt in bank_a. It retries until the service accepts that. */
static txn *begin_order(int n)
{
    txn *t = kit_begin(client);

    UNTIL (sqlite_stock_take(t, "nut", n, NULL) == TX_OK &&
               txn_exec(t, "bank_a", "INSERT INTO receipts VALUES ($1)", 1, WORLD_ARGS(txn_id(t)), NULL,
                        NULL) == TX_OK,
           KIT_SETTLE_MS) {
        txn_free(t);
        world_sleep_ms(20);
        t = kit_begin(client);
    }
    return t;
}

/* Leaves a commit that the store has, one that it has lost, a rollback, and a prepared branch. */
static void write_journal(void)
{
    txn *t;

    sqlite_stock_sql(kit.world, "REPLACE INTO stock VALUES ('nut', 100)");
    kit_commit(begin_order(1), TXN_COMPLETED);
    sqlite_stock_sql(kit.world, ".backup older.db");
    kit_commit(begin_order(2), TXN_COMPLETED);

    t = begin_order(4);
    assert_int_equal(txn_exec(t, "bank_b", "CREATE TEMPORARY TABLE unpreparable ()", 0, NULL, NULL, NULL),
                     TX_OK);
    assert_int_equal(txn_commit(t, TXN_COMPLETED, NULL), TX_EROLLBACK);
    txn_free(t);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction is");

    world_process_kill(stock);
    world_process_start_ready(stock, "ASSENT_CRASH=agent.before_commit=kill");
    kit_commit(begin_order(8), TXN_DECISION_LOGGED);
    kit_await_crash(stock, "agent.");
    sqlite_stock_sql(kit.world, ".restore older.db");
    assert_int_equal(nuts(), 99);
}

static void assert_journal_opens_in(enum version v)
{
    write_journal();
    versions_change(&kit, stock, v);
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "No transaction is");
    assert_int_equal(nuts(), 89);
    kit_commit(begin_order(89), TXN_COMPLETED); /* no reservation is left */
    assert_int_equal(nuts(), 0);
    kit_await_admin(&kit, WORLD_ARGS("doctor"), 0, "");
}

TEST(test_upgrade_and_downgrade)
{
    assert_journal_opens_in(CURRENT);
    assert_journal_opens_in(RELEASED);
}
