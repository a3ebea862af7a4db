/* session: sets and restores the role and the settings of each branch, and runs the catalog queries. */
#include "coordinator/txadmin/exec/session.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/exec/findings.h"
#include "coordinator/txadmin/exec/migration.h"
#include "libtx/shared/util/memory.h"
#include "libtx/txn/core/txn.h"

#define EMBED_SQL(name)                                            \
    __asm__(".pushsection .rodata\n"                               \
            "session_" #name "_sql:\n"                             \
            ".globl session_" #name "_sql\n"                       \
            ".hidden session_" #name "_sql\n"                      \
            ".incbin \"coordinator/txadmin/exec/" #name ".sql\"\n" \
            ".byte 0\n"                                            \
            ".popsection");                                        \
    extern const char session_##name##_sql[]

EMBED_SQL(checks);
EMBED_SQL(search_path);

/* Whether the agent has the rights that search_path.sql needs. */
#define MAY_READ_PATHS                                                                                      \
    "SELECT pg_catalog.bool_and(pg_catalog.has_table_privilege(t, 'SELECT'))"                               \
    " AND pg_catalog.has_function_privilege('pg_catalog.pg_show_all_settings()', 'EXECUTE')"                \
    " FROM (VALUES ('pg_catalog.pg_db_role_setting'), ('pg_catalog.pg_roles'), ('pg_catalog.pg_database')," \
    " ('pg_catalog.pg_settings')) catalogs (t)"

/* Runs one statement on all targets. `value` is its only parameter, or NULL. `rows` may be NULL. */
static int exec_on(struct runner *r, const struct plan_targets *on, const char *text, const char *value,
                   txn_rows **rows, struct tx_error *e)
{
    const struct txn_value parameter = {.type = TXN_TEXT, .data = value};
    struct txn_typed_statement statements[BRANCH_LIMIT];

    for (size_t i = 0; i < on->n; i++)
        statements[i] = (struct txn_typed_statement){on->items[i]->name, text, value != NULL, &parameter,
                                                     rows != NULL ? &rows[i] : NULL};
    return runner_exec(r, statements, on->n, e);
}

/* Runs each target's own statement, and frees it. NULL skips the target. */
static int exec_each(struct runner *r, const struct plan_targets *on, char **texts, struct tx_error *e)
{
    struct txn_typed_statement statements[BRANCH_LIMIT] = {0};
    const size_t n_targets = on->n;
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < n_targets; i++) {
        if (texts[i] != NULL)
            statements[n++] = (struct txn_typed_statement){.resource = on->items[i]->name, .text = texts[i]};
    }
    rc = runner_exec(r, statements, n, e);
    for (size_t i = 0; i < n_targets; i++)
        free(texts[i]);
    return rc;
}

static char *join(const char *first, const char *second)
{
    char *text = memory_require(strlen(first) + strlen(second) + 1, 1, "a statement");

    stpcpy(stpcpy(text, first), second);
    return text;
}

/* The role "none" means the agent's, also in quotes. */
static char *format_set_role(const char *role)
{
    static const char start[] = "SET LOCAL ROLE \"";
    char *sql = memory_require(sizeof start + 2 * strlen(role) + 1, 1, "a statement"),
         *end = stpcpy(sql, start);

    for (const char *c = role; *c != '\0'; c++) {
        if (*c == '"')
            *end++ = '"';
        *end++ = *c;
    }
    *end = '"';
    return sql;
}

static const char *value_of(const txn_rows *rows, int column)
{
    const char *value = txn_rows_value(rows, 0, column);

    return value != NULL ? value : "";
}

/* The role */

static const struct plan_targets *find_databases(struct exec_plan *p)
{
    p->own.on.n = 0;
    for (struct plan_resource *r = p->resources; r < p->resources + p->n_resources; r++) {
        if (r->kind->runs_scripts && (r->gets_text || p->role != NULL))
            p->own.on.items[p->own.on.n++] = r;
    }
    return &p->own.on;
}

static bool is_target(const struct plan_step *s, const struct plan_resource *r)
{
    for (size_t i = 0; i < s->on.n; i++) {
        if (s->on.items[i] == r)
            return true;
    }
    return false;
}

/* Returns whether a statement would run in the resource without a search_path that the steps have set. */
static bool needs_path(const struct exec_plan *p, const struct plan_resource *r)
{
    bool is_set = false;

    for (const struct plan_step *s = p->first; s != NULL; s = s->next) {
        struct migration m = migration_new(s->file != NULL ? s->script : s->statement.text, true);
        struct migration_statement next;

        while (is_target(s, r)) {
            int rc = migration_next(&m, &next, &(struct tx_error){0});

            if (!is_set && (rc != TX_OK || (next.piece.kind != PIECE_END && next.path == MIGRATION_PATH_USED)))
                return true;
            if (rc != TX_OK || next.piece.kind == PIECE_END)
                break;
            if (next.path == MIGRATION_PATH_SET || next.path == MIGRATION_PATH_RESET)
                is_set = next.path == MIGRATION_PATH_SET;
        }
    }
    return false;
}

/* Refuses to run in the agent's path, where a name could mean another schema's table. */
static int accept_unknown_path(const struct exec_plan *p, const struct plan_resource *r, const char *remedy,
                               struct tx_error *e)
{
    if (!needs_path(p, r))
        return TX_OK;
    return err_set(e, TX_EINVAL, "%s: the search_path of --role is unknown. Begin with SET search_path, or %s",
                   r->name, remedy);
}

static int read_paths(struct runner *reader, struct exec_plan *p, struct tx_error *e)
{
    const struct plan_targets *on = find_databases(p);
    txn_rows *rights[BRANCH_LIMIT] = {0}, *paths[BRANCH_LIMIT] = {0};
    struct plan_targets readable = {0};
    int rc = exec_on(reader, on, MAY_READ_PATHS, NULL, rights, e);

    for (size_t i = 0; i < on->n; i++) {
        if (rc == TX_OK && strcmp(value_of(rights[i], 0), "t") == 0)
            readable.items[readable.n++] = on->items[i];
        else if (rc == TX_OK)
            rc = accept_unknown_path(
                p, on->items[i], "let the agent read pg_db_role_setting, pg_roles, pg_database and pg_settings",
                e);
        txn_rows_free(rights[i]);
    }
    if (rc == TX_OK)
        rc = exec_on(reader, &readable, session_search_path_sql, p->role, paths, e);
    for (size_t i = 0; i < readable.n; i++) {
        if (rc == TX_OK && strcmp(value_of(paths[i], 1), "t") != 0)
            readable.items[i]->search_path = join(value_of(paths[i], 0), "");
        else if (rc == TX_OK)
            rc = accept_unknown_path(
                p, readable.items[i],
                "give the role a path with ALTER ROLE, because the agent's own hides the server's", e);
        txn_rows_free(paths[i]);
    }
    return rc;
}

int session_find_paths(struct runner *r, struct exec_plan *p, struct tx_cause *cause, struct tx_error *e)
{
    struct runner reader;

    if (p->role == NULL)
        return TX_OK;
    if (runner_begin(&reader, p, r->txn->client, r->timeout_ms, e) != TX_OK)
        return e->code;
    if (read_paths(&reader, p, e) == TX_ESTATEMENT)
        err_wrap(e, e->code, "read the search_path of --role");
    txn_cause(reader.txn, cause, sizeof *cause);
    (void)runner_end(&reader, false, &(struct tx_error){0});
    runner_erase_progress(&reader);
    runner_release(&reader);
    return e->code;
}

int session_take_role(struct runner *r, struct exec_plan *p, struct tx_error *e)
{
    const struct plan_targets *on = find_databases(p);
    char *texts[BRANCH_LIMIT];
    int rc;

    if (p->role == NULL)
        return TX_OK;
    for (size_t i = 0; i < on->n; i++) {
        on->items[i]->is_set_up = true;
        texts[i] = format_set_role(p->role);
    }
    rc = exec_each(r, on, texts, e);
    return rc == TX_OK ? session_restore_defaults(r, on, e) : rc;
}

/* Settings */

int session_set_up(struct runner *r, const struct plan_targets *on, struct tx_error *e)
{
    struct plan_targets new = {0};

    for (size_t i = 0; i < on->n; i++) {
        struct plan_resource *resource = on->items[i];

        if (resource->kind->runs_scripts && resource->gets_text && !resource->is_set_up)
            new.items[new.n++] = resource;
        resource->is_set_up = true;
    }
    return exec_on(r, &new, SESSION_ALLOW_IDLING, NULL, NULL, e);
}

int session_show(struct runner *r, const struct plan_targets *on, const char *setting, txn_rows **rows,
                 struct tx_error *e)
{
    char *sql = join("SHOW ", setting);
    int rc = exec_on(r, on, sql, NULL, rows, e);

    free(sql);
    return rc;
}

char *session_format_path(const struct plan_resource *r)
{
    return r->search_path != NULL ? join("SET LOCAL search_path = ", r->search_path) : NULL;
}

int session_restore_defaults(struct runner *r, const struct plan_targets *on, struct tx_error *e)
{
    char *texts[BRANCH_LIMIT];
    int rc = exec_on(r, on, SESSION_ALLOW_IDLING, NULL, NULL, e);

    if (rc != TX_OK)
        return rc;
    for (size_t i = 0; i < on->n; i++)
        texts[i] = session_format_path(on->items[i]);
    return exec_each(r, on, texts, e);
}

int session_restore_roles(struct runner *r, const struct plan_targets *on, txn_rows *const *roles,
                          struct tx_error *e)
{
    char *texts[BRANCH_LIMIT];

    for (size_t i = 0; i < on->n; i++)
        texts[i] = format_set_role(value_of(roles[i], 0));
    return exec_each(r, on, texts, e);
}

/* The final checks */

int session_check(struct runner *r, struct exec_plan *p, struct tx_error *e)
{
    const struct plan_targets *on = find_databases(p);
    int rc;

    snprintf(r->activity, sizeof r->activity, "Final checks");
    /* Lift the limit, because it does not apply to the deferred constraints of a COMMIT either. */
    rc = exec_on(r, on, "SET LOCAL statement_timeout = 0", NULL, NULL, e);
    if (rc == TX_OK)
        rc = exec_on(r, on, "SELECT pg_catalog.set_config('assent.role', $1, true)",
                     p->role != NULL ? p->role : "", NULL, e);
    if (rc != TX_OK)
        return rc;
    rc = exec_on(r, on, session_checks_sql, NULL, NULL, e);
    for (size_t i = 0; i < on->n; i++) {
        findings_add_messages(&p->own, i, r->transcripts[i], NULL, 0);
        cJSON_DeleteItemFromObject(on->items[i]->error, "context"); /* it would quote checks.sql */
    }
    return rc;
}
