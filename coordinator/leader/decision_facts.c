/* decision_facts: writes and parses the line in a decision's log record that holds a COMMIT's ranks or an
 * ABORT's cause. */
#include "coordinator/leader/decision_facts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire_cause.h"
#include "libtx/shared/util/utf8.h"

/* No reason for an abort begins with these. */
#define RANKS_PREFIX "ranks: "
#define CAUSE_PREFIX "cause: "

_Static_assert(NAME_LIMIT == 63, "the pattern reads a name");
_Static_assert(NAME_LIMIT + BRANCH_LIMIT + 32 < TEXT_LIMIT, "a label never cuts the ranks short");

/* Returns NULL if the text does not begin with the prefix. */
static const char *skip_prefix(const char *text, const char *prefix)
{
    return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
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
    const char *digits = skip_prefix(text, RANKS_PREFIX);

    return digits != NULL && index < strspn(digits, "012") ? (enum branch_rank)(digits[index] - '0')
                                                           : RANK_WRITER;
}

bool decision_facts_get_cause(const char *text, struct wire_cause *cause, char resource[NAME_LIMIT + 1])
{
    struct wire_cause found = {0};
    char reason[2], number[11];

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

const char *decision_facts_skip(const char *text)
{
    const char *newline;

    if (skip_prefix(text, RANKS_PREFIX) == NULL && skip_prefix(text, CAUSE_PREFIX) == NULL)
        return text;
    newline = strchr(text, '\n');
    return newline != NULL ? newline + 1 : NULL;
}
