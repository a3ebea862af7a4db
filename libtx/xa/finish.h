/* finish: commits and rolls back a broker's prepared branches on the leader's orders, and reports each outcome.
 *
 * It makes one call for an order, and relies on the leader to repeat any that has no final report. So it never
 * begins to act on an order from before an outage. */
#ifndef ASSENT_LIBTX_XA_FINISH_H
#define ASSENT_LIBTX_XA_FINISH_H

#include "libtx/xa/reports.h"
#include "libtx/xa/scan.h"

/* A copy of a task, which outlives the leader's message. */
struct xa_order {
    struct txid id;
    uint16_t branch;
    bool commits;
    char prepared_on[NAME_LIMIT + 1]; /* the identity in its vote; "": unknown */
};

/* An order that the broker has answered with "not found". */
struct xa_not_found {
    struct xa_order order;
    uint64_t scan_number; /* of the latest scan at that time */
    char error[XA_TEXT_SIZE];
};

/* Starts as zeros, apart from the two pointers, which it borrows. */
struct xa_finisher {
    struct xa_scan *scan;
    struct xa_reports *reports;
    struct xa_wait wait;
    enum xa_call call;     /* the latest call */
    struct xa_order order; /* the order behind the latest call */
    size_t n_not_found;
    struct xa_not_found not_found[REPORT_LIMIT]; /* they wait for the next scan */
};

/* Does a TASK_COMMIT or TASK_ROLLBACK. No call or scan may be pending, and there must be room for a report. */
void xa_finisher_start(struct xa_finisher *f, const struct xa_server *server, const struct wire_task *t);
/* Takes the pending call's answer if it has come. There must be room for a report. */
void xa_finisher_resume(struct xa_finisher *f, const struct xa_server *server);
/* Checks each order in `not_found` against a scan that came after it, and reports the outcome. Stops when there
 * is no room for another report. */
void xa_finisher_check_not_found(struct xa_finisher *f);

#endif
