/* tokens: a C file cut into words, numbers and signs, without comments. Of preprocessor lines only a #define of
 * a value is kept. */
#ifndef TESTS_MUTANTS_TOKENS_H
#define TESTS_MUTANTS_TOKENS_H

#include <stdbool.h>
#include <stddef.h>

enum token_kind { TOKEN_WORD, TOKEN_NUMBER, TOKEN_TEXT, TOKEN_SIGN, TOKEN_END };

struct token {
    enum token_kind kind;
    size_t at, len, line; /* in bytes from the file's beginning; the first line is 1 */
    size_t depth;         /* braces around it */
    bool defines;         /* in a #define or an enum, so it gives a name its value */
};

/* The file's text, and its tokens; the last one is TOKEN_END. NULL: cannot be read, see errno. Both stay until
 * the process ends. */
const char *tokens_read(const char *path, const struct token **tokens, size_t *n);
bool token_is(const char *text, const struct token *t, const char *word);
/* A decimal number larger than 1: 0 and 1 are seldom bounds, and hexadecimal numbers are signs and masks. */
bool token_is_bound(const char *text, const struct token *t);

#endif
