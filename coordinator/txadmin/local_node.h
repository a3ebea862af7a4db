/* local_node: finds the address of this machine's coordinator in its settings file. */
#ifndef ASSENT_TXADMIN_LOCAL_NODE_H
#define ASSENT_TXADMIN_LOCAL_NODE_H

#include "libtx/shared/protocol/protocol.h"

enum { LOCAL_NODE_ADDRESS_SIZE = ADDRESS_LIMIT + 1 };

/* Whether the setting `listen` means all of the machine's addresses. */
bool local_node_is_wildcard(const char *listen);
/* Writes the address at which this machine reaches the coordinator with these settings. Uses the daemon's
 * default if the file is missing or unreadable. Skips broken lines, because txadmin must work despite them. */
void local_node_find(const char *settings_path, char out[LOCAL_NODE_ADDRESS_SIZE]);

#endif
