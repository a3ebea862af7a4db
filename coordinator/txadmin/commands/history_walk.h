/* history_walk: goes through the coordinator's history page by page, and says which period the pages cover. */
#ifndef ASSENT_TXADMIN_HISTORY_WALK_H
#define ASSENT_TXADMIN_HISTORY_WALK_H

#include <stdio.h>

#include "coordinator/txadmin/txadmin.h"

struct history_walk {
    /* Gets each page, borrowed, and may change the question for the next. Returns false to end the walk. Its
     * texts are not cleaned for a terminal. */
    bool (*take)(struct history_walk *w, cJSON *page);
    cJSON *question;
    cJSON *covered; /* the sum of the pages' "covered" */
};

/* Adds --since and --until to the question. Prints the error if one is no time. */
enum exit_status history_walk_add_period(const struct arguments *a, struct history_walk *w);
/* Asks for the pages, with progress. After any status but EXIT_DONE the error is printed, with --json also as
 * one line of JSON. */
enum exit_status history_walk_run(const struct arguments *a, struct history_walk *w);
/* With --json, prints the last message of complain() as one line with "ok": false. */
void history_walk_print_failure(const struct arguments *a, int code);
void history_walk_release(struct history_walk *w);

/* Returns whether the pages have a gap, span a restore, cover nothing, or begin after the question's --since.
 */
bool history_walk_is_incomplete(const struct history_walk *w);
/* Prints the period and its gaps as sentences. */
void history_walk_print_period(const struct history_walk *w, FILE *to);

/* Adds "time" to a transaction of the history, as a text. Returns that text. */
const char *history_add_time(cJSON *transaction);
/* Writes the resources of a transaction's branches, each once, but not `except`. Returns `out`, or "-". */
const char *history_list_resources(const cJSON *transaction, const char *except, char *out, size_t size);
/* Prints one line of JSON. */
void history_print_line(const cJSON *o);

#endif
