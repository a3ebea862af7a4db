/* call_parties: a caller and a service, each with a client and a key of its own. A call's work is a receipt. */
#ifndef ASSENT_TESTS_CALL_PARTIES_H
#define ASSENT_TESTS_CALL_PARTIES_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/libtx_call.h"
#include "libtx/shared/protocol/call_context.h"
#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

enum { CONN_COUNT = 8, VOTE_SIZE = 1024 };

static const char *const banks[] = {"bank_a", "bank_b"};
static tx_client *caller, *service;
static struct step_conn conns[CONN_COUNT];
static size_t n_conns;
static struct tx_error e;

static inline tx_client *open_service(void)
{
    char path[WORLD_PATH_SIZE];

    return kit_open_client(kit.world,
                           (struct tx_client_options){.identity = world_identity(kit.world, "service", path)});
}

static inline void close_conns(void)
{
    while (n_conns > 0)
        step_close(&conns[--n_conns]);
}

FIXTURE(set_up)
{
    caller = kit_default_client(&kit);
    service = open_service();
}

FIXTURE(tear_down)
{
    close_conns();
    tx_client_close(service);
    tx_client_close(caller);
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
}

static inline void assert_result(int rc, int code, const char *part)
{
    if (rc != code || (code != TX_OK && strstr(e.msg, part) == NULL))
        fail_msg("got %d \"%s\", expected %d \"%s\"", rc, rc != TX_OK ? e.msg : "", code, part);
}

#define assert_ok(rc) assert_result(rc, TX_OK, "")

static inline struct step_conn *enlist(txn *t, int bank)
{
    struct step_conn *c = &conns[n_conns++];

    assert_true(n_conns <= CONN_COUNT);
    if (world_server_is_mariadb(kit.bank[bank]))
        step_open_mariadb(c, kit_connect_mariadb(world_server_port(kit.bank[bank])), true);
    else
        step_open_pg(c, kit_connect(&kit, bank), TX_SCRIPT_VALUE | TX_WARNINGS, true);
    assert_ok(txn_enlist(t, banks[bank], c->conn, 0, &e));
    assert_ok(step_run(t, &e));
    return c;
}

static inline void execute(struct step_conn *c, const char *sql)
{
    struct step_reply r;

    step_execute(c, TX_SCRIPT, sql, &r);
    if (r.reply.kind != TX_REPLY_OK)
        fail_msg("%s: %s", sql, r.text);
}

static inline struct step_conn *write_receipt(txn *t, int bank, const char *receipt)
{
    struct step_conn *c = enlist(t, bank);
    char sql[128];

    snprintf(sql, sizeof sql, "INSERT INTO receipts VALUES ('%s')", receipt);
    execute(c, sql);
    return c;
}

static inline void assert_receipts(const char *in_a, const char *in_b)
{
    assert_true(world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS));
    for (int i = 0; i < 2; i++) {
        char *receipts = kit_all_receipts(&kit, i);

        assert_string_equal(receipts, i == 0 ? in_a : in_b);
        free(receipts);
    }
}

static inline tx_call *call(txn *t)
{
    tx_call *c;

    assert_ok(txn_call(t, "stock", &c, &e));
    return c;
}

/* Its branches begin in the same run of steps. */
static inline txn *start_join(const tx_call *c)
{
    txn *t;

    assert_ok(txn_start_join(service, tx_call_context(c), NULL, &t, &e));
    return t;
}

/* Copies the vote of a joined transaction that is over, and frees it. */
static inline const char *take_vote(txn *t, char vote[VOTE_SIZE])
{
    assert_in_range(snprintf(vote, VOTE_SIZE, "%s", txn_vote_text(t)), 1, VOTE_SIZE - 1);
    txn_free(t);
    return vote;
}

static inline const char *vote_yes(txn *t, char vote[VOTE_SIZE])
{
    assert_ok(txn_start_vote(t, &e));
    assert_ok(step_run(t, &e));
    return take_vote(t, vote);
}

static inline const char *serve(const tx_call *c, int bank, const char *receipt, char vote[VOTE_SIZE])
{
    txn *t = start_join(c);

    (void)write_receipt(t, bank, receipt);
    return vote_yes(t, vote);
}

static inline void call_and_accept(txn *t, int bank, const char *receipt)
{
    tx_call *c = call(t);
    char vote[VOTE_SIZE];

    assert_ok(txn_accept(c, serve(c, bank, receipt, vote), &e));
}

/* Serves a call of `t` in bank_b, and offers the connection. Returns the service's transaction. */
static inline txn *vote_and_keep(txn *t, const char *receipt, unsigned pool_size, bool is_last)
{
    tx_call *c = call(t);
    txn *joined = start_join(c);

    tx_conn_keep(write_receipt(joined, 1, receipt)->conn, pool_size);
    if (is_last)
        assert_ok(txn_commit_last(joined, banks[1], &e));
    assert_ok(txn_start_vote(joined, &e));
    assert_ok(step_run(joined, &e));
    assert_ok(txn_accept(c, txn_vote_text(joined), &e));
    return joined;
}

static inline void finish_kept(txn *joined)
{
    if (!world_is_mysql())
        assert_ok(step_run(joined, &e));
    txn_free(joined);
}

static inline void roll_back(txn *t)
{
    assert_ok(txn_start_rollback(t, &e));
    (void)step_run(t, &e);
}

/* Returns whether the error is temporary. */
static inline bool assert_commit(txn *t, int code, const char *part)
{
    struct tx_cause cause;

    assert_ok(txn_start_commit(t, TXN_COMPLETED, &e));
    assert_result(step_run(t, &e), code, part);
    txn_cause(t, &cause, sizeof cause);
    txn_free(t);
    return cause.is_temporary;
}

#endif
