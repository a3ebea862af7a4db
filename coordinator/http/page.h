/* page: the status page at "/", and the data that it fetches from "/api/". The browser gets page.css, page.html
 * and page.js as one file, which is part of the program. */
#ifndef ASSENT_HTTP_PAGE_H
#define ASSENT_HTTP_PAGE_H

#include <stdbool.h>

#include "coordinator/admin/admin.h"
#include "libtx/shared/daemon/http.h"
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

#endif
