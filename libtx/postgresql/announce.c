/* announce: reads the first words of a text's statements. */
#include "libtx/postgresql/announce.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#define SPACE " \t\n\r\f"

/* Stops at a comment that has no end, or that contains another one. */
static const char *announce_skip_comments(const char *at)
{
    for (;;) {
        const char *end, *inner;

        at += strspn(at, SPACE "(");
        if (strncmp(at, "--", 2) == 0) {
            at += strcspn(at, "\n\r");
            continue;
        }
        if (strncmp(at, "/*", 2) != 0 || (end = strstr(at + 2, "*/")) == NULL)
            return at;
        inner = memmem(at + 2, (size_t)(end - at - 1), "/*", 2);
        if (inner != NULL)
            return at;
        at = end + 2;
    }
}

/* A function cannot end its caller's transaction, so the first word suffices. No other command begins with one
 * of the words. A semicolon counts even in a literal, whose end depends on the session's settings. */
enum pg_text pg_read_text(const char *sql)
{
    static const struct {
        const char *word;
        enum pg_text text;
    } words[] = {{"select", TEXT_QUERY}, {"insert", TEXT_WRITE}, {"update", TEXT_WRITE}, {"delete", TEXT_WRITE},
                 {"with", TEXT_QUERY},   {"merge", TEXT_WRITE},  {"values", TEXT_QUERY}, {"table", TEXT_QUERY}};
    const char *semicolon = sql != NULL ? strchr(sql, ';') : NULL;

    if (sql == NULL || (semicolon != NULL && semicolon[strspn(semicolon, SPACE ";")] != '\0'))
        return TEXT_OTHER;
    sql = announce_skip_comments(sql);
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (strncasecmp(sql, words[i].word, strlen(words[i].word)) == 0)
            return words[i].text;
    }
    return TEXT_OTHER;
}

/* Returns what follows the word and the gap after it, or NULL if the text does not begin with that word. */
static const char *announce_skip_word(const char *at, const char *word)
{
    size_t n = strlen(word);

    if (strncasecmp(at, word, n) != 0 || isalnum((unsigned char)at[n]) || at[n] == '_' || at[n] == '.')
        return NULL;
    return announce_skip_comments(at + n);
}

static bool announce_is_lasting_set(const char *statement)
{
    const char *rest = announce_skip_word(statement, "set");

    if (rest == NULL)
        return announce_skip_word(statement, "reset") != NULL;
    return announce_skip_word(rest, "local") == NULL && announce_skip_word(rest, "transaction") == NULL &&
           announce_skip_word(rest, "constraints") == NULL;
}

/* Returns the parenthesis that ends a call's arguments, or the end of the text. */
static const char *announce_skip_call(const char *at)
{
    bool is_quoted = false;

    for (int depth = 0; *at != '\0'; at++) {
        is_quoted ^= *at == '\'';
        if (!is_quoted && *at == '(')
            depth++;
        else if (!is_quoted && *at == ')' && --depth == 0)
            break;
    }
    return at;
}

/* Only a literal `true` as its last argument keeps set_config() within the transaction. */
static bool announce_has_lasting_call(const char *sql)
{
    while ((sql = strcasestr(sql, "set_config")) != NULL) {
        const char *end, *last;

        sql += strlen("set_config");
        if (sql[strspn(sql, SPACE "\"")] != '(')
            continue;
        last = end = announce_skip_call(sql);
        while (last > sql && strchr(",>=", last[-1]) == NULL)
            last--;
        if (announce_skip_word(announce_skip_comments(last), "true") == NULL)
            return true;
        sql = end;
    }
    return false;
}

bool pg_text_changes_session(const char *sql)
{
    for (const char *at = sql; *at != '\0'; at += strcspn(at, ";")) {
        at = announce_skip_comments(at + strspn(at, ";"));
        /* A comment that cannot be skipped may hide any statement. */
        if (announce_is_lasting_set(at) || strncmp(at, "/*", 2) == 0)
            return true;
    }
    return announce_has_lasting_call(sql);
}
