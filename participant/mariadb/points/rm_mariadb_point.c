/* rm_mariadb_point: see rm_mariadb_point.h. */
#include "participant/mariadb/points/rm_mariadb_point.h"

#include "participant/mariadb/connection/rm_mariadb_impl.h"

/* Reading the position changes nothing and needs no privilege, so POINT_CHECK does the same as POINT_MARK. */
static const char maria_point_sql[] =
    "SELECT IF(@@log_bin, JSON_OBJECT('gtid', @@gtid_binlog_pos), JSON_OBJECT('error',"
    " 'the binary log is off; set log_bin and sync_binlog = 1, and restart the server'))";

static bool maria_point_answer(const struct maria_conn *c, const struct maria_reply *reply, rm_json_cb done,
                               void *arg)
{
    const char *json = rm_mariadb_value(reply, 0, 0);

    (void)c;
    if (json == NULL)
        return false;
    done(arg, json, NULL);
    return true;
}

void rm_mariadb_point(struct rm *rm, enum point_step step, const char *target, rm_json_cb done, void *arg)
{
    static const struct maria_question question = {1, {maria_point_sql}, maria_point_answer};

    (void)target;
    if (step != POINT_CHECK && step != POINT_MARK) {
        done(arg, NULL,
             "MariaDB cannot pass a snapshot to another program; use a restore point, or tx_snapshot_open()");
        return;
    }
    rm_mariadb_ask(rm, &question, done, arg);
}
