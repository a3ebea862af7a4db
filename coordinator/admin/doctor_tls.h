/* doctor_tls: doctor's findings about the daemons' modes of TLS and their certificates. */
#ifndef ASSENT_ADMIN_DOCTOR_TLS_H
#define ASSENT_ADMIN_DOCTOR_TLS_H

#include "coordinator/admin/request.h"

/* Checks the nodes. Adds the member "tls" to the answer: {mode, nodes: [{node, mode, expiry_s, error}]}. */
void doctor_check_tls(struct admin_request *rq, cJSON *findings);
/* Checks an agent by its answer to QUESTION_DIAGNOSE. Adds nothing if `answer` is NULL or has no mode. */
void doctor_check_agent_tls(const struct admin_request *rq, const char *agent, const cJSON *answer,
                            cJSON *findings);

#endif
