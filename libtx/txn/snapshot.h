/* snapshot: one connection of a tx_snapshot, and what its kind of database must provide. */
#ifndef ASSENT_LIBTX_TXN_SNAPSHOT_H
#define ASSENT_LIBTX_TXN_SNAPSHOT_H

#include <poll.h>

#include "libtx/client/client.h"

enum snapshot_op {
    SNAPSHOT_IDENTIFY, /* asks which database this is */
    SNAPSHOT_BEGIN,    /* runs before commits are paused, so that a database that hangs delays no commit */
    SNAPSHOT_TAKE,     /* takes the snapshot while commits are paused */
    SNAPSHOT_VERIFY,   /* fails if a table that was read has changed in a way that the snapshot does not hide */
    SNAPSHOT_END,
};

struct snapshot_conn {
    char resource[NAME_LIMIT + 1];
    const struct snapshot_driver *driver;
    void *conn;  /* borrowed; NULL once start() has found the connection closed */
    void *query; /* the driver's query state, of driver->query_size bytes */
    bool is_running;
    struct tx_error error;             /* why the last operation failed */
    char identity[IDENTITY_LIMIT + 1]; /* the result of SNAPSHOT_IDENTIFY */
};

struct snapshot_driver {
    size_t query_size;
    /* TX_EINVAL: the connection is closed, busy or in a transaction. */
    int (*check_idle)(void *conn, struct tx_error *e);
    /* Begins the operation. Returns false if the connection cannot take a statement, because the application
     * has not read a result. For SNAPSHOT_VERIFY, false means that there is nothing to check. */
    bool (*start)(struct snapshot_conn *p, enum snapshot_op op);
    /* Returns true when the operation is over, and has set p->error if it failed. Otherwise sets *fd. */
    bool (*step)(struct snapshot_conn *p, enum snapshot_op op, struct pollfd *fd);
    /* Gives up on the operation, and breaks the connection. */
    void (*abandon)(struct snapshot_conn *p);
};

/* Implements tx_snapshot_add_pg() and tx_snapshot_add_mariadb(). */
int snapshot_add_conn(tx_snapshot *s, const char *resource, const struct snapshot_driver *driver, void *conn,
                      struct tx_error *e);

#endif
