/* reports: collects an instance's reports for its next PULL. Pure. */
#ifndef ASSENT_LIBTX_XA_REPORTS_H
#define ASSENT_LIBTX_XA_REPORTS_H

#include "libtx/shared/protocol/wire.h"
#include "libtx/xa/answers.h"

/* Starts as zeros, apart from `resource`. */
struct xa_reports {
    const char *resource; /* borrowed */
    size_t n;
    struct wire_report items[REPORT_LIMIT];
    char texts[REPORT_LIMIT][XA_ANSWER_SIZE];
};

static inline bool xa_reports_have_room(const struct xa_reports *all)
{
    return all->n < REPORT_LIMIT;
}

/* Adds a report, for which there must be room. It copies `text`, which may be "". */
struct wire_report *xa_reports_add(struct xa_reports *all, enum report_kind kind, const struct txid *id,
                                   uint64_t branch, const char *text);
/* Keeps only the outcomes of tasks, after a PULL without an answer. Lists and answers would be stale by the
 * next one. */
void xa_reports_keep_outcomes(struct xa_reports *all);

#endif
