/* db_mock: a database server of the test's own, which answers each statement as the test says. It speaks as
 * much of the protocol of PostgreSQL or MariaDB as their client libraries need, on a socket in a directory, and
 * works on the test's loop.
 *
 * An answer is a text:
 *     "=COMMIT PREPARED"   done: PostgreSQL's tag, or how many rows MariaDB has changed
 *     "~COMMIT PREPARED"   done, but PostgreSQL stopped waiting for its standby, and warns
 *     "(7|NULL|x)(8|y|z)"  rows of text columns; MariaDB's may be bytes, "0x00ff"
 *     "(*5000)"            a value of this many letters x
 *     "()"                 no row
 *     "!42704"             an error with this SQLSTATE, or with MariaDB's number
 *     "copy"               PostgreSQL begins to send the data of a COPY
 *     "lost"               the connection breaks
 *     "silent"             no answer, now or later
 * MariaDB's answer may have several results, like a procedure's: "(1)&(2)&=0". After "~0" its session has
 * no transaction any more. PostgreSQL's answer to a simple query may begin with several sets of rows:
 * "(1)&(2)".
 */
#ifndef ASSENT_TESTS_DB_MOCK_H
#define ASSENT_TESTS_DB_MOCK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct db_mock;

/* Called for each statement, with the number of its connection, from 1, and its parameters with commas between.
 * PostgreSQL's cancel request comes as the statement "CANCEL", with the pid. */
typedef const char *(*db_mock_answer_cb)(void *arg, unsigned connection, const char *sql, const char *values);

/* Ends the program if it cannot listen. `directory` is libpq's host; MariaDB's socket is directory/mariadb. */
struct db_mock *pg_mock_new(uv_loop_t *loop, const char *directory, db_mock_answer_cb answer, void *arg);
struct db_mock *mariadb_mock_new(uv_loop_t *loop, const char *directory, db_mock_answer_cb answer, void *arg);
/* Closes all connections. The caller must run the loop once more afterwards. */
void db_mock_free(struct db_mock *m);
/* Listens on 127.0.0.1, too. Returns the port. */
unsigned db_mock_listen_tcp(struct db_mock *m);
/* Holds back the answers on this connection, or releases them. */
void db_mock_hold(struct db_mock *m, unsigned connection, bool hold);
/* A number that changes while a client reads a long answer. */
uint64_t db_mock_progress(const struct db_mock *m);
/* Starts or stops refusing new connections. */
void db_mock_refuse(struct db_mock *m, bool refuse);
/* How the mock treats new connections. The test may change these fields. */
struct db_mock_login {
    const char *version; /* the server version to report; NULL for a recent one */
    const char *denial;  /* if set, logins fail, and every error carries this message */
};
struct db_mock_login *db_mock_login(struct db_mock *m);
/* Closes all connections, as a crash of the server would. */
void db_mock_hang_up(struct db_mock *m);
void db_mock_hang_up_one(struct db_mock *m, unsigned connection);
/* Counts all connections so far, including closed and refused ones. */
unsigned db_mock_connections(const struct db_mock *m);
unsigned db_mock_open(const struct db_mock *m);
bool db_mock_is_open(const struct db_mock *m, unsigned connection);

/* Interface for the protocol implementations */

enum { DB_MOCK_INPUT = 1 << 17, DB_MOCK_MESSAGE = 16384, DB_MOCK_ROW = 20 << 20 };

/* Room for the one message that is being written. */
extern uint8_t db_mock_message[DB_MOCK_ROW];

struct db_mock_client {
    struct db_mock *mock;
    uv_poll_t poll;
    int fd; /* -1 once the connection is closed */
    unsigned number;
    bool started, silent, held;
    uint8_t *output;
    size_t room, written, sent; /* bytes of `output` */
    const char *answer;         /* the answer to the latest statement */
    void *state;                /* the protocol's state, freed with the client */
    size_t len;
    uint8_t input[DB_MOCK_INPUT];
};

struct db_mock_protocol {
    const char *socket;
    void (*greet)(struct db_mock_client *c);
    /* Handles the first message in the input. Returns its size, or 0 if it is incomplete. */
    size_t (*take)(struct db_mock_client *c);
};

struct db_mock *db_mock_new(uv_loop_t *loop, const char *directory, const struct db_mock_protocol *protocol,
                            db_mock_answer_cb answer, void *arg);
/* Gets the answer to a statement from the test's callback. */
void db_mock_ask(struct db_mock_client *c, const char *sql, const char *values);
void db_mock_send(struct db_mock_client *c, const uint8_t *bytes, size_t len);
void db_mock_end(struct db_mock_client *c);
bool db_mock_refuses(const struct db_mock_client *c);
/* Reads a value. *row points just after a "(" or "|", and moves past the next delimiter. Returns false at the
 * end of the row. */
bool db_mock_value(const char **row, const char **value, size_t *len);
/* Counts the values in the first row. */
unsigned db_mock_columns(const char *rows);

#endif
