/* finish: finishes the transactions in the user's databases before their decisions are deleted. */
#include <poll.h>

#include "coordinator/txadmin/dev/dev.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/scan.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/clock.h"

/* Assumes that there are some if the node does not answer. */
static bool has_open_sessions(const struct arguments *node)
{
    cJSON *answer;
    bool has_open;

    if (request_ask(node, request_question("status"), &answer) != EXIT_DONE)
        return true;
    has_open = number_of(json_member(answer, "ledger"), "open_sessions") > 0;
    cJSON_Delete(answer);
    return has_open;
}

/* Revokes the key to end the applications' sessions. Then nothing more can commit, and undecided branches are
 * rolled back. */
static bool revoke_application_key(const struct dev *d)
{
    char path[PATH_MAX], key[KEY_TEXT_SIZE];
    cJSON *question, *answer;
    bool is_revoked;

    if (setup_read_public_key(setup_path(&d->setup, "app.key", path), key, NULL) != TX_OK ||
        request_ask(&d->access.arguments, request_question("keys"), &answer) != EXIT_DONE)
        return false;
    is_revoked = json_is_true(setup_find_key(answer, key), "revoked");
    cJSON_Delete(answer);
    if (is_revoked)
        return true;
    question = request_question("key_revoke");
    cJSON_AddStringToObject(question, "key", key);
    return request_run(&d->access.arguments, question) == EXIT_DONE;
}

static bool is_participant(const struct arguments *node, const char *name)
{
    cJSON *question = request_question("resources"), *answer;
    enum exit_status status = list_fetch(node, question, "resources", &answer);
    const cJSON *r;
    bool is = false;

    cJSON_Delete(question);
    if (status != EXIT_DONE)
        return false;
    cJSON_ArrayForEach(r, json_member(answer, "resources"))
    {
        if (strcmp(json_text(r, "resource"), name) == 0)
            is = kind_get(json_text(r, "kind"))->is_embedded;
    }
    cJSON_Delete(answer);
    return is;
}

/* Has the agent scan every database anew. Unless the result is DEV_NOTHING_LEFT, complaint() says why. */
static enum dev_remainder find_remainder(const struct arguments *node)
{
    enum dev_remainder remainder = DEV_NOTHING_LEFT;
    const cJSON *item;
    cJSON *answer;

    if (scan_transactions(node, "in_doubt", &answer) != EXIT_DONE)
        return DEV_UNFINISHED;
    cJSON_ArrayForEach(item, json_member(answer, "unanswered"))
    {
        /* Skip a participant that the user has stopped. If it has not finished a commit, the list below says
         * so. */
        if (is_participant(node, json_text(item, "resource")))
            continue;
        complain_quietly("cannot check %s: %s", json_text(item, "resource"), json_text(item, "unanswered"));
        remainder = DEV_UNCHECKED;
    }
    item = cJSON_GetArrayItem(json_member(answer, "transactions"), 0);
    if (item != NULL && remainder == DEV_NOTHING_LEFT)
        complain_quietly("transaction %s is unfinished", json_text(item, "id"));
    if (item != NULL)
        remainder = DEV_UNFINISHED;
    cJSON_Delete(answer);
    return remainder;
}

enum dev_remainder dev_finish_transactions(struct dev *d)
{
    const struct arguments *node = &d->access.arguments;
    const uint64_t deadline_ms = clock_now_ms() + node->timeout_ms;
    bool had_sessions = has_open_sessions(node);
    enum dev_remainder remainder;

    dev_follow_logs(d);
    if (!revoke_application_key(d))
        return DEV_UNFINISHED;
    while ((remainder = find_remainder(node)) != DEV_NOTHING_LEFT && clock_now_ms() < deadline_ms)
        poll(NULL, 0, DEV_POLL_MS);
    dev_follow_logs(d);
    if (remainder == DEV_NOTHING_LEFT)
        return had_sessions ? DEV_PROGRAMS_LEFT : DEV_NOTHING_LEFT;
    complaint_print();
    return remainder;
}
