/* doctor_backups: reports each node's daily backup in `txadmin doctor`. */
#ifndef ASSENT_ADMIN_DOCTOR_BACKUPS_H
#define ASSENT_ADMIN_DOCTOR_BACKUPS_H

#include "coordinator/admin/request.h"

/* Appends findings from the reports of the nodes that are up. */
void doctor_check_backups(const struct admin_request *rq, cJSON *findings);

#endif
