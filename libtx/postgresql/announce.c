/* announce: reads a text's first word. A function cannot end its caller's transaction, so that word suffices.
 */
#include "libtx/postgresql/announce.h"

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

/* No other command begins with one of the words. A semicolon counts even in a literal, whose end depends on the
 * session's settings. */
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
