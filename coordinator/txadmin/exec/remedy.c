/* remedy: chooses advice by an error's code. If a code has several causes, it also looks for a keyword, which
 * the server does not translate. */
#include "coordinator/txadmin/exec/remedy.h"

#include <string.h>

#include "coordinator/txadmin/exec/session.h"

enum { MARIADB_SYNTAX = 1064, MARIADB_XAER_RMFAIL = 1399 };

static bool has_state(const struct tx_cause *cause, const char *sqlstate)
{
    return strcmp(cause->sqlstate, sqlstate) == 0;
}

static const char *find_for_script(const struct tx_cause *cause, const char *message)
{
    if (has_state(cause, "2D000"))
        return "Remove COMMIT and ROLLBACK from the procedure or block: it already runs in a transaction";
    if (has_state(cause, "42601") && strstr(message, "\":\"") != NULL)
        return "Remove psql's variables: only the server reads the script";
    return NULL;
}

static const char *find_for_statement(const char *text, const struct tx_cause *cause, int code)
{
    const char *end = text + strcspn(text, ";");

    if (cause->number == MARIADB_XAER_RMFAIL)
        return "MariaDB and MySQL commit DDL by themselves, so it cannot be part of a transaction. Run it with "
               "their own client";
    if (code == TX_EDENIED && *text == '@' && strchr(text, ' ') != NULL)
        return "Pass the values of a named statement with --value";
    if (has_state(cause, "08P01"))
        return "Give one --value for each parameter";
    if (has_state(cause, "22021"))
        return "Pass statements and values in UTF-8";
    if (code == TX_EROLLBACK && strncasecmp(text, "COPY", strlen("COPY")) == 0)
        return "Use SELECT or INSERT";
    if (!has_state(cause, "42601") && cause->number != MARIADB_SYNTAX)
        return NULL;
    if (*text == '\\')
        return "Write SQL: the server does not know the backslash commands of psql or mysql";
    if (*text == '@')
        return "A named statement needs an agent whose setting statements names a file";
    return end[strspn(end, "; \t\r\n")] != '\0' ? "Each -c takes one statement" : NULL;
}

const char *remedy_find(const struct exec_plan *p, const struct plan_step *s, const struct tx_cause *cause,
                        const struct tx_error *e)
{
    if (has_state(cause, SESSION_WRONG_OWNER))
        return p->role == NULL
                   ? "Name the owner with --role: your application's role, or the agent's if you mean that"
                   : "A statement has left the role of --role. Replace RESET ROLE and the like with SET ROLE "
                     "name";
    if (has_state(cause, "42501"))
        return "Use --role with a role that has this right, and that is granted to the agent's role";
    if (has_state(cause, "25001") && strstr(e->msg, "SET TRANSACTION") != NULL)
        return "Put it, or the BEGIN with that option, before the resource's first query";
    if (has_state(cause, "25001"))
        return strstr(e->msg, "CONCURRENTLY") != NULL
                   ? "Leave out CONCURRENTLY, or run this statement with psql on each database"
                   : "Run this statement with psql on each database";
    if (s == NULL)
        return NULL;
    return s->file != NULL ? find_for_script(cause, e->msg)
                           : find_for_statement(s->statement.text, cause, e->code);
}
