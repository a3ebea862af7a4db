/* summary: turns each finding into a line of text, sorts those by their place, and merges the equal ones. */
#include "coordinator/txadmin/exec/summary.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/exec/findings.h"
#include "coordinator/txadmin/exec/script.h"
#include "coordinator/txadmin/output.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/utf8.h"

enum { NAMES_LISTED = 4 };

_Static_assert(BRANCH_LIMIT <= 64, "each resource has a bit");

struct entry {
    uint64_t line, ordinal; /* `ordinal` orders one resource's entries of the same line */
    uint64_t resources;     /* a bit for each of the step's resources that has this entry */
    char *text;             /* owned */
    bool has_count;
};

typedef void describe_cb(const cJSON *finding, char *out, size_t size);
typedef void print_cb(const struct plan_step *s, const struct entry *entry);

static uint64_t all_of(const struct plan_step *s)
{
    return s->on.n < 64 ? (UINT64_C(1) << s->on.n) - 1 : UINT64_MAX;
}

static int compare_entries(const void *first, const void *second)
{
    const struct entry *a = first, *b = second;

    if (a->line != b->line)
        return a->line < b->line ? -1 : 1;
    if (a->ordinal != b->ordinal)
        return a->ordinal < b->ordinal ? -1 : 1;
    return strcmp(a->text, b->text);
}

static size_t collect(const cJSON *findings, size_t resource, describe_cb *describe, struct entry *out)
{
    char text[FINDINGS_TEXT_SIZE];
    const cJSON *finding;
    size_t n = 0;

    cJSON_ArrayForEach(finding, findings)
    {
        struct entry *entry = &out[n];

        describe(finding, text, sizeof text);
        utf8_make_line(text);
        *entry = (struct entry){.line = number_of(finding, "line"),
                                .resources = UINT64_C(1) << resource,
                                .text = memory_require(strlen(text) + 1, 1, "the output"),
                                .has_count = json_member(finding, "affected") != NULL};
        stpcpy(entry->text, text);
        if (n++ > 0 && entry[-1].line == entry->line)
            entry->ordinal = entry[-1].ordinal + 1;
    }
    return n;
}

/* Prints the array with this name from the findings of all resources. */
static void print_merged(const struct plan_step *s, const char *name, describe_cb *describe, print_cb *print)
{
    struct entry *entries;
    size_t n = 0;

    for (size_t i = 0; i < s->on.n; i++)
        n += (size_t)cJSON_GetArraySize(json_member(s->findings[i], name));
    entries = memory_require(n + 1, sizeof *entries, "the output");
    n = 0;
    for (size_t i = 0; i < s->on.n; i++)
        n += collect(json_member(s->findings[i], name), i, describe, entries + n);
    qsort(entries, n, sizeof *entries, compare_entries);
    for (size_t i = 0; i < n; i++) {
        if (i + 1 < n && compare_entries(&entries[i], &entries[i + 1]) == 0)
            entries[i + 1].resources |= entries[i].resources;
        else
            print(s, &entries[i]);
        free(entries[i].text);
    }
    free(entries);
}

static void put_names(FILE *f, const struct plan_step *s, uint64_t resources)
{
    const char *comma = "";

    if (resources == all_of(s) && s->on.n > NAMES_LISTED) {
        fprintf(f, "all %zu resources", s->on.n);
        return;
    }
    for (size_t i = 0; i < s->on.n; i++) {
        if ((resources >> i & 1) == 0)
            continue;
        fprintf(f, "%s%s", comma, s->on.items[i]->name);
        comma = ", ";
    }
}

static void put_file(FILE *f, const struct plan_step *s)
{
    char name[TEXT_LIMIT + 1];

    utf8_format(name, sizeof name, "%s", script_name(s->file));
    utf8_make_line(name);
    fputs(name, f);
}

/* Statements */

static void describe_statement(const cJSON *finding, char *out, size_t size)
{
    bool has_count = json_member(finding, "affected") != NULL;
    char place[48];

    if (number_of(finding, "line") != 0)
        snprintf(place, sizeof place, "line %u", (unsigned)number_of(finding, "line"));
    else
        snprintf(place, sizeof place, "%s", count_text(number_of(finding, "statements"), "statement"));
    utf8_format(out, size, "%s: %s%s%s", place, json_text(finding, "command"), has_count ? ", " : "",
                has_count ? count_text(number_of(finding, "affected"), "row") : "");
}

static void print_statement(const struct plan_step *s, const struct entry *entry)
{
    bool is_shared = (entry->resources & (entry->resources - 1)) != 0;

    printf("  %s%s", entry->text, entry->has_count && is_shared ? " each" : "");
    if (entry->resources != all_of(s)) {
        fputs(" on ", stdout);
        put_names(stdout, s, entry->resources);
    }
    putchar('\n');
}

void summary_print_statements(const struct plan_step *s)
{
    bool is_short = true, has_statements = false;

    for (size_t i = 0; i < s->on.n; i++) {
        is_short = is_short && json_member(s->findings[i], "statements") != NULL;
        has_statements = has_statements || json_member(s->findings[i], "totals") != NULL;
    }
    put_names(stdout, s, all_of(s));
    fputs(": done with ", stdout);
    put_file(stdout, s);
    puts(has_statements ? "" : ", which has no statement");
    print_merged(s, is_short ? "statements" : "totals", describe_statement, print_statement);
}

/* Messages */

static void print_message(const struct plan_step *s, const struct entry *entry)
{
    fputs("txadmin: ", stderr);
    if (s->file != NULL) {
        put_file(stderr, s);
        fputs(": ", stderr);
    } else if (s->number != 0) {
        fprintf(stderr, "step %u: ", s->number);
    }
    put_names(stderr, s, entry->resources);
    fprintf(stderr, ": %s\n", entry->text);
}

void summary_print_messages(const struct plan_step *s)
{
    uint64_t done = 0;

    print_merged(s, "messages", findings_describe, print_message);
    for (size_t i = 0; i < s->on.n; i++) {
        uint64_t n_omitted = number_of(s->findings[i], "omitted");
        char text[64];
        struct entry entry = {.text = text};

        if (n_omitted == 0 || (done >> i & 1) != 0)
            continue;
        for (size_t k = i; k < s->on.n; k++)
            entry.resources |= (uint64_t)(number_of(s->findings[k], "omitted") == n_omitted) << k;
        done |= entry.resources;
        snprintf(text, sizeof text, "%s not shown", count_text(n_omitted, "further message"));
        print_message(s, &entry);
    }
}
