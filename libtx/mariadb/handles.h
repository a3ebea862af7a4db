/* handles: what a client remembers of the sessions behind libmariadb's handles. libtx does not learn when a
 * handle is closed, so an entry may be outdated; see begin.h. `thread` is the handle's mysql_thread_id(). */
#ifndef ASSENT_LIBTX_MARIADB_HANDLES_H
#define ASSENT_LIBTX_MARIADB_HANDLES_H

#include "libtx/client/client.h"
#include "libtx/mariadb/sql.h"

/* Leaves *session unchanged if the handle is unknown. */
void mariadb_handles_recall(struct tx_client *client, const void *handle, unsigned long thread,
                            struct mariadb_session_facts *session);
/* Replaces the oldest entry if the table is full. Does nothing if memory runs out. */
void mariadb_handles_store(struct tx_client *client, const void *handle, unsigned long thread,
                           const struct mariadb_session_facts *session);

#endif
