/* status: finds out what became of a COMMIT whose answer was lost. It asks on its own connection, and
 * repeats this until it has an answer. postgresql.h explains which answers it can trust.
 */
#ifndef ASSENT_LIBTX_POSTGRESQL_STATUS_H
#define ASSENT_LIBTX_POSTGRESQL_STATUS_H

#include <libpq-fe.h>
#include <poll.h>

#include "libtx/shared/db/postgresql.h"
#include "libtx/txn/core/branch.h"

struct pg_status;

/* Starts the look-up with the connection settings of `lost`. `incarnation` is "" if unknown. TX_ENOMEM. */
int pg_status_start(struct pg_status **out, const PGconn *lost, const char *xid, const char *incarnation,
                    enum pg_level level);
/* Returns true when done. *answer is then YES (committed), NO (not committed, and never will be) or LOST
 * (nobody can find out). */
bool pg_status_step(struct pg_status *s, enum branch_answer *answer);
/* Returns whether a login has failed after the server asked for a password. */
bool pg_status_is_refused(const struct pg_status *s);
size_t pg_status_wants(struct pg_status *s, struct pollfd *fd, uint64_t *until_ms);
/* `s` may be NULL. */
void pg_status_free(struct pg_status *s);

#endif
