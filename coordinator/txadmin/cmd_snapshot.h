/* cmd_snapshot: starts the operator's command for one database of a snapshot. It runs directly, without a
 * shell. */
#ifndef ASSENT_TXADMIN_CMD_SNAPSHOT_H
#define ASSENT_TXADMIN_CMD_SNAPSHOT_H

#include <cjson/cJSON.h>
#include <sys/types.h>

#endif
