/* announce: what the text of an application's statement shows, without a parser. Pure. */
#ifndef ASSENT_LIBTX_POSTGRESQL_ANNOUNCE_H
#define ASSENT_LIBTX_POSTGRESQL_ANNOUNCE_H

#include <stdbool.h>

enum pg_text {
    TEXT_OTHER, /* it may end the transaction or set a savepoint, or has several statements */
    TEXT_QUERY, /* one statement that cannot do that, and that usually only reads */
    TEXT_WRITE, /* the same, but it usually writes */
};

/* `sql` may be NULL. */
enum pg_text pg_read_text(const char *sql);

/* Returns whether the text may change a setting beyond its transaction, with SET, RESET or set_config(). It
 * also finds these in literals and comments, and does not look into functions. */
bool pg_text_changes_session(const char *sql);

#endif
