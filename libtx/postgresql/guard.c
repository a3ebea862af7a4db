/* guard: writes the SQL that marks, guards and rolls back a branch, and parses its results. */
#include "libtx/postgresql/guard.h"

#include <stdio.h>
#include <string.h>

#define COMMITTED " committed"
#define ROLLED_BACK " rolled back"
#define FAIL(why) "pg_catalog.current_setting('" why "')"
#define ELSE_FAIL(why) " ELSE " FAIL(why) " END"
#define REFUSE_WORK "SELECT " FAIL(GUARD_HAS_WORK) " WHERE NOT " PG_WROTE_NOTHING
/* 3576 is pg_transform. */
#define TAKE_TOKEN "LOCK pg_catalog.pg_transform IN ACCESS SHARE MODE"
#define FIND_TOKEN                                                                                         \
    PG_OWN_LOCKS " AND l.relation OPERATOR(pg_catalog.=) 3576 AND pg_catalog.current_setting(''" PG_MARKER \
                 "'', true) OPERATOR(pg_catalog.=) ''''"
/* This is EXISTS, except that the server plans the query only if it needs the answer. Planning it costs as much
 * as a small branch. A query without columns needs no libxml. */
#define WAS_RESET \
    "pg_catalog.query_to_xml('" FIND_TOKEN "', false, true, '')::pg_catalog.text OPERATOR(pg_catalog.<>) ''"

/* A cancel request can hit the guard before it has checked anything. And the return to the savepoint of
 * shortcut.h, which precedes the guard, fails outside of the branch. */
enum guard_finding guard_read_error(const char *sqlstate)
{
    if (strcmp(sqlstate, GUARD_SQLSTATE) == 0)
        return FOUND_LEFT;
    if (strcmp(sqlstate, "25P02") == 0)
        return FOUND_FAILED;
    if (strcmp(sqlstate, "57014") == 0 || strcmp(sqlstate, "25P01") == 0 || strcmp(sqlstate, "3B001") == 0)
        return FOUND_NOTHING;
    return FOUND_HELD;
}

/* AND CHAIN keeps a pooler from changing the session. SAVEPOINT fails outside of a transaction block. */
void guard_begin_sql(const struct guard_mark *m, unsigned flags, bool shows_fate, char out[CONN_SQL_SIZE])
{
    bool adopts = (flags & TXN_ADOPT) != 0, is_open = adopts || (flags & TXN_BEGUN) != 0;
    bool may_have_work = !adopts && (flags & TXN_IDLE) == 0;

    out = stpcpy(out, is_open ? "" : "BEGIN; ");
    if ((flags & TXN_READ_ONLY) != 0)
        out = stpcpy(out, "SET TRANSACTION READ ONLY; ");
    if (may_have_work)
        out = stpcpy(out, REFUSE_WORK "; ");
    if (shows_fate && !adopts)
        out += sprintf(out, "SET " PG_MARKER " = '%s" ROLLED_BACK "'; ", m->gid);
    if (may_have_work || (shows_fate && !adopts))
        out = stpcpy(out, "COMMIT AND CHAIN; ");
    else if (is_open)
        out = stpcpy(out, "SAVEPOINT assent_check; RELEASE assent_check; ");
    if (shows_fate)
        out += sprintf(out, "SET " PG_MARKER " = '%s" COMMITTED "'; ", m->gid);
    sprintf(out, "SET LOCAL " PG_MARKER " = '%s'%s", m->gid, m->has_token ? "; " TAKE_TOKEN : "");
}

/* A read-only branch commits before the decision, so its guard also fails if a stray query has written since
 * OP_ASK. */
void guard_sql(const struct guard_mark *m, int pid, enum branch_op op, const char *columns,
               char out[GUARD_SQL_SIZE])
{
    bool selects = *columns != '\0';
    char first_case[256] = "", is_marked[GID_SIZE + 512] = "true";

    if (pid != 0)
        snprintf(first_case, sizeof first_case,
                 " WHEN pg_catalog.pg_backend_pid() OPERATOR(pg_catalog.<>) %d THEN " FAIL(GUARD_MOVED), pid);
    if (op == OP_COMMIT_READ_ONLY)
        columns = "CASE WHEN " PG_WROTE_NOTHING " THEN ''" ELSE_FAIL(GUARD_STRAYED);
    else if (!selects)
        columns = "''";
    if (m->is_set)
        snprintf(is_marked, sizeof is_marked, PG_MARKER_IS "'%s'%s", m->gid,
                 m->has_token ? " OR " WAS_RESET : "");
    snprintf(out, GUARD_SQL_SIZE, "SELECT CASE%s WHEN %s THEN %s%s%s" ELSE_FAIL(GUARD_LEFT), first_case,
             is_marked, selects ? "ROW(" : "", columns, selects ? ")::pg_catalog.text" : "");
}

void guard_row_sql(const char *columns, char out[CONN_SQL_SIZE])
{
    snprintf(out, CONN_SQL_SIZE, "SELECT ROW(%s)::pg_catalog.text", columns);
}

/* PostgreSQL 15 manual, COPY, "Text Format". */
void guard_unescape_copy(const char *output, char out[CONN_TEXT_SIZE])
{
    static const char letters[] = "bfnrtv\\", meanings[] = "\b\f\n\r\t\v\\";

    for (const char *at = output; *at != '\0' && *at != '\n'; at++) {
        const char *letter = *at == '\\' && at[1] != '\0' ? strchr(letters, at[1]) : NULL;

        *out++ = *(letter != NULL ? &meanings[letter - letters] : at);
        at += letter != NULL;
    }
    *out = '\0';
}

/* Copies one field, cut to size, and returns the address of the character after it. PostgreSQL 15 manual,
 * "Composite Type Input and Output Syntax". */
static const char *guard_read_field(const char *at, char out[PG_COLUMN_SIZE])
{
    bool is_quoted = false;
    size_t n = 0;

    for (; *at != '\0' && (is_quoted || (*at != ',' && *at != ')')); at++) {
        if (is_quoted && (*at == '"' || *at == '\\') && at[1] == *at) {
            at++;
        } else if (*at == '"') {
            is_quoted = !is_quoted;
            continue;
        }
        if (n + 1 < PG_COLUMN_SIZE)
            out[n++] = *at;
    }
    out[n] = '\0';
    return at;
}

bool guard_read_row(const char *value, struct pg_response *r)
{
    const char *at = value;
    size_t n = 0;

    if (*at != '(')
        return false;
    do
        at = guard_read_field(at + 1, r->column[n++]);
    while (*at == ',' && n < PG_COLUMNS);
    r->rows = strcmp(at, ")") == 0 && n > 1;
    return r->rows;
}

/* The check is in the same string as the ROLLBACK, so that a pooler runs both in one session. A failed
 * transaction cannot show its marker. If the branch was adopted, such a transaction counts as the branch unless
 * that is known to be committed. */
bool guard_rollback_sql(const struct guard_mark *m, bool is_adopted, enum guard_finding found,
                        char out[CONN_SQL_SIZE])
{
    char undone[GID_SIZE + 128] = "false";

    if (found == FOUND_HELD) {
        snprintf(out, CONN_SQL_SIZE, "ROLLBACK");
        return true;
    }
    if (found == FOUND_NOTHING) {
        guard_sql(m, 0, OP_ROLLBACK, "", out);
        strcat(out, "; ROLLBACK");
        return false;
    }
    if (!is_adopted)
        snprintf(undone, sizeof undone, PG_MARKER_IS "'%s" ROLLED_BACK "'", m->gid);
    else if (found == FOUND_FAILED)
        snprintf(undone, sizeof undone, "(" PG_MARKER_IS "'%s" COMMITTED "') IS NOT TRUE", m->gid);
    snprintf(out, CONN_SQL_SIZE, "ROLLBACK; SELECT CASE WHEN %s THEN ''" ELSE_FAIL(GUARD_LEFT), undone);
    return true;
}

/* The application's own PREPARE TRANSACTION leaves the same marker as its COMMIT. */
const char guard_fate_sql[] =
    "SELECT CASE WHEN pg_catalog.strpos(marker, '" COMMITTED "') > 0 AND EXISTS ("
    "SELECT FROM pg_catalog.pg_prepared_xacts WHERE database = pg_catalog.current_database()"
    " AND NOT pg_catalog.starts_with(gid, '" GID_PREFIX "')) THEN '' ELSE marker END"
    " FROM pg_catalog.current_setting('" PG_MARKER "', true) AS marker";

enum pg_fate guard_read_fate(const char *gid, const char *marker)
{
    size_t n = strlen(gid);

    if (strncmp(marker, gid, n) != 0)
        return PG_UNKNOWN;
    if (strcmp(marker + n, COMMITTED) == 0)
        return PG_COMMITTED;
    return strcmp(marker + n, ROLLED_BACK) == 0 ? PG_OVERRUN : PG_UNKNOWN;
}

_Static_assert((int)GUARD_SQL_SIZE + PG_STATEMENT_SIZE + 64 <= CONN_SQL_SIZE, "a guarded command");
