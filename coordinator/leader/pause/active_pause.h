/* active_pause: a pause of the commits in some resources. commit_pause.c owns it, and lends it to backlog.c. */
#ifndef ASSENT_LEADER_PAUSE_ACTIVE_PAUSE_H
#define ASSENT_LEADER_PAUSE_ACTIVE_PAUSE_H

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/core/interface.h"

struct active_pause {
    size_t n_resources;                /* 0: the pause covers all resources */
    char (*resources)[NAME_LIMIT + 1]; /* sorted by active_pause_compare() */
    bool staged_may_commit;            /* transactions that the ledger has as staged need not wait */
    bool overruled;                    /* an operator's COMMIT has bypassed the pause */
    struct active_pause *prev, *next;
};

static inline int active_pause_compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

static inline bool active_pause_covers(const struct active_pause *p, const char *resource)
{
    return p->n_resources == 0 ||
           bsearch(resource, p->resources, p->n_resources, sizeof *p->resources, active_pause_compare) != NULL;
}

#endif
