/* install: puts a folder's keys and settings into the node's directory. */
#ifndef ASSENT_TXADMIN_GROUP_INSTALL_H
#define ASSENT_TXADMIN_GROUP_INSTALL_H

#include "coordinator/txadmin/group/place.h"

/* Opens the directory, and fills in `place`. Before it changes anything, it refuses a directory of another
 * installation. */
int install_folder(struct setup *s, cJSON *content, const struct machines *m, struct place *place,
                   struct tx_error *e);

#endif
