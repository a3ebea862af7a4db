/* cause: classifies errors as temporary or final, from their codes or from the texts of older programs. It also
 * has tx_is_temporary() of libtx_step.h. */
#include "libtx/txn/core/cause.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/protocol/wire_cause.h"
#include "libtx/txn/core/facts.h"

_Static_assert(NAME_LIMIT == 63 && sizeof((struct tx_cause){0}).resource == 64, "the patterns read a name");

/* The errors that a retry can get past. */
static const int temporary_codes[] = {TX_EDEADLOCK,  TX_ELOCKED,  TX_ETIMEOUT, TX_EUNREACHABLE,
                                      TX_ENOTLEADER, TX_ESESSION, TX_EBUSY};
static const char *const temporary_sqlstates[] = {TEMPORARY_SQLSTATES};
static const unsigned temporary_numbers[] = {TEMPORARY_NUMBERS};

/* Older agents state no cause. If their text begins with one of these, the agent has lost the branch and the
 * transaction is not to blame, so a retry can succeed. Add nothing here: a new failure states its cause (struct
 * wire_cause). */
static const char *const agent_losses[] = {
    "the server has rolled the branch back", /* a MariaDB procedure has caught a deadlock error */
    "its transaction was aborted, or its session has ended",
    /* The agent has stopped or restarted. */
    "the agent stops",
    "this service is being stopped",
    "the agent was restarted",
    "the branch is not known here",
    "a statement is under way or missing",
    /* The agent has lost its connection to the database. */
    "connection lost",
    "the server closed the connection",
    "the agent or its connection was lost",
    /* The same in the words of libpq and libmariadb. */
    "server closed the connection",
    "FATAL: terminating connection",
    "could not receive data from server",
    "could not send data to server",
    "SSL connection has been closed",
    "SSL SYSCALL error",
    "Lost connection to",
    "Server has gone away",
    "MySQL server has gone away",
};

/* An older coordinator's reasons for an abort, as patterns for sscanf(). An agent's text may follow. */
static const struct {
    const char *pattern;
    bool is_temporary;
} abort_reasons[] = {
    {"branch %*u on %63s voted no: %n", false},        {"branch %*u on %63s was not prepared%n", true},
    {"branch %*u on %63s is not prepared%n", true},    {"resource %63s did not vote%n", true},
    {"no running agent serves resource %63s%n", true}, {"no resource %63[^:]:%n", false},
};

#define COUNT(array) (sizeof(array) / sizeof *(array))

static bool cause_is_listed(int code, const char *sqlstate, unsigned number)
{
    bool is_listed = false;

    for (size_t i = 0; i < COUNT(temporary_codes); i++)
        is_listed |= temporary_codes[i] == code;
    for (size_t i = 0; i < COUNT(temporary_sqlstates); i++)
        is_listed |= strcmp(temporary_sqlstates[i], sqlstate) == 0;
    for (size_t i = 0; i < COUNT(temporary_numbers); i++)
        is_listed |= temporary_numbers[i] == number;
    return is_listed;
}

/* MariaDB's SQLSTATEs are too coarse, so if a driver passes an error number too, only the number is looked
 * up. */
int tx_is_temporary(const char *sqlstate, unsigned number)
{
    return cause_is_listed(TX_OK, sqlstate != NULL && number == 0 ? sqlstate : "", number);
}

enum tx_result tx_result_of(int code)
{
    if (code == TX_OK || code == TX_ETIMEOUT)
        return TX_RESULT_COMMITTED;
    return code == TX_EROLLBACK || code == TX_EDEADLOCK ? TX_RESULT_ROLLED_BACK : TX_RESULT_UNKNOWN;
}

struct tx_cause cause_of_code(int code)
{
    return (struct tx_cause){.is_temporary = cause_is_listed(code, "", 0)};
}

struct tx_cause cause_of_database(const char *sqlstate, unsigned number)
{
    struct tx_cause cause = {.number = number, .is_temporary = tx_is_temporary(sqlstate, number)};

    snprintf(cause.sqlstate, sizeof cause.sqlstate, "%.5s", sqlstate);
    return cause;
}

struct tx_cause cause_blame(struct tx_cause cause, const char *resource)
{
    snprintf(cause.resource, sizeof cause.resource, "%s", resource);
    return cause;
}

struct tx_cause cause_for_mariadb(struct tx_cause cause)
{
    if (*cause.sqlstate == '\0')
        return cause;
    return cause_blame(cause_of_database("", (unsigned)strtoul(cause.sqlstate, NULL, 10)), cause.resource);
}

/* Reading the texts of older agents and coordinators. Only their beginning counts, because the rest may quote
 * the application's data. */

static bool cause_begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/* An agent reports a database's error as "40001: …" or "1213: …". */
struct tx_cause cause_of_agent(int code, const char *text)
{
    struct tx_cause cause = cause_of_code(code);
    struct wire_cause coded = {0};

    if (text == NULL)
        return cause;
    if (wire_cause_read_code(&coded, text))
        return cause_of_database(coded.sqlstate, coded.number);
    for (size_t i = 0; i < COUNT(agent_losses) && code == TX_EROLLBACK; i++)
        cause.is_temporary |= cause_begins_with(text, agent_losses[i]);
    return cause;
}

struct tx_cause cause_of_abort(const char *reason)
{
    for (size_t i = 0; i < COUNT(abort_reasons); i++) {
        struct tx_cause cause;
        char resource[sizeof cause.resource];
        int end = 0;

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        if (sscanf(reason, abort_reasons[i].pattern, resource, &end) != 1 || end == 0)
            continue;
#pragma GCC diagnostic pop
        cause = cause_of_agent(TX_EROLLBACK, reason + end);
        cause.is_temporary |= abort_reasons[i].is_temporary;
        return cause_blame(cause, resource);
    }
    return cause_of_code(strcmp(reason, "session expired") == 0 ? TX_ESESSION : TX_EROLLBACK);
}

/* Reading messages */

struct tx_cause cause_of_answer(int code, const struct wire_cause *stated, const char *text)
{
    struct tx_cause cause = cause_of_database(stated->sqlstate, stated->number);

    if (stated->reason == WIRE_REASON_UNSTATED)
        return cause_of_agent(code, text);
    cause.is_temporary |= stated->reason != WIRE_REASON_REFUSED || cause_is_listed(code, "", 0);
    return cause;
}

struct tx_cause cause_of_decision(const struct wire_decided *decided)
{
    if (decided->cause.reason == WIRE_REASON_UNSTATED)
        return cause_of_abort(decided->reason != NULL ? decided->reason : "");
    return cause_blame(cause_of_answer(TX_EROLLBACK, &decided->cause, NULL),
                       decided->resource != NULL ? decided->resource : "");
}

struct tx_cause cause_of_missing_agent(const struct wire_cause *stated, const char *text)
{
    if (stated->reason == WIRE_REASON_UNSTATED)
        return (struct tx_cause){.is_temporary = strstr(text, "no running agent") != NULL};
    return cause_of_answer(TX_ENOTFOUND, stated, NULL);
}
