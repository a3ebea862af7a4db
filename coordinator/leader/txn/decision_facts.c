/* decision_facts: writes and parses the lines in a decision's log record that hold its services, a COMMIT's
 * ranks or an ABORT's cause. */
#include "coordinator/leader/txn/decision_facts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire_cause.h"
#include "libtx/shared/util/utf8.h"

/* No reason for an abort begins with these. */
#define SERVICES_PREFIX "services:"
#define RANKS_PREFIX "ranks: "
#define CAUSE_PREFIX "cause: "

_Static_assert(NAME_LIMIT == 63, "the pattern reads a name");
_Static_assert(NAME_LIMIT + BRANCH_LIMIT + 32 < TEXT_LIMIT, "a label never cuts the ranks short");

/* Returns NULL if the text does not begin with the prefix. */
static const char *skip_prefix(const char *text, const char *prefix)
{
    return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* Skips the first line if it has the prefix. Returns NULL if nothing is left. */
static const char *skip_line(const char *text, const char *prefix)
{
    const char *newline;

    if (skip_prefix(text, prefix) == NULL)
        return text;
    newline = strchr(text, '\n');
    return newline != NULL ? newline + 1 : NULL;
}

static unsigned first_of_join(uint16_t branch)
{
    return branch - branch % (unsigned)JOIN_BRANCH_LIMIT;
}

const char *decision_facts_put_services(const struct branch_ref *branches, size_t n, const char *text,
                                        size_t room, char out[TEXT_LIMIT + 1])
{
    size_t rest = text != NULL ? strlen("\n") + strlen(text) : 0;
    size_t len = (size_t)(stpcpy(out, SERVICES_PREFIX) - out);

    for (const struct branch_ref *b = branches; b < branches + n; b++) {
        char entry[NAME_LIMIT + 8];

        if (b->service == NULL || decision_facts_get_service(out, b->number, entry))
            continue;
        snprintf(entry, sizeof entry, " %u=%s", first_of_join(b->number), b->service);
        if (len + strlen(entry) + rest <= room)
            len = (size_t)(stpcpy(out + len, entry) - out);
    }
    if (len == strlen(SERVICES_PREFIX))
        return text;
    if (text != NULL)
        snprintf(out + len, TEXT_LIMIT + 1 - len, "\n%s", text);
    return out;
}

const char *decision_facts_put_ranks(const struct branch_ref *branches, size_t n, char out[TEXT_LIMIT + 1])
{
    char *digits = stpcpy(out, RANKS_PREFIX);

    for (size_t i = 0; i < n; i++)
        digits[i] = (char)('0' + branches[i].rank);
    digits[n] = '\0';
    return strspn(digits, "0") < n ? out : NULL;
}

const char *decision_facts_put_cause(const struct wire_cause *cause, const char *resource, const char *reason,
                                     char out[TEXT_LIMIT + 1])
{
    if (resource == NULL || cause->reason == WIRE_REASON_UNSTATED)
        return reason;
    utf8_format(out, TEXT_LIMIT + 1, CAUSE_PREFIX "%u %u %s %s\n%s", cause->reason, cause->number,
                strspn(cause->sqlstate, SQLSTATE_CHARACTERS) == 5 ? cause->sqlstate : "-", resource,
                reason != NULL ? reason : "");
    return out;
}

enum branch_rank decision_facts_get_rank(const char *text, size_t index)
{
    const char *digits = skip_prefix(skip_line(text, SERVICES_PREFIX), RANKS_PREFIX);

    return digits != NULL && index < strspn(digits, "012") ? (enum branch_rank)(digits[index] - '0')
                                                           : RANK_WRITER;
}

bool decision_facts_get_cause(const char *text, struct wire_cause *cause, char resource[NAME_LIMIT + 1])
{
    struct wire_cause found = {0};
    char reason[2], number[11];

    text = skip_line(text, SERVICES_PREFIX);
    if (text == NULL ||
        sscanf(text, CAUSE_PREFIX "%1[123] %10[0-9] %5s %63s", reason, number, found.sqlstate, resource) != 4)
        return false;
    found.reason = (uint8_t)(*reason - '0');
    found.number = (uint32_t)strtoul(number, NULL, 10);
    if (*found.sqlstate == '-')
        *found.sqlstate = '\0';
    *cause = found;
    return true;
}

bool decision_facts_get_service(const char *text, uint16_t branch, char service[NAME_LIMIT + 1])
{
    const char *line = skip_prefix(text, SERVICES_PREFIX), *entry;
    char key[8];

    if (line == NULL)
        return false;
    snprintf(key, sizeof key, " %u=", first_of_join(branch));
    entry = strstr(line, key);
    return entry != NULL && entry < line + strcspn(line, "\n") &&
           sscanf(entry + strlen(key), "%63s", service) == 1;
}

const char *decision_facts_skip(const char *text)
{
    text = skip_line(text, SERVICES_PREFIX);
    return skip_line(text, skip_prefix(text, RANKS_PREFIX) != NULL ? RANKS_PREFIX : CAUSE_PREFIX);
}
