/* search: goes through the history from the newest item to the oldest, one page at a time. It needs memory for
 * one file. */
#ifndef ASSENT_HISTORY_SEARCH_H
#define ASSENT_HISTORY_SEARCH_H

#include "coordinator/history/store.h"

enum { HISTORY_GAP_LIMIT = 32 /* a page ends after this many gaps */ };

/* An item must meet all conditions. An empty text and a time of 0 are no conditions. */
struct history_filter {
    uint64_t since_ms, until_ms;
    char resource[NAME_LIMIT + 1], application[NAME_LIMIT + 1], name[NAME_LIMIT + 1];
    char id[TXID_TEXT_SIZE];         /* an id, or its beginning or end */
    char id_or_name[TXID_TEXT_SIZE]; /* an item must match it as `id` or as `name` */
    bool wants_events;               /* also the resource's events, even those after until_ms */
};

/* A period in which the history may lack decisions. */
struct history_gap {
    uint64_t from_ms, until_ms;
};

struct history_search {
    struct history_filter filter;
    uint64_t group;       /* completes the items' ids */
    uint64_t deadline_ms; /* by clock_now_ms(); the page ends with the first file after that */
    /* Gets each matching item, borrowed. If it returns false, the page ends, and the next begins with that
     * item.
     */
    bool (*take)(void *arg, const struct history_item *item);
    void *arg;
    /* The page has the items before this place, and moves it to where the next page begins. Its time shows how
     * far back the search has come. */
    struct history_place place;

    bool is_satisfied; /* `take` may set it, to end the page after its item */

    bool is_finished;                           /* the history has nothing older */
    struct history_gap gaps[HISTORY_GAP_LIMIT]; /* those that this page has crossed within the filter's times */
    size_t n_gaps;
};

/* Returns the place behind all items of the entry `index`. */
static inline struct history_place history_place_behind(uint64_t index, uint64_t at_ms)
{
    return (struct history_place){index, UINT32_MAX, at_ms};
}

/* Reads one page. It blocks, like the store's functions. */
void history_search_run(struct history_store *store, struct history_search *s);

#endif
