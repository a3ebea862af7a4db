/* command: starts the operator's command for one database of a snapshot. It runs directly, without a shell. */
#ifndef ASSENT_TXADMIN_COMMAND_H
#define ASSENT_TXADMIN_COMMAND_H

#include <cjson/cJSON.h>
#include <sys/types.h>

/* `resource` is an item of the snapshot's "resources". Returns the child's pid, or prints an error and returns
 * 0. */
pid_t command_start(char *const *words, const cJSON *resource);

#endif
