/* rm_mariadb: MariaDB as a resource manager: the table of operations, opening and closing; see
 * rm_mariadb_impl.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "participant/mariadb/rm_mariadb.h"

#include "participant/mariadb/connection/rm_mariadb_impl.h"

/* opening and closing */

static int rm_mariadb_open(struct rm **out, const struct rm_options *options, struct tx_error *e)
{
    struct rm *rm;
    int rc;

    if (options->connections < MARIA_CONNECTIONS_MIN || options->connections > MARIA_CONNECTIONS_MAX)
        return err_set(e, TX_EINVAL, "%u connections; from %d to %d are possible", options->connections,
                       MARIA_CONNECTIONS_MIN, MARIA_CONNECTIONS_MAX);
    rm = calloc(1, sizeof *rm);
    if (rm == NULL)
        return err_set(e, TX_ENOMEM, "no memory");
    rm->options = *options;
    rc = rm_mariadb_settings_parse(&rm->settings, options->settings, e);
    if (rc != TX_OK) {
        rm_mariadb_settings_release(&rm->settings);
        free(rm);
        return rc;
    }
    rm_mariadb_pool_open(rm);
    *out = rm;
    return TX_OK;
}

static void rm_mariadb_close(struct rm *rm, void (*closed)(void *arg), void *arg)
{
    rm->closed = closed;
    rm->closed_arg = arg;
    rm_mariadb_pool_close(rm);
}

const struct rm_ops rm_mariadb_ops = {
    .kind = "mariadb",
    .by_hand = "sql/in-doubt-mariadb.sql",
    .open = rm_mariadb_open,
    .close = rm_mariadb_close,
    .begin = rm_mariadb_work_begin,
    .exec = rm_mariadb_work_exec,
    .prepare = rm_mariadb_work_prepare,
    .prove = rm_mariadb_work_prove,
    .one_phase = rm_mariadb_work_one_phase,
    .abandon = rm_mariadb_work_abandon,
    .end = rm_mariadb_work_end,
    .look = rm_mariadb_look,
    .commit = rm_mariadb_commit,
    .rollback = rm_mariadb_rollback,
    .status = rm_mariadb_status,
    .list = rm_mariadb_list,
    .committed = rm_mariadb_committed,
    .inspect = rm_mariadb_inspect,
    .diagnose = rm_mariadb_diagnose,
    .test = rm_mariadb_test,
    .identify = rm_mariadb_identify,
};
