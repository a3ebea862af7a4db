/* node: the command node, which manages the coordinators of the group. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/commands/action.h"
#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/form.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/setup/setup.h"
#include "coordinator/txadmin/table.h"
#include "libtx/client/requests/servers.h"
#include "libtx/shared/net/server_list.h"
#include "libtx/shared/protocol/node_number.h"
#include "libtx/shared/util/json.h"

enum {
    NODES_WAIT_MS = 120000,
    NODES_POLL_MS = 100,     /* pause between two requests for the list */
    NODES_REQUEST_MS = 2000, /* each request may take this long, even if the wait is almost over */
    NODES_TRANSIT_MS = 100,  /* messages that arrive this early in the wait may have been sent before it */
};

/* txadmin node list */

static const char *state_of(const cJSON *n)
{
    if (json_is_true(n, "old_copy"))
        return "old copy";
    return json_is_true(n, "stalled") ? "stalled" : json_text(n, "state");
}

static void add_node_row(struct table *table, const cJSON *n)
{
    bool has_index = cJSON_HasObjectItem(n, "last_index");

    table_add_number(table, number_of(n, "node"));
    table_add(table, json_text(n, "role"));
    table_add(table, state_of(n));
    table_add(table, or_dash(json_text(n, "address")));
    table_add(table, or_dash(json_text(n, "peer_address")));
    if (has_index) {
        table_add_number(table, number_of(n, "last_index"));
        table_add_number(table, number_of(n, "lag"));
    } else {
        table_add(table, "-");
        table_add(table, "-");
    }
}

void nodes_print(const cJSON *answer)
{
    struct table table;
    const cJSON *n;

    table_init(&table, ">NODE|ROLE|STATE|ADDRESS|PEER ADDRESS|>LAST INDEX|>LAG");
    cJSON_ArrayForEach(n, json_member(answer, "nodes"))
    {
        add_node_row(&table, n);
    }
    table_print(&table);
    if (*json_text(answer, "warning") != '\0')
        printf("Warning: %s.\n", json_text(answer, "warning"));
}

/* txadmin node list --wait asks for the list of nodes until all of them are up and have
 * caught up.
 *
 * The coordinator still shows a node as up for some seconds after it has died. So a node counts only if it has
 * sent a message since the wait began. */

static uint64_t max_index(const cJSON *answer)
{
    const cJSON *n;
    uint64_t max = 0;

    cJSON_ArrayForEach(n, json_member(answer, "nodes"))
    {
        if (number_of(n, "last_index") > max)
            max = number_of(n, "last_index");
    }
    return max;
}

/* Whether there is a leader, and every node is caught up: it has at least the log entries that any node had
 * when the wait began. */
static bool all_caught_up(const cJSON *answer, uint64_t index, uint64_t waited_ms)
{
    bool has_leader = false;
    const cJSON *n;

    cJSON_ArrayForEach(n, json_member(answer, "nodes"))
    {
        const char *role = json_text(n, "role");

        if (cJSON_HasObjectItem(n, "heard_ms") && number_of(n, "heard_ms") + NODES_TRANSIT_MS > waited_ms)
            return false;
        if (number_of(n, "last_index") < index || strcmp(role, "catching up") == 0 ||
            json_is_true(n, "stalled"))
            return false;
        has_leader = has_leader || strcmp(role, "leader") == 0;
    }
    return has_leader;
}

static void print_node_list(const struct arguments *a, cJSON *answer)
{
    if (a->json) {
        (void)request_print_answer(answer);
        return;
    }
    nodes_print(answer);
    cJSON_Delete(answer);
}

static void complain_of_wait(unsigned count, unsigned wanted, unsigned timeout_ms)
{
    if (wanted == 0 || count == wanted)
        complain("not all nodes are up and caught up within %s", age_text(timeout_ms));
    else
        complain("after %s, the number of nodes is %u, not %u. %s", age_text(timeout_ms), count, wanted,
                 count < wanted ? "Add the missing ones with txadmin node form"
                                : "Remove the others with txadmin node remove");
}

/* Runs node list --wait. Returns EXIT_REFUSED if not all nodes are up and caught up within a->timeout_ms, or
 * within two minutes if no timeout was given. */
static enum exit_status nodes_wait(const struct arguments *a)
{
    struct arguments with_timeout = *a;
    unsigned timeout_ms = a->timeout_given ? a->timeout_ms : NODES_WAIT_MS;
    uint64_t first = 0, end = clock_now_ms() + timeout_ms;
    uint64_t index = 0;

    for (;;) {
        enum exit_status status;
        uint64_t now = clock_now_ms();
        cJSON *answer;
        unsigned count;
        bool is_ready;

        with_timeout.timeout_ms = now + NODES_REQUEST_MS < end ? (unsigned)(end - now) : NODES_REQUEST_MS;
        status = request_ask(&with_timeout, request_question("nodes"), &answer);
        if (status != EXIT_DONE)
            return status;
        now = clock_now_ms();
        first = first == 0 ? now : first;
        index = index > 0 ? index : max_index(answer);
        count = (unsigned)cJSON_GetArraySize(json_member(answer, "nodes"));
        is_ready = (a->nodes == 0 || count == a->nodes) && all_caught_up(answer, index, now - first);
        if (is_ready || now >= end) {
            print_node_list(a, answer);
            if (!is_ready)
                complain_of_wait(count, a->nodes, timeout_ms);
            return is_ready ? EXIT_DONE : EXIT_REFUSED;
        }
        cJSON_Delete(answer);
        poll(NULL, 0, NODES_POLL_MS);
    }
}

static enum exit_status run_node_list(const struct arguments *a)
{
    cJSON *answer;
    enum exit_status status;

    if (a->wait)
        return nodes_wait(a);
    if (a->json)
        return request_print(a, request_question("nodes"));
    status = request_ask(a, request_question("nodes"), &answer);
    if (status != EXIT_DONE)
        return status;
    nodes_print(answer);
    cJSON_Delete(answer);
    return EXIT_DONE;
}

/* Actions that change the group */

/* Prints an error and returns false if the text is not a node number. */
static bool parse_id(const char *text, uint64_t *id)
{
    char *end;

    errno = 0;
    *id = strtoull(text, &end, 10);
    if (*text >= '0' && *text <= '9' && *end == '\0' && errno == 0 && *id >= 1)
        return true;
    complain("\"%s\" is not a node's number", text);
    return false;
}

/* Sends a change of the group's nodes. `address` is that of a new node, and `replaced` the node whose place it
 * takes; either may be NULL. */
static enum exit_status request_node_change(const struct arguments *a, const char *command, const char *node,
                                            const char *address, const char *replaced)
{
    struct arguments with_timeout = *a;
    cJSON *question, *answer;
    enum exit_status status;
    uint64_t id = 0, replaces = 0;

    if ((node != NULL && !parse_id(node, &id)) || (replaced != NULL && !parse_id(replaced, &replaces)))
        return EXIT_USAGE;
    if (!with_timeout.timeout_given)
        with_timeout.timeout_ms = REQUEST_NODE_CHANGE_MS;
    question = request_question(command);
    json_add_number(question, "node", id);
    if (address != NULL)
        cJSON_AddStringToObject(question, "address", address);
    if (replaced != NULL)
        json_add_number(question, "replaces", replaces);
    if (a->json)
        return request_print(&with_timeout, question);
    status = request_ask(&with_timeout, question, &answer);
    if (status != EXIT_DONE)
        return status;
    if (*json_text(answer, "warning") != '\0')
        printf("Warning: %s.\n", json_text(answer, "warning"));
    cJSON_Delete(answer);
    return EXIT_DONE;
}

static enum exit_status run_node_add(const struct arguments *a)
{
    enum exit_status status = request_node_change(a, "node_add", a->operands[1], a->operands[2], NULL);

    if (status == EXIT_DONE && !a->json)
        printf("Node %s is a member.\n", a->operands[1]);
    return status;
}

static enum exit_status run_node_remove(const struct arguments *a)
{
    enum exit_status status = request_node_change(a, "node_remove", a->operands[1], NULL, NULL);

    if (status == EXIT_DONE && !a->json)
        printf("Node %s is no longer a member. Stop it, and remove its data directory.\n", a->operands[1]);
    return status;
}

static enum exit_status run_node_transfer(const struct arguments *a)
{
    const char *to = a->n_operands > 1 ? a->operands[1] : NULL;
    enum exit_status status = request_node_change(a, "node_transfer", to, NULL, NULL);

    if (status == EXIT_DONE && !a->json)
        printf("Leadership is transferred.\n");
    return status;
}

/* Checks that the coordinator at `address` runs and waits to join a group. Prints an error if not. */
static enum exit_status check_has_no_group(const struct arguments *a, char *address)
{
    struct arguments one = *a;
    enum exit_status status;
    cJSON *answer;
    bool waits;

    one.coordinators = address;
    status = request_ask(&one, request_question("nodes"), &answer);
    if (status != EXIT_DONE) {
        complain("to create a group, every coordinator that you name must be running and in no group yet");
        return status;
    }
    waits = cJSON_GetArraySize(json_member(answer, "nodes")) == 0;
    cJSON_Delete(answer);
    if (waits)
        return EXIT_DONE;
    complain("%s belongs to a group already: add other nodes to that one (txadmin node add)", address);
    return EXIT_REFUSED;
}

static enum exit_status create_group_at(const struct arguments *a, char *address)
{
    struct arguments one = *a;
    enum exit_status status;
    cJSON *answer;

    one.coordinators = address;
    if (a->json)
        return request_print(&one, request_question("node_init"));
    status = request_ask(&one, request_question("node_init"), &answer);
    if (status != EXIT_DONE)
        return status;
    printf("Group %s is created; node %" PRIu64 " is its first member.\n", json_text(answer, "group"),
           number_of(answer, "node"));
    cJSON_Delete(answer);
    return EXIT_DONE;
}

/* Creates a group on the first coordinator of the list. Checks first that none of them belongs to a group,
 * because an accidental second group would decide transactions independently of the first. */
static enum exit_status run_node_init(const struct arguments *a)
{
    enum exit_status status = EXIT_DONE;
    struct address_list list;
    struct tx_error e;

    if (address_list_parse(&list, a->coordinators, &e) != TX_OK) {
        complain("%s", e.msg);
        return EXIT_USAGE;
    }
    for (size_t i = 0; status == EXIT_DONE && i < list.n; i++)
        status = check_has_no_group(a, list.items[i]);
    return status == EXIT_DONE ? create_group_at(a, list.items[0]) : status;
}

/* Adds the new node and removes the old one in one change. The new node first catches up without a vote; then
 * the old one is removed, and the new one gets its vote. So the old node and the new one never both count for
 * the majority, and the old node stays a member if the new one fails to join. */
static enum exit_status run_node_replace(const struct arguments *a)
{
    enum exit_status status;

    if (strcmp(a->operands[1], a->operands[2]) == 0) {
        complain("to bring back a node that has lost its data, take three steps: node remove %s; start it with "
                 "an empty data directory; node add ID %s. " NEW_NUMBER_ADVICE,
                 a->operands[1], a->operands[3]);
        return EXIT_USAGE;
    }
    status = request_node_change(a, "node_add", a->operands[2], a->operands[3], a->operands[1]);
    if (status == EXIT_DONE && !a->json)
        printf("Node %s has replaced node %s.\n", a->operands[2], a->operands[1]);
    return status;
}

static enum exit_status node_form(const struct arguments *a)
{
    cJSON *result = NULL;
    enum exit_status status = form_group(a, a->operands + 1, a->n_operands - 1, &result);
    const cJSON *id;

    if (status != EXIT_DONE)
        return status;
    if (a->json)
        return request_print_answer(result);
    printf("All listed nodes are members of group %s.\n", json_text(result, "group"));
    nodes_print(result);
    cJSON_ArrayForEach(id, json_member(result, "down"))
    {
        printf(
            "Warning: node %d does not answer. If it has lost its data, run txadmin node remove %d, and then "
            "this command again. " NEW_NUMBER_ADVICE ".\n",
            id->valueint, id->valueint);
    }
    cJSON_ArrayForEach(id, json_member(result, "unlisted"))
    {
        printf("Warning: node %d is a member, but you did not list it. It stays until you run txadmin node "
               "remove %d.\n",
               id->valueint, id->valueint);
    }
    cJSON_Delete(result);
    return EXIT_DONE;
}

enum exit_status cmd_node(const struct arguments *a)
{
    static const struct action actions[] = {
        {"list", "", 1, 1, run_node_list},
        {"form", " [--create] ADDRESS...", 2, 7, node_form},
        {"init", "", 1, 1, run_node_init},
        {"add", " ID PEER_ADDRESS", 3, 3, run_node_add},
        {"remove", " ID", 2, 2, run_node_remove},
        {"transfer", " [ID]", 1, 2, run_node_transfer},
        {"replace", " OLD_ID NEW_ID PEER_ADDRESS", 4, 4, run_node_replace},
        {NULL, NULL, 0, 0, NULL},
    };
    enum exit_status status;

    if (a->wait && strcmp(a->operands[0], "list") != 0) {
        complain("--wait applies only to node list");
        return EXIT_USAGE;
    }
    if (a->nodes != 0 && !a->wait) {
        complain("--nodes applies only to node list --wait");
        return EXIT_USAGE;
    }
    if (a->create && strcmp(a->operands[0], "form") != 0) {
        complain("--create applies only to node form");
        return EXIT_USAGE;
    }
    status = action_run(a, "node", actions);
    if (status == EXIT_DONE && (a->create || strcmp(a->operands[0], "init") == 0))
        setup_cancel_planned_group(a);
    return status;
}
