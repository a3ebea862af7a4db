/* conf_line: finds the key, the value and the comment in a line of a settings file, and refuses ambiguous
 * lines. */
#include "libtx/shared/util/conf_line.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/textfile.h"

/* Detects U+00A0, which is common in text that was copied from a web page. */
static bool is_no_break_space(const char *p)
{
    return p[0] == '\xC2' && p[1] == '\xA0';
}

static bool starts_with_blank(const char *p)
{
    return isblank((unsigned char)*p) || is_no_break_space(p);
}

static bool starts_word(const char *value, const char *p)
{
    return p == value || isblank((unsigned char)p[-1]) || (p - value >= 2 && is_no_break_space(p - 2));
}

/* Release 0.1.0 had no comments after a value, so a resource's password could begin with a #, or contain one
 * after an escaped blank. */

enum hash_meaning { HASH_COMMENT, HASH_TEXT, HASH_AMBIGUOUS };

/* Returns the number of pairs before the end of the text or a comment, or -1 if it is not a list of pairs. */
static int count_pairs(const char *text)
{
    char keyword[PAIR_KEYWORD_SIZE], value[PAIR_VALUE_SIZE];
    int n = 0;

    for (; strchr("#", text[strspn(text, " \t")]) == NULL; n++) {
        if (!pair_read(&text, keyword, value))
            return -1;
    }
    return n;
}

/* Whether an empty value makes little sense for the keyword, and a # may begin one. */
static bool is_free_text(const char *keyword)
{
    return (strstr(keyword, "password") != NULL && strstr(keyword, "password_file") == NULL) ||
           strcmp(keyword, "user") == 0 || strstr(keyword, "name") != NULL;
}

/* `pair` is the text of the pair whose value would contain the #. */
static enum hash_meaning weigh_hash_in_pair(const char *pair, const char *keyword, const char *hash,
                                            bool has_passfile)
{
    const char *equals = strchr(pair, '=');
    bool stands_alone = hash[1] == '\0' || starts_with_blank(hash + 1);
    int pairs = count_pairs(pair);

    if (pairs < 0 || hash < equals)
        return HASH_COMMENT;
    if (hash != equals + 1 + strspn(equals + 1, " \t")) /* it follows an escaped blank */
        return stands_alone ? HASH_AMBIGUOUS : HASH_TEXT;
    if (!is_free_text(keyword) || (stands_alone && pairs == 1))
        return HASH_COMMENT;
    if (stands_alone || (has_passfile && strcmp(keyword, "password") == 0))
        return HASH_AMBIGUOUS;
    /* "password= #word" at the end may also be an empty password and a comment. */
    return pairs > 1 || isblank((unsigned char)equals[-1]) ? HASH_TEXT : HASH_AMBIGUOUS;
}

/* `value` is "KIND SETTINGS". `hash` follows a blank, outside quotes. */
static enum hash_meaning weigh_hash(const char *value, const char *hash)
{
    char keyword[PAIR_KEYWORD_SIZE], text[PAIR_VALUE_SIZE];
    const char *next = value + strcspn(value, " \t");
    bool has_passfile = false;

    for (const char *pair = next; pair < hash && pair_read(&next, keyword, text); pair = next) {
        if (next > hash)
            return weigh_hash_in_pair(pair, keyword, hash, has_passfile);
        has_passfile =
            has_passfile || strcmp(keyword, "passfile") == 0 || strcmp(keyword, "password_file") == 0;
    }
    return HASH_COMMENT;
}

/* Returns the # that begins a comment in an unquoted value, or NULL. A resource's settings may contain quoted
 * parts after a =, and backslash escapes. Sets *ambiguous if a # may or may not begin one. */
static char *find_comment(char *value, bool is_resource, bool *ambiguous)
{
    char *passed = NULL;
    bool quoted = false;

    for (char *p = value; *p != '\0'; p++) {
        bool begins = *p == '#' && starts_word(value, p);

        if (*p == '\\' && p[1] != '\0') {
            p++;
        } else if (*p == '\'') {
            quoted = !quoted && p > value && strchr("= \t", p[-1]) != NULL;
        } else if (begins && !quoted) {
            enum hash_meaning meaning = is_resource ? weigh_hash(value, p) : HASH_COMMENT;

            *ambiguous = meaning == HASH_AMBIGUOUS;
            if (meaning != HASH_TEXT)
                return p;
        } else if (begins) {
            passed = p;
        }
    }
    *ambiguous = quoted && passed != NULL;
    return NULL;
}

/* Returns whether the value may be a file name that contains the #. Earlier releases accepted such names, so
 * they must not be truncated silently. */
static bool may_be_a_path(const char *value, const char *comment)
{
    return (*value == '/' && !starts_with_blank(comment + 1)) || access(value, F_OK) == 0;
}

/* Returns whether a nonexistent path seems to end in a comment without a space before its #. */
static bool may_hide_a_comment(const char *value)
{
    const char *hash = strrchr(value, '#');

    return *value == '/' && hash != NULL && starts_with_blank(hash + 1) && access(value, F_OK) != 0;
}

/* Returns whether a nonexistent path ends in a comment in INI, C or SQL style. */
static bool has_foreign_comment(const char *value)
{
    if (*value != '/')
        return false;
    for (const char *p = value + 1; *p != '\0'; p++) {
        if (starts_word(value, p) && (*p == ';' || strncmp(p, "//", 2) == 0 || strncmp(p, "--", 2) == 0))
            return access(value, F_OK) != 0;
    }
    return false;
}

static int cut_comment(const char *key, char *value, struct tx_error *e)
{
    bool ambiguous = false;
    char *comment = find_comment(value, strncmp(key, "resource.", strlen("resource.")) == 0, &ambiguous);

    if (ambiguous ||
        (comment == NULL ? may_hide_a_comment(value) : comment != value && may_be_a_path(value, comment)))
        return err_set(e, TX_EINVAL,
                       "%.60s: the # may be a part of the value, or begin a comment; put the value in double "
                       "quotes, or the comment on a line of its own",
                       key);
    if (comment != NULL)
        *comment = '\0';
    if (has_foreign_comment(textfile_trim(value)))
        return err_set(e, TX_EINVAL,
                       "%.60s: a comment begins with #; if all of this is the path, put it into double quotes",
                       key);
    return TX_OK;
}

static int unquote(const char *key, char **value, struct tx_error *e)
{
    char *text = *value + 1, *end = strchr(text, **value), *behind;

    if (end == NULL)
        return err_set(e, TX_EINVAL, "%.60s: the value has no closing quote", key);
    behind = textfile_trim(end + 1);
    if (*behind != '\0' && *behind != '#')
        return err_set(e, TX_EINVAL, "%.60s: unexpected text after the quoted value; a comment begins with #",
                       key);
    *end = '\0';
    *value = text;
    return TX_OK;
}

/* Detects the curly quotes that word processors insert. */
static bool is_typographic_quote(const char *value)
{
    static const char *const quotes[] = {"“", "”", "„", "‘", "’", "‚", "«", "»"};

    for (size_t i = 0; i < sizeof quotes / sizeof *quotes; i++) {
        if (strncmp(value, quotes[i], strlen(quotes[i])) == 0)
            return true;
    }
    return false;
}

int conf_line_split(char *line, char **key, char **value, struct tx_error *e)
{
    char *start = textfile_trim(line), *equals = strchr(start, '=');

    *key = NULL;
    if (*start == '\0' || *start == '#')
        return TX_OK;
    /* The message does not quote the line, which may contain a password. */
    if (equals == NULL || equals == start || start + strcspn(start, ":@;") < equals)
        return err_set(e, TX_EINVAL, "the line is not \"key = value\"");
    *equals = '\0';
    *key = textfile_trim(start);
    *value = textfile_trim(equals + 1);
    if (**value == '"' || **value == '\'')
        return unquote(*key, value, e);
    if (is_typographic_quote(*value))
        return err_set(e, TX_EINVAL,
                       "%.60s: the value begins with a typographic quote; write \" instead, or no quotes",
                       *key);
    return cut_comment(*key, *value, e);
}
