/* outcome: reports how the command has ended, as text, as JSON and as an exit status. */
#ifndef ASSENT_TXADMIN_EXEC_OUTCOME_H
#define ASSENT_TXADMIN_EXEC_OUTCOME_H

#include "coordinator/txadmin/exec/plan.h"
#include "coordinator/txadmin/txadmin.h"
#include "libtx/libtx_step.h"

struct exec_outcome {
    enum tx_result result;
    char id[TXN_ID_SIZE];  /* "": no transaction has begun */
    struct tx_error error; /* after a commit, only a warning */
    struct tx_cause cause;
    const struct plan_step *step; /* the one that has failed, or NULL */
    cJSON *results;               /* NULL without --json */
};

/* These take the result of the transaction's end. Before a rollback, o->error is the failed step's, if any. */
void outcome_take_commit(struct exec_outcome *o, int rc, const struct tx_error *e);
void outcome_take_rollback(struct exec_outcome *o, int rc, const struct tx_error *e);
/* Frees o->results. The status does not depend on whether the output could be written. */
enum exit_status outcome_report(struct exec_plan *p, const struct exec_outcome *o);

#endif
