/* doctor: the command doctor, which reports what is wrong and what to do about it. The coordinator checks
 * its own state; each resource's agent checks the resource and its settings.
 *
 * doctor: {paged} -> subjects: [{subject, findings: [{level: "ok" | "warning" | "error", check, text,
 * remedy}]}], errors, warnings, next, tls. The first subject is the coordinator, the others are resources.
 *
 * If more resources follow, a paged answer has "next", the greatest name in the page. doctor_page: {after}
 * continues with the names after that one, in an answer of the same form. So resources may come and go between
 * two pages.
 *
 * If the question has "paced", a page also ends after a few questions to agents. Each resource then has
 * "position", so that txadmin can restore the order of registration across these small pages. Only a paced
 * page has room to try a login on each further agent of a resource.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "coordinator/admin/commands.h"
#include "coordinator/admin/doctor_backups.h"
#include "coordinator/admin/doctor_broker.h"
#include "coordinator/admin/doctor_coordinator.h"
#include "coordinator/admin/doctor_history.h"
#include "coordinator/admin/doctor_tls.h"
#include "coordinator/admin/doctor_witness.h"
#include "coordinator/admin/finding.h"
#include "coordinator/leader/operator/drains.h"
#include "coordinator/leader/view/agents.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/utf8.h"

enum {
    /* Questions to agents in a paced page. Each causes a login, and many logins at once would fill the server
       and stall the agent. A resource with more agents gets a page of its own. */
    DOCTOR_QUESTIONS = 4,
    DOCTOR_PAGE = 100,     /* resources in a page */
    DOCTOR_UNPAGED = 1000, /* most resources to examine for a command that fetches no pages */
};

/* Begins the remedy for a service that lacks commits, unless it reports that it uses libtx's journal. */
#define OWN_COMMIT_ADVICE                                                                                  \
    "if the service has its own commit callback and the store has the changes, redo nothing: make commit " \
    "remember its branches for a day, and accept the store. Otherwise, "

/* Adds a subject and returns its array of findings. `subject` may be NULL. */
static cJSON *add_subject(cJSON *subjects, const char *name, cJSON **subject)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddStringToObject(o, "subject", name);
    cJSON_AddItemToArray(subjects, o);
    if (subject != NULL)
        *subject = o;
    return cJSON_AddArrayToObject(o, "findings");
}

/* The resources */

/* A resource whose agents were asked. */
struct examination {
    cJSON *findings; /* the resource's list in the answer */
    char first_agent[NAME_LIMIT + 1];
    bool checks_tls;
    const struct agent_reply *replies[VIEW_AGENT_LIMIT + 1]; /* begins with the first agent's */
    size_t n_replies;
    struct examination *prev, *next;
};

/* The request's state */
struct doctor_state {
    struct examination *examinations; /* owned */
};

struct doctor_walk {
    struct admin_request *request;
    cJSON *subjects;
    struct tx_error *error;
    int rc;
    bool is_paced;
    uint64_t position; /* resources visited so far, including those of other pages */
    const char *after; /* the page starts after the resource of this name */
    const char *last;  /* the name of the page's last resource; NULL: no limit */
    uint64_t n;        /* resources in the page so far */
};

/* The resource names that follow `after`, sorted. The extra slot shows whether another page follows. */
struct doctor_names {
    const struct admin_request *request;
    const char *after;
    size_t n;
    struct {
        char name[NAME_LIMIT + 1];
        size_t n_questions;
    } items[DOCTOR_PAGE + 1];
};

static void check_agent(const struct leader_resource *r, cJSON *findings)
{
    char start[192 + NAME_LIMIT], declare[128 + NAME_LIMIT], test[320 + 2 * NAME_LIMIT];
    char fix[160 + 2 * NAME_LIMIT];
    const char *way_out = r->in_doubt + r->unfinished > 0 ? "abandon" : "remove";

    snprintf(start, sizeof start, "start %s; if the resource is gone for good: txadmin resource %s %s",
             leader_server_of(r->kind), way_out, r->name);
    snprintf(
        declare, sizeof declare,
        "txadmin resource add %s KIND SETTINGS; or take it out of the agent's setting serve, and restart that",
        r->name);
    snprintf(test, sizeof test,
             "txadmin resource test %s says what to do, such as correcting a setting, the password file "
             "(password_file or passfile) or TLS certificates. The agent keeps retrying. Stop its "
             "applications before you connect a restored server. If the resource is gone for good: txadmin "
             "resource %s %s",
             r->name, way_out, r->name);
    snprintf(fix, sizeof fix,
             "txadmin resource test %s says what to do. The agent keeps retrying. If the resource is gone for "
             "good: txadmin resource %s %s",
             r->name, way_out, r->name);
    if (r->denied != NULL)
        finding_add(findings, r->up ? "warning" : "error", "key",
                    "add it to the agent's key (txadmin key add NAME agent KEY RESOURCE, with NAME and "
                    "KEY as txadmin key list has them); or take it out of the agent's settings",
                    "%s", r->denied);
    if (r->denied != NULL && r->agent == NULL)
        return;
    if (!r->listed)
        finding_add(findings, "error", "registry", declare,
                    "agent %s should serve it, but nobody has declared it", r->agent);
    else if (r->agent == NULL)
        finding_add(findings, "error", "agent", start,
                    "no agent has reported it since this node became the leader");
    else if (!r->alive)
        finding_add(findings, "error", "agent", start, "its agent %s has been silent for %" PRIu64 " s",
                    r->agent, r->heard_ms / 1000);
    else if (r->is_silent)
        finding_add(findings, "error", "agent", leader_silence_remedy(r->kind),
                    "its agent %s has been silent for %" PRIu64 " s", r->agent, r->heard_ms / 1000);
    else if (!r->up && kind_get(r->kind)->can_be_unfit)
        finding_add(findings, "error", "agent", fix, "its agent %s cannot use it: %s", r->agent,
                    r->error != NULL ? r->error : "no reason given");
    else if (!r->up)
        finding_add(findings, "error", "agent", test, "its agent %s cannot reach it: %s", r->agent,
                    r->error != NULL ? r->error : "no reason given");
    else
        finding_add(findings, "ok", "agent", NULL, "served by %s", r->agent);
}

static void check_waiting_branches(const struct leader_resource *r, cJSON *findings)
{
    char remedy[160 + 2 * NAME_LIMIT];

    if (r->up || r->in_doubt == 0)
        return;
    snprintf(remedy, sizeof remedy,
             "bring it back; txadmin transactions --resource %s lists them. If it is lost for good: txadmin "
             "resource abandon %s",
             r->name, r->name);
    finding_add(findings, "error", "in doubt", remedy, "branches that wait for this resource: %" PRIu32,
                r->in_doubt);
}

/* Reports a drain as an error, because commits fail until somebody remembers to end it. */
static void check_drain(const struct admin_request *rq, const struct leader_resource *r, cJSON *findings)
{
    char remedy[64 + NAME_LIMIT], awaited[VIEW_OBSTACLE_SIZE];
    const char *others = drains_get_others(rq->with->leader, r->name);

    if (r->drain == DRAIN_NONE)
        return;
    snprintf(remedy, sizeof remedy, "when your work on it is done: txadmin resource resume %s", r->name);
    if (drains_explain(rq->with->leader, r->name, awaited))
        finding_add(findings, "error", "drain", remedy, "it refuses new branches, and its drain %s", awaited);
    else
        finding_add(findings, "error", "drain", remedy,
                    "an operator has drained it, so it refuses new branches, and no agent examines it");
    if (others != NULL && *others != '\0')
        finding_add(findings, "warning", "foreign transactions",
                    "they can stop an upgrade. Let their programs finish them, and repeat the drain",
                    "other prepared transactions on its server at the time of the drain: %s", others);
}

/* Warns of the first agent in this state and only counts the others, so that a page stays small. */
static void check_agents_in(enum agent_state state, const char *resource, const struct agent_view *agents,
                            size_t n, cJSON *findings)
{
    const struct agent_view *first = NULL;
    size_t count = 0;
    char more[64] = "", test[96 + NAME_LIMIT];

    for (size_t i = 0; i < n; i++) {
        if (agents[i].state == state && !agents[i].has_wrong_server && count++ == 0)
            first = &agents[i];
    }
    if (first == NULL)
        return;
    if (count > 1)
        snprintf(more, sizeof more, " (and %zu more; see txadmin resources)", count - 1);
    snprintf(test, sizeof test, "another agent reaches it. txadmin resource test %s says what to do", resource);
    if (state == AGENT_DOWN)
        finding_add(findings, "warning", "agents", test, "agent %s%s cannot reach it: %s", first->name, more,
                    first->error != NULL ? first->error : "no reason given");
    else
        finding_add(findings, "warning", "agents",
                    "start it, or check its connection to the leader. If it is "
                    "gone for good, this warning ends when a new agent joins, or after an hour",
                    "agent %s%s has been silent for %" PRIu64 " s", first->name, more, first->heard_ms / 1000);
}

/* Reports lost redundancy. If no agent is healthy, check_agent() reports the outage. */
static void check_balance(const struct admin_request *rq, const struct leader_resource *r, cJSON *findings)
{
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(rq->with->leader, rq->now, r->name, agents);
    enum agent_state best = AGENT_GONE;

    for (size_t i = 0; i < n; i++) {
        if (agents[i].state < best)
            best = agents[i].state;
    }
    if (best >= AGENT_SILENT)
        return;
    check_agents_in(AGENT_DOWN, r->name, agents, n, findings);
    if (!kind_get(r->kind)->is_broker) /* a silent instance has probably ended, and is soon dropped */
        check_agents_in(AGENT_SILENT, r->name, agents, n, findings);
    if (best == AGENT_SPARE)
        finding_add(findings, "error", "weight",
                    "start another agent, or give one a weight of 1 or more and restart it",
                    "all its healthy agents have weight 0, so new remote branches are refused");
}

static void check_wrong_servers(const struct admin_request *rq, const struct leader_resource *r,
                                cJSON *findings)
{
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(rq->with->leader, rq->now, r->name, agents), at = 0;
    char names[3 * NAME_LIMIT];

    for (size_t i = 0; i < n && at < sizeof names; i++) {
        if (agents[i].has_wrong_server)
            at += (size_t)snprintf(names + at, sizeof names - at, "%s%s", at > 0 ? ", " : "", agents[i].name);
    }
    if (at > 0 && kind_get(r->kind)->is_embedded)
        finding_add(findings, "ok", "standby", NULL,
                    "%s gets no work. It takes over only if no other process runs, and a check then shows that "
                    "its store has all commits",
                    names);
    else if (at > 0)
        finding_add(findings, "error", "server", STANDING_OTHER_REMEDY,
                    "agent %s reaches another server or database than the one in use, and gets no work", names);
}

static void report_other_database(const struct leader_resource *r, cJSON *findings)
{
    char remedy[768], listing[ADMIN_LISTING_SIZE];

    snprintf(
        remedy, sizeof remedy,
        "after pg_upgrade, a rename, or a drain and then a move of all its data, nothing is missing: run "
        "txadmin resource accept %s. A dump or logical replication (blue/green) loses prepared branches, so "
        "it needs txadmin resource drain first. Without that, or after a failover or a restore, stop the "
        "applications, run txadmin resolve --all, list the lost transactions with %s, accept, and redo them. "
        "If "
        "the wrong database answers, correct the resource's settings",
        r->name, admin_name_listing(r->name, r->kind, listing));
    finding_add(findings, "error", "server", remedy,
                "its server may lack commits: %s. Assent cannot tell whether it has all the data", r->lacks);
}

static void check_lineage(const struct leader_resource *r, cJSON *findings)
{
    char remedy[768], listing[ADMIN_LISTING_SIZE];

    if (r->lacks == NULL)
        return;
    if (r->is_loss_unproven) {
        report_other_database(r, findings);
        return;
    }
    snprintf(
        remedy, sizeof remedy,
        "%sstop the applications. If the wrong server answers, switch to the one that has these commits, "
        "and accept that if this error stays. To keep this one, run txadmin resolve --all until nothing is "
        "left, list the lost transactions with %s, run txadmin resource accept %s, and redo them. See "
        "operations/restored-database.md in the manual",
        kind_get(r->kind)->is_embedded ? OWN_COMMIT_ADVICE : "", admin_name_listing(r->name, r->kind, listing),
        r->name);
    finding_add(findings, "error", "server", remedy,
                "its server lacks commits: %s. The other databases have their parts of those transactions. "
                "Prepared branches that may belong to them are not rolled back",
                r->lacks);
}

/* Reports the progress of a recovery after an outage. */
static void check_recovery(const struct leader_resource *r, cJSON *findings)
{
    struct admin_recovery v = {0};

    admin_sum_recovery(&v, r);
    if (v.remaining == 0)
        return;
    if (v.left_ms == UNKNOWN_TIME_LEFT)
        finding_add(findings, "ok", "recovery", NULL,
                    "%" PRIu64 " of %" PRIu64 " branches in doubt are resolved, with no recent progress: "
                    "txadmin transactions and show ID explain what each waits for",
                    v.resolved, v.found);
    else
        finding_add(findings, "ok", "recovery", NULL,
                    "%" PRIu64 " of %" PRIu64 " branches in doubt are resolved, %" PRIu64
                    " per second; the remaining ones take about %" PRIu64 " s",
                    v.resolved, v.found, v.rate, v.left_ms / 1000 + 1);
}

/* A service gets the question even if it is not up, because only it knows why the check of its store fails. */
static bool needs_question(const struct leader_resource *r)
{
    return r->drain != DRAIN_DONE && r->alive && (r->up || kind_get(r->kind)->is_embedded);
}

/* Lists the healthy agents beside the one that examines the resource. A service has no login to try. */
static size_t list_further_agents(const struct admin_request *rq, const struct leader_resource *r,
                                  struct agent_view agents[VIEW_AGENT_LIMIT])
{
    size_t n_all, n = 0;

    if (!needs_question(r) || kind_get(r->kind)->is_embedded)
        return 0;
    n_all = view_agents(rq->with->leader, rq->now, r->name, agents);
    for (size_t i = 0; i < n_all; i++) {
        if (agents[i].state <= AGENT_SPARE && strcmp(agents[i].name, r->agent) != 0)
            agents[n++] = agents[i];
    }
    return n;
}

/* If there are several agents, asks each by name, because each has its own copy of the password. */
static int ask_agents(const struct doctor_walk *w, const struct leader_resource *r, cJSON *findings)
{
    struct admin_request *rq = w->request;
    struct doctor_state *state = rq->state;
    struct leader_inspection q = {.question = {.kind = QUESTION_DIAGNOSE, .resource = r->name}};
    struct agent_view further[VIEW_AGENT_LIMIT];
    size_t n_further = w->is_paced ? list_further_agents(rq, r, further) : 0;
    struct examination *x = calloc(1, sizeof *x);

    if (x == NULL)
        return err_set(w->error, TX_ENOMEM, "no memory for an inquiry");
    DL_APPEND(state->examinations, x);
    x->findings = findings;
    snprintf(x->first_agent, sizeof x->first_agent, "%s", r->agent);
    x->checks_tls = rq->with->tls != NULL && w->n <= DOCTOR_PAGE;
    for (size_t i = 0; i <= n_further; i++) {
        int rc;

        if (n_further > 0)
            q.agent = i == 0 ? r->agent : further[i - 1].name;
        rc = admin_ask_agent(rq, &q, w->error);
        if (rc != TX_OK)
            return rc;
        x->replies[x->n_replies++] = rq->replies->prev;
    }
    return TX_OK;
}

/* Adds the findings on one resource, and asks its agents to check it. */
static bool examine_resource(void *arg, const struct leader_resource *r)
{
    struct doctor_walk *w = arg;
    cJSON *subject, *findings;

    w->position++;
    if (strcmp(r->name, w->after) <= 0 || (w->last != NULL && strcmp(r->name, w->last) > 0))
        return true;
    if (++w->n > DOCTOR_UNPAGED)
        return true;
    findings = add_subject(w->subjects, r->name, &subject);
    if (w->is_paced)
        json_add_number(subject, "position", w->position);
    check_drain(w->request, r, findings);
    if (r->drain == DRAIN_DONE) {
        check_lineage(r, findings);
        return true;
    }
    if (kind_get(r->kind)->is_broker)
        doctor_check_broker(r, findings);
    else
        check_agent(r, findings);
    if (r->up && w->n <= DOCTOR_PAGE) /* an unpaged answer has no room for more */
        check_balance(w->request, r, findings);
    if (w->n <= DOCTOR_PAGE) {
        check_wrong_servers(w->request, r, findings);
        check_waiting_branches(r, findings);
    }
    check_lineage(r, findings);
    check_recovery(r, findings);
    if (!needs_question(r))
        return true;
    w->rc = ask_agents(w, r, findings);
    return w->rc == TX_OK;
}

static bool collect_page_name(void *arg, const struct leader_resource *r)
{
    struct doctor_names *p = arg;
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t at = p->n;

    if (strcmp(r->name, p->after) <= 0)
        return true;
    while (at > 0 && strcmp(r->name, p->items[at - 1].name) < 0)
        at--;
    if (at > DOCTOR_PAGE)
        return true;
    p->n += p->n <= DOCTOR_PAGE;
    memmove(p->items + at + 1, p->items + at, (p->n - 1 - at) * sizeof *p->items);
    snprintf(p->items[at].name, sizeof p->items[at].name, "%s", r->name);
    p->items[at].n_questions = needs_question(r) + list_further_agents(p->request, r, agents);
    return true;
}

static void examine_page(struct doctor_walk *w)
{
    struct doctor_names page = {.request = w->request, .after = w->after};
    size_t n = 0, n_questions = 0;

    w->is_paced = json_is_true(w->request->question, "paced");
    leader_each_resource(w->request->with->leader, w->request->now, collect_page_name, &page);
    for (; n < page.n && n < DOCTOR_PAGE; n++) {
        n_questions += page.items[n].n_questions;
        if (w->is_paced && n > 0 && n_questions > DOCTOR_QUESTIONS)
            break;
    }
    if (n < page.n) {
        w->last = page.items[n - 1].name;
        cJSON_AddStringToObject(w->request->answer, "next", w->last);
    }
    leader_each_resource(w->request->with->leader, w->request->now, examine_resource, w);
    w->last = NULL;
}

static void examine_unpaged(struct doctor_walk *w, cJSON *findings)
{
    leader_each_resource(w->request->with->leader, w->request->now, examine_resource, w);
    if (w->n > DOCTOR_UNPAGED)
        finding_add(findings, "warning", "resources", "run txadmin doctor, which examines all",
                    "only %d of %" PRIu64 " were examined", DOCTOR_UNPAGED, w->n);
}

static void check_names(struct admin_request *rq, cJSON *findings)
{
    const char *name = leader_clashing_name(rq->with->leader, rq->now);

    if (name != NULL)
        finding_add(findings, "error", "agents",
                    "give each a name of its own (txagentd --name NAME, name in struct "
                    "tx_participant_options) and restart them",
                    "two agents use the name %s; the one that was started first gets no work, unless the other "
                    "is a service whose store lacks commits",
                    name);
}

/* The answer */

static void drop_own_commit_advice(cJSON *findings)
{
    const size_t n = strlen(OWN_COMMIT_ADVICE);
    cJSON *f;

    cJSON_ArrayForEach(f, findings)
    {
        char *remedy = cJSON_GetStringValue(json_member(f, "remedy"));

        if (remedy != NULL && strncmp(remedy, OWN_COMMIT_ADVICE, n) == 0)
            memmove(remedy, remedy + n, strlen(remedy + n) + 1);
    }
}

/* Appends the agent's findings about a resource to those of the coordinator. */
static void take_answer(const struct agent_reply *reply, cJSON *findings)
{
    cJSON *theirs = json_member(reply->answer, "findings"), *f;

    if (json_is_true(reply->answer, ANSWER_JOURNAL))
        drop_own_commit_advice(findings);
    while (cJSON_IsArray(theirs) && (f = cJSON_DetachItemFromArray(theirs, 0)) != NULL)
        cJSON_AddItemToArray(findings, f);
    if (reply->answer == NULL)
        finding_add(findings, "error", "agent", "look at the agent's log", "not examined: %s", reply->problem);
}

/* Reports only a further agent's login, because its other findings repeat those of the first. A failure is a
 * warning, so that a group can be set up while a new password has not reached every machine. */
static void check_further_login(const struct agent_reply *reply, cJSON *findings)
{
    const cJSON *f;

    if (reply->answer == NULL)
        finding_add(findings, "warning", "login", "look at that agent's log", "agent %s: not examined: %s",
                    reply->agent, reply->problem);
    cJSON_ArrayForEach(f, json_member(reply->answer, "findings"))
    {
        const char *check = json_text(f, "check");
        bool is_about_login = strcmp(check, "login") == 0 || strcmp(check, "connection") == 0;

        if (is_about_login && strcmp(json_text(f, "level"), "ok") != 0)
            finding_add(findings, "warning", "login", json_string(f, "remedy"), "agent %s: %s", reply->agent,
                        json_text(f, "text"));
    }
}

static void name_agent_in_login(const struct agent_reply *reply)
{
    char text[4 * TEXT_LIMIT];
    cJSON *f;

    cJSON_ArrayForEach(f, json_member(reply->answer, "findings"))
    {
        if (strcmp(json_text(f, "check"), "login") != 0 || json_string(f, "text") == NULL)
            continue;
        utf8_format(text, sizeof text, "agent %s: %s", reply->agent, json_text(f, "text"));
        cJSON_SetValuestring(json_member(f, "text"), text);
    }
}

static void check_agents_tls(const struct admin_request *rq, const struct examination *x)
{
    for (size_t i = 0; i < x->n_replies; i++)
        doctor_check_agent_tls(rq, i == 0 ? x->first_agent : x->replies[i]->agent, x->replies[i]->answer,
                               x->findings);
}

/* Takes all findings of the first agent that has answered, so that one agent's death is no error. */
static void take_answers(const struct examination *x)
{
    const struct agent_reply *first = x->replies[0];

    doctor_compare_brokers(x->replies, x->n_replies, x->findings);
    for (size_t i = 1; i < x->n_replies && first->answer == NULL; i++) {
        if (x->replies[i]->answer != NULL)
            first = x->replies[i];
    }
    if (x->n_replies > 1)
        name_agent_in_login(first);
    take_answer(first, x->findings);
    for (size_t i = 0; i < x->n_replies; i++) {
        if (x->replies[i] != first)
            check_further_login(x->replies[i], x->findings);
    }
}

static void count_levels(const cJSON *subject, uint64_t *errors, uint64_t *warnings)
{
    const cJSON *f;

    cJSON_ArrayForEach(f, json_member(subject, "findings"))
    {
        const char *level = json_text(f, "level");

        *errors += strcmp(level, "error") == 0;
        *warnings += strcmp(level, "warning") == 0;
    }
}

static void sum_up_findings(struct admin_request *rq)
{
    const struct doctor_state *state = rq->state;
    const cJSON *subject;
    uint64_t errors = 0, warnings = 0;

    for (const struct examination *x = state->examinations; x != NULL && x->n_replies > 0; x = x->next) {
        if (x->checks_tls)
            check_agents_tls(rq, x);
        take_answers(x);
    }
    cJSON_ArrayForEach(subject, json_member(rq->answer, "subjects"))
    {
        count_levels(subject, &errors, &warnings);
    }
    json_add_number(rq->answer, "errors", errors);
    json_add_number(rq->answer, "warnings", warnings);
}

static void free_examinations(struct admin_request *rq)
{
    const struct doctor_state *state = rq->state;
    struct examination *next;

    for (struct examination *x = state->examinations; x != NULL; x = next) {
        next = x->next;
        free(x);
    }
}

/* May return TX_ENOMEM. */
static int begin_walk(struct doctor_walk *w)
{
    struct admin_request *rq = w->request;
    const struct doctor_state state = {0};
    int rc = admin_keep_state(rq, &state, sizeof state, w->error);

    if (rc != TX_OK)
        return rc;
    rq->release_state = free_examinations;
    rq->before_answer = sum_up_findings;
    w->subjects = cJSON_AddArrayToObject(rq->answer, "subjects");
    return TX_OK;
}

int admin_doctor(struct admin_request *rq, struct tx_error *e)
{
    struct doctor_walk walk = {.request = rq, .error = e, .after = ""};
    cJSON *findings;

    if (begin_walk(&walk) != TX_OK)
        return TX_ENOMEM;
    findings = add_subject(walk.subjects, "coordinator", NULL);
    doctor_check_coordinator(rq, findings);
    doctor_check_backups(rq, findings);
    doctor_check_history(rq, findings);
    doctor_check_witnesses(rq, findings);
    doctor_check_tls(rq, findings);
    /* Agents report only to the leader. */
    if (leader_is_active(rq->with->leader)) {
        check_names(rq, findings);
        if (json_is_true(rq->question, "paged"))
            examine_page(&walk);
        else
            examine_unpaged(&walk, findings);
    } else if (*leader_address(rq->with->leader) != '\0') {
        cJSON_AddStringToObject(rq->answer, "follows", leader_address(rq->with->leader));
    }
    return walk.rc;
}

int admin_doctor_page(struct admin_request *rq, struct tx_error *e)
{
    struct doctor_walk walk = {.request = rq, .error = e, .after = json_text(rq->question, "after")};

    if (begin_walk(&walk) != TX_OK)
        return TX_ENOMEM;
    examine_page(&walk);
    return walk.rc;
}
