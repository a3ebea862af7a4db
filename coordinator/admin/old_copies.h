/* old_copies: tells an operator which nodes have started on an old copy of their data directory. */
#ifndef ASSENT_ADMIN_OLD_COPIES_H
#define ASSENT_ADMIN_OLD_COPIES_H

#include "coordinator/admin/request.h"

struct admin_old_copies {
    bool stops_commits; /* the other voters that are up are no majority */
    char text[REPLOG_VOTERS * (ADDRESS_LIMIT + 16) + 128];
    const char *remedy;
};

/* Returns whether this node or another one is an old copy, and if so fills `out`. */
bool admin_find_old_copies(const struct admin_request *rq, struct admin_old_copies *out);

#endif
