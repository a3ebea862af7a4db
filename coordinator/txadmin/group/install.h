/* install: puts a folder's keys and settings into the node's directory. */
#ifndef ASSENT_TXADMIN_GROUP_INSTALL_H
#define ASSENT_TXADMIN_GROUP_INSTALL_H

#include "coordinator/txadmin/group/place.h"

/* Fails if the directory belongs to another installation. Writes nothing. */
int install_check(const struct setup *s, const cJSON *content, struct machines *m, struct tx_error *e);
/* Makes the same check first. Fills in `place`. `node_id` is the number from --replace, or 0. */
int install_folder(const struct setup *s, cJSON *content, struct machines *m, unsigned node_id,
                   struct place *place, struct tx_error *e);

#endif
