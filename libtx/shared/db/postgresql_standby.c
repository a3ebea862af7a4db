/* postgresql_standby: decides from a server's WAL senders whether a vote must wait. */
#include "libtx/shared/db/postgresql_standby.h"

#include <stdio.h>
#include <string.h>

enum pg_standby_step pg_standbys_judge(struct pg_standbys *s, const char *standby_names, const char *senders)
{
    if (*standby_names != '\0' || *senders == '\0') {
        s->is_awaited = s->may_feed = false;
        return STANDBY_SKIP;
    }
    if (s->is_awaited)
        return STANDBY_AWAIT;
    return strcmp(senders, s->harmless) == 0 ? STANDBY_SKIP : STANDBY_EXAMINE;
}

const char *pg_standbys_examination(const struct pg_standbys *s)
{
    return s->may_feed ? PG_EXAMINE_COLUMNS(PG_HAS_PROCEDURE("await_standby")) : PG_EXAMINE_COLUMNS("'?'");
}

enum pg_standby_step pg_standbys_learn(struct pg_standbys *s, const char *const column[EXAMINE_COLUMNS])
{
    *s = (struct pg_standbys){.is_awaited = false};
    if (*column[EXAMINE_STANDBY_NAMES] != '\0')
        return STANDBY_SKIP;
    if (*column[EXAMINE_MAY_FEED] == 'f') {
        snprintf(s->harmless, sizeof s->harmless, "%s", column[EXAMINE_SENDERS]);
        return STANDBY_SKIP;
    }
    s->may_feed = true;
    if (*column[EXAMINE_HAS_PROCEDURE] == '?')
        return STANDBY_EXAMINE;
    s->is_awaited = *column[EXAMINE_HAS_PROCEDURE] == 't';
    return s->is_awaited ? STANDBY_AWAIT : STANDBY_REFUSE;
}

/* The procedure's name or schema appears in the server's message in every language. */
bool pg_standbys_take_error(struct pg_standbys *s, const char *sqlstate, const char *message)
{
    bool is_missing = strcmp(sqlstate, "42883") == 0 || strcmp(sqlstate, "3F000") == 0;

    if (strcmp(sqlstate, PG_STANDBY_IS_LATE) == 0 || strcmp(sqlstate, PG_STANDBY_IS_UNKNOWN) == 0)
        return true;
    if ((!is_missing && strcmp(sqlstate, "42501") != 0) ||
        (strstr(message, "assent") == NULL && strstr(message, "await_standby") == NULL))
        return false;
    s->is_awaited = false;
    return true;
}
