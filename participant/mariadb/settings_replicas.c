/* settings_replicas: the query about a server's replicas, and the verdict on its answer. */
#include "participant/mariadb/settings_replicas.h"

#include <stddef.h>

#define HAS_NO_REPLICA                                         \
    "NOT EXISTS (SELECT 1 FROM information_schema.PROCESSLIST" \
    " WHERE COMMAND IN ('Binlog Dump', 'Binlog Dump GTID'))"

/* Whether the server makes no commit visible before a replica has it, waits for that for an hour or more, and
 * has not given up. The variables have older and newer names, and exist only with the plugin. */
#define SEMI_SYNC "UPPER(VARIABLE_NAME) RLIKE '^RPL_SEMI_SYNC_(MASTER|SOURCE)_"
#define IS_SEMI_SYNCHRONOUS(schema)                                                           \
    "(SELECT COUNT(*) FROM " schema ".global_variables"                                       \
    " WHERE " SEMI_SYNC "(ENABLED|WAIT_NO_SLAVE|WAIT_NO_REPLICA)$' AND VARIABLE_VALUE = 'ON'" \
    " OR " SEMI_SYNC "WAIT_POINT$' AND VARIABLE_VALUE = 'AFTER_SYNC'"                         \
    " OR " SEMI_SYNC "TIMEOUT$' AND VARIABLE_VALUE + 0 >= 3600000) = 4"                       \
    " AND EXISTS (SELECT 1 FROM " schema ".global_status"                                     \
    " WHERE " SEMI_SYNC "STATUS$' AND VARIABLE_VALUE = 'ON')"

const char *rm_mariadb_replicas_sql(const struct mariadb_dialect *d)
{
    if (d == &dialect_mysql)
        return "CASE WHEN " HAS_NO_REPLICA
               " THEN 0 WHEN " IS_SEMI_SYNCHRONOUS("performance_schema") " THEN 1 ELSE 2 END";
    return "CASE WHEN " HAS_NO_REPLICA " THEN 0 WHEN " RM_MARIADB_HAS_INNODB_BINLOG
           " THEN 3 WHEN " IS_SEMI_SYNCHRONOUS("information_schema") " THEN 1 ELSE 2 END";
}

/* Keep these texts short, because setup's error has room for 255 bytes. */
#define OR_DECLARE \
    ", or add never_promoted=all if you promote no replica. Readers of the binary log need that too"

const struct rm_mariadb_risk *rm_mariadb_replicas_judge(const struct mariadb_dialect *d,
                                                        const struct rm_mariadb_settings *s,
                                                        struct rm_mariadb_replication r)
{
    static const struct rm_mariadb_risk asynchronous = {
        "replication is not semi-synchronous, so a failover can lose branches",
        "make it so (operations/mysql-and-mariadb.md)" OR_DECLARE};
    /* This log keeps prepared branches through a crash, but does not replicate XA PREPARE. See MariaDB's
     * manual, "InnoDB-based binary log", "XA transaction replication". */
    static const struct rm_mariadb_risk innodb_binlog = {
        "with binlog_storage_engine = innodb, a failover loses the prepared branches",
        "remove that option and restart the server" OR_DECLARE};
    static const struct rm_mariadb_risk filtered = {
        "binlog_do_db or binlog_ignore_db can keep XA COMMIT from a replica",
        "remove that option and restart the server" OR_DECLARE};

    if (r.replicas == REPLICAS_NONE || s->never_promoted != NULL)
        return NULL;
    if (r.replicas == REPLICAS_OF_INNODB_BINLOG)
        return &innodb_binlog;
    if (r.has_filter && d->filters_xa)
        return &filtered;
    return r.replicas == REPLICAS_SEMI_SYNCHRONOUS ? NULL : &asynchronous;
}
