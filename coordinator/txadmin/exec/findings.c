/* findings: counts statements, and gives the server's messages their lines. */
#include "coordinator/txadmin/exec/findings.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/txadmin/output.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"

enum { STATEMENTS_KEPT = 100, WARNINGS_KEPT = 100, NOTICES_KEPT = 20, COMMAND_SIZE = 64 };

static cJSON *findings_of(struct plan_step *s, size_t i)
{
    if (s->findings[i] == NULL)
        s->findings[i] = cJSON_CreateObject();
    return s->findings[i];
}

static cJSON *array_of(cJSON *findings, const char *name)
{
    cJSON *array = json_member(findings, name);

    return array != NULL ? array : cJSON_AddArrayToObject(findings, name);
}

static cJSON *append_object(cJSON *array)
{
    cJSON *item = cJSON_CreateObject();

    cJSON_AddItemToArray(array, item);
    return item;
}

static void increase(cJSON *o, const char *name, uint64_t n)
{
    cJSON *number = json_member(o, name);

    if (number != NULL)
        cJSON_SetNumberValue(number, number->valuedouble + (double)n);
    else
        cJSON_AddNumberToObject(o, name, (double)n);
}

/* Statements */

void findings_add_statement(struct plan_step *s, size_t i, unsigned line, const char *tag)
{
    cJSON *findings = findings_of(s, i), *total = NULL, *item;
    size_t n_letters = strcspn(tag, "0123456789");
    const char *count = n_letters > 0 && tag[n_letters] != '\0' ? strrchr(tag, ' ') : NULL;
    uint64_t n_statements = 0;
    char command[COMMAND_SIZE];

    utf8_format(command, sizeof command, "%.*s", (int)n_letters - (count != NULL), tag);
    cJSON_ArrayForEach(item, array_of(findings, "totals"))
    {
        n_statements += number_of(item, "statements");
        total = strcmp(json_text(item, "command"), command) == 0 ? item : total;
    }
    if (total == NULL) {
        total = append_object(array_of(findings, "totals"));
        cJSON_AddStringToObject(total, "command", command);
    }
    increase(total, "statements", 1);
    if (count != NULL)
        increase(total, "affected", strtoull(count, NULL, 10));
    if (n_statements >= STATEMENTS_KEPT) {
        cJSON_DeleteItemFromObject(findings, "statements");
        return;
    }
    item = append_object(array_of(findings, "statements"));
    json_add_number(item, "line", line);
    cJSON_AddStringToObject(item, "command", command);
    if (count != NULL)
        json_add_number(item, "affected", strtoull(count, NULL, 10));
}

/* Messages */

/* The server counts `position` from 1, in the text that it has got. */
static unsigned find_line(const struct migration_statement *s, uint64_t position, bool counts_bytes)
{
    unsigned line = s->piece.line;
    uint64_t n_before = strlen(s->prefix);

    if (position == 0)
        return s->piece.head[0].line;
    for (const char *c = s->piece.text; c < s->piece.text + s->piece.length; c++) {
        if ((counts_bytes || ((unsigned char)*c & 0xc0) != 0x80) && ++n_before >= position)
            break;
        line += *c == '\n';
    }
    return line;
}

static cJSON *copy_message(const cJSON *message, const cJSON *transcript,
                           const struct migration_statement *batch, size_t n)
{
    static const char *const names[] = {"severity", "sqlstate", "message", "detail", "hint", "context"};
    uint64_t at = number_of(message, "statement");
    cJSON *copy = cJSON_CreateObject();

    if (at < n)
        json_add_number(
            copy, "line",
            find_line(&batch[at], number_of(message, "position"), json_is_true(transcript, "counts_bytes")));
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (json_string(message, names[i]) != NULL)
            cJSON_AddStringToObject(copy, names[i], json_string(message, names[i]));
    }
    return copy;
}

static bool is_warning(const cJSON *message)
{
    return strcmp(json_text(message, "severity"), "WARNING") == 0;
}

static bool has_room_for(const cJSON *findings, const cJSON *message)
{
    const cJSON *kept;
    unsigned n = 0;

    cJSON_ArrayForEach(kept, json_member(findings, "messages"))
    {
        n += is_warning(kept) == is_warning(message);
    }
    return n < (is_warning(message) ? WARNINGS_KEPT : NOTICES_KEPT);
}

void findings_add_messages(struct plan_step *s, size_t i, const cJSON *transcript,
                           const struct migration_statement *batch, size_t n)
{
    const cJSON *notice, *error = json_member(transcript, "error");
    uint64_t n_omitted = number_of(transcript, "omitted");
    cJSON *findings = findings_of(s, i);

    cJSON_ArrayForEach(notice, json_member(transcript, "notices"))
    {
        if (has_room_for(findings, notice))
            cJSON_AddItemToArray(array_of(findings, "messages"), copy_message(notice, transcript, batch, n));
        else
            n_omitted++;
    }
    if (n_omitted > 0)
        increase(findings, "omitted", n_omitted);
    if (error != NULL && s->on.items[i]->error == NULL)
        s->on.items[i]->error = copy_message(error, transcript, batch, n);
}

void findings_add_note(struct plan_step *s, size_t i, const char *severity, unsigned line, const char *text)
{
    cJSON *note = append_object(array_of(findings_of(s, i), "messages"));

    if (line != 0)
        json_add_number(note, "line", line);
    cJSON_AddStringToObject(note, "severity", severity);
    cJSON_AddStringToObject(note, "message", text);
}

void findings_check_login(struct plan_step *s, size_t i, const cJSON *transcript)
{
    struct plan_resource *r = s->on.items[i];

    if (r->is_login_checked || r->kind->takes_commands || r->kind->is_embedded)
        return;
    r->is_login_checked = true;
    if (!json_is_true(transcript, "is_new_login"))
        findings_add_note(s, i, "WARNING", 0,
                          "the agent has reused a session, which may miss recent changes to default settings "
                          "such as the time zone. Look for a failed login in its log");
}

void findings_describe(const cJSON *message, char *out, size_t size)
{
    const char *severity = json_text(message, "severity"), *context = json_text(message, "context");
    const char *detail = json_text(message, "detail"), *hint = json_text(message, "hint");
    bool is_error = strcmp(severity, "ERROR") == 0;
    int n_context = is_error ? (int)strcspn(context, "\n") : 0;
    char line[32] = "";

    if (number_of(message, "line") != 0)
        snprintf(line, sizeof line, "line %u: ", (unsigned)number_of(message, "line"));
    utf8_format(out, size, "%s%s: %s%s%s%s%s%s%.*s", line, is_error ? json_text(message, "sqlstate") : severity,
                json_text(message, "message"), *detail != '\0' ? "; detail: " : "", detail,
                *hint != '\0' ? "; hint: " : "", hint, n_context > 0 ? "; context: " : "", n_context, context);
}
