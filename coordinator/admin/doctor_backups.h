/* doctor_backups: what the command doctor says about the nodes' daily backups. */
#ifndef ASSENT_ADMIN_DOCTOR_BACKUPS_H
#define ASSENT_ADMIN_DOCTOR_BACKUPS_H

#include "coordinator/admin/request.h"

/* Appends findings from the reports of the nodes that are up. */
void doctor_check_backups(const struct admin_request *rq, cJSON *findings);

#endif
