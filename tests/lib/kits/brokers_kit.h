/* brokers_kit: transactions in bank_a and a scripted broker named "broker". The program declares its KIT(). */
#ifndef ASSENT_TESTS_BROKERS_KIT_H
#define ASSENT_TESTS_BROKERS_KIT_H

#include <stdio.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"
#include "tests/lib/mocks/xa_mock.h"

static struct xa_mock broker, wrong_broker;
/* `client` runs the transactions, and `own` is its instance. */
static tx_client *client, *other_client;
static struct xa_instance own, other;
static struct step_conn bank;
static tx_conn *session;
static char id[TXN_ID_SIZE], gid[GID_SIZE]; /* of the latest transaction, and of its branch in the broker */
static struct tx_error e;

static inline tx_client *open_client_as(const char *who)
{
    char path[WORLD_PATH_SIZE];

    return kit_open_client(kit.world,
                           (struct tx_client_options){.identity = world_identity(kit.world, who, path)});
}

static inline void assert_ok(int rc)
{
    if (rc != TX_OK)
        fail_msg("%s: %s", tx_strerror(rc), e.msg);
}

FIXTURE(open_broker)
{
    broker = (struct xa_mock){.identity = ""};
    wrong_broker = (struct xa_mock){.identity = ""};
    client = open_client_as("service");
    other_client = open_client_as("service");
    step_open_pg(&bank, kit_connect(&kit, 0), TX_SCRIPT_VALUE | TX_WARNINGS, true);
    assert_ok(xa_conn_new(&session, &e));
}

FIXTURE(close_broker)
{
    xa_instance_stop(&own);
    xa_instance_stop(&other);
    tx_conn_free(session);
    step_close(&bank);
    tx_client_close(client);
    tx_client_close(other_client);
}

/* Serves requests until the broker gets one with this verb, or else until the operation is done. Returns that
 * request. `verb` may be NULL. */
static inline struct tx_request run_until(txn *t, const char *verb)
{
    struct tx_request r;

    while (txn_step(t, &r) != TX_DONE) {
        bool is_for_broker = r.action != TX_WAIT && r.user == NULL;

        if (!is_for_broker)
            step_serve(t, &r);
        if (!is_for_broker || r.action == TX_CLOSE)
            continue;
        snprintf(gid, sizeof gid, "%s", strchr(r.sql, ' ') + 1);
        if (verb != NULL && strncmp(r.sql, verb, strlen(verb)) == 0)
            return r;
        xa_mock_reply(&broker, t, &r, xa_mock_execute(&broker, r.sql));
    }
    assert_null(verb);
    return r;
}

static inline int run(txn *t)
{
    e = run_until(t, NULL).result;
    return e.code;
}

static inline int run_and_free(txn *t)
{
    int rc = run(t);

    txn_free(t);
    return rc;
}

/* Begins a transaction in the broker alone. It sets `id` without txn_id(), which would force a logged decision.
 */
static inline txn *begin_in_broker(void)
{
    struct txid txid;
    unsigned branch;
    txn *t;

    assert_ok(txn_start(client, &t, &e));
    assert_ok(txn_enlist(t, "broker", session, 0, &e));
    assert_ok(run(t));
    assert_true(gid_parse(gid, &txid, &branch));
    txid_format(&txid, id);
    return t;
}

/* Also writes the receipt `id` in bank_a. */
static inline txn *begin_in_both(void)
{
    txn *t = begin_in_broker();

    assert_ok(txn_enlist(t, "bank_a", bank.conn, 0, &e));
    assert_ok(run(t));
    kit_move(bank.pg, id, 0);
    return t;
}

/* Starts the commit, and answers the broker's request with this verb with `code` instead of executing it. */
static inline void fail_in_commit(txn *t, const char *verb, int code)
{
    struct tx_request r;

    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    r = run_until(t, verb);
    xa_mock_reply(&broker, t, &r, code);
}

/* Prepares a branch of this name behind the client's back. */
static inline void prepare_in_broker(const char *name)
{
    char request[GID_SIZE + 16];

    snprintf(request, sizeof request, "prepare %s", name);
    assert_int_equal(xa_mock_execute(&broker, request), XA_OK);
}

static inline enum tx_outcome look_up(void)
{
    enum tx_outcome outcome;

    assert_ok(tx_client_outcome(other_client, id, &outcome, &e));
    return outcome;
}

#define AWAIT(condition)             \
    UNTIL (condition, KIT_SETTLE_MS) \
    world_sleep_ms(20)

static inline void await_scans(const struct xa_mock *m, unsigned n)
{
    n += m->n_scans;
    AWAIT(m->n_scans >= n);
}

#endif
