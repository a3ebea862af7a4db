/* headings: reads the comment lines between statements. A heading is Up, Down or Rollback, alone or with a
 * parenthesis, or "Up:" or "Down:" with a title. It may have ornaments, and an unknown tool's "+name". */
#include "coordinator/txadmin/exec/headings.h"

#include <ctype.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/txadmin/exec/mark.h"

#define BLANKS " \t\r"
#define ORNAMENTS BLANKS "-=*#~_:.[]<>/"

enum { LINE_SIZE = 1024 /* the rest of a longer comment is ignored */ };

enum heading { HEADING_NONE, HEADING_BARE_UP, HEADING_TITLED_UP, HEADING_BARE_DOWN, HEADING_OTHER_DOWN };

/* Replaces UTF-8's no-break space and box-drawing characters with blanks. */
static void blank_wide_ornaments(char *line)
{
    for (char *at = line; *at != '\0'; at++) {
        if (strncmp(at, "\xc2\xa0", 2) == 0)
            memset(at, ' ', 2);
        else if (at[0] == '\xe2' && (at[1] == '\x94' || at[1] == '\x95') && at[2] != '\0')
            memset(at, ' ', 3);
    }
}

/* Copies a comment that has one line to itself. Any other token gives an empty text. */
static void copy_line(const struct token *t, char line[LINE_SIZE])
{
    const char *end = t->text + t->length;
    bool is_line = t->kind == TOKEN_LINE_COMMENT ||
                   (t->kind == TOKEN_BLOCK_COMMENT && memchr(t->text, '\n', t->length) == NULL &&
                    end[strspn(end, BLANKS)] == '\n');
    size_t length = is_line && t->begins_line ? MIN(t->length, LINE_SIZE - 1) : 0;

    memcpy(line, t->text, length);
    line[length] = '\0';
    blank_wide_ornaments(line);
}

static const char *skip_ornaments(const char *text)
{
    return text + strspn(text, ORNAMENTS);
}

/* Moves past the word, in any case, and the blanks around it. */
static bool take_word(const char **text, const char *word)
{
    const char *at = *text + strspn(*text, BLANKS);

    if (strncasecmp(at, word, strlen(word)) != 0)
        return false;
    at += strlen(word);
    *text = at + strspn(at, BLANKS);
    return true;
}

/* Demands a final semicolon or keywords in capitals, because a title such as "Drop table users" is SQL too. */
static bool is_sql(const char *text)
{
    static const char *const patterns[] = {
        "DELETE FROM *",
        "INSERT INTO *",
        "UPDATE * SET *",
        "GRANT * TO *",
        "REVOKE * FROM *",
        "DROP [A-Z][A-Z]* *[a-z]*",
        "ALTER [A-Z][A-Z]* *[a-z]*",
        "CREATE [A-Z][A-Z]* *[a-z]*",
        "TRUNCATE *[a-z]*",
        "COMMENT ON * IS *",
        "SELECT *(*)*",
        "CALL *(*)*",
        "*; -- *",
    };
    const char *semicolon = strrchr(text, ';');

    text += strspn(text, ORNAMENTS "(`");
    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++) {
        if (fnmatch(patterns[i], text, 0) == 0)
            return true;
    }
    return semicolon != NULL && semicolon[strspn(semicolon, ORNAMENTS ";)`")] == '\0';
}

static bool is_parenthesis(const char *text)
{
    const char *end = strrchr(text, ')');

    return *text == '(' && end != NULL && *skip_ornaments(end + 1) == '\0' && !is_sql(text);
}

static bool is_title(const char *text)
{
    const char *end = *text == '(' ? strstr(text, "):") : NULL;
    const char *colon = end != NULL ? end + 1 : text;

    return is_parenthesis(text) || (*colon == ':' && !is_sql(colon));
}

/* `rest` follows the word "Rollback". With a colon, it may introduce SQL in the next comment. */
static bool is_rollback_heading(const char *rest, struct lexer after)
{
    const struct token next = lexer_next(&after);
    char line[LINE_SIZE];

    copy_line(&next, line);
    if (strchr(rest, ':') != NULL && is_sql(line))
        return false;
    return *skip_ornaments(rest) == '\0' || is_parenthesis(rest);
}

static enum heading read_heading(const struct token *t, bool continues_comment, struct lexer after)
{
    char line[LINE_SIZE];
    const char *text;

    copy_line(t, line);
    text = skip_ornaments(line);
    if (continues_comment && islower((unsigned char)*text) && text[strcspn(text, ORNAMENTS)] == '.')
        return HEADING_NONE; /* the last word of a sentence */
    if (*text == '+')
        text += strcspn(text, BLANKS);
    if (take_word(&text, "rollback"))
        return is_rollback_heading(text, after) ? HEADING_OTHER_DOWN : HEADING_NONE;
    if (take_word(&text, "up")) {
        if (*skip_ornaments(text) == '\0')
            return HEADING_BARE_UP;
        if (take_word(&text, "migration") || take_word(&text, "- ") || *text == ':' || is_title(text))
            return HEADING_TITLED_UP;
        return HEADING_NONE;
    }
    if (!take_word(&text, "down"))
        return HEADING_NONE;
    if (*skip_ornaments(text) == '\0')
        return HEADING_BARE_DOWN;
    (void)take_word(&text, "migration");
    return *skip_ornaments(text) == '\0' || is_title(text) ? HEADING_OTHER_DOWN : HEADING_NONE;
}

static void take_comment(struct headings *h, const struct token *t, enum heading heading)
{
    const struct mark m = mark_read(t);
    bool is_up_mark = m.kind == MARK_UP || (m.kind == MARK_FOREIGN_UP && !m.may_be_prose);
    /* Leave "Down migration" to read_heading(), which knows whether SQL follows it. */
    bool is_down_mark = m.kind == MARK_FOREIGN_DOWN && !m.may_be_prose && m.tool != TOOL_NODE_PG_MIGRATE;

    if (is_up_mark || heading == HEADING_BARE_UP) {
        if (!is_up_mark && h->has_early_work)
            h->reversal_line = h->early_line;
        h->early_line = h->has_early_work ? h->early_line : 0;
        h->up = HEADINGS_UP;
        h->down_line = 0;
    } else if (h->up == HEADINGS_UP) {
        if (is_down_mark || heading == HEADING_BARE_DOWN || heading == HEADING_OTHER_DOWN)
            h->down_line = t->line;
    } else if (heading == HEADING_TITLED_UP) {
        h->up = HEADINGS_TITLED_UP;
    } else if (heading == HEADING_BARE_DOWN && !h->has_early_work) {
        h->early_line = t->line;
    }
}

static void take_statement(struct headings *h, const struct token *head)
{
    if (TOKEN_IS_ANY(head, "BEGIN", "START", "COMMIT", "END"))
        return;
    /* Ignore a heading above ROLLBACK TO, because it describes that statement. */
    if (h->reversal_line == 0 && !token_is(head, "ROLLBACK"))
        h->reversal_line = h->down_line;
    h->down_line = 0;
    h->has_early_work = h->early_line != 0;
    if (h->up == HEADINGS_TITLED_UP)
        h->up = HEADINGS_UP;
}

static bool is_worded_comment(const struct token *t)
{
    return t->kind == TOKEN_LINE_COMMENT && *skip_ornaments(t->text) != '\n';
}

/* Reads no comment inside a statement, where "up" and "down" may label columns or values. */
void headings_take_piece(struct headings *h, const struct piece *p, struct lexer from)
{
    struct token previous = {.kind = TOKEN_END};

    for (struct token t = lexer_next(&from); t.text < p->head->text; t = lexer_next(&from)) {
        bool continues_comment = is_worded_comment(&previous) && previous.line + 1 == t.line;

        take_comment(h, &t, read_heading(&t, continues_comment, from));
        previous = t;
    }
    if (p->kind == PIECE_MARK)
        take_comment(h, p->head, read_heading(p->head, false, from));
    else if (p->kind == PIECE_STATEMENT)
        take_statement(h, p->head);
}
