/* key_delivery: adds a key, and waits until all programs have received a coordinator's.
 *
 * Applications and agents trust only the coordinators' keys that a coordinator has sent them. If a node
 * switches to its new key before they have received it, they refuse that node. If all nodes do so, applications
 * and agents are locked out. */
#ifndef ASSENT_TXADMIN_KEY_DELIVERY_H
#define ASSENT_TXADMIN_KEY_DELIVERY_H

#include "coordinator/txadmin/txadmin.h"

cJSON *key_add_question(const char *name, const char *roles, const char *key, const char *resources);
/* Returns the question that lets the keys of this name send statements to these resources. */
cJSON *key_grant_question(const char *name, const char *resources, bool unless_withdrawn);
/* Call this with the answer to `key add` for a coordinator's key. Waits until all sessions and agents have
 * received the key, at most for a->timeout_ms, or 15 s if no timeout was given. Adds "untold" to the answer,
 * the number of those that have not received it, and prints their names. */
void key_await_delivery(const struct arguments *a, cJSON *answer);

#endif
