/* conninfo: parses keyword=value pairs, and detects passwords in them. */
#include "libtx/shared/util/conninfo.h"

#include <ctype.h>
#include <stddef.h>
#include <string.h>

/* Reads "keyword =" with optional whitespace, and advances *text past it. Returns false on a syntax error. */
static bool pair_keyword(const char **text, char keyword[PAIR_KEYWORD_SIZE])
{
    const char *p = *text + strspn(*text, PAIR_BLANKS);
    size_t n = strcspn(p, PAIR_BLANKS "='");

    if (n == 0 || n >= PAIR_KEYWORD_SIZE)
        return false;
    memcpy(keyword, p, n);
    keyword[n] = '\0';
    p += n + strspn(p + n, PAIR_BLANKS);
    if (*p != '=')
        return false;
    *text = p + 1;
    return true;
}

/* Reads a quoted or unquoted value, in which a backslash escapes the next character. Returns false if a quote
 * is not closed or the value is too long. */
static bool pair_value(const char **text, char *value, size_t size)
{
    const char *p = *text + strspn(*text, PAIR_BLANKS);
    bool quoted = *p == '\'';
    size_t n = 0;

    for (p += quoted; *p != '\0' && (quoted ? *p != '\'' : strchr(PAIR_BLANKS, *p) == NULL); p++) {
        if (*p == '\\' && p[1] != '\0')
            p++;
        if (n + 1 == size)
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
    return pair_read_sized(text, keyword, value, PAIR_VALUE_SIZE);
}

bool pair_read_sized(const char **text, char keyword[PAIR_KEYWORD_SIZE], char *value, size_t size)
{
    return pair_keyword(text, keyword) && pair_value(text, value, size);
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

/* Finds user:secret@tcp(host), as Go's MySQL driver writes it. The secret may contain anything except a blank.
 */
static bool has_go_login(const char *settings)
{
    bool has_colon = false;

    for (const char *p = settings; *p != '\0'; p++) {
        if (has_colon && (strncmp(p, "@tcp(", 5) == 0 || strncmp(p, "@unix(", 6) == 0))
            return true;
        if (strchr(PAIR_BLANKS, *p) != NULL)
            has_colon = false;
        else if (*p == ':' && strncmp(p, "://", 3) != 0)
            has_colon = true;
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
    return has_login(settings) || has_go_login(settings);
}

/* Whether the text begins with a misspelled password=, or with password: as in JSON and YAML. */
static bool begins_mistyped_password(const char *text)
{
    static const char *const stems[] = {"pas", "psw", "pss", "pw"};
    const size_t n = strspn(text, PAIR_LETTERS);
    const char sign = text[n + strspn(text + n, " \t\"'")];

    if (sign == ':')
        return skip_keyword(text, "password") == text + n;
    for (size_t i = 0; sign == '=' && i < sizeof stems / sizeof *stems; i++) {
        if (skip_keyword(text, stems[i]) != NULL)
            return n <= sizeof "password" && skip_keyword(text, "passfile") == NULL;
    }
    return false;
}

bool secret_suspected(const char *text)
{
    for (const char *p = text; *p != '\0'; p++) {
        if ((p == text || strchr(PAIR_BLANKS ";,&?|{\"'", p[-1]) != NULL) && begins_mistyped_password(p))
            return true;
        if (*p == ':' && p[1] != '/' && p[1 + strcspn(p + 1, PAIR_BLANKS ":=,@")] == '@')
            return true;
    }
    return secret_within(text);
}

int secret_free_length(const char *word)
{
    size_t n = strcspn(word, "=:@;");

    return n < 60 ? (int)n : 60;
}
