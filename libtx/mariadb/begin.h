/* begin: begins a direct MariaDB or MySQL branch, and remembers its session for the next one. It does no I/O.
 *
 *   a known session ─▶ SQL_BEGIN_WRITER or SQL_BEGIN_KNOWN ─ fails ─▶ SQL_LEARN ─ no branch ─▶ SQL_BEGIN
 *                       SQL_BEGIN_WRITER on MariaDB ─ its check fails ─▶ SQL_BEGIN
 *   any other       ─▶ SQL_BEGIN
 *
 * The two statements for a known session fail in any other session, and if the settings are no longer safe. So
 * outdated facts about the session only cost time. SQL_LEARN stays in the branch, because a second XA START
 * would lose the application's SET TRANSACTION.
 *
 * MariaDB checks a writer's session before it runs XA START. If that check fails, no branch exists, so
 * SQL_BEGIN follows. With facts.has_sent_no_xa, the receipt checks the server's settings, and the begin does
 * not.
 *
 * Without compound statements the check is a request of its own. A driver that knows that the session is not a
 * new one may send SQL_BEGIN_UNVERIFIED instead. A pool may still have reset the session, and the settings may
 * have changed. So the vote checks both, in the receipt's key or with SQL_VERIFY, and SQL_LEARN follows if that
 * fails. It succeeds only in the session that has the branch, so a reset inside the branch forbids the commit.
 */
#ifndef ASSENT_LIBTX_MARIADB_BEGIN_H
#define ASSENT_LIBTX_MARIADB_BEGIN_H

#include "libtx/mariadb/branch.h"

/* A check that fails returns TX_EINVAL. */

/* `version` is a number like 100600. `name` is for the message. */
int mariadb_begin_check_server(const struct mariadb_dialect *d, unsigned long version, const char *name,
                               struct tx_error *e);
int mariadb_begin_check_idle(bool in_transaction, struct tx_error *e);

/* Names the branch, and returns its first statement. The driver has set facts.session to that of the
 * connection's previous branch, if it knows one. `skips_counters` needs facts.allows_undo. */
enum mariadb_sql mariadb_begin_start(struct txn_branch *b, const struct mariadb_dialect *d,
                                     bool skips_counters);
/* Returns the statement that the reply calls for. After SQL_NONE, pass the reply to mariadb_begin_finish(). */
enum mariadb_sql mariadb_begin_continue(enum mariadb_sql sent, const struct mariadb_reply *r);
/* Checks and stores the reply. After an error the driver must send SQL_END_AND_ROLLBACK. */
int mariadb_begin_finish(struct txn_branch *b, enum mariadb_sql sent, const struct mariadb_reply *r,
                         struct tx_error *e);
/* Like mariadb_begin_finish(), for a successful SQL_LEARN during the vote. Turns the reply into MARIADB_UNSAFE
 * if a setting forbids the commit. */
void mariadb_begin_learn_late(struct mariadb_facts *f, struct mariadb_reply *r);

#endif
