/* node_metrics: /metrics and /readyz of txcoordd. A scrape reads only counters and the lists of nodes and
 * resources. It must never walk through transactions or sessions, nor touch the disk. */
#ifndef ASSENT_NODE_METRICS_H
#define ASSENT_NODE_METRICS_H

#include "coordinator/group/group.h"
#include "coordinator/http/disk_watch.h"
#include "libtx/shared/daemon/http.h"
#include "libtx/shared/util/histogram.h"

enum { METRICS_PROPOSAL_LIMIT = 4096 /* most proposals in flight whose latency is measured */ };

/* All pointers are borrowed while the HTTP endpoint is open. */
struct node_metrics_options {
    uv_loop_t *loop;
    struct leader *leader;
    const struct replog *replog;
    const struct group *group;
    const char *data_dir;
    /* Returns why the process accepts no requests, as a line of text, or NULL if it accepts them. */
    const char *(*unready_reason)(void);
};

/* The caller zeroes this struct, and keeps it until the event loop has ended. */
struct node_metrics {
    struct node_metrics_options with;
    int64_t started_s;
    struct disk_watch disk;
    uint64_t elections, elected_term;
    struct histogram log_append;
    uint64_t newest_ticket, proposed_us[METRICS_PROPOSAL_LIMIT];
};

void node_metrics_start(struct node_metrics *m, struct http *http, const struct node_metrics_options *options);
void node_metrics_stop(struct node_metrics *m);

/* These record events of the log, and also work without node_metrics_start(). A ticket is the leader's
 * consecutive number for a proposal. */
void node_metrics_note_proposal(struct node_metrics *m, uint64_t ticket);
void node_metrics_note_commit(struct node_metrics *m, uint64_t ticket);
void node_metrics_note_leader(struct node_metrics *m, uint64_t term, uint64_t leader_id);

#endif
