/* status: finds out what became of an XA COMMIT … ONE PHASE whose answer was lost. It asks on its own
 * connection, and repeats this until it has an answer.
 *
 * mariadb.h explains which answers it can trust. If the new connection leads to another server, it tries again.
 *
 * Looking up a host's name may block, as in the library's own connect function.
 */
#ifndef ASSENT_LIBTX_MARIADB_STATUS_H
#define ASSENT_LIBTX_MARIADB_STATUS_H

#include <poll.h>

#include "libtx/mariadb/libmariadb/weak_symbols.h"
#include "libtx/shared/db/mariadb.h"
#include "libtx/txn/core/branch.h"

struct expiry_timer;
struct mariadb_status;

/* What libtx stored about the connection when it was enlisted. */
struct mariadb_origin {
    const struct mariadb_dialect *dialect;
    unsigned long thread;
    const char *identity; /* of the server (identity.h); borrowed */
    uint64_t stamp;       /* the value of MARIADB_STAMP */
    bool tls;
    uint64_t enlisted_ms; /* on the clock of clock_now_ms() */
};

/* Copies the options that say how to reach the server and which certificates to trust. */
void mariadb_copy_options(MYSQL *to, MYSQL *from, bool has_tls);

/* Connects with the address, account and options of `lost`, which must live until mariadb_status_free().
 * TX_ENOMEM. */
int mariadb_status_start(struct mariadb_status **out, MYSQL *lost, const struct mariadb_origin *origin,
                         const char key[XA_KEY_SQL_SIZE], struct expiry_timer *timer);
/* Returns true when done. *answer is then YES (committed), NO (not committed, and never will be) or LOST
 * (nobody can find out: the user may not read receipts, or receipts as old as this branch's may have been
 * deleted). */
bool mariadb_status_step(struct mariadb_status *s, enum branch_answer *answer);
/* Returns whether the server has refused a login or the first question, as it does for an expired password. */
bool mariadb_status_is_refused(const struct mariadb_status *s);
size_t mariadb_status_wants(struct mariadb_status *s, struct pollfd *fd, uint64_t *until_ms);
/* `s` may be NULL. */
void mariadb_status_free(struct mariadb_status *s);

#endif
