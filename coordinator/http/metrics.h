/* metrics: /metrics, /readyz and /leaderz of txcoordd. A scrape reads only counters and the lists of nodes and
 * resources. It must never walk through transactions or sessions, nor touch the data directory. */
#ifndef ASSENT_HTTP_METRICS_H
#define ASSENT_HTTP_METRICS_H

#include <uv.h>

#include "coordinator/auth/audit.h"
#include "coordinator/group/group.h"
#include "coordinator/history/history.h"
#include "coordinator/leader/leader.h"
#include "coordinator/raft/replog.h"
#include "libtx/shared/daemon/http.h"
#include "libtx/shared/daemon/prometheus.h"
#include "libtx/shared/util/histogram.h"

enum {
    METRICS_PROPOSAL_LIMIT = 4096, /* most proposals in flight whose latency is measured */
};

struct disk_usage {
    bool knows_space, knows_snapshot;
    uint64_t free_bytes, size_bytes, snapshot_bytes;
};

/* Measures the data directory once a second. It uses libuv's threads, because a file system may take long to
 * answer. */
struct disk_watch {
    struct disk_usage usage; /* the newest result */
    const char *data_dir;
    const struct replog *replog;
    uv_timer_t timer;
    uv_work_t work;
    bool is_measuring; /* while this is true, a worker thread owns the fields below */
    uint64_t snapshot_index;
    struct disk_usage measured;
};

/* All pointers are borrowed while the HTTP endpoint is open. */
struct node_metrics_options {
    uv_loop_t *loop;
    struct leader *leader;
    const struct replog *replog;
    const struct group *group;
    const struct history *history; /* NULL: the node keeps none */
    const struct audit *audit;
    const char *data_dir;
    /* Returns why the process accepts no requests, as a line of text, or NULL if it accepts them. */
    const char *(*unready_reason)(void);
    /* Returns when this node last refused a connection because too many were open, or 0 if it never has. */
    uint64_t (*refused_ms)(void);
};

/* The caller zeroes this struct, and keeps it until the event loop has ended. */
struct node_metrics {
    struct node_metrics_options with;
    int64_t started_s;
    struct disk_watch disk;
    uint64_t elections, elected_term;
    struct histogram log_append;
    uint64_t newest_proposal_id, proposed_us[METRICS_PROPOSAL_LIMIT];
};

void node_metrics_start(struct node_metrics *m, struct http *http, const struct node_metrics_options *options);
void node_metrics_stop(struct node_metrics *m);

/* These record events of the log, and also work without node_metrics_start(). A proposal id is the leader's
 * consecutive number for a proposal. */
void node_metrics_note_proposal(struct node_metrics *m, uint64_t proposal_id);
void node_metrics_note_commit(struct node_metrics *m, uint64_t proposal_id);
void node_metrics_note_leader(struct node_metrics *m, uint64_t term, uint64_t leader_id);

#endif
