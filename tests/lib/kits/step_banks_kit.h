/* step_banks_kit: a test program's client and its step-wise connections to two PostgreSQL banks. The program
 * declares its KIT(). */
#ifndef ASSENT_TESTS_STEP_BANKS_KIT_H
#define ASSENT_TESTS_STEP_BANKS_KIT_H

#include <signal.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

enum { ALL_ABILITIES = TX_SCRIPT_VALUE | TX_WARNINGS };

static const char *const banks[] = {"bank_a", "bank_b"};
static struct step_conn conns[2];
static tx_client *client;
static struct tx_error e;

static inline void new_client(unsigned connect_timeout_ms)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .connect_timeout_ms = connect_timeout_ms};

    tx_client_close(client);
    assert_int_equal(tx_client_new(&client, &options, &e), TX_OK);
}

FIXTURE(set_up)
{
    new_client(KIT_SETTLE_MS);
    for (int i = 0; i < 2; i++)
        step_open_pg(&conns[i], kit_connect(&kit, i), ALL_ABILITIES, true);
}

FIXTURE(tear_down)
{
    world_process_signal(kit.coordinator, SIGCONT);
    for (int i = 0; i < 2; i++)
        step_close(&conns[i]);
    tx_client_close(client);
    client = NULL;
    kit_assert_sound(&kit);
}

static inline void assert_error(int rc, int code, const char *part)
{
    if (rc != code || (code != TX_OK && strstr(e.msg, part) == NULL))
        fail_msg("got %d \"%s\", expected %d \"%s\"", rc, rc != TX_OK ? e.msg : "", code, part);
}

static inline void assert_done(txn *t)
{
    assert_error(step_run(t, &e), TX_OK, "");
}

/* Starts a transaction on the first n banks, and takes no step. */
static inline txn *start(int n)
{
    txn *t;

    assert_int_equal(txn_start(client, &t, &e), TX_OK);
    for (int i = 0; i < n; i++)
        assert_error(txn_enlist(t, banks[i], conns[i].conn, 0, &e), TX_OK, "");
    return t;
}

static inline txn *begin(int n)
{
    txn *t = start(n);

    assert_done(t);
    return t;
}

static inline void move(const char *receipt)
{
    kit_move(conns[0].pg, receipt, -1);
    kit_move(conns[1].pg, receipt, 1);
}

static inline int commit(txn *t)
{
    int rc = txn_start_commit(t, TXN_COMPLETED, &e);

    assert_error(rc, TX_OK, "");
    rc = step_run(t, &e);
    txn_free(t);
    return rc;
}

static inline void transfer(const char *receipt)
{
    txn *t = begin(2);

    move(receipt);
    assert_error(commit(t), TX_OK, "");
    assert_int_equal(kit_receipts(&kit, receipt), 2);
}

/* Serves requests until the transaction has to wait. */
static inline void run_until_waiting(txn *t)
{
    struct tx_request r;

    while (txn_step(t, &r) != TX_WAIT) {
        assert_int_not_equal(r.action, TX_DONE);
        step_serve(t, &r);
    }
}

static inline void freeze_coordinator(void)
{
    world_process_signal(kit.coordinator, SIGSTOP);
    kit_await_stop(kit.coordinator);
}

#endif
