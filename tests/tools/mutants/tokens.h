/* tokens: splits a C file into tokens. It drops comments and all directives except a #define of a number. */
#ifndef TESTS_MUTANTS_TOKENS_H
#define TESTS_MUTANTS_TOKENS_H

#include <stdbool.h>
#include <stddef.h>

enum token_kind { TOKEN_WORD, TOKEN_NUMBER, TOKEN_TEXT, TOKEN_SIGN, TOKEN_END };

struct token {
    enum token_kind kind;
    size_t at, len, line; /* `at` is a byte offset; lines count from 1 */
    size_t depth;         /* the number of enclosing braces */
    bool defines;         /* the token is part of a #define or an enum */
};

/*
 * Returns the file's text and sets its tokens, which end with TOKEN_END. Neither is ever freed. Returns NULL
 * and sets errno if the file cannot be read.
 */
const char *tokens_read(const char *path, const struct token **tokens, size_t *n);
bool token_is(const char *text, const struct token *t, const char *word);
/*
 * Returns true for a decimal number above 1. Other numbers are rarely limits: hexadecimal ones are magics or
 * masks.
 */
bool token_is_bound(const char *text, const struct token *t);

#endif
