/* metrics: writes the node's metrics for Prometheus, judges its readiness, and measures its disk. */
#include "coordinator/http/metrics.h"

#include <inttypes.h>
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>

#include "coordinator/admin/request.h"
#include "coordinator/leader/txn/suspects.h"
#include "coordinator/leader/view/agents.h"
#include "coordinator/wal/snapshot.h"
#include "libtx/shared/daemon/prometheus.h"
#include "libtx/shared/db/kind.h"

enum {
    DISK_WATCH_MS = 1000,
    READY_LAG_ENTRIES = 1000,  /* a follower may be this far behind under load, and still be ready */
    REFUSAL_RECENT_MS = 60000, /* a refusal shows for this long, so that a scrape sees it */
};

/* Measuring the data directory */

static void disk_measure(uv_work_t *work)
{
    struct disk_watch *w = work->data;
    char name[WAL_DIR_NAME_SIZE], path[PATH_MAX];
    struct statvfs fs = {0};
    struct stat snapshot = {0};

    w->measured.knows_space = statvfs(w->data_dir, &fs) == 0;
    w->measured.free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
    w->measured.size_bytes = (uint64_t)fs.f_blocks * fs.f_frsize;
    wal_dir_name(name, SNAPSHOT_PREFIX, w->snapshot_index);
    snprintf(path, sizeof path, "%s/%s", w->data_dir, name);
    w->measured.knows_snapshot = w->snapshot_index == 0 || stat(path, &snapshot) == 0;
    w->measured.snapshot_bytes = (uint64_t)snapshot.st_size;
}

static void on_disk_measured(uv_work_t *work, int status)
{
    struct disk_watch *w = work->data;

    (void)status;
    w->usage = w->measured;
    w->is_measuring = false;
}

static void on_disk_timer(uv_timer_t *timer)
{
    struct disk_watch *w = timer->data;
    struct replog_status log;

    if (w->is_measuring)
        return;
    replog_get_status(w->replog, &log);
    w->snapshot_index = log.snapshot_index;
    w->is_measuring = uv_queue_work(timer->loop, &w->work, disk_measure, on_disk_measured) == 0;
}

/* `w` and `data_dir` must exist until the loop has ended, and `replog` until disk_watch_stop(). */
static void disk_watch_start(struct disk_watch *w, uv_loop_t *loop, const char *data_dir,
                             const struct replog *replog)
{
    *w = (struct disk_watch){.data_dir = data_dir, .replog = replog};
    uv_timer_init(loop, &w->timer);
    w->timer.data = w->work.data = w;
    uv_timer_start(&w->timer, on_disk_timer, 0, DISK_WATCH_MS);
}

static void disk_watch_stop(struct disk_watch *w)
{
    uv_close((uv_handle_t *)&w->timer, NULL);
}

/* Events */

void node_metrics_note_proposal(struct node_metrics *m, uint64_t proposal_id)
{
    m->newest_proposal_id = proposal_id;
    m->proposed_us[proposal_id % METRICS_PROPOSAL_LIMIT] = clock_now_us();
}

void node_metrics_note_commit(struct node_metrics *m, uint64_t proposal_id)
{
    if (m->newest_proposal_id - proposal_id < METRICS_PROPOSAL_LIMIT)
        histogram_add(&m->log_append, clock_now_us() - m->proposed_us[proposal_id % METRICS_PROPOSAL_LIMIT]);
}

void node_metrics_note_leader(struct node_metrics *m, uint64_t term, uint64_t leader_id)
{
    if (leader_id == 0 || term == m->elected_term)
        return;
    m->elected_term = term;
    m->elections++;
}

/* Readiness */

/* Returns the reason that /readyz reports, or NULL if the node is ready. */
static const char *node_why_unready(const struct node_metrics_options *with)
{
    const struct group_node *self, *leader = group_find(with->group, leader_node_id(with->leader));
    struct replog_status log;

    replog_get_status(with->replog, &log);
    self = group_find(with->group, log.node_id);
    if (with->unready_reason() != NULL)
        return with->unready_reason();
    if (log.removed || self == NULL)
        return "This node is not a member of a group. See txadmin help node.\n";
    if (group_voters_alive(with->group) <= group_voters(with->group) / 2)
        return "This node does not hear a majority of its group. Run txadmin doctor.\n";
    if (leader_node_id(with->leader) == 0)
        return "This node knows no leader. Run txadmin doctor.\n";
    /* A rolling restart stops the next node when this one is ready, and commits then depend on this one. */
    if (leader != self && (!self->voter || leader == NULL || !leader->greeted ||
                           leader->last_index > log.last_index + READY_LAG_ENTRIES))
        return "This node is catching up with its leader. See txadmin node list.\n";
    return NULL;
}

static void node_serve_readiness(void *arg, const struct http_request *request)
{
    const struct node_metrics *m = arg;
    const char *why = node_why_unready(&m->with);

    http_answer_text(request, why == NULL ? 200 : 503, why == NULL ? "ok\n" : why);
}

/* Lets a load balancer find the leader. */
static void node_serve_leadership(void *arg, const struct http_request *request)
{
    const struct node_metrics *m = arg;
    bool is_leader = leader_is_active(m->with.leader);

    http_answer_text(request, is_leader ? 200 : 503, is_leader ? "ok\n" : "This node does not lead.\n");
}

/* The group and its log */

static void scrape_role(struct scrape *s, const struct node_metrics *m, const struct replog_status *log)
{
    scrape_family(s, "assent_node_info", "Always 1; the labels name this node and its group.");
    scrape_sample(s, 1, "node=\"%" PRIu64 "\",group_id=\"%016" PRIx64 "\"", log->node_id,
                  replog_group(m->with.replog));
    scrape_number(s, "assent_ready", node_why_unready(&m->with) == NULL,
                  "1 if this node knows a leader, hears a majority and has caught up.");
    scrape_number(s, "assent_is_leader", leader_is_active(m->with.leader), "1 if this node leads.");
    scrape_number(s, "assent_leader_node", leader_node_id(m->with.leader),
                  "The leader's number; 0 if unknown.");
    scrape_number(s, "assent_term", log->term, "The Raft term.");
    scrape_number(s, "assent_elections_total", m->elections, "Elections whose winner this node has seen.");
}

static void scrape_members(struct scrape *s, const struct node_metrics *m, const struct replog_status *log)
{
    struct replog_member members[PEER_NODES];
    size_t n;
    const struct group_node *nodes = group_nodes(m->with.group, &n);

    scrape_family(s, "assent_node_up", "1 if the leader has heard this member within two seconds.");
    for (size_t i = 0; i < n; i++)
        scrape_sample(s, group_alive(m->with.group, &nodes[i]), "node=\"%" PRIu64 "\"", nodes[i].id);
    scrape_family(s, "assent_node_lag_entries", "Log entries that this follower has not acknowledged.");
    n = replog_members(m->with.replog, members, PEER_NODES);
    for (size_t i = 0; i < MIN(n, PEER_NODES); i++) {
        if (members[i].id != log->node_id && members[i].match_index != 0)
            scrape_sample(s, (double)(log->last_index - members[i].match_index), "node=\"%" PRIu64 "\"",
                          members[i].id);
    }
}

static void scrape_voters(struct scrape *s, const struct group *g)
{
    struct admin_stall stall;
    size_t n;
    const struct group_node *nodes = group_nodes(g, &n);

    scrape_number(s, "assent_voters", group_voters(g), "Members that vote, whether they are up or not.");
    scrape_family(s, "assent_node_stalled", "1 if this member answers and is behind, but stores no log entry.");
    for (size_t i = 0; i < n; i++)
        scrape_sample(s, group_is_stalled(&nodes[i]), "node=\"%" PRIu64 "\"", nodes[i].id);
    scrape_number(s, "assent_log_stalled", admin_find_stall(g, &stall) && stall.stops_commits,
                  "1 if stalled members leave no majority that stores log entries.");
}

static void scrape_peers(struct scrape *s, struct peer_traffic n)
{
    scrape_number(s, "assent_peer_sent_messages_total", n.sent_messages, "Messages sent to other nodes.");
    scrape_number(s, "assent_peer_sent_bytes_total", n.sent, "Size of the messages sent to other nodes.");
    scrape_number(s, "assent_peer_received_messages_total", n.received_messages, "Messages from other nodes.");
    scrape_number(s, "assent_peer_received_bytes_total", n.received, "Size of the messages from other nodes.");
}

static void scrape_log(struct scrape *s, const struct replog_status *log, const struct disk_usage *disk)
{
    scrape_number(s, "assent_log_appends_total", log->appends, "Entries appended to this node's log.");
    scrape_number(s, "assent_forced_writes_total", log->forced_writes, "Writes of the log forced to disk.");
    scrape_seconds(s, "assent_forced_write_seconds_total", log->forced_ns / 1000,
                   "Time spent in forced writes.");
    scrape_number(s, "assent_log_size_bytes", log->log_bytes, "Size of the log files, including spare ones.");
    scrape_number(s, "assent_snapshots_total", log->snapshots, "Snapshots written.");
    if (disk->knows_snapshot)
        scrape_number(s, "assent_snapshot_size_bytes", disk->snapshot_bytes, "Size of the newest snapshot.");
    if (!disk->knows_space)
        return;
    scrape_number(s, "assent_disk_free_bytes", disk->free_bytes, "Free space in the file system of data_dir.");
    scrape_number(s, "assent_disk_size_bytes", disk->size_bytes, "Size of the file system of data_dir.");
}

static void scrape_history(struct scrape *s, const struct history *h)
{
    const struct history_status *status = h != NULL ? history_get_status(h) : NULL;

    if (status == NULL)
        return;
    scrape_number(s, "assent_history_size_bytes", status->size_bytes, "Size of this node's history.");
    scrape_number(s, "assent_history_begin_timestamp_seconds", status->from_ms / 1000,
                  "Time at which this node's history begins; 0 if it is empty.");
    scrape_number(s, "assent_history_gaps", status->n_gaps, "Gaps in this node's history.");
    scrape_number(s, "assent_history_failing", *status->problem != '\0' || history_is_stalled(h),
                  "1 if this node cannot write its history.");
}

static void scrape_backup(struct scrape *s, const struct group_backup *backup)
{
    scrape_time(s, "assent_backup_time_seconds", (int64_t)backup->time_s,
                "Unix time of this node's last daily backup.");
    scrape_number(s, "assent_backup_failing", *backup->error != '\0',
                  "1 if this node's last daily backup has failed.");
}

/* Transactions */

static void scrape_causes(struct scrape *s, const uint64_t *counts, int n)
{
    static const char *const names[DECISION_CAUSES] = {
        [CAUSE_APPLICATION] = "application", [CAUSE_RECOVERY] = "recovery",
        [CAUSE_OPERATOR] = "operator",       [CAUSE_REFUSED] = "refused",
        [CAUSE_VOTE_NO] = "vote_no",         [CAUSE_VOTE_TIMEOUT] = "vote_timeout",
    };

    for (int i = 0; i < n; i++)
        scrape_sample(s, (double)counts[i], "cause=\"%s\"", names[i]);
}

static void scrape_decisions(struct scrape *s, const struct leader *ld)
{
    struct leader_counters n;

    leader_count(ld, &n);
    scrape_family(s, "assent_commits_total", "COMMIT decisions that this node has logged as leader.");
    scrape_causes(s, n.led.commits, CAUSE_REFUSED);
    scrape_family(s, "assent_aborts_total", "ABORT decisions that this node has logged as leader.");
    scrape_causes(s, n.led.aborts, DECISION_CAUSES);
    scrape_number(s, "assent_heuristic_outcomes_total", n.led.heuristic,
                  "Heuristic outcomes and hazards of branches that this node has logged as leader.");
    scrape_number(s, "assent_deadlocks_total", n.deadlocks, "Victims of deadlocks that this node has chosen.");
    scrape_number(s, "assent_sessions_expired_total", n.led.sessions_expired,
                  "Sessions that timed out, or whose key was revoked, while this node led.");
    scrape_number(s, "assent_silence_rollbacks_total", n.led.silence_rollbacks,
                  "Transactions that this node has given up as leader, because their program was silent.");
    scrape_number(s, "assent_transactions_in_flight", n.in_flight,
                  "Transactions that this node is deciding or finishing.");
    scrape_number(s, "assent_other_group_messages_total", n.foreign_messages,
                  "Times that a program has named a transaction of another group.");
}

static void scrape_ledger(struct scrape *s, const struct ledger *l)
{
    struct ledger_counts n;

    ledger_count(l, &n);
    scrape_number(s, "assent_open_sessions", n.open_sessions, "Open sessions, one for each tx_client.");
    scrape_number(s, "assent_recorded_decisions", n.decisions, "Decisions that the ledger keeps.");
    scrape_number(s, "assent_heuristic_transactions", n.heuristic,
                  "Transactions that wait for txadmin forget.");
    scrape_number(s, "assent_suspect_transactions", suspects_count(l),
                  "Transactions that wait for txadmin forget, and whose databases may disagree.");
    scrape_number(s, "assent_restore_unconfirmed", ledger_awaits_confirmation(l),
                  "1 if the group waits for txadmin confirm-restore.");
    scrape_number(s, "assent_old_image", ledger_is_old_image(l),
                  "1 if the group has started from an old image, until txadmin confirm-restore.");
}

/* Refusals */

static void scrape_refusals(struct scrape *s, const struct node_metrics_options *with)
{
    uint64_t now = uv_now(with->loop), refused_ms = with->refused_ms();
    bool was_full = refused_ms != 0 && now < refused_ms + REFUSAL_RECENT_MS;
    bool was_busy = leader_limit_reached(with->leader, now, REFUSAL_RECENT_MS) != NULL;
    bool has_refused_key = false;
    const struct lockout *o;

    for (size_t i = 0; (o = lockouts_get(audit_lockouts(with->audit), now, i)) != NULL; i++)
        has_refused_key |= now < o->seen_ms + REFUSAL_RECENT_MS;
    scrape_number(s, "assent_limit_reached", was_full || was_busy,
                  "1 if a limit made this node refuse a request or a connection in the last minute.");
    scrape_number(s, "assent_key_refused", has_refused_key, "1 if this node refused a key in the last minute.");
}

/* Resources */

/* Prometheus requires all samples of a metric to be adjacent, so each metric makes its own pass over the
 * resources. */

struct resource_column {
    struct scrape *scrape;
    size_t index;
    bool has_more; /* another metric follows the one at `index` */
};

/* Returns NAN for a resource that is down, because its last scan is out of date. */
static double if_up(const struct leader_resource *r, double value)
{
    return r->up ? value : NAN;
}

/* Returns NAN for a resource that is down and has no known branch in doubt, because it may have unknown ones.
 */
static double if_known(const struct leader_resource *r, double value)
{
    return r->in_doubt > 0 ? value : if_up(r, value);
}

/* Returns NAN for an idle broker. Nobody knows whether it is up, and rules that alert on 0 must stay quiet. */
static double unless_idle(const struct leader_resource *r, double value)
{
    return r->is_idle ? NAN : value;
}

static bool scrape_listed_resource(void *arg, const struct leader_resource *r)
{
    struct resource_column *c = arg;
    const struct scrape_cell row[] = {
        {"assent_resource_up", unless_idle(r, r->up), "1 if a live agent reaches the resource."},
        {"assent_resource_lacks_commits", r->lacks != NULL, "1 if its server lacks commits, or may lack some."},
        {"assent_resource_witness_stalled", r->is_witness_stalled,
         "1 if a commit has had no witness count for a minute."},
        {"assent_resource_drained", r->drain == DRAIN_DONE, "1 if an operator has drained the resource."},
        {"assent_resource_agents", unless_idle(r, r->agents), "Live agents that serve the resource."},
        {"assent_in_doubt_branches", if_known(r, r->in_doubt), "Branches that are prepared and not finished."},
        {"assent_in_doubt_oldest_seconds", if_known(r, (double)r->oldest_ms / 1000),
         "Age of the oldest branch in doubt."},
        {"assent_recovery_found_branches", if_up(r, r->found),
         "Overdue branches that the running recovery has discovered."},
        {"assent_recovery_resolved_branches", if_up(r, r->resolved),
         "Branches that the running recovery has finished."},
    };

    scrape_resource(c->scrape, r->name, &row[c->index]);
    c->has_more = c->index + 1 < sizeof row / sizeof *row;
    return true;
}

static bool count_refused_resource(void *arg, const struct leader_resource *r)
{
    uint64_t *n = arg;

    *n += r->denied != NULL || !r->listed;
    return true;
}

static void scrape_resources(struct scrape *s, const struct node_metrics_options *with)
{
    struct resource_column column = {.scrape = s};
    uint64_t refused = 0;

    /* This pass also counts the branches in doubt for the passes below. */
    leader_each_resource(with->leader, uv_now(with->loop), count_refused_resource, &refused);
    scrape_number(s, "assent_refused_resources", refused,
                  "Resources that an agent offers, but that its key does not name or nobody has declared.");
    do {
        leader_each_listed_resource(with->leader, uv_now(with->loop), scrape_listed_resource, &column);
        column.index++;
    } while (column.has_more);
}

/* Agents */

#define LABELS "resource=\"%s\",agent=\"%s\""

struct agent_column {
    struct scrape *scrape;
    struct leader *leader;
    uint64_t now;
    enum { COLUMN_STATE, COLUMN_WEIGHT, COLUMN_SHARE } shows;
};

static bool scrape_agents_of(void *arg, const struct leader_resource *r)
{
    const struct agent_column *c = arg;
    struct agent_view agents[VIEW_AGENT_LIMIT];
    /* Leave instances out, because each start would add series under a new name. */
    size_t n = kind_get(r->kind)->is_broker ? 0 : view_agents(c->leader, c->now, r->name, agents);

    for (const struct agent_view *a = agents; a < agents + n; a++) {
        if (c->shows == COLUMN_STATE)
            scrape_sample(c->scrape, 1, LABELS ",state=\"%s\"", r->name, a->name, view_agent_state(a->state));
        else
            scrape_sample(c->scrape, c->shows == COLUMN_WEIGHT ? a->weight : a->share, LABELS, r->name,
                          a->name);
    }
    return true;
}

static void scrape_agents(struct scrape *s, struct leader *ld, uint64_t now)
{
    static const char *const families[][2] = {
        [COLUMN_STATE] = {"assent_resource_agent_state", "Always 1; a label has the agent's state."},
        [COLUMN_WEIGHT] = {"assent_resource_agent_weight", "The agent's weight."},
        [COLUMN_SHARE] = {"assent_resource_agent_share", "The part of new work that is meant for the agent."},
    };

    for (struct agent_column c = {s, ld, now, COLUMN_STATE}; c.shows <= COLUMN_SHARE; c.shows++) {
        scrape_family(s, families[c.shows][0], families[c.shows][1]);
        leader_each_listed_resource(ld, now, scrape_agents_of, &c);
    }
    scrape_number(s, "assent_agent_name_clash", leader_clashing_name(ld, now) != NULL,
                  "1 if two running agents use the same name.");
}

/* Serving /metrics */

static void node_serve_metrics(void *arg, const struct http_request *request)
{
    const struct node_metrics *m = arg;
    struct replog_status log;
    struct scrape s;

    scrape_begin(&s, "txcoordd", m->started_s);
    scrape_certificate(&s, (int64_t)group_get_own_tls(m->with.group).expiry_s);
    replog_get_status(m->with.replog, &log);
    scrape_role(&s, m, &log);
    scrape_peers(&s, group_traffic(m->with.group));
    scrape_log(&s, &log, &m->disk.usage);
    scrape_history(&s, m->with.history);
    scrape_backup(&s, group_get_backup(m->with.group, NULL));
    scrape_step(&s, "log_append", &m->log_append);
    scrape_decisions(&s, m->with.leader);
    scrape_ledger(&s, leader_ledger(m->with.leader));
    scrape_refusals(&s, &m->with);
    if (leader_is_active(m->with.leader)) {
        scrape_members(&s, m, &log);
        scrape_voters(&s, m->with.group);
        scrape_resources(&s, &m->with);
        scrape_agents(&s, m->with.leader, uv_now(m->with.loop));
    }
    scrape_send(&s, request);
}

void node_metrics_start(struct node_metrics *m, struct http *http, const struct node_metrics_options *options)
{
    m->with = *options;
    m->started_s = time(NULL);
    disk_watch_start(&m->disk, options->loop, options->data_dir, options->replog);
    http_route(http, "/metrics", node_serve_metrics, m);
    http_route(http, "/readyz", node_serve_readiness, m);
    http_route(http, "/leaderz", node_serve_leadership, m);
}

void node_metrics_stop(struct node_metrics *m)
{
    disk_watch_stop(&m->disk);
}
