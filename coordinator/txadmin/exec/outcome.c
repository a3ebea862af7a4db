/* outcome: judges the transaction's end, and prints the error and the last line of txadmin exec. */
#include "coordinator/txadmin/exec/outcome.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/txadmin/client.h"
#include "coordinator/txadmin/exec/findings.h"
#include "coordinator/txadmin/exec/remedy.h"
#include "coordinator/txadmin/exec/results.h"
#include "coordinator/txadmin/exec/script.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "libtx/shared/util/json.h"

static const struct {
    const char *name, *title;
} outcomes[] = {
    [TX_RESULT_COMMITTED] = {"committed", "Committed"},
    [TX_RESULT_ROLLED_BACK] = {"rolled_back", "Rolled back"},
    [TX_RESULT_UNKNOWN] = {"unknown", "Outcome unknown"},
};

void outcome_take_commit(struct exec_outcome *o, int rc, const struct tx_error *e)
{
    o->result = tx_result_of(rc);
    o->error = *e;
}

static bool may_have_committed(int code)
{
    return code == TX_EHEURISTIC || code == TX_EHAZARD;
}

void outcome_take_rollback(struct exec_outcome *o, int rc, const struct tx_error *e)
{
    if (may_have_committed(rc))
        o->error = *e;
    o->result = may_have_committed(o->error.code) ? TX_RESULT_UNKNOWN : TX_RESULT_ROLLED_BACK;
}

static enum exit_status choose_status(const struct exec_outcome *o)
{
    if (o->result == TX_RESULT_UNKNOWN)
        return EXIT_UNKNOWN;
    if (o->result == TX_RESULT_COMMITTED || o->error.code == TX_OK)
        return EXIT_DONE;
    return *o->id == '\0' || o->error.code == TX_EDENIED ? client_exit_status(o->error.code) : EXIT_REFUSED;
}

/* Returns the resource that the error is about, or else one of the failed step's, preferably a busy one, or
 * NULL. */
static const struct plan_resource *find_culprit(const struct exec_plan *p, const struct exec_outcome *o)
{
    for (const struct plan_resource *r = p->resources; r < p->resources + p->n_resources; r++) {
        if (strcmp(r->name, o->cause.resource) == 0)
            return r;
    }
    for (size_t i = 0; o->step != NULL && i < o->step->on.n; i++) {
        const struct plan_resource *r = o->step->on.items[i];

        if (r->line != 0 && r->failure.code == TX_OK)
            return r;
    }
    return o->step != NULL ? o->step->on.items[0] : NULL;
}

static const cJSON *find_server_error(const struct plan_resource *r, const struct tx_error *e)
{
    return r != NULL && e->code == TX_ESTATEMENT ? r->error : NULL;
}

/* Writes the error, with the script's line after the resource's name. `r` may be NULL. */
static void describe_error(const struct plan_resource *r, const struct tx_error *e,
                           char out[FINDINGS_TEXT_SIZE])
{
    const cJSON *error = find_server_error(r, e);
    const char *text = e->msg;
    size_t n = r != NULL ? strlen(r->name) : 0;
    int n_name = n > 0 && strncmp(text, r->name, n) == 0 && text[n] == ':' ? (int)n + 2 : 0;

    if (error != NULL) {
        n = (size_t)snprintf(out, FINDINGS_TEXT_SIZE, "%s: ", r->name);
        findings_describe(error, out + n, FINDINGS_TEXT_SIZE - n);
    } else if (r == NULL || r->line == 0) {
        snprintf(out, FINDINGS_TEXT_SIZE, "%s", text);
    } else if (r->line == r->last_line) {
        snprintf(out, FINDINGS_TEXT_SIZE, "%.*sline %u: %s", n_name, text, r->line, text + n_name);
    } else {
        snprintf(out, FINDINGS_TEXT_SIZE, "%.*slines %u to %u: %s", n_name, text, r->line, r->last_line,
                 text + n_name);
    }
}

static const char *choose_remedy(const struct exec_plan *p, const struct exec_outcome *o)
{
    if (o->result != TX_RESULT_UNKNOWN)
        return remedy_find(p, o->step, &o->cause, &o->error);
    return o->error.code == TX_EHEURISTIC ? "Check the data before you run it again"
                                          : "Look it up with txadmin show before you run it again";
}

static void print_error(const struct exec_plan *p, const struct exec_outcome *o)
{
    const char *remedy = choose_remedy(p, o);
    const struct plan_step *s = p->refused != NULL ? p->refused : o->step;
    const struct plan_resource *culprit = find_culprit(p, o);
    char place[TEXT_LIMIT + 1] = "", text[FINDINGS_TEXT_SIZE];

    if (s != NULL && s->file != NULL)
        snprintf(place, sizeof place, "%.250s: ", script_name(s->file));
    else if (s != NULL)
        snprintf(place, sizeof place, "step %u: ", s->number);
    /* Name the other failures of a dry run, and those at earlier lines. Print the main error last, because the
     * JSON repeats the last complaint. */
    for (const struct plan_resource *r = p->resources; r < p->resources + p->n_resources; r++) {
        bool is_wanted = p->is_dry_run || (culprit != NULL && r->line < culprit->line);

        if (r->failure.code == TX_OK || (r == culprit && r->failure.code == o->error.code) || !is_wanted)
            continue;
        describe_error(r, &r->failure, text);
        complain("%s%s", place, text);
    }
    describe_error(culprit, &o->error, text);
    complain("%s%s%s%s", place, text,
             remedy == NULL                  ? ""
             : text[strlen(text) - 1] == '.' ? " "
                                             : ". ",
             remedy != NULL ? remedy : "");
}

static void add_unless_empty(cJSON *answer, const char *name, const char *text)
{
    if (*text != '\0')
        cJSON_AddStringToObject(answer, name, text);
}

static void print_json(const struct exec_plan *p, const struct exec_outcome *o)
{
    bool is_ok = choose_status(o) == EXIT_DONE;
    const cJSON *error = find_server_error(find_culprit(p, o), &o->error);
    cJSON *answer = cJSON_CreateObject();

    cJSON_AddBoolToObject(answer, "ok", is_ok);
    cJSON_AddStringToObject(answer, "outcome", outcomes[o->result].name);
    add_unless_empty(answer, "id", o->id);
    cJSON_AddBoolToObject(answer, "dry_run", p->is_dry_run);
    if (!is_ok)
        cJSON_AddNumberToObject(answer, "code", o->error.code);
    if (o->error.code != TX_OK)
        cJSON_AddStringToObject(answer, is_ok ? "note" : "error", complaint());
    if (o->step != NULL)
        json_add_number(answer, "step", o->step->number);
    add_unless_empty(answer, "resource", o->cause.resource);
    add_unless_empty(answer, "sqlstate", o->cause.sqlstate);
    if (number_of(error, "line") != 0)
        json_add_number(answer, "line", number_of(error, "line"));
    add_unless_empty(answer, "detail", json_text(error, "detail"));
    add_unless_empty(answer, "hint", json_text(error, "hint"));
    cJSON_AddItemToObject(answer, "results", o->results);
    (void)request_print_answer(answer);
}

static bool outputs_are_one(void)
{
    struct stat out, err;

    return fstat(STDOUT_FILENO, &out) == 0 && fstat(STDERR_FILENO, &err) == 0 && out.st_dev == err.st_dev &&
           out.st_ino == err.st_ino;
}

enum exit_status outcome_report(struct exec_plan *p, const struct exec_outcome *o)
{
    const char *title =
        p->is_dry_run && o->error.code == TX_OK ? "Dry run passed, and rolled back" : outcomes[o->result].title;

    /* Use standard error first, because a reader may stall, or drop the end of the output. */
    if (*o->id != '\0' && !outputs_are_one())
        fprintf(stderr, "%s: %s\n", title, o->id);
    results_flush(p, o->results);
    if (o->error.code != TX_OK)
        print_error(p, o);
    if (o->results != NULL)
        print_json(p, o);
    else if (*o->id != '\0')
        printf("%s: %s\n", title, o->id);
    if (fflush(stdout) != 0 || ferror(stdout))
        complain("could not write all of the output, which does not change the outcome");
    return choose_status(o);
}
