/* resource: the commands that list, define, drain, abandon and test resources. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/commands.h"
#include "coordinator/leader/operator/drains.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/view/agents.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/conninfo.h"

enum {
    TEST_MS = 9000, /* timeout for an agent's answer; longer than its test takes */
};

/* resources: {limit, after} -> one page of resources */

struct resource_item {
    char name[NAME_LIMIT + 1];
    cJSON *json; /* owned until it is added to the list */
};

/* Collects the resources whose name follows `after`, to sort them by name: the ledger has them in the order of
 * registration. */
struct resource_items {
    const struct admin_request *request;
    const char *after;
    struct resource_item *items;
    size_t n, cap;
    bool failed;
};

static void add_definition(cJSON *o, const struct leader_resource *r, uint64_t wall)
{
    cJSON_AddBoolToObject(o, "listed", r->listed);
    cJSON_AddBoolToObject(o, "declared", r->declared);
    if (r->declared && secret_suspected(r->settings)) /* releases before 0.4.0 stored a mistyped password */
        admin_add_text(o, "settings", "(hidden: they seem to contain a password)");
    else
        admin_add_text(o, "settings", r->declared ? r->settings : NULL);
    cJSON_AddBoolToObject(o, "by_registry", r->by_registry);
    if (r->listed)
        json_add_number(o, "added_ms", wall > r->added_ms ? wall - r->added_ms : 0);
    if (r->altered_ms != 0)
        json_add_number(o, "altered_ms", wall > r->altered_ms ? wall - r->altered_ms : 0);
}

static void add_agents(cJSON *to, const struct admin_request *rq, const char *resource)
{
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(rq->with->leader, rq->now, resource, agents);
    cJSON *list = cJSON_AddArrayToObject(to, "served_by");

    for (size_t i = 0; list != NULL && i < n; i++) {
        cJSON *o = cJSON_CreateObject();

        admin_add_text(o, "agent", agents[i].name);
        admin_add_text(o, "address", agents[i].address);
        admin_add_text(o, "state", view_agent_state(agents[i].state));
        json_add_number(o, "weight", agents[i].weight);
        cJSON_AddNumberToObject(o, "share", agents[i].share);
        json_add_number(o, "heard_ms", agents[i].heard_ms);
        admin_add_text(o, "error", agents[i].error);
        cJSON_AddItemToArray(list, o);
    }
}

static const char *commits_text(const struct leader *ld, const struct leader_resource *r)
{
    if (lineage_is_pending(ld, r->name))
        return "checking";
    return r->lacks != NULL ? "doubted" : NULL;
}

static cJSON *resource_json(const struct admin_request *rq, const struct leader_resource *r)
{
    cJSON *o = cJSON_CreateObject();
    struct admin_recovery recovery = {0};
    static const char *const drains[] = {[DRAIN_BEGUN] = "draining", [DRAIN_DONE] = "drained"};
    char awaited[VIEW_OBSTACLE_SIZE];

    admin_sum_recovery(&recovery, r);
    admin_add_text(o, "resource", r->name);
    admin_add_text(o, "kind", r->kind);
    add_definition(o, r, rq->wall);
    admin_add_text(o, "agent", r->agent);
    json_add_number(o, "agents", r->agents);
    admin_add_text(o, "address", r->address);
    cJSON_AddBoolToObject(o, "alive", r->alive);
    cJSON_AddBoolToObject(o, "up", r->up);
    admin_add_text(o, "drain", drains[r->drain]);
    admin_add_text(o, "drain_next", drains_explain(rq->with->leader, r->name, awaited) ? awaited : NULL);
    admin_add_text(o, "error", r->error);
    admin_add_text(o, "drain_others", drains_get_others(rq->with->leader, r->name));
    admin_add_text(o, "commits", commits_text(rq->with->leader, r));
    json_add_number(o, "in_doubt", r->in_doubt);
    json_add_number(o, "oldest_ms", r->oldest_ms);
    admin_add_recovery(o, &recovery);
    json_add_number(o, "heard_ms", r->heard_ms);
    json_add_number(o, "unfinished", r->unfinished);
    add_agents(o, rq, r->name);
    cJSON_AddBoolToObject(o, "idle", r->is_idle);
    return o;
}

static bool collect_resource_item(void *arg, const struct leader_resource *r)
{
    struct resource_items *all = arg;
    struct resource_item *more, *item;

    if (all->after != NULL && strcmp(r->name, all->after) <= 0)
        return true;
    if (all->n == all->cap) {
        more = realloc(all->items, (all->cap * 2 + 64) * sizeof *more);
        all->failed = more == NULL;
        if (all->failed)
            return false;
        all->items = more;
        all->cap = all->cap * 2 + 64;
    }
    item = &all->items[all->n++];
    snprintf(item->name, sizeof item->name, "%s", r->name);
    item->json = resource_json(all->request, r);
    return true;
}

static int compare_resources(const void *a, const void *b)
{
    const struct resource_item *first = a, *second = b;

    return strcmp(first->name, second->name);
}

int admin_resources(struct admin_request *rq, struct tx_error *e)
{
    struct resource_items all = {.request = rq, .after = json_string(rq->question, "after")};
    struct admin_list list;

    leader_each_resource(rq->with->leader, rq->now, collect_resource_item, &all);
    if (all.n > 0)
        qsort(all.items, all.n, sizeof *all.items, compare_resources);
    admin_list_init(&list, rq);
    for (size_t i = 0; i < all.n; i++)
        (void)admin_list_add(&list, all.items[i].json, all.items[i].name);
    free(all.items);
    if (admin_list_end(&list, rq->answer, "resources", e) != TX_OK || all.failed)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    return TX_OK;
}

/* Declaring a resource */

static int check_name(const char *name, const char *what, struct tx_error *e)
{
    int shown = secret_free_length(name);

    return wire_name_valid(name)
               ? TX_OK
               : err_set(e, TX_EINVAL, "\"%.*s%s\" is not a valid %s; use 1 to %d of a-z A-Z 0-9 _ . -", shown,
                         name, name[shown] != '\0' ? "…" : "", what, NAME_LIMIT);
}

static int check_settings(const char *settings, struct tx_error *e)
{
    if (secret_suspected(settings))
        return err_set(e, TX_EREFUSED,
                       "the settings contain a secret, which the registry must not store: name a file at the "
                       "agent (password_file=…), or give the secret to the agent's process (txagentd(8), "
                       "RESOURCES)");
    for (const char *p = settings; *p != '\0'; p++) {
        if (iscntrl((unsigned char)*p))
            return err_set(e, TX_EINVAL, "the settings must be one line without control characters");
    }
    if (strlen(settings) > SETTINGS_LIMIT)
        return err_set(e, TX_ETOOBIG, "the settings have %zu bytes; up to %d are possible", strlen(settings),
                       SETTINGS_LIMIT);
    return TX_OK;
}

/* The request's state: a copy of its struct leader_declaration. */
struct declared {
    char name[NAME_LIMIT + 1];
    char kind[NAME_LIMIT + 1]; /* "" for alter_resource */
    char settings[SETTINGS_LIMIT + 1];
};

/* Checks in the ledger that the change took effect. Another operator's change may have come first. */
static void on_declared(void *arg, int rc, enum verdict decision)
{
    struct admin_request *rq = arg;
    const struct declared *d = rq->state;
    const struct ledger_resource *r = ledger_get_resource(leader_ledger(rq->with->leader), d->name);
    bool has_kind = *d->kind != '\0';

    (void)decision;
    if (rc == TX_OK &&
        (r == NULL || strcmp(r->settings, d->settings) != 0 || (has_kind && strcmp(r->kind, d->kind) != 0)))
        err_set(&rq->error, TX_EREFUSED, "somebody else changed it meanwhile; see txadmin resource list");
    else if (r != NULL && !has_kind)
        admin_add_text(rq->answer, "kind", r->kind);
    admin_act_end(rq, rc);
}

/* Warns that the change has no effect yet if an agent has the resource in its own configuration, which takes
 * precedence over the registry. */
static void warn_local(struct admin_request *rq, const char *name)
{
    char agent[LEADER_AGENT_TEXT_SIZE], text[TEXT_LIMIT + LEADER_AGENT_TEXT_SIZE];

    if (leader_local_agent(rq->with->leader, rq->now, name, agent) == NULL)
        return;
    snprintf(text, sizeof text,
             "agent %s serves it by its own configuration, which applies until the agent is started with "
             "--serve %s instead of --resource.%s",
             agent, name, name);
    cJSON_AddStringToObject(rq->answer, "note", text);
}

static int keep_declaration(struct admin_request *rq, const struct leader_declaration *d, struct tx_error *e)
{
    struct declared copy = {0};

    snprintf(copy.name, sizeof copy.name, "%s", d->name);
    snprintf(copy.kind, sizeof copy.kind, "%s", d->kind != NULL ? d->kind : "");
    snprintf(copy.settings, sizeof copy.settings, "%s", d->settings);
    return admin_keep_state(rq, &copy, sizeof copy, e);
}

static int declare(struct admin_request *rq, const char *command, struct leader_declaration *d,
                   struct tx_error *e)
{
    int rc = admin_request_string(rq, "name", &d->name, e);

    d->settings = json_text(rq->question, "settings");
    if (rc == TX_OK)
        rc = check_name(d->name, "name for a resource", e);
    if (rc == TX_OK)
        rc = admin_act_describe(rq, command, "resource", d->name, e);
    if (rc != TX_OK)
        return rc;
    rc = check_settings(d->settings, e);
    if (rc != TX_OK)
        return rc;
    if (d->kind != NULL)
        admin_audit_add(rq, "kind", d->kind);
    admin_audit_add(rq, "settings", d->settings);
    if (cJSON_AddStringToObject(rq->answer, "settings", d->settings) == NULL)
        return err_set(e, TX_ENOMEM, "no memory for the answer");
    return keep_declaration(rq, d, e);
}

/* Kinds of the resources that are up, separated by commas. */
struct kind_list {
    const char *wanted;
    bool known;
    char text[TEXT_LIMIT / 2];
};

static bool add_kind(void *arg, const struct leader_resource *r)
{
    struct kind_list *l = arg;
    size_t n = strlen(l->text);

    if (!r->alive || !r->up || r->kind == NULL)
        return true;
    l->known = l->known || strcmp(r->kind, l->wanted) == 0;
    if (strstr(l->text, r->kind) == NULL && n + strlen(r->kind) + 3 < sizeof l->text)
        snprintf(l->text + n, sizeof l->text - n, "%s%s", n == 0 ? "" : ", ", r->kind);
    return true;
}

/* Warns if no running resource has this kind, which may be a typing error. The coordinator cannot refuse it,
 * because only agents know which kinds exist. */
static void warn_kind(struct admin_request *rq, const char *kind)
{
    struct kind_list l = {.wanted = kind};
    char text[TEXT_LIMIT + 1];

    leader_each_resource(rq->with->leader, rq->now, add_kind, &l);
    if (l.known || kind_get(kind)->is_embedded || kind_get(kind)->is_broker)
        return;
    snprintf(text, sizeof text,
             "no agent here serves anything of kind \"%s\" (kinds that are served: %s); txadmin "
             "resource list shows if an agent rejects the kind",
             kind, *l.text == '\0' ? "none" : l.text);
    cJSON_AddStringToObject(rq->answer, "note", text);
}

/* add_resource: {name, kind, settings} -> resource, settings, kind, possibly a note */

static bool is_declared_as(const struct admin_request *rq, const struct leader_declaration *d)
{
    const struct ledger_resource *r = ledger_get_resource(leader_ledger(rq->with->leader), d->name);

    return r != NULL && r->declared && strcmp(r->kind, d->kind) == 0 && strcmp(r->settings, d->settings) == 0;
}

int admin_add_resource(struct admin_request *rq, struct tx_error *e)
{
    struct leader_declaration d = {0};
    int rc = admin_request_string(rq, "kind", &d.kind, e);

    if (rc == TX_OK)
        rc = check_name(d.kind, "kind of resource", e);
    if (rc == TX_OK)
        rc = declare(rq, "add_resource", &d, e);
    if (rc == TX_OK && kind_get(d.kind)->is_embedded && *d.settings != '\0')
        rc = err_set(e, TX_EINVAL, "a service serves itself, and has no settings");
    if (rc == TX_OK && kind_get(d.kind)->is_broker && *d.settings != '\0')
        rc = err_set(e, TX_EINVAL, "a broker has no settings here; its applications connect to it");
    if (rc != TX_OK)
        return rc;
    rc = leader_add_resource(rq->with->leader, rq->now, rq->wall, &d, on_declared, rq, e);
    rq->is_in_effect = rc == TX_EREFUSED && is_declared_as(rq, &d);
    if (rc == TX_OK || rq->is_in_effect) {
        admin_add_text(rq->answer, "kind", d.kind);
        warn_kind(rq, d.kind);
    }
    return admin_act_begin(rq, rc);
}

/* alter_resource: {name, settings} -> as add_resource */

int admin_alter_resource(struct admin_request *rq, struct tx_error *e)
{
    struct leader_declaration d = {0};
    int rc = declare(rq, "alter_resource", &d, e);
    const struct ledger_resource *r =
        rc == TX_OK ? ledger_get_resource(leader_ledger(rq->with->leader), d.name) : NULL;

    if (r != NULL && kind_get(r->kind)->is_embedded)
        rc = err_set(e, TX_EREFUSED, "%s is a service: it serves itself, and has no settings", d.name);
    if (r != NULL && kind_get(r->kind)->is_broker)
        rc = err_set(e, TX_EREFUSED, "%s is a broker, and has no settings here; change its applications",
                     d.name);
    if (rc == TX_OK)
        rc = leader_alter_resource(rq->with->leader, rq->now, rq->wall, &d, on_declared, rq, e);
    if (rc == TX_OK)
        warn_local(rq, d.name);
    return admin_act_begin(rq, rc);
}

/* remove_resource, accept_resource, drain_resource, resume_resource: {name} -> resource */

static int name_resource(struct admin_request *rq, const char *command, const char **name, struct tx_error *e)
{
    int rc = admin_request_string(rq, "name", name, e);

    if (rc == TX_OK)
        rc = check_name(*name, "name for a resource", e);
    if (rc == TX_OK)
        rc = admin_act_describe(rq, command, "resource", *name, e);
    if (rc == TX_OK)
        rc = admin_await_agent(rq, *name, e); /* the commands depend on what the agent reports */
    return rc;
}

int admin_remove_resource(struct admin_request *rq, struct tx_error *e)
{
    const char *name;
    int rc = name_resource(rq, "remove_resource", &name, e);

    if (rc != TX_OK)
        return rc;
    rc = leader_remove_resource(rq->with->leader, rq->now, rq->wall, name, admin_act_done, rq, e);
    rq->is_in_effect = rc == TX_ENOTFOUND;
    return admin_act_begin(rq, rc);
}

static void accept_if_scanned(struct admin_request *rq)
{
    struct leader *ld = rq->with->leader;
    const char *name = rq->state;
    const struct agent_reply *scan = rq->replies; /* NULL: the resource is not registered */
    char note[TEXT_LIMIT + 1], listing[ADMIN_LISTING_SIZE];

    if (rq->error.code == TX_OK && scan != NULL && scan->answer == NULL)
        err_set(&rq->error, TX_EREFUSED,
                "the prepared branches in %s cannot be listed: %s; see txadmin resource test %s", name,
                scan->problem, name);
    if (rq->error.code != TX_OK ||
        admin_act_begin(rq, leader_accept_resource(ld, leader_now(ld), leader_wall(ld), name, admin_act_done,
                                                   rq, &rq->error)) != TX_OK)
        return;
    snprintf(note, sizeof note,
             "If it has lost commits, save their list before anything writes to it, and then redo them: %s",
             admin_name_listing(name, ledger_get_resource(leader_ledger(ld), name)->kind, listing));
    cJSON_AddStringToObject(rq->answer, "note", note);
}

/* Accepting lets recovery roll back the branches that wait for an operator. A new leader, or one whose agent
 * has just restarted, may not know them yet. So the agent scans first. */
int admin_accept_resource(struct admin_request *rq, struct tx_error *e)
{
    struct leader_inspection q = {.question.kind = QUESTION_SCAN};
    int rc = name_resource(rq, "accept_resource", &q.question.resource, e);

    if (rc == TX_OK)
        rc = admin_keep_state(rq, q.question.resource, strlen(q.question.resource) + 1, e);
    if (rc != TX_OK)
        return rc;
    rq->before_answer = accept_if_scanned;
    if (ledger_get_resource(leader_ledger(rq->with->leader), q.question.resource) == NULL)
        return TX_OK; /* the leader refuses it */
    return admin_ask_agent(rq, &q, e);
}

static int switch_drain(struct admin_request *rq, bool is_draining, struct tx_error *e)
{
    const char *name;
    int rc = name_resource(rq, rq->command->name, &name, e);

    if (rc != TX_OK)
        return rc;
    if (!is_draining)
        lineage_request_check(rq->with->leader, name);
    return admin_act_begin(rq, leader_drain_resource(rq->with->leader, rq->now, rq->wall, name, is_draining,
                                                     admin_act_done, rq, e));
}

int admin_drain_resource(struct admin_request *rq, struct tx_error *e)
{
    return switch_drain(rq, true, e);
}

int admin_resume_resource(struct admin_request *rq, struct tx_error *e)
{
    return switch_drain(rq, false, e);
}

/* abandon_resource: {name} -> resource, and the branches there by their decision: committed, aborted,
 * undecided */

int admin_abandon_resource(struct admin_request *rq, struct tx_error *e)
{
    struct leader_given_up n;
    const char *name;
    int rc = name_resource(rq, "abandon_resource", &name, e);

    if (rc != TX_OK)
        return rc;
    rc = leader_give_up(rq->with->leader, rq->now, rq->wall, name, &n, admin_act_done, rq, e);
    if (rc == TX_OK) {
        json_add_number(rq->answer, "committed", n.n_committed);
        json_add_number(rq->answer, "aborted", n.n_aborted);
        json_add_number(rq->answer, "undecided", n.n_undecided);
    }
    return admin_act_begin(rq, rc);
}

/* test_resource: {name} -> resource, agents: [{agent, tested: {checks: [{check, ok, text, remedy}]} |
 * unanswered}], failed: the number of failed checks and of agents without an answer */

struct test_walk {
    struct admin_request *request;
    const char *name;
    struct tx_error *error;
    int rc;
};

static void test_agent(void *arg, const char *agent)
{
    struct test_walk *w = arg;
    const struct leader_inspection q = {
        .question = {.kind = QUESTION_TEST, .resource = w->name}, .agent = agent, .timeout_ms = TEST_MS};

    if (w->rc == TX_OK)
        w->rc = admin_ask_agent(w->request, &q, w->error);
}

/* Adds a failed check, and returns true, if the leader doubts the server. Only the leader knows which commits
 * the server must have. */
static bool add_commits_check(const struct leader *ld, const char *name, bool is_pending, cJSON *checks)
{
    const char *problem = lineage_problem(ld, name);
    char text[TEXT_LIMIT + 64], remedy[NAME_LIMIT + 96];
    cJSON *check;

    if (!cJSON_IsArray(checks) || (problem == NULL && !is_pending))
        return false;
    if (problem == NULL) {
        snprintf(text, sizeof text, "the check of the server's commits has not ended");
        snprintf(remedy, sizeof remedy, "repeat this command; if that lasts, see txadmin doctor");
    } else {
        snprintf(text, sizeof text, "its server %s commits: %s",
                 lineage_is_unproven(ld, name) ? "may lack" : "lacks", problem);
        snprintf(remedy, sizeof remedy, STANDING_BEHIND_REMEDY, name);
    }
    check = cJSON_CreateObject();
    cJSON_AddStringToObject(check, "check", "commits");
    cJSON_AddFalseToObject(check, "ok");
    cJSON_AddStringToObject(check, "text", text);
    cJSON_AddStringToObject(check, "remedy", remedy);
    cJSON_AddItemToArray(checks, check);
    return true;
}

/* An agent that sent no checks counts as one failure. */
static uint64_t count_failed_checks(const cJSON *checks)
{
    const cJSON *check;
    uint64_t failed = cJSON_GetArraySize(checks) == 0;

    cJSON_ArrayForEach(check, checks)
    {
        failed += !json_is_true(check, "ok");
    }
    return failed;
}

static void end_test(struct admin_request *rq)
{
    const char *name = rq->state;
    cJSON *agents = cJSON_AddArrayToObject(rq->answer, "agents");
    const struct leader *ld = rq->with->leader;
    bool is_pending = lineage_is_pending(ld, name);
    uint64_t failed = 0;

    for (const struct agent_reply *r = rq->replies; r != NULL; r = r->next)
        failed += count_failed_checks(json_member(r->answer, "checks"));
    /* A test has a connection of its own, so it can pass before the agents have reconnected to a new server. */
    is_pending |= failed == 0 && lineage_is_unchecked(ld, name);
    for (const struct agent_reply *r = rq->replies; r != NULL; r = r->next) {
        cJSON *item = cJSON_CreateObject();

        failed += add_commits_check(ld, name, is_pending, json_member(r->answer, "checks"));
        cJSON_AddStringToObject(item, "agent", r->agent);
        admin_add_reply(item, "tested", r);
        cJSON_AddItemToArray(agents, item);
    }
    json_add_number(rq->answer, "failed", failed);
    rq->is_early = (failed > 0 && !leader_is_active(ld)) || is_pending;
}

static int explain_missing_agent(const struct admin_request *rq, const char *name, struct tx_error *e)
{
    const struct ledger_resource *r = ledger_get_resource(leader_ledger(rq->with->leader), name);

    if (r == NULL)
        return err_set(e, TX_ENOTFOUND,
                       "nobody declared or serves resource %s: txadmin resource add, and start txagentd with "
                       "--serve %s",
                       name, name);
    if (kind_get(r->kind)->is_broker)
        return err_set(e, TX_ENOTFOUND, "only an application can test the broker %s: start %s", name,
                       leader_server_of(r->kind));
    return err_set(e, TX_ENOTFOUND,
                   "no running agent serves resource %s: start %s. If it runs, look at its log, for example "
                   "for a failed reload",
                   name, leader_server_of(r->kind));
}

int admin_test_resource(struct admin_request *rq, struct tx_error *e)
{
    struct test_walk w = {.request = rq, .error = e};
    int rc = admin_request_string(rq, "name", &w.name, e);

    if (rc == TX_OK)
        rc = check_name(w.name, "name for a resource", e);
    if (rc == TX_OK)
        rc = admin_await_agent(rq, w.name, e);
    if (rc == TX_OK && ledger_drain_state(leader_ledger(rq->with->leader), w.name) == DRAIN_DONE)
        rc = err_set(e, TX_EREFUSED, DRAIN_REFUSAL_TEXT, w.name, w.name);
    if (rc == TX_OK)
        rc = admin_keep_state(rq, w.name, strlen(w.name) + 1, e);
    if (rc != TX_OK)
        return rc;
    cJSON_AddStringToObject(rq->answer, "resource", w.name);
    lineage_request_check(rq->with->leader, w.name);
    leader_each_agent(rq->with->leader, rq->now, w.name, test_agent, &w);
    if (w.rc == TX_OK && rq->replies == NULL) {
        cJSON_AddArrayToObject(rq->answer, "agents"); /* scripts get the list with this error too */
        return explain_missing_agent(rq, w.name, e);
    }
    rq->before_answer = end_test;
    return w.rc;
}
