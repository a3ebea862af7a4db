/* survey: which of the group's nodes and agents answer now. */
#ifndef ASSENT_TXADMIN_RESTORE_SURVEY_H
#define ASSENT_TXADMIN_RESTORE_SURVEY_H

#include "coordinator/txadmin/group/machines.h"
#include "libtx/shared/net/server_list.h"

/* A running node that has a group's data. */
struct sighting {
    char name[MACHINE_ADDRESS_SIZE]; /* its machine's host, or else its address */
    const struct machine *machine;   /* NULL: this machine's list lacks it */
    cJSON *status;
};

/* Starts zeroed. */
struct survey {
    struct address_list extras; /* addresses to ask besides those of the machines, whose list may be old */
    struct sighting nodes[MACHINE_LIMIT + COORDINATOR_LIMIT];
    size_t n;
    bool is_up[MACHINE_LIMIT]; /* by the machine's place in its list: its node's or its agent's port is open */
    bool is_empty[MACHINE_LIMIT]; /* by the machine's place in its list: its node answers, and has no data */
    size_t n_other_agents;        /* other machines whose agent's usual port is open */
};

/* Adds an address to the survey, unless the survey already has it or is full. */
void survey_add_address(struct survey *v, const char *address);
/* Replaces the results. Corrects a machine's address if its node answers only at an extra one. Fails if a
 * machine's port is open but gives no status, because a leader could be behind it. */
int survey_take(struct survey *v, struct machines *m, const struct arguments *a, struct tx_error *e);
/* Returns NULL if the machine's node does not answer, or is empty. */
const struct sighting *survey_find(const struct survey *v, const struct machine *one);
/* Returns a node of another machine, or NULL. */
const struct sighting *survey_find_other(const struct survey *v, const struct machine *self);
/* Returns a node that knows a leader, and has another log than `one`, or NULL. */
const struct sighting *survey_find_rival(const struct survey *v, const struct sighting *one);
/* Sets *leader to NULL if no node knows of one. Fails if it does not answer, or if two logs have leaders. */
int survey_find_leader(const struct survey *v, const struct sighting **leader, struct tx_error *e);
void survey_release(struct survey *v);

bool sighting_has_same_log(const struct sighting *one, const struct sighting *other);
/* Returns the ledger's generation, which is 0 if the group was never restored. */
uint64_t sighting_generation(const struct sighting *node);
/* Returns the entry of the machine's node among the members that this node knows, or NULL. */
const cJSON *sighting_find_member(const struct sighting *node, const struct machine *one);

#endif
