/* history: what the commands that read the history share. */
#ifndef ASSENT_ADMIN_HISTORY_H
#define ASSENT_ADMIN_HISTORY_H

#include "coordinator/admin/request.h"
#include "coordinator/history/search.h"

/* A search for a request. The caller embeds it in its own state, zeroed. */
struct admin_search {
    struct history_job job; /* must be first, because it is cast to this struct */
    struct admin_request *request;
    /* The caller sets the filter, `take` and `arg`. ◆ `take` runs on the history's thread, so it must not touch
     * the request, the leader or the ledger. */
    struct history_search search;
    uint64_t until_ms; /* the time of the newest entry that the search covers */
    /* Runs on the loop. The request stays open during the call. */
    void (*done)(struct admin_search *s);
};

/* Reads the question's {since_ms, until_ms, application, name, id, id_or_name, resource, after}. */
int admin_search_read(struct admin_search *s, const struct admin_request *rq, struct tx_error *e);
/* Starts a page that takes about `within_ms` at most. After an error `done` is not called. TX_EREFUSED: the
 * node keeps no history. TX_EBUSY: it is stalled. */
int admin_search_begin(struct admin_search *s, struct admin_request *rq, unsigned within_ms,
                       struct tx_error *e);
/* Adds to the answer what the page covers, as "covered": {from_ms, until_ms, whole, restored_ms, gaps:
 * [{from_ms, until_ms}]}. If the history has more, adds "next", which is the next question's "after". */
void admin_search_add_coverage(const struct admin_search *s);

/* Returns a decision's JSON, which the caller frees with cJSON_free(); NULL: out of memory. Any thread may call
 * it. */
char *admin_history_print(const struct history_item *item);

enum { ADMIN_PAGE_MS = 300 /* for admin_search_begin(), if txadmin asks for the further pages */ };

#endif
