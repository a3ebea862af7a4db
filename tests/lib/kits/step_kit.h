/* step_kit: a blocking driver for the step-wise interface, over libpq or libmariadb. It uses only the public
 * header. Its functions end the program if memory runs out. */
#ifndef ASSENT_TESTS_STEP_KIT_H
#define ASSENT_TESTS_STEP_KIT_H

#include <libpq-fe.h>
#include <mysql.h>
#include <stdbool.h>

#include "libtx/libtx_step.h"

/* A database connection and its tx_conn, whose `user` is this struct. It must not move while it is open. */
struct step_conn {
    PGconn *pg; /* one of these two is set; neither after TX_CLOSE */
    MYSQL *mariadb;
    tx_conn *conn; /* for txn_enlist() */
    unsigned abilities;
    bool warned;
    unsigned flags; /* further ones for step_flags(). With TXN_ANNOUNCED, step_work() sends BEGIN */
    bool must_begin;
};

/* These two take over the connection. Replies contain only what `abilities` promises. Without `shows_backend`,
 * the library does not get the session's number. */
void step_open_pg(struct step_conn *c, PGconn *pg, unsigned abilities, bool shows_backend);
void step_open_mariadb(struct step_conn *c, MYSQL *mariadb, bool shows_backend);
/* Replaces the tx_conn with one of TX_MYSQL that has these abilities. */
void step_renew_mariadb(struct step_conn *c, unsigned abilities);
/* Closes the connection, unless TX_CLOSE has done that, and frees the tx_conn. */
void step_close(struct step_conn *c);

/* A reply and the buffers for its texts. Do not copy it, because `reply` points into them. */
struct step_reply {
    struct tx_reply reply;
    char text[4096], sqlstate[6];
};

/* Executes SQL as for TX_QUERY or TX_SCRIPT, and waits for the answer. */
void step_execute(struct step_conn *c, enum tx_action action, const char *sql, struct step_reply *out);
/* Executes a statement of the application. With TX_TAGS or TX_LATE_COPY the library gets its tags and status,
 * and with TX_COPY_VALUE its status. */
void step_work(struct step_conn *c, const char *sql, struct step_reply *out);
/* Returns the flags for txn_enlist() of such a driver. Call it for each branch. */
unsigned step_flags(struct step_conn *c);
/* Does what txn_step() has asked for: executes and replies, closes, or waits. Does nothing for TX_DONE. */
void step_serve(txn *t, const struct tx_request *request);
/* Serves requests until TX_DONE, and returns the operation's result. `error` may be NULL. */
int step_run(txn *t, struct tx_error *error);

#endif
