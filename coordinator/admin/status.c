/* status: the commands status and sessions, which need no agent. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/admin/commands.h"
#include "coordinator/leader/txn/suspects.h"

/* status: {} -> node, log, peers, ledger, counters, resources */

static void add_node(struct admin_request *rq, const struct replog_status *log)
{
    const struct admin_options *with = rq->with;
    char group[17];

    snprintf(group, sizeof group, "%016" PRIx64, replog_group(with->replog));
    cJSON_AddStringToObject(rq->answer, "version", TX_VERSION);
    cJSON_AddStringToObject(rq->answer, "group", group);
    json_add_number(rq->answer, "node", log->node_id);
    cJSON_AddStringToObject(rq->answer, "role", leader_is_active(with->leader) ? "leader" : "follower");
    cJSON_AddStringToObject(rq->answer, "leader", leader_address(with->leader));
    cJSON_AddStringToObject(rq->answer, "listen", with->listen);
    admin_add_text(rq->answer, "peer_address", group_peer_address(with->group));
    admin_add_text(rq->answer, "earlier_group", group_earlier_warning(with->group));
    cJSON_AddStringToObject(rq->answer, "data_dir", with->data_dir);
    json_add_number(rq->answer, "uptime_ms", rq->now - with->started);
}

static void add_log(struct admin_request *rq, const struct replog_status *log)
{
    cJSON *o = cJSON_AddObjectToObject(rq->answer, "log");
    char id[17];

    snprintf(id, sizeof id, "%016" PRIx64, replog_log_id(rq->with->replog));
    cJSON_AddStringToObject(o, "id", id);
    json_add_number(o, "term", log->term);
    json_add_number(o, "last_index", log->last_index);
    json_add_number(o, "commit_index", log->commit_index);
    json_add_number(o, "applied_index", log->applied_index);
    json_add_number(o, "snapshot_index", log->snapshot_index);
    json_add_number(o, "appends", log->appends);
    json_add_number(o, "forced_writes", log->forced_writes);
    json_add_number(o, "forced_us", log->forced_ns / 1000);
    json_add_number(o, "snapshots", log->snapshots);
    json_add_number(o, "bytes", log->log_bytes);
}

static void add_traffic(struct admin_request *rq)
{
    cJSON *o = cJSON_AddObjectToObject(rq->answer, "peers");
    struct peer_traffic n = group_traffic(rq->with->group);

    json_add_number(o, "sent_messages", n.sent_messages);
    json_add_number(o, "received_messages", n.received_messages);
    json_add_number(o, "sent_bytes", n.sent);
    json_add_number(o, "received_bytes", n.received);
}

static void add_ledger(struct admin_request *rq)
{
    cJSON *o = cJSON_AddObjectToObject(rq->answer, "ledger");
    struct ledger_counts n;

    ledger_count(leader_ledger(rq->with->leader), &n);
    json_add_number(o, "sessions", n.sessions);
    json_add_number(o, "open_sessions", n.open_sessions);
    json_add_number(o, "decisions", n.decisions);
    json_add_number(o, "resources", n.resources);
    json_add_number(o, "heuristic", n.heuristic);
    json_add_number(o, "suspect", suspects_count(leader_ledger(rq->with->leader)));
    json_add_number(o, "generation", ledger_generation(leader_ledger(rq->with->leader)));
    cJSON_AddBoolToObject(o, "restore_unconfirmed",
                          ledger_awaits_confirmation(leader_ledger(rq->with->leader)));
}

static void add_counters(struct admin_request *rq)
{
    cJSON *o = cJSON_AddObjectToObject(rq->answer, "counters");
    struct leader_counters n;

    leader_count(rq->with->leader, &n);
    json_add_number(o, "requests", n.requests);
    json_add_number(o, "agent_requests", n.agent_requests);
    json_add_number(o, "answers", n.answers);
    json_add_number(o, "agent_answers", n.agent_answers);
    json_add_number(o, "lookups", n.lookups);
    json_add_number(o, "staged", n.staged);
    json_add_number(o, "committed", n.committed);
    json_add_number(o, "aborted", n.aborted);
    json_add_number(o, "entries", n.entries);
    json_add_number(o, "records", n.records);
    json_add_number(o, "sessions_opened", n.sessions_opened);
    json_add_number(o, "sessions_expired", n.sessions_expired);
    json_add_number(o, "recovered", n.recovered);
    json_add_number(o, "deadlocks", n.deadlocks);
    json_add_number(o, "heuristic", n.heuristic);
    json_add_number(o, "in_flight", n.in_flight);
    json_add_number(o, "agents", n.agents);
}

struct resource_sum {
    uint64_t total, up, drained, idle, doubted, in_doubt, oldest_ms;
    struct admin_recovery recovery;
};

static bool sum_resource(void *arg, const struct leader_resource *r)
{
    struct resource_sum *sum = arg;

    sum->total++;
    sum->up += r->alive && r->up;
    sum->drained += r->drain == DRAIN_DONE;
    sum->idle += r->is_idle;
    sum->doubted += r->lacks != NULL;
    sum->in_doubt += r->in_doubt;
    admin_sum_recovery(&sum->recovery, r);
    if (r->in_doubt > 0 && r->oldest_ms > sum->oldest_ms)
        sum->oldest_ms = r->oldest_ms;
    return true;
}

void admin_sum_recovery(struct admin_recovery *sum, const struct leader_resource *r)
{
    uint64_t remaining = r->found > r->resolved ? r->found - r->resolved : 0;
    uint64_t left_ms = remaining == 0 ? 0 : r->rate == 0 ? UNKNOWN_TIME_LEFT : remaining * 1000 / r->rate;

    sum->found += r->found;
    sum->resolved += r->resolved;
    sum->remaining += remaining;
    sum->rate += r->rate;
    sum->left_ms = left_ms > sum->left_ms ? left_ms : sum->left_ms;
}

void admin_add_recovery(cJSON *to, const struct admin_recovery *r)
{
    cJSON *o;

    if (r->found == 0) {
        cJSON_AddNullToObject(to, "recovery");
        return;
    }
    o = cJSON_AddObjectToObject(to, "recovery");
    json_add_number(o, "found", r->found);
    json_add_number(o, "resolved", r->resolved);
    json_add_number(o, "remaining", r->remaining);
    json_add_number(o, "rate", r->rate);
    if (r->left_ms != UNKNOWN_TIME_LEFT)
        json_add_number(o, "left_ms", r->left_ms);
}

static void add_resources(struct admin_request *rq)
{
    cJSON *o = cJSON_AddObjectToObject(rq->answer, "resources");
    struct resource_sum sum = {0};
    struct leader_doubts unlisted;

    leader_each_resource(rq->with->leader, rq->now, sum_resource, &sum);
    unlisted = leader_unlisted_doubts(rq->with->leader);
    json_add_number(o, "total", sum.total);
    json_add_number(o, "up", sum.up);
    json_add_number(o, "drained", sum.drained);
    json_add_number(o, "doubted", sum.doubted);
    json_add_number(o, "in_doubt", sum.in_doubt + unlisted.n);
    json_add_number(o, "oldest_ms", MAX(sum.oldest_ms, unlisted.oldest_ms));
    admin_add_recovery(o, &sum.recovery);
    json_add_number(o, "idle", sum.idle);
}

int admin_status(struct admin_request *rq, struct tx_error *e)
{
    struct replog_status log;

    (void)e;
    replog_get_status(rq->with->replog, &log);
    add_node(rq, &log);
    add_log(rq, &log);
    add_traffic(rq);
    add_ledger(rq);
    add_counters(rq);
    add_resources(rq);
    admin_add_nodes(rq);
    return TX_OK;
}

/* sessions: {limit, after} -> one page of sessions */

const char *admin_session_state(enum session_state s)
{
    static const char *const names[] = {"open", "closed", "expired"};

    return names[s];
}

struct session_walk {
    struct admin_request *request;
    struct admin_list list;
    uint64_t after;
};

static bool add_session(void *arg, const struct session *s)
{
    struct session_walk *walk = arg;
    struct admin_request *rq = walk->request;
    cJSON *o;
    char key[24];

    if (s->id <= walk->after)
        return true;
    if (admin_list_full(&walk->list))
        return admin_list_add(&walk->list, NULL, "");
    o = cJSON_CreateObject();
    snprintf(key, sizeof key, "%" PRIu64, s->id);
    json_add_number(o, "session", s->id);
    cJSON_AddStringToObject(o, "state", admin_session_state(s->state));
    admin_add_text(o, "application", s->name);
    json_add_number(o, "age_ms", rq->wall > s->opened_ms ? rq->wall - s->opened_ms : 0);
    if (s->state == SESSION_OPEN)
        json_add_number(o, "silence_ms", leader_session_silence(rq->with->leader, rq->now, s->id));
    else
        json_add_number(o, "ended_ms", rq->wall > s->ended_ms ? rq->wall - s->ended_ms : 0);
    json_add_number(o, "session_timeout_ms", s->session_timeout_ms);
    json_add_number(o, "transaction_timeout_ms", s->transaction_timeout_ms);
    json_add_number(o, "decisions", s->n_decisions);
    return admin_list_add(&walk->list, o, key);
}

int admin_sessions(struct admin_request *rq, struct tx_error *e)
{
    struct session_walk walk = {.request = rq};
    const char *after = json_string(rq->question, "after");

    walk.after = after == NULL ? 0 : strtoull(after, NULL, 10);
    admin_list_init(&walk.list, rq);
    ledger_each_session_from(leader_ledger(rq->with->leader), walk.after, add_session, &walk);
    return admin_list_end(&walk.list, rq->answer, "sessions", e);
}
