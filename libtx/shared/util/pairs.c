/* pairs: see pairs.h. */
#include "libtx/shared/util/pairs.h"

#include <string.h>

/* Reads "keyword =" with optional whitespace, and advances *text past it. Returns false on a syntax error. */
static bool pair_keyword(const char **text, char keyword[PAIR_KEYWORD_SIZE])
{
    const char *p = *text + strspn(*text, " \t\n");
    size_t n = strcspn(p, " \t\n='");

    if (n == 0 || n >= PAIR_KEYWORD_SIZE)
        return false;
    memcpy(keyword, p, n);
    keyword[n] = '\0';
    p += n + strspn(p + n, " \t\n");
    if (*p != '=')
        return false;
    *text = p + 1;
    return true;
}

/* Reads a quoted or unquoted value, in which a backslash escapes the next character. Returns false if a quote
 * is not closed or the value is too long. */
static bool pair_value(const char **text, char value[PAIR_VALUE_SIZE])
{
    const char *p = *text + strspn(*text, " \t\n");
    bool quoted = *p == '\'';
    size_t n = 0;

    for (p += quoted; *p != '\0' && (quoted ? *p != '\'' : strchr(" \t\n", *p) == NULL); p++) {
        if (*p == '\\' && p[1] != '\0')
            p++;
        if (n + 1 == PAIR_VALUE_SIZE)
            return false;
        value[n++] = *p;
    }
    value[n] = '\0';
    if (quoted && *p != '\'')
        return false;
    *text = p + quoted;
    return true;
}

bool pair_read(const char **text, char keyword[PAIR_KEYWORD_SIZE], char value[PAIR_VALUE_SIZE])
{
    return pair_keyword(text, keyword) && pair_value(text, value);
}
