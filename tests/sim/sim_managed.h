/* sim_managed: in some seeds, one resource is a managed PostgreSQL server. It fails over just after a PREPARE
 * or a COMMIT PREPARED, and only the real driver's proofs (sim_pg.h) show what it has kept.
 *
 * These functions ignore the other resources. */
#ifndef ASSENT_SIM_MANAGED_H
#define ASSENT_SIM_MANAGED_H

#include "tests/sim/sim_server.h"

/* Notes the end of a recovery: after a crash, or in a promotion. */
void sim_managed_note_start(unsigned server, bool was_standby);
/* These two may begin a failover. */
void sim_managed_note_prepare(const struct work_item *w);
void sim_managed_note_commit(struct server_request *r, const struct work_item *w);
/* Answers a commit of a missing branch with what the agent can prove, in place of the true outcome. */
void sim_managed_judge_missing(struct server_request *r, const struct work_item *w);
/* Repeats a check of the server with the real driver, and fails the run if its verdict is wrong. Appends the
 * driver's own position to the one in `answer`. */
void sim_managed_check(const struct server_request *r, const char *position, const char *gid,
                       struct rm_lineage_answer *answer);

#endif
