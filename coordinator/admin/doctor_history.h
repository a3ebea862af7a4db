/* doctor_history: the check of this node's history. */
#ifndef ASSENT_ADMIN_DOCTOR_HISTORY_H
#define ASSENT_ADMIN_DOCTOR_HISTORY_H

#include "coordinator/admin/request.h"

void doctor_check_history(const struct admin_request *rq, cJSON *findings);

#endif
