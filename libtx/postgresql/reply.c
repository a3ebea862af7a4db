/* reply: maps command tags and errors to answers, messages and remedies. SQLSTATEs: PostgreSQL 15 manual,
 * Appendix A. */
#include "libtx/postgresql/reply.h"

#include <stdio.h>
#include <string.h>

#include "libtx/shared/db/postgresql.h"
#include "libtx/shared/util/err.h"

enum { PG_REMEDY_SIZE = 160 };

void pg_first_line(char *out, size_t size, const char *text)
{
    snprintf(out, size, "%s", text != NULL ? text : "");
    out[strcspn(out, "\n")] = '\0';
}

/* Returns the command tag that means success, or NULL if the operation returns a row instead. */
static const char *pg_tag(enum branch_op op)
{
    switch (op) {
    case OP_PREPARE:
        return "PREPARE TRANSACTION";
    case OP_COMMIT:
    case OP_COMMIT_READ_ONLY:
        return "COMMIT";
    case OP_ROLLBACK:
        return "ROLLBACK";
    case OP_COMMIT_PREPARED:
        return "COMMIT PREPARED";
    case OP_ROLLBACK_PREPARED:
        return "ROLLBACK PREPARED";
    default:
        return NULL;
    }
}

bool pg_must_last(enum branch_op op)
{
    return op == OP_PREPARE || op == OP_COMMIT || op == OP_COMMIT_PREPARED;
}

void pg_set_success(enum branch_op op, struct pg_response *r)
{
    snprintf(r->tag, sizeof r->tag, "%s", pg_tag(op) != NULL ? pg_tag(op) : "");
}

bool pg_has_confirmed(const struct pg_response *r)
{
    return r->rows && *r->sqlstate == '\0' && !r->early && !r->lost;
}

static bool pg_is(const struct pg_response *r, const char *sqlstate)
{
    return strcmp(r->sqlstate, sqlstate) == 0;
}

bool pg_is_plain_loss(const char *sqlstate)
{
    return *sqlstate == '\0' || strcmp(sqlstate, "XX000") == 0 || strcmp(sqlstate, "08P01") == 0;
}

enum branch_answer pg_judge(enum branch_op op, const struct pg_response *r)
{
    const char *tag = pg_tag(op);
    bool finishing = op == OP_COMMIT_PREPARED || op == OP_ROLLBACK_PREPARED;

    if (tag != NULL && strcmp(r->tag, tag) == 0)
        return r->early && pg_must_last(op) ? ANSWER_LOST : ANSWER_YES;
    if (op == OP_ASK && r->rows && !r->lost)
        return *r->column[0] != '\0' ? ANSWER_YES : ANSWER_READ_ONLY;
    if (r->lost)
        return ANSWER_LOST;
    if (finishing && pg_is(r, "55000"))
        return ANSWER_BUSY;
    /* Any other reply means no. That includes 42704 (not found), which does not show whether the branch was
     * committed or rolled back. */
    return ANSWER_NO;
}

/* What to do about each error; the first row that matches counts. `sqlstate` matches every code that begins
 * with it; OP_NONE matches any operation. */
static const struct {
    enum branch_op op;
    const char *sqlstate, *remedy;
} pg_remedies[] = {
    {OP_PREPARE, "0A000",
     "do not use temporary tables, the session's advisory locks, LISTEN/NOTIFY, WITH HOLD cursors, exported "
     "snapshots here"},
    {OP_PREPARE, "55000",
     "ALTER SYSTEM SET max_prepared_transactions = 200; as a superuser (Patroni: patronictl edit-config), then "
     "restart the server"},
    {OP_PREPARE, "53200", "raise max_prepared_transactions, or see txadmin transactions for stuck ones"},
    {OP_PREPARE, "42710", "check whether another program uses this branch's name"},
    {OP_PREPARE, "25006", "enlist a connection to the primary, not to a standby"},
    {OP_COMMIT_PREPARED, "42501", "the agent's role must be the branch's owner or a superuser"},
    {OP_NONE, "40", "retry the transaction"},
    {OP_NONE, "23", "a deferred constraint is violated"},
    {OP_NONE, "57014", "check statement_timeout, and whether somebody cancels queries"},
    {OP_NONE, "57P", "retry when the server is up again"},
    {OP_NONE, "53", "the server is out of a resource"},
};

const char *pg_remedy(enum branch_op op, const char *sqlstate)
{
    for (size_t i = 0; i < sizeof pg_remedies / sizeof pg_remedies[0]; i++) {
        const char *want = pg_remedies[i].sqlstate;

        if ((pg_remedies[i].op == OP_NONE || pg_remedies[i].op == op) &&
            strncmp(sqlstate, want, strlen(want)) == 0)
            return pg_remedies[i].remedy;
    }
    return NULL;
}

/* Like pg_remedy(), but names a number of slots if all are taken, and recognizes a PREPARE that postgres_fdw
 * or NOTIFY has prevented. Those names appear in the server's message in every language. */
static const char *pg_remedy_of(enum branch_op op, const struct pg_response *r, char text[PG_REMEDY_SIZE])
{
    if (op == OP_PREPARE && pg_is(r, "53200") && r->slots > 0) {
        snprintf(text, PG_REMEDY_SIZE,
                 "see txadmin transactions, or ALTER SYSTEM SET max_prepared_transactions = %u; "
                 "(or patronictl edit-config) and restart the server, standbys first",
                 2 * r->slots);
        return text;
    }
    if (op == OP_PREPARE && pg_is(r, "42501") && strstr(r->text, "pg_roles") != NULL)
        return "with an asynchronous standby, the role needs SELECT on pg_roles";
    if (op == OP_PREPARE && strstr(r->text, "postgres_fdw") != NULL)
        return "enlist a connection to the foreign table's own server instead";
    if (op == OP_PREPARE && pg_is(r, "0A000") && strstr(r->text, "NOTIFY") != NULL)
        return PG_NOTIFY_REMEDY;
    return pg_remedy(op, r->sqlstate);
}

void pg_explain(struct tx_error *e, const char *resource, enum branch_op op, const struct pg_response *r)
{
    char text[PG_REMEDY_SIZE];
    const char *remedy = pg_remedy_of(op, r, text), *what = branch_op_text(op);

    if (r->early)
        err_set(e, TX_EROLLBACK,
                "%s: %s: its synchronous standby has not confirmed it: the server stopped waiting "
                "(statement_timeout, "
                "a cancel or a shutdown)",
                resource, what);
    else if (pg_is(r, "25P02"))
        err_set(e, TX_EROLLBACK, "%s: " PG_IGNORED_FAILURE, resource);
    else if (*r->sqlstate != '\0')
        err_set(e, TX_EROLLBACK, "%s: %s: %s %s%s%s", resource, what, r->sqlstate, r->text,
                remedy != NULL ? "; " : "", remedy != NULL ? remedy : "");
    else if (r->lost)
        err_set(e, TX_EROLLBACK, "%s: %s: connection lost%s%s", resource, what, *r->text != '\0' ? ": " : "",
                r->text);
    else if (strcmp(r->tag, "ROLLBACK") == 0)
        err_set(e, TX_EROLLBACK, "%s: %s: the server rolled back: a statement before it had failed", resource,
                what);
    else
        err_set(e, TX_EROLLBACK, "%s: %s: unexpected answer \"%s\" %s", resource, what, r->tag, r->text);
}
