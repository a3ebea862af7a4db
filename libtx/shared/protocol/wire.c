/* wire: encodes and decodes whole messages. wire_field.c does so for the individual fields.
 *
 * Each message has an encoder and a decoder, which name the same fields in the same order. wire_table.h assigns
 * them to the message's type. After a malformed field a decoder continues with zeros; wire_decode() checks for
 * errors at the end. */
#include "libtx/shared/protocol/wire.h"

#include <assert.h>
#include <string.h>

#include "libtx/libtx_step.h"
#include "libtx/shared/protocol/call_context.h"
#include "libtx/shared/protocol/wire_field.h"
#include "libtx/shared/protocol/wire_table.h"

enum { HEADER_SIZE = 4 };

/* Messages between application and coordinator */

static void encode_open_session(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u64(w->to, m->open_session.nonce);
    buf_put_u32(w->to, m->open_session.session_timeout_ms);
    buf_put_u32(w->to, m->open_session.transaction_timeout_ms);
    wire_put_application(w, m->open_session.name);
    if (w->version >= 9)
        buf_put_u64(w->to, m->open_session.group);
}

static void decode_open_session(struct wire_reader *r, struct wire_message *m)
{
    m->open_session.nonce = wire_get_u64(r, "nonce");
    m->open_session.session_timeout_ms = wire_get_u32(r, "session timeout");
    m->open_session.transaction_timeout_ms = wire_get_u32(r, "transaction timeout");
    m->open_session.name = wire_get_application(r);
    m->open_session.group = r->version >= 9 ? wire_get_u64(r, "group") : 0;
}

static void encode_session(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u64(w->to, m->session.group);
    buf_put_u64(w->to, m->session.session);
    wire_put_nodes(w, &m->session.nodes);
    wire_put_detection(w, &m->session.detection);
    wire_put_leader(w, &m->session.leader);
}

static void decode_session(struct wire_reader *r, struct wire_message *m)
{
    m->session.group = wire_get_u64(r, "group");
    m->session.session = wire_get_u64(r, "session");
    wire_get_nodes(r, &m->session.nodes);
    wire_get_detection(r, &m->session.detection);
    m->session.leader = wire_get_leader(r);
}

static void encode_decide(struct wire_writer *w, const struct wire_message *m)
{
    const struct wire_decide *d = &m->decide;

    for (size_t i = 0; d->verdict != VERDICT_ABORT && w->version < WIRE_CALLS_VERSION && i < d->n_branches; i++)
        w->too_new |= branch_is_joined(d->branches[i].number);
    wire_put_txid(w, &d->id);
    buf_put_u8(w->to, d->verdict);
    buf_put_u8(w->to, d->wait == WAIT_WRITERS && w->version < 10 ? WAIT_DECIDED : d->wait);
    buf_put_u8(w->to, d->agents_finish);
    wire_put_branches(w, d->branches, d->n_branches);
    wire_put_acks(w, &d->acks);
    wire_put_label(w, d->label);
}

static void decode_decide(struct wire_reader *r, struct wire_message *m)
{
    struct wire_decide *d = &m->decide;

    d->id = wire_get_txid(r);
    d->verdict = wire_get_enum(r, "verdict", VERDICT_COMMIT, VERDICT_STAGED);
    d->wait = wire_get_enum(r, "wait", WAIT_DECIDED, r->version >= 10 ? WAIT_WRITERS : WAIT_COMPLETED);
    d->agents_finish = wire_get_enum(r, "agents finish", 0, 1);
    wire_get_branches(r, r->scratch->branches, &d->n_branches);
    d->branches = r->scratch->branches;
    wire_get_acks(r, &d->acks);
    d->label = wire_get_label(r);
}

_Static_assert(CALL_LIMIT / 8 == KEY_SIZE, "the joined calls travel like a key");

static void encode_decided(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u8(w->to, m->decided.verdict);
    buf_put_u8(w->to, m->decided.completed);
    buf_put_u8(w->to, m->decided.heuristic);
    wire_put_text(w, m->decided.reason);
    if (w->version >= 8)
        buf_put_u8(w->to, m->decided.report_at_once);
    if (w->version >= 10 && m->decided.verdict == VERDICT_ABORT) {
        wire_put_cause(w, &m->decided.cause);
        wire_put_optional(w, m->decided.resource, NAME_LIMIT);
    }
    if (w->version >= WIRE_VOTING_VERSION && m->decided.verdict == VERDICT_ABORT)
        wire_put_key(w, m->decided.joined_calls);
}

static void decode_decided(struct wire_reader *r, struct wire_message *m)
{
    m->decided.verdict = wire_get_enum(r, "verdict", VERDICT_COMMIT, VERDICT_STAGED);
    m->decided.completed = wire_get_enum(r, "completed", 0, 1);
    m->decided.heuristic = wire_get_enum(r, "heuristic", HEURISTIC_NONE, HEURISTIC_HAZARD);
    m->decided.reason = wire_get_optional(r, "reason", TEXT_LIMIT);
    if (r->version >= 8)
        m->decided.report_at_once = wire_get_enum(r, "report at once", 0, 1);
    if (r->version >= 10 && m->decided.verdict == VERDICT_ABORT) {
        m->decided.cause = wire_get_cause(r);
        m->decided.resource = wire_get_optional(r, "resource", NAME_LIMIT);
    }
    if (r->version >= WIRE_VOTING_VERSION && m->decided.verdict == VERDICT_ABORT)
        m->decided.joined_calls = wire_get_key(r, "joined calls");
}

static void encode_heartbeat(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u64(w->to, m->heartbeat.session);
    buf_put_u64(w->to, m->heartbeat.nonce);
    wire_put_acks(w, &m->heartbeat.acks);
    wire_put_list(w, &m->heartbeat.open);
    if (w->version >= 9)
        wire_put_list(w, &m->heartbeat.stamps);
    wire_put_labels(w, m->heartbeat.labels, m->heartbeat.n_labels);
    if (w->version >= 9)
        wire_put_list(w, &m->heartbeat.details);
    if (w->version >= 10)
        wire_put_list(w, &m->heartbeat.parts);
}

static void decode_heartbeat(struct wire_reader *r, struct wire_message *m)
{
    m->heartbeat.session = wire_get_u64(r, "session");
    m->heartbeat.nonce = wire_get_u64(r, "nonce");
    wire_get_acks(r, &m->heartbeat.acks);
    wire_get_list(r, "open transactions", &m->heartbeat.open);
    if (r->version >= 9)
        wire_get_list(r, "stamps", &m->heartbeat.stamps);
    m->heartbeat.labels = wire_get_labels(r, &m->heartbeat.n_labels);
    if (r->version >= 9)
        wire_get_list(r, "details of open transactions", &m->heartbeat.details);
    if (r->version >= 10)
        wire_get_list(r, "parts of transactions", &m->heartbeat.parts);
}

static void encode_heartbeat_ok(struct wire_writer *w, const struct wire_message *m)
{
    wire_put_nodes(w, &m->heartbeat_ok.nodes);
    wire_put_detection(w, &m->heartbeat_ok.detection);
    wire_put_leader(w, &m->heartbeat_ok.leader);
}

static void decode_heartbeat_ok(struct wire_reader *r, struct wire_message *m)
{
    wire_get_nodes(r, &m->heartbeat_ok.nodes);
    wire_get_detection(r, &m->heartbeat_ok.detection);
    m->heartbeat_ok.leader = wire_get_leader(r);
}

static void encode_outcome(struct wire_writer *w, const struct wire_message *m)
{
    wire_put_txid(w, &m->outcome.id);
}

static void decode_outcome(struct wire_reader *r, struct wire_message *m)
{
    m->outcome.id = wire_get_txid(r);
}

static void encode_outcome_is(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u8(w->to, m->outcome_is.outcome);
}

static void decode_outcome_is(struct wire_reader *r, struct wire_message *m)
{
    m->outcome_is.outcome = wire_get_enum(r, "outcome", TX_OUTCOME_COMMITTED, TX_OUTCOME_FORGOTTEN);
}

static void encode_locate(struct wire_writer *w, const struct wire_message *m)
{
    wire_put_str(w, m->locate.resource, NAME_LIMIT);
    if (w->version >= 9)
        buf_put_u64(w->to, m->locate.group);
}

static void decode_locate(struct wire_reader *r, struct wire_message *m)
{
    m->locate.resource = wire_get_name(r, "resource");
    m->locate.group = r->version >= 9 ? wire_get_u64(r, "group") : 0;
}

static void encode_located(struct wire_writer *w, const struct wire_message *m)
{
    const struct wire_located *l = &m->located;
    size_t n;

    wire_put_str(w, l->address, ADDRESS_LIMIT);
    wire_put_key(w, l->key);
    if (w->version < 9)
        return;
    wire_put_optional(w, l->kind, NAME_LIMIT);
    n = wire_put_count(w, l->n_agents, LOCATED_LIMIT);
    for (size_t i = 0; i < n; i++) {
        wire_put_str(w, l->agents[i].address, ADDRESS_LIMIT);
        wire_put_key(w, l->agents[i].key);
        buf_put_u16(w->to, l->agents[i].weight);
    }
}

static void decode_located(struct wire_reader *r, struct wire_message *m)
{
    struct wire_located *l = &m->located;

    l->address = wire_get_str(r, "address", ADDRESS_LIMIT);
    l->key = wire_get_key(r, "key");
    if (r->version < 9)
        return;
    l->kind = wire_get_optional(r, "kind", NAME_LIMIT);
    l->agents = r->scratch->agents;
    l->n_agents = wire_get_count(r, "agents", LOCATED_LIMIT);
    for (size_t i = 0; i < l->n_agents; i++) {
        struct wire_located_agent *a = &r->scratch->agents[i];

        a->address = wire_get_str(r, "agent's address", ADDRESS_LIMIT);
        a->key = wire_get_key(r, "agent's key");
        a->weight = wire_get_u16(r, "weight");
    }
}

static void encode_identity(struct wire_writer *w, const struct wire_message *m)
{
    wire_put_optional(w, m->identity.identity, IDENTITY_LIMIT);
}

static void decode_identity(struct wire_reader *r, struct wire_message *m)
{
    m->identity.identity = wire_get_optional(r, "identity", IDENTITY_LIMIT);
}

static void encode_pause(struct wire_writer *w, const struct wire_message *m)
{
    size_t n;

    buf_put_u64(w->to, m->pause.token);
    buf_put_u64(w->to, m->pause.index);
    n = wire_put_count(w, m->pause.n_resources, BRANCH_LIMIT);
    for (size_t i = 0; i < n; i++)
        wire_put_str(w, m->pause.resources[i], NAME_LIMIT);
}

static void decode_pause(struct wire_reader *r, struct wire_message *m)
{
    m->pause.token = wire_get_u64(r, "token");
    m->pause.index = wire_get_u64(r, "index");
    m->pause.resources = r->scratch->paused;
    m->pause.n_resources = wire_get_count(r, "resources", BRANCH_LIMIT);
    for (size_t i = 0; i < m->pause.n_resources; i++)
        r->scratch->paused[i] = wire_get_name(r, "resource");
}

static void encode_paused(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u32(w->to, (uint32_t)m->paused.code);
    wire_put_text(w, m->paused.text);
    buf_put_u64(w->to, m->paused.index);
}

static void decode_paused(struct wire_reader *r, struct wire_message *m)
{
    m->paused.code = wire_get_code(r);
    m->paused.text = wire_get_text(r, m->paused.code);
    m->paused.index = wire_get_u64(r, "index");
}

static void encode_lock(struct wire_writer *w, const struct wire_message *m)
{
    wire_put_txid(w, &m->lock.id);
    lock_request_put(w->to, &m->lock.request);
}

static void decode_lock(struct wire_reader *r, struct wire_message *m)
{
    struct cur rest;

    m->lock.id = wire_get_txid(r);
    rest = r->from;
    lock_request_get(&rest, &m->lock.request);
    if (rest.bad || !lock_request_valid(&m->lock.request))
        wire_reject_field(r, "request");
    else
        r->from = rest;
}

static void encode_locked(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u8(w->to, m->locked.state);
    buf_put_u64(w->to, m->locked.token);
    wire_put_text(w, m->locked.text);
}

static void decode_locked(struct wire_reader *r, struct wire_message *m)
{
    m->locked.state = wire_get_enum(r, "state", LOCK_GONE, LOCK_FULL);
    m->locked.token = wire_get_u64(r, "token");
    m->locked.text = wire_get_optional(r, "text", TEXT_LIMIT);
}

/* Messages between agent and coordinator */

static void encode_resource(struct wire_writer *w, const struct wire_resource *p)
{
    wire_put_str(w, p->name, NAME_LIMIT);
    wire_put_optional(w, p->kind, NAME_LIMIT);
    buf_put_u8(w->to, p->by_registry);
    buf_put_u64(w->to, p->definition);
    buf_put_u8(w->to, p->up);
    buf_put_u32(w->to, p->in_doubt);
    buf_put_u64(w->to, p->oldest_ms);
    buf_put_u32(w->to, p->found);
    buf_put_u32(w->to, p->resolved);
    buf_put_u32(w->to, p->rate);
    wire_put_text(w, p->error);
    if (w->version >= 9)
        buf_put_u8(w->to, p->checks_lineage);
    if (w->version < WIRE_STANDING_VERSION)
        return;
    buf_put_u64(w->to, p->server.run);
    buf_put_u64(w->to, p->server.database);
    buf_put_u64(w->to, p->generation);
    buf_put_u8(w->to, p->standing);
}

static void decode_resource(struct wire_reader *r, struct wire_resource *p)
{
    *p = (struct wire_resource){.name = wire_get_name(r, "resource")};
    p->kind = wire_get_optional(r, "resource kind", NAME_LIMIT);
    p->by_registry = wire_get_enum(r, "by registry", 0, 1);
    p->definition = wire_get_u64(r, "definition");
    if (p->kind == NULL ? p->by_registry == 0 : !wire_name_valid(p->kind))
        wire_reject_field(r, "resource kind");
    p->up = wire_get_enum(r, "up", 0, 1);
    p->in_doubt = wire_get_u32(r, "in doubt");
    p->oldest_ms = wire_get_u64(r, "oldest");
    p->found = wire_get_u32(r, "found");
    p->resolved = wire_get_u32(r, "resolved");
    p->rate = wire_get_u32(r, "rate");
    p->error = wire_get_optional(r, "error", TEXT_LIMIT);
    p->checks_lineage = r->version >= 9 ? wire_get_enum(r, "checks lineage", 0, 1) : 0;
    if (r->version < WIRE_STANDING_VERSION)
        return;
    p->server.run = wire_get_u64(r, "server");
    p->server.database = wire_get_u64(r, "database");
    p->generation = wire_get_u64(r, "generation");
    p->standing = wire_get_enum(r, "standing", STANDING_UNCHECKED, STANDING_OTHER);
}

static void encode_report(struct wire_writer *w, const struct wire_report *p)
{
    buf_put_u8(w->to, p->kind);
    wire_put_txid(w, &p->id);
    buf_put_u16(w->to, p->branch);
    wire_put_str(w, p->resource, NAME_LIMIT);
    buf_put_u64(w->to, p->age_ms);
    wire_put_optional(w, p->evidence, EVIDENCE_LIMIT);
    if (p->kind == REPORT_ANSWER)
        wire_put_json(w, p->text);
    else
        wire_put_text(w, p->text);
    if (p->kind == REPORT_REFUSED)
        wire_put_cause(w, &p->cause);
}

static void decode_report(struct wire_reader *r, struct wire_report *p)
{
    p->kind = wire_get_enum(r, "report", REPORT_PREPARED, REPORT_ANSWER);
    p->id = wire_get_txid(r);
    p->branch = wire_get_u16(r, "branch");
    if (p->branch == 0 && p->kind != REPORT_ANSWER)
        wire_reject_field(r, "branch");
    p->resource = wire_get_name(r, "resource");
    p->age_ms = wire_get_u64(r, "age");
    p->evidence = wire_get_optional(r, "proof", EVIDENCE_LIMIT);
    p->text = wire_get_optional(r, "text", p->kind == REPORT_ANSWER ? JSON_LIMIT : TEXT_LIMIT);
    p->cause = p->kind == REPORT_REFUSED ? wire_get_cause(r) : (struct wire_cause){0};
}

static void encode_pull(struct wire_writer *w, const struct wire_message *m)
{
    const struct wire_pull *p = &m->pull;
    size_t n;

    buf_put_u64(w->to, p->instance);
    buf_put_u64(w->to, p->number);
    wire_put_str(w, p->name, NAME_LIMIT);
    wire_put_optional(w, p->address, ADDRESS_LIMIT);
    n = wire_put_count(w, p->n_resources, RESOURCE_LIMIT);
    for (size_t i = 0; i < n; i++)
        encode_resource(w, &p->resources[i]);
    n = wire_put_count(w, p->n_reports, REPORT_LIMIT);
    for (size_t i = 0; i < n; i++)
        encode_report(w, &p->reports[i]);
    buf_put_u64(w->to, p->keys_version);
    if (w->version >= 9) {
        buf_put_u8(w->to, p->listing);
        wire_put_list(w, &p->unprepared);
        buf_put_u16(w->to, p->availability.renew_ms);
        buf_put_u16(w->to, p->availability.weight);
        buf_put_u8(w->to, p->availability.stopping);
    }
}

static void decode_pull(struct wire_reader *r, struct wire_message *m)
{
    struct wire_pull *p = &m->pull;

    p->instance = wire_get_u64(r, "instance");
    p->number = wire_get_u64(r, "number");
    p->name = wire_get_name(r, "name");
    p->address = wire_get_optional(r, "address", ADDRESS_LIMIT);
    p->resources = r->scratch->resources;
    p->n_resources = wire_get_count(r, "resources", RESOURCE_LIMIT);
    for (size_t i = 0; i < p->n_resources; i++)
        decode_resource(r, &r->scratch->resources[i]);
    p->reports = r->scratch->reports;
    p->n_reports = wire_get_count(r, "reports", REPORT_LIMIT);
    for (size_t i = 0; i < p->n_reports; i++)
        decode_report(r, &r->scratch->reports[i]);
    p->keys_version = wire_get_u64(r, "keys' version");
    if (r->version >= 9) {
        p->listing = wire_get_enum(r, "listing", LISTING_NONE, LISTING_CUT);
        wire_get_list(r, "open branches", &p->unprepared);
        p->availability.renew_ms = wire_get_u16(r, "renewal");
        p->availability.weight = wire_get_u16(r, "weight");
        p->availability.stopping = wire_get_enum(r, "stopping", 0, 1);
    }
}

static void encode_item(struct wire_writer *w, const struct wire_task *p)
{
    buf_put_u8(w->to, p->kind);
    wire_put_txid(w, &p->id);
    buf_put_u16(w->to, p->branch);
    buf_put_u8(w->to, p->branch_kind);
    wire_put_str(w, p->resource, NAME_LIMIT);
    wire_put_optional(w, p->evidence, EVIDENCE_LIMIT);
    if (p->kind == TASK_INSPECT)
        wire_put_json(w, p->text);
    else
        wire_put_optional(w, p->kind == TASK_PREPARE ? p->owner : NULL, NAME_LIMIT);
    wire_put_label(w, p->label);
    if (w->version >= WIRE_STANDING_VERSION)
        buf_put_u64(w->to, p->generation);
}

static void decode_item(struct wire_reader *r, struct wire_task *p)
{
    p->kind = wire_get_enum(r, "work", TASK_PREPARE, TASK_INSPECT);
    p->id = wire_get_txid(r);
    p->branch = wire_get_u16(r, "branch");
    if (p->branch == 0 && p->kind != TASK_INSPECT)
        wire_reject_field(r, "branch");
    p->branch_kind = wire_get_enum(r, "branch kind", BRANCH_DIRECT, BRANCH_REMOTE);
    p->resource = wire_get_name(r, "resource");
    p->evidence = wire_get_optional(r, "proof", EVIDENCE_LIMIT);
    p->text = p->owner = NULL;
    if (p->kind == TASK_PREPARE)
        p->owner = wire_get_optional(r, "owner", NAME_LIMIT);
    else
        p->text = wire_get_optional(r, "text", JSON_LIMIT);
    if ((p->text != NULL) != (p->kind == TASK_INSPECT) || (p->owner != NULL && !wire_name_valid(p->owner)))
        wire_reject_field(r, "text");
    p->label = wire_get_label(r);
    p->generation = r->version >= WIRE_STANDING_VERSION ? wire_get_u64(r, "generation") : 0;
}

static void encode_definition(struct wire_writer *w, const struct wire_definition *p)
{
    wire_put_str(w, p->name, NAME_LIMIT);
    buf_put_u64(w->to, p->hash);
    wire_put_optional(w, p->kind, NAME_LIMIT);
    wire_put_optional(w, p->settings, SETTINGS_LIMIT);
}

static void decode_definition(struct wire_reader *r, struct wire_definition *p)
{
    p->name = wire_get_name(r, "definition");
    p->hash = wire_get_u64(r, "mark");
    if (p->hash == 0)
        wire_reject_field(r, "mark");
    p->kind = wire_get_optional(r, "definition's kind", NAME_LIMIT);
    p->settings = wire_get_optional(r, "settings", SETTINGS_LIMIT);
    if ((p->kind == NULL) != (p->settings == NULL) || (p->kind != NULL && !wire_name_valid(p->kind)))
        wire_reject_field(r, "definition's kind");
}

static void encode_work(struct wire_writer *w, const struct wire_message *m)
{
    size_t n;

    buf_put_u64(w->to, m->work.group);
    buf_put_u64(w->to, m->work.received);
    buf_put_u8(w->to, m->work.introduce);
    n = wire_put_count(w, m->work.n_items, REPORT_LIMIT);
    for (size_t i = 0; i < n; i++)
        encode_item(w, &m->work.items[i]);
    n = wire_put_count(w, m->work.n_definitions, RESOURCE_LIMIT);
    for (size_t i = 0; i < n; i++)
        encode_definition(w, &m->work.definitions[i]);
    wire_put_nodes(w, &m->work.nodes);
    buf_put_u64(w->to, m->work.keys_version);
    wire_put_clients(w, m->work.clients, m->work.n_clients);
    if (w->version >= 9)
        wire_put_list(w, &m->work.abandoned);
    n = w->version >= WIRE_STANDING_VERSION ? wire_put_count(w, m->work.n_standings, RESOURCE_LIMIT) : 0;
    for (size_t i = 0; i < n; i++) {
        buf_put_u64(w->to, m->work.standings[i].generation);
        buf_put_u8(w->to, m->work.standings[i].standing);
    }
}

static void decode_work(struct wire_reader *r, struct wire_message *m)
{
    m->work.group = wire_get_u64(r, "group");
    m->work.received = wire_get_u64(r, "received");
    m->work.introduce = wire_get_enum(r, "introduce", 0, 1);
    m->work.items = r->scratch->items;
    m->work.n_items = wire_get_count(r, "items", REPORT_LIMIT);
    for (size_t i = 0; i < m->work.n_items; i++)
        decode_item(r, &r->scratch->items[i]);
    m->work.definitions = r->scratch->definitions;
    m->work.n_definitions = wire_get_count(r, "definitions", RESOURCE_LIMIT);
    for (size_t i = 0; i < m->work.n_definitions; i++)
        decode_definition(r, &r->scratch->definitions[i]);
    wire_get_nodes(r, &m->work.nodes);
    m->work.keys_version = wire_get_u64(r, "keys' version");
    m->work.clients = wire_get_clients(r, &m->work.n_clients);
    if (m->work.keys_version == 0 && m->work.n_clients > 0)
        wire_reject_field(r, "keys' version");
    if (r->version >= 9)
        wire_get_list(r, "abandoned branches", &m->work.abandoned);
    m->work.standings = r->scratch->standings;
    if (r->version >= WIRE_STANDING_VERSION)
        m->work.n_standings = wire_get_count(r, "standings", RESOURCE_LIMIT);
    for (size_t i = 0; i < m->work.n_standings; i++) {
        r->scratch->standings[i].generation = wire_get_u64(r, "generation");
        r->scratch->standings[i].standing = wire_get_enum(r, "standing", STANDING_UNCHECKED, STANDING_OTHER);
    }
}

/* Messages between txadmin and coordinator */

static void encode_admin(struct wire_writer *w, const struct wire_message *m)
{
    wire_put_json(w, m->admin.json);
}

static void decode_admin(struct wire_reader *r, struct wire_message *m)
{
    m->admin.json = wire_get_str(r, "json", JSON_LIMIT);
}

/* Messages between application and agent */

/* These share a byte, because a statement travels in chunks only if it keeps its size in an older version. */
enum { EXEC_INSISTS = 1, EXEC_WATCHES = 2, EXEC_AWAITS_VOTE = 4 };
enum { ROWS_WROTE_SHIFT = 1 /* wire_rows.wrote shares the byte of `is_declined` */ };

static void encode_exec(struct wire_writer *w, const struct wire_message *m)
{
    const struct wire_exec *x = &m->exec;
    unsigned newer = (x->watches ? EXEC_WATCHES : 0) | (x->awaits_vote ? EXEC_AWAITS_VOTE : 0);

    wire_put_txid(w, &x->id);
    buf_put_u16(w->to, x->branch);
    buf_put_u32(w->to, x->number);
    buf_put_u32(w->to, x->timeout_ms);
    buf_put_u64(w->to, x->epoch);
    wire_put_str(w, x->resource, NAME_LIMIT);
    wire_put_str(w, x->statement, ROWS_LIMIT);
    buf_put_u16(w->to, x->n_values);
    wire_put_block(w, x->values, x->values_len);
    wire_put_label(w, x->label);
    if (w->version >= 9)
        buf_put_u8(w->to,
                   (uint8_t)((x->insists ? EXEC_INSISTS : 0) | (w->version >= WIRE_WATCH_VERSION ? newer : 0)));
    wire_put_types(w, x->types, x->n_values); /* must be last, because only the length shows them */
}

static void decode_exec(struct wire_reader *r, struct wire_message *m)
{
    struct wire_exec *x = &m->exec;
    uint8_t known = EXEC_INSISTS | (r->version >= WIRE_WATCH_VERSION ? EXEC_WATCHES | EXEC_AWAITS_VOTE : 0),
            flags = 0;

    x->id = wire_get_txid(r);
    x->branch = wire_get_u16(r, "branch");
    if (x->branch == 0)
        wire_reject_field(r, "branch");
    x->number = wire_get_u32(r, "number");
    if (x->number == 0)
        wire_reject_field(r, "number");
    x->timeout_ms = wire_get_u32(r, "timeout");
    x->epoch = wire_get_u64(r, "mark");
    x->resource = wire_get_name(r, "resource");
    x->statement = wire_get_str(r, "statement", ROWS_LIMIT);
    x->n_values = wire_get_u16(r, "values");
    x->values = wire_get_block(r, "values", x->n_values, &x->values_len);
    x->label = wire_get_label(r);
    if (r->version >= 9)
        flags = wire_get_enum(r, "flags", 0, known);
    x->insists = (flags & EXEC_INSISTS) != 0;
    x->watches = (flags & EXEC_WATCHES) != 0;
    x->awaits_vote = (flags & EXEC_AWAITS_VOTE) != 0;
    x->types = wire_get_types(r, x->n_values);
}

static void encode_rows(struct wire_writer *w, const struct wire_message *m)
{
    const struct wire_rows *x = &m->rows;
    unsigned wrote = w->version >= WIRE_WATCH_VERSION ? x->wrote : TXN_WROTE_UNKNOWN;

    buf_put_u32(w->to, (uint32_t)x->code);
    wire_put_text(w, x->text);
    buf_put_u64(w->to, x->affected);
    buf_put_u32(w->to, x->n_rows);
    buf_put_u16(w->to, x->n_columns);
    wire_put_block(w, x->cells, x->cells_len);
    buf_put_u64(w->to, x->epoch);
    wire_put_early_vote(w, x->early_vote);
    if (w->version >= 9)
        buf_put_u8(w->to, (uint8_t)(x->is_declined | wrote << ROWS_WROTE_SHIFT));
    if (x->code != TX_OK)
        wire_put_cause(w, &x->cause);
}

static void decode_rows(struct wire_reader *r, struct wire_message *m)
{
    struct wire_rows *x = &m->rows;
    uint8_t most = r->version >= WIRE_WATCH_VERSION ? TXN_WROTE_SOMETHING << ROWS_WROTE_SHIFT : 1, flags = 0;

    x->code = wire_get_code(r);
    x->text = wire_get_text(r, x->code);
    x->affected = wire_get_u64(r, "affected");
    x->n_rows = wire_get_u32(r, "rows");
    x->n_columns = wire_get_u16(r, "columns");
    x->cells = wire_get_cells(r, "cells", x->n_columns, (uint64_t)x->n_rows * x->n_columns, &x->cells_len);
    x->epoch = wire_get_u64(r, "mark");
    x->early_vote = wire_get_early_vote(r);
    if (r->version >= 9)
        flags = wire_get_enum(r, "flags", 0, most);
    x->is_declined = (flags & 1) != 0;
    x->wrote = flags >> ROWS_WROTE_SHIFT;
    if (x->code != TX_OK)
        x->cause = wire_get_cause(r);
}

static void encode_finish(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u8(w->to, m->finish.op);
    wire_put_txid(w, &m->finish.id);
    buf_put_u16(w->to, m->finish.branch);
    wire_put_str(w, m->finish.resource, NAME_LIMIT);
    wire_put_optional(w, m->finish.evidence, EVIDENCE_LIMIT);
}

static void decode_finish(struct wire_reader *r, struct wire_message *m)
{
    m->finish.op = wire_get_enum(r, "finish", FINISH_ROLLBACK, FINISH_EVIDENCE);
    m->finish.id = wire_get_txid(r);
    m->finish.branch = wire_get_u16(r, "branch");
    if (m->finish.branch == 0)
        wire_reject_field(r, "branch");
    m->finish.resource = wire_get_name(r, "resource");
    m->finish.evidence = wire_get_optional(r, "proof", EVIDENCE_LIMIT);
}

static void encode_finished(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u32(w->to, (uint32_t)m->finished.code);
    wire_put_text(w, m->finished.text);
    wire_put_optional(w, m->finished.evidence, EVIDENCE_LIMIT);
    if (m->finished.code != TX_OK)
        wire_put_cause(w, &m->finished.cause);
}

static void decode_finished(struct wire_reader *r, struct wire_message *m)
{
    m->finished.code = wire_get_code(r);
    m->finished.text = wire_get_text(r, m->finished.code);
    m->finished.evidence = wire_get_optional(r, "proof", EVIDENCE_LIMIT);
    if (m->finished.code != TX_OK)
        m->finished.cause = wire_get_cause(r);
}

static void encode_delegation(struct wire_writer *w, const struct wire_message *m)
{
    const struct wire_delegation *d = &m->delegation;

    w->too_new = w->version < 9;
    buf_put_u8(w->to, d->op);
    wire_put_txid(w, &d->id);
    buf_put_u16(w->to, d->branch);
    wire_put_str(w, d->resource, NAME_LIMIT);
    wire_put_str(w, d->identity, IDENTITY_LIMIT);
    buf_put_u64(w->to, d->backend);
    buf_put_u64(w->to, d->stamp);
    buf_put_u64(w->to, d->statement);
    buf_put_u64(w->to, d->age_ms);
    wire_put_str(w, d->xid, EVIDENCE_LIMIT);
    wire_put_str(w, d->incarnation, EVIDENCE_LIMIT);
    buf_put_u8(w->to, d->level);
}

static void decode_delegation(struct wire_reader *r, struct wire_message *m)
{
    struct wire_delegation *d = &m->delegation;

    d->op = wire_get_enum(r, "job", DELEGATION_OP_LOOK_UP, DELEGATION_OP_CANCEL);
    d->id = wire_get_txid(r);
    d->branch = wire_get_u16(r, "branch");
    if (d->branch == 0)
        wire_reject_field(r, "branch");
    d->resource = wire_get_name(r, "resource");
    d->identity = wire_get_str(r, "identity", IDENTITY_LIMIT);
    d->backend = wire_get_u64(r, "backend");
    d->stamp = wire_get_u64(r, "stamp");
    d->statement = wire_get_u64(r, "statement");
    d->age_ms = wire_get_u64(r, "age");
    d->xid = wire_get_str(r, "xid", EVIDENCE_LIMIT);
    d->incarnation = wire_get_str(r, "incarnation", EVIDENCE_LIMIT);
    d->level = wire_get_enum(r, "level", 0, DELEGATION_LEVEL_LIMIT);
}

static void encode_join(struct wire_writer *w, const struct wire_message *m)
{
    w->too_new = w->version < WIRE_CALLS_VERSION;
    wire_put_txid(w, &m->join.id);
    wire_put_str(w, m->join.context, CALL_CONTEXT_SIZE - 1);
    wire_put_optional(w, m->join.callers, KEY_GRANT_LIMIT);
}

static void decode_join(struct wire_reader *r, struct wire_message *m)
{
    m->join.id = wire_get_txid(r);
    m->join.context = wire_get_str(r, "context", CALL_CONTEXT_SIZE - 1);
    m->join.callers = wire_get_optional(r, "callers", KEY_GRANT_LIMIT);
}

static void encode_voting(struct wire_writer *w, const struct wire_message *m)
{
    w->too_new = w->version < WIRE_VOTING_VERSION;
    wire_put_txid(w, &m->voting.id);
    wire_put_txid(w, &m->voting.root);
    wire_put_branches(w, m->voting.branches, m->voting.n_branches);
    buf_put_u16(w->to, m->voting.kept);
    buf_put_u8(w->to, m->voting.has_let_go);
}

static void decode_voting(struct wire_reader *r, struct wire_message *m)
{
    m->voting.id = wire_get_txid(r);
    m->voting.root = wire_get_txid(r);
    wire_get_branches(r, r->scratch->branches, &m->voting.n_branches);
    m->voting.branches = r->scratch->branches;
    m->voting.kept = wire_get_u16(r, "kept");
    m->voting.has_let_go = wire_get_enum(r, "has let go", 0, 1);
}

static void encode_joined(struct wire_writer *w, const struct wire_message *m)
{
    const struct wire_joined *j = &m->joined;

    buf_put_u32(w->to, (uint32_t)j->code);
    if (j->code != TX_OK) {
        wire_put_text(w, j->text);
        wire_put_cause(w, &j->cause);
        return;
    }
    buf_put_u16(w->to, j->first_branch);
    buf_put_u32(w->to, j->left_ms);
    wire_put_optional(w, j->owner, NAME_LIMIT);
}

static void decode_joined(struct wire_reader *r, struct wire_message *m)
{
    struct wire_joined *j = &m->joined;

    *j = (struct wire_joined){.code = wire_get_code(r)};
    if (j->code != TX_OK) {
        j->text = wire_get_text(r, j->code);
        j->cause = wire_get_cause(r);
        return;
    }
    j->first_branch = wire_get_u16(r, "first branch");
    if (!branch_is_joined(j->first_branch) || j->first_branch % JOIN_BRANCH_LIMIT != 0)
        wire_reject_field(r, "first branch");
    j->left_ms = wire_get_u32(r, "time left");
    j->owner = wire_get_optional_name(r, "owner");
}

/* the answer to any failed request, and answers that consist only of their type */

static void encode_error(struct wire_writer *w, const struct wire_message *m)
{
    buf_put_u32(w->to, (uint32_t)m->error.code);
    wire_put_text(w, m->error.text);
    wire_put_optional(w, m->error.leader, ADDRESS_LIMIT);
    if (m->error.cause.reason != WIRE_REASON_UNSTATED)
        wire_put_cause(w, &m->error.cause);
}

static void decode_error(struct wire_reader *r, struct wire_message *m)
{
    m->error.code = wire_get_code(r);
    if (m->error.code == TX_OK)
        wire_reject_field(r, "code");
    m->error.text = wire_get_text(r, m->error.code);
    m->error.leader = wire_get_optional(r, "leader", ADDRESS_LIMIT);
    m->error.cause = (struct wire_cause){0};
    if (m->error.code != TX_ENOTFOUND || cur_done(&r->from))
        return;
    m->error.cause = wire_get_cause(r);
    if (m->error.cause.reason == WIRE_REASON_UNSTATED)
        wire_reject_field(r, "cause");
}

static void encode_nothing(struct wire_writer *w, const struct wire_message *m)
{
    (void)w;
    (void)m;
}

static void decode_nothing(struct wire_reader *r, struct wire_message *m)
{
    (void)r;
    (void)m;
}

/* Choosing the codec by the type */

struct wire_codec {
    const char *name;
    size_t limit; /* bytes of the whole message */
    void (*encode)(struct wire_writer *w, const struct wire_message *m);
    void (*decode)(struct wire_reader *r, struct wire_message *m);
};

#define ANSWER_CODEC(type, name, codec, limit) [type] = {name, limit, encode_##codec, decode_##codec},
#define REQUEST_CODEC(type, name, codec, limit, ...) ANSWER_CODEC(type, name, codec, limit)

static const struct wire_codec wire_codecs[WIRE_LAST + 1] = {
    WIRE_COORDINATOR_REQUESTS(REQUEST_CODEC) WIRE_AGENT_REQUESTS(REQUEST_CODEC) WIRE_ANSWERS(ANSWER_CODEC)};

/* Returns NULL for an unknown type. */
static const struct wire_codec *wire_find_codec(unsigned type)
{
    if (type == 0 || type >= sizeof wire_codecs / sizeof *wire_codecs)
        return NULL;
    return &wire_codecs[type];
}

int wire_encode(const struct wire_message *m, struct buf *out)
{
    return wire_encode_in(0, m, out);
}

int wire_encode_in(uint8_t version, const struct wire_message *m, struct buf *out)
{
    const struct wire_codec *codec = wire_find_codec(m->type);
    struct wire_writer w = {.to = out, .version = version != 0 ? version : wire_supported_versions().newest};
    size_t start = out->len;

    assert(codec != NULL);
    buf_put_u8(out, 'A');
    buf_put_u8(out, w.version);
    buf_put_u8(out, (uint8_t)m->type);
    buf_put_u8(out, 0);
    codec->encode(&w, m);
    if (out->failed)
        return TX_ENOMEM;
    if (!w.too_big && !w.too_new && out->len - start <= codec->limit)
        return 0;
    out->len = start;
    return w.too_new ? TX_EPROTO : TX_ETOOBIG;
}

/* Returns the codec for the type in the header, or NULL after setting the error. */
static const struct wire_codec *decode_header(const uint8_t *p, size_t len, struct tx_error *e)
{
    const struct wire_codec *codec;

    if (len < HEADER_SIZE || p[0] != 'A' || p[3] != 0) {
        (void)err_set(e, TX_EPROTO, "not an Assent message");
        return NULL;
    }
    if (wire_check_version(p[1], e) != TX_OK)
        return NULL;
    codec = wire_find_codec(p[2]);
    if (codec == NULL) {
        (void)err_set(e, TX_EPROTO, "a message of unknown type %d", p[2]);
        return NULL;
    }
    if (len > codec->limit) {
        (void)err_set(e, TX_EPROTO, "%s message of %zu bytes; the limit is %zu", codec->name, len,
                      codec->limit);
        return NULL;
    }
    return codec;
}

int wire_decode(struct wire_message *m, const void *data, size_t len, struct wire_scratch *scratch,
                struct tx_error *e)
{
    const struct wire_codec *codec = decode_header(data, len, e);
    struct wire_reader r = {.scratch = scratch};

    if (codec == NULL)
        return TX_EPROTO;
    memset(m, 0, sizeof *m);
    r.version = ((const uint8_t *)data)[1];
    m->type = ((const uint8_t *)data)[2];
    cur_init(&r.from, (const uint8_t *)data + HEADER_SIZE, len - HEADER_SIZE);
    codec->decode(&r, m);
    if (r.from.bad)
        return err_set(e, TX_EPROTO, "malformed %s message: %s", codec->name, r.field);
    if (!cur_done(&r.from))
        return err_set(e, TX_EPROTO, "malformed %s message: bytes after its end", codec->name);
    return 0;
}

const char *wire_type_name(enum wire_type t)
{
    const struct wire_codec *codec = wire_find_codec(t);

    return codec == NULL ? "unknown" : codec->name;
}
