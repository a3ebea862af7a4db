/* key_delivery: polls the leader for the programs that lack a new key. */
#include "coordinator/txadmin/key_delivery.h"

#include <inttypes.h>
#include <poll.h>

#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "libtx/shared/util/clock.h"

enum {
    KEY_WAIT_MS = 15000, /* a running application receives the key within 5 s, an agent at once */
    KEY_POLL_MS = 100,   /* pause between two requests to the leader */
    PROGRESS_MS = 2000,  /* pause between two progress messages */
    NAMES_SIZE = 768,
};

cJSON *key_add_question(const char *name, const char *roles, const char *key, const char *resources)
{
    cJSON *question = request_question("key_add");

    cJSON_AddStringToObject(question, "name", name);
    cJSON_AddStringToObject(question, "roles", roles);
    cJSON_AddStringToObject(question, "key", key);
    cJSON_AddStringToObject(question, "resources", resources);
    return question;
}

cJSON *key_grant_question(const char *name, const char *resources, bool unless_withdrawn)
{
    cJSON *question = request_question("key_grant");

    cJSON_AddStringToObject(question, "name", name);
    cJSON_AddStringToObject(question, "statements", resources);
    cJSON_AddBoolToObject(question, "unless_withdrawn", unless_withdrawn);
    return question;
}

/* Lists the programs that lack the key, as in "session 5 (shop), agent agent_a, …". */
static void list_names(const cJSON *untold, char out[NAMES_SIZE])
{
    const cJSON *u;
    size_t at = 0, named = 0;

    *out = '\0';
    cJSON_ArrayForEach(u, json_member(untold, "some"))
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
    if (named < number_of(untold, "untold") && at < NAMES_SIZE)
        snprintf(out + at, NAMES_SIZE - at, ", …");
}

static cJSON *ask_untold(const struct arguments *a, uint64_t version)
{
    cJSON *question = request_question("key_untold"), *answer;
    struct arguments quiet = *a;

    quiet.json = false;
    json_add_number(question, "version", version);
    return request_ask(&quiet, question, &answer) == EXIT_DONE ? answer : NULL;
}

/* Returns how many programs have not received the key. Prints their names every two seconds, and on the `last`
 * attempt. */
static uint64_t count_untold(const struct arguments *a, uint64_t version, bool last, uint64_t *printed_ms)
{
    cJSON *untold = ask_untold(a, version);
    char names[NAMES_SIZE];
    uint64_t n = untold != NULL ? number_of(untold, "untold") : 1;

    list_names(untold, names);
    if (n > 0 && last)
        complain("the key is added, but some programs have not received it yet: %s. They will not trust a node "
                 "that restarts with it until they are restarted themselves",
                 untold != NULL ? names : "the coordinator did not name them");
    else if (untold != NULL && n > 0 && clock_now_ms() - *printed_ms >= PROGRESS_MS) {
        complain("waiting until all programs have received the key; missing: %s", names);
        *printed_ms = clock_now_ms();
    }
    cJSON_Delete(untold);
    return n;
}

void key_await_delivery(const struct arguments *a, cJSON *answer)
{
    uint64_t version = number_of(answer, "keys_version"), now = clock_now_ms(), printed_ms = now, n = 1;
    uint64_t end = now + (a->timeout_given ? a->timeout_ms : KEY_WAIT_MS);

    if (version == 0)
        return;
    while (n > 0 && now < end) {
        now = clock_now_ms();
        n = count_untold(a, version, now >= end, &printed_ms);
        if (n > 0 && now < end)
            poll(NULL, 0, KEY_POLL_MS);
    }
    json_add_number(answer, "untold", n);
}
