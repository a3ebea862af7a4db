/* command: starts the operator's command for one database of a snapshot. No shell reads its words. */
#ifndef ASSENT_TXADMIN_COMMAND_H
#define ASSENT_TXADMIN_COMMAND_H

#include <cjson/cJSON.h>
#include <sys/types.h>

/* `resource` is an item of the snapshot's "resources". Returns the process, or 0 after it has complained. */
pid_t command_start(char *const *words, const cJSON *resource);

#endif
