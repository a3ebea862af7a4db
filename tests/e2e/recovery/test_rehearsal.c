/* test_rehearsal: a group is restored beside the original, and its agent reaches the original's databases. */
#include <stdio.h>

#include "coordinator/ledger/backup.h"
#include "libtx/shared/db/mariadb.h"
#include "tests/lib/kits/banks_kit.h"

KIT(.mariadb = true);

enum { HOUR_MS = 3600000, WATCH_MS = 1000 /* several scans */, DOUBT_MS = 11000 /* see began_later() */ };

#define WRITE "INSERT INTO receipts VALUES ('production')"

static struct world_process *coordinator, *agent;
static char file[2 * WORLD_PATH_SIZE], address[2 * WORLD_PATH_SIZE];
static tx_client *client;

FIXTURE(set_up)
{
    static unsigned n;

    snprintf(file, sizeof file, "%s/backup%u", world_dir(kit.world), ++n);
    snprintf(address, sizeof address, "--coordinators=tcp://127.0.0.1:%u", world_port(kit.world));
    client = kit_open_client(kit.world, (struct tx_client_options){.session_timeout_ms = HOUR_MS,
                                                                   .transaction_timeout_ms = HOUR_MS});
    kit_assert_admin(&kit, WORLD_ARGS("backup", file), 0, "log index");
}

FIXTURE(tear_down)
{
    world_process_kill(agent);
    world_process_kill(coordinator);
    tx_client_close(client);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

/* Turns the backup into the ledger of a restore point. */
static void make_point(void)
{
    struct backup b;
    struct buf out;
    FILE *f;

    assert_int_equal(backup_load(&b, file, NULL), TX_OK);
    b.point = "point";
    b.next_session = 1000;
    buf_init(&out);
    backup_write(&b, &out);
    assert_non_null(f = fopen(file, "w"));
    assert_int_equal(fwrite(out.data, 1, out.len, f), out.len);
    fclose(f);
    buf_release(&out);
    backup_release(&b);
}

static void rehearse(bool is_point)
{
    char name[32];

    if (is_point)
        make_point();
    snprintf(name, sizeof name, "restored%u", ++kit.n_clients);
    coordinator = world_coordinator_new(kit.world, name,
                                        WORLD_ARGS("--listen", strchr(address, '=') + 1, "--restore", file,
                                                   is_point ? "--restore_point=point" : NULL));
    world_process_start_ready(coordinator, NULL);
    snprintf(name, sizeof name, "rehearsal%u", kit.n_clients);
    agent = world_agent_new(kit.world, name, kit.bank, 2, WORLD_ARGS(address, "--scan_interval=200ms"));
    world_process_start_ready(agent, NULL);
    kit_await_admin(&kit, WORLD_ARGS(address, "status"), 0, "2 served and up");
}

/* Prepares a branch in each bank, as the application would just before it asks for the decision. */
static txn *leave_prepared(void)
{
    char xid[XA_XID_SQL_SIZE], receipt[XA_RECEIPT_SQL_SIZE];
    txn *t = kit_begin(client);
    struct txid id;

    assert_true(txid_parse(txn_id(t), &id));
    xa_xid_format(&id, 2, xid);
    xa_xid_receipt(world_dialect(), &id, 2, receipt);
    world_sql(kit.bank[0], "BEGIN; SET LOCAL ROLE app; " WRITE "; PREPARE TRANSACTION 'assent-%s-1'",
              txn_id(t));
    world_sql(kit.bank[1], "XA START %s; " WRITE "; %s; XA END %s; XA PREPARE %s", xid, receipt, xid, xid);
    return t;
}

static void assert_untouched(txn *t, const char *next)
{
    kit_await_admin(&kit, WORLD_ARGS(address, "show", txn_id(t)), 0, next);
    world_sleep_ms(WATCH_MS);
    for (int i = 0; i < 2; i++)
        assert_int_equal(world_prepared_count(kit.bank[i]), 1);
    kit_assert_admin(&kit, WORLD_ARGS(address, "doctor"), 3, "txadmin confirm-restore");
}

static void assert_original_commits(txn *t)
{
    kit_await_admin(&kit, WORLD_ARGS("transactions"), 0, "bank_a, bank_b");
    kit_assert_admin(&kit, WORLD_ARGS("resolve", txn_id(t), "commit", "--yes"), 0, "commit");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    kit_await_admin(&kit, WORLD_ARGS("forget", txn_id(t), "--yes"), 0, "Forgotten");
    txn_free(t);
    assert_int_equal(kit_receipts(&kit, "production"), 2);
}

TEST(a_restored_backup_leaves_new_branches_alone)
{
    txn *t;

    rehearse(false);
    world_sleep_ms(1000); /* a confirmed group would have noted the xids by now */
    t = leave_prepared();
    world_sleep_ms(DOUBT_MS);
    assert_untouched(t, "waits for an operator");
    kit_assert_admin(&kit, WORLD_ARGS(address, "doctor"), 3,
                     "if the original group is gone, txadmin resolve --all");
    assert_original_commits(t);
    kit_assert_admin(&kit, WORLD_ARGS("confirm-restore", "--yes"), 1, "was not restored");
}

TEST(a_restored_point_waits_for_the_confirmation)
{
    txn *t = leave_prepared();

    rehearse(true);
    assert_untouched(t, "may still be at work");
    kit_assert_admin(&kit, WORLD_ARGS(address, "confirm-restore", "--yes"), 0, "the original group is gone");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "production"), 0);
    txn_free(t);
}

TEST(a_restored_point_leaves_the_rest_of_a_commit_in_mariadb_alone)
{
    txn *t = leave_prepared();

    world_sql(kit.bank[0], "COMMIT PREPARED 'assent-%s-1'", txn_id(t));
    rehearse(true);
    kit_await_admin(&kit, WORLD_ARGS(address, "show", txn_id(t)), 0, "may still be at work");
    world_sleep_ms(WATCH_MS);
    assert_int_equal(world_prepared_count(kit.bank[1]), 1);
    kit_await_admin(&kit, WORLD_ARGS("resolve", txn_id(t), "commit", "--yes"), 0, "commit");
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "production"), 2);
    txn_free(t);
}
