/* pg_backend: the text that names the backend which works in a branch of a staged transaction
 * (docs/architecture.md, «Parallel commit»), so that whoever has to settle the branch can first end that
 * backend: as long as it lives it may still prepare.
 *
 * A pid alone is given out again; with the time at which its backend began, to the microsecond, it is not. The
 * text is made by the server and compared by the server, with one expression for both: a time in seconds since
 * 1970 as a whole number is the same whatever time zone or style of dates a session has set.
 *
 * Used by libtx's driver pg and by the agent's rm_pg*; calls nothing. Pure.
 */
#ifndef ASSENT_PG_BACKEND_H
#define ASSENT_PG_BACKEND_H

#include <stdbool.h>
#include <stdint.h>

/* SQL: when the backend of this row of pg_stat_get_activity() began, in microseconds since 1970. */
#define PG_BACKEND_START "(extract(epoch FROM backend_start) * 1000000)::int8"
/* SQL, one column: the text of the session that asks. NULL where it may not be told its own time, as after SET
 * ROLE: then it is not named, and the transaction not staged. */
#define PG_BACKEND_COLUMN                                     \
    "(SELECT 'pid=' || pid || ' start=' || " PG_BACKEND_START \
    " FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid()))"

/* "pid=<10 digits> start=<19 digits>" */
enum { PG_BACKEND_SIZE = 48 };

struct pg_backend {
    int32_t pid;   /* > 0 */
    int64_t start; /* microseconds since 1970, > 0 */
};

void pg_backend_format(const struct pg_backend *b, char out[PG_BACKEND_SIZE]);
/* False: NULL, or not such a text. */
bool pg_backend_parse(const char *text, struct pg_backend *b);

#endif
