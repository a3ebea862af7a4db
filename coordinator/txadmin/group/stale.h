/* stale: compares the databases of a folder with the group's, because the folder may be older than a change.
 *
 * Call these once the folder is installed. They do nothing if `g` has no answers, as during a restore. */
#ifndef ASSENT_TXADMIN_GROUP_STALE_H
#define ASSENT_TXADMIN_GROUP_STALE_H

#include "coordinator/txadmin/group/members.h"
#include "coordinator/txadmin/setup/setup.h"

#define STALE_REMEDY "run setup --group on another member, --join here with its folder, and then --save"

/* Deletes each of the folder's databases from the agent's settings if the group has removed it, and prints it.
 * The agent would otherwise register it again. */
int stale_drop_removed(const struct setup *s, const cJSON *content, const struct members *g,
                       struct tx_error *e);
/* Prints the remedy and returns true if the agent serves this name, but the group has no such database. */
bool stale_report_unknown(const struct setup *s, const struct members *g, const char *name);
/* Only warns of databases that s->resources lacks, because the operator may have taken them away on purpose. */
void stale_warn_of_missing(const struct setup *s, const struct members *g);

#endif
