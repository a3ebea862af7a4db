/* key_delivery: the last step of `key add` for a coordinator's key. See txadmin.h.
 *
 * Applications and agents trust only the coordinators' keys that a coordinator has sent them. If a node
 * switches to its new key before they have received it, they refuse that node. If all nodes do so, applications
 * and agents are locked out.
 */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/txadmin.h"
#include "libtx/client/peers.h"
#include "libtx/shared/util/json.h"

enum {
    KEY_WAIT_MS = 15000, /* a running application receives the key within 5 s, an agent at once */
    KEY_POLL_MS = 100,   /* pause between two requests to the leader */
    PROGRESS_MS = 2000,  /* pause between two progress messages */
    NAMES_SIZE = 768,
};

/* Lists the programs that lack the key, as in "session 5 (shop), agent agent_a, …". */
static void list_names(const cJSON *stale_peers, char out[NAMES_SIZE])
{
    const cJSON *u;
    size_t at = 0, named = 0;

    *out = '\0';
    cJSON_ArrayForEach(u, json_member(stale_peers, "some"))
    {
        const char *comma = named++ > 0 ? ", " : "";

        if (at >= NAMES_SIZE)
            return;
        if (cJSON_HasObjectItem(u, "agent"))
            at += (size_t)snprintf(out + at, NAMES_SIZE - at, "%sagent %s", comma, json_text(u, "agent"));
        else
            at += (size_t)snprintf(out + at, NAMES_SIZE - at, "%ssession %" PRIu64 " (%s)", comma,
                                   number_of(u, "session"), or_dash(json_text(u, "name")));
    }
    if (named < number_of(stale_peers, "untold") && at < NAMES_SIZE)
        snprintf(out + at, NAMES_SIZE - at, ", …");
}

static cJSON *ask_stale_peers(const struct arguments *a, uint64_t version)
{
    cJSON *question = caller_question("key_untold"), *answer;
    struct arguments quiet = *a;

    quiet.json = false;
    json_add_number(question, "version", version);
    return caller_ask(&quiet, question, &answer) == EXIT_DONE ? answer : NULL;
}

/* Returns how many programs have not received the key. Prints their names every two seconds, and on the `last`
 * attempt. */
static uint64_t count_stale_peers(const struct arguments *a, uint64_t version, bool last, uint64_t *printed_ms)
{
    cJSON *stale_peers = ask_stale_peers(a, version);
    char names[NAMES_SIZE];
    uint64_t n = stale_peers != NULL ? number_of(stale_peers, "untold") : 1;

    list_names(stale_peers, names);
    if (n > 0 && last)
        complain("the key is added, but some programs have not received it yet: %s. They will not trust a node "
                 "that restarts with it until they are restarted themselves",
                 stale_peers != NULL ? names : "the coordinator did not name them");
    else if (stale_peers != NULL && n > 0 && call_now_ms() - *printed_ms >= PROGRESS_MS) {
        complain("waiting until all programs have received the key; missing: %s", names);
        *printed_ms = call_now_ms();
    }
    cJSON_Delete(stale_peers);
    return n;
}

void key_await_delivery(const struct arguments *a, cJSON *answer)
{
    uint64_t version = number_of(answer, "keys_version"), now = call_now_ms(), printed_ms = now, n = 1;
    uint64_t end = now + (a->timeout_given ? a->timeout_ms : KEY_WAIT_MS);

    if (version == 0)
        return;
    while (n > 0 && now < end) {
        now = call_now_ms();
        n = count_stale_peers(a, version, now >= end, &printed_ms);
        if (n > 0 && now < end)
            poll(NULL, 0, KEY_POLL_MS);
    }
    json_add_number(answer, "untold", n);
}
