/* page: the status page at "/", and the data that it fetches from "/api/". The browser gets page.css, page.html
 * and page.js as one file, which is part of the program. */
#ifndef ASSENT_HTTP_PAGE_H
#define ASSENT_HTTP_PAGE_H

#include <stdbool.h>

#include "coordinator/admin/admin.h"
#include "libtx/shared/daemon/http.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/histogram.h"

struct page;

/* Everything is borrowed until page_stop(). */
struct page_options {
    uv_loop_t *loop;
    struct http *http;
    struct admin_options admin;
    const struct histogram *appends; /* how long log entries took to commit */
    uint64_t (*wall_ms)(void);
    /* Returns why the node accepts no requests, as a line of text, or NULL if it accepts them. */
    const char *(*unready_reason)(void);
};

/* Adds the HTTP routes and starts recording the history. May return TX_ENOMEM. */
int page_open(struct page **out, const struct page_options *options, struct tx_error *e);
/* Stops recording and answering. Call it together with http_close(). Accepts NULL. */
void page_stop(struct page *p);
/* Call it after the loop has ended and the leader is freed. Accepts NULL. */
void page_free(struct page *p);

/* Answers the status page's HTTP requests. It runs txadmin's commands with the read-only role observer.
 *
 * In an outage many people open the page, while node and databases are at their busiest. So viewers share each
 * answer for a while, and only a few questions wait for agents at once. The observer has its own struct admin,
 * so viewers do not count against the limit on operators' questions. */

enum {
    OBSERVER_ANSWER_LIMIT = 64, /* most answers that are cached or pending */
    OBSERVER_INQUIRY_LIMIT = 3, /* most questions that may wait for agents at once */
    OBSERVER_QUESTION_SIZE = 160,
};

#define OBSERVER_TYPE "application/json"

struct observer_answer {
    char question[OBSERVER_QUESTION_SIZE];
    char *json;        /* the cached answer, owned; NULL until it has arrived */
    uint64_t until_ms; /* when the cached answer expires */
    size_t n_waiting;
    uint64_t waiting[HTTP_CONNECTION_LIMIT]; /* ids of the HTTP requests that wait for this answer */
};

/* The caller must zero this struct before observer_open(). */
struct observer {
    struct admin *admin;
    uv_loop_t *loop;
    struct http *http; /* NULL after the endpoint has closed; late answers are then dropped */
    size_t n_awaited;
    struct observer_answer answers[OBSERVER_ANSWER_LIMIT];
};

/* Ignores the options' `reply` and `ctx`. May return TX_ENOMEM. */
int observer_open(struct observer *o, uv_loop_t *loop, struct http *http, const struct admin_options *options,
                  struct tx_error *e);

/* Throughput and latency of the last ten minutes. The node keeps them, so that the status page also
 * shows what happened before somebody opened it. This module does no I/O. */

enum { HISTORY_STEP_MS = 2000, HISTORY_LIMIT = 300 /* steps */ };

/* The node's counters at one moment. */
struct history_reading {
    uint64_t at_ms, commits, aborts;
    struct histogram appends;
    /* False while the node may lag behind the log. Catching up would look like a burst of commits, so the
     * history omits the step that starts at this reading. */
    bool is_current;
};

/* The difference between two readings. */
struct history_step {
    uint64_t at_ms, span_ms, commits, aborts;
    uint64_t mean_us,
        p99_us; /* latency of log appends, or 0 without any; p99_us is a histogram bucket's bound */
};

/* A ring of the latest steps. A zeroed struct is an empty history. */
struct history {
    struct history_reading last;
    uint64_t n; /* number of steps added so far, including overwritten ones */
    struct history_step steps[HISTORY_LIMIT];
};

void history_add(struct history *h, const struct history_reading *now);
/* Appends {"ok": true, "steps": [[ago_ms, span_ms, commits, aborts, mean_us, p99_us], …]}, oldest first. */
void history_print(const struct history *h, uint64_t now_ms, struct buf *out);

#endif
