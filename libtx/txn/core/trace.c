/* trace: times the phases of a transaction's end, and has txn_trace(). */
#include "libtx/txn/core/trace.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "libtx/txn/core/txn.h"

void trace_enter(struct trace *trace, enum trace_phase phase)
{
    uint64_t now_us = clock_now_us();

    if (trace->since_us != 0)
        trace->spent_us[trace->phase] += now_us - trace->since_us;
    trace->phase = phase;
    trace->since_us = now_us;
}

static const char *trace_name_outcome(int code, bool commits, bool is_joined)
{
    enum tx_result result = code == TX_OK && !commits ? TX_RESULT_ROLLED_BACK : tx_result_of(code);

    if (result == TX_RESULT_COMMITTED)
        return is_joined ? "prepared" : "committed";
    if (result == TX_RESULT_ROLLED_BACK)
        return "rolled_back";
    return code == TX_EHEURISTIC ? "heuristic" : code == TX_EHAZARD ? "hazard" : "in_doubt";
}

void trace_end(struct trace *trace, int code, bool commits, bool is_joined)
{
    trace_enter(trace, TRACE_FINISH);
    trace->outcome = trace_name_outcome(code, commits, is_joined);
}

void trace_release(struct trace *trace)
{
    free(trace->resources);
}

/* Several services can have a branch in the same resource. The list names it once. */
static char *trace_list_resources(const struct txn *t)
{
    char *list = calloc(t->n_branches + 1, NAME_LIMIT + 1), *end = list;

    for (size_t i = 0; list != NULL && i < t->n_branches; i++) {
        const struct txn_branch *b = t->branches[i];

        if (txn_find_branch(t, b->resource) == b)
            end = stpcpy(stpcpy(end, end > list ? "," : ""), b->resource);
    }
    return list;
}

int txn_trace(txn *t, struct tx_trace *trace, size_t size)
{
    struct tx_trace known;

    if (t == NULL || trace == NULL || t->trace.outcome == NULL)
        return TX_EINVAL;
    if (t->trace.resources == NULL)
        t->trace.resources = trace_list_resources(t);
    if (t->trace.resources == NULL)
        return TX_ENOMEM;
    known = (struct tx_trace){.id = txn_id(t),
                              .resources = t->trace.resources,
                              .outcome = t->trace.outcome,
                              .prepare_us = t->trace.spent_us[TRACE_PREPARE],
                              .decide_us = t->trace.spent_us[TRACE_DECIDE],
                              .finish_us = t->trace.spent_us[TRACE_FINISH]};
    memset(trace, 0, size);
    memcpy(trace, &known, MIN(size, sizeof known));
    return TX_OK;
}
