/* trace: what txn_trace() reports about the end of a transaction. */
#ifndef ASSENT_LIBTX_TXN_CORE_TRACE_H
#define ASSENT_LIBTX_TXN_CORE_TRACE_H

#include <stdbool.h>
#include <stdint.h>

/* The phases that users see. Each stands for several of commit.h. */
enum trace_phase { TRACE_PREPARE, TRACE_DECIDE, TRACE_FINISH, TRACE_PHASES };

/* It starts zeroed. */
struct trace {
    uint64_t spent_us[TRACE_PHASES];
    enum trace_phase phase;
    uint64_t since_us;   /* when `phase` began; 0: no phase has begun */
    const char *outcome; /* NULL until trace_end() */
    char *resources;     /* NULL until txn_trace() needs it */
};

void trace_enter(struct trace *trace, enum trace_phase phase);
/* `code` is the result of a commit, a vote or a rollback. */
void trace_end(struct trace *trace, int code, bool commits, bool is_joined);
void trace_release(struct trace *trace);

#endif
