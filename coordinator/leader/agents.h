/* agents: which agents are alive, and the answers to their PULLs.
 *
 * A PULL is the request that an agent keeps open to get tasks. The leader answers it every time there are
 * tasks, until the agent's next PULL replaces it, so a task never waits for a PULL. */
#ifndef ASSENT_LEADER_AGENTS_H
#define ASSENT_LEADER_AGENTS_H

#include "coordinator/leader/leader_internal.h"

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
/* Counts every agent as heard from just now. */
void agents_refresh(struct leader *ld);
void agents_tick(struct leader *ld);
/* Answers the open PULLs of agents that have tasks. */
void agents_flush(struct leader *ld);
void agents_clear(struct leader *ld, bool notify);

/* Returns whether two agents were heard under this name recently. */
bool agents_has_name_clash(const struct leader *ld, const struct known_agent *a);

/* A resource that an agent offers without permission. */
struct denied_resource {
    char resource[NAME_LIMIT + 1], agent[NAME_LIMIT + 1], key_name[NAME_LIMIT + 1], text[TEXT_LIMIT + 1];
    uint8_t key[KEY_SIZE];
    uint64_t heard_ms;
    bool is_unlogged; /* leader_take_denial() has not returned this denial yet */
    UT_hash_handle hh;
};

/* Returns why an agent that offers the resource may not serve it; NULL if there is no such agent. */
const char *agents_why_denied(const struct leader *ld, const char *resource);

#endif
