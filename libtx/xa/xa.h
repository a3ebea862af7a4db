/* xa: branches in a message broker, whose XA calls the Java binding makes. Only the jar's library has this
 * code.
 *
 * A branch is direct. Each program that uses a broker also recovers it, for all programs, as an agent does. XA
 * keeps no proof of a finished branch; docs/internals/architecture.md, "Message brokers", has the consequences.
 */
#ifndef ASSENT_LIBTX_XA_XA_H
#define ASSENT_LIBTX_XA_XA_H

#include <stdbool.h>

#include "libtx/libtx_step.h"

/* XA's codes. In a struct tx_reply, an error's number is XA_NUMBER_BASE plus the code. */
enum {
    XA_NUMBER_BASE = 1000,
    XA_OK = 0,
    XA_RDONLY = 3,
    XA_RETRY = 4,
    XA_HEURMIX = 5,
    XA_HEURRB = 6,
    XA_HEURCOM = 7,
    XA_HEURHAZ = 8,
    XA_RBBASE = 100,
    XA_RBOTHER = 104,
    XA_RBTRANSIENT = 107, /* the last of the XA_RB codes; a retry can succeed */
    XAER_RMERR = -3,
    XAER_NOTA = -4,
    XAER_RMFAIL = -7,
    XA_LATE = -100, /* our own; see struct xa_server */
};

/* Leaves out XA_RBOTHER, with which ActiveMQ Classic reports that a failover has left a call in doubt. */
static inline bool xa_is_rolled_back(int code)
{
    return (code >= XA_RBBASE && code <= XA_RBTRANSIENT && code != XA_RBOTHER) || code == XA_HEURRB;
}

static inline bool xa_is_missing(int code)
{
    return code == XAER_NOTA || code == XAER_RMERR;
}

/* Makes the tx_conn for one session of a broker. txn_enlist() takes it without flags, and several of one
 * resource. Each request is a TX_QUERY "VERB GID". The verbs are start, prepare, onephase, abort (of an
 * unprepared branch), commit and rollback. The value of a successful prepare is the server's identity. */
int xa_conn_new(tx_conn **out, struct tx_error *e);

enum { XA_TEXT_SIZE = 200 };
enum xa_call { XA_CALL_COMMIT, XA_CALL_ROLLBACK, XA_CALL_FORGET };

typedef void (*xa_found_callback)(void *list, const char *gid);

/* The program's own connection for recovery. Each function returns XA's code within a few seconds. After an
 * error, `text` describes it. After a complete list, `text` is the identity of the server that has answered: a
 * name for its store that survives restarts and failovers, or "" if it shows none.
 *
 * XA_LATE means that the broker has not answered yet. Recovery then calls only resume(), until that returns
 * another code. resume() gives the result of the latest list() or call(), and waits for nothing. It uses
 * `found` only for a list. */
struct xa_server {
    void *arg;
    int (*list)(void *arg, xa_found_callback found, void *list, char text[XA_TEXT_SIZE]);
    int (*call)(void *arg, enum xa_call call, const char *gid, char text[XA_TEXT_SIZE]);
    int (*resume)(void *arg, xa_found_callback found, void *list, char text[XA_TEXT_SIZE]);
};

struct xa_recovery;

/* Waits for nothing. The client must outlive the result. Errors: TX_EINVAL (the name), TX_ENOMEM. */
int xa_recovery_open(struct xa_recovery **out, tx_client *client, const char *resource, struct tx_error *e);
/* Scans if that is due, waits briefly for the leader's tasks, and does them. Call it in a loop, on a thread of
 * its own; it sets the pace. TX_OK: the leader has admitted this program for the broker. TX_EUNREACHABLE: there
 * is no news. Any other error is a refusal, and has the remedy. ◆ Prepare no branch before the first TX_OK, or
 * between a refusal and the next TX_OK, because nobody might recover it. */
int xa_recovery_turn(struct xa_recovery *r, const struct xa_server *server, struct tx_error *e);
/* Tells the leader that this program leaves, and frees `r`. */
void xa_recovery_close(struct xa_recovery *r);

#endif
