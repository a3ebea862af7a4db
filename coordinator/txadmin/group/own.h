/* own: the settings that belong to one machine, and their files. A saved folder has them in this member:
 *
 *   "own": {"txcoordd.conf": {"weight": {"value"},
 *                             "http_tls_key": {"value", "hex", "mode", "user", "group"}},
 *           "txagentd.conf": {…}}
 *
 * A file travels only if it is directly in the node's directory. */
#ifndef ASSENT_TXADMIN_GROUP_OWN_H
#define ASSENT_TXADMIN_GROUP_OWN_H

#include "coordinator/txadmin/setup/setup.h"

/* Prints the files that do not travel. */
int own_pack(const struct setup *s, cJSON *content, struct tx_error *e);
/* Keeps the settings and files that this machine has. Leaves out IP addresses that it lacks, and prints them.
 */
int own_unpack(const struct setup *s, const cJSON *content, struct tx_error *e);
/* These two concern only tls_ca, tls_cert and tls_key. */
bool own_has_authority(const cJSON *content);
int own_unpack_authority(const struct setup *s, const cJSON *content, struct tx_error *e);

#endif
