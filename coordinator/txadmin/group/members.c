/* members: asks the group about its nodes, keys and agents, and tries their ports. */
#include "coordinator/txadmin/group/members.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "libtx/shared/net/address.h"
#include "libtx/shared/net/server_list.h"

enum { CONNECT_TIMEOUT_S = 3, FIRST_PATIENCE_MS = 500 };

void members_release(struct members *g)
{
    cJSON_Delete(g->nodes);
    cJSON_Delete(g->keys);
    cJSON_Delete(g->resources);
    *g = (struct members){0};
}

static enum exit_status fetch_list(const struct arguments *a, const char *name, cJSON **items)
{
    cJSON *question = request_question(name), *answer;
    enum exit_status status = list_fetch(a, question, name, &answer);

    cJSON_Delete(question);
    if (status != EXIT_DONE)
        return status;
    *items = cJSON_DetachItemFromObjectCaseSensitive(answer, name);
    cJSON_Delete(answer);
    return EXIT_DONE;
}

cJSON *members_ask_status(const struct arguments *a, const char *address)
{
    char copy[MACHINE_ADDRESS_SIZE];
    struct arguments one = *a;
    struct tx_error ignored;
    cJSON *status = NULL;

    snprintf(copy, sizeof copy, "%s", address);
    one.coordinators = copy;
    if (request_try(&one, request_question("status"), &status, &ignored) != EXIT_DONE)
        return NULL;
    clean_texts(status);
    return status;
}

bool members_is_empty(const cJSON *status)
{
    return strcmp(json_text(status, "group"), "0000000000000000") == 0;
}

bool members_knows_leader(const cJSON *status)
{
    return strcmp(json_text(status, "role"), "leader") == 0 || *json_text(status, "leader") != '\0';
}

/* Returns the nodes in the status of the leader that this node knows, or NULL. */
static cJSON *ask_leader_of(const struct arguments *a, const char *address)
{
    cJSON *status = members_ask_status(a, address), *nodes = NULL;

    if (strcmp(json_text(status, "role"), "leader") != 0 && *json_text(status, "leader") != '\0') {
        cJSON *follower = status;

        status = members_ask_status(a, json_text(follower, "leader"));
        cJSON_Delete(follower);
    }
    if (strcmp(json_text(status, "role"), "leader") == 0)
        nodes = cJSON_DetachItemFromObjectCaseSensitive(status, "nodes");
    cJSON_Delete(status);
    return nodes;
}

/* Looks for the leader, because each node answers this question itself, even one that is in no group. */
static enum exit_status fetch_nodes(const struct arguments *a, cJSON **nodes)
{
    struct arguments hasty = *a;
    struct address_list list;
    struct tx_error e;

    if (address_list_parse(&list, a->coordinators, &e) != TX_OK)
        return request_report_error(a, EXIT_USAGE, &e);
    for (hasty.timeout_ms = FIRST_PATIENCE_MS;; hasty.timeout_ms *= 2) {
        for (size_t i = 0; i < list.n; i++) {
            *nodes = ask_leader_of(&hasty, list.items[i]);
            if (*nodes != NULL)
                return EXIT_DONE;
        }
        if (2 * hasty.timeout_ms > a->timeout_ms)
            break;
        poll(NULL, 0, FIRST_PATIENCE_MS);
    }
    err_set(&e, TX_EUNREACHABLE, "no leader answers. Start a majority of the nodes, and run setup again");
    return request_report_error(a, EXIT_SILENCE, &e);
}

enum exit_status members_fetch(struct members *g, const struct arguments *a)
{
    enum exit_status status;

    members_release(g);
    status = fetch_list(a, "keys", &g->keys);
    if (status == EXIT_DONE)
        status = fetch_list(a, "resources", &g->resources);
    return status == EXIT_DONE ? fetch_nodes(a, &g->nodes) : status;
}

/* Nodes and machines */

/* Returns N for a key with the name nodeN, and otherwise 0. */
static unsigned machine_of_key(const cJSON *k)
{
    char digits[6], excess;

    return sscanf(json_text(k, "name"), "node%5[0-9]%c", digits, &excess) == 1
               ? (unsigned)strtoul(digits, NULL, 10)
               : 0;
}

bool members_is_retired(const struct members *g, unsigned number)
{
    bool is_retired = false;
    const cJSON *k;

    cJSON_ArrayForEach(k, g->keys)
    {
        if (number == 0 || machine_of_key(k) != number)
            continue;
        if (!json_is_true(k, "revoked"))
            return false;
        is_retired = true;
    }
    return is_retired;
}

const cJSON *members_find_node(const struct members *g, uint64_t node_id)
{
    const cJSON *node;

    cJSON_ArrayForEach(node, g->nodes)
    {
        if (number_of(node, "node") == node_id)
            return node;
    }
    return NULL;
}

/* How well a key named nodeN fits a node. A higher value wins. */
enum fit {
    FIT_NONE,
    FIT_RETIRED,  /* the key is revoked, and the node does not answer */
    FIT_OCCUPIED, /* the key is valid, and node N is still a member */
    FIT_VACANT,   /* the key is valid, and node N is not a member */
    FIT_EXACT,
};

static enum fit rate_key(const struct members *g, const cJSON *k, uint64_t node_id)
{
    unsigned number = machine_of_key(k);

    if (number == 0 || !machines_may_run(number, node_id))
        return FIT_NONE;
    if (number == node_id)
        return FIT_EXACT;
    if (json_is_true(k, "revoked"))
        return json_is_true(members_find_node(g, node_id), "alive") ? FIT_NONE : FIT_RETIRED;
    return members_find_node(g, number) != NULL ? FIT_OCCUPIED : FIT_VACANT;
}

/* Goes by the group's keys, because a machine's keys file may lack newer machines. */
unsigned members_match_key(const struct members *g, uint64_t node_id)
{
    unsigned found = (unsigned)node_id;
    enum fit best = FIT_NONE;
    const cJSON *k;

    cJSON_ArrayForEach(k, g->keys)
    {
        enum fit fit = rate_key(g, k, node_id);

        if (fit > best) {
            best = fit;
            found = machine_of_key(k);
        }
    }
    return found;
}

/* A replacement joins only after its predecessor has left. So a member beside the machine's first node was
 * numbered by hand. */
unsigned members_machine_of(const struct members *g, uint64_t node_id)
{
    unsigned number = members_match_key(g, node_id);

    if (members_find_node(g, number) != NULL && members_find_node(g, node_id) != NULL)
        return (unsigned)node_id;
    return number;
}

unsigned members_find_rival(const struct members *g, unsigned number)
{
    const cJSON *k;

    cJSON_ArrayForEach(k, g->keys)
    {
        unsigned other = machine_of_key(k);

        if (other != 0 && other != number && other % MACHINE_STRIDE == number % MACHINE_STRIDE &&
            !json_is_true(k, "revoked"))
            return other;
    }
    return 0;
}

void members_update_machines(const struct members *g, struct machines *m)
{
    struct machines now = {.all = {*m->self}, .n = 1};
    const cJSON *node;

    cJSON_ArrayForEach(node, g->nodes)
    {
        struct machine one = {.number = members_machine_of(g, number_of(node, "node"))};
        const struct machine *known = machines_find(m, one.number);

        if (known != NULL) {
            one = *known;
        } else {
            machines_host_of(json_text(node, "peer_address"), one.host);
            machines_format_address(&one, MACHINE_CLIENT_PORT, one.address);
        }
        if (*json_text(node, "address") != '\0')
            snprintf(one.address, sizeof one.address, "%s", json_text(node, "address"));
        if (known == m->self)
            now.all[0] = one;
        else if (now.n < MACHINE_LIMIT)
            now.all[now.n++] = one;
    }
    for (const struct machine *one = m->all; one < m->all + m->n && now.n < m->n; one++) {
        if (machines_find(&now, one->number) == NULL && !members_is_retired(g, one->number))
            now.all[now.n++] = *one;
    }
    *m = now;
    m->self = m->all;
}

static bool is_voter(const cJSON *node)
{
    return strcmp(json_text(node, "role"), "catching up") != 0;
}

const cJSON *members_find_voter(const struct members *g, uint64_t number)
{
    const cJSON *node;

    cJSON_ArrayForEach(node, g->nodes)
    {
        uint64_t id = number_of(node, "node");

        if ((id == number || members_machine_of(g, id) == number) && is_voter(node))
            return node;
    }
    return NULL;
}

/* Ports */

static bool accepts(const union socket_address *to)
{
    const struct timeval timeout = {.tv_sec = CONNECT_TIMEOUT_S};
    int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_open;

    if (fd < 0)
        return false;
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout); /* also limits connect() */
    is_open = connect(fd, &to->any, socket_address_size(to)) == 0;
    close(fd);
    return is_open;
}

bool members_is_open(const char *address)
{
    struct endpoint p;
    int look_up;

    if (!endpoint_parse(&p, address))
        return false;
    look_up = *p.host != '\0' ? endpoint_look_up(&p) : -1;
    if (look_up >= 0) {
        while (!endpoint_take(&p, look_up))
            poll(&(struct pollfd){.fd = look_up, .events = POLLIN}, 1, -1);
        close(look_up);
    }
    for (size_t i = 0; i < p.n; i++) {
        if (accepts(&p.found[i]))
            return true;
    }
    return false;
}

unsigned members_identify(const struct arguments *a, const char *address, bool *is_empty)
{
    cJSON *status = members_is_open(address) ? members_ask_status(a, address) : NULL;
    unsigned number = (unsigned)number_of(status, "node");

    *is_empty = members_is_empty(status);
    cJSON_Delete(status);
    return number;
}

const struct machine *members_find_running(const struct machines *m)
{
    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        if (one != m->self && members_is_open(one->address))
            return one;
    }
    return NULL;
}

/* Returns the leader's entry for the machine's agent, or NULL if that is not running. */
static const cJSON *find_agent(const struct members *g, const struct machine *one)
{
    char name[NAME_LIMIT + 1], address[MACHINE_ADDRESS_SIZE];
    const cJSON *r, *agent;

    snprintf(name, sizeof name, "agent%u", one->number);
    cJSON_ArrayForEach(r, g->resources)
    {
        cJSON_ArrayForEach(agent, json_member(r, "served_by"))
        {
            const char *its = json_text(agent, "address"), *state = json_text(agent, "state");

            machines_format_address(one, machines_port_of(its), address);
            if ((strcmp(json_text(agent, "agent"), name) == 0 || strcmp(its, address) == 0) &&
                (strcmp(state, "serving") == 0 || strcmp(state, "spare") == 0))
                return agent;
        }
    }
    return NULL;
}

static int refuse_port(const struct machine *one, const char *address, struct tx_error *e)
{
    return err_set(e, TX_EUNREACHABLE,
                   "cannot connect to %s. Open port %u of %s for this machine, check that its daemons run, and "
                   "run setup again",
                   address, machines_port_of(address), one->host);
}

/* Checks a machine whose coordinator accepts connections. */
static int check_running(const struct machine *one, const struct arguments *a, struct tx_error *e)
{
    cJSON *status = members_ask_status(a, one->address);
    const char *peer = json_text(status, "peer_address");
    int rc = TX_OK;

    if (status == NULL)
        rc = err_set(e, TX_EREFUSED,
                     "%s may lack the group's keys. Run setup --join there with its newest folder, or stop "
                     "what else has that port. The cause: %s",
                     one->host, complaint());
    else if (!members_is_open(peer))
        rc = refuse_port(one, peer, e);
    cJSON_Delete(status);
    return rc;
}

int members_check_ports(const struct members *g, const struct machines *m, const struct arguments *a,
                        enum members_task task, char missing[MACHINE_LIST_SIZE], struct tx_error *e)
{
    char *end = strcpy(missing, "");

    for (const struct machine *one = m->all; one < m->all + m->n; one++) {
        const cJSON *voter = members_find_voter(g, one->number), *agent = find_agent(g, one);
        bool is_open;

        if (one == m->self || (voter != NULL && !json_is_true(voter, "alive")))
            continue;
        if (voter == NULL && task == MEMBERS_REPLACING) /* after a restore, a survivor runs only its agent */
            continue;
        is_open = members_is_open(one->address);
        if (!is_open && (voter != NULL || agent != NULL))
            return refuse_port(one, one->address, e);
        if (!is_open)
            end = stpcpy(stpcpy(end, end > missing ? ", " : ""), one->host);
        else if (check_running(one, a, e) != TX_OK)
            return e->code;
        if (*json_text(agent, "address") != '\0' && !members_is_open(json_text(agent, "address")))
            return refuse_port(one, json_text(agent, "address"), e);
    }
    return TX_OK;
}

void members_warn(const struct members *g, const struct machines *m, enum members_task task)
{
    uint64_t voters = 0, follower = 0;
    bool may_advise_removal = task != MEMBERS_REPLACING;
    const cJSON *node;

    cJSON_ArrayForEach(node, g->nodes)
    {
        uint64_t id = number_of(node, "node");
        const struct machine *one = machines_find(m, id);

        if (one == NULL)
            one = machines_find(m, members_machine_of(g, id));
        voters += is_voter(node);
        may_advise_removal = may_advise_removal && (one != NULL || task == MEMBERS_INVITING);
        if (strcmp(json_text(node, "role"), "follower") == 0)
            follower = id;
        if (one == NULL && json_is_true(node, "alive") && task != MEMBERS_INVITING)
            complain("this folder is outdated: it lacks node %" PRIu64
                     " (%s). Run setup --group on a member, and --join here with its folder",
                     id, json_text(node, "peer_address"));
        else if (one == NULL)
            complain("node %" PRIu64 " (%s) is none of these machines, but counts for the majority. If you are "
                     "replacing it, run: txadmin node remove %" PRIu64,
                     id, json_text(node, "peer_address"), id);
        else if (one != m->self && !json_is_true(node, "alive"))
            complain("%s is down. If it has lost its disk, run setup --join --replace there with its saved "
                     "folder. Without one, run txadmin node remove %" PRIu64
                     " and txadmin key revoke node%u, and then setup --group",
                     one->host, id, one->number);
    }
    if (voters == 2 && !may_advise_removal)
        complain("the group has two voters, so the loss of either stops commits. Finish setup --join on a "
                 "third machine");
    else if (voters == 2)
        complain("the group has two voters, so the loss of either stops commits. Finish setup --join on a "
                 "third machine, or go back to one node with: txadmin node remove %" PRIu64,
                 follower);
}
