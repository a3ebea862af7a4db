/* driver: MariaDB and MySQL as resource managers: the tables of functions, opening and closing; see
 * driver.h. */
#include "participant/mariadb/driver.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/mariadb/detached.h"
#include "participant/mariadb/restore_point.h"
#include "participant/mariadb/tls.h"

/* Callbacks for the connection pool */

/* The pool should open one connection for each waiting operation. */
static unsigned rm_mariadb_wanted(struct rm_pool *p, unsigned branches)
{
    return branches + p->queue.n_short;
}

static void rm_mariadb_destroy(struct rm_pool *p)
{
    struct rm_mariadb *rm = (struct rm_mariadb *)p;

    rm_detached_clear(rm);
    rm_mariadb_settings_release(&rm->settings);
    free(rm);
}

static const struct rm_pool_ops rm_mariadb_pool_ops = {
    .conn_size = sizeof(struct rm_mariadb_conn),
    .wait_ms = RM_MARIADB_WAIT_TIMEOUT_MS,
    .busy_text = "all connections of the resource are taken, by other branches or by prepared ones that wait "
                 "for their coordinator; try again later, or raise --connections",
    .connect = rm_mariadb_conn_connect,
    .disconnect = rm_mariadb_conn_disconnect,
    .start = rm_mariadb_conn_start,
    .wanted = rm_mariadb_wanted,
    .probe = rm_mariadb_conn_probe,
    .has_several_addresses = rm_mariadb_conn_has_several_addresses,
    .remedy = rm_mariadb_connect_remedy,
    .classify = rm_mariadb_classify_refusal,
    .tick = rm_mariadb_prune,
    .destroy = rm_mariadb_destroy,
    .n_kept =
        1, /* pruning receipts and looking up delegations may wait for a lock, so they cannot use the spare */
};

/* Opening and closing */

static int driver_open(const struct rm_mariadb_dialect *dialect, struct rm **out,
                       const struct rm_options *options, struct tx_error *e)
{
    struct rm_mariadb *rm = calloc(1, sizeof *rm);
    int rc;

    if (rm == NULL)
        return err_set(e, TX_ENOMEM, "no memory");
    (void)mysql_library_init(0, NULL, NULL); /* it is not thread-safe */
    rm_mariadb_load_plugins();
    rm_mariadb_tls_init();
    rm->dialect = dialect;
    rm->is_insecure = options->is_insecure;
    rc = rm_mariadb_settings_parse(&rm->settings, options->settings, e);
    if (rc == TX_OK)
        rc = rm_pool_open(&rm->pool, &rm_mariadb_pool_ops, options, e);
    if (rc == TX_OK)
        *out = (struct rm *)rm;
    else
        rm_mariadb_destroy(&rm->pool);
    return rc;
}

static int driver_check_settings(const char *text, struct tx_error *e)
{
    struct rm_mariadb_settings settings = {0};
    int rc = rm_mariadb_settings_parse(&settings, text, e);

    rm_mariadb_settings_release(&settings);
    return rc;
}

static int rm_mariadb_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    return driver_open(&rm_mariadb_dialect, out, options, e);
}

static int rm_mysql_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    return driver_open(&rm_mysql_dialect, out, options, e);
}

static void rm_mariadb_close(struct rm *rm, void (*closed)(void *arg), void *arg)
{
    rm_pool_close(&rm_mariadb_of(rm)->pool, closed, arg);
}

#define SHARED_OPS                                                                                             \
    .close = rm_mariadb_close, .resume = rm_pool_resume, .reconnect = rm_pool_reconnect,                       \
    .begin = rm_mariadb_branch_begin, .exec = rm_mariadb_branch_exec,                                          \
    .keep_locks = rm_mariadb_branch_keep_locks, .prepare = rm_mariadb_branch_prepare,                          \
    .get_evidence = rm_mariadb_branch_get_evidence, .one_phase = rm_mariadb_branch_one_phase,                  \
    .abandon = rm_mariadb_branch_abandon, .end = rm_mariadb_branch_end,                                        \
    .find_prepared = rm_mariadb_find_prepared, .commit = rm_mariadb_commit, .rollback = rm_mariadb_rollback,   \
    .status = rm_mariadb_status, .look_up = rm_mariadb_look_up, .cancel = rm_mariadb_cancel,                   \
    .list = rm_mariadb_list, .committed = rm_mariadb_committed, .inspect = rm_mariadb_inspect,                 \
    .diagnose = rm_mariadb_diagnose, .check_setup = rm_mariadb_check_setup, .identify = rm_mariadb_identify,   \
    .try_login = rm_pool_try_login, .lineage = rm_mariadb_check_lineage, .verify = rm_mariadb_verify,          \
    .witness = rm_mariadb_witness, .declines_witness = rm_mariadb_declines_witness, .waits = rm_mariadb_waits, \
    .restore_point = rm_mariadb_restore_point, .name_prepared = rm_mariadb_name_prepared,                      \
    .check_replicas = rm_mariadb_check_replicas

const struct rm_ops rm_mariadb_ops = {
    .kind = "mariadb",
    .by_hand = "sql/in-doubt-mariadb.sql",
    .check_settings = driver_check_settings,
    .open = rm_mariadb_open,
    SHARED_OPS,
};

const struct rm_ops rm_mysql_ops = {
    .kind = "mysql",
    .by_hand = "sql/in-doubt-mysql.sql",
    .check_settings = driver_check_settings,
    .open = rm_mysql_open,
    SHARED_OPS,
};
