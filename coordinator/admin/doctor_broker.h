/* doctor_broker: doctor's findings about a message broker, whose agents are the instances of applications. */
#ifndef ASSENT_ADMIN_DOCTOR_BROKER_H
#define ASSENT_ADMIN_DOCTOR_BROKER_H

#include "coordinator/admin/request.h"
#include "coordinator/leader/view/resources.h"

/* Reports whether an instance recovers the broker. */
void doctor_check_broker(const struct leader_resource *r, cJSON *findings);
/* Reports two instances that reach different brokers, according to their replies. */
void doctor_compare_brokers(const struct agent_reply *const *replies, size_t n, cJSON *findings);

#endif
