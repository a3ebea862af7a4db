/* rm_mariadb_point: see rm_mariadb_point.h. */
#include "participant/mariadb/points/rm_mariadb_point.h"

#include <stdlib.h>

#include "libtx/shared/util/memory.h"
#include "participant/mariadb/connection/rm_mariadb_impl.h"

struct maria_point {
    struct maria_job job; /* must be first, because it is cast to this struct */
    rm_json_cb done;
    void *arg;
};

/* Reading the position changes nothing and needs no privilege, so it is also the check. */
static void maria_point_start(struct maria_job *job, struct maria_conn *c)
{
    static const char *const sql[] = {
        "SELECT IF(@@log_bin, JSON_OBJECT('gtid', @@gtid_binlog_pos), JSON_OBJECT('error',"
        " 'the binary log is off; set log_bin and sync_binlog = 1, and restart the server'))"};

    (void)job;
    rm_mariadb_send(c, sql, 1, false);
}

static void maria_point_replied(struct maria_job *job, struct maria_conn *c, const struct maria_reply *reply)
{
    struct maria_point *p = (struct maria_point *)job;
    char error[TEXT_LIMIT + 1];

    rm_mariadb_error_text(rm_mariadb_failure(reply), error, sizeof error);
    p->done(p->arg, rm_mariadb_value(reply, 0, 0), error);
    rm_mariadb_conn_release(c, true);
    free(p);
}

static void maria_point_dropped(struct rm_job *job, int code, const char *text)
{
    struct maria_point *p = (struct maria_point *)job;

    (void)code;
    p->done(p->arg, NULL, text);
    free(p);
}

void rm_mariadb_point(struct rm *rm, enum point_step step, const char *target, rm_json_cb done, void *arg)
{
    struct maria_point *p;

    (void)target;
    if (step != POINT_CHECK && step != POINT_MARK) {
        done(arg, NULL,
             "MariaDB cannot pass a snapshot to another program; use a restore point, or tx_snapshot_open()");
        return;
    }
    p = malloc(sizeof *p);
    if (p == NULL)
        memory_exhausted("an inquiry");
    *p = (struct maria_point){.job = {.base = {.first = true, .dropped = maria_point_dropped},
                                      .start = maria_point_start,
                                      .replied = maria_point_replied},
                              .done = done,
                              .arg = arg};
    rm_pool_submit(&rm->pool, &p->job.base);
}
