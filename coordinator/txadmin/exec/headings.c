/* headings: reads the comment lines between statements. A line is a heading if only a direction remains without
 * its ornaments, numbers, fillers and an unknown tool's "+name". It may also have a title, as in "Down: users".
 */
#include "coordinator/txadmin/exec/headings.h"

#include <ctype.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/txadmin/exec/mark.h"

#define BLANKS " \t\r"
#define ORNAMENTS BLANKS "-=*#~_:.[]<>/"
#define DIGITS "0123456789"

enum { LINE_SIZE = 1024 /* the rest of a longer comment is ignored */ };

enum heading {
    HEADING_NONE,
    HEADING_UP,
    HEADING_TITLED_UP, /* before the first statement, this may only be the file's summary */
    HEADING_DOWN,
};

static const struct word {
    const char *text;
    enum heading heading; /* HEADING_NONE for a filler */
} words[] = {
    {"up", HEADING_UP},          {"upgrade", HEADING_UP},    {"forward", HEADING_UP},  {"down", HEADING_DOWN},
    {"downgrade", HEADING_DOWN}, {"rollback", HEADING_DOWN}, {"revert", HEADING_DOWN}, {"undo", HEADING_DOWN},
    {"migration", HEADING_NONE}, {"migrate", HEADING_NONE},  {"script", HEADING_NONE},
};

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

/* Copies the token's line that begins at `at`, and returns the beginning of the next, or NULL. */
static const char *copy_line(const struct token *t, const char *at, char line[LINE_SIZE])
{
    size_t rest = t->length - (size_t)(at - t->text);
    const char *end = memchr(at, '\n', rest);
    size_t length = end != NULL ? (size_t)(end - at) : rest;
    char *split;

    memcpy(line, at, MIN(length, LINE_SIZE - 1));
    line[MIN(length, LINE_SIZE - 1)] = '\0';
    blank_wide_ornaments(line);
    if ((split = strcasestr(line, "roll back")) != NULL)
        memcpy(split, " rollback", strlen("roll back"));
    return end != NULL ? end + 1 : NULL;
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

static const struct word *find_word(const char *text, size_t n)
{
    for (const struct word *w = words; w < words + sizeof words / sizeof *words; w++) {
        if (strlen(w->text) == n && strncasecmp(w->text, text, n) == 0)
            return w;
    }
    return NULL;
}

static enum heading read_direction(const char *text)
{
    enum heading heading = HEADING_NONE;

    for (text += strspn(text, ORNAMENTS DIGITS); *text != '\0'; text += strspn(text, ORNAMENTS DIGITS)) {
        const struct word *w = find_word(text, strcspn(text, ORNAMENTS DIGITS));

        if (w == NULL || (w->heading != HEADING_NONE && heading != HEADING_NONE))
            return HEADING_NONE;
        if (w->heading != HEADING_NONE)
            heading = w->heading;
        text += strlen(w->text);
    }
    return heading;
}

static bool take_dash(const char **text)
{
    return take_word(text, "- ") || take_word(text, "–") || take_word(text, "—");
}

/* Returns whether the words after "Down migration" name it, as "to drop users" does. A sentence about it, such
 * as "is not supported", begins no part. */
static bool is_description(const char *text)
{
    static const char *const verbs[] = {"is",   "isn't", "was",   "not",  "cannot",  "can",  "can't", "has",
                                        "will", "won't", "would", "does", "doesn't", "must", "should"};
    size_t n = strcspn(text, BLANKS);

    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++) {
        if (strlen(verbs[i]) == n && strncasecmp(verbs[i], text, n) == 0)
            return false;
    }
    return isblank((unsigned char)text[-1]) && isalpha((unsigned char)*text) && !is_sql(text);
}

static enum heading read_titled(const char *text)
{
    /* Accept no title after a colon here, because "Rollback: restore the backup" is advice. */
    if (take_word(&text, "rollback") || take_word(&text, "revert") || take_word(&text, "undo"))
        return is_parenthesis(text) ? HEADING_DOWN : HEADING_NONE;
    if (take_word(&text, "upgrade") || take_word(&text, "up")) {
        if (take_word(&text, "migration") || take_dash(&text) || *text == ':' || is_title(text))
            return HEADING_TITLED_UP;
        return HEADING_NONE;
    }
    if (!take_word(&text, "downgrade") && !take_word(&text, "down"))
        return HEADING_NONE;
    if (take_word(&text, "migration") && is_description(text))
        return HEADING_DOWN;
    if (take_dash(&text))
        return is_sql(text) ? HEADING_NONE : HEADING_DOWN;
    return is_title(text) ? HEADING_DOWN : HEADING_NONE;
}

/* Returns the first word for a reversal in the text, or NULL. */
static const char *find_down_word(const char *text)
{
    for (; *text != '\0'; text++) {
        const struct word *w = find_word(text, strcspn(text, ORNAMENTS DIGITS "("));

        if (w != NULL && w->heading == HEADING_DOWN)
            return w->text;
    }
    return NULL;
}

static void take_heading(struct headings *h, enum heading heading, unsigned line, const char *series)
{
    if (heading == HEADING_DOWN && h->open_line == 0) {
        h->open_line = line;
        h->open_series = series;
    } else if (heading == HEADING_UP || heading == HEADING_TITLED_UP) {
        /* Below a leading reversal heading, the line may name the file that is reversed. */
        h->has_up |= h->has_work || (heading == HEADING_UP && h->open_line == 0);
        h->mentions_up = true;
    }
}

static void take_line(struct headings *h, const char *text, unsigned line)
{
    enum heading heading;

    text = skip_ornaments(text);
    if (*text == '+')
        text += strcspn(text, BLANKS);
    (void)take_word(&text, "to "); /* as in "To undo:" */
    heading = read_direction(text);
    if (heading != HEADING_NONE)
        take_heading(h, heading, line, strpbrk(text, DIGITS) != NULL ? find_down_word(text) : NULL);
    else
        take_heading(h, read_titled(text), line, find_down_word(text));
}

/* Excludes a block comment with SQL, because a heading in it refers to that SQL. */
static bool may_have_heading(const struct token *t)
{
    const char *at = t->text, *end = t->text + t->length;
    char text[LINE_SIZE];

    if (t->kind != TOKEN_BLOCK_COMMENT)
        return t->kind == TOKEN_LINE_COMMENT && t->begins_line;
    do {
        at = copy_line(t, at, text);
        if (is_sql(text))
            return false;
    } while (at != NULL);
    return t->begins_line && end[strspn(end, BLANKS)] == '\n';
}

static void take_comment(struct headings *h, const struct token *t)
{
    const struct mark m = mark_read(t);
    char text[LINE_SIZE];
    unsigned line = t->line;

    if (m.kind == MARK_UP || (m.kind == MARK_FOREIGN_UP && !m.may_be_prose)) {
        take_heading(h, HEADING_UP, line, NULL);
    } else if (m.kind == MARK_FOREIGN_DOWN && !m.may_be_prose && m.tool != TOOL_NODE_PG_MIGRATE) {
        take_heading(h, HEADING_DOWN, line, NULL);
    } else if (may_have_heading(t)) {
        /* This includes the mark "Down migration", because SQL may follow it in the same line. */
        for (const char *at = t->text; at != NULL; line++) {
            at = copy_line(t, at, text);
            take_line(h, text, line);
        }
    }
}

static void take_statement(struct headings *h, const struct token *head)
{
    /* Ignore a heading above ROLLBACK TO, because it describes that statement. */
    unsigned line = token_is(head, "ROLLBACK") ? 0 : h->open_line;

    if (TOKEN_IS_ANY(head, "BEGIN", "START", "COMMIT", "END"))
        return;
    if (line != 0 && !h->has_work && h->leading_line == 0) {
        h->leading_line = line;
        h->series = h->open_series;
    } else if (line != 0 && h->has_work) {
        h->later_line = h->later_line != 0 ? h->later_line : line;
        h->series = h->open_series == h->series ? h->series : NULL;
    }
    h->open_line = 0;
    h->has_work |= !token_is(head, "SET");
}

/* Reads no comment inside a statement, where "up" and "down" may label columns or values. */
void headings_take_piece(struct headings *h, const struct piece *p, struct lexer from)
{
    for (struct token t = lexer_next(&from); t.text < p->head->text; t = lexer_next(&from))
        take_comment(h, &t);
    if (p->kind == PIECE_MARK)
        take_comment(h, p->head);
    else if (p->kind == PIECE_STATEMENT)
        take_statement(h, p->head);
}

void headings_skip_piece(struct headings *h)
{
    h->open_line = 0;
}

unsigned headings_find_reversal(const struct headings *h, bool has_marked_parts)
{
    if (h->series != NULL && (has_marked_parts || !h->mentions_up))
        return 0;
    return h->has_up && h->leading_line != 0 && !has_marked_parts ? h->leading_line : h->later_line;
}
