/* headings: reads the comment lines between statements. A line is a heading if only a direction remains without
 * its ornaments, numbers, fillers and an unknown tool's "+name". Up, Down and Rollback may also have a title.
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
    HEADING_BARE_UP, /* only the word "Up", which also makes an earlier HEADING_BARE_DOWN count */
    HEADING_OTHER_UP,
    HEADING_TITLED_UP,
    HEADING_BARE_DOWN,
    HEADING_TITLED_DOWN, /* also the bare word "Rollback" */
    HEADING_OTHER_DOWN,
    /* These two may be plain comments, so they cause only a warning. */
    HEADING_VAGUE_UP,
    HEADING_VAGUE_DOWN,
};

static const struct word {
    const char *text;
    enum heading alone, with_others; /* HEADING_NONE for a filler */
} words[] = {
    {"up", HEADING_BARE_UP, HEADING_OTHER_UP},
    {"upgrade", HEADING_OTHER_UP, HEADING_OTHER_UP},
    {"down", HEADING_BARE_DOWN, HEADING_OTHER_DOWN},
    {"downgrade", HEADING_OTHER_DOWN, HEADING_OTHER_DOWN},
    {"rollback", HEADING_TITLED_DOWN, HEADING_OTHER_DOWN},
    {"forward", HEADING_VAGUE_UP, HEADING_VAGUE_UP},
    {"revert", HEADING_VAGUE_DOWN, HEADING_VAGUE_DOWN},
    {"undo", HEADING_VAGUE_DOWN, HEADING_VAGUE_DOWN},
    {"migration", HEADING_NONE, HEADING_NONE},
    {"migrate", HEADING_NONE, HEADING_NONE},
    {"script", HEADING_NONE, HEADING_NONE},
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
    const struct word *direction = NULL;
    bool has_others = strpbrk(text, DIGITS) != NULL;

    for (text += strspn(text, ORNAMENTS DIGITS); *text != '\0'; text += strspn(text, ORNAMENTS DIGITS)) {
        const struct word *w = find_word(text, strcspn(text, ORNAMENTS DIGITS));

        if (w == NULL || (w->alone != HEADING_NONE && direction != NULL))
            return HEADING_NONE;
        if (w->alone != HEADING_NONE)
            direction = w;
        else
            has_others = true;
        text += strlen(w->text);
    }
    if (direction == NULL)
        return HEADING_NONE;
    return has_others ? direction->with_others : direction->alone;
}

static enum heading read_titled(const char *text)
{
    if (take_word(&text, "rollback"))
        return is_parenthesis(text) ? HEADING_TITLED_DOWN : HEADING_NONE;
    if (take_word(&text, "up")) {
        if (take_word(&text, "migration") || take_word(&text, "- ") || *text == ':' || is_title(text))
            return HEADING_TITLED_UP;
        return HEADING_NONE;
    }
    if (!take_word(&text, "down"))
        return HEADING_NONE;
    (void)take_word(&text, "migration");
    return *skip_ornaments(text) == '\0' || is_title(text) ? HEADING_TITLED_DOWN : HEADING_NONE;
}

/* Returns whether the line is "Rollback:", and the next comment holds that reversal. */
static bool introduces_sql(const char *text, struct lexer after)
{
    char line[LINE_SIZE];
    struct token next;

    if (!take_word(&text, "rollback") || strchr(text, ':') == NULL)
        return false;
    next = lexer_next(&after);
    copy_line(&next, line);
    return is_sql(line);
}

static bool is_letter(char c)
{
    return isalpha((unsigned char)c) || !isascii((unsigned char)c);
}

static bool follows_last_word(const char *text, char c)
{
    size_t n = strlen(text);

    while (n > 0 && !is_letter(text[n - 1]))
        n--;
    return n > 0 && text[n] == c;
}

static bool is_down(enum heading heading)
{
    return heading == HEADING_BARE_DOWN || heading == HEADING_TITLED_DOWN || heading == HEADING_OTHER_DOWN;
}

static enum heading read_heading(const struct token *t, bool continues_sentence, struct lexer after)
{
    char line[LINE_SIZE];
    const char *text;
    enum heading heading;

    copy_line(t, line);
    text = skip_ornaments(line);
    if (*text == '+')
        text += strcspn(text, BLANKS);
    heading = read_direction(text);
    if (heading == HEADING_NONE || (heading == HEADING_OTHER_DOWN && read_titled(text) != HEADING_NONE))
        heading = read_titled(text);
    else if (continues_sentence && islower((unsigned char)*text) && follows_last_word(text, '.'))
        return is_down(heading) || heading == HEADING_VAGUE_DOWN ? HEADING_VAGUE_DOWN : HEADING_VAGUE_UP;
    return heading == HEADING_TITLED_DOWN && introduces_sql(text, after) ? HEADING_VAGUE_DOWN : heading;
}

/* Tracks the line for the warning. Vague headings count here, as well as clear ones. */
static void take_vague(struct headings *h, const struct token *t, enum heading heading, bool is_up)
{
    if (is_up || heading == HEADING_VAGUE_UP) {
        h->has_any_up = true;
        h->any_down_line = 0;
    } else if ((h->has_any_up || h->up == HEADINGS_UP) && (is_down(heading) || heading == HEADING_VAGUE_DOWN)) {
        h->any_down_line = t->line;
    }
}

static void take_comment(struct headings *h, const struct token *t, enum heading heading)
{
    const struct mark m = mark_read(t);
    bool is_up_mark = m.kind == MARK_UP || (m.kind == MARK_FOREIGN_UP && !m.may_be_prose);
    /* Leave "Down migration" to read_heading(), which knows whether SQL follows it. */
    bool is_down_mark = m.kind == MARK_FOREIGN_DOWN && !m.may_be_prose && m.tool != TOOL_NODE_PG_MIGRATE;
    bool is_up = is_up_mark || heading == HEADING_BARE_UP || heading == HEADING_OTHER_UP;

    /* Only warn of this word after dbmate's Up mark, because dbmate runs what follows it. */
    h->has_dbmate_up |= m.kind == MARK_UP && m.tool == TOOL_DBMATE;
    if (h->has_dbmate_up && is_down(heading) &&
        memmem(t->text, t->length, "migrate:downgrade", strlen("migrate:downgrade")) != NULL)
        heading = HEADING_VAGUE_DOWN;
    take_vague(h, t, heading, is_up);
    h->has_dotted_up |= heading == HEADING_BARE_UP && memchr(t->text, '.', t->length) != NULL;
    if (!is_up_mark && heading == HEADING_OTHER_UP) {
        /* Keep another style's Down heading, because its comment may name what it reverses. */
        h->down_line = h->is_down_firm ? h->down_line : 0;
        h->up = HEADINGS_UP;
    } else if (is_up) {
        if (!is_up_mark && h->has_early_work)
            h->reversal_line = h->early_line;
        h->early_line = h->has_early_work ? h->early_line : 0;
        h->up = HEADINGS_UP;
        h->down_line = 0;
    } else if (h->up == HEADINGS_UP) {
        if (is_down_mark || is_down(heading)) {
            h->is_down_firm = heading != HEADING_OTHER_DOWN || (h->is_down_firm && h->down_line != 0);
            h->down_line = t->line;
        }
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
    if (h->warning_line == 0 && !token_is(head, "ROLLBACK"))
        h->warning_line = h->any_down_line;
    h->down_line = h->any_down_line = 0;
    h->has_early_work = h->early_line != 0;
    if (h->up == HEADINGS_TITLED_UP)
        h->up = HEADINGS_UP;
}

/* Returns whether the comment stops in the middle of a sentence. */
static bool is_open_sentence(struct token t)
{
    char line[LINE_SIZE];
    size_t n;

    t.begins_line = true; /* include a remark after a statement */
    copy_line(&t, line);
    n = strlen(line);
    while (n > 0 && strchr(BLANKS, line[n - 1]) != NULL)
        n--;
    while (n > 0 && strchr("-:,()'\"`%", line[n - 1]) != NULL)
        n--;
    return n > 0 && (is_letter(line[n - 1]) || isdigit((unsigned char)line[n - 1])) &&
           read_direction(line) == HEADING_NONE;
}

static bool is_dotted_up_below_words(const struct token *t, const struct token *previous)
{
    return previous->kind == TOKEN_LINE_COMMENT && previous->line + 1 == t->line &&
           *skip_ornaments(previous->text) != '\n' && memmem(t->text, t->length, "up.", strlen("up.")) != NULL;
}

/* Reads no comment inside a statement, where "up" and "down" may label columns or values. */
void headings_take_piece(struct headings *h, const struct piece *p, struct lexer from)
{
    struct token previous = {.kind = TOKEN_END, .text = ""};

    for (struct token t = lexer_next(&from); t.text < p->head->text; t = lexer_next(&from)) {
        bool continues_sentence =
            !h->has_dotted_up && is_open_sentence(previous) && previous.line + 1 == t.line;
        enum heading heading = read_heading(&t, continues_sentence, from);

        /* Keep a Down part open, because this line may belong to its comment. */
        if (heading == HEADING_BARE_UP && (h->down_line != 0 || h->early_line != 0) &&
            is_dotted_up_below_words(&t, &previous))
            heading = HEADING_OTHER_UP;
        take_comment(h, &t, heading);
        previous = t;
    }
    if (p->kind == PIECE_MARK)
        take_comment(h, p->head, read_heading(p->head, false, from));
    else if (p->kind == PIECE_STATEMENT)
        take_statement(h, p->head);
}
