/* observer: answers the status page's HTTP requests. It runs txadmin's verbs with the read-only role observer.
 *
 * In an outage many people open the page, while node and databases are at their busiest. So viewers share each
 * answer for a while, and only a few questions wait for agents at once. The observer has its own struct admin,
 * so viewers do not count against the limit on operators' questions. */
#ifndef ASSENT_OBSERVER_H
#define ASSENT_OBSERVER_H

#include "coordinator/admin/admin.h"
#include "libtx/shared/daemon/http.h"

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
/* Free the leader first, as for admin_free(). */
void observer_release(struct observer *o);
/* Answers the request, now or later, with admin's JSON; a refusal has "ok": false. If `asks_agents` is set, the
 * question counts against OBSERVER_INQUIRY_LIMIT, and gets status 429 beyond that. */
void observer_ask(struct observer *o, const struct http_request *request, const char *question,
                  bool asks_agents, uint64_t wall_ms);

#endif
