/* cmd_setup: the steps of the command setup, in their order. */
#include <limits.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/setup.h"
#include "libtx/shared/util/json.h"

enum { START_TIMEOUT_MS = 60000, LIST_POLL_MS = 100 };

static enum exit_status setup_failed(const struct arguments *a, const struct tx_error *e)
{
    return request_report_error(a, e->code == TX_EINVAL ? EXIT_USAGE : EXIT_REFUSED, e);
}

/* Prepares the databases before it writes the settings, so a mistyped database never reaches the agent. */
static int create_node(struct setup *s, struct tx_error *e)
{
    int rc = sodium_init() < 0 ? err_set(e, TX_EIO, "libsodium cannot be used on this machine")
                               : setup_open_node(s, e);

    setup_forget_servers();
    if (rc == TX_OK)
        rc = setup_read_plan(s, e);
    for (size_t i = 0; rc == TX_OK && i < s->n_databases; i++)
        rc = s->databases[i].steps->prepare(s, &s->databases[i], e);
    setup_forget_logins();
    if (rc == TX_OK)
        rc = setup_create_keys(s, e);
    return rc == TX_OK ? setup_configure(s, e) : rc;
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

static const cJSON *listed_key(const cJSON *answer, const char *key)
{
    const cJSON *k;

    cJSON_ArrayForEach(k, json_member(answer, "keys"))
    {
        if (strcmp(json_text(k, "key"), key) == 0)
            return k;
    }
    return NULL;
}

static bool lists_key(const cJSON *answer, const char *key, unsigned waited_ms)
{
    (void)waited_ms;
    return listed_key(answer, key) != NULL;
}

static enum exit_status extend_grant(const struct setup *s, const struct arguments *a, const cJSON *k)
{
    char joined[KEY_GRANT_LIMIT + 1];
    enum exit_status status;
    cJSON *question, *answer;

    if (k == NULL)
        return setup_failed(
            a, &(struct tx_error){
                   TX_ENOTFOUND, "the coordinator does not know the agent's key. Add it with txadmin key add"});
    if (grant_join(json_text(k, "resources"), s->resources, joined, NULL) == TX_OK &&
        strcmp(joined, json_text(k, "resources")) == 0)
        return EXIT_DONE;
    question = request_question("key_add");
    cJSON_AddStringToObject(question, "name", json_text(k, "name"));
    cJSON_AddStringToObject(question, "roles", json_text(k, "roles"));
    cJSON_AddStringToObject(question, "key", json_text(k, "key"));
    cJSON_AddStringToObject(question, "resources", s->resources);
    status = request_ask(a, question, &answer);
    if (status == EXIT_DONE)
        cJSON_Delete(answer);
    return status;
}

/* Lets the agent's key serve databases that were added after the key was made. */
static enum exit_status grant_resources(const struct setup *s, const struct arguments *a)
{
    char path[SETUP_TEXT_SIZE] = "", key[KEY_TEXT_SIZE];
    struct identity identity;
    struct tx_error e;
    enum exit_status status;
    cJSON *answer;

    if (setup_read_setting(s, "txagentd.conf", "identity", path, &e) != TX_OK ||
        identity_load(&identity, path, &e) != TX_OK)
        return setup_failed(a, &e);
    key_format(identity.public_key, key);
    identity_wipe(&identity);
    status =
        await_list(a, "keys", lists_key, key, &answer); /* a new node first copies its keys file into the log */
    if (status != EXIT_DONE)
        return status;
    status = extend_grant(s, a, listed_key(answer, key));
    cJSON_Delete(answer);
    return status;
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

/* Prints a shell command, with `word` quoted for the shell. */
static void print_shell_line(const char *before, const char *word, const char *after)
{
    printf("  %s'", before);
    for (; *word != '\0'; word++) {
        if (*word == '\'')
            fputs("'\\'", stdout);
        putchar(*word);
    }
    printf("'%s\n", after);
}

static void print_next_steps(const struct setup *s, const struct arguments *a)
{
    char path[PATH_MAX];

    printf("\nThe node is running. For txadmin:\n");
    print_shell_line("export ASSENT_IDENTITY=", a->identity, "");
    if (!s->is_system)
        print_shell_line("export ASSENT_KEYS=", a->keys, "");
    if (strcmp(a->coordinators, TXADMIN_DEFAULT_COORDINATOR) != 0)
        print_shell_line("export ASSENT_COORDINATORS=", a->coordinators, "");
    printf("Your application uses this key instead, which must belong to its user:\n");
    print_shell_line("ASSENT_IDENTITY=", setup_path(s, "app.key", path), "");
    if (s->is_system)
        return;
    printf("To stop the node:\n");
    print_shell_line("kill $(cat ", s->directory, "/tx*d.pid)");
}

static enum exit_status start_agent_and_examine(const struct setup *s, const struct arguments *a)
{
    enum exit_status status = grant_resources(s, a);
    cJSON *answer;
    struct tx_error e;

    if (status != EXIT_DONE)
        return status;
    if (setup_start_daemon(s, "txagentd", true, &e) != TX_OK)
        return setup_failed(a, &e);
    status = await_list(a, "resources", has_tried_all, s->resources, &answer);
    if (status != EXIT_DONE)
        return status;
    explain_failed_logins(s, answer);
    cJSON_Delete(answer);
    fputc('\n', s->progress);
    status = cmd_doctor(a);
    if (!a->json && (status == EXIT_DONE || status == EXIT_FINDINGS))
        print_next_steps(s, a);
    if (status == EXIT_FINDINGS)
        complain("the node cannot work yet. Correct the errors above, then check it with txadmin doctor");
    return status;
}

/* Starts both daemons and checks them. Ignores ASSENT_COORDINATORS, which may name another group. */
static enum exit_status bring_up_node(struct setup *s, const struct arguments *a)
{
    char address[SETUP_TEXT_SIZE] = TXADMIN_DEFAULT_COORDINATOR, identity[PATH_MAX], keys[PATH_MAX];
    const struct arguments node = {.coordinators = address,
                                   .identity = a->identity != NULL ? a->identity : identity,
                                   .keys = keys,
                                   .timeout_ms = a->timeout_ms,
                                   .json = a->json};
    struct tx_error e;

    setup_path(s, "ops.key", identity);
    setup_path(s, "keys", keys);
    if (setup_read_setting(s, "txagentd.conf", "coordinators", address, &e) != TX_OK ||
        setup_read_resources(s, &e) != TX_OK ||
        setup_start_daemon(s, "txcoordd", a->setup.listen != NULL, &e) != TX_OK)
        return setup_failed(a, &e);
    return start_agent_and_examine(s, &node);
}

enum exit_status cmd_setup(const struct arguments *a)
{
    struct setup s = {.options = &a->setup,
                      .progress = a->json || a->setup.print_sql ? stderr : stdout,
                      .start_timeout_ms = a->timeout_given ? a->timeout_ms : START_TIMEOUT_MS};
    struct tx_error e;

    setlinebuf(stdout); /* keeps our output in order with that of the programs that setup runs */
    if (a->insecure || a->keys != NULL)
        return setup_failed(
            a, &(struct tx_error){TX_EINVAL, "setup creates its own keys; leave out --insecure and --keys"});
    if (a->json && a->setup.print_sql)
        return setup_failed(a, &(struct tx_error){TX_EINVAL, "give either --json or --print-sql"});
    if (create_node(&s, &e) != TX_OK)
        return setup_failed(a, &e);
    if (!a->setup.print_sql)
        return bring_up_node(&s, a);
    fprintf(stderr, "Run these commands. Then start the node: run setup again, with %s.\n",
            s.is_system ? "no options" : "only --directory");
    return EXIT_DONE;
}
