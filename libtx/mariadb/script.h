/* script: the requests for one text of SQL. In a dialect with compound statements, every text is one statement
 * and one request. Otherwise it is split at "; ", because a connection may not accept several statements at
 * once. The driver stops at the first error. Pure.
 */
#ifndef ASSENT_LIBTX_MARIADB_SCRIPT_H
#define ASSENT_LIBTX_MARIADB_SCRIPT_H

#include <stdbool.h>
#include <stddef.h>

#include "libtx/shared/db/mariadb_dialect.h"

enum { MARIADB_SQL_SIZE = 2816 };

struct mariadb_script {
    char sql[MARIADB_SQL_SIZE];
    bool splits;    /* each statement is a request of its own */
    size_t rest;    /* where the next request begins */
    unsigned taken; /* the number of requests so far */
};

/* `dialect` may be NULL if the text is a single statement. */
void mariadb_script_init(struct mariadb_script *s, const struct mariadb_dialect *dialect, const char *sql);
bool mariadb_script_has_more(const struct mariadb_script *s);
/* Returns the next request, which the script owns. */
const char *mariadb_script_take(struct mariadb_script *s);

#endif
