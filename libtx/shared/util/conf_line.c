/* conf_line: finds the key, the value and the comment in a line of a settings file, and refuses ambiguous
 * lines. */
#include "libtx/shared/util/conf_line.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>

#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/textfile.h"

#define NO_BREAK_SPACE "\xC2\xA0"

/* Returns the first # that begins a word of an unquoted value, or NULL. Skips the quoted parts of a resource's
 * settings. */
static char *find_comment(char *value)
{
    bool is_quoted = false;

    for (char *p = value; *p != '\0'; p++) {
        if (*p == '\\' && p[1] != '\0')
            p++;
        else if (*p == '\'')
            is_quoted = !is_quoted && p > value && strchr("= \t", p[-1]) != NULL;
        else if (*p == '#' && !is_quoted && (p == value || isblank((unsigned char)p[-1])))
            return p;
    }
    return NULL;
}

/* Returns the last "keyword = value" of the text, or its last word if that is no pair. */
static const char *find_last_pair(const char *text)
{
    char keyword[PAIR_KEYWORD_SIZE], value[PAIR_VALUE_SIZE];
    const char *last = text;

    while (*text != '\0') {
        last = text;
        if (!pair_read(&text, keyword, value))
            text = last + strcspn(last, PAIR_BLANKS);
        text += strspn(text, PAIR_BLANKS);
    }
    return last;
}

/* Returns whether the comment could also be read as the rest of `value`. `comment` is the text after the #. */
static bool may_continue(const char *value, const char *comment)
{
    const char *pair = find_last_pair(value), *equals = strchr(pair, '=');
    const char *text = equals != NULL ? equals + 1 + strspn(equals + 1, PAIR_BLANKS) : NULL;

    if (text != NULL && (*text == '\0' || text[strlen(text) - 1] == '\\'))
        return true;
    if (*comment == '\0' || isblank((unsigned char)*comment))
        return false;
    return *value == '/' || (text != NULL && *text != '\'' && secret_within(pair));
}

/* No later check would report a mistyped comment in a path: txcoordd would create that data_dir, and begin a
 * new group in it. */
static bool has_mistyped_comment(const char *path)
{
    static const char *const marks[] = {"# ", "#\t", " ;", "\t;", " //", "\t//", " --", "\t--"};

    for (size_t i = 0; i < sizeof marks / sizeof *marks; i++) {
        if (strstr(path, marks[i]) != NULL)
            return true;
    }
    return false;
}

static int cut_comment(const char *key, char *value, struct tx_error *e)
{
    char *hash = find_comment(value);

    if (hash != NULL) {
        *hash = '\0';
        if (may_continue(textfile_trim(value), hash + 1))
            return err_set(e, TX_EINVAL,
                           "%.60s: the # may be a part of the value, or begin a comment; use quotes, as in "
                           "password='a #b' or \"/a #b\", or put the comment on a line of its own",
                           key);
    }
    if (*value == '/' && has_mistyped_comment(value))
        return err_set(
            e, TX_EINVAL,
            "%.60s: the path seems to contain a comment; begin a comment with \" # \", or put the path "
            "in double quotes",
            key);
    /* Name this character, because no other message could show it. The value of a pair may contain one,
     * unless it may be meant as a blank, at the end or before a comment. */
    if (memmem(value, strcspn(value, "="), NO_BREAK_SPACE, 2) != NULL ||
        strstr(value, NO_BREAK_SPACE "#") != NULL ||
        (strlen(value) >= 2 && strcmp(strchr(value, '\0') - 2, NO_BREAK_SPACE) == 0))
        return err_set(
            e, TX_EINVAL,
            "%.60s: the value contains a no-break space; remove it, or put the value in double quotes", key);
    return TX_OK;
}

static int unquote(const char *key, char **value, struct tx_error *e)
{
    char *text = *value + 1, *end = strchr(text, **value), *behind;

    if (end == NULL)
        return err_set(e, TX_EINVAL, "%.60s: the value has no closing quote", key);
    if (end[1] == '#' && strchr(end + 1, *end) != NULL)
        return err_set(e, TX_EINVAL,
                       "%.60s: the value seems to contain its own quote; use the other kind around it", key);
    behind = textfile_trim(end + 1);
    if (*behind != '\0' && *behind != '#')
        return err_set(e, TX_EINVAL, "%.60s: unexpected text after the quoted value; a comment begins with #",
                       key);
    *end = '\0';
    *value = text;
    return TX_OK;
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
    return cut_comment(*key, *value, e);
}
