/* output: see output.h. */
#include "coordinator/txadmin/output.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"

enum { GAP = 2 };

/* Returns the number of UTF-8 characters. Each counts as one column. */
static size_t width_of(const char *s)
{
    size_t n = 0;

    for (; *s != '\0'; s++)
        n += ((unsigned char)*s & 0xc0) != 0x80;
    return n;
}

/* Returns the size in bytes of the first n characters. */
static size_t bytes_of(const char *s, size_t n)
{
    size_t i = 0;

    for (; s[i] != '\0'; i++) {
        if (((unsigned char)s[i] & 0xc0) != 0x80 && n-- == 0)
            break;
    }
    return i;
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

void table_add(struct table *t, const char *cell)
{
    char *copy = strdup(cell);

    if (t->cells == t->cap) {
        t->cap = t->cap == 0 ? 64 : t->cap * 2;
        t->text = realloc(t->text, t->cap * sizeof *t->text);
    }
    if (copy == NULL || t->text == NULL)
        abort();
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
        printf("%.*s…", (int)bytes_of(cell, room - 1), cell);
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
        taken += print_cell(row[c], widths[c], t->right[c], c + 1 == t->columns,
                            terminal > 0 ? terminal - taken : 0);
    }
    printf("\n");
}

void table_print(struct table *t)
{
    size_t widths[TABLE_COLUMNS] = {0}, terminal = terminal_width();

    for (size_t i = 0; i < t->cells; i++) {
        size_t n = width_of(t->text[i]);

        if (n > widths[i % t->columns])
            widths[i % t->columns] = n;
    }
    for (size_t i = 0; !table_empty(t) && i + t->columns <= t->cells; i += t->columns)
        print_row(t, t->text + i, widths, terminal);
    for (size_t i = 0; i < t->cells; i++)
        free(t->text[i]);
    free(t->text);
    memset(t, 0, sizeof *t);
}

/* Prints errors, formats values and asks for confirmations. See txadmin.h. */

static char last_complaint[1024];

void complain(const char *format, ...)
{
    char line[sizeof last_complaint];
    va_list args;

    va_start(args, format);
    utf8_vformat(last_complaint, sizeof last_complaint, format, args);
    va_end(args);
    memcpy(line, last_complaint, sizeof line);
    utf8_make_line(line);
    fprintf(stderr, "txadmin: %s\n", line);
}

const char *complaint(void)
{
    return last_complaint;
}

void clean_texts(cJSON *answer)
{
    cJSON *child;

    if (cJSON_IsString(answer))
        utf8_make_line(answer->valuestring);
    cJSON_ArrayForEach(child, answer)
    {
        clean_texts(child);
    }
}

uint64_t number_of(const cJSON *o, const char *name)
{
    return json_number(json_member(o, name), 0);
}

const char *or_dash(const char *text)
{
    return *text != '\0' ? text : "-";
}

/* Returns one of eight buffers in turn, so that one printf can use several results. */
static char *scratch(size_t *size)
{
    static char texts[8][64];
    static unsigned next;

    *size = sizeof texts[0];
    return texts[next++ % 8];
}

const char *age_text(uint64_t ms)
{
    uint64_t s = ms / 1000;
    size_t size;
    char *out = scratch(&size);

    if (ms < 1000)
        snprintf(out, size, "%" PRIu64 "ms", ms);
    else if (s < 60)
        snprintf(out, size, "%" PRIu64 "s", s);
    else if (s < 3600)
        snprintf(out, size, "%" PRIu64 "m%02" PRIu64 "s", s / 60, s % 60);
    else if (s < 86400)
        snprintf(out, size, "%" PRIu64 "h%02" PRIu64 "m", s / 3600, s / 60 % 60);
    else
        snprintf(out, size, "%" PRIu64 "d%" PRIu64 "h", s / 86400, s / 3600 % 24);
    return out;
}

const char *count_text(uint64_t n, const char *what)
{
    size_t size;
    char *out = scratch(&size);

    snprintf(out, size, "%" PRIu64 " %s%s", n, what, n == 1 ? "" : "s");
    return out;
}

enum exit_status confirm_possible(void)
{
    if (isatty(STDIN_FILENO))
        return EXIT_DONE;
    complain("this verb asks for confirmation, and there is no terminal to ask on; add --yes");
    return EXIT_USAGE;
}

enum exit_status confirm_word(const char *question, const char *word)
{
    char answer[16] = "";

    printf("\n%s\nType \"%s\" to go on: ", question, word);
    fflush(stdout);
    if (fgets(answer, sizeof answer, stdin) != NULL && strcspn(answer, "\n") == strlen(word) &&
        strncmp(answer, word, strlen(word)) == 0 && strchr(answer, '\n') != NULL)
        return EXIT_DONE;
    complain("nothing was done");
    return EXIT_REFUSED;
}

enum exit_status confirm(const char *question)
{
    return confirm_word(question, "yes");
}

/* Fetches and prints a list page by page, for the commands that print a table. */

/* Fetches one page: the items that follow `after` (NULL: from the beginning), at most `room` (0: no limit). */
static enum exit_status fetch_page(const struct arguments *a, const cJSON *question, const char *after,
                                   uint64_t room, cJSON **page)
{
    cJSON *q = cJSON_Duplicate(question, true);

    if (after != NULL)
        cJSON_AddStringToObject(q, "after", after);
    if (room > 0)
        json_add_number(q, "limit", room);
    return caller_ask(a, q, page);
}

void list_move_items(cJSON *from, cJSON *to)
{
    cJSON *item;

    while ((item = cJSON_DetachItemFromArray(from, 0)) != NULL) {
        if (!cJSON_AddItemToArray(to, item))
            cJSON_Delete(item); /* `to` is NULL */
    }
}

enum exit_status list_fetch(const struct arguments *a, const cJSON *question, const char *name, cJSON **answer)
{
    enum exit_status status = fetch_page(a, question, NULL, a->limit, answer);
    cJSON *items, *page, *next;
    uint64_t n;

    if (status != EXIT_DONE)
        return status;
    items = json_member(*answer, name);
    n = (uint64_t)cJSON_GetArraySize(items);
    next = cJSON_DetachItemFromObjectCaseSensitive(*answer, "next");
    while (next != NULL && (a->limit == 0 || n < a->limit)) {
        status = fetch_page(a, question, next->valuestring, a->limit == 0 ? 0 : a->limit - n, &page);
        cJSON_Delete(next);
        if (status != EXIT_DONE) {
            cJSON_Delete(*answer);
            return status;
        }
        n += (uint64_t)cJSON_GetArraySize(json_member(page, name));
        list_move_items(json_member(page, name), items);
        next = cJSON_DetachItemFromObjectCaseSensitive(page, "next");
        cJSON_Delete(page);
    }
    cJSON_DeleteItemFromObjectCaseSensitive(*answer, "truncated");
    cJSON_AddBoolToObject(*answer, "truncated", next != NULL);
    cJSON_Delete(next);
    return EXIT_DONE;
}

void list_print_table(const cJSON *answer, const struct list *l)
{
    const cJSON *items, *item;
    struct table table;

    items = json_member(answer, l->name);
    table_init(&table, l->columns);
    cJSON_ArrayForEach(item, items)
    {
        l->add_row(&table, item);
    }
    if (cJSON_GetArraySize(items) == 0)
        printf("%s\n", l->none);
    table_print(&table);
    if (json_is_true(answer, "truncated"))
        printf("(the first %d of %" PRIu64 ")\n", cJSON_GetArraySize(items), number_of(answer, "total"));
    if (*json_text(answer, "unseen") != '\0')
        printf("(this list may be incomplete: %s)\n", json_text(answer, "unseen"));
}

enum exit_status list_print(const struct arguments *a, cJSON *question, const struct list *l)
{
    cJSON *answer;
    enum exit_status status = list_fetch(a, question, l->name, &answer);

    cJSON_Delete(question);
    if (status != EXIT_DONE)
        return status;
    if (a->json)
        return caller_print_answer(answer);
    list_print_table(answer, l);
    cJSON_Delete(answer);
    return EXIT_DONE;
}
