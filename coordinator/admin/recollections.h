/* recollections: asks the agents what they and their resources remember of a transaction (QUESTION_RECALL). */
#ifndef ASSENT_ADMIN_RECOLLECTIONS_H
#define ASSENT_ADMIN_RECOLLECTIONS_H

#include "coordinator/admin/advice.h"
#include "coordinator/admin/survey.h"

/* The strings are borrowed from the request. */
struct recollections {
    struct recollection items[SURVEY_LIMIT + 1];
    size_t n;
};

/* A request may ask only once. May return TX_ENOMEM. */
int recollections_ask(struct admin_request *rq, const struct txid *id, struct tx_error *e);
/* Decodes the agents' replies. Call it from the request's `before_answer`. */
void recollections_read(const struct admin_request *rq, struct recollections *out);
/* Returns the number of a branch that an agent began and no resource has, prepared or committed; 0: none. */
unsigned recollections_find_unprepared(const struct recollections *all);

#endif
