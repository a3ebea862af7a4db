/* mariadb_errors: the server's error codes that libtx and the agent treat specially. MariaDB manual, "MariaDB
 * Error Code Reference". */
#ifndef ASSENT_MARIADB_ERRORS_H
#define ASSENT_MARIADB_ERRORS_H

#include <stdbool.h>

enum {
    MARIADB_DENIED = 1045,          /* wrong user or password */
    MARIADB_WRONG_ARGUMENTS = 1210, /* the values do not suit the statement */
    MARIADB_INTERRUPTED = 1317,     /* KILL QUERY has ended the statement */
    MARIADB_NOTA = 1397,            /* XAER_NOTA: this session can find no such branch */
    MARIADB_RMFAIL = 1399,          /* XAER_RMFAIL: not allowed in this state of the branch */
    MARIADB_OUTSIDE = 1400,         /* XAER_OUTSIDE: the session is in another transaction */
    MARIADB_RB_ROLLBACK = 1402,     /* XA_RBROLLBACK: the server has rolled the branch back */
    MARIADB_RB_TIMEOUT = 1613,
    MARIADB_RB_DEADLOCK = 1614,
    MARIADB_CONNECTION_LOST = 2013,
};

/* The session is gone after any error of the client library, and after the server reports a shutdown, an
 * aborted or killed connection, or an idle timeout. */
static inline bool mariadb_ends_session(unsigned error)
{
    return (error >= 2000 && error < 3000) || error == 1053 || error == 1152 || error == 1927 || error == 4031;
}

/* Whether this answer to XA ROLLBACK (0: success) means that nothing of the branch is left. */
static inline bool mariadb_is_rolled_back(unsigned error)
{
    return error == 0 || error == MARIADB_RB_ROLLBACK || error == MARIADB_RB_TIMEOUT ||
           error == MARIADB_RB_DEADLOCK;
}

#endif
