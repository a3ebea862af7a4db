/* script: the requests for one text of mariadb_sql_write(). A compound statement is one request. Any other text
 * is split at "; ", because a connection may not accept several statements at once. The sender stops at the
 * first error. Pure.
 */
#ifndef ASSENT_LIBTX_MARIADB_SCRIPT_H
#define ASSENT_LIBTX_MARIADB_SCRIPT_H

#include <stdbool.h>
#include <stddef.h>

enum { MARIADB_SQL_SIZE = 2560 };

struct mariadb_script {
    char sql[MARIADB_SQL_SIZE];
    size_t rest; /* where the next request begins */
    unsigned taken;
};

void mariadb_script_init(struct mariadb_script *s, const char *sql);
bool mariadb_script_has_more(const struct mariadb_script *s);
/* Returns the next request, which the script owns. */
const char *mariadb_script_take(struct mariadb_script *s);

#endif
