/* test_own_timeout: txn_set_timeout() replaces the client's timeout for one transaction. bank_a is PostgreSQL,
 * and bank_b MariaDB or MySQL. */
#include <string.h>

#include "libtx/libtx_call.h"
#include "libtx/libtx_lock.h"
#include "tests/lib/kits/banks_kit.h"

enum { SHORT_MS = 100, CLIENT_MS = 4000, HOUR_MS = 3600000 };

#define WRITE "INSERT INTO receipts VALUES ('own')"

static tx_client *hasty, *patient, *service;
static PGconn *conn;
static struct tx_error e;

FIXTURE(set_up)
{
    char path[WORLD_PATH_SIZE];

    hasty = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = CLIENT_MS});
    patient = kit_open_client(kit.world, (struct tx_client_options){.transaction_timeout_ms = HOUR_MS});
    service = kit_open_client(
        kit.world, (struct tx_client_options){.identity = world_identity(kit.world, "service", path)});
    conn = kit_connect(&kit, 0);
}

FIXTURE(tear_down)
{
    PQfinish(conn);
    tx_client_close(service);
    tx_client_close(patient);
    tx_client_close(hasty);
}

static void assert_result(int rc, int code, const char *part)
{
    if (rc != code || (code != TX_OK && strstr(e.msg, part) == NULL))
        fail_msg("got %d \"%s\", expected %d \"%s\"", rc, rc != TX_OK ? e.msg : "", code, part);
}

#define assert_ok(rc) assert_result(rc, TX_OK, "")

static txn *begin(tx_client *client, unsigned timeout_ms)
{
    txn *t = kit_begin(client);

    assert_int_equal(txn_set_timeout(t, timeout_ms), TX_OK);
    return t;
}

static void write_direct(txn *t)
{
    kit_enlist(t, "bank_a", conn);
    kit_exec(conn, WRITE);
}

static int write_remote(txn *t)
{
    return txn_exec(t, "bank_b", WRITE, 0, NULL, NULL, &e);
}

static tx_call *call(txn *t)
{
    tx_call *c;

    assert_ok(txn_call(t, "stock", &c, &e));
    return c;
}

/* The service writes to bank_a, and votes. */
static void serve(tx_call *c)
{
    txn *joined;

    assert_ok(txn_join(service, tx_call_context(c), NULL, &joined, &e));
    write_direct(joined);
    assert_ok(txn_vote(joined, &e));
    assert_ok(txn_accept(c, txn_vote_text(joined), &e));
    txn_free(joined);
}

static void assert_commit(txn *t, int code, const char *part)
{
    assert_result(txn_commit(t, TXN_COMPLETED, &e), code, part);
    txn_free(t);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_int_equal(kit_receipts(&kit, "own"), code == TX_OK ? 2 : 0);
}

KIT(.mariadb = true);
SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_shorter_timeout_counts_from_the_begin)
{
    txn *t = kit_begin(patient);

    world_sleep_ms(2 * SHORT_MS);
    assert_int_equal(txn_set_timeout(t, SHORT_MS), TX_OK);
    write_direct(t);
    assert_commit(t, TX_EROLLBACK, "its timeout of 100 ms");
}

TEST(test_zero_selects_the_clients_timeout)
{
    txn *t = begin(patient, SHORT_MS);

    assert_int_equal(txn_set_timeout(t, 0), TX_OK);
    world_sleep_ms(2 * SHORT_MS);
    write_direct(t);
    assert_ok(write_remote(t));
    assert_commit(t, TX_OK, "");
}

TEST(test_longer_timeout_keeps_branches_and_locks)
{
    txn *t = begin(hasty, HOUR_MS), *other = kit_begin(hasty);

    assert_ok(txn_lock(t, "own", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &e));
    write_direct(t);
    assert_ok(write_remote(t));
    world_sleep_ms(CLIENT_MS + 2000);
    assert_commit(t, TX_OK, "");
    assert_result(txn_commit(other, TXN_COMPLETED, &e), TX_EROLLBACK, "its timeout of 4000 ms");
    txn_free(other);
}

TEST(test_agent_frees_rows_after_the_shorter_timeout)
{
    txn *t = begin(patient, CLIENT_MS), *next = kit_begin(patient);

    assert_ok(write_remote(t));
    assert_ok(write_remote(next)); /* waits for the first one's row */
    txn_free(t);
    write_direct(next);
    assert_commit(next, TX_OK, "");
}

TEST(test_wait_for_a_lock_ends_at_the_timeout)
{
    txn *holder = kit_begin(hasty), *t;

    assert_ok(txn_lock(holder, "own", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &e));
    t = begin(patient, SHORT_MS);
    assert_result(txn_lock(t, "own", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &e), TX_ELOCKED, "");
    txn_free(t);
    txn_free(holder);
}

TEST(test_context_expires_at_the_shorter_timeout)
{
    txn *t = begin(patient, SHORT_MS), *joined;
    tx_call *c = call(t);

    world_sleep_ms(2 * SHORT_MS);
    assert_result(txn_join(service, tx_call_context(c), NULL, &joined, &e), TX_EREFUSED, "time");
    txn_free(joined);
    txn_free(t);
}

TEST(test_context_lasts_until_the_longer_timeout)
{
    txn *t = begin(hasty, HOUR_MS);
    tx_call *c = call(t);

    world_sleep_ms(CLIENT_MS + SHORT_MS);
    assert_ok(write_remote(t));
    serve(c);
    assert_commit(t, TX_OK, "");
}

/* The leader knows only the client's timeout. */
TEST(test_prepared_branch_follows_the_clients_timeout)
{
    txn *t = begin(hasty, HOUR_MS);

    assert_ok(write_remote(t));
    serve(call(t));
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    assert_commit(t, TX_EROLLBACK, "");
}

static void assert_too_late(txn *t)
{
    assert_int_equal(txn_set_timeout(t, SHORT_MS), TX_EINVAL);
    txn_free(t);
}

TEST(test_late_change_is_refused)
{
    txn *locked = kit_begin(patient), *calling = kit_begin(patient), *over = kit_begin(patient);
    txn *t = kit_begin(patient);

    assert_ok(txn_lock(locked, "own", TX_LOCK_EXCLUSIVE, TX_WAIT_FOREVER, &e));
    assert_too_late(locked);
    (void)call(calling);
    assert_too_late(calling);
    assert_ok(txn_commit(over, TXN_COMPLETED, &e));
    assert_too_late(over);
    assert_int_equal(txn_set_timeout(NULL, SHORT_MS), TX_EINVAL);

    write_direct(t);
    assert_int_equal(txn_set_timeout(t, SHORT_MS), TX_EINVAL);
    world_sleep_ms(2 * SHORT_MS);
    assert_ok(write_remote(t));
    assert_commit(t, TX_OK, "");
}
