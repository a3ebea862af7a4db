/* resource: the commands resources and resource. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "coordinator/txadmin/commands/action.h"
#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/table.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/standing.h"
#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/json.h"
#include "participant/kinds.h"

enum {
    DRAIN_WAIT_MS = 120000,
    POLL_MS = 100,
};

static bool is_drained(const cJSON *r)
{
    return strcmp(json_text(r, "drain"), "drained") == 0;
}

static const char *state_text(const cJSON *r)
{
    if (is_drained(r) || (json_is_true(r, "up") && *json_text(r, "drain") != '\0'))
        return json_text(r, "drain");
    if (json_is_true(r, "idle"))
        return "idle";
    if (!json_is_true(r, "alive"))
        return "no agent";
    return json_is_true(r, "up") ? "up" : "down";
}

/* Returns the progress of a running recovery, "4000 of 10000, 2400/s"; "-" if none is running. */
static const char *recovery_text(const cJSON *r)
{
    static char text[96];
    const cJSON *v = json_member(r, "recovery");

    if (!cJSON_IsObject(v))
        return "-";
    snprintf(text, sizeof text, "%" PRIu64 " of %" PRIu64 ", %" PRIu64 "/s", number_of(v, "resolved"),
             number_of(v, "found"), number_of(v, "rate"));
    return text;
}

/* Returns who has defined the resource: an operator, or an agent's configuration. */
static const char *origin_text(const cJSON *r)
{
    if (!json_is_true(r, "listed"))
        return "nobody";
    return json_is_true(r, "declared") ? "operator" : "agent";
}

/* Returns the agent's name, followed by "+N" if N more agents serve the resource. */
static const char *agent_text(const cJSON *r)
{
    static char text[96];
    uint64_t agents = number_of(r, "agents");

    snprintf(text, sizeof text, agents > 1 ? "%s +%" PRIu64 : "%s", json_text(r, "agent"), agents - 1);
    return or_dash(text);
}

static void add_resource_row(struct table *table, const cJSON *r)
{
    bool has_agent = *json_text(r, "agent") != '\0';

    table_add(table, json_text(r, "resource"));
    table_add(table, or_dash(json_text(r, "kind")));
    table_add(table, origin_text(r));
    table_add(table, state_text(r));
    table_add(table, agent_text(r));
    table_add(table, has_agent ? age_text(number_of(r, "heard_ms")) : "-");
    if (json_is_true(r, "up") || is_drained(r) || number_of(r, "in_doubt") > 0)
        table_add_number(table, number_of(r, "in_doubt"));
    else
        table_add(table, "?");
    table_add(table, number_of(r, "in_doubt") > 0 ? age_text(number_of(r, "oldest_ms")) : "-");
    table_add(table, recovery_text(r));
    table_add_number(table, number_of(r, "unfinished"));
    table_add(table, or_dash(json_text(r, "error")));
    table_add(table, or_dash(json_text(r, "settings")));
}

static void add_agent_row(struct table *table, const cJSON *r, const cJSON *agent)
{
    char share[16];

    snprintf(share, sizeof share, "%.0f%%", 100 * cJSON_GetNumberValue(json_member(agent, "share")));
    table_add(table, json_text(r, "resource"));
    table_add(table, json_text(agent, "agent"));
    table_add(table, json_text(agent, "state"));
    table_add_number(table, number_of(agent, "weight"));
    table_add(table, share);
    table_add(table, age_text(number_of(agent, "heard_ms")));
    table_add(table, or_dash(json_text(agent, "error")));
}

/* Prints the agents of each resource that has several. */
static void print_agents(const cJSON *answer)
{
    const cJSON *r, *agent;
    struct table table;

    table_init(&table, "RESOURCE|AGENT|STATE|>WEIGHT|>SHARE|>HEARD|PROBLEM");
    cJSON_ArrayForEach(r, json_member(answer, "resources"))
    {
        const cJSON *agents = json_member(r, "served_by");

        if (cJSON_GetArraySize(agents) < 2 || is_drained(r))
            continue;
        cJSON_ArrayForEach(agent, agents)
        {
            add_agent_row(&table, r, agent);
        }
    }
    if (!table_empty(&table))
        printf("\n");
    table_print(&table);
}

enum exit_status cmd_resources(const struct arguments *a)
{
    static const struct list list = {
        "resources",
        "RESOURCE|KIND|FROM|STATE|AGENT|>HEARD|>IN DOUBT|>OLDEST|>RECOVERED|>UNFINISHED|PROBLEM|SETTINGS",
        add_resource_row,
        "No resource is registered: txadmin resource add NAME KIND SETTINGS, or start an agent (txagentd) that "
        "serves one."};
    cJSON *question = request_question("resources"), *answer;
    enum exit_status status = list_fetch(a, question, list.name, &answer);

    cJSON_Delete(question);
    if (status != EXIT_DONE)
        return status;
    if (a->json)
        return request_print_answer(answer);
    list_print_table(answer, &list);
    print_agents(answer);
    cJSON_Delete(answer);
    return EXIT_DONE;
}

/* Actions that change a resource's definition */

/* Makes a question about the resource that the operator has named. */
static cJSON *resource_question(const char *command, const struct arguments *a)
{
    cJSON *question = request_question(command);

    cJSON_AddStringToObject(question, "name", a->operands[1]);
    return question;
}

/* Sends a change. Prints "Resource NAME is", followed by `done`. */
static enum exit_status request_resource_change(const struct arguments *a, cJSON *question, const char *done)
{
    char text[NAME_LIMIT + 160];

    snprintf(text, sizeof text, "Resource %s is %s.", a->operands[1], done);
    return request_act(a, question, text);
}

/* Sends a change with its settings. Those with a password go as they are: the coordinator refuses them, and
 * audits the attempt. */
static enum exit_status request_definition(const struct arguments *a, cJSON *question, const char *kind,
                                           const char *settings, const char *done)
{
    char *normalized = NULL;
    struct tx_error e;

    if (!secret_within(settings) && kind_normalize_settings(kind, settings, &normalized, &e) != TX_OK) {
        cJSON_Delete(question);
        return request_report_error(a, EXIT_REFUSED, &e);
    }
    cJSON_AddStringToObject(question, "settings", normalized != NULL ? normalized : settings);
    free(normalized);
    return request_resource_change(a, question, done);
}

static enum exit_status run_resource_add(const struct arguments *a)
{
    const char *kind = kind_normalize(a->operands[2]);
    cJSON *question = resource_question("add_resource", a);
    const char *done = "added; agents that are started with --serve open it";

    if (kind_get(kind)->is_embedded)
        done = "added; the service that opens a participant of this name serves it";
    else if (kind_get(kind)->is_broker)
        done = "added; the applications that use this broker recover it";
    cJSON_AddStringToObject(question, "kind", kind);
    return request_definition(a, question, kind, a->n_operands > 3 ? a->operands[3] : "", done);
}

/* Gets the state of the resource that the operator has named, which the caller frees; NULL if there is none. */
static enum exit_status fetch_resource(const struct arguments *a, cJSON **out)
{
    struct arguments unlimited = *a;
    cJSON *question = request_question("resources"), *answer;
    enum exit_status status;
    const cJSON *r;

    *out = NULL;
    unlimited.limit = 0;
    status = list_fetch(&unlimited, question, "resources", &answer);
    cJSON_Delete(question);
    if (status != EXIT_DONE)
        return status;
    cJSON_ArrayForEach(r, json_member(answer, "resources"))
    {
        if (*out == NULL && strcmp(json_text(r, "resource"), a->operands[1]) == 0)
            *out = cJSON_Duplicate(r, true);
    }
    cJSON_Delete(answer);
    return EXIT_DONE;
}

static enum exit_status run_resource_alter(const struct arguments *a)
{
    cJSON *r;
    enum exit_status status = fetch_resource(a, &r);

    if (status == EXIT_DONE)
        status =
            request_definition(a, resource_question("alter_resource", a), json_text(r, "kind"), a->operands[2],
                               "altered; agents that serve it reopen it (check it with txadmin resource test)");
    cJSON_Delete(r);
    return status;
}

static enum exit_status run_resource_remove(const struct arguments *a)
{
    return request_resource_change(a, resource_question("remove_resource", a), "removed");
}

static enum exit_status run_resource_accept(const struct arguments *a)
{
    enum exit_status status = a->yes ? EXIT_DONE : confirm_possible();

    if (status == EXIT_DONE && !a->yes)
        status = confirm(
            "This keeps the present server, although it may lack commits that the other databases have.\n"
            "First finish its prepared branches with txadmin resolve --all, and list the lost transactions\n"
            "with txadmin missing. After this command, redo them: nothing will remind you of them.");
    if (status != EXIT_DONE)
        return status;
    return request_resource_change(a, resource_question("accept_resource", a),
                                   "accepted with its present server");
}

/* txadmin resource abandon */

static void print_abandoned(const char *name, const cJSON *answer)
{
    printf("Gave up the branches in %s: %" PRIu64 " of committed transactions, %" PRIu64 " of aborted ones.\n",
           name, number_of(answer, "committed"), number_of(answer, "aborted"));
    if (number_of(answer, "committed") > 0)
        printf("txadmin transactions --resource %s lists the committed ones.\n"
               "Connect the replacement first: it may have their changes, or their branches still prepared.\n"
               "txadmin missing %s then says whether to resolve a branch, or to redo its change.\n",
               name, name);
    if (number_of(answer, "undecided") > 0)
        printf("Undecided branches are left: %" PRIu64
               ". Decide them with txadmin resolve ID, then repeat this "
               "command.\n",
               number_of(answer, "undecided"));
}

static enum exit_status run_resource_abandon(const struct arguments *a)
{
    enum exit_status status = a->yes ? EXIT_DONE : confirm_possible();
    uint64_t undecided;
    cJSON *answer;

    if (status == EXIT_DONE && !a->yes)
        status =
            confirm("This gives up the unfinished branches in the resource. Their transactions commit in the "
                    "other\nresources and release their locks, although this one lacks their changes.");
    if (status == EXIT_DONE)
        status = request_ask(a, resource_question("abandon_resource", a), &answer);
    if (status != EXIT_DONE)
        return status;
    undecided = number_of(answer, "undecided");
    if (a->json) {
        status = request_print_answer(answer);
    } else {
        print_abandoned(a->operands[1], answer);
        cJSON_Delete(answer);
    }
    return status == EXIT_DONE && undecided > 0 ? EXIT_FINDINGS : status;
}

/* txadmin resource drain and resume */

struct drain_action {
    const char *command;
    unsigned timeout_ms;
    /* Returns what the resource still waits for, or NULL. */
    const char *(*awaited)(const cJSON *r);
    const char *late; /* follows what it waits for after the timeout */
    /* Prints the result from the resource's final state `r`. Frees the command's answer. */
    enum exit_status (*report)(const struct arguments *a, const cJSON *r, cJSON *answer);
};

static const char drain_is_over[] = "is not draining any more, because somebody has resumed or removed it";

static const char *awaited_by_drain(const cJSON *r)
{
    return *json_text(r, "drain") == '\0' ? drain_is_over : json_string(r, "drain_next");
}

static const char *awaited_by_resume(const cJSON *r)
{
    if (!json_is_true(r, "up") && !json_is_true(r, "idle"))
        return "waits for an agent to reach it";
    if (json_string(r, "drain_next") != NULL)
        return json_string(r, "drain_next");
    return strcmp(json_text(r, "commits"), "checking") == 0 ? "waits for the check of its server" : NULL;
}

/* After EXIT_DONE, *out is the resource's state, which the caller frees. */
static enum exit_status await_resource(const struct arguments *a, const struct drain_action *action,
                                       cJSON **out)
{
    uint64_t deadline_ms = clock_now_ms() + (a->timeout_given ? a->timeout_ms : action->timeout_ms);
    struct tx_error e, shown = {0};

    for (;;) {
        cJSON *r;
        enum exit_status status = fetch_resource(a, &r);
        const char *awaited = status == EXIT_DONE ? action->awaited(r) : NULL;

        if (awaited == NULL) {
            *out = r;
            return status;
        }
        err_set(&e, TX_EREFUSED, "%s %s", a->operands[1], awaited);
        cJSON_Delete(r);
        if (awaited == drain_is_over)
            return request_report_error(a, EXIT_REFUSED, &e);
        if (clock_now_ms() >= deadline_ms)
            break;
        if (!a->json && strcmp(e.msg, shown.msg) != 0) {
            printf("%s\n", e.msg);
            fflush(stdout);
        }
        shown = e;
        nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
    }
    err_set(&shown, TX_ETIMEOUT, "%s. %s", e.msg, action->late);
    return request_report_error(a, EXIT_REFUSED, &shown);
}

static enum exit_status run_drain_action(const struct arguments *a, const struct drain_action *action)
{
    cJSON *answer, *r = NULL;
    enum exit_status status = request_ask(a, resource_question(action->command, a), &answer);

    if (status != EXIT_DONE)
        return status;
    status = await_resource(a, action, &r);
    if (status == EXIT_DONE)
        status = action->report(a, r, answer);
    else
        cJSON_Delete(answer);
    cJSON_Delete(r);
    return status;
}

static enum exit_status report_drain(const struct arguments *a, const cJSON *r, cJSON *answer)
{
    bool is_unscanned = cJSON_IsNull(json_member(r, "drain_others"));
    const char *others = json_text(r, "drain_others");
    const char *found = kind_get(json_text(r, "kind"))->is_broker
                            ? ": its instances found no branch left"
                            : ": the agents found no branch left, and have disconnected";
    char text[TEXT_LIMIT + 256];

    if (is_unscanned) {
        cJSON_AddStringToObject(answer, "note",
                                "No agent could look at its server now, so a branch may be prepared there. "
                                "Repeat this command while the server and an agent run.");
    } else if (*others != '\0') {
        snprintf(text, sizeof text,
                 "Other prepared transactions on its server: %s. They can stop an upgrade. Let their programs "
                 "finish them, and repeat this command.",
                 others);
        cJSON_AddStringToObject(answer, "note", text);
    }
    snprintf(text, sizeof text,
             "Resource %s is drained%s. Disconnect the applications too. To end the drain, run txadmin "
             "resource resume.",
             a->operands[1], is_unscanned ? "" : found);
    return request_print_act(a, answer, text);
}

/* Succeeds even if the server is doubted, so that a script can go on to accept it. */
static enum exit_status report_resume(const struct arguments *a, const cJSON *r, cJSON *answer)
{
    bool is_doubted = strcmp(json_text(r, "commits"), "doubted") == 0;
    char text[TEXT_LIMIT + 256];

    if (is_doubted) {
        snprintf(text, sizeof text, "Its server was replaced or lacks commits: " STANDING_BEHIND_REMEDY ".",
                 a->operands[1]);
        cJSON_AddStringToObject(answer, "note", text);
    }
    snprintf(text, sizeof text, "Resource %s is %s.", a->operands[1],
             is_doubted ? "no longer drained, but it needs an operator" : "in service again");
    return request_print_act(a, answer, text);
}

static enum exit_status run_resource_drain(const struct arguments *a)
{
    static const struct drain_action drain = {
        "drain_resource", DRAIN_WAIT_MS, awaited_by_drain,
        "Repeat this command to wait longer, or run txadmin resource resume", report_drain};

    return run_drain_action(a, &drain);
}

static enum exit_status run_resource_resume(const struct arguments *a)
{
    const struct drain_action resume = {"resume_resource", a->timeout_ms, awaited_by_resume,
                                        "Its drain has ended; see txadmin doctor", report_resume};

    return run_drain_action(a, &resume);
}

/* txadmin resource test */

static void add_check(struct table *table, const cJSON *agent, const cJSON *check)
{
    bool ok = json_is_true(check, "ok");

    table_add(table, json_text(agent, "agent"));
    table_add(table, json_text(check, "check"));
    table_add(table, ok ? "ok" : "failed");
    table_add(table, or_dash(json_text(check, "text")));
    table_add(table, or_dash(ok ? "" : json_text(check, "remedy")));
}

static void print_checks(const cJSON *answer)
{
    const cJSON *agent, *check;
    struct table table;

    table_init(&table, "AGENT|CHECK|RESULT|FOUND|WHAT TO DO");
    cJSON_ArrayForEach(agent, json_member(answer, "agents"))
    {
        const cJSON *tested = json_member(agent, "tested");

        cJSON_ArrayForEach(check, json_member(tested, "checks"))
        {
            add_check(&table, agent, check);
        }
        if (*json_text(agent, "unanswered") == '\0')
            continue;
        table_add(&table, json_text(agent, "agent"));
        table_add(&table, "answer");
        table_add(&table, "failed");
        table_add(&table, json_text(agent, "unanswered"));
        table_add(&table, "-");
    }
    table_print(&table);
}

static enum exit_status run_resource_test(const struct arguments *a)
{
    enum { WAIT_FOR_TEST_MS = 15000 }; /* the agent may have to wait for a server that does not answer */
    struct arguments with_timeout = *a;
    enum exit_status status;
    cJSON *answer;
    uint64_t failed;

    if (!a->timeout_given)
        with_timeout.timeout_ms = WAIT_FOR_TEST_MS;
    status = request_ask(&with_timeout, resource_question("test_resource", a), &answer);
    if (status != EXIT_DONE)
        return status;
    failed = number_of(answer, "failed");
    if (a->json) {
        status = request_print_answer(answer);
        return status != EXIT_DONE || failed == 0 ? status : EXIT_FINDINGS;
    }
    print_checks(answer);
    cJSON_Delete(answer);
    return failed == 0 ? EXIT_DONE : EXIT_FINDINGS;
}

enum exit_status cmd_resource(const struct arguments *a)
{
    static const struct action actions[] = {
        {"list", "", 1, 1, cmd_resources},
        {"add", " NAME KIND [\"SETTINGS\"]", 3, 4, run_resource_add},
        {"alter", " NAME \"SETTINGS\"", 3, 3, run_resource_alter},
        {"remove", " NAME", 2, 2, run_resource_remove},
        {"drain", " NAME", 2, 2, run_resource_drain},
        {"resume", " NAME", 2, 2, run_resource_resume},
        {"abandon", " NAME", 2, 2, run_resource_abandon},
        {"accept", " NAME", 2, 2, run_resource_accept},
        {"test", " NAME", 2, 2, run_resource_test},
        {NULL, NULL, 0, 0, NULL},
    };

    return action_run(a, "resource", actions);
}
