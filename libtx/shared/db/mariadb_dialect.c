/* mariadb_dialect: the two dialects, and the choice between them by the server's version. */
#include "libtx/shared/db/mariadb_dialect.h"

#include <stdlib.h>
#include <string.h>

#include "libtx/shared/db/mariadb.h"

const struct mariadb_dialect dialect_mariadb = {
    .kind = "mariadb",
    .name = "MariaDB",
    .oldest_version = 100600,
    .oldest_text = "10.6",
    .has_compounds = true,
    .detaches_sql = "TRUE",
    .forces_one_phase_sql = MARIADB_FORCES_ONE_PHASE,
    .session_status = "information_schema.SESSION_STATUS",
    .global_status = "information_schema.GLOBAL_STATUS",
    .utc_prefix = "SET STATEMENT time_zone = '+00:00' FOR ",
    .utc_hint = "",
};

/* Before 8.0.29, or with xa_detach_on_prepare off, another session's XA COMMIT can answer OK without
 * committing.
 */
const struct mariadb_dialect dialect_mysql = {
    .kind = "mysql",
    .name = "MySQL",
    .oldest_version = 80029,
    .oldest_text = "8.0.30", /* 8.0.29 is crash-safe only without a binary log, so don't advise it */
    .detaches = true,
    .flushes_all_counters = true,
    .filters_xa = true,
    .detaches_sql = "@@xa_detach_on_prepare",
    .forces_one_phase_sql = "TRUE",
    .session_status = "performance_schema.session_status",
    .global_status = "performance_schema.global_status",
    .utc_prefix = "",
    .utc_hint = " /*+ SET_VAR(time_zone = '+00:00') */",
};

const struct mariadb_dialect *mariadb_dialect_of_version(const char *version)
{
    bool is_mariadb = strstr(version, "MariaDB") != NULL || strcasestr(version, "-maria") != NULL;

    return is_mariadb ? &dialect_mariadb : &dialect_mysql;
}

unsigned long mariadb_dialect_parse_version(const char *version)
{
    unsigned long number = 0;

    for (int i = 0; i < 3; i++) {
        char *end;

        number = number * 100 + strtoul(version, &end, 10);
        version = *end == '.' ? end + 1 : "";
    }
    return number;
}
