/* restore_point: leads all databases through one attempt at a restore point or a snapshot
 * (docs/operations/restore-points.md).
 *
 *   check each database ─▶ pause commits ─▶ mark each log, or export each snapshot ─▶ resume commits ─▶ answer
 *
 * The leader remembers nothing afterwards. txadmin stores a restore point, and the agents keep a snapshot open.
 */
#ifndef ASSENT_ADMIN_RESTORE_POINT_H
#define ASSENT_ADMIN_RESTORE_POINT_H

#include <cjson/cJSON.h>

#include "coordinator/leader/leader.h"
#include "libtx/shared/db/restore_point.h"

struct point;

struct point_request {
    /* POINT_CHECK begins a restore point and POINT_RESERVE a snapshot, in all resources except those in the
     * question's "without". POINT_KEEP and POINT_CLOSE go to the question's "resources", which txadmin copies
     * from an earlier answer. */
    enum point_step step;
    const char *target;    /* the attempt's unique name; borrowed during point_begin(), like `question` */
    const cJSON *question; /* txadmin's JSON; its "max_pause_ms" limits the pause of commits */
    /* Receives "target", "pause_ms" and "resources". After a failure it receives "problems" instead, a list of
     * {resource, problem}. "skipped" lists those of point_skips_kind(), if any, as {resource, reason}. */
    cJSON *answer;
    /* Called once, perhaps from inside point_begin(). `backup` is a restore point's ledger; the callee may take
     * its memory. */
    void (*done)(void *arg, const struct tx_error *e, struct buf *backup);
    void *arg;
};

/* Starts an attempt. It stays in `list` until it calls request->done. */
void point_begin(struct point **list, struct leader *ld, uint64_t now, const struct point_request *request);
/* Frees all attempts without calling them back. Free the leader first. */
void point_free_all(struct point **list);
/* Returns whether the question lists the resource under "without". */
bool point_leaves_out(const cJSON *question, const char *resource);
/* Returns whether resources of this kind are always left out. `kind` may be NULL. */
bool point_skips_kind(const char *kind);

#endif
