/* innodb_cache: SQL that finds out whether InnoDB's tables of transactions and waits are up to date.
 *
 * InnoDB refreshes them only if nobody has read them for 100 ms. In stale tables a holder may be long gone, and
 * its session in another transaction. So a query runs in a transaction, contains a new number, and looks for
 * its own text in those tables. */
#ifndef ASSENT_PARTICIPANT_MARIADB_INNODB_CACHE_H
#define ASSENT_PARTICIPANT_MARIADB_INNODB_CACHE_H

#include <inttypes.h>

#define MARIA_LOOK_BEGIN "START TRANSACTION WITH CONSISTENT SNAPSHOT"
/* An expression for a query between the other two statements. It is a printf format that takes the number. */
#define MARIA_IS_FRESH                                                                                \
    "EXISTS (SELECT 1 FROM information_schema.INNODB_TRX WHERE trx_mysql_thread_id = CONNECTION_ID()" \
    " AND LOCATE('look %" PRIu64 "', trx_query) > 0)"
#define MARIA_LOOK_END "COMMIT AND NO CHAIN NO RELEASE"

/* A condition for a row t of INNODB_TRX and its row p in the process list, which is never stale: the wait began
 * during the session's present statement. The server rounds the wait's start down to a second, and gives it in
 * the system's time zone. */
#define MARIA_STILL_WAITS "p.COMMAND <> 'Sleep' AND t.trx_wait_started >= NOW() - INTERVAL (p.TIME + 2) SECOND"

#endif
