/* plan: collects the options of txadmin exec, and refuses a plan that cannot run. */
#include "coordinator/txadmin/exec/plan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/exec/migration.h"
#include "coordinator/txadmin/exec/script.h"
#include "coordinator/txadmin/exec/words.h"
#include "libtx/shared/util/textfile.h"

#define BLANKS " \t\r\n"

static int add_target(struct exec_plan *p, const char *name, struct tx_error *e)
{
    size_t at = 0;

    if (!wire_name_valid(name))
        return err_set(e, TX_EINVAL, "\"%.80s\" is not a resource's name; separate names with commas", name);
    while (at < p->n_resources && strcmp(p->resources[at].name, name) != 0)
        at++;
    if (at == BRANCH_LIMIT)
        return err_set(e, TX_EINVAL, "a transaction can have at most %d resources", BRANCH_LIMIT);
    if (at == p->n_resources)
        snprintf(p->resources[p->n_resources++].name, NAME_LIMIT + 1, "%s", name);
    for (size_t i = 0; i < p->on.n; i++) {
        if (p->on.items[i] == &p->resources[at])
            return err_set(e, TX_EINVAL, "the list has %s twice; remove one", name);
    }
    p->on.items[p->on.n++] = &p->resources[at];
    return TX_OK;
}

int plan_take_on(void *plan, const char *rest, const char *list, struct tx_error *e)
{
    struct exec_plan *p = plan;
    char *copy;
    int rc = TX_OK;

    (void)rest;
    if (p->awaits_step)
        return err_set(e, TX_EINVAL,
                       "the previous --on has no -c or -f; for several resources, write --on A,B");
    copy = strdup(list);
    if (copy == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    p->on.n = 0;
    p->awaits_step = true;
    for (char *left = copy; rc == TX_OK && left != NULL;)
        rc = add_target(p, textfile_trim(strsep(&left, ",")), e);
    free(copy);
    return rc;
}

static int add_step(struct exec_plan *p, const char *text, const char *file, struct tx_error *e)
{
    struct plan_step *s;

    if (p->on.n == 0)
        return err_set(e, TX_EINVAL, "put --on RESOURCE in front of it");
    s = malloc(sizeof *s);
    if (s == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    *s = (struct plan_step){
        .number = p->last != NULL ? p->last->number + 1 : 1, .on = p->on, .file = file, .statement.text = text};
    *(p->last != NULL ? &p->last->next : &p->first) = s;
    p->last = s;
    p->awaits_step = false;
    for (size_t i = 0; i < s->on.n; i++)
        s->on.items[i]->gets_text |= *text != '@';
    return TX_OK;
}

/* Refuses --dry-run as an argument. After an empty shell variable, the command would otherwise commit. */
static int check_argument(const char *text, struct tx_error *e)
{
    if (strcmp(text, "--dry-run") != 0)
        return TX_OK;
    return err_set(e, TX_EINVAL, "its argument is missing before --dry-run; put shell variables in quotes");
}

int plan_take_command(void *plan, const char *rest, const char *text, struct tx_error *e)
{
    (void)rest;
    if (text[strspn(text, BLANKS)] == '\0')
        return err_set(e, TX_EINVAL, "the statement is empty");
    if (check_argument(text, e) != TX_OK)
        return TX_EINVAL;
    return add_step(plan, text, NULL, e);
}

int plan_take_file(void *plan, const char *rest, const char *path, struct tx_error *e)
{
    const struct exec_plan *p = plan;

    (void)rest;
    for (const struct plan_step *s = p->first; s != NULL && strcmp(path, "-") == 0; s = s->next) {
        if (s->file != NULL && strcmp(s->file, "-") == 0)
            return err_set(e, TX_EINVAL, "standard input can be read only once; write --on A,B -f -");
    }
    return add_step(plan, "", path, e);
}

static int add_value(struct plan_statement *s, const char *value, struct tx_error *e)
{
    struct txn_value *more = realloc(s->values, ((size_t)s->n_values + 1) * sizeof *more);

    if (more == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    more[s->n_values++] = (struct txn_value){.type = TXN_TEXT, .data = value};
    s->values = more;
    return TX_OK;
}

int plan_take_value(void *plan, const char *rest, const char *value, struct tx_error *e)
{
    struct exec_plan *p = plan;

    (void)rest;
    if (p->last == NULL || p->awaits_step || p->last->file != NULL)
        return err_set(e, TX_EINVAL, "put it after its -c; a script takes no values");
    if (check_argument(value, e) != TX_OK)
        return TX_EINVAL;
    return add_value(&p->last->statement, value, e);
}

int plan_take_role(void *plan, const char *rest, const char *role, struct tx_error *e)
{
    struct exec_plan *p = plan;

    (void)rest;
    if (p->role != NULL && strcmp(p->role, role) != 0)
        return err_set(
            e, TX_EINVAL,
            "it applies to all resources; for different roles, begin each resource with -c 'SET ROLE name'");
    if (*role == '\0' || strlen(role) > NAME_LIMIT)
        return err_set(e, TX_EINVAL, "a role's name has 1 to %d bytes", NAME_LIMIT);
    if (strcmp(role, "none") == 0)
        return err_set(e, TX_EINVAL, "none is not a role; name one, or leave the option out");
    p->role = role;
    return TX_OK;
}

int plan_load(struct exec_plan *p, struct tx_error *e)
{
    if (p->first == NULL || p->awaits_step)
        return err_set(
            e, TX_EINVAL,
            "exec needs --on LIST, and after each --on a -c STATEMENT or -f FILE; see txadmin help exec");
    for (struct plan_step *s = p->first; s != NULL; s = s->next) {
        size_t n_statements;

        if (s->file == NULL)
            continue;
        if (script_read(s->file, &s->script, e) != TX_OK)
            return e->code = TX_EINVAL;
        if (migration_check(s->script, MIGRATION_STRINGS_UNKNOWN, &n_statements, e) != TX_OK) {
            p->refused = s;
            return TX_EINVAL;
        }
    }
    return TX_OK;
}

static int split_command(struct plan_step *s, struct tx_error *e)
{
    char *left = s->words = strdup(s->statement.text);
    const char *word = NULL;
    int rc;

    if (left == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    left += strspn(left, BLANKS);
    rc = words_take(&left, &s->command.text, e);
    while (rc == TX_OK && *left != '\0' && (rc = words_take(&left, &word, e)) == TX_OK)
        rc = add_value(&s->command, word, e);
    for (int i = 0; rc == TX_OK && i < s->statement.n_values; i++)
        rc = add_value(&s->command, s->statement.values[i].data, e);
    return rc;
}

int plan_fit_kinds(struct exec_plan *p, struct tx_error *e)
{
    bool has_roles = false;

    for (struct plan_step *s = p->first; s != NULL; s = s->next) {
        for (size_t i = 0; i < s->on.n; i++) {
            const struct plan_resource *r = s->on.items[i];

            has_roles |= r->kind->runs_scripts;
            if (s->file != NULL && !r->kind->runs_scripts)
                return err_set(e, TX_EINVAL,
                               "%s is %s, and -f runs only PostgreSQL scripts; give each statement its own -c",
                               r->name, r->kind->title);
            if (r->kind->takes_commands && s->words == NULL && split_command(s, e) != TX_OK)
                return err_wrap(e, e->code, "step %u: %s", s->number, r->name);
        }
    }
    if (p->role != NULL && !has_roles)
        return err_set(e, TX_EINVAL, "--role applies only to PostgreSQL resources; leave it out");
    return TX_OK;
}

void plan_release(struct exec_plan *p)
{
    for (size_t i = 0; i < p->n_resources; i++) {
        free(p->resources[i].search_path);
        cJSON_Delete(p->resources[i].error);
    }
    while (p->first != NULL) {
        struct plan_step *s = p->first;

        p->first = s->next;
        free(s->script);
        free(s->words);
        free(s->statement.values);
        free(s->command.values);
        free(s);
    }
}
