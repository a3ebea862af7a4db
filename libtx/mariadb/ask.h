/* ask: the operation OP_ASK of a direct MariaDB or MySQL branch, which establishes whether the branch has
 * written. It does no I/O. branch.h explains the rules. */
#ifndef ASSENT_LIBTX_MARIADB_ASK_H
#define ASSENT_LIBTX_MARIADB_ASK_H

#include "libtx/mariadb/branch.h"

/* These two work like mariadb_branch_start() and mariadb_branch_continue(). */
enum mariadb_sql mariadb_ask_start(struct txn_branch *b);
enum mariadb_sql mariadb_ask_continue(struct txn_branch *b, struct mariadb_reply *r);
/* Sets b->answer from the last reply. Turns that reply into an error if a statement had failed, or if the
 * session was reset or reconnected. Without its counters, a branch counts as a writer. */
void mariadb_ask_finish(struct txn_branch *b, struct mariadb_reply *r);

/* Whether the branch is a reader without a look at the counters. The XA END of its vote then makes the other
 * checks: it fails in another session, outside the branch, and for a deadlock's victim. */
bool mariadb_cannot_write(const struct txn_branch *b);
/* Whether the reply to SQL_ASK or SQL_CHECK forbids a commit: MARIADB_ENDED, MARIADB_FAILED or 0. */
unsigned mariadb_find_obstacle(const struct mariadb_facts *f, const struct mariadb_reply *r);
/* Whether the counters in the reply show a write since the branch began. */
bool mariadb_has_written(const struct mariadb_facts *f, const struct mariadb_reply *r);

#endif
