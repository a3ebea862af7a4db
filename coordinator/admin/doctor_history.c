/* doctor_history: reports how far back the history goes, and warns if it is losing decisions. */
#include "coordinator/admin/doctor_history.h"

#include <inttypes.h>

#include "coordinator/admin/finding.h"
#include "libtx/shared/util/clock.h"

void doctor_check_history(const struct admin_request *rq, cJSON *findings)
{
    const struct history_status *s = rq->with->history != NULL ? history_get_status(rq->with->history) : NULL;
    char from[CLOCK_TEXT_SIZE];

    if (s == NULL) {
        finding_add(findings, "ok", "history", "remove \"history = 0s\" from its settings",
                    "off in this node, so txadmin cannot list what a restored database lacks");
        finding_make_note(findings);
    } else if (history_is_stalled(rq->with->history) || *s->problem != '\0') {
        finding_add(findings, "warning", "history", "check the disk of data_dir, and free space on it",
                    "this node cannot write its history: %s",
                    *s->problem != '\0' ? s->problem : "the disk does not answer");
    } else if (s->n_gaps > 0) {
        finding_add(findings, "ok", "history",
                    "txadmin history names the periods. The node copies what the other nodes have of them",
                    "since %s, with gaps: %zu", clock_format_wall(s->from_ms, from), s->n_gaps);
        finding_make_note(findings);
    } else if (s->from_ms != 0) {
        finding_add(findings, "ok", "history", NULL, "since %s, in %" PRIu64 " MiB",
                    clock_format_wall(s->from_ms, from), s->size_bytes >> 20);
    }
}
