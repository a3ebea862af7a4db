/* doctor_backups: what the command doctor says about the backups of assent-backup.timer. */
#ifndef ASSENT_ADMIN_DOCTOR_BACKUPS_H
#define ASSENT_ADMIN_DOCTOR_BACKUPS_H

#include "coordinator/admin/request.h"

/* Appends one finding, from the reports of the nodes that are up. */
void doctor_check_backups(const struct admin_request *rq, cJSON *findings);

#endif
