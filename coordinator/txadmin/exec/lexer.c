/* lexer: follows the PostgreSQL 15 manual, "Lexical Structure". It takes numbers and operators byte by byte,
 * because a quote or comment can begin right after any of their bytes. */
#include "coordinator/txadmin/exec/lexer.h"

#include <string.h>

#define BLANKS " \t\f\v"
#define LINE_ENDS "\r\n"

static bool begins_name(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (unsigned char)c >= 0x80;
}

static bool continues_tag(char c)
{
    return begins_name(c) || (c >= '0' && c <= '9');
}

/* Each skip_…() takes the beginning of a token and returns its end, or NULL if it has none. */

static const char *skip_block_comment(const char *p)
{
    size_t depth = 0;

    while (*p != '\0') {
        bool opens = p[0] == '/' && p[1] == '*', closes = p[0] == '*' && p[1] == '/';

        p += opens || closes ? 2 : 1;
        depth += opens;
        if (closes && --depth == 0)
            return p;
    }
    return NULL;
}

/* Returns the quote that continues a string after `p`, or NULL. Two parts are one string if only blanks,
 * comments and at least one line end separate them. */
static const char *find_continuation(const char *p)
{
    bool has_line_end = false;

    for (;;) {
        p += strspn(p, BLANKS);
        if (p[0] == '-' && p[1] == '-')
            p += strcspn(p, LINE_ENDS);
        if (*p != '\n' && *p != '\r')
            return has_line_end && *p == '\'' ? p : NULL;
        has_line_end = true;
        p++;
    }
}

/* Sets *has_escaped_quote if a quote follows an odd number of backslashes. */
static const char *skip_string(const char *p, bool has_escapes, bool *has_escaped_quote)
{
    while (p != NULL) {
        const char *end;

        for (p++; *p != '\''; p++) {
            if (*p == '\0')
                return NULL;
            *has_escaped_quote |= p[0] == '\\' && p[1] == '\'';
            if (p[0] == '\\' && (p[1] == '\\' || (p[1] == '\'' && has_escapes)))
                p++;
        }
        end = p + 1;
        p = *end == '\'' ? end : find_continuation(end);
        if (p == NULL)
            return end;
    }
    return NULL;
}

/* Returns the length of the $tag$ at `p`, or 0 if there is none. */
static size_t measure_dollar_tag(const char *p)
{
    size_t n = 1;

    if (*p != '$')
        return 0;
    while (n == 1 ? begins_name(p[n]) : continues_tag(p[n]))
        n++;
    return p[n] == '$' ? n + 1 : 0;
}

static const char *skip_dollar_string(const char *p, size_t tag_length)
{
    for (const char *q = p + tag_length; (q = strchr(q, '$')) != NULL; q++) {
        if (strncmp(q, p, tag_length) == 0)
            return q + tag_length;
    }
    return NULL;
}

/* Returns the length of a prefix that decides about a string's backslashes by itself, or 0. */
static size_t measure_prefix(const char *p)
{
    if (*p != '\0' && strchr("EeBbXx", *p) != NULL && p[1] == '\'')
        return 1;
    return (*p == 'U' || *p == 'u') && p[1] == '&' && p[2] == '\'' ? 2 : 0;
}

static const char *skip_token(struct lexer *l, const char *p, enum token_kind *kind)
{
    size_t n_prefix = measure_prefix(p), n_tag = measure_dollar_tag(p);
    bool is_unused = false;

    *kind = TOKEN_QUOTED;
    if (n_prefix > 0)
        return skip_string(p + n_prefix, *p == 'E' || *p == 'e', &is_unused);
    if (*p == '\'')
        return skip_string(p, !l->has_standard_strings, &l->is_ambiguous);
    if (*p == '"')
        return (p = strchr(p + 1, '"')) != NULL ? p + 1 : NULL;
    if (n_tag > 0)
        return skip_dollar_string(p, n_tag);
    if (p[0] == '/' && p[1] == '*') {
        *kind = TOKEN_BLOCK_COMMENT;
        return skip_block_comment(p);
    }
    if (*p == '\\' || (p[0] == '-' && p[1] == '-')) {
        *kind = *p == '\\' ? TOKEN_COMMAND : TOKEN_LINE_COMMENT;
        return p + strcspn(p, LINE_ENDS);
    }
    *kind = begins_name(*p) ? TOKEN_WORD : TOKEN_SYMBOL;
    do
        p++;
    while (*kind == TOKEN_WORD && (continues_tag(*p) || *p == '$'));
    return p;
}

static void advance(struct lexer *l, const char *to)
{
    for (; l->at < to; l->at++)
        l->line += *l->at == '\n';
}

struct lexer lexer_new(const char *script, bool has_standard_strings)
{
    return (struct lexer){
        .at = script, .line = 1, .is_at_line_start = true, .has_standard_strings = has_standard_strings};
}

struct token lexer_next(struct lexer *l)
{
    unsigned last_line = l->line;
    size_t n_blanks = strspn(l->at, BLANKS LINE_ENDS);
    struct token t;
    const char *end;

    advance(l, l->at + n_blanks);
    t = (struct token){TOKEN_END,
                       l->at,
                       0,
                       l->line,
                       l->is_at_line_start || l->line > last_line,
                       n_blanks > 0 && l->at[-1] != '\n'};
    if (*l->at == '\0')
        return t;
    end = skip_token(l, l->at, &t.kind);
    if (end == NULL) {
        t.kind = TOKEN_UNCLOSED;
        end = l->at + strlen(l->at);
    }
    t.length = (size_t)(end - l->at);
    l->is_at_line_start = false;
    advance(l, end);
    return t;
}

bool token_is(const struct token *t, const char *text)
{
    return (t->kind == TOKEN_WORD || t->kind == TOKEN_SYMBOL) && t->length == strlen(text) &&
           strncasecmp(t->text, text, t->length) == 0;
}

bool token_is_any(const struct token *t, const char *const *texts)
{
    while (*texts != NULL && !token_is(t, *texts))
        texts++;
    return *texts != NULL;
}
