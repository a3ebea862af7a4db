/* conninfo: see conninfo.h. */
#include "libtx/shared/util/conninfo.h"

#include <ctype.h>
#include <stddef.h>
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

/* Keeps passwords out of places where others can see them: flags, the group's registry of resources, and files
 * that other users may read. */

static int hex_digit(char c)
{
    static const char digits[] = "0123456789abcdef";
    const char *at = c == '\0' ? NULL : strchr(digits, tolower((unsigned char)c));

    return at == NULL ? -1 : (int)(at - digits);
}

/* Returns the letter at *text, in lower case, and advances *text past it. A URI may encode the letter as
 * %70. */
static int next_letter(const char **text)
{
    const char *p = *text;
    bool coded = p[0] == '%' && hex_digit(p[1]) >= 0 && hex_digit(p[2]) >= 0;

    *text += coded ? 3 : 1;
    return tolower(coded ? hex_digit(p[1]) * 16 + hex_digit(p[2]) : (unsigned char)p[0]);
}

/* Returns the text after `word`; NULL if `text` does not begin with it. */
static const char *skip_keyword(const char *text, const char *word)
{
    for (; *word != '\0'; word++) {
        if (*text == '\0' || next_letter(&text) != *word)
            return NULL;
    }
    return text;
}

/* Returns whether the settings contain the keyword followed by "=", with or without blanks between, as libpq
 * and similar libraries accept it. The end of a longer keyword counts too (sslpassword). */
static bool has_keyword(const char *settings, const char *keyword)
{
    for (const char *p = settings; *p != '\0'; p++) {
        const char *after = skip_keyword(p, keyword);

        if (after != NULL && after[strspn(after, " \t\n\v\f\r")] == '=')
            return true;
    }
    return false;
}

/* Finds scheme://user:secret@host. The secret may contain anything except a slash. */
static bool has_login(const char *settings)
{
    const char *at, *colon;

    while ((settings = strstr(settings, "://")) != NULL) {
        settings += 3;
        at = memchr(settings, '@', strcspn(settings, "/"));
        colon = strchr(settings, ':');
        if (at != NULL && colon != NULL && colon < at)
            return true;
    }
    return false;
}

bool secret_within(const char *settings)
{
    static const char *const keywords[] = {"password", "passwd", "pwd", "secret", "token"};

    for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++) {
        if (has_keyword(settings, keywords[i]))
            return true;
    }
    return has_login(settings);
}
