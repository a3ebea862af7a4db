/* pg_backend: a text that identifies the backend that works in a branch of a staged transaction
 * (docs/architecture.md, "Parallel commit"). Before an agent can settle such a branch, it must end this
 * backend, because the backend may still prepare the branch.
 *
 * A pid alone is not enough, because the system reuses pids. So the text also contains the backend's start time
 * in microseconds. The server itself creates and compares the text, with the same expression. The time is a
 * whole number since 1970, so it does not depend on a session's time zone or date style. Pure.
 */
#ifndef ASSENT_PG_BACKEND_H
#define ASSENT_PG_BACKEND_H

#include <stdbool.h>
#include <stdint.h>

/* SQL: start time of the backend in this row of pg_stat_get_activity(), in microseconds since 1970. */
#define PG_BACKEND_START "(extract(epoch FROM backend_start) OPERATOR(pg_catalog.*) 1000000)::bigint"
/* SQL, one column: the text for the present session. It is NULL if the role may not see its own start time, for
 * example after SET ROLE; then the transaction cannot be staged. Numbers are cast to text first, because up to
 * PostgreSQL 13 the operator that joins a number and a text is written in SQL, and finds other operators by the
 * search path. */
#define PG_BACKEND_COLUMN                                                                            \
    "(SELECT 'pid=' OPERATOR(pg_catalog.||) pid::pg_catalog.text OPERATOR(pg_catalog.||) ' start=' " \
    "OPERATOR(pg_catalog.||) " PG_BACKEND_START "::pg_catalog.text"                                  \
    " FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid()))"

/* The text has the form "pid=<10 digits> start=<19 digits>". */
enum { PG_BACKEND_SIZE = 48 };

struct pg_backend {
    int32_t pid;   /* always positive */
    int64_t start; /* microseconds since 1970, > 0 */
};

void pg_backend_format(const struct pg_backend *b, char out[PG_BACKEND_SIZE]);
/* Returns false if `text` is NULL or has another format. */
bool pg_backend_parse(const char *text, struct pg_backend *b);

#endif
