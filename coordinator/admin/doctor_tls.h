/* doctor_tls: doctor's findings about TLS: the daemons' modes and certificates, and the keys without TLS. */
#ifndef ASSENT_ADMIN_DOCTOR_TLS_H
#define ASSENT_ADMIN_DOCTOR_TLS_H

#include "coordinator/admin/request.h"

/* Checks the nodes and the keys. Adds the member "tls" to the answer: {mode, nodes: [{node, mode, expiry_s}],
 * watched_ms, keys_without_tls: [{name, key, seen_ms, uses_tls_too}], truncated}. */
void doctor_check_tls(struct admin_request *rq, cJSON *findings);
/* Checks an agent by its answer to QUESTION_DIAGNOSE. Adds nothing if `answer` is NULL or has no findings. */
void doctor_check_agent_tls(const struct admin_request *rq, const char *agent, const cJSON *answer,
                            cJSON *findings);

#endif
