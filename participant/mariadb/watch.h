/* watch: finds out whether an application's statement has changed anything that a commit would keep. No I/O.
 *
 * The agent reads the session's counters before and after the statement. They include the writes of functions
 * and triggers, and a procedure's return to a savepoint. */
#ifndef ASSENT_PARTICIPANT_MARIADB_WATCH_H
#define ASSENT_PARTICIPANT_MARIADB_WATCH_H

#include "participant/mariadb/driver.h"

#define RM_MARIADB_WATCH_SQL                                                                         \
    "SHOW SESSION STATUS WHERE Variable_name IN ('Com_xa_start', 'Com_delete', 'Com_delete_multi', " \
    "'Com_insert',"                                                                                  \
    " 'Com_insert_select', 'Com_replace', 'Com_replace_select', 'Com_update', 'Com_update_multi',"   \
    " 'Handler_delete', 'Handler_savepoint_rollback', 'Handler_update', 'Handler_write')"

struct rm_mariadb_watch {
    bool is_valid; /* the server has shown all counters, and FLUSH STATUS has not reset them in this branch */
    uint64_t rows; /* inserted, updated or deleted */
    uint64_t statements; /* that can write, also inside stored code */
    uint64_t returns;    /* to a savepoint */
};

/* Reads the result of RM_MARIADB_WATCH_SQL, which may be an error. */
struct rm_mariadb_watch rm_mariadb_watch_read(const struct rm_mariadb_result *r);
enum txn_wrote rm_mariadb_watch_compare(const struct rm_mariadb_dialect *d, struct rm_mariadb_watch before,
                                        struct rm_mariadb_watch after);

#endif
