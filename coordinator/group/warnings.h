/* warnings: logs the signs that a node has lost its group, or that agents share a name. Only group.c uses this
 * header. */
#ifndef ASSENT_GROUP_WARNINGS_H
#define ASSENT_GROUP_WARNINGS_H

#include "coordinator/group/group.h"

/* Logs the warnings that are due. Call it in each round of greetings. */
void warnings_log(struct group *g);

#endif
