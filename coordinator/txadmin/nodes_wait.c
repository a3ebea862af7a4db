/* nodes_wait: the action node list --wait. It asks for the list of nodes until all of them are up and have
 * caught up. See txadmin.h.
 *
 * The coordinator still shows a node as up for some seconds after it has died. So a node counts only if it has
 * sent a message since the wait began. */
#include <poll.h>
#include <stdint.h>
#include <string.h>

#include "coordinator/txadmin/txadmin.h"
#include "libtx/client/peers.h"
#include "libtx/shared/util/json.h"

enum {
    NODES_WAIT_MS = 120000,
    NODES_POLL_MS = 100,     /* pause between two requests for the list */
    NODES_REQUEST_MS = 2000, /* each request may take this long, even if the wait is almost over */
    NODES_TRANSIT_MS = 100,  /* messages that arrive this early in the wait may have been sent before it */
};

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
        if (number_of(n, "last_index") < index || strcmp(role, "catching up") == 0)
            return false;
        has_leader = has_leader || strcmp(role, "leader") == 0;
    }
    return has_leader;
}

static void print_node_list(const struct arguments *a, cJSON *answer)
{
    if (a->json) {
        (void)caller_print_answer(answer);
        return;
    }
    nodes_print(answer);
    cJSON_Delete(answer);
}

enum exit_status nodes_wait(const struct arguments *a)
{
    struct arguments with_timeout = *a;
    unsigned timeout_ms = a->timeout_given ? a->timeout_ms : NODES_WAIT_MS;
    uint64_t first = 0, end = call_now_ms() + timeout_ms;
    uint64_t index = 0;

    for (;;) {
        enum exit_status status;
        uint64_t now = call_now_ms();
        cJSON *answer;
        bool is_ready;

        with_timeout.timeout_ms = now + NODES_REQUEST_MS < end ? (unsigned)(end - now) : NODES_REQUEST_MS;
        status = caller_ask(&with_timeout, caller_question("nodes"), &answer);
        if (status != EXIT_DONE)
            return status;
        now = call_now_ms();
        first = first == 0 ? now : first;
        index = index > 0 ? index : max_index(answer);
        is_ready = all_caught_up(answer, index, now - first);
        if (is_ready || now >= end) {
            print_node_list(a, answer);
            if (!is_ready)
                complain("not all nodes are up and caught up within %s", age_text(timeout_ms));
            return is_ready ? EXIT_DONE : EXIT_REFUSED;
        }
        cJSON_Delete(answer);
        poll(NULL, 0, NODES_POLL_MS);
    }
}
