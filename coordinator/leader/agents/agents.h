/* agents: which agents are alive, and the answers to their PULLs.
 *
 * A PULL is the request that an agent keeps open to get tasks. The leader answers it every time there are
 * tasks, until the agent's next PULL replaces it, so a task never waits for a PULL. */
#ifndef ASSENT_LEADER_AGENTS_AGENTS_H
#define ASSENT_LEADER_AGENTS_AGENTS_H

#include "coordinator/leader/core/state.h"

extern const struct leader_part agents_part;

/* Records who sent this PULL and which resources it serves. Returns NULL if the PULL is outdated, or after
 * answering it with an error. */
struct known_agent *agents_heard(struct leader *ld, const struct sender *sender, const struct reply_to *from,
                                 const struct wire_pull *m);
/* Keeps the PULL open for tasks. Call it after its reports were handled. */
void agents_wait(struct leader *ld, struct known_agent *a, const struct reply_to *from,
                 const struct wire_pull *m);

/* The clients' keys have changed: sends them to the agents. */
void agents_keys_changed(struct leader *ld);
/* Agents with keys of this name may now serve more resources. Asks them to list their resources again. */
void agents_granted(struct leader *ld, const char *key_name);
/* Removes the agent with this key; its tasks go to the next agent. Also sends the changed keys to the
 * others. */
void agents_revoked(struct leader *ld, const uint8_t key[KEY_SIZE]);

#endif
