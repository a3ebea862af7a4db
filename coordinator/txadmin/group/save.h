/* save: describes a member's machine without asking its group. */
#ifndef ASSENT_TXADMIN_GROUP_SAVE_H
#define ASSENT_TXADMIN_GROUP_SAVE_H

#include "coordinator/txadmin/group/machines.h"
#include "coordinator/txadmin/setup/setup.h"

/* Lists the machines that the keys file records, and adds a folder's "keys" and "secrets" to `content`. */
int save_describe(const struct setup *s, struct machines *m, cJSON *content, struct tx_error *e);

#endif
