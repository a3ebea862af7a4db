/* finish: what remains to do once the restored group has a leader. */
#ifndef ASSENT_TXADMIN_RESTORE_FINISH_H
#define ASSENT_TXADMIN_RESTORE_FINISH_H

#include <stdio.h>

#include "coordinator/txadmin/txadmin.h"

struct finishing {
    const struct arguments *group; /* without --json */
    FILE *out;
    size_t n_agents;          /* how many agents are known to run */
    const cJSON *unconfirmed; /* as in ledgers.h; may be NULL */
    bool has_named_lost;      /* the command has --lost */
};

/* Asks the operator whether the original group is gone, unless --yes was given. */
enum exit_status finish_ask_operator(const struct arguments *a);
/* Waits for the agents, carries out the proven decisions, and lists the other transactions by their advice.
 * Adds the members of resolve_all_quietly()'s answer to `result`. EXIT_FINDINGS: something is left. */
enum exit_status finish_resolve(const struct finishing *f, cJSON *result);
void finish_print_reminders(FILE *out);

#endif
