/* sim_pg: runs the PostgreSQL driver's timeline.c, marker.c and lineage.c on a simulated managed server, which
 * does not show the history of its timelines. An LSN is a step of the simulator. */
#ifndef ASSENT_SIM_PG_H
#define ASSENT_SIM_PG_H

#include "participant/postgresql/marker.h"
#include "tests/sim/sim_server.h"

/* The right server, or a copy of it. */
struct pg_view {
    unsigned server;
    unsigned timeline;      /* from 0, as in sim_hosts.h */
    uint64_t step;          /* it has the right server's log up to this step */
    uint64_t recovery_step; /* where its last recovery ended */
    bool was_standby;       /* that recovery was a standby's, and it has not restarted since */
    bool is_writable;
};

/* Returns the step and the xid of the newest marker, or 0. */
uint64_t sim_pg_marker_step(void);
uint64_t sim_pg_marker_xid(void);
bool sim_pg_has_marker_of(const struct pg_view *v, unsigned timeline);

/* These run the code of the agent's driver. */

/* Notes that the server had this branch prepared. */
void sim_pg_note_prepared(const struct proc *agent, const struct pg_view *v, const struct work_item *w);
/* Judges the xid of a missing branch from an earlier timeline. */
enum pg_descent sim_pg_judge_xid(const struct proc *agent, const struct pg_view *v, const struct work_item *w);
/* Checks the server against the driver's own `position`, and may write a marker. `reference` may be NULL. */
void sim_pg_check(const struct proc *agent, const struct pg_view *v, const char *position,
                  const struct work_item *reference, struct rm_lineage_answer *out);

#endif
