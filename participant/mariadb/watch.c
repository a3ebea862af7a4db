/* watch: reads and compares the counters around a statement. */
#include "participant/mariadb/watch.h"

#include <stdlib.h>
#include <string.h>

enum { WATCH_COUNTERS = 13 };

struct rm_mariadb_watch rm_mariadb_watch_read(const struct rm_mariadb_result *r)
{
    struct rm_mariadb_watch w = {.is_valid = false};
    MYSQL_ROW row;

    /* The application's sql_select_limit can hide counters. */
    if (r->rows == NULL || mysql_num_rows(r->rows) != WATCH_COUNTERS)
        return w;
    while ((row = mysql_fetch_row(r->rows)) != NULL) {
        uint64_t value = strtoull(row[1], NULL, 10);

        if (strcmp(row[0], "Com_xa_start") == 0)
            w.is_valid = value != 0;
        else if (strcmp(row[0], "Handler_savepoint_rollback") == 0)
            w.returns = value;
        else if (strncmp(row[0], "Com_", 4) == 0)
            w.statements += value;
        else
            w.rows += value;
    }
    return w;
}

enum txn_wrote rm_mariadb_watch_compare(const struct rm_mariadb_dialect *d, struct rm_mariadb_watch before,
                                        struct rm_mariadb_watch after)
{
    if (!before.is_valid || !after.is_valid)
        return TXN_WROTE_UNKNOWN;
    if (before.returns != after.returns)
        return TXN_WROTE_SOMETHING;
    if (d->has_coarse_counters && before.statements == after.statements)
        return TXN_WROTE_NOTHING; /* any rows went into the server's own temporary tables */
    return before.rows == after.rows ? TXN_WROTE_NOTHING : TXN_WROTE_SOMETHING;
}
