/* lexer: finds the tokens of a PostgreSQL script, as far as they decide where a statement ends. Pure. */
#ifndef ASSENT_TXADMIN_EXEC_LEXER_H
#define ASSENT_TXADMIN_EXEC_LEXER_H

#include <stdbool.h>
#include <stddef.h>

enum token_kind {
    TOKEN_END,
    TOKEN_WORD,   /* a keyword, or a name without quotes */
    TOKEN_QUOTED, /* a string or a name */
    TOKEN_SYMBOL, /* any other byte */
    TOKEN_LINE_COMMENT,
    TOKEN_BLOCK_COMMENT,
    TOKEN_COMMAND,  /* psql's: from a backslash to the end of its line */
    TOKEN_UNCLOSED, /* a quote or comment that takes the rest of the script */
};

struct token {
    enum token_kind kind;
    const char *text; /* borrowed, and not terminated */
    size_t length;
    unsigned line;
    bool begins_line; /* only blanks precede it there */
    bool is_indented; /* a blank directly precedes it */
};

struct lexer {
    const char *at;
    unsigned line;
    bool is_at_line_start;
    bool has_standard_strings; /* the server's standard_conforming_strings; it may change between tokens */
    bool is_ambiguous;         /* that setting has decided where a string ends */
};

struct lexer lexer_new(const char *script, bool has_standard_strings);
struct token lexer_next(struct lexer *l);

/* Returns whether the token is this keyword or symbol. `text` is in upper case. */
bool token_is(const struct token *t, const char *text);
/* `texts` ends with NULL. */
bool token_is_any(const struct token *t, const char *const *texts);
#define TOKEN_IS_ANY(t, ...) token_is_any(t, (const char *const[]){__VA_ARGS__, NULL})

#endif
