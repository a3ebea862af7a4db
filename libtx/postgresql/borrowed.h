/* borrowed: a PGconn of the caller's driver, from tx_conn_watch_libpq(). borrowed_watch.c follows its results,
 * and borrowed_drive.c executes requests on it. Both only do what the caller would otherwise do; steps.c has
 * the rules. */
#ifndef ASSENT_LIBTX_POSTGRESQL_BORROWED_H
#define ASSENT_LIBTX_POSTGRESQL_BORROWED_H

#include <pthread.h>
#include <stdatomic.h>

#include "libtx/postgresql/borrowed_libpq.h"
#include "libtx/txn/core/conn.h"

/* What happens with the result of a statement that is not one of libtx's requests. */
enum borrowed_phase {
    BORROWED_FREE,    /* nothing */
    BORROWED_WORKING, /* it goes to tx_conn_note_result() */
    BORROWED_ENDING,  /* if it ends the branch, it goes there with the next reply */
    BORROWED_ENDED,   /* it came after the end of the branch, and may set TX_SAW_STRAY */
};

struct borrowed {
    struct conn_watch watch; /* must be first */
    struct libpq pq;
    void *_Atomic pgconn; /* NULL once the driver has closed or reset it */
    atomic_int n_owners;  /* counts the PGconn and each tx_conn */

    /* libpq reports a result in the thread that reads it. */
    pthread_mutex_t mutex;
    enum borrowed_phase phase;
    struct tx_conn *conn; /* NULL unless it is in use */
    pthread_t thread;     /* the one that took the latest request */
    bool is_asked;        /* that request is open */
    bool is_resuming;     /* that request begins with SHORTCUT_UNDO */
    bool has_value;       /* the exchange's reply has the request's value */
    const char *late_tag; /* the tag that ended the branch in BORROWED_ENDING, or NULL */
    bool has_forgotten;   /* the session has dropped its prepared statements since the last branch */
    unsigned events;      /* enum tx_event */

    /* borrowed_drive.c */
    uint64_t id;             /* of the last request that txn_drive() sent */
    atomic_uint n_unclaimed; /* results since then that somebody else has read */
    atomic_bool warned;
    bool is_unsent, is_listening;
    bool is_reopened; /* TX_REOPENS: the caller has yet to hear of the empty transaction */
    bool is_reading;  /* txn_drive() is inside PQgetResult() */
};

/* Returns NULL if `conn` is NULL or not watched. */
static inline struct borrowed *borrowed_of(const struct tx_conn *conn)
{
    return conn != NULL ? (struct borrowed *)conn->watch : NULL;
}

#endif
