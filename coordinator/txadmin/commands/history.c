/* history: the commands history and missing. They print each page as it arrives, so that a long list needs no
 * more memory than a short one. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/commands/history_walk.h"
#include "coordinator/txadmin/commands/short_id.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/table.h"

#define UNLOGGED_TEXT                                                                                  \
    "Commits in one database are not logged, and so are not listed, unless they had an id like those " \
    "of\ntxadmin exec."

enum { RESOURCES_TEXT_SIZE = BRANCH_LIMIT * (NAME_LIMIT + 2) };

static void set_number(cJSON *o, const char *name, uint64_t v)
{
    cJSON_DeleteItemFromObjectCaseSensitive(o, name);
    json_add_number(o, name, v);
}

/* Prints the last line of JSON, and frees `summary`. */
static void print_last_line(const struct history_walk *w, cJSON *summary)
{
    cJSON_AddItemReferenceToObject(summary, "covered", w->covered);
    history_print_line(summary);
    cJSON_Delete(summary);
}

/* txadmin history */

struct listing {
    struct history_walk walk; /* must be first, because it is cast to this struct */
    const struct arguments *a;
    struct table table;
    uint64_t n;
    bool is_cut; /* by --limit */
    bool is_resource_unknown;
};

static bool listing_take(struct history_walk *w, cJSON *page)
{
    struct listing *l = (struct listing *)w;
    char resources[RESOURCES_TEXT_SIZE];
    cJSON *t;

    cJSON_ArrayForEach(t, json_member(page, "transactions"))
    {
        const char *time = history_add_time(t);

        l->n++;
        if (l->a->json) {
            history_print_line(t);
            continue;
        }
        table_add(&l->table, time);
        table_add(&l->table, json_text(t, "id"));
        table_add(&l->table, json_text(t, "verdict"));
        table_add(&l->table, or_dash(json_text(t, "application")));
        table_add(&l->table, history_list_resources(t, "", resources, sizeof resources));
        table_add(&l->table, or_dash(json_text(t, "name")));
    }
    table_flush(&l->table);
    l->is_resource_unknown = json_is_true(page, "unknown_resource");
    if (l->a->limit == 0)
        return true;
    set_number(w->question, "limit", l->a->limit - l->n);
    l->is_cut = l->n >= l->a->limit && json_member(page, "next") != NULL;
    return l->n < l->a->limit;
}

static void listing_print_end(const struct listing *l)
{
    cJSON *summary;

    if (l->a->json) {
        summary = cJSON_CreateObject();
        cJSON_AddTrueToObject(summary, "ok");
        cJSON_AddBoolToObject(summary, "truncated", l->is_cut);
        print_last_line(&l->walk, summary);
        return;
    }
    printf("%s\n", l->n == 0
                       ? "The history has no such transaction. That does not mean that it was rolled back."
                   : l->is_cut ? "(--limit ends the list here)"
                               : "");
    if (l->n == 0 && l->is_resource_unknown)
        printf("No present resource has that name; txadmin resources lists them.\n");
    if (l->is_cut) /* the history may well reach back to it */
        cJSON_DeleteItemFromObjectCaseSensitive(l->walk.question, "since_ms");
    history_walk_print_period(&l->walk, stdout);
    printf(UNLOGGED_TEXT "\n");
}

/* An empty condition would match everything, which a script with an unset variable does not mean. */
static bool add_condition(cJSON *question, const char *name, const char *text)
{
    if (text != NULL && *text == '\0') {
        complain("--%s is empty", name);
        return false;
    }
    if (text != NULL)
        cJSON_AddStringToObject(question, name, text);
    return true;
}

static enum exit_status listing_add_filter(struct listing *l)
{
    const struct arguments *a = l->a;
    cJSON *question = l->walk.question;
    char id[TXID_TEXT_SIZE];

    if (a->id != NULL && !short_id_check(a->id))
        return EXIT_USAGE;
    if (a->id != NULL && short_id_read(a->id, id))
        cJSON_AddStringToObject(question, "id", id);
    if (a->limit != 0)
        json_add_number(question, "limit", a->limit);
    if (!add_condition(question, "resource", a->resource) ||
        !add_condition(question, "application", a->application) || !add_condition(question, "name", a->label))
        return EXIT_USAGE;
    return history_walk_add_period(a, &l->walk);
}

enum exit_status cmd_history(const struct arguments *a)
{
    struct listing l = {.walk = {.take = listing_take, .question = request_question("history")}, .a = a};
    enum exit_status status = listing_add_filter(&l);

    table_init(&l.table, "TIME|ID|VERDICT|APPLICATION|RESOURCES|NAME");
    if (status == EXIT_DONE)
        status = history_walk_run(a, &l.walk);
    table_print(&l.table);
    if (status == EXIT_DONE)
        listing_print_end(&l);
    history_walk_release(&l.walk);
    return status == EXIT_DONE ? output_finish() : status;
}

/* txadmin missing */

static const struct state {
    const char *name; /* in JSON */
    const char *cell, *heading, *advice;
} states[] = {
    {"missing", "missing", "Missing", "Redo their changes in this resource only, unless you already have."},
    {"prepared", "still prepared", "Still prepared",
     "Resolve them with txadmin resolve, and do not redo them."},
    {"unproven", "cannot be proved", "Cannot be proved",
     "Look for their changes in the database, and redo only those that are not there."},
};

enum { STATE_MISSING, STATE_PREPARED, STATE_UNPROVEN, STATE_COUNT };

struct losses {
    struct history_walk walk; /* must be first, because it is cast to this struct */
    const struct arguments *a;
    struct table table;
    uint64_t n_checked, n_listed, n_by_state[STATE_COUNT];
    uint64_t server; /* that the pages so far were checked against; 0: none yet */
    bool server_changed;
    bool is_doubted; /* doctor reports that the server lacks commits, or may */
    bool has_lone;   /* a listed transaction has no other resource */
    uint64_t
        present_ms; /* of a commit that the server has; UINT64_MAX: none is known; 0: it has no older one */
    enum exit_status status; /* of the searches for that commit */
};

/* Returns false if the page comes from another server than the earlier ones. */
static bool losses_check_server(struct losses *l, const cJSON *page)
{
    uint64_t server = json_number(json_member(page, "server"), l->server);

    l->server_changed = l->server_changed || (l->server != 0 && server != l->server);
    l->server = server;
    return !l->server_changed;
}

struct look_back {
    struct history_walk walk; /* must be first, because it is cast to this struct */
    struct losses *losses;
};

static bool look_back_take(struct history_walk *w, cJSON *page)
{
    struct losses *l = ((struct look_back *)w)->losses;

    l->present_ms = number_of(page, "oldest_present_ms");
    return losses_check_server(l, page) && l->present_ms == 0;
}

/* Returns whether the server has a commit of the resource from before this time. It then has that resource's
 * receipts, and not only its data. */
static bool losses_find_older(struct losses *l, uint64_t at_ms)
{
    if (l->present_ms >= at_ms) {
        struct look_back back = {{.take = look_back_take, .question = request_question("missing")}, l};

        cJSON_AddStringToObject(back.walk.question, "resource", l->a->operands[0]);
        json_add_number(back.walk.question, "until_ms", at_ms - 1);
        l->status = history_walk_run(l->a, &back.walk);
        history_walk_release(&back.walk);
    }
    return l->present_ms != 0 && l->present_ms < at_ms;
}

/* Returns false if the list cannot go on. */
static bool losses_add(struct losses *l, cJSON *finding)
{
    cJSON *t = json_member(finding, "transaction");
    const char *time = history_add_time(t);
    char others[RESOURCES_TEXT_SIZE];
    size_t s = 0;

    while (s < STATE_UNPROVEN && strcmp(states[s].name, json_text(finding, "state")) != 0)
        s++;
    if (json_is_true(finding, "if_older_present") && losses_find_older(l, number_of(t, "time_ms")))
        s = STATE_MISSING;
    if (l->status != EXIT_DONE || l->server_changed)
        return false;
    l->n_by_state[s]++;
    l->n_listed++;
    l->has_lone = l->has_lone || cJSON_GetArraySize(json_member(t, "branches")) == 1;
    if (l->a->json) {
        cJSON_AddStringToObject(t, "state", states[s].name);
        if (s == STATE_UNPROVEN)
            cJSON_AddStringToObject(t, "why", json_text(finding, "why"));
        history_print_line(t);
        return true;
    }
    table_add(&l->table, states[s].cell);
    table_add(&l->table, json_text(t, "id"));
    table_add(&l->table, time);
    table_add(&l->table, or_dash(json_text(t, "name")));
    table_add(&l->table, history_list_resources(t, l->a->operands[0], others, sizeof others));
    table_add(&l->table, or_dash(json_text(t, "application")));
    table_add(&l->table, s == STATE_UNPROVEN ? json_text(finding, "why") : "-");
    return true;
}

static bool losses_take(struct history_walk *w, cJSON *page)
{
    struct losses *l = (struct losses *)w;
    cJSON *finding;

    if (!losses_check_server(l, page))
        return false;
    l->n_checked += number_of(page, "checked");
    l->is_doubted = json_is_true(page, "doubted");
    cJSON_ArrayForEach(finding, json_member(page, "findings"))
    {
        if (!losses_add(l, finding))
            return false;
    }
    table_flush(&l->table);
    return true;
}

/* Returns whether the loss that doctor reports may lie outside of the chosen period. */
static bool losses_may_be_elsewhere(const struct losses *l)
{
    return l->is_doubted && l->n_listed == 0 && (l->a->since != NULL || l->a->until != NULL);
}

static void losses_print_json(const struct losses *l)
{
    cJSON *summary = cJSON_CreateObject();

    cJSON_AddTrueToObject(summary, "ok");
    cJSON_AddStringToObject(summary, "resource", l->a->operands[0]);
    json_add_number(summary, "checked", l->n_checked);
    for (size_t s = 0; s < STATE_COUNT; s++)
        json_add_number(summary, states[s].name, l->n_by_state[s]);
    print_last_line(&l->walk, summary);
}

static void losses_print_text(const struct losses *l)
{
    printf("%sChecked %s against the server of %s%s.\n", l->n_listed > 0 ? "\n" : "",
           count_text(l->n_checked, "committed transaction"), l->a->operands[0],
           l->n_listed == 0 && l->n_checked > 0 ? ", and it lacks none" : "");
    for (size_t s = 0; s < STATE_COUNT; s++) {
        if (l->n_by_state[s] > 0)
            printf("%s: %" PRIu64 ". %s\n", states[s].heading, l->n_by_state[s], states[s].advice);
    }
    if (l->n_listed > 0)
        printf("Save this list before anything writes to the server, because writes can destroy the evidence.\n"
               "Work from that copy: a transaction stays listed after you have redone it.\n");
    if (l->has_lone)
        printf(
            "Some have no other resource. If one is your correction after an earlier loss, redo either that\n"
            "or its original, and not both.\n");
    if (losses_may_be_elsewhere(l))
        printf("But txadmin doctor doubts this server, so try a longer period.\n");
    history_walk_print_period(&l->walk, stdout);
    printf(UNLOGGED_TEXT "\n");
}

enum exit_status cmd_missing(const struct arguments *a)
{
    struct losses l = {.walk = {.take = losses_take, .question = request_question("missing")},
                       .a = a,
                       .present_ms = UINT64_MAX};
    enum exit_status status = history_walk_add_period(a, &l.walk);

    cJSON_AddStringToObject(l.walk.question, "resource", a->operands[0]);
    table_init(&l.table, "STATE|ID|TIME|NAME|ALSO IN|APPLICATION|WHY");
    if (status == EXIT_DONE)
        status = history_walk_run(a, &l.walk);
    table_print(&l.table);
    if (status == EXIT_DONE)
        status = l.status;
    if (status == EXIT_DONE && l.server_changed) {
        complain(
            "the server of %s has restarted or changed meanwhile; discard this list, and repeat the command",
            a->operands[0]);
        history_walk_print_failure(a, TX_EBUSY);
        status = EXIT_REFUSED;
    }
    if (status == EXIT_DONE) {
        (a->json ? losses_print_json : losses_print_text)(&l);
        status = output_finish();
    }
    if (status == EXIT_DONE &&
        (l.n_listed > 0 || losses_may_be_elsewhere(&l) || history_walk_is_incomplete(&l.walk)))
        status = EXIT_FINDINGS;
    history_walk_release(&l.walk);
    return status;
}
