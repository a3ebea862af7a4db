/* pg_xact: see pg_xact.h. PostgreSQL 15 manual, "Transaction ID and Snapshot Information Functions". */
#include "libtx/shared/db/pg_xact.h"

#include <string.h>

enum pg_xact pg_xact_read(const char *sqlstate, const char *status)
{
    if (sqlstate != NULL && strcmp(sqlstate, "22023") == 0)
        return PG_XACT_UNISSUED;
    if (status == NULL)
        return PG_XACT_ERROR;
    if (*status == '\0')
        return PG_XACT_FORGOTTEN;
    if (strcmp(status, "committed") == 0)
        return PG_XACT_COMMITTED;
    return strcmp(status, "aborted") == 0 ? PG_XACT_ABORTED : PG_XACT_OPEN;
}

enum pg_xact pg_xact_one_phase_outcome(enum pg_xact status, const char *then, const char *now)
{
    if (status == PG_XACT_COMMITTED && (*then == '\0' || strcmp(then, now) != 0))
        return PG_XACT_AMBIGUOUS;
    return status == PG_XACT_UNISSUED ? PG_XACT_ABORTED : status;
}
