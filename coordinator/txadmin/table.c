/* table: measures the cells of a table, and prints them to fit the terminal. */
#include "coordinator/txadmin/table.h"

#include <inttypes.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"

enum {
    GAP = 2,
    UNCUT_WIDTH_LIMIT = 200, /* a longer cell does not widen its column in an uncut table */
};

/* Returns how many bytes of `s` fit into `room` columns, and sets *width to their columns. A character that the
 * C library does not know takes one column. */
static size_t fit(const char *s, size_t room, size_t *width)
{
    size_t n = 0;

    for (*width = 0; s[n] != '\0'; n += utf8_length(s + n)) {
        wchar_t c;
        int known = mbtowc(&c, s + n, utf8_length(s + n)) > 0 ? wcwidth(c) : -1;
        size_t columns = known >= 0 ? (size_t)known : 1;

        if (*width + columns > room)
            break;
        *width += columns;
    }
    return n;
}

static size_t width_of(const char *s)
{
    size_t width;

    (void)fit(s, SIZE_MAX, &width);
    return width;
}

/* Returns 0 if the output is not a terminal: then lines may have any length. */
static size_t terminal_width(void)
{
    struct winsize w;

    return isatty(STDOUT_FILENO) && ioctl(STDOUT_FILENO, TIOCGWINSZ, &w) == 0 ? w.ws_col : 0;
}

void table_init(struct table *t, const char *headings)
{
    char *copy = strdup(headings), *rest = copy, *cell;

    memset(t, 0, sizeof *t);
    while ((cell = strsep(&rest, "|")) != NULL && t->columns < TABLE_COLUMNS) {
        t->right[t->columns] = *cell == '>';
        table_add(t, *cell == '>' ? cell + 1 : cell);
        t->columns++;
    }
    free(copy);
}

void table_init_uncut(struct table *t, size_t columns)
{
    *t = (struct table){.columns = columns, .is_uncut = true};
}

void table_add(struct table *t, const char *cell)
{
    char *copy = strdup(cell);

    if (t->cells == t->cap) {
        t->cap = t->cap == 0 ? 64 : t->cap * 2;
        t->text = realloc(t->text, t->cap * sizeof *t->text);
    }
    if (copy == NULL || t->text == NULL)
        memory_exhausted("a table");
    utf8_make_line(copy);
    t->text[t->cells++] = copy;
}

void table_add_number(struct table *t, uint64_t v)
{
    char text[32];

    snprintf(text, sizeof text, "%" PRIu64, v);
    table_add(t, text);
}

bool table_empty(const struct table *t)
{
    return t->cells <= t->columns;
}

/* Prints one cell. `room` is the number of columns left on the terminal, 0 if there is no limit. Returns how
 * many columns it took. */
static size_t print_cell(const char *cell, size_t width, bool right, bool last, size_t room)
{
    size_t n = width_of(cell), pad = width > n ? width - n : 0;

    if (room > 0 && n > room) {
        printf("%.*s…", (int)fit(cell, room - 1, &n), cell);
        return room;
    }
    printf("%*s%s%*s", right ? (int)pad : 0, "", cell, right || last ? 0 : (int)pad, "");
    return width;
}

static void print_row(const struct table *t, char *const *row, const size_t *widths, size_t terminal)
{
    size_t taken = 0;

    for (size_t c = 0; c < t->columns; c++) {
        if (c > 0 && terminal > 0 && taken + GAP >= terminal)
            break;
        if (c > 0)
            taken += (size_t)printf("%*s", GAP, "");
        taken += print_cell(row[c], widths[c], c < TABLE_COLUMNS && t->right[c], c + 1 == t->columns,
                            terminal > 0 ? terminal - taken : 0);
    }
    printf("\n");
}

void table_flush(struct table *t)
{
    size_t terminal = t->is_uncut ? 0 : terminal_width();
    locale_t utf8, before;

    if (table_empty(t))
        return;
    if (t->widths == NULL)
        t->widths = memory_require(t->columns + 1, sizeof *t->widths, "a table");
    /* The cells are UTF-8, whatever the user's locale is. uselocale() ignores a locale that is missing. */
    utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    before = uselocale(utf8);
    for (size_t i = 0; i < t->cells; i++) {
        size_t n = width_of(t->text[i]);

        if (n > t->widths[i % t->columns] && (!t->is_uncut || n <= UNCUT_WIDTH_LIMIT))
            t->widths[i % t->columns] = n;
    }
    for (size_t i = t->has_printed_headings ? t->columns : 0; i + t->columns <= t->cells; i += t->columns)
        print_row(t, t->text + i, t->widths, terminal);
    t->has_printed_headings = true;
    uselocale(before);
    if (utf8 != NULL)
        freelocale(utf8);
    while (t->cells > t->columns)
        free(t->text[--t->cells]);
}

void table_print(struct table *t)
{
    table_flush(t);
    for (size_t i = 0; i < t->cells; i++)
        free(t->text[i]);
    free(t->text);
    free(t->widths);
    memset(t, 0, sizeof *t);
}
