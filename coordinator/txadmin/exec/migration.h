/* migration: chooses the statements of a script that run inside txadmin's transaction, and refuses a script
 * that would mean something else there. Pure. */
#ifndef ASSENT_TXADMIN_EXEC_MIGRATION_H
#define ASSENT_TXADMIN_EXEC_MIGRATION_H

#include "coordinator/txadmin/exec/parts.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/err.h"

/* A place in a script. It may be copied. Each line is 0 until such a piece has been passed. */
struct migration {
    struct lexer lexer;
    struct parts parts;
    unsigned begin_line; /* of a BEGIN without a COMMIT so far */
    unsigned commit_line, down_line, no_transaction_line, variables_line, set_local_line;
    unsigned defaults_line; /* sets the modes of later transactions */
    bool has_large_objects; /* the open BEGIN is the one that pg_dump puts around them */
    bool has_savepoint, may_undo_session;
};

/* What a statement does with search_path */
enum migration_path {
    MIGRATION_PATH_USED, /* it may look names up */
    MIGRATION_PATH_UNUSED,
    MIGRATION_PATH_SET,
    MIGRATION_PATH_RESET, /* to the default of the agent's role */
};

struct migration_statement {
    struct piece piece; /* PIECE_END: there are no more */
    const char *prefix; /* precedes the piece's text */
    /* It may change a setting that txadmin depends on, so no later statement may be sent with it. */
    bool changes_session;
    enum migration_path path;
    bool may_return_rows;
};

enum migration_strings { MIGRATION_STRINGS_UNKNOWN, MIGRATION_STRINGS_STANDARD, MIGRATION_STRINGS_ESCAPED };

struct migration migration_new(const char *script, bool has_standard_strings);
/* TX_EINVAL: the script is refused; the message has the line and the remedy. */
int migration_next(struct migration *m, struct migration_statement *out, struct tx_error *e);
/* Appends the statement as the server gets it, and a zero byte. */
void migration_put_statement(const struct migration_statement *s, struct buf *out);
/* Looks for a refusal, and counts the statements. If it reaches one whose end depends on an unknown
 * standard_conforming_strings, it accepts the rest and estimates their number. */
int migration_check(const char *script, enum migration_strings strings, size_t *n_statements,
                    struct tx_error *e);

#endif
