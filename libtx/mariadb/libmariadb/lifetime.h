/* lifetime: notices that the application has closed an enlisted handle, without reading the freed memory.
 *
 * libmariadb has no hook for mysql_close(). But that function detaches the handle's statements, which outlive
 * it. So libtx keeps a statement that it never prepares. */
#ifndef ASSENT_LIBTX_MARIADB_LIFETIME_H
#define ASSENT_LIBTX_MARIADB_LIFETIME_H

#include <stdbool.h>
#include <sys/types.h>

#include "libtx/mariadb/libmariadb/weak_symbols.h"

struct mariadb_lifetime {
    MYSQL_STMT *statement; /* NULL: not started, or stopped */
    int socket;
    ino_t inode; /* the socket's, because the descriptor's number can be reused */
};

enum mariadb_handle_state {
    HANDLE_VALID,
    HANDLE_CLOSED,
    HANDLE_UNKNOWN, /* its session was reset, and has ended since. The handle may be freed */
};

/* Returns false if memory has run out. */
bool mariadb_lifetime_start(struct mariadb_lifetime *l, MYSQL *conn);
enum mariadb_handle_state mariadb_lifetime_check(const struct mariadb_lifetime *l);
/* Call it before another thread may use the handle. A second call does nothing. */
void mariadb_lifetime_stop(struct mariadb_lifetime *l);

#endif
