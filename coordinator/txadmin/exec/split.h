/* split: cuts a script into statements, psql's commands and the marks of migration tools. Pure. */
#ifndef ASSENT_TXADMIN_EXEC_SPLIT_H
#define ASSENT_TXADMIN_EXEC_SPLIT_H

#include "coordinator/txadmin/exec/lexer.h"

enum piece_kind {
    PIECE_END,
    PIECE_STATEMENT,
    PIECE_COMMAND,
    PIECE_MARK, /* a comment between statements that mark_read() recognizes */
};

enum { PIECE_HEAD = 6 };

struct piece {
    enum piece_kind kind;
    const char *text; /* borrowed. A statement keeps the block comments in front of it, which may be hints. */
    size_t length;    /* without the semicolon */
    unsigned line;    /* where `text` begins */
    struct token head[PIECE_HEAD]; /* the first tokens, without comments; TOKEN_END if there are fewer */
    bool is_unclosed;              /* the script ends inside a quote, comment, parenthesis or BEGIN ATOMIC */
    bool has_returning;
    bool names_client; /* it has FROM STDIN or TO STDOUT outside of parentheses */
};

/* Skips empty statements. A command, a Down mark or a StatementEnd mark ends the statement that it interrupts.
 */
struct piece split_next(struct lexer *l);

#endif
