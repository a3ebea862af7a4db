/* observer: answers HTTP requests by asking admin what txadmin would ask with an observer's key.
 *
 * In an outage many people open the page, while node and databases are at their busiest. So viewers share each
 * answer for a while, and only a few questions wait for agents at once. The observer has its own struct admin,
 * so it takes none of the places for operators' questions.
 */
#ifndef ASSENT_OBSERVER_H
#define ASSENT_OBSERVER_H

#include "coordinator/admin/admin.h"
#include "libtx/shared/daemon/http/http.h"

enum {
    OBSERVER_ANSWER_LIMIT = 64, /* answers that are kept or awaited */
    OBSERVER_INQUIRY_LIMIT = 3, /* questions that wait for agents */
    OBSERVER_QUESTION_SIZE = 160,
};

#define OBSERVER_TYPE "application/json"

struct observer_answer {
    char question[OBSERVER_QUESTION_SIZE];
    char *json;        /* owned; NULL: none, or it is awaited */
    uint64_t until_ms; /* when it is too old to share */
    size_t n_waiting;
    uint64_t waiting[HTTP_CONNECTION_LIMIT]; /* tickets of requests */
};

/* All zero at first. */
struct observer {
    struct admin *admin;
    uv_loop_t *loop;
    struct http *http; /* NULL: it is closed, and late answers are dropped */
    size_t n_awaited;
    struct observer_answer answers[OBSERVER_ANSWER_LIMIT];
};

/* Ignores the options' `reply` and `ctx`. TX_ENOMEM. */
int observer_open(struct observer *o, uv_loop_t *loop, struct http *http, const struct admin_options *options,
                  struct tx_error *e);
/* Free the leader first, as for admin_free(). */
void observer_release(struct observer *o);
/* Answers the request, now or later, with admin's JSON; a refusal has "ok": false. asks_agents: the question
 * counts against OBSERVER_INQUIRY_LIMIT, and gets status 429 beyond that. */
void observer_ask(struct observer *o, const struct http_request *request, const char *question,
                  bool asks_agents, uint64_t wall_ms);

#endif
