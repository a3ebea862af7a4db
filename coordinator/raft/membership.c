/* membership: the state machine that adds, replaces and removes nodes, updates their addresses, and transfers
 * the leadership. */
#include "coordinator/raft/membership.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/raft/send.h"
#include "coordinator/raft/step.h"
#include "libtx/shared/util/log.h"

enum {
    SILENCE_ELECTIONS = 20,  /* number of election timeouts that a node may stay silent while it catches up */
    ROUND_MS = 3600000,      /* longest round of catching up, while the node still answers */
    MIN_SILENCE_MS = 2000,   /* always allow this much silence: a node may be restoring a large snapshot */
    CHANGE_ANSWER_MS = 2000, /* before a removal, time for the remaining nodes to answer */
    PROBE_BYTES = 8,
    NOT_A_MEMBER = -1, /* used in place of a role, it removes the node from the configuration */
    /* The minimum time between two changes of a node's address, so that two processes with the same id cannot
     * fill the log. */
    MOVE_MS = 5000,
};

static void end_change(struct replog *r, int rc, const char *why)
{
    replog_membership_cb done = r->change.done;
    void *arg = r->change.arg;

    log_line(rc == TX_OK ? LOG_INFO : LOG_WARN, "group_change", "node=%" PRIu64 " code=%d why=\"%s\"",
             r->change.id, rc, why == NULL ? "" : why);
    r->change.stage = MEMBERSHIP_NONE;
    r->change.done = NULL;
    if (done != NULL)
        done(arg, rc, why);
}

static unsigned count_voters(const struct raft_configuration *c)
{
    unsigned n = 0;

    for (unsigned i = 0; i < c->n; i++)
        n += c->servers[i].role == RAFT_VOTER;
    return n;
}

/* Configurations */

/* Copies the current configuration, but gives node `id` this role and the address r->change.address.
 * A node that has run alone may be recorded with its address for clients, so this corrects that too. */
static int make_configuration(struct replog *r, uint64_t id, int role, struct raft_configuration *out)
{
    const struct raft_configuration *c = &r->raft.configuration;
    bool placed = role == NOT_A_MEMBER;
    int rv = 0;

    raft_configuration_init(out);
    for (unsigned i = 0; i < c->n && rv == 0; i++) {
        if (c->servers[i].id != id) {
            const char *address = c->n == 1 ? r->raft.address : c->servers[i].address;

            rv = raft_configuration_add(out, c->servers[i].id, address, c->servers[i].role);
        } else if (!placed) {
            rv = raft_configuration_add(out, id, r->change.address, role);
            placed = true;
        }
    }
    if (rv == 0 && !placed)
        rv = raft_configuration_add(out, id, r->change.address, role);
    return rv;
}

/* Appends the new configuration to the log. membership_committed() continues when it is committed.
 * Returns a raft error code. */
static int propose_configuration(struct replog *r, int role, enum replog_membership_stage stage)
{
    uint64_t id = stage == MEMBERSHIP_REMOVING ? r->change.leaving : r->change.id;
    struct raft_configuration c;
    struct raft_buffer b;
    int rv = make_configuration(r, id, role, &c);

    if (rv == 0)
        rv = raft_configuration_encode(&c, &b);
    raft_configuration_close(&c);
    if (rv != 0)
        return rv;
    r->change.stage = stage;
    r->change.index = raft_last_index(&r->raft) + 1;
    return step_submit(r, RAFT_CHANGE, b.base, b.len);
}

static void propose_or_end(struct replog *r, int role, enum replog_membership_stage stage)
{
    int rv = propose_configuration(r, role, stage);

    if (rv != 0)
        end_change(r, rv == RAFT_NOTLEADER ? TX_ENOTLEADER : TX_EREFUSED, raft_strerror(rv));
}

static void catch_up(struct replog *r)
{
    struct raft_event event = {.type = RAFT_CATCH_UP, .catch_up = {.server_id = r->change.id}};

    r->change.stage = MEMBERSHIP_CATCHING_UP;
    r->change.heard_ms = uv_now(r->loop);
    raft_set_max_catch_up_round_duration(&r->raft, ROUND_MS);
    step_event(r, &event);
}

/* Steps of a change */

static void notify_removed(struct replog *r)
{
    struct replog_message m = {.type = REPLOG_MESSAGE_REMOVED, .to = r->change.leaving};

    if (m.to == r->raft.id)
        return;
    m.removed_index = r->change.index;
    replog_send(r, &m, r->change.leaving_address);
}

/* Removes the new node again, and then ends the change with this result. */
static void withdraw(struct replog *r, int rc, const char *why)
{
    r->change.rc = rc;
    r->change.why = why;
    propose_or_end(r, NOT_A_MEMBER, MEMBERSHIP_WITHDRAWING);
}

void membership_committed(struct replog *r, uint64_t index)
{
    if (r->change.stage == MEMBERSHIP_NONE || r->change.index != index ||
        r->change.term != raft_current_term(&r->raft))
        return;
    switch (r->change.stage) {
    case MEMBERSHIP_JOINING:
        if (r->leading_term == r->change.term)
            catch_up(r);
        break;
    case MEMBERSHIP_CLEARING:
        propose_or_end(r, RAFT_SPARE, MEMBERSHIP_JOINING);
        break;
    case MEMBERSHIP_PROMOTING:
    case MEMBERSHIP_MOVING:
        end_change(r, TX_OK, NULL);
        break;
    case MEMBERSHIP_REMOVING:
        notify_removed(r);
        if (r->change.id == r->change.leaving)
            end_change(r, TX_OK, NULL);
        else
            propose_or_end(r, RAFT_VOTER, MEMBERSHIP_PROMOTING);
        break;
    case MEMBERSHIP_WITHDRAWING:
        end_change(r, r->change.rc, r->change.why);
        break;
    default:
        break;
    }
}

/* Records the address that a node gives in its messages. The first address heard may be just another spelling
 * of the one that an operator wrote into the configuration. So the configuration is updated only if the node
 * later gives a different one. */
static void note_advertised(struct replog *r, uint64_t id, const char *address)
{
    struct replog_address *p = &r->addresses[id % REPLOG_MESSAGE_NODES];

    if (p->id == id && strcmp(p->address, address) == 0)
        return;
    p->moved = p->id == id;
    if (p->id != id)
        *p = (struct replog_address){.id = id};
    snprintf(p->address, sizeof p->address, "%s", address);
}

void membership_heard(struct replog *r, uint64_t from, const char *address)
{
    note_advertised(r, from, address);
    if (r->change.stage == MEMBERSHIP_CATCHING_UP && from == r->change.id)
        r->change.heard_ms = uv_now(r->loop);
}

/* Makes libraft abort the catch-up at its next timeout. */
static void stop_catching_up(struct replog *r)
{
    raft_set_max_catch_up_round_duration(&r->raft, 0);
}

void membership_foreign(struct replog *r, uint64_t from)
{
    if (r->change.stage != MEMBERSHIP_CATCHING_UP || from != r->change.id)
        return;
    r->change.has_foreign_log = true;
    stop_catching_up(r);
}

/* libraft remembers what a node has acknowledged, and so cannot use its messages after the node has lost that
 * data. Only removing the node clears this state, so the node is removed and added again. */
void membership_emptied(struct replog *r, uint64_t from)
{
    if (r->change.stage != MEMBERSHIP_CATCHING_UP || from != r->change.id || r->change.emptied)
        return;
    r->change.emptied = true;
    log_line(LOG_WARN, "newcomer_emptied",
             "node=%" PRIu64 " text=\"the new node has lost its data, so adding it starts over\"", from);
    stop_catching_up(r);
}

/* Appends an empty entry to find out which nodes are up: those that store it. */
static void probe_remaining(struct replog *r)
{
    void *data = calloc(1, PROBE_BYTES);

    if (data == NULL) {
        end_change(r, TX_ENOMEM, "out of memory");
        return;
    }
    r->change.stage = MEMBERSHIP_PROBING;
    r->change.heard_ms = uv_now(r->loop);
    r->change.index = raft_last_index(&r->raft) + 1;
    /* This fails only if this node stops leading, which membership_advance() notices. */
    (void)step_submit(r, RAFT_BARRIER, data, PROBE_BYTES);
}

/* Returns whether a majority of the voters that stay has stored the probe, the entry r->change.index. The probe
 * was written after the removal was requested, so these nodes are up now. */
static bool remaining_have_quorum(struct replog *r)
{
    const struct raft_configuration *c = &r->raft.configuration;
    unsigned voters = 0, answer = 0;
    raft_index match;

    for (unsigned i = 0; i < c->n; i++) {
        if (c->servers[i].role != RAFT_VOTER || c->servers[i].id == r->change.leaving)
            continue;
        voters++;
        if (c->servers[i].id == r->raft.id)
            match = r->raft.last_stored;
        else if (raft_match_index(&r->raft, c->servers[i].id, &match) != 0)
            continue;
        answer += match >= r->change.index;
    }
    return answer > voters / 2;
}

static void advance_probing(struct replog *r)
{
    static const char nobody_answers[] =
        "no majority of the remaining nodes answers; nothing was changed: bring one back first";

    if (remaining_have_quorum(r))
        propose_or_end(r, NOT_A_MEMBER, MEMBERSHIP_REMOVING);
    else if (uv_now(r->loop) - r->change.heard_ms <= CHANGE_ANSWER_MS)
        return;
    else if (r->change.id == r->change.leaving)
        end_change(r, TX_EREFUSED, nobody_answers);
    else
        withdraw(r, TX_EREFUSED, nobody_answers);
}

static void begin_again_or_withdraw(struct replog *r)
{
    if (r->change.has_foreign_log) {
        withdraw(r, TX_EREFUSED,
                 "the new node has data of another group, or of this one before it was restored; stop it, "
                 "empty its data directory, start it, and add it again");
    } else if (r->change.emptied) {
        r->change.emptied = false;
        propose_or_end(r, NOT_A_MEMBER, MEMBERSHIP_CLEARING);
    } else {
        withdraw(r, TX_ETIMEOUT,
                 "the new node did not catch up; it is not a member. Check that it runs, and read its log");
    }
}

static void advance_catch_up(struct replog *r)
{
    uint64_t silence = (uint64_t)r->election_ms * SILENCE_ELECTIONS;
    int status;

    if (raft_catch_up(&r->raft, r->change.id, &status) != 0)
        return;
    if (status == RAFT_CATCH_UP_FINISHED && r->change.leaving != 0)
        probe_remaining(r);
    else if (status == RAFT_CATCH_UP_FINISHED)
        propose_or_end(r, RAFT_VOTER, MEMBERSHIP_PROMOTING);
    else if (status == RAFT_CATCH_UP_ABORTED)
        begin_again_or_withdraw(r);
    if (status == RAFT_CATCH_UP_FINISHED || status == RAFT_CATCH_UP_ABORTED)
        return;
    if (silence < MIN_SILENCE_MS)
        silence = MIN_SILENCE_MS;
    if (uv_now(r->loop) - r->change.heard_ms > silence)
        stop_catching_up(r);
}

/* Starts the transfer only once the target node has the whole log. libraft asks the target to take over only
 * once, at its next acknowledgement, and a node that lacks an entry ignores that request. */
static void advance_syncing(struct replog *r)
{
    struct raft_event event = {.type = RAFT_TRANSFER, .transfer = {.server_id = r->change.id}};
    raft_index match = 0;

    if (r->leading_term != r->change.term) {
        end_change(r, TX_EUNKNOWN, "this node does not lead any more");
    } else if (raft_match_index(&r->raft, r->change.id, &match) == 0 && match == raft_last_index(&r->raft)) {
        r->change.stage = MEMBERSHIP_TRANSFERRING;
        step_event(r, &event);
    } else if (uv_now(r->loop) - r->change.heard_ms > 2 * (uint64_t)r->election_ms) {
        end_change(r, TX_ETIMEOUT, "the other node is too far behind; this node still leads");
    }
}

/* Ends the transfer when another node leads, or when this one keeps the leadership. */
static void advance_transfer(struct replog *r)
{
    const char *address;
    raft_id leader;

    if (r->leading_term == r->change.term) {
        if (raft_transferee(&r->raft) == 0)
            end_change(r, TX_ETIMEOUT, "the other node did not take over in time; this node still leads");
        return;
    }
    raft_leader(&r->raft, &leader, &address);
    if (leader == 0)
        return;
    if (leader == r->change.id)
        end_change(r, TX_OK, NULL);
    else if (leader == r->raft.id)
        end_change(r, TX_EREFUSED, "the other node was not elected; this node leads again");
    else
        end_change(r, TX_EREFUSED, "another node took over");
}

static bool may_change(const struct replog *r)
{
    return r->change.stage == MEMBERSHIP_NONE && r->raft.configuration_uncommitted_index == 0 &&
           raft_transferee(&r->raft) == 0;
}

/* Writes a member's new address into the configuration. No caller waits for the result. If it fails, the old
 * address stays. */
static void update_address(struct replog *r, struct replog_address *p)
{
    const struct raft_server *server = replog_find_server(r, p->id);
    int rv;

    if (server == NULL || strcmp(server->address, p->address) == 0) {
        p->moved = false;
        return;
    }
    r->change = (struct replog_membership){.id = p->id, .term = raft_current_term(&r->raft)};
    snprintf(r->change.address, sizeof r->change.address, "%s", p->address);
    p->written_ms = uv_now(r->loop);
    rv = propose_configuration(r, server->role, MEMBERSHIP_MOVING);
    if (rv == 0)
        return;
    p->moved = false;
    end_change(r, TX_EREFUSED, raft_strerror(rv));
}

static void advance_moves(struct replog *r)
{
    uint64_t now = uv_now(r->loop);

    for (size_t i = 0; i <= REPLOG_MESSAGE_NODES && may_change(r); i++) {
        struct replog_address *p = i < REPLOG_MESSAGE_NODES ? &r->addresses[i] : &r->own_address;

        if (p->moved && (p->written_ms == 0 || now - p->written_ms >= MOVE_MS))
            update_address(r, p);
    }
}

/* Notices when the configuration stops listing this node's own address, because a copy of the node has been
 * heard elsewhere. The other nodes correct that when they lead, and this lets the node do so too. */
static void note_own_address(struct replog *r)
{
    const struct raft_server *own = replog_find_server(r, r->raft.id);
    struct replog_address *p = &r->own_address;

    if (own == NULL)
        return;
    if (strcmp(own->address, r->raft.address) != 0) {
        p->moved = p->id != 0;
    } else if (p->id == 0) {
        p->id = r->raft.id;
        snprintf(p->address, sizeof p->address, "%s", r->raft.address);
    }
}

void membership_advance(struct replog *r)
{
    if (r->fatal)
        return;
    note_own_address(r);
    if (r->change.stage == MEMBERSHIP_NONE && r->role == REPLOG_LEADER && !r->closing)
        advance_moves(r);
    if (r->change.stage == MEMBERSHIP_NONE)
        return;
    if (r->change.stage == MEMBERSHIP_SYNCING)
        advance_syncing(r);
    else if (r->change.stage == MEMBERSHIP_TRANSFERRING)
        advance_transfer(r);
    else if (r->leading_term != r->change.term && r->change.stage == MEMBERSHIP_PROBING &&
             r->change.id == r->change.leaving)
        end_change(r, TX_ENOTLEADER, "this node does not lead any more; nothing was changed");
    else if (r->leading_term != r->change.term)
        end_change(r, TX_EUNKNOWN,
                   "this node does not lead any more; check the members with txadmin node list");
    else if (r->change.stage == MEMBERSHIP_PROBING)
        advance_probing(r);
    else if (r->change.stage == MEMBERSHIP_CATCHING_UP)
        advance_catch_up(r);
}

void membership_abandon(struct replog *r)
{
    if (r->change.stage != MEMBERSHIP_NONE)
        end_change(r, TX_EUNKNOWN, "this node is being stopped");
}

/* Requests */

/* Starts a change. Returns 0 if it may go on; otherwise it has called `done` with the error. */
static int start_change(struct replog *r, uint64_t id, replog_membership_cb done, void *arg)
{
    if (r->fatal || r->closing || r->role != REPLOG_LEADER) {
        done(arg, TX_ENOTLEADER, "this node does not lead its group");
        return TX_ENOTLEADER;
    }
    if (!may_change(r)) {
        done(arg, TX_EBUSY, "another change of the group is under way");
        return TX_EBUSY;
    }
    r->change = (struct replog_membership){
        .id = id, .term = raft_current_term(&r->raft), .done = done, .arg = arg, .heard_ms = uv_now(r->loop)};
    return 0;
}

/* Returns why the member cannot be replaced, or NULL if it can. */
static const char *why_not_replace(const struct replog *r, uint64_t id)
{
    const struct raft_server *server = replog_find_server(r, id);

    if (server == NULL || server->role != RAFT_VOTER)
        return "no member has this number, so the new node cannot replace it";
    if (id == r->raft.id)
        return "the node to replace leads the group; transfer the leadership first";
    return NULL;
}

/* Returns why the new node cannot be added, or NULL if it can. */
static const char *why_not_add(const struct replog *r, const struct replog_newcomer *n)
{
    const struct raft_configuration *c = &r->raft.configuration;

    if (n->id == 0 || strlen(n->address) == 0 || strlen(n->address) > REPLOG_MESSAGE_ADDRESS)
        return "not a node number, or not an address";
    for (unsigned i = 0; i < c->n; i++) {
        uint64_t id = c->servers[i].id;

        if (id == n->id && c->servers[i].role == RAFT_VOTER)
            return "there is already a member with this number";
        if (id != n->id && id != n->replaces && strcmp(c->servers[i].address, n->address) == 0)
            return "there is already a member at this address";
    }
    if (n->replaces != 0)
        return why_not_replace(r, n->replaces);
    return count_voters(c) >= REPLOG_VOTERS ? "a group has five nodes at most" : NULL;
}

/* Records the member that this change removes. `server` is NULL if it removes none. */
static void set_leaving(struct replog *r, const struct raft_server *server)
{
    r->change.leaving = server != NULL ? server->id : 0;
    if (server != NULL)
        snprintf(r->change.leaving_address, sizeof r->change.leaving_address, "%s", server->address);
}

void replog_add(struct replog *r, const struct replog_newcomer *n, replog_membership_cb done, void *arg)
{
    const char *why;

    if (start_change(r, n->id, done, arg) != 0)
        return;
    why = why_not_add(r, n);
    if (why != NULL) {
        end_change(r, TX_EREFUSED, why);
        return;
    }
    snprintf(r->change.address, sizeof r->change.address, "%s", n->address);
    set_leaving(r, replog_find_server(r, n->replaces));
    if (replog_find_server(r, n->id) != NULL)
        propose_or_end(r, NOT_A_MEMBER, MEMBERSHIP_CLEARING);
    else
        propose_or_end(r, RAFT_SPARE, MEMBERSHIP_JOINING);
}

/* Returns why the member cannot be removed, or NULL if it can.
 *
 * In a group of two, the leader may not remove itself. libraft would let the remaining voter lead in the same
 * term, and two leaders of one term may write different entries at the same index. */
static const char *why_not_remove(const struct replog *r, const struct raft_server *server)
{
    unsigned voters = count_voters(&r->raft.configuration);

    if (server == NULL)
        return "there is no member with this number";
    if (server->role == RAFT_VOTER && voters == 1)
        return "it is the last node of its group";
    if (server->id == r->raft.id && voters == 2)
        return "it leads the group, and one node would be left; transfer the leadership first";
    return NULL;
}

void replog_remove(struct replog *r, uint64_t id, replog_membership_cb done, void *arg)
{
    const struct raft_server *server;
    const char *why;

    if (start_change(r, id, done, arg) != 0)
        return;
    server = replog_find_server(r, id);
    why = why_not_remove(r, server);
    if (why != NULL) {
        end_change(r, TX_EREFUSED, why);
        return;
    }
    set_leaving(r, server);
    if (server->role == RAFT_VOTER)
        probe_remaining(r);
    else
        propose_or_end(r, NOT_A_MEMBER, MEMBERSHIP_REMOVING);
}

/* Returns the voter with the longest log; libraft would choose any. */
static uint64_t best_follower(struct replog *r)
{
    const struct raft_configuration *c = &r->raft.configuration;
    raft_index best = 0, match;
    uint64_t id = 0;

    for (unsigned i = 0; i < c->n; i++) {
        if (c->servers[i].id == r->raft.id || c->servers[i].role != RAFT_VOTER ||
            raft_match_index(&r->raft, c->servers[i].id, &match) != 0)
            continue;
        if (id == 0 || match > best) {
            id = c->servers[i].id;
            best = match;
        }
    }
    return id;
}

void replog_transfer(struct replog *r, uint64_t id, replog_membership_cb done, void *arg)
{
    const struct raft_server *server;

    if (start_change(r, id, done, arg) != 0)
        return;
    if (id == 0)
        r->change.id = id = best_follower(r);
    if (id == 0) {
        end_change(r, TX_EREFUSED, "there is no other voting member");
        return;
    }
    server = replog_find_server(r, id);
    if (server == NULL || server->role != RAFT_VOTER || id == r->raft.id) {
        end_change(r, TX_EREFUSED, "not another voting member of the group");
        return;
    }
    r->change.stage = MEMBERSHIP_SYNCING;
    step_advance(r);
}

bool membership_refuses_entries(const struct replog *r)
{
    return r->change.stage == MEMBERSHIP_SYNCING || r->change.stage == MEMBERSHIP_TRANSFERRING;
}
