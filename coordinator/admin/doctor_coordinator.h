/* doctor_coordinator: doctor's checks of the answering node and its group. */
#ifndef ASSENT_ADMIN_DOCTOR_COORDINATOR_H
#define ASSENT_ADMIN_DOCTOR_COORDINATOR_H

#include "coordinator/admin/request.h"

/* Appends to the array `findings`. Works on any node, and asks no other process. */
void doctor_check_coordinator(struct admin_request *rq, cJSON *findings);

#endif
