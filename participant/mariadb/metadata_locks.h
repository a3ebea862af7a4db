/* metadata_locks: finds the sessions that wait for a table's metadata lock, and for whom.
 *
 * A transaction locks the definition of each table that it has used. ALTER TABLE waits for that, and all later
 * statements on the table wait behind it. InnoDB knows nothing of these waits. Only performance_schema shows
 * them: in MySQL by default, and in MariaDB if it is turned on. It lists locks, but not who waits for whom. */
#ifndef ASSENT_PARTICIPANT_MARIADB_METADATA_LOCKS_H
#define ASSENT_PARTICIPANT_MARIADB_METADATA_LOCKS_H

#include <cjson/cJSON.h>

#include "participant/mariadb/driver.h"

/* SQL for the sessions with such a wait, which every server shows. */
#define RM_METADATA_WAITERS \
    " FROM information_schema.PROCESSLIST WHERE STATE = 'Waiting for table metadata lock'"
#define RM_METADATA_IS_AWAITED "EXISTS (SELECT 1" RM_METADATA_WAITERS ")"

/* The query for the locks on all tables for which somebody waits. It fails without the grants of the set-up
 * script. The functions below take its result, or NULL. */
const char *rm_metadata_locks_sql(const struct rm_mariadb *rm);

/* Adds each waiting session to a report of rm_waits_new(). */
void rm_metadata_add_waits(cJSON *answer, MYSQL_RES *locks);

/* Calls `found` with the columns BLOCKED_… for the first sessions that wait for `holder`, or behind one that
 * does. `holder` is a session's id, or RM_MARIADB_DETACHED and an InnoDB transaction's. */
void rm_metadata_find_blocked(MYSQL_RES *locks, const char *holder,
                              void (*found)(void *arg, const char *const *row), void *arg);

#endif
