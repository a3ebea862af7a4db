/* doctor_broker: doctor's findings about a message broker, whose agents are the instances of applications. */
#ifndef ASSENT_ADMIN_DOCTOR_BROKER_H
#define ASSENT_ADMIN_DOCTOR_BROKER_H

#include "coordinator/leader/view/resources.h"
#include "libtx/shared/util/json.h"

/* Reports whether an instance recovers the broker. */
void doctor_check_broker(const struct leader_resource *r, cJSON *findings);
/* Reports two instances that reach different brokers. `agents` has {answer} under each name, and may be NULL.
 */
void doctor_compare_brokers(const cJSON *agents, cJSON *findings);

#endif
