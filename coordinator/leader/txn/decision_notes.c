/* decision_notes: parses and writes the lines of a decision's text. */
#include "coordinator/leader/txn/decision_notes.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/ledger/nonce_line.h"
#include "libtx/shared/protocol/wire_cause.h"
#include "libtx/shared/util/utf8.h"

/* No reason begins with one of these, and a label contains no newline (wire.h). */
#define LABEL_PREFIX "name: "
#define SERVICES_PREFIX "services:"
#define RANKS_PREFIX "ranks: "
#define CAUSE_PREFIX "cause: "

_Static_assert(NAME_LIMIT == 63, "the patterns read a name");
_Static_assert(NAME_LIMIT + BRANCH_LIMIT + 32 < TEXT_LIMIT, "a label never cuts the ranks short");
_Static_assert(RANK_WRITER == 0, "a branch without a noted rank is a writer");

static unsigned first_of_join(uint16_t branch)
{
    return branch - branch % (unsigned)JOIN_BRANCH_LIMIT;
}

/* Parsing */

/* If *text begins with the prefix, moves it to the next line or to NULL, and returns what follows the prefix.
 * Otherwise returns NULL. */
static const char *take_line(const char **text, const char *prefix)
{
    const char *line = *text, *newline;

    if (line == NULL || strncmp(line, prefix, strlen(prefix)) != 0)
        return NULL;
    newline = strchr(line, '\n');
    *text = newline != NULL ? newline + 1 : NULL;
    return line + strlen(prefix);
}

static void parse_ranks(const char *digits, struct decision_notes *out)
{
    for (size_t i = 0, n = strspn(digits, "012"); i < n && i < BRANCH_LIMIT; i++)
        out->ranks[i] = (uint8_t)(digits[i] - '0');
}

static void parse_cause(const char *line, struct decision_notes *out)
{
    struct wire_cause cause = {0};
    char reason[2], number[11];

    if (sscanf(line, " %1[123] %10[0-9] %5s %63s", reason, number, cause.sqlstate, out->blamed) != 4)
        return;
    cause.reason = (uint8_t)(*reason - '0');
    cause.number = (uint32_t)strtoul(number, NULL, 10);
    if (*cause.sqlstate == '-')
        *cause.sqlstate = '\0';
    out->cause = cause;
}

static bool is_safe_abort(const char *reason)
{
    return reason != NULL && strcmp(reason, REASON_SAFE_ABORT) == 0;
}

const char *decision_notes_reword(const char *reason)
{
    return is_safe_abort(reason) ? "an operator aborted it with txadmin resolve" : reason;
}

void decision_notes_parse(const char *text, struct decision_notes *out)
{
    const char *line;

    *out = (struct decision_notes){.reason = NULL};
    text = nonce_line_skip(text);
    if ((line = take_line(&text, LABEL_PREFIX)) != NULL) {
        utf8_format(out->label, sizeof out->label, "%.*s", (int)strcspn(line, "\n"), line);
        utf8_make_line(out->label);
    }
    out->services = take_line(&text, SERVICES_PREFIX);
    if ((line = take_line(&text, RANKS_PREFIX)) != NULL)
        parse_ranks(line, out);
    else if ((line = take_line(&text, CAUSE_PREFIX)) != NULL)
        parse_cause(line, out);
    out->is_safe_abort = is_safe_abort(text);
    out->reason = decision_notes_reword(text);
    assert((*out->blamed == '\0') == (out->cause.reason == WIRE_REASON_UNSTATED));
}

static bool find_service(const char *line, uint16_t branch, char service[NAME_LIMIT + 1])
{
    const char *entry;
    char key[8];

    snprintf(key, sizeof key, " %u=", first_of_join(branch));
    entry = strstr(line, key);
    return entry != NULL && entry < line + strcspn(line, "\n") &&
           sscanf(entry + strlen(key), "%63s", service) == 1;
}

bool decision_notes_find_service(const struct decision_notes *notes, uint16_t branch,
                                 char service[NAME_LIMIT + 1])
{
    return notes->services != NULL && find_service(notes->services, branch, service);
}

/* Writing. Each function returns its lines, or NULL if there are none. */

static const char *format_ranks(const struct branch_ref *branches, size_t n, char out[TEXT_LIMIT + 1])
{
    char *digits = stpcpy(out, RANKS_PREFIX);

    for (size_t i = 0; i < n; i++)
        digits[i] = (char)('0' + branches[i].rank);
    digits[n] = '\0';
    return strspn(digits, "0") < n ? out : NULL;
}

static const char *format_abort(const struct decision_notes *notes, char out[TEXT_LIMIT + 1])
{
    const struct wire_cause *cause = &notes->cause;

    if (*notes->blamed == '\0' || cause->reason == WIRE_REASON_UNSTATED)
        return notes->reason;
    utf8_format(out, TEXT_LIMIT + 1, CAUSE_PREFIX "%u %u %s %s\n%s", cause->reason, cause->number,
                strspn(cause->sqlstate, SQLSTATE_CHARACTERS) == 5 ? cause->sqlstate : "-", notes->blamed,
                notes->reason != NULL ? notes->reason : "");
    return out;
}

/* Leaves `taken` bytes of the text to the other lines. */
static const char *format_services(const struct branch_ref *branches, size_t n, size_t taken,
                                   char out[TEXT_LIMIT + 1])
{
    size_t len = (size_t)(stpcpy(out, SERVICES_PREFIX) - out);

    for (size_t i = 0; i < n; i++) {
        char entry[NAME_LIMIT + 8];

        if (branches[i].service == NULL || find_service(out, branches[i].number, entry))
            continue;
        snprintf(entry, sizeof entry, " %u=%s", first_of_join(branches[i].number), branches[i].service);
        if (len + strlen(entry) + taken <= TEXT_LIMIT)
            len = (size_t)(stpcpy(out + len, entry) - out);
    }
    return len > strlen(SERVICES_PREFIX) ? out : NULL;
}

static size_t line_size(const char *line)
{
    return line != NULL ? strlen(line) + strlen("\n") : 0;
}

const char *decision_notes_format(const struct decision_notes *notes, enum verdict decision,
                                  const struct branch_ref *branches, size_t n, char out[TEXT_LIMIT + 1])
{
    enum { LABEL, SERVICES, OUTCOME, PARTS };
    char room[PARTS][TEXT_LIMIT + 1];
    const char *parts[PARTS] = {NULL}, *text = NULL;

    assert(n <= BRANCH_LIMIT);
    if (*notes->label != '\0') {
        strcpy(stpcpy(room[LABEL], LABEL_PREFIX), notes->label);
        parts[LABEL] = room[LABEL];
    }
    if (decision == VERDICT_COMMIT)
        parts[OUTCOME] = format_ranks(branches, n, room[OUTCOME]);
    else if (decision == VERDICT_ABORT)
        parts[OUTCOME] = format_abort(notes, room[OUTCOME]);
    parts[SERVICES] =
        format_services(branches, n, line_size(parts[LABEL]) + line_size(parts[OUTCOME]), room[SERVICES]);
    for (size_t i = 0, len = 0; i < PARTS; i++) {
        if (parts[i] == NULL)
            continue;
        /* Only an abort's reason may be cut, because the order of commits depends on the ranks. */
        assert(len + (text != NULL) + strlen(parts[i]) <= TEXT_LIMIT ||
               (i == OUTCOME && decision == VERDICT_ABORT));
        utf8_format(out + len, TEXT_LIMIT + 1 - len, "%s%s", text != NULL ? "\n" : "", parts[i]);
        len = strlen(out);
        text = out;
    }
    return text;
}
