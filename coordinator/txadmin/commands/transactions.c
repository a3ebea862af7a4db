/* transactions: the commands transactions and deadlocks. */
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/commands/commands.h"
#include "coordinator/txadmin/list.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/table.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/util/json.h"

/* txadmin transactions */

static cJSON *filter_question(const struct arguments *a)
{
    cJSON *q = request_question("transactions");

    if (a->all)
        cJSON_AddTrueToObject(q, "all");
    if (a->in_doubt)
        cJSON_AddTrueToObject(q, "in_doubt");
    if (a->older_ms > 0)
        json_add_number(q, "older_ms", a->older_ms);
    if (a->resource != NULL)
        cJSON_AddStringToObject(q, "resource", a->resource);
    return q;
}

/* Lists the branches' resources, as in "bank_a, bank_b (open)". The text is cut if there are many branches. */
static void branches_text(const cJSON *t, char *out, size_t size)
{
    bool is_all_open = strcmp(json_text(t, "state"), "open") == 0;
    const cJSON *branch;
    size_t n = 0;

    out[0] = '\0';
    cJSON_ArrayForEach(branch, json_member(t, "branches"))
    {
        bool is_open = !is_all_open && strcmp(json_text(branch, "state"), "open") == 0;

        n += (size_t)snprintf(out + n, size - n, "%s%s%s", n > 0 ? ", " : "", json_text(branch, "resource"),
                              is_open ? " (open)" : "");
        if (n >= size)
            return;
    }
    if (!is_all_open && json_is_true(t, "incomplete"))
        snprintf(out + n, size - n, ", maybe more");
}

static const char *state_text(const cJSON *t)
{
    if (!show_is_harmless(t))
        return json_text(t, "state");
    return show_is_finishing(t) ? "heuristic, unfinished" : "heuristic, harmless";
}

static void add_transaction_row(struct table *table, const cJSON *t)
{
    char branches[256];

    branches_text(t, branches, sizeof branches);
    table_add(table, json_text(t, "id"));
    table_add(table, state_text(t));
    table_add(table, age_text(number_of(t, "age_ms")));
    table_add(table, or_dash(json_text(t, "application")));
    table_add(table, or_dash(branches));
    table_add(table, or_dash(json_text(t, "name")));
}

enum exit_status cmd_transactions(const struct arguments *a)
{
    bool filtered = a->in_doubt || a->older_ms > 0 || a->resource != NULL;
    struct list list = {"transactions", "ID|STATE|>AGE|APPLICATION|BRANCHES|NAME", add_transaction_row,
                        filtered ? "No such transaction."
                                 : "No transaction is in flight, in doubt or unfinished."};

    return list_print(a, filter_question(a), &list);
}

/* txadmin deadlocks */

static void add_deadlock_place(struct table *table, const cJSON *wait)
{
    char lock[LOCK_NAME_LIMIT + sizeof "lock \"\""];

    if (*json_text(wait, "lock") == '\0') {
        table_add(table, json_text(wait, "resource"));
        table_add_number(table, number_of(wait, "backend"));
        return;
    }
    snprintf(lock, sizeof lock, "lock \"%s\"", json_text(wait, "lock"));
    table_add(table, lock);
    table_add(table, "-");
}

static void add_deadlock_rows(struct table *table, const cJSON *deadlock)
{
    const cJSON *waits = json_member(deadlock, "waits"), *w;

    cJSON_ArrayForEach(w, waits)
    {
        table_add_number(table, number_of(deadlock, "number"));
        table_add(table, age_text(number_of(deadlock, "age_ms")));
        table_add(table, or_dash(json_text(w, "transaction")));
        table_add(table, w == waits->child ? "yes" : "no");
        table_add(table, or_dash(json_text(w, "application")));
        table_add(table, or_dash(json_text(w, "name")));
        add_deadlock_place(table, w);
        table_add(table, or_dash(json_text(w, "statement")));
    }
}

enum exit_status cmd_deadlocks(const struct arguments *a)
{
    static const struct list list = {
        "deadlocks", ">NUMBER|>AGO|TRANSACTION|VICTIM|APPLICATION|NAME|WAITED IN|>BACKEND|STATEMENT",
        add_deadlock_rows, "This leader has found no deadlock."};

    return list_print(a, request_question("deadlocks"), &list);
}
