/* soak_bank: an application's connection to a bank. It hides the differences between PostgreSQL and MariaDB.
 * MySQL counts as MariaDB here. */
#ifndef ASSENT_SOAK_BANK_H
#define ASSENT_SOAK_BANK_H

#include <libpq-fe.h>
#include <mysql.h>
#include <stdbool.h>
#include <stddef.h>

#include "libtx/libtx.h"

enum { BANK_VALUE_SIZE = 32 };

/* A MariaDB bank's address is this prefix and a port. Any other address is a PostgreSQL conninfo. */
#define BANK_MARIADB "mariadb "

/* A connection that belongs to one thread. */
struct bank {
    const char *where; /* the bank's address; borrowed */
    bool is_root;      /* connects to MariaDB as root instead of app */
    PGconn *pg;        /* owned; NULL: not connected, or MariaDB */
    MYSQL *my;         /* owned; NULL: not connected, or PostgreSQL */
};

bool bank_is_mariadb(const char *where);
/* Connects or reconnects if necessary. Returns whether the connection works. */
bool bank_connect(struct bank *b);
/* Enlists the connection as a direct branch. Returns the result of txn_enlist_pg() or txn_enlist_mariadb(). */
int bank_enlist(struct bank *b, txn *t, const char *resource, struct tx_error *error);
/* Runs one statement. Returns TX_OK or TX_ESTATEMENT. */
int bank_run(struct bank *b, const char *sql);
/* Runs a query and copies its first value. Returns false if the query fails. */
bool bank_ask(struct bank *b, const char *sql, char value[BANK_VALUE_SIZE]);
/* Closes the connection if it is open. */
void bank_close(struct bank *b);

#endif
