/* marker: proves what a server descends from, if the agent cannot read the history of its timelines.
 *
 * After commits, the agent stores a marker in the sequence assent.marker: the server's timeline, and a new xid.
 * A server that has this marker has the whole log before it. So it has the earlier commits, and has not issued
 * a lower xid again.
 *
 * The first marker of a timeline moves its predecessor to assent.inherited_marker, because votes and positions
 * of the earlier timeline still need it.
 *
 * These are sequences, because a publication for all tables would include a table, which its subscribers lack.
 */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_MARKER_H
#define ASSENT_PARTICIPANT_POSTGRESQL_MARKER_H

#include "participant/postgresql/driver.h"

/* SQL: whether the agent may write markers. */
#define PG_KEEPS_MARKER                                                                               \
    "(SELECT pg_catalog.count(*) OPERATOR(pg_catalog.=) 2 FROM pg_catalog.pg_class"                   \
    " WHERE relnamespace OPERATOR(pg_catalog.=) pg_catalog.to_regnamespace('assent')::pg_catalog.oid" \
    " AND relname OPERATOR(pg_catalog.=) ANY ('{marker,inherited_marker}') AND relkind "              \
    "OPERATOR(pg_catalog.=) 'S'"                                                                      \
    " AND pg_catalog.has_schema_privilege(relnamespace, 'USAGE')"                                     \
    " AND pg_catalog.has_table_privilege(oid, 'SELECT') AND pg_catalog.has_table_privilege(oid, 'UPDATE'))"

struct pg_marker {
    uint32_t timeline; /* 0: there is no marker */
    uint32_t xid;      /* its lower 32 bits */
};

struct pg_markers {
    struct pg_marker current, inherited;
    bool is_kept; /* see PG_KEEPS_MARKER */
};

/* The query for a server's markers. If it has failed, or `r` is NULL, there are none. */
extern const char pg_markers_sql[];
struct pg_markers pg_markers_read(const PGresult *r);
/* Returns the one of this timeline, if there is one. */
struct pg_marker pg_markers_find(const struct pg_markers *m, uint32_t timeline);

/* Returns the lowest marker that proves this evidence's xid. */
struct pg_marker pg_marker_of_evidence(const struct pg_xid_info *evidence);
/* Returns whether a server with the marker `m` also has the log up to `wanted`. The answer is right only if
 * their xids are less than 2^31 apart. */
bool pg_marker_covers(struct pg_marker m, struct pg_marker wanted);

/* Writes a new marker. If it is the first one of its timeline, `inherited` is kept. */
void pg_marker_write(struct pg_conn *c, struct pg_marker inherited);
/* Takes the reply to that. Sets *m only if the marker is durable, also on a synchronous standby. */
void pg_marker_take_written(struct pg_conn *c, const struct pg_reply *reply, struct pg_marker *m);

#endif
