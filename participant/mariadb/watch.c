/* watch: reads and compares the counters around a statement. */
#include "participant/mariadb/watch.h"

#include <stdlib.h>
#include <string.h>

enum { WATCH_COUNTERS = 6 };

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
        else if (strcmp(row[0], "Created_tmp_tables") == 0)
            w.tmp_tables = value;
        else
            w.changes += value;
    }
    return w;
}

enum txn_wrote rm_mariadb_watch_compare(const struct rm_mariadb_dialect *d, struct rm_mariadb_watch before,
                                        struct rm_mariadb_watch after)
{
    if (!before.is_valid || !after.is_valid)
        return TXN_WROTE_UNKNOWN;
    if (before.changes == after.changes)
        return TXN_WROTE_NOTHING;
    if (d->has_coarse_counters && before.tmp_tables != after.tmp_tables)
        return TXN_WROTE_UNKNOWN;
    return TXN_WROTE_SOMETHING;
}
