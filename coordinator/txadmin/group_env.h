/* group_env: the file beside the keys file in which setup lists a group's coordinators, and its mode of
 * TLS. Shells and systemd's EnvironmentFile= can read it too. */
#ifndef ASSENT_TXADMIN_GROUP_ENV_H
#define ASSENT_TXADMIN_GROUP_ENV_H

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/util/err.h"

#define GROUP_ENV_FILE "group.env"
#define GROUP_ENV_VARIABLE "ASSENT_COORDINATORS"
#define GROUP_ENV_TLS "ASSENT_TLS"

enum { GROUP_ENV_LIST_SIZE = 4096 };

/* Without such a file, writes the address of the coordinator whose settings are beside the keys file. Leaves
 * `list` unchanged with --insecure. */
int group_env_read(const struct arguments *a, char list[GROUP_ENV_LIST_SIZE], struct tx_error *e);
/* Returns the rest of the line after its indentation and a shell's "export". */
char *group_env_skip_export(char *line);

#endif
