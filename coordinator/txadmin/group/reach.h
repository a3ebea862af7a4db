/* reach: refuses databases whose settings would lead another machine's agent somewhere else. */
#ifndef ASSENT_TXADMIN_GROUP_REACH_H
#define ASSENT_TXADMIN_GROUP_REACH_H

#include "coordinator/txadmin/setup/setup.h"

/* Checks the databases of this run, and the others in the agent's settings. */
int reach_check_own(const struct setup *s, struct tx_error *e);
/* Checks those that the agent serves from the registry. `resources` is the group's list. */
int reach_check_served(const struct setup *s, const cJSON *resources, struct tx_error *e);

#endif
