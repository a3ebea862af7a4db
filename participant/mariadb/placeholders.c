/* placeholders: splits a statement into tokens, and wraps a cast around each placeholder that MySQL would
 * misread. */
#include "participant/mariadb/placeholders.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "libtx/shared/db/values.h"
#include "libtx/shared/util/memory.h"

enum {
    CAST_SIZE = 48,
    SCALE_LIMIT = 30, /* most digits after the point in a cast to DECIMAL */
    DEPTH_LIMIT = 64, /* parentheses from this depth on count as one level */
};

/* Tokens */

/* A word, a quoted text, or any other single character. The statement's end has length 0. */
struct token {
    const char *text;
    size_t len;
};

/* Skips blanks and comments. Of an executable comment it skips only the markers. */
static const char *token_skip(const char *s)
{
    for (;;) {
        if (isspace((unsigned char)*s)) {
            s++;
        } else if (*s == '#' || (strncmp(s, "--", 2) == 0 && (unsigned char)s[2] <= ' ')) {
            s += strcspn(s, "\n");
        } else if (strncmp(s, "/*!", 3) == 0) {
            s += 3 + strspn(s + 3, "0123456789");
        } else if (strncmp(s, "*/", 2) == 0 && s[2] != '*') {
            s += 2;
        } else if (strncmp(s, "/*", 2) == 0) {
            const char *end = strstr(s + 2, "*/");

            s = end != NULL ? end + 2 : s + strlen(s);
        } else {
            return s;
        }
    }
}

static bool token_is_word_byte(char c)
{
    return isalnum((unsigned char)c) || c == '_' || c == '$' || (unsigned char)c >= 0x80;
}

static struct token token_after(struct token previous, bool has_escapes)
{
    const char *s = token_skip(previous.text + previous.len);
    size_t n = *s != '\0';

    if (*s == '\'' || *s == '"' || *s == '`') {
        while (s[n] != '\0' && s[n] != *s)
            n += has_escapes && *s != '`' && s[n] == '\\' && s[n + 1] != '\0' ? 2 : 1;
        n += s[n] != '\0';
    }
    while (token_is_word_byte(*s) && token_is_word_byte(s[n]))
        n++;
    return (struct token){s, n};
}

/* `words` ends with NULL. */
static bool token_is_any(struct token t, const char *const *words)
{
    while (*words != NULL && (strlen(*words) != t.len || strncasecmp(t.text, *words, t.len) != 0))
        words++;
    return *words != NULL;
}

/* Where a placeholder stands */

/* The kind of value that a function would misread: a date as a time of day, or a time of day as a date. */
enum misread { MISREADS_NOTHING, MISREADS_DATE, MISREADS_TIME_OF_DAY };

/* The context of the current token. A placeholder that is a whole item of a list gets no cast. Either its
 * column gives it the right type, or the grammar allows no cast, as after LIMIT or for a procedure's OUT
 * parameter. */
struct place {
    struct token previous;
    size_t depth;
    bool is_list[DEPTH_LIMIT + 1]; /* for each level of parentheses */
    enum misread misreads[DEPTH_LIMIT + 1];
    /* IN_ROWS: parentheses at the top level hold a row, or a procedure's arguments. */
    enum { BEFORE_ROWS, IN_ROWS, AFTER_ROWS } part;
};

static size_t place_level(const struct place *p)
{
    return p->depth < DEPTH_LIMIT ? p->depth : DEPTH_LIMIT;
}

/* Returns what is misread inside the parenthesis that opens next. */
static enum misread place_find_misread(const struct place *p)
{
    static const char *const take_times[] = {"ADDTIME", "SUBTIME", "TIMEDIFF", NULL};
    static const char *const take_dates[] = {"HOUR",        "MINUTE",  "SECOND",  "MICROSECOND", "TIME",
                                             "TIME_FORMAT", "EXTRACT", "CAST",    "CONVERT",     "DATE_ADD",
                                             "DATE_SUB",    "ADDDATE", "SUBDATE", NULL};
    static const char *const before_argument[] = {"(", ",", "FROM", NULL};

    if (token_is_any(p->previous, before_argument))
        return p->misreads[place_level(p)];
    if (token_is_any(p->previous, take_times))
        return MISREADS_DATE;
    return token_is_any(p->previous, take_dates) ? MISREADS_TIME_OF_DAY : MISREADS_NOTHING;
}

static void place_advance(struct place *p, struct token t)
{
    static const char *const clauses[] = {"LIMIT", "BY", "ROWS", "RANGE", NULL};
    static const char *const openers[] = {"IN", "NTILE", "LAG", "LEAD", "NTH_VALUE", NULL};
    static const char *const rows[] = {"VALUES", "CALL", NULL}, *const after_rows[] = {"ON", NULL};

    if (*t.text == '(') {
        enum misread misread = place_find_misread(p);

        p->depth++;
        p->misreads[place_level(p)] = misread;
        p->is_list[place_level(p)] =
            token_is_any(p->previous, openers) || (p->depth == 1 && p->part == IN_ROWS);
    } else if (*t.text == ')' && p->depth > 0) {
        p->depth--;
    } else if (token_is_any(t, clauses)) {
        p->is_list[place_level(p)] = true;
    } else if (p->depth == 0 && p->part == BEFORE_ROWS && token_is_any(t, rows)) {
        p->part = IN_ROWS;
    } else if (p->depth == 0 && token_is_any(t, after_rows)) {
        p->part = AFTER_ROWS;
    }
    p->previous = t;
}

static bool place_is_expression(const struct place *p, struct token next)
{
    static const char *const operators[] = {"+", "-", "*", "/", "%", "DIV", "MOD", "THEN", "ELSE", NULL};

    return !p->is_list[place_level(p)] || token_is_any(p->previous, operators) || token_is_any(next, operators);
}

/* Beside an INTERVAL, MySQL would take 10:00:00 for a date in 2010. */
static enum misread place_misreads(const struct place *p, struct token next, bool has_escapes)
{
    static const char *const signs[] = {"+", "-", NULL};

    for (int i = 0; *p->previous.text == '(' && *next.text == ')' && i < DEPTH_LIMIT; i++)
        next = token_after(next, has_escapes);
    if (token_is_any(p->previous, signs) || token_is_any(next, signs))
        return MISREADS_TIME_OF_DAY;
    return p->misreads[place_level(p)];
}

/* Casts */

/* Returns the cast to the type that the number has as a literal. */
static const char *cast_number(const char *text, char room[CAST_SIZE])
{
    char plain[VALUE_NUMBER_SIZE], *end;
    const char *digits;
    size_t whole, scale;
    uint64_t bits;

    if (!value_expand_number(text, plain))
        return "?"; /* the value is refused when it is bound */
    errno = 0;
    bits = *plain == '-' ? (uint64_t)strtoll(plain, &end, 10) : strtoull(plain, &end, 10);
    if (errno == 0 && *end == '\0')
        return *plain != '-' && bits > INT64_MAX ? "CAST(? AS UNSIGNED)" : "CAST(? AS SIGNED)";
    digits = plain + (*plain == '-');
    whole = strcspn(digits, ".");
    scale = digits[whole] == '.' ? strlen(digits + whole + 1) : 0;
    if (scale > SCALE_LIMIT)
        return "(? + 0.0)"; /* the placeholder gets the other operand's type */
    snprintf(room, CAST_SIZE, "CAST(? AS DECIMAL(%u,%u))", (unsigned)(whole + scale), (unsigned)scale);
    return room;
}

/* Dates and times arrive as text, and CONCAT() keeps them strings. Only a value that would be misread gets it,
 * because MySQL compares its result with a TIME column as text, and ignores an offset from UTC in it. */
static const char *cast_value(const struct rm_statement *s, int i, enum misread misread, char room[CAST_SIZE])
{
    enum txn_type type = rm_value_type(s, i);
    const char *text = s->values[i];
    size_t n;

    if (text == NULL || type == TXN_FLOAT || type == TXN_BYTES)
        return "?";
    if (type == TXN_NUMBER)
        return cast_number(text, room);
    if (misread == MISREADS_NOTHING)
        return "?";
    n = strspn(text, "0123456789");
    return n > 0 && text[n] == (misread == MISREADS_DATE ? '-' : ':') ? "CONCAT(?)" : "?";
}

char *placeholders_cast(const struct rm_statement *s, bool has_escapes)
{
    char *sql = memory_require(strlen(s->text) + (size_t)s->n_values * CAST_SIZE + 1, 1, "a statement");
    char *end = sql, room[CAST_SIZE];
    const char *rest = s->text;
    struct place place = {.previous = {s->text, 0}, .is_list = {true}};
    struct token t = token_after(place.previous, has_escapes);
    int n = 0;

    while (t.len > 0) {
        struct token next = token_after(t, has_escapes);

        n += *t.text == '?';
        if (*t.text == '?' && n <= s->n_values && place_is_expression(&place, next)) {
            end = mempcpy(end, rest, (size_t)(t.text - rest));
            if (end > sql && token_is_word_byte(end[-1]))
                *end++ = ' ';
            end = stpcpy(end, cast_value(s, n - 1, place_misreads(&place, next, has_escapes), room));
            rest = t.text + 1;
        }
        place_advance(&place, t);
        t = next;
    }
    memcpy(end, rest, strlen(rest) + 1);
    if (n == s->n_values)
        return sql;
    free(sql);
    return NULL;
}
