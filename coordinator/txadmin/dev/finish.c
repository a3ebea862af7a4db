/* finish: finishes the transactions in the user's databases before their decisions are deleted. */
#include <poll.h>

#include "coordinator/txadmin/dev/dev.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/scan.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/protocol/txid.h"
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
    is_revoked = json_is_true(setup_find_key(json_member(answer, "keys"), key), "revoked");
    cJSON_Delete(answer);
    if (is_revoked)
        return true;
    question = request_question("key_revoke");
    cJSON_AddStringToObject(question, "key", key);
    return request_run(&d->access.arguments, question) == EXIT_DONE;
}

/* Returns the items of the list "resources" or "transactions", which the caller frees; NULL on failure. */
static cJSON *fetch_items(const struct arguments *node, const char *list)
{
    cJSON *question = request_question(list), *answer, *items = NULL;

    if (list_fetch(node, question, list, &answer) == EXIT_DONE) {
        items = cJSON_DetachItemFromObjectCaseSensitive(answer, list);
        cJSON_Delete(answer);
    }
    cJSON_Delete(question);
    return items;
}

/* Returns the kind of the item's "resource". */
static const struct resource_kind *find_kind(const cJSON *resources, const cJSON *item)
{
    const cJSON *r;

    cJSON_ArrayForEach(r, resources)
    {
        if (strcmp(json_text(r, "resource"), json_text(item, "resource")) == 0)
            return kind_get(json_text(r, "kind"));
    }
    return kind_get(NULL);
}

static bool is_unfinished(const cJSON *branch)
{
    const char *state = json_text(branch, "state");

    return strcmp(state, "committed") != 0 && strcmp(state, "rolled back") != 0 &&
           strcmp(state, "read-only") != 0;
}

/* Brokers */

bool dev_has_broker(const struct arguments *node)
{
    cJSON *resources = fetch_items(node, "resources");
    bool has_broker = false;
    const cJSON *r;

    cJSON_ArrayForEach(r, resources)
    {
        has_broker |= kind_get(json_text(r, "kind"))->is_broker;
    }
    cJSON_Delete(resources);
    return has_broker;
}

/* Begins the drain of each broker that an instance can finish. Returns whether one of them is not drained yet.
 */
static bool drain_brokers(const struct arguments *node, const cJSON *resources)
{
    bool is_draining = false;
    const cJSON *r;

    cJSON_ArrayForEach(r, resources)
    {
        bool may_finish = json_is_true(r, "up") || (json_is_true(r, "alive") && number_of(r, "in_doubt") > 0);

        if (!kind_get(json_text(r, "kind"))->is_broker || !may_finish)
            continue;
        is_draining = true;
        if (json_string(r, "drain") == NULL) {
            cJSON *question = request_question("drain_resource");

            cJSON_AddStringToObject(question, "name", json_text(r, "resource"));
            (void)request_run(node, question);
        }
    }
    return is_draining;
}

static void warn_of_brokers_branches(const cJSON *resources, const cJSON *t)
{
    const char *action = strcmp(json_text(t, "verdict"), "commit") == 0 ? "commit" : "roll back";
    char gid[GID_SIZE];
    const cJSON *b;
    struct txid id;

    if (json_is_true(t, "left_to_operator"))
        action = "finish";
    cJSON_ArrayForEach(b, json_member(t, "branches"))
    {
        if (!find_kind(resources, b)->is_broker || !is_unfinished(b) || !txid_parse(json_text(t, "id"), &id))
            continue;
        gid_format(&id, (unsigned)number_of(b, "branch"), gid);
        complain("warning: no running program has finished a branch in %s. If it is still prepared, %s %s with "
                 "the broker's own tools",
                 json_text(b, "resource"), action, gid);
    }
}

void dev_finish_brokers(const struct arguments *node)
{
    const uint64_t deadline_ms = clock_now_ms() + node->timeout_ms;
    cJSON *resources = fetch_items(node, "resources"), *transactions;
    const cJSON *t, *r;

    while (drain_brokers(node, resources) && clock_now_ms() < deadline_ms) {
        poll(NULL, 0, DEV_POLL_MS);
        cJSON_Delete(resources);
        resources = fetch_items(node, "resources");
    }
    cJSON_ArrayForEach(r, resources)
    {
        if (json_is_true(r, "idle") && json_string(r, "drain") == NULL)
            printf("No running program could check %s. If one was killed, look for prepared branches there.\n",
                   json_text(r, "resource"));
    }
    transactions = resources != NULL ? fetch_items(node, "transactions") : NULL;
    cJSON_ArrayForEach(t, transactions)
    {
        warn_of_brokers_branches(resources, t);
    }
    cJSON_Delete(transactions);
    cJSON_Delete(resources);
}

/* Databases */

/* No later run could finish such a transaction, because its applications get another key and group. */
static bool waits_only_for_brokers(const cJSON *resources, const cJSON *t)
{
    bool has_broker = false;
    const cJSON *b;

    cJSON_ArrayForEach(b, json_member(t, "branches"))
    {
        if (find_kind(resources, b)->is_broker)
            has_broker = true;
        else if (is_unfinished(b))
            return false;
    }
    return has_broker;
}

/* Has the agent scan every database anew. Unless the result is DEV_NOTHING_LEFT, complaint() says why. */
static enum dev_remainder find_remainder(const struct arguments *node)
{
    enum dev_remainder remainder = DEV_NOTHING_LEFT;
    const cJSON *item;
    cJSON *answer, *resources;

    if (scan_transactions(node, "in_doubt", &answer) != EXIT_DONE)
        return DEV_UNFINISHED;
    resources = fetch_items(node, "resources");
    cJSON_ArrayForEach(item, json_member(answer, "unanswered"))
    {
        /* Skip a participant that the user has stopped. If it has not finished a commit, the list below says
         * so. Skip brokers, whose instances have lost their key. */
        if (find_kind(resources, item)->is_embedded || find_kind(resources, item)->is_broker)
            continue;
        complain_quietly("cannot check %s: %s", json_text(item, "resource"), json_text(item, "unanswered"));
        remainder = DEV_UNCHECKED;
    }
    item = cJSON_GetArrayItem(json_member(answer, "transactions"), 0);
    while (item != NULL && waits_only_for_brokers(resources, item))
        item = item->next;
    if (item != NULL && remainder == DEV_NOTHING_LEFT)
        complain_quietly("transaction %s is unfinished", json_text(item, "id"));
    if (item != NULL)
        remainder = DEV_UNFINISHED;
    cJSON_Delete(resources);
    cJSON_Delete(answer);
    return remainder;
}

enum dev_remainder dev_finish_transactions(struct dev *d)
{
    const struct arguments *node = &d->access.arguments;
    enum dev_remainder remainder;
    uint64_t deadline_ms;
    bool had_sessions;

    dev_finish_brokers(node);
    deadline_ms = clock_now_ms() + node->timeout_ms;
    had_sessions = has_open_sessions(node);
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
