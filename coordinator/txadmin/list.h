/* list: fetches a list from the coordinator page by page, and prints it. */
#ifndef ASSENT_TXADMIN_LIST_H
#define ASSENT_TXADMIN_LIST_H

#include "coordinator/txadmin/table.h"
#include "coordinator/txadmin/txadmin.h"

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
