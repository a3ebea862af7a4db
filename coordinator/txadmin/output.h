/* output: collects cells, then prints them in aligned columns. On a terminal, lines that are too wide are cut,
 * not wrapped. */
#ifndef ASSENT_TXADMIN_OUTPUT_H
#define ASSENT_TXADMIN_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "coordinator/txadmin/txadmin.h"

enum { TABLE_COLUMNS = 12 };

struct table {
    size_t columns, cells, cap;
    char **text;               /* the cells, row by row, starting with the headings */
    bool right[TABLE_COLUMNS]; /* whether the column is aligned right */
};

/* Starts a table. The headings are separated by "|"; a column whose heading starts with ">" is aligned right.
 */
void table_init(struct table *t, const char *headings);
/* Adds a copy of the cell. Replaces characters that could control the terminal by blanks. A row is complete
 * when it has as many cells as there are headings. */
void table_add(struct table *t, const char *cell);
void table_add_number(struct table *t, uint64_t v);
bool table_empty(const struct table *t);
/* Prints the table to standard output, unless it has no rows, and frees it. */
void table_print(struct table *t);

/* Fetches and prints a list page by page, for the commands that print a table. */

struct list {
    const char *name;    /* name of the JSON array in the answer */
    const char *columns; /* headings, in the format of table_init() */
    void (*add_row)(struct table *table, const cJSON *item);
    const char *none; /* printed if the list is empty */
};

/* Fetches all pages, up to a->limit items. After EXIT_DONE the caller frees *answer: the first page, with the
 * items of all pages in it. */
enum exit_status list_fetch(const struct arguments *a, const cJSON *question, const char *name, cJSON **answer);
/* Fetches the list as list_fetch() does, and prints it as a table, or as JSON with --json. Frees the question.
 */
enum exit_status list_print(const struct arguments *a, cJSON *question, const struct list *l);
/* Prints the answer of list_fetch() as a table. */
void list_print_table(const cJSON *answer, const struct list *l);

/* Moves all items of the array `from` to the end of `to`. Frees them if `to` is NULL. */
void list_move_items(cJSON *from, cJSON *to);

#endif
