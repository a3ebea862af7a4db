/* node: the commands that manage the group's nodes: nodes, node_init, node_add, node_remove, node_transfer.
 * A change that would leave a group without a working majority is refused, and the refusal says what to do
 * instead. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/admin/commands.h"
#include "coordinator/admin/old_copies.h"
#include "libtx/shared/net/address.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/node_number.h"

enum { NODE_ID_LIMIT = 65535 };

/* nodes: {} -> nodes, leader, warning */

static const char *role_of(const struct admin_request *rq, const struct group_node *n)
{
    if (n->id == leader_node_id(rq->with->leader))
        return "leader";
    return n->voter ? "follower" : "catching up";
}

static cJSON *node_object(const struct admin_request *rq, const struct group_node *n,
                          const struct replog_status *log)
{
    const struct ledger_node *known = ledger_get_node(leader_ledger(rq->with->leader), n->id);
    cJSON *o = cJSON_CreateObject();

    json_add_number(o, "node", n->id);
    cJSON_AddStringToObject(o, "role", role_of(rq, n));
    cJSON_AddBoolToObject(o, "alive", group_alive(rq->with->group, n));
    cJSON_AddStringToObject(o, "state", group_state(rq->with->group, n));
    cJSON_AddBoolToObject(o, "stalled", group_is_stalled(n));
    cJSON_AddBoolToObject(o, "old_copy", n->id == log->node_id ? log->is_old_copy : group_is_old_copy(n));
    cJSON_AddStringToObject(o, "peer_address", n->address);
    admin_add_text(o, "address", known != NULL ? known->address : NULL);
    if (n->id == log->node_id || n->greeted) {
        uint64_t index = n->id == log->node_id && !group_is_stalled(n) ? log->last_index : n->last_index;

        json_add_number(o, "last_index", index);
        json_add_number(o, "lag", log->last_index > index ? log->last_index - index : 0);
    }
    if (n->id != log->node_id && n->heard_ms != 0)
        json_add_number(o, "heard_ms", rq->now - n->heard_ms);
    return o;
}

void admin_add_nodes(struct admin_request *rq)
{
    size_t n;
    const struct group_node *nodes = group_nodes(rq->with->group, &n);
    cJSON *list = cJSON_AddArrayToObject(rq->answer, "nodes");
    const char *remedy, *outside = admin_outside(rq->with->replog, &remedy);
    struct replog_status log;
    struct admin_stall stall;
    struct admin_old_copies copies;
    char warning[sizeof copies.text + TEXT_LIMIT] = "";

    replog_get_status(rq->with->replog, &log);
    for (size_t i = 0; i < n; i++)
        cJSON_AddItemToArray(list, node_object(rq, &nodes[i], &log));
    if (outside != NULL)
        snprintf(warning, sizeof warning, "%s: %s", outside, remedy);
    else if (admin_find_stall(rq->with->group, &stall))
        snprintf(warning, sizeof warning, "%s: " ADMIN_STALL_REMEDY, stall.text);
    else if (admin_find_old_copies(rq, &copies))
        snprintf(warning, sizeof warning, "%s: %s", copies.text, copies.remedy);
    admin_add_text(rq->answer, "warning", *warning != '\0' ? warning : admin_group_warning(rq->with->group));
}

int admin_nodes(struct admin_request *rq, struct tx_error *e)
{
    (void)e;
    admin_add_nodes(rq);
    return TX_OK;
}

/* node_init: {min_uptime_ms} -> node, group */

/* A request is resent until the node answers. If the node has restarted since txadmin checked it, that check
 * is stale, and the node has forgotten which programs sent it requests. */
static int check_creation(const struct admin_request *rq, struct tx_error *e)
{
    const char *earlier = group_earlier_warning(rq->with->group);

    if (earlier != NULL)
        return err_set(e, TX_EREFUSED, "%s", earlier);
    if (rq->now - rq->with->started < admin_request_number(rq, "min_uptime_ms", 0))
        return err_set(e, TX_ETIMEOUT, "this node has restarted since it was checked");
    return TX_OK;
}

int admin_node_init(struct admin_request *rq, struct tx_error *e)
{
    struct replog_status log;
    char group[17];
    int rc = check_creation(rq, e);

    if (rc == TX_OK)
        rc = replog_bootstrap(rq->with->replog, e);
    if (rc != TX_OK)
        return rc;
    replog_get_status(rq->with->replog, &log);
    snprintf(group, sizeof group, "%016" PRIx64, replog_group(rq->with->replog));
    json_add_number(rq->answer, "node", log.node_id);
    cJSON_AddStringToObject(rq->answer, "group", group);
    admin_audit_add(rq, "group", group);
    return TX_OK;
}

/* Changes */

static void on_changed(void *arg, int rc, const char *why)
{
    struct admin_request *rq = arg;

    if (rc != TX_OK)
        err_set(&rq->error, rc, "%s", why != NULL ? why : tx_strerror(rc));
    else if (admin_group_warning(rq->with->group) != NULL)
        cJSON_AddStringToObject(rq->answer, "warning", admin_group_warning(rq->with->group));
    admin_request_unref(rq);
}

static void change_describe(struct admin_request *rq, const char *command, uint64_t id)
{
    cJSON_AddStringToObject(rq->answer, "verb", command);
    json_add_number(rq->answer, "node", id);
}

static void change_is_in_effect(struct admin_request *rq, const char *command, uint64_t id)
{
    change_describe(rq, command, id);
    rq->is_in_effect = true;
}

/* Notes the change in the answer, and delays the answer until on_changed() releases the request. */
static void change_begin(struct admin_request *rq, const char *command, uint64_t id)
{
    change_describe(rq, command, id);
    admin_request_ref(rq);
}

static int get_id(const struct admin_request *rq, uint64_t *id, struct tx_error *e)
{
    *id = admin_request_number(rq, "node", 0);
    if (*id == 0 || *id > NODE_ID_LIMIT)
        return err_set(e, TX_EINVAL, "a node's number is 1 to %d", NODE_ID_LIMIT);
    return TX_OK;
}

/* Refuses a removal unless a majority of the remaining nodes is up. replog_remove() makes a stricter check
 * later. */
static int check_node_removal(const struct admin_request *rq, uint64_t id, struct tx_error *e)
{
    const struct group *g = rq->with->group;
    const struct group_node *n = group_find(g, id);
    size_t alive = group_voters_alive(g), voters = group_voters(g);

    if (n == NULL)
        return err_set(e, TX_ENOTFOUND, "node %" PRIu64 " is not a member of this group", id);
    if (n->voter && voters == 1)
        return err_set(e, TX_EREFUSED, "node %" PRIu64 " is the group's last member", id);
    if (id == leader_node_id(rq->with->leader))
        return err_set(e, TX_EREFUSED, "node %" PRIu64 " leads the group; first: txadmin node transfer", id);
    if (n->voter && group_alive(g, n))
        alive--;
    if (n->voter && alive <= (voters - 1) / 2)
        return err_set(
            e, TX_EREFUSED,
            "of the %zu nodes left only %zu would be up, which leaves no majority; bring one back first",
            voters - 1, alive);
    return TX_OK;
}

/* node_add: {node, address, replaces: a member whose place it takes} -> node, warning */

/* Whether an earlier request has already made this change. txadmin repeats a request whose answer was lost. */
static bool is_node_added(const struct group *g, const struct replog_newcomer *new)
{
    const struct group_node *n = group_find(g, new->id);

    return n != NULL && n->voter && strcmp(n->address, new->address) == 0 &&
           (new->replaces == 0 || group_find(g, new->replaces) == NULL);
}

/* Whether a change of leader has interrupted this replacement after it removed the old node. */
static bool is_half_replaced(const struct group *g, const struct replog_newcomer *new)
{
    const struct group_node *n = group_find(g, new->id);

    return n != NULL && !n->voter && group_find(g, new->replaces) == NULL;
}

/* If the new node stays silent, replog_add() reports only a timeout. If a handshake with that node has failed,
 * the operator gets that failure instead, since it shows the cause. */
static void on_node_added(void *arg, int rc, const char *why)
{
    struct admin_request *rq = arg;
    uint64_t id = *(const uint64_t *)rq->state;
    const char *refusal = rc == TX_ETIMEOUT ? group_refusal(rq->with->group, id) : "";
    struct tx_error e;

    if (strncmp(refusal, UNRESOLVED, strlen(UNRESOLVED)) == 0) {
        err_set(&e, rc, "node %" PRIu64 " did not join: %s on the leader's machine. Check the address", id,
                refusal);
        why = e.msg;
    } else if (*refusal != '\0') {
        err_set(&e, rc,
                "node %" PRIu64
                " did not join: %s. Each needs the other's key: txadmin key add NAME coordinator "
                "KEY, and the new node's keys file",
                id, refusal);
        why = e.msg;
    }
    on_changed(rq, rc, why);
}

static int check_address(const struct admin_request *rq, const char *address, struct tx_error *e)
{
    if (strlen(address) > ADDRESS_LIMIT || strstr(address, "://") == NULL)
        return err_set(e, TX_EINVAL,
                       "\"%s\" is not an address; give the new node's peer address, tcp://host:port", address);
    if (rq->with->keys == NULL && !security_is_local(address))
        return err_set(e, TX_EREFUSED,
                       "insecure works only on this machine, and \"%s\" is not a loopback address: create keys "
                       "(txadmin keygen) and turn insecure off",
                       address);
    return TX_OK;
}

static int check_node_addition(const struct admin_request *rq, const struct replog_newcomer *new,
                               struct tx_error *e)
{
    const struct group *g = rq->with->group;
    const struct group_node *n = group_find(g, new->id);
    size_t count;
    int rc = check_address(rq, new->address, e);

    (void)group_nodes(g, &count);
    if (rc != TX_OK)
        return rc;
    if (is_node_added(g, new))
        return TX_OK;
    /* A member that has no vote may be added again, to complete an addition that was interrupted. */
    if (n != NULL && n->voter)
        return err_set(
            e, TX_EREFUSED,
            "node %" PRIu64
            " is a member already, at %s; if it has lost its data, remove it first. " NEW_NUMBER_ADVICE,
            new->id, n->address);
    if (!group_is_listening(g))
        return err_set(e, TX_EREFUSED,
                       "this node has no peer_listen, so no other can reach it; set it, and restart txcoordd");
    if (new->replaces != 0)
        return check_node_removal(rq, new->replaces, e);
    if (n == NULL && count >= REPLOG_VOTERS)
        return err_set(e, TX_EREFUSED,
                       "a group has %d nodes at most: more make every commit slower and no safer",
                       REPLOG_VOTERS);
    return TX_OK;
}

int admin_node_add(struct admin_request *rq, struct tx_error *e)
{
    struct replog_newcomer new = {.replaces = admin_request_number(rq, "replaces", 0)};
    char replaced[24];
    int rc = get_id(rq, &new.id, e);

    if (rc == TX_OK)
        rc = admin_request_string(rq, "address", &new.address, e);
    if (rc == TX_OK) {
        admin_audit_add(rq, "address", new.address);
        if (new.replaces != 0) {
            snprintf(replaced, sizeof replaced, "%" PRIu64, new.replaces);
            admin_audit_add(rq, "replaces", replaced);
        }
        if (is_half_replaced(rq->with->group, &new))
            new.replaces = 0;
        rc = check_node_addition(rq, &new, e);
    }
    if (rc == TX_OK)
        rc = admin_keep_state(rq, &new.id, sizeof new.id, e);
    if (rc != TX_OK)
        return rc;
    change_begin(rq, "node_add", new.id);
    if (is_node_added(rq->with->group, &new)) {
        on_changed(rq, TX_OK, NULL);
        return TX_OK;
    }
    replog_add(rq->with->replog, &new, on_node_added, rq);
    return TX_OK;
}

/* node_remove: {node} -> node, warning */

int admin_node_remove(struct admin_request *rq, struct tx_error *e)
{
    uint64_t id;
    int rc = get_id(rq, &id, e);

    if (rc == TX_OK)
        rc = check_node_removal(rq, id, e);
    if (rc == TX_ENOTFOUND)
        change_is_in_effect(rq, "node_remove", id);
    if (rc != TX_OK)
        return rc;
    change_begin(rq, "node_remove", id);
    replog_remove(rq->with->replog, id, on_changed, rq);
    return TX_OK;
}

/* node_transfer: {node: a number, or 0 for the most up-to-date node} -> node */

static int check_node_transfer(const struct admin_request *rq, uint64_t id, struct tx_error *e)
{
    const struct group *g = rq->with->group;
    const struct group_node *n = group_find(g, id);

    if (group_voters(g) < 2)
        return err_set(e, TX_EREFUSED, "there is no other node that could lead");
    if (id == 0)
        return TX_OK;
    if (n == NULL)
        return err_set(e, TX_ENOTFOUND, "node %" PRIu64 " is not a member of this group", id);
    if (id == leader_node_id(rq->with->leader))
        return err_set(e, TX_EREFUSED, "node %" PRIu64 " leads the group already", id);
    if (!n->voter || !group_alive(g, n))
        return err_set(e, TX_EREFUSED, "node %" PRIu64 " is %s", id, n->voter ? "down" : "still catching up");
    if (group_is_less_fit(g, n))
        return err_set(e, TX_EREFUSED, "node %" PRIu64 " cannot lead: %s", id, n->tls.error);
    return TX_OK;
}

/* The next leader could not find out whether this transfer took place, and would hand the leadership on. */
static void on_transferred_to_any(void *arg, int rc, const char *why)
{
    struct admin_request *rq = arg;

    rq->is_final = rc == TX_EUNKNOWN;
    on_changed(rq, rc, why);
}

int admin_node_transfer(struct admin_request *rq, struct tx_error *e)
{
    uint64_t id = admin_request_number(rq, "node", 0);
    int rc = check_node_transfer(rq, id, e);

    if (rc != TX_OK && id == leader_node_id(rq->with->leader))
        change_is_in_effect(rq, "node_transfer", id);
    if (rc != TX_OK)
        return rc;
    change_begin(rq, "node_transfer", id);
    group_note_relief(rq->with->group);
    if (id == 0)
        replog_transfer(rq->with->replog, group_find_successor(rq->with->group), on_transferred_to_any, rq);
    else
        replog_transfer(rq->with->replog, id, on_changed, rq);
    return TX_OK;
}
