/* tokens: see tokens.h. */
#include "tests/tools/mutants/tokens.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct reader {
    const char *text, *p;
    size_t line, depth, enum_depth; /* enum_depth: the brace depth of the current enum's values, or 0 */
    bool define;
    struct token *tokens;
    size_t n, size;
};

static char *read_file(const char *path)
{
    FILE *f = fopen(path, "r");
    size_t n = 0, size = 1 << 20;
    char *text = malloc(size + 1);

    if (f == NULL || text == NULL)
        return NULL;
    n = fread(text, 1, size, f);
    text[n] = 0;
    fclose(f);
    return text;
}

static void skip(struct reader *r, size_t n)
{
    for (; n > 0 && *r->p != 0; n--)
        r->line += *r->p++ == '\n';
}

/* Skips a preprocessor directive, including its continuation lines. */
static void skip_directive(struct reader *r)
{
    while (*r->p != 0 && (*r->p != '\n' || r->p[-1] == '\\'))
        skip(r, 1);
}

/* For `#define NAME number`, reading continues at the number. All other directives are skipped. */
static void read_directive(struct reader *r)
{
    size_t name = 0;

    if (strncmp(r->p, "#define ", 8) == 0)
        name = strspn(r->p + 8, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789");
    if (name == 0 || r->p[8 + name] != ' ' || !isdigit((unsigned char)r->p[9 + name])) {
        skip_directive(r);
        return;
    }
    skip(r, 9 + name);
    r->define = true;
}

/* Skips a comment or white space. Returns whether there was any. */
static bool skip_blank(struct reader *r)
{
    const char *start = r->p, *end;

    if (isspace((unsigned char)*r->p)) {
        r->define = r->define && *r->p != '\n';
        skip(r, 1);
    } else if (strncmp(r->p, "/*", 2) == 0) {
        end = strstr(r->p, "*/");
        skip(r, end != NULL ? (size_t)(end - r->p) + 2 : strlen(r->p));
    } else if (strncmp(r->p, "//", 2) == 0) {
        skip(r, strcspn(r->p, "\n"));
    } else if (*r->p == '#') {
        read_directive(r);
    }
    return r->p != start;
}

static size_t quoted_length(const char *p)
{
    size_t n = 1;

    while (p[n] != 0 && p[n] != *p)
        n += p[n] == '\\' ? 2 : 1;
    return n + 1;
}

static size_t sign_length(const char *p)
{
    static const char *const long_signs[] = {"<<=", ">>=", "...", "->", "++", "--", "<<", ">>",
                                             "<=",  ">=",  "==",  "!=", "&&", "||", "+=", "-=",
                                             "*=",  "/=",  "%=",  "&=", "|=", "^="};

    for (size_t i = 0; i < sizeof long_signs / sizeof *long_signs; i++)
        if (strncmp(p, long_signs[i], strlen(long_signs[i])) == 0)
            return strlen(long_signs[i]);
    return 1;
}

static struct token measure(const struct reader *r)
{
    struct token t = {.kind = TOKEN_SIGN, .at = (size_t)(r->p - r->text), .line = r->line, .depth = r->depth};

    t.defines = r->define || r->enum_depth != 0;
    if (isalpha((unsigned char)*r->p) || *r->p == '_')
        t.kind = TOKEN_WORD;
    if (isdigit((unsigned char)*r->p))
        t.kind = TOKEN_NUMBER;
    if (*r->p == '"' || *r->p == '\'')
        t.kind = TOKEN_TEXT;
    if (t.kind == TOKEN_TEXT)
        t.len = quoted_length(r->p);
    else if (t.kind == TOKEN_SIGN)
        t.len = sign_length(r->p);
    else
        while (isalnum((unsigned char)r->p[t.len]) || r->p[t.len] == '_')
            t.len++;
    return t;
}

/* Returns whether a brace at this position follows `enum` or `enum NAME`. */
static bool opens_enum(const struct reader *r)
{
    for (size_t i = 1; i <= 2 && i <= r->n; i++)
        if (token_is(r->text, &r->tokens[r->n - i], "enum"))
            return true;
    return false;
}

static void add(struct reader *r, struct token t)
{
    if (token_is(r->text, &t, "{")) {
        r->depth++;
        if (opens_enum(r))
            r->enum_depth = r->depth;
    }
    if (token_is(r->text, &t, "}") && r->depth-- == r->enum_depth)
        r->enum_depth = 0;
    if (r->n == r->size) {
        r->size = 2 * r->size + 1024;
        r->tokens = realloc(r->tokens, r->size * sizeof *r->tokens);
        if (r->tokens == NULL)
            abort();
    }
    r->tokens[r->n++] = t;
}

const char *tokens_read(const char *path, const struct token **tokens, size_t *n)
{
    char *text = read_file(path);
    struct reader r = {.text = text, .p = text, .line = 1};
    struct token t;

    if (text == NULL)
        return NULL;
    while (*r.p != 0) {
        if (skip_blank(&r))
            continue;
        t = measure(&r);
        add(&r, t);
        skip(&r, t.len);
    }
    add(&r, (struct token){.kind = TOKEN_END, .at = (size_t)(r.p - text), .line = r.line});
    *tokens = r.tokens;
    *n = r.n;
    return text;
}

bool token_is(const char *text, const struct token *t, const char *word)
{
    return t->len == strlen(word) && memcmp(text + t->at, word, t->len) == 0;
}

bool token_is_bound(const char *text, const struct token *t)
{
    return text[t->at + 1] != 'x' && strtoul(text + t->at, NULL, 10) > 1;
}
