/* carry: the settings and files that travel in a folder. Its content gets these members:
 *
 *   "directory"                        the node's directory on the machine that wrote it
 *   "written_ms"                       when it did so; later than all that it had sent or received before
 *   "txcoordd.conf", "txagentd.conf"   the settings, except those that belong to one machine
 *   "files"                            the files in that directory which the agent's settings name, in hex
 *
 * A file outside that directory does not travel. The operator must put it on each machine. */
#ifndef ASSENT_TXADMIN_GROUP_CARRY_H
#define ASSENT_TXADMIN_GROUP_CARRY_H

#include "coordinator/txadmin/setup/setup.h"

/* `resources` is the group's list. Prints the files that do not travel. */
int carry_pack(const struct setup *s, const cJSON *resources, cJSON *content, struct tx_error *e);
/* The same for this machine's own folder, which shares nothing. It keeps the date of the last exchange, and
 * gets the record of that as "shared", so that the successor knows which values are the operator's own. */
int carry_save(const struct setup *s, const cJSON *resources, cJSON *content, struct tx_error *e);
bool carry_is_outdated(const struct setup *s, const cJSON *content);
/* Appends the paths that the agent's settings name to the array. */
int carry_list_paths(const struct setup *s, cJSON *paths, struct tx_error *e);
/* Adapts the content's paths to this node's directory. Fails if a file is missing here, or if this machine has
 * seen newer content. */
int carry_adapt(const struct setup *s, cJSON *content, struct tx_error *e);
/* Installs the settings and files. If the node has joined before, it takes only the databases, the
 * statements and the files.
 * Whatever the operator has set or changed on this machine stays, and is printed. So does a valid password
 * (passwords.h), which also replaces the outdated one in `content`. */
int carry_unpack(const struct setup *s, const cJSON *content, bool has_joined, struct tx_error *e);
/* Returns a file of the node's directory in hex, or NULL with errno set. The caller frees it. */
char *carry_read_hex(const struct setup *s, const char *name);
/* Writes only the setting tls, for each daemon that lacks it. */
int carry_unpack_tls(const struct setup *s, const cJSON *content, struct tx_error *e);

#endif
