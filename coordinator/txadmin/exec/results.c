/* results: turns rows into a table or into JSON. A value may have any bytes. */
#include "coordinator/txadmin/exec/results.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/exec/summary.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/table.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"

/* Writes a byte that is no visible text as an escape, so that a value cannot control the terminal. */
static void add_escaped(struct table *table, const char *value, size_t length)
{
    char *cell = memory_require(length + 1, strlen("\\xff"), "a value"), *end = cell;

    for (size_t at = 0; at < length;) {
        size_t n = value[at] != '\0' ? utf8_visible_length(value + at) : 0;

        if (n > 0)
            end = mempcpy(end, value + at, n);
        else if (value[at] == '\n')
            end = stpcpy(end, "\\n");
        else
            end += snprintf(end, sizeof "\\xff", "\\x%02x", (unsigned char)value[at]);
        at += n > 0 ? n : 1;
    }
    table_add(table, cell);
    free(cell);
}

static const char *column_name(const txn_rows *rows, int column)
{
    const char *name = txn_rows_name(rows, column);

    return name != NULL ? name : "";
}

static void print_rows(const txn_rows *rows)
{
    int n_columns = txn_rows_columns(rows);
    struct table table;

    table_init_uncut(&table, (size_t)n_columns);
    for (int c = 0; c < n_columns; c++)
        add_escaped(&table, column_name(rows, c), strlen(column_name(rows, c)));
    for (int row = 0; row < txn_rows_count(rows); row++) {
        for (int c = 0; c < n_columns; c++) {
            const char *value = txn_rows_value(rows, row, c);

            if (value == NULL)
                table_add(&table, "NULL");
            else
                add_escaped(&table, value, txn_rows_length(rows, row, c));
        }
    }
    table_print(&table);
}

static bool has_count(const struct plan_resource *r, const txn_rows *rows)
{
    return rows != NULL && !r->kind->takes_commands && !r->kind->is_embedded;
}

static void print_result(const struct plan_resource *r, const txn_rows *rows)
{
    if (rows != NULL && txn_rows_columns(rows) > 0) {
        printf("%s: %s\n", r->name, count_text((uint64_t)txn_rows_count(rows), "row"));
        print_rows(rows);
    } else if (has_count(r, rows)) {
        printf("%s: %s affected\n", r->name, count_text((uint64_t)txn_rows_affected(rows), "row"));
    } else {
        printf("%s: %s\n", r->name, r->kind->takes_commands ? "queued for the commit" : "done");
    }
}

static cJSON *create_value(const char *value, size_t length)
{
    size_t at = 0, n;
    cJSON *binary;
    char *hex;

    if (value == NULL)
        return cJSON_CreateNull();
    while (value[at] != '\0' && (n = utf8_length(value + at)) > 0)
        at += n;
    if (at == length)
        return cJSON_CreateString(value);
    binary = cJSON_CreateObject();
    hex = memory_require(2 * length + 1, 1, "a value");
    cJSON_AddStringToObject(binary, "hex", sodium_bin2hex(hex, 2 * length + 1, (const uint8_t *)value, length));
    free(hex);
    return binary;
}

static void add_result(cJSON *results, const struct plan_step *s, size_t i)
{
    const struct plan_resource *r = s->on.items[i];
    const txn_rows *rows = s->rows[i];
    const cJSON *finding;
    int n_columns = rows != NULL ? txn_rows_columns(rows) : 0;
    cJSON *result = cJSON_CreateObject(), *names, *list;

    cJSON_AddItemToArray(results, result);
    json_add_number(result, "step", s->number);
    cJSON_AddStringToObject(result, "resource", r->name);
    if (has_count(r, rows))
        json_add_number(result, "affected", (uint64_t)txn_rows_affected(rows));
    cJSON_ArrayForEach(finding, s->findings[i])
    {
        cJSON_AddItemToObject(result, finding->string, cJSON_Duplicate(finding, true));
    }
    names = cJSON_AddArrayToObject(result, "columns");
    list = cJSON_AddArrayToObject(result, "rows");
    for (int c = 0; c < n_columns; c++)
        cJSON_AddItemToArray(names, cJSON_CreateString(column_name(rows, c)));
    for (int row = 0; n_columns > 0 && row < txn_rows_count(rows); row++) {
        cJSON *values = cJSON_CreateArray();

        cJSON_AddItemToArray(list, values);
        for (int c = 0; c < n_columns; c++)
            cJSON_AddItemToArray(values,
                                 create_value(txn_rows_value(rows, row, c), txn_rows_length(rows, row, c)));
    }
}

static void flush_step(struct plan_step *s, cJSON *json)
{
    if (s->has_results && json == NULL && s->file != NULL)
        summary_print_statements(s);
    for (size_t i = 0; s->has_results && i < s->on.n; i++) {
        if (json != NULL)
            add_result(json, s, i);
        else if (s->file == NULL)
            print_result(s->on.items[i], s->rows[i]);
        txn_rows_free(s->rows[i]);
    }
    s->has_results = false;
    fflush(stdout);
    summary_print_messages(s);
    for (size_t i = 0; i < s->on.n; i++) {
        cJSON_Delete(s->findings[i]);
        s->findings[i] = NULL;
    }
}

void results_flush(struct exec_plan *p, cJSON *json)
{
    flush_step(&p->own, json);
    for (struct plan_step *s = p->first; s != NULL; s = s->next)
        flush_step(s, json);
}
