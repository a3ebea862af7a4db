/* metrics: /metrics and /readyz of txagentd. A scrape never asks a database, so it also works while one
 * hangs. */
#ifndef ASSENT_PARTICIPANT_METRICS_H
#define ASSENT_PARTICIPANT_METRICS_H

#include "libtx/shared/daemon/http.h"
#include "participant/agent/agent.h"

/* A server's slots for prepared transactions, from the last answer to rm_ops.slots(). */
struct prepared_slots {
    bool is_asking;
    double used, limit; /* NAN: unknown */
};

/* The last answer to rm_ops.check_replicas(). */
struct replicas_verdict {
    bool is_asking;
    double is_unsafe; /* 0 or 1; NAN: unknown */
};

struct agent_metrics {
    struct agent *agent;
    int64_t started_s;
    uv_timer_t timer;
    struct prepared_slots slots[RESOURCE_LIMIT];      /* in the order of the agent's resources */
    struct replicas_verdict replicas[RESOURCE_LIMIT]; /* in the same order as `slots` */
};

/* `m` and `a` must exist until the loop has ended. */
void agent_metrics_start(struct agent_metrics *m, struct http *http, struct agent *a);
void agent_metrics_stop(struct agent_metrics *m);

#endif
