/* old_copies: words the cause and the remedy for `doctor` and `node list`. */
#include "coordinator/admin/old_copies.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define REPLACE_REMEDY                                                           \
    "move the copy's data directory away. Then follow operations/recover.md in " \
    "the manual"
#define TWIN_REMEDY \
    "move the copy's data directory away, and keep its daemon stopped; the original node is healthy"
#define RESTORE_REMEDY                                                                           \
    "move each copy's data directory away. If no majority can return with current data, follow " \
    "operations/recover.md in the manual, with this node as the survivor"

static bool describe_self(const struct admin_request *rq, struct admin_old_copies *out)
{
    struct replog_status log;

    replog_get_status(rq->with->replog, &log);
    if (!log.is_old_copy)
        return false;
    snprintf(out->text, sizeof out->text,
             "this node runs on an old copy of its data directory, and is stopping");
    out->remedy = "move that directory away, and ask the other nodes for the next step";
    return true;
}

bool admin_find_old_copies(const struct admin_request *rq, struct admin_old_copies *out)
{
    const struct group *g = rq->with->group;
    size_t n, found = 0, lost = 0;
    const struct group_node *nodes = group_nodes(g, &n);

    *out = (struct admin_old_copies){0};
    if (describe_self(rq, out))
        return true;
    for (const struct group_node *node = nodes; node < nodes + n; node++) {
        size_t at = strlen(out->text);

        if (*node->copy_address == '\0')
            continue;
        snprintf(out->text + at, sizeof out->text - at, "%snode %" PRIu64 " at %s",
                 found++ > 0 ? ", and of " : "the group has refused an old copy of ", node->id,
                 node->copy_address);
        lost += !group_alive(g, node) || group_is_old_copy(node);
    }
    out->stops_commits = lost > 0 && MIN(group_voters(g) - lost, group_voters_alive(g)) <= group_voters(g) / 2;
    out->remedy = out->stops_commits ? RESTORE_REMEDY : lost == 0 ? TWIN_REMEDY : REPLACE_REMEDY;
    return found > 0;
}
