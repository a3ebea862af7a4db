/* survey: asks the agents of every resource the same question. The results are among the request's `replies`.
 */
#ifndef ASSENT_ADMIN_SURVEY_H
#define ASSENT_ADMIN_SURVEY_H

#include "coordinator/admin/request.h"

enum { SURVEY_LIMIT = 200 /* most questions to ask; stays below the leader's PENDING_LIMIT */ };

enum survey_reach { SURVEY_FIRST_AGENTS, SURVEY_ALL_AGENTS };

/* Asks each resource's first agent, or all of its responsive agents. If that would exceed SURVEY_LIMIT, one
 * more reply without an answer stands for the rest. May return TX_ENOMEM. */
int survey_begin(struct admin_request *rq, const struct agent_question *question, enum survey_reach reach,
                 struct tx_error *e);
/* Appends {resource, agent, `name` | unanswered} to `list` for each reply to a question of this kind. */
void survey_add_replies(const struct admin_request *rq, enum question_kind kind, const char *name, cJSON *list);

#endif
