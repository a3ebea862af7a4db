/* shortcut: writes a command with a prepared statement, and recognizes a miss. */
#include "libtx/postgresql/shortcut.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/clock.h"

enum { FIRST_PAUSE_MS = 60000, PAUSE_DOUBLINGS = 6 };

/* A condition fails by reading a parameter of this name, which appears in the server's message in every
 * language. Look only for its beginning, because libtx cuts a long translation. */
#define MISS_BEGINNING "assent: harmless"
#define MISS MISS_BEGINNING ", the commit goes on with a longer check"
/* The value passes through this parameter, because COPY cannot run a prepared statement. */
#define VALUE "assent.value"

bool shortcut_is_paused(const struct shortcuts *s, enum pg_shortcut kind)
{
    return s->paused_until_ms[kind] != 0 && clock_now_ms() < s->paused_until_ms[kind];
}

/* `marker` is an SQL expression, or NULL. */
static int shortcut_select(const struct pg_command *c, enum shortcut_form form, const char *marker, char *out)
{
    bool is_reader = c->shortcut == SHORTCUT_READER, has_condition = is_reader || marker != NULL;
    char *at = stpcpy(out, "SELECT ");

    if (has_condition)
        at += sprintf(at, "CASE WHEN %s%s%s%s THEN ", marker != NULL ? PG_MARKER_IS : "",
                      marker != NULL ? marker : "", marker != NULL && is_reader ? " AND " : "",
                      is_reader ? PG_HAS_ONLY_READ : "");
    if (is_reader)
        at = stpcpy(at, "''");
    else if (form == FORM_COLUMNS)
        at = stpcpy(at, c->columns);
    else if (form == FORM_VALUE)
        at += sprintf(at, "ROW(%s)::pg_catalog.text", c->columns);
    else
        at += sprintf(at, "pg_catalog.set_config('" VALUE "', ROW(%s)::pg_catalog.text, true)", c->columns);
    if (has_condition)
        at = stpcpy(at, " ELSE pg_catalog.current_setting('" MISS "') END");
    return (int)(at - out);
}

/* Prepares the statement on its first use, and executes it. The names come from a transaction's id, so they
 * differ from any that another tx_conn has left in the session. `marker` is a literal, or NULL. */
static int shortcut_execute(struct shortcuts *s, const struct txid *id, const struct pg_command *c,
                            enum shortcut_form form, const char *marker, char *out)
{
    unsigned number = 2 * c->shortcut + (marker != NULL);
    char *at = out;

    if (s->prepared == 0)
        snprintf(s->prefix, sizeof s->prefix, "assent_%" PRIx64 "_%" PRIx64 "_", id->nonce, id->sequence);
    if ((s->prepared & 1U << number) == 0) {
        s->pending = 1U << number;
        s->prepared |= s->pending;
        at += sprintf(at, "PREPARE %s%u%s AS ", s->prefix, number, marker != NULL ? "(pg_catalog.text)" : "");
        at += shortcut_select(c, form, marker != NULL ? "$1" : NULL, at);
        at = stpcpy(at, "; ");
    }
    at += sprintf(at, "EXECUTE %s%u", s->prefix, number);
    if (marker != NULL)
        at += sprintf(at, "(%s)", marker);
    return (int)(at - out);
}

void shortcut_sql(struct shortcuts *s, const struct txid *id, const struct pg_command *command,
                  enum shortcut_form form, const char *marker, char out[SHORTCUT_SQL_SIZE])
{
    char literal[GID_SIZE + 2];

    if (marker != NULL) {
        snprintf(literal, sizeof literal, "'%s'", marker);
        marker = literal;
    }
    s->pending = 0;
    out = stpcpy(out, SHORTCUT_SAVE);
    out += command->may_be_pooled ? shortcut_select(command, form, marker, out)
                                  : shortcut_execute(s, id, command, form, marker, out);
    if (form == FORM_COPY && *command->columns != '\0')
        out = stpcpy(out, "; COPY (SELECT pg_catalog.current_setting('" VALUE "')) TO STDOUT");
    if (*command->statement != '\0')
        sprintf(out, "; %s", command->statement);
}

static bool shortcut_has_error(const struct pg_response *r, const char *sqlstate, const char *text)
{
    return !r->lost && strcmp(r->sqlstate, sqlstate) == 0 && strstr(r->text, text) != NULL;
}

bool shortcut_take(struct shortcuts *s, enum pg_shortcut kind, const struct pg_response *r)
{
    bool is_gone = s->prepared != 0 && shortcut_has_error(r, "26000", s->prefix);

    if (strncmp(r->sqlstate, "25P", 3) == 0) /* SAVEPOINT has failed, so PREPARE has not run */
        s->prepared &= ~s->pending;
    if (is_gone)
        s->prepared = 0;
    else if (!shortcut_has_error(r, "42704", MISS_BEGINNING) &&
             !shortcut_has_error(r, "42501", PG_SIZE_FUNCTION))
        return false;
    s->paused_until_ms[kind] = clock_now_ms() + ((uint64_t)FIRST_PAUSE_MS << s->n_misses[kind]);
    if (s->n_misses[kind] < PAUSE_DOUBLINGS)
        s->n_misses[kind]++;
    return true;
}

bool shortcut_has_left(const struct pg_response *r)
{
    return shortcut_has_error(r, "25P01", "SAVEPOINT") || shortcut_has_error(r, "3B001", SHORTCUT_SAVEPOINT);
}

bool shortcut_tag_forgets(const char *tag)
{
    return strcmp(tag, SHORTCUT_FORGETTING_TAG) == 0 || strcmp(tag, "DISCARD ALL") == 0;
}

void shortcut_note_tag(struct shortcuts *s, const char *tag)
{
    if (shortcut_tag_forgets(tag))
        s->prepared = 0;
}
