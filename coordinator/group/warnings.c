/* warnings: logs the signs that a node has lost its group or that agents share a name, and words the remedies.
 */
#include "coordinator/group/warnings.h"

#include <inttypes.h>

#include "coordinator/group/state.h"
#include "libtx/shared/util/log.h"

enum {
    GROUP_COMPLAIN_MS = 60000,
    /* A node with a new address warns after hearing no other node for this long. */
    GROUP_LOST_MS = 5000,
};

/* An operator may have created a new group after the loss of the data. The only sign may be that agents and
 * clients still refer to the old group. */
static void warn_of_other_group(struct group *g)
{
    struct leader_counters n;

    leader_count(g->leader, &n);
    if (n.foreign_messages == g->foreign_messages ||
        (g->complained_ms != 0 && uv_now(g->loop) - g->complained_ms < GROUP_COMPLAIN_MS))
        return;
    g->complained_ms = uv_now(g->loop);
    log_line(LOG_ERROR, "other_group",
             "group=%016" PRIx64 " here_group=%016" PRIx64 " count=%" PRIu64
             " text=\"agents or applications refer to transactions of another group: was the data directory of "
             "this coordinator lost, or is its disk not mounted? Then stop it and bring the data back; this "
             "node decides nothing for that group\"",
             n.foreign_group, replog_group(g->replog), n.foreign_messages - g->foreign_messages);
    g->foreign_messages = n.foreign_messages;
}

const char *group_earlier_warning(const struct group *g)
{
    struct leader_counters n;

    if (g->replog == NULL || replog_group(g->replog) != 0)
        return NULL;
    leader_count(g->leader, &n);
    if (n.orphan_requests == 0)
        return NULL;
    return "programs of an earlier group have called this empty node, so it creates no group. Add it to "
           "theirs, or restore a backup if all nodes have lost their data. To give that group up, stop "
           "those programs and then restart the nodes";
}

static void warn_of_earlier_group(struct group *g)
{
    const char *warning = g->has_logged_earlier ? NULL : group_earlier_warning(g);

    if (warning == NULL)
        return;
    g->has_logged_earlier = true;
    log_line(LOG_WARN, "earlier_group", "text=\"%s\"", warning);
}

static void warn_of_name_clashes(struct group *g)
{
    struct leader_name_clash n;

    while (leader_take_name_clash(g->leader, &n))
        log_line(LOG_WARN, "agent_refused",
                 "agent=%s address=%s error=\"another agent uses this name, too; give each a name of its own\"",
                 n.name, n.address);
}

/* Whether this node has a new address and hears from no other node. Perhaps the others have moved at the same
 * time. */
static bool is_lost(const struct group *g)
{
    bool moved = false;

    for (size_t i = 0; i < g->n; i++) {
        if (g->nodes[i].id != g->options.node_id && group_alive(g, &g->nodes[i]))
            return false;
        moved = moved || g->nodes[i].moved;
    }
    return moved && g->n > 1;
}

const char *group_remedy(const struct group *g)
{
    return is_lost(g)
               ? "this node has a new address. If the others have one, too, they can't find each other: start "
                 "them at their old addresses again, and move one at a time"
               : "bring a majority of the group's nodes up, and look at their logs. If their data is lost for "
                 "good, see operations/recover.md in the manual";
}

static void warn_of_move(struct group *g)
{
    uint64_t now = uv_now(g->loop);

    if (!is_lost(g))
        g->lost_ms = 0;
    else if (g->lost_ms == 0)
        g->lost_ms = now + GROUP_LOST_MS;
    if (g->lost_ms == 0 || now < g->lost_ms)
        return;
    g->lost_ms = now + GROUP_COMPLAIN_MS;
    log_line(LOG_ERROR, "moved", "peer_address=%s text=\"no messages arrive from other nodes: %s\"",
             g->options.peer_address, group_remedy(g));
}

void warnings_log(struct group *g)
{
    warn_of_other_group(g);
    warn_of_earlier_group(g);
    warn_of_name_clashes(g);
    warn_of_move(g);
}
