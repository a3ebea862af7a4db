/* settings_replicas: judges whether the promotion of one of a server's replicas could lose branches. Pure.
 *
 * The server does not show a replica's position, so a commit cannot wait for it. Instead setup refuses such a
 * server, and doctor and a metric report it. */
#ifndef ASSENT_PARTICIPANT_MARIADB_SETTINGS_REPLICAS_H
#define ASSENT_PARTICIPANT_MARIADB_SETTINGS_REPLICAS_H

#include "libtx/shared/db/mariadb_dialect.h"
#include "participant/mariadb/settings.h"

/* Returns the binary log's file and offset, binlog_do_db and binlog_ignore_db. In MariaDB, the privilege for
 * the procedure's statement would also let the agent read the whole log. */
#define RM_MARIADB_BINLOG_STATUS "CALL assent.binlog_status()"
enum { FILTERS_FILE, FILTERS_OFFSET, FILTERS_DO, FILTERS_IGNORE };

/* SQL for MariaDB: whether InnoDB stores the binary log (12.3 and later). That log omits XA PREPARE. */
#define RM_MARIADB_HAS_INNODB_BINLOG                            \
    "EXISTS (SELECT 1 FROM information_schema.GLOBAL_VARIABLES" \
    " WHERE VARIABLE_NAME = 'BINLOG_STORAGE_ENGINE' AND UPPER(VARIABLE_VALUE) = 'INNODB')"

/* The values of rm_mariadb_replicas_sql(). Every reader of the binary log counts as a replica. */
enum rm_mariadb_replicas {
    REPLICAS_NONE,
    REPLICAS_SEMI_SYNCHRONOUS,
    REPLICAS_ASYNCHRONOUS,
    REPLICAS_OF_INNODB_BINLOG,
};

/* Returns an SQL expression, which needs the privilege PROCESS. */
const char *rm_mariadb_replicas_sql(const struct mariadb_dialect *d);

struct rm_mariadb_replication {
    enum rm_mariadb_replicas replicas;
    bool has_filter; /* binlog_do_db or binlog_ignore_db is set */
};

struct rm_mariadb_risk {
    const char *problem, *remedy;
};

/* Returns NULL if a failover loses nothing, or the settings declare that there is no failover. */
const struct rm_mariadb_risk *rm_mariadb_replicas_judge(const struct mariadb_dialect *d,
                                                        const struct rm_mariadb_settings *s,
                                                        struct rm_mariadb_replication r);

#endif
