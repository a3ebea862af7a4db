/* deadlock_kit: three banks, and transactions that lock one row and then wait for another in a thread. */
#ifndef ASSENT_DEADLOCK_KIT_H
#define ASSENT_DEADLOCK_KIT_H

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

enum { PG_A, MARIA_B, PG_C, BANKS };

static const char *const bank_names[BANKS] = {"bank_a", "bank_b", "bank_c"};
static struct world_server *banks[BANKS];

struct player {
    /* Set by the test. */
    unsigned remote; /* bit mask of the banks whose branches are remote */
    bool is_last;    /* each remote statement is its branch's last */
    enum txn_return when;

    tx_client *client;
    txn *t;
    char id[KIT_ID_SIZE];
    PGconn *pg[BANKS];
    MYSQL *my;
    unsigned enlisted;
    pthread_t thread;
    int bank, row; /* the row that the thread updates before it commits; row 0 means none */
    int statement_rc, rc;
    struct tx_error error;
};

/* Leaves a gap after the last begin. The leader learns ages from reports, so on a busy machine a late report
 * would make the older of two close transactions look younger. */
static inline void player_begin(struct player *p)
{
    enum { GAP_MS = 100 };
    static _Thread_local uint64_t last_ms;
    const struct tx_client_options o = {.coordinators = world_coordinators(kit.world), .parallel_commit = 1};

    if (p->client == NULL)
        assert_int_equal(tx_client_open(&p->client, &o, NULL), TX_OK);
    while (world_now_ms() < last_ms + GAP_MS)
        world_sleep_ms(10);
    p->t = kit_begin(p->client);
    last_ms = world_now_ms();
    p->enlisted = 0;
    snprintf(p->id, sizeof p->id, "%s", txn_id(p->t));
}

static inline int player_enlist(struct player *p, int bank)
{
    if ((p->enlisted & 1U << bank) != 0)
        return TX_OK;
    p->enlisted |= 1U << bank;
    if (bank == MARIA_B) {
        p->my = p->my != NULL ? p->my : kit_connect_mariadb(world_server_port(banks[bank]));
        return txn_enlist_mariadb(p->t, bank_names[bank], p->my, &p->error);
    }
    p->pg[bank] = p->pg[bank] != NULL ? p->pg[bank] : world_server_connect(banks[bank], "app");
    return txn_enlist_pg(p->t, bank_names[bank], p->pg[bank], &p->error);
}

static inline bool player_succeeds(struct player *p, int bank, const char *sql)
{
    if (bank != MARIA_B) {
        PQclear(PQexec(p->pg[bank], sql));
        return PQtransactionStatus(p->pg[bank]) == PQTRANS_INTRANS;
    }
    if (mysql_query(p->my, sql) == 0)
        mysql_free_result(mysql_store_result(p->my));
    return mysql_errno(p->my) == 0;
}

static inline int player_run(struct player *p, int bank, const char *sql)
{
    const struct txn_statement s = {.resource = bank_names[bank], .text = sql};
    int rc;

    if ((p->remote & 1U << bank) != 0)
        return txn_exec_all(p->t, &s, 1, p->is_last, &p->error);
    rc = player_enlist(p, bank);
    if (rc != TX_OK || player_succeeds(p, bank, sql))
        return rc;
    rc = txn_check(p->t, &p->error);
    return rc != TX_OK ? rc : TX_ESTATEMENT;
}

static inline int player_add(struct player *p, int bank, int row, int amount)
{
    char sql[96];

    snprintf(sql, sizeof sql, "UPDATE accounts SET balance = balance + (%d) WHERE id = %d", amount, row);
    return player_run(p, bank, sql);
}

/* Begins a transfer from this row. */
static inline void player_take(struct player *p, int bank, int row)
{
    player_begin(p);
    assert_int_equal(player_add(p, bank, row, -1), TX_OK);
}

static inline void *player_finish(void *arg)
{
    struct player *p = arg;

    p->statement_rc = p->row != 0 ? player_add(p, p->bank, p->row, 1) : TX_OK;
    p->rc = txn_commit(p->t, p->when, &p->error);
    txn_free(p->t);
    return NULL;
}

/* Completes the transfer in a thread, which commits even if the statement fails. */
static inline void player_give(struct player *p, int bank, int row)
{
    p->bank = bank;
    p->row = row;
    assert_int_equal(pthread_create(&p->thread, NULL, player_finish, p), 0);
}

/* Waits for the threads. Checks that all have committed but one, and returns that one. */
static inline struct player *players_await(struct player *all, int n)
{
    uint64_t began_ms = world_now_ms();
    struct player *victim = all;
    int failed = 0;

    for (int i = 0; i < n; i++)
        pthread_join(all[i].thread, NULL);
    for (struct player *p = all; p < all + n; p++) {
        assert_int_equal(p->statement_rc, p->rc);
        if (p->rc == TX_OK)
            continue;
        print_message("# after %u ms: %s\n", (unsigned)(world_now_ms() - began_ms), p->error.msg);
        assert_int_equal(p->rc, TX_EDEADLOCK);
        victim = p;
        failed++;
    }
    assert_int_equal(failed, 1);
    return victim;
}

static inline void player_close(struct player *p)
{
    for (int bank = 0; bank < BANKS; bank++)
        PQfinish(p->pg[bank]);
    mysql_close(p->my);
    tx_client_close(p->client);
    memset(p, 0, sizeof *p);
}

/* Closes all players, and waits until nothing is prepared. */
static inline void players_close(struct player *all, int n, struct world *w)
{
    for (int i = 0; i < n; i++)
        player_close(&all[i]);
    assert_true(world_wait_nothing_prepared(w, KIT_SETTLE_MS));
}

#endif
