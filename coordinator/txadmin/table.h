/* table: collects cells, then prints them in aligned columns. On a terminal, lines that are too wide are cut,
 * not wrapped. */
#ifndef ASSENT_TXADMIN_TABLE_H
#define ASSENT_TXADMIN_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { TABLE_COLUMNS = 12 };

struct table {
    size_t columns, cells, cap;
    char **text;               /* the cells, row by row, starting with the headings */
    bool right[TABLE_COLUMNS]; /* whether the column is aligned right */
    bool is_uncut;
    size_t *widths; /* of the columns, in what has been printed; NULL before that */
    bool has_printed_headings;
};

/* Starts a table. The headings are separated by "|"; a column whose heading starts with ">" is aligned right.
 */
void table_init(struct table *t, const char *headings);
/* Starts a table of any number of columns, whose lines are never cut. Its first cells are the headings. */
void table_init_uncut(struct table *t, size_t columns);
/* Adds a copy of the cell. Replaces characters that could control the terminal by blanks. A row is complete
 * when it has as many cells as there are headings. */
void table_add(struct table *t, const char *cell);
void table_add_number(struct table *t, uint64_t v);
bool table_empty(const struct table *t);
/* Prints the rows so far and drops them, for a table that is too long to keep. Later rows get no headings, and
 * their columns never get narrower. */
void table_flush(struct table *t);
/* Prints the table to standard output, unless it has no rows, and frees it. */
void table_print(struct table *t);

#endif
