/* start: starts a node's daemons, and waits until the agent has tried its databases. */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/txadmin/credentials.h"
#include "coordinator/txadmin/key_delivery.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/setup/setup.h"
#include "libtx/shared/util/durable.h"

#define RESTART_FILE ".setup-restart"
#define NEW_GROUP_FILE ".setup-new-group"

enum { LIST_POLL_MS = 100 };

enum exit_status setup_failed(const struct arguments *a, const struct tx_error *e)
{
    return request_report_error(a, e->code == TX_EINVAL ? EXIT_USAGE : EXIT_REFUSED, e);
}

typedef bool list_condition(const cJSON *answer, const char *wanted, unsigned waited_ms);

/* Fetches a list repeatedly until `is_complete` accepts it or the timeout expires. After EXIT_DONE the caller
 * frees *answer. */
static enum exit_status await_list(const struct arguments *a, const char *name, list_condition *is_complete,
                                   const char *wanted, cJSON **answer)
{
    cJSON *question = request_question(name);
    enum exit_status status = list_fetch(a, question, name, answer);

    for (unsigned ms = 0; status == EXIT_DONE && !is_complete(*answer, wanted, ms) && ms < a->timeout_ms;
         ms += LIST_POLL_MS) {
        cJSON_Delete(*answer);
        poll(NULL, 0, LIST_POLL_MS);
        status = list_fetch(a, question, name, answer);
    }
    cJSON_Delete(question);
    return status;
}

const cJSON *setup_find_key(const cJSON *keys, const char *key)
{
    const cJSON *k;

    cJSON_ArrayForEach(k, keys)
    {
        if (strcmp(json_text(k, "key"), key) == 0)
            return k;
    }
    return NULL;
}

static bool lists_key(const cJSON *answer, const char *key, unsigned waited_ms)
{
    (void)waited_ms;
    return setup_find_key(json_member(answer, "keys"), key) != NULL;
}

enum exit_status setup_extend_grant(const struct setup *s, const struct arguments *a, const cJSON *k)
{
    char joined[KEY_GRANT_LIMIT + 1];

    if (k == NULL)
        return setup_failed(
            a, &(struct tx_error){
                   TX_ENOTFOUND, "the coordinator does not know the agent's key. Add it with txadmin key add"});
    if (grant_join(json_text(k, "resources"), s->resources, joined, NULL) == TX_OK &&
        strcmp(joined, json_text(k, "resources")) == 0)
        return EXIT_DONE;
    return request_run(
        a, key_add_question(json_text(k, "name"), json_text(k, "roles"), json_text(k, "key"), s->resources));
}

/* Extends the agent's key and the application's to databases that were added after the keys were made. */
static enum exit_status grant_resources(const struct setup *s, const struct arguments *a)
{
    char path[SETUP_TEXT_SIZE] = "", key[KEY_TEXT_SIZE];
    struct tx_error e;
    enum exit_status status;
    cJSON *answer;

    if (setup_read_setting(s, "txagentd.conf", "identity", path, &e) != TX_OK ||
        setup_read_public_key(path, key, &e) != TX_OK)
        return setup_failed(a, &e);
    status =
        await_list(a, "keys", lists_key, key, &answer); /* a new node first copies its keys file into the log */
    if (status != EXIT_DONE)
        return status;
    status = setup_extend_grant(s, a, setup_find_key(json_member(answer, "keys"), key));
    cJSON_Delete(answer);
    if (status != EXIT_DONE || *s->resources == '\0')
        return status;
    return request_run(a, key_grant_question("app", s->resources, true));
}

/* Returns whether the agent has connected to each of its databases, or failed to. Only reports that arrived
 * during the wait count, because older ones may predate the agent's restart. */
static bool has_tried_all(const cJSON *answer, const char *resources, unsigned waited_ms)
{
    size_t untried = *resources != '\0';
    const cJSON *r;

    for (const char *p = resources; *p != '\0'; p++)
        untried += *p == ',';
    cJSON_ArrayForEach(r, json_member(answer, "resources"))
    {
        if (untried > 0 && grant_has(resources, json_text(r, "resource")) && json_is_true(r, "alive") &&
            number_of(r, "heard_ms") < waited_ms && json_is_true(r, "listed") &&
            strcmp(json_text(r, "error"), TEXT_NOT_CONNECTED) != 0)
            untried--;
    }
    return untried == 0;
}

static void explain_failed_logins(const struct setup *s, const cJSON *answer)
{
    const cJSON *r;

    cJSON_ArrayForEach(r, json_member(answer, "resources"))
    {
        const char *error = json_text(r, "error");

        if (strstr(error, "password authentication failed") != NULL ||
            strstr(error, "(using password") != NULL ||
            strstr(error, "refuses the user or the password") != NULL)
            complain("%s: if the agent's role existed before, it has kept its old password. Give it the one in "
                     "%s/%s.pass, or name your own password_file=FILE",
                     json_text(r, "resource"), s->directory, json_text(r, "kind"));
    }
}

enum exit_status setup_start_agent(const struct setup *s, const struct arguments *a)
{
    enum exit_status status = grant_resources(s, a);
    cJSON *answer;
    struct tx_error e;

    if (status != EXIT_DONE)
        return status;
    if (setup_start_daemon(s, "txagentd", !s->keeps_agent, &e) != TX_OK)
        return setup_failed(a, &e);
    status = await_list(a, "resources", has_tried_all, s->resources, &answer);
    if (status != EXIT_DONE)
        return status;
    if (!s->is_temporary)
        explain_failed_logins(s, answer);
    cJSON_Delete(answer);
    return EXIT_DONE;
}

int setup_demand_restart(const struct setup *s, struct tx_error *e)
{
    return setup_write_file(s, RESTART_FILE, "", 0644, SETUP_SAME_OWNER, e);
}

int setup_start_coordinator(const struct setup *s, bool restart, struct tx_error *e)
{
    char path[PATH_MAX];
    int rc = setup_start_daemon(s, "txcoordd", restart || setup_has_file(s, RESTART_FILE), e);

    if (rc == TX_OK)
        unlink(setup_path(s, RESTART_FILE, path));
    return rc;
}

int setup_plan_group(const struct setup *s, struct tx_error *e)
{
    return setup_write_file(s, NEW_GROUP_FILE, "", 0644, SETUP_SAME_OWNER, e);
}

bool setup_is_group_planned(const struct setup *s)
{
    return setup_has_file(s, NEW_GROUP_FILE);
}

void setup_cancel_planned_group(const struct arguments *a)
{
    struct security_options options = {.keys = a->keys};
    char path[PATH_MAX];

    if (security_environment(&options, NULL) == TX_OK &&
        unlink(credentials_path(&options, NEW_GROUP_FILE, path)) == 0)
        (void)durable_try_sync_name(path);
}

enum exit_status setup_create_group(const struct setup *s, const struct arguments *node)
{
    char path[PATH_MAX];
    enum exit_status status;
    struct tx_error e;
    cJSON *answer;

    if (!setup_is_group_planned(s))
        return EXIT_DONE;
    status = request_ask(node, request_question("nodes"), &answer);
    if (status != EXIT_DONE)
        return status;
    if (cJSON_GetArraySize(json_member(answer, "nodes")) == 0) /* an interrupted run may have created it */
        status = request_run(node, request_question("node_init"));
    cJSON_Delete(answer);
    if (status != EXIT_DONE)
        return status;
    if (unlink(setup_path(s, NEW_GROUP_FILE, path)) == 0 && durable_try_sync_name(path) == 0)
        return EXIT_DONE;
    err_set(&e, TX_EIO, "cannot remove %s: %s", path, strerror(errno));
    return setup_failed(node, &e);
}

void setup_init_access(const struct setup *s, const struct arguments *a, const char *coordinators,
                       struct setup_access *out)
{
    *out = (struct setup_access){.arguments = {.coordinators = out->address,
                                               .identity = a->identity != NULL ? a->identity : out->identity,
                                               .keys = out->keys,
                                               .timeout_ms = a->timeout_ms,
                                               .json = a->json}};
    setup_path(s, "ops.key", out->identity);
    setup_path(s, "keys", out->keys);
    snprintf(out->address, sizeof out->address, "%s", coordinators);
}

enum exit_status setup_start_node(struct setup *s, const struct arguments *a, struct setup_access *out)
{
    enum exit_status status;
    struct tx_error e;

    setup_init_access(s, a, TXADMIN_DEFAULT_COORDINATOR, out);
    if (setup_read_setting(s, "txagentd.conf", "coordinators", out->address, &e) != TX_OK ||
        setup_read_resources(s, &e) != TX_OK ||
        setup_start_coordinator(s, s->options->listen != NULL || s->options->peer_listen != NULL, &e) != TX_OK)
        return setup_failed(a, &e);
    status = setup_create_group(s, &out->arguments);
    return status == EXIT_DONE ? setup_start_agent(s, &out->arguments) : status;
}
