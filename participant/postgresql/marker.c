/* marker: reads, compares and writes markers. A sequence's value is the timeline times 2^32, plus the xid. */
#include "participant/postgresql/marker.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* Reads through the catalog, because the schema's owner could put a view under this name. */
#define VALUE_OF(name)                                                                                 \
    "(SELECT last_value FROM pg_catalog.pg_sequences WHERE schemaname OPERATOR(pg_catalog.=) 'assent'" \
    " AND sequencename OPERATOR(pg_catalog.=) '" name "')"
#define CURRENT_VALUE VALUE_OF("marker")

/* Takes the xid under a lock, so that several agents never lower the marker. It does not wait for that lock,
 * whose holder may wait for a standby that is down. 1259 is pg_class. */
#define WRITE_SQL                                                                                        \
    PG_OWN_NAMES "SELECT " PG_SYNCHRONOUS "; SELECT CASE"                                                \
                 " WHEN current_setting('transaction_read_only')::bool THEN NULL"                        \
                 " WHEN NOT pg_try_advisory_xact_lock(1259, 'assent.marker'::regclass::int4) THEN NULL"  \
                 " WHEN CASE WHEN " CURRENT_VALUE " >> 32 <> timeline"                                   \
                 "   THEN setval('assent.inherited_marker', inherited) ELSE 0 END >= 0"                  \
                 " THEN setval('assent.marker', (timeline << 32) + (pg_current_xact_id()::text::int8 & " \
                 "4294967295)) END"                                                                      \
                 " FROM (SELECT %" PRIu32 "::int8 AS timeline, %" PRIu64 "::int8 AS inherited) given"

enum { WRITE_RESULTS = 3 };

const char pg_markers_sql[] = "SELECT " CURRENT_VALUE ", " VALUE_OF("inherited_marker") ", " PG_KEEPS_MARKER;

static struct pg_marker marker_parse(const char *text)
{
    uint64_t value = strtoull(text, NULL, 10);

    return (struct pg_marker){(uint32_t)(value >> 32), (uint32_t)value};
}

struct pg_markers pg_markers_read(const PGresult *r)
{
    return (struct pg_markers){marker_parse(rm_pg_text(r, 0)), marker_parse(rm_pg_text(r, 1)),
                               rm_pg_is_true(r, 2)};
}

struct pg_marker pg_markers_find(const struct pg_markers *m, uint32_t timeline)
{
    if (m->current.timeline == timeline)
        return m->current;
    return m->inherited.timeline == timeline ? m->inherited : (struct pg_marker){0};
}

struct pg_marker pg_marker_of_evidence(const struct pg_xid_info *evidence)
{
    return (struct pg_marker){evidence->timeline, (uint32_t)strtoull(evidence->xid, NULL, 10)};
}

bool pg_marker_covers(struct pg_marker m, struct pg_marker wanted)
{
    return m.timeline != 0 && m.timeline == wanted.timeline && m.xid - wanted.xid <= INT32_MAX;
}

void pg_marker_write(struct pg_conn *c, struct pg_marker inherited)
{
    char sql[sizeof WRITE_SQL + 32];

    snprintf(sql, sizeof sql, WRITE_SQL, c->timeline, (uint64_t)inherited.timeline << 32 | inherited.xid);
    (void)rm_pg_standby_gave_up(c);
    rm_pg_send(c, sql);
}

void pg_marker_take_written(struct pg_conn *c, const struct pg_reply *reply, struct pg_marker *m)
{
    const char *value = reply->n == WRITE_RESULTS ? rm_pg_value(reply->results[WRITE_RESULTS - 1], 0) : NULL;

    if (!rm_pg_standby_gave_up(c) && value != NULL)
        *m = marker_parse(value);
}
