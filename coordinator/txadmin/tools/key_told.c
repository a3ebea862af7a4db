/* key_told: the last step of `key add` for a coordinator's key. See txadmin.h.
 *
 * Applications and agents trust only the coordinators' keys that a coordinator has sent them. If a node
 * switches to its new key before they have received it, they refuse that node. If all nodes do so, applications
 * and agents are locked out.
 */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "coordinator/txadmin/tools/txadmin.h"
#include "libtx/shared/util/json.h"

enum {
    KEY_WAIT_MS = 15000, /* a running application receives the key within 5 s, an agent at once */
    KEY_LOOK_MS = 100,   /* between two questions */
    PROGRESS_MS = 2000,  /* between two lines that name who is still missing */
    NAMES_SIZE = 768,
};

static uint64_t now_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* Writes, for example, "session 5 (shop), agent agent_a, …". */
static void list_names(const cJSON *untold, char out[NAMES_SIZE])
{
    const cJSON *u;
    size_t at = 0, named = 0;

    *out = '\0';
    cJSON_ArrayForEach(u, cJSON_GetObjectItemCaseSensitive(untold, "some"))
    {
        const char *comma = named++ > 0 ? ", " : "";

        if (at >= NAMES_SIZE)
            return;
        if (cJSON_HasObjectItem(u, "agent"))
            at += (size_t)snprintf(out + at, NAMES_SIZE - at, "%sagent %s", comma, text_of(u, "agent"));
        else
            at += (size_t)snprintf(out + at, NAMES_SIZE - at, "%ssession %" PRIu64 " (%s)", comma,
                                   number_of(u, "session"), or_dash(text_of(u, "name")));
    }
    if (named < number_of(untold, "untold") && at < NAMES_SIZE)
        snprintf(out + at, NAMES_SIZE - at, ", …");
}

static cJSON *ask_untold(const struct arguments *a, uint64_t version)
{
    cJSON *question = caller_question("key_untold"), *answer;
    struct arguments quiet = *a;

    quiet.json = false;
    json_add_number(question, "version", version);
    return caller_ask(&quiet, question, &answer) == EXIT_DONE ? answer : NULL;
}

/* Returns how many have not received the key. Names them in a complaint, every two seconds and when `last` is
 * set. */
static uint64_t look(const struct arguments *a, uint64_t version, bool last, uint64_t *said_ms)
{
    cJSON *untold = ask_untold(a, version);
    char names[NAMES_SIZE];
    uint64_t n = untold != NULL ? number_of(untold, "untold") : 1;

    list_names(untold, names);
    if (n > 0 && last)
        complain("the key is added, but some programs have not received it yet: %s. They will not trust a node "
                 "that restarts with it until they are restarted themselves",
                 untold != NULL ? names : "nobody knows who");
    else if (untold != NULL && n > 0 && now_ms() - *said_ms >= PROGRESS_MS) {
        complain("waiting until all programs have received the key; missing: %s", names);
        *said_ms = now_ms();
    }
    cJSON_Delete(untold);
    return n;
}

void key_await_told(const struct arguments *a, cJSON *answer)
{
    uint64_t version = number_of(answer, "keys_version"), now = now_ms(), said = now, n = 1;
    uint64_t end = now + (a->timeout_given ? a->timeout_ms : KEY_WAIT_MS);

    if (version == 0)
        return;
    while (n > 0 && now < end) {
        now = now_ms();
        n = look(a, version, now >= end, &said);
        if (n > 0 && now < end)
            poll(NULL, 0, KEY_LOOK_MS);
    }
    json_add_number(answer, "untold", n);
}
