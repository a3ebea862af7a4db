/* watch: judges the counts and notices that the server has sent around a statement. */
#include "participant/postgresql/watch.h"

#include <string.h>

enum { WATCH_SUM, WATCH_MAY_MISS };

bool rm_pg_watch_is_notification(const char *function)
{
    return strcmp(function, "Async_Notify") == 0 || strcmp(function, "Async_Listen") == 0;
}

enum txn_wrote rm_pg_watch_compare(const PGresult *before, const PGresult *after)
{
    const char *first = rm_pg_value(before, WATCH_SUM), *second = rm_pg_value(after, WATCH_SUM);

    if (first == NULL || second == NULL)
        return TXN_WROTE_UNKNOWN;
    if (strcmp(first, second) != 0)
        return TXN_WROTE_SOMETHING;
    return rm_pg_is_true(after, WATCH_MAY_MISS) ? TXN_WROTE_UNKNOWN : TXN_WROTE_NOTHING;
}
