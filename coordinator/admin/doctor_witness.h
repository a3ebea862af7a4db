/* doctor_witness: doctor's findings on an old image of the group, and on the databases that would notice one.
 */
#ifndef ASSENT_ADMIN_DOCTOR_WITNESS_H
#define ASSENT_ADMIN_DOCTOR_WITNESS_H

#include "coordinator/admin/request.h"

void doctor_check_witnesses(const struct admin_request *rq, cJSON *findings);

#endif
