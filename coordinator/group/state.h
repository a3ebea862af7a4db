/* state: what group.c, notes.c and warnings.c share. */
#ifndef ASSENT_GROUP_STATE_H
#define ASSENT_GROUP_STATE_H

#include "coordinator/group/group.h"
#include "coordinator/group/handover.h"

struct group {
    struct group_options options;
    uv_loop_t *loop;
    uv_timer_t timer;
    struct transport *peers;
    struct replog *replog; /* NULL: not started, or stopped */
    struct leader *leader;
    struct group_node nodes[PEER_NODES];
    size_t n;
    unsigned greetings;       /* greetings since the keys were last sent */
    uint64_t impersonated_ms; /* time of the last log line about an impersonated node */
    /* When to warn next that this node has moved and hears no other node; 0: that is not the case. */
    uint64_t lost_ms;
    /* How many messages for another group the leader had counted at the last warning about them, and when that
     * warning was logged. */
    uint64_t foreign_messages, complained_ms;
    bool has_logged_earlier;
    bool is_restore_pending;    /* NOTE_PENDING_RESTORE has arrived */
    struct group_node stranger; /* the last node that has greeted this one without being a member; id 0: none */
    struct handover handover;
    struct group_backup backup; /* of this node */
};

/* Like group_find(), for a caller that changes the node. */
struct group_node *group_find_mutable(struct group *g, uint64_t id);
/* Begins to transfer the lead, and logs it if that fails. */
void group_hand_over(struct group *g, uint64_t to);

#endif
