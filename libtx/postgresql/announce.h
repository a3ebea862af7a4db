/* announce: what the text of an application's statement shows, without a parser. Pure. */
#ifndef ASSENT_LIBTX_POSTGRESQL_ANNOUNCE_H
#define ASSENT_LIBTX_POSTGRESQL_ANNOUNCE_H

enum pg_text {
    TEXT_OTHER, /* it may end the transaction or set a savepoint, or has several statements */
    TEXT_QUERY, /* one statement that cannot do that, and that usually only reads */
    TEXT_WRITE, /* the same, but it usually writes */
};

/* `sql` may be NULL. */
enum pg_text pg_read_text(const char *sql);

#endif
