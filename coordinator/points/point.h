/* point: leads all databases through one attempt at a restore point or a snapshot (docs/restore-points.md).
 *
 *   ask whether each can take part ─▶ hold ─▶ mark or export in each ─▶ release ─▶ confirmation
 *
 * The leader remembers nothing afterwards. txadmin stores a restore point, and the agents keep a snapshot open.
 */
#ifndef ASSENT_POINT_H
#define ASSENT_POINT_H

#include <cjson/cJSON.h>

#include "coordinator/leader/base/leader.h"
#include "libtx/shared/databases/point_step.h"

struct point;

struct point_request {
    /* POINT_CHECK begins a restore point and POINT_RESERVE a snapshot, in all resources except those in the
     * question's "without". POINT_KEEP and POINT_CLOSE go to the question's "resources", as an answer has them.
     */
    enum point_step step;
    const char *target;    /* a valid name; borrowed for the call, like the question */
    const cJSON *question; /* "max_pause_ms" limits the hold */
    /* Gets "target", "pause_ms" and "resources"; after a failure, "problems" with "resource" and "problem". */
    cJSON *answer;
    /* Called once, perhaps from inside point_begin(). `backup` is a restore point's ledger; the callee may take
     * its memory. */
    void (*done)(void *arg, const struct tx_error *e, struct buf *backup);
    void *arg;
};

/* Adds an attempt to `list` until it is done. */
void point_begin(struct point **list, struct leader *d, uint64_t now, const struct point_request *request);
/* Frees all attempts without calling them back. The leader must be gone. */
void point_free_all(struct point **list);

#endif
