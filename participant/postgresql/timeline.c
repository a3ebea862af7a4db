/* timeline: checks whether the xid of a vote still means the same transaction on the PostgreSQL server that
 * answers now. The agent asks this when a branch that it must finish is missing.
 *
 *   same system identifier, same timeline   yes
 *   other system identifier                 no: it is another database
 *   other timeline                          The present timeline's history shows where it forked from the
 *                                           vote's. Yes if the vote's LSN is not after the fork (postgresql.h).
 *                                           No if it is after the fork or unknown, or if there is no fork.
 *   other timeline, without a history       Yes if the server has a later marker of the vote's (marker.h), or
 * had a later branch of it prepared. A standby that has not restarted since its promotion also shows where it
 * forked.
 *
 * Votes from old versions name no server. The agent assumes that they come from this one. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "participant/postgresql/marker.h"

/* For snprintf: an LSN as PostgreSQL writes it. */
#define LSN "%" PRIX32 "/%" PRIX32
#define LSN_PARTS(lsn) (uint32_t)((lsn) >> 32), (uint32_t)(lsn)

bool rm_pg_is_on_timeline(const struct pg_conn *c, uint32_t timeline)
{
    return timeline == c->timeline || timeline == c->derived_timeline;
}

bool rm_pg_has_history_of(const struct pg_conn *c, uint32_t timeline)
{
    return !c->hides_wal && !pg_timeline_is_derived(timeline);
}

const char *rm_pg_timeline_check(const struct pg_conn *c, const struct pg_xid_info *vote, bool *ask,
                                 char text[TEXT_LIMIT + 1])
{
    *ask = false;
    if (vote->system[0] == '\0')
        return NULL;
    if (strcmp(vote->system, c->system) != 0) {
        snprintf(text, TEXT_LIMIT + 1,
                 "not prepared: another database answers under this name (system identifier %s at the vote, %s "
                 "now); finish it on the first one before you forget it",
                 vote->system, c->system);
        return text;
    }
    *ask = !rm_pg_is_on_timeline(c, vote->timeline);
    return NULL;
}

/* Reading the history file needs rights that an agent's role should not have. So sql/setup-postgresql.sql
 * creates a function that reads only this file. Without the rights and without the function, the server
 * refuses. */
void rm_pg_timeline_question(const struct pg_conn *c, char sql[96])
{
    if (c->rm->reads_history && !c->rm->superuser)
        snprintf(sql, 96, "SELECT assent.timeline_history()");
    else
        snprintf(sql, 96, "SELECT pg_catalog.pg_read_file('pg_wal/%08" PRIX32 ".history')", c->timeline);
}

bool rm_pg_history_fork(const char *history, uint32_t timeline, uint64_t *lsn)
{
    uint32_t parent, high, low;

    for (const char *line = history; line != NULL && *line != '\0'; line = strchr(line, '\n')) {
        line += strspn(line, "\n");
        if (sscanf(line, "%" SCNu32 " %8" SCNx32 "/%8" SCNx32, &parent, &high, &low) == 3 &&
            parent == timeline) {
            *lsn = (uint64_t)high << 32 | low;
            return true;
        }
    }
    return false;
}

static const char *timeline_of_fork(const struct pg_conn *c, const struct pg_xid_info *vote, uint64_t fork,
                                    char text[TEXT_LIMIT + 1])
{
    if (vote->lsn != 0 && vote->lsn <= fork)
        return NULL;
    if (vote->lsn == 0)
        snprintf(text, TEXT_LIMIT + 1,
                 "not prepared; the server failed over from timeline %" PRIu32 " to %" PRIu32 " at " LSN
                 " after the vote, and the new server may never have had it",
                 vote->timeline, c->timeline, LSN_PARTS(fork));
    else
        snprintf(text, TEXT_LIMIT + 1,
                 "lost in a failover: it was prepared on timeline %" PRIu32 " after " LSN
                 ", and the current server left that timeline at " LSN " for timeline %" PRIu32,
                 vote->timeline, LSN_PARTS(vote->lsn), LSN_PARTS(fork), c->timeline);
    return text;
}

const char *rm_pg_timeline_answer(const struct pg_conn *c, const struct pg_xid_info *vote, const PGresult *r,
                                  bool *again, char text[TEXT_LIMIT + 1])
{
    const char *history = rm_pg_value(r, 0);
    uint64_t fork;

    *again = false;
    if (history != NULL && rm_pg_history_fork(history, vote->timeline, &fork))
        return timeline_of_fork(c, vote, fork, text);
    if (history != NULL || rm_pg_is_sqlstate(r, "58P01"))
        snprintf(text, TEXT_LIMIT + 1,
                 "not prepared: it was on timeline %" PRIu32 ", and the server that answers now is on %" PRIu32
                 ", which does not descend from it",
                 vote->timeline, c->timeline);
    else {
        *again = true;
        rm_pg_error_text(r, text, TEXT_LIMIT + 1);
    }
    return text;
}

bool rm_pg_is_history_denied(const PGresult *r)
{
    return rm_pg_is_sqlstate(r, "42501") || rm_pg_is_sqlstate(r, "42883") || rm_pg_is_sqlstate(r, "3F000");
}

static bool is_survivor_later(const struct pg_conn *c, const struct pg_xid_info *vote)
{
    return c->rm->survivor_run == c->base.server.run &&
           pg_marker_covers(pg_marker_of_evidence(&c->rm->survivor), pg_marker_of_evidence(vote));
}

void rm_pg_timeline_note_prepared(const struct pg_conn *c, const struct pg_xid_info *vote)
{
    if (rm_pg_is_on_timeline(c, vote->timeline) || strcmp(vote->system, c->system) != 0 ||
        is_survivor_later(c, vote))
        return;
    c->rm->survivor = *vote;
    c->rm->survivor_run = c->base.server.run;
}

/* Returns where the server's timeline forked from the vote's, or 0 if that is unknown.
 *
 * A marker shows that the server descends from the vote's timeline, and consecutive numbers leave no room for
 * another in between. A promotion forks where the standby's recovery ends. After a restart or a crash the
 * server has received nothing, and the end of its recovery is no fork. */
static uint64_t find_promotion(const struct pg_conn *c, const struct pg_xid_info *vote, struct pg_marker marker,
                               const PGresult *recovery)
{
    bool is_parent =
        rm_pg_has_history_of(c, vote->timeline) && marker.timeline != 0 && marker.timeline + 1 == c->timeline;

    return is_parent && rm_pg_is_true(recovery, 1) ? pg_lsn_parse(rm_pg_value(recovery, 0)) : 0;
}

/* ◆ Trusts the xid only if the server has a later one of its timeline, or the log up to its vote. */
enum pg_descent rm_pg_timeline_descent(const struct pg_conn *c, const struct pg_xid_info *vote,
                                       const PGresult *markers, const PGresult *recovery,
                                       char text[TEXT_LIMIT + 1])
{
    struct pg_markers kept = pg_markers_read(markers);
    struct pg_marker marker = pg_markers_find(&kept, vote->timeline);
    uint64_t fork = find_promotion(c, vote, marker, recovery);
    const char *why =
        kept.is_kept ? "and nothing proves that it had the branch; check the data"
                     : "and the agent cannot ask what it kept (run sql/setup-postgresql.sql in this database)";

    if (pg_marker_covers(marker, pg_marker_of_evidence(vote)) || is_survivor_later(c, vote))
        return PG_DESCENT_PROVEN;
    if (fork != 0 && vote->lsn != 0)
        return timeline_of_fork(c, vote, fork, text) == NULL ? PG_DESCENT_PROVEN : PG_DESCENT_LOST;
    if (rm_pg_has_history_of(c, vote->timeline))
        snprintf(text, TEXT_LIMIT + 1,
                 "not prepared; the server has since failed over from timeline %" PRIu32 " to %" PRIu32 ", %s",
                 vote->timeline, c->timeline, why);
    else
        snprintf(text, TEXT_LIMIT + 1, "not prepared; the server has since restarted or failed over, %s", why);
    return PG_DESCENT_UNPROVEN;
}
