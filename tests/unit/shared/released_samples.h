/* released_samples: the messages and log records whose bytes are in released-bytes. Never change the sample of
 * a record. No two numbers or texts of a struct are equal, so that swapped fields show. Flags and small enums
 * differ in at least one of a kind's samples. */
#ifndef ASSENT_TESTS_RELEASED_SAMPLES_H
#define ASSENT_TESTS_RELEASED_SAMPLES_H

#include <string.h>

#include "coordinator/ledger/record.h"
#include "coordinator/raft/message.h"
#include "libtx/libtx_step.h"
#include "libtx/shared/protocol/call_vote.h"
#include "libtx/shared/protocol/wire.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define BYTES(text) (const uint8_t *)(text), sizeof(text) - 1

/* clang-format off */
#define ID {.group = 0xa1a2a3a4a5a6a7a8, .session = 0xb1b2, .sequence = 0xc1c2, .nonce = 0xd1d2d3d4d5d6d7d8}
#define KEY_1 "the first key, of exactly 32 B.."
#define KEY_2 "the second key, which has 32 too"
#define CAUSE {.reason = WIRE_REASON_CONFLICT, .sqlstate = "40001", .number = 1213}
#define LOCK {.op = LOCK_REQUIRE, .is_shared = 1, .number = 41, .thread = 42, .handle = 43, .name = "stock/7"}

static const struct range acknowledged[] = {{.from = 51, .to = 52}, {.from = 53, .to = 54}};
static const struct range resolved[] = {{.from = 55, .to = 56}};
static const struct finished_branch finished[] = {{.sequence = 57, .number = 58}, {.sequence = 59, .number = 60}};
#define ACKS {.n_acknowledged = 2, .acknowledged = acknowledged, .n_resolved = 1, .resolved = resolved, \
              .n_finished = 2, .finished = finished}

static const char *const names[] = {"first", "second"};
#define NODES {.n = 2, .addresses = names, .n_keys = 1, .keys = (const uint8_t *)KEY_1}
/* A message does not look into its lists, so their entries have samples of their own. */
#define DETECTION {.timeout_ms = 61, .pace_ms = 62, .victims = {BYTES("victims")}, .self_blocked = {BYTES("self")}}
#define LEADER {.term = 63, .wall_ms = 64}

static const struct branch_ref own_branches[] = {
    {.number = 7, .kind = BRANCH_DIRECT, .resource = "bank_a", .evidence = "xid=71", .rank = RANK_LOCKER},
    {.number = 8, .kind = BRANCH_REMOTE, .resource = "bank_b", .evidence = "statements=2", .agent = "agent",
     .early_vote = "xid=72", .rank = RANK_WRITER}};
static const struct branch_ref joined_branches[] = {
    {.number = 4097, .kind = BRANCH_DIRECT, .resource = "bank_a", .evidence = "xid=71", .rank = RANK_MARKED,
     .service = "billing"},
    {.number = 4098, .kind = BRANCH_REMOTE, .resource = "bank_b", .evidence = "statements=2", .agent = "agent",
     .early_vote = "xid=72", .rank = RANK_LOCKER, .service = "stock", .owner = "key"}};

static const struct wire_label labels[] = {{.sequence = 81, .text = "order 1"}, {.sequence = 82, .text = "é"}};
#define HEARTBEAT {.next_sequence = 13, \
    .session = 11, .nonce = 12, .acks = ACKS, .n_labels = 2, .labels = labels,               \
                   .open = {BYTES("open")}, .details = {BYTES("details")}, .stamps = {BYTES("stamps")},     \
                   .parts = {BYTES("parts")}}

static const struct wire_located_agent agents[] = {
    {.address = "first", .key = (const uint8_t *)KEY_2, .weight = 21}, {.address = "second", .weight = 22}};

static const struct wire_resource resources[] = {
    {.name = "bank_a", .kind = "postgresql", .by_registry = 1, .definition = 21, .up = 0, .in_doubt = 22,
     .oldest_ms = 23, .found = 24, .resolved = 25, .rate = 26, .error = "down", .checks_lineage = 1,
     .server = {.run = 27, .database = 28}, .generation = 29, .standing = STANDING_OTHER},
    {.name = "bank_b", .kind = "mariadb", .up = 1, .checks_lineage = 1}};
static const struct wire_report reports[] = {
    {.kind = REPORT_FOUND, .id = ID, .branch = 31, .resource = "bank_a", .age_ms = 32, .evidence = "xid=71",
     .text = "found"},
    {.kind = REPORT_REFUSED, .id = ID, .branch = 33, .resource = "bank_b", .text = "no", .cause = CAUSE},
    {.kind = REPORT_ANSWER, .id.sequence = 34, .resource = "bank_c", .text = "{}"}};
static const struct wire_report hazards[] = {
    {.kind = REPORT_HAZARD, .id = ID, .branch = 31, .resource = "bank_a", .text = "lost"},
    {.kind = REPORT_HAZARD, .id = ID, .branch = 32, .resource = "bank_b", .cause.reason = WIRE_REASON_UNPROVEN}};
static const struct wire_task tasks[] = {
    {.kind = TASK_COMMIT, .id = ID, .branch = 21, .branch_kind = BRANCH_REMOTE, .resource = "bank_a",
     .evidence = "xid=71", .label = "order 1", .generation = 22},
    {.kind = TASK_PREPARE, .id = ID, .branch = 23, .resource = "bank_b", .evidence = "mark=2", .owner = "key",
     .is_marked = true},
    {.kind = TASK_INSPECT, .id.sequence = 24, .resource = "bank_c", .text = "{}"}};
static const struct wire_definition definitions[] = {
    {.name = "bank_d", .hash = 31, .kind = "redis", .settings = "host=d"}, {.name = "bank_e", .hash = 32}};
static const struct wire_client_key clients[] = {{.key = (const uint8_t *)KEY_2, .name = "shop",
    .statements = "bank_a"}};
static const struct wire_standing standings[] = {{.generation = 33, .standing = STANDING_BEHIND}};

/* The values are "a" and a null. The cells are the names "x" and "y", a value with a zero byte, and a null. */
#define VALUES "\2\0\0\0a\0" "\0\0\0\0"
#define CELLS "\2\0\0\0x\0" "\2\0\0\0y\0" "\4\0\0\0b\0c\0" "\0\0\0\0"
#define EXEC .id = ID, .branch = 11, .number = 12, .timeout_ms = 13, .epoch = 14, .resource = "bank_a",     \
             .statement = "SELECT $1, $2", .n_values = 2, .values = (const uint8_t *)VALUES,                \
             .values_len = sizeof VALUES - 1, .label = "order 1"
static const uint8_t value_types[] = {TXN_BYTES, TXN_ZONED_TIME};

static const struct {
    const char *name;
    struct wire_message message;
} wire_samples[] = {
    {"open_session", {WIRE_OPEN_SESSION, .open_session = {.nonce = 11, .session_timeout_ms = 12,
        .transaction_timeout_ms = 13, .name = "my shop", .group = 14}}},
    {"session", {WIRE_SESSION, .session = {.group = 11, .session = 12, .nodes = NODES, .detection = DETECTION,
        .leader = LEADER}}},
    {"decide", {WIRE_DECIDE, .decide = {.id = ID, .verdict = VERDICT_STAGED, .wait = WAIT_WRITERS,
        .agents_finish = 1, .n_branches = 2, .branches = own_branches, .acks = ACKS, .label = "order 1"}}},
    {"decide_databases", {WIRE_DECIDE, .decide = {.id = ID, .verdict = VERDICT_COMMIT, .wait = WAIT_DATABASES}}},
    {"decide_joined", {WIRE_DECIDE, .decide = {.id = ID, .verdict = VERDICT_COMMIT, .wait = WAIT_COMPLETED,
        .n_branches = 2, .branches = joined_branches}}},
    {"decide_abort", {WIRE_DECIDE, .decide = {.id = ID, .verdict = VERDICT_ABORT, .n_branches = 2,
        .branches = joined_branches}}},
    {"decided", {WIRE_DECIDED, .decided = {.verdict = VERDICT_COMMIT, .completed = 1, .await_standbys = 1}}},
    {"decided_abort", {WIRE_DECIDED, .decided = {.verdict = VERDICT_ABORT, .heuristic = HEURISTIC_HAZARD,
        .reason = "why", .report_at_once = 1, .cause = CAUSE, .resource = "bank_a"}}},
    {"heartbeat", {WIRE_HEARTBEAT, .heartbeat = HEARTBEAT}},
    {"heartbeat_ok", {WIRE_HEARTBEAT_OK, .heartbeat_ok = {.nodes = NODES, .detection = DETECTION,
        .leader = LEADER}}},
    {"close_session", {WIRE_CLOSE_SESSION, .heartbeat = HEARTBEAT}},
    {"closed", {.type = WIRE_CLOSED}},
    {"outcome", {WIRE_OUTCOME, .outcome = {.id = ID}}},
    {"outcome_is", {WIRE_OUTCOME_IS, .outcome_is = {.outcome = TX_OUTCOME_FORGOTTEN}}},
    {"locate", {WIRE_LOCATE, .locate = {.resource = "bank_a", .group = 11}}},
    {"located", {WIRE_LOCATED, .located = {.kind = "postgresql", .n_agents = 2, .agents = agents}}},
    {"pull", {WIRE_PULL, .pull = {.instance = 11, .number = 12, .name = "agent", .address = "address",
        .n_resources = 2, .resources = resources, .n_reports = 3, .reports = reports, .keys_version = 13,
        .is_cut = 1, .unprepared = {BYTES("unprepared")},
        .availability = {.renew_ms = 14, .weight = 15, .stopping = 1}}}},
    {"pull_instance", {WIRE_PULL, .pull = {.instance = 11, .number = 12, .name = "app", .is_instance = 1}}},
    {"pull_hazards", {WIRE_PULL, .pull = {.instance = 11, .number = 12, .name = "agent", .n_reports = 2,
        .reports = hazards}}},
    {"work", {WIRE_WORK, .work = {.group = 11, .received = 12, .introduce = 1, .n_items = 3, .items = tasks,
        .n_definitions = 2, .definitions = definitions, .nodes = NODES, .keys_version = 13, .n_clients = 1,
        .clients = clients, .abandoned = {BYTES("abandoned")}, .n_standings = 1, .standings = standings}}},
    {"admin", {WIRE_ADMIN, .admin = {.json = "{\"verb\":\"status\"}"}}},
    {"admin_reply", {WIRE_ADMIN_REPLY, .admin = {.json = "{\"ok\":true}"}}},
    {"exec", {WIRE_EXEC, .exec = {EXEC, .insists = true, .is_batch = true}}},
    {"exec_watched", {WIRE_EXEC, .exec = {EXEC, .watches = true, .transcribes = true}}},
    {"exec_typed", {WIRE_EXEC, .exec = {EXEC, .types = value_types, .insists = true}}},
    {"rows", {WIRE_ROWS, .rows = {.code = TX_OK, .text = "fine", .affected = 11, .n_rows = 1, .n_columns = 2,
        .cells = (const uint8_t *)CELLS, .cells_len = sizeof CELLS - 1, .epoch = 12, .early_vote = "xid=72",
        .wrote = TXN_WROTE_SOMETHING, .transcript = "{}"}}},
    {"rows_failed", {WIRE_ROWS, .rows = {.code = TX_EUNREACHABLE, .text = "why", .is_declined = true,
        .cause = CAUSE}}},
    {"finish", {WIRE_FINISH, .finish = {.op = FINISH_STATUS, .id = ID, .branch = 11, .resource = "bank_a",
        .evidence = "xid=71"}}},
    {"finished", {WIRE_FINISHED, .finished = {.code = TX_OK, .evidence = "xid=71"}}},
    {"finished_failed", {WIRE_FINISHED, .finished = {.code = TX_EINDOUBT, .text = "why", .evidence = "xid=71",
        .cause = CAUSE}}},
    {"error", {WIRE_ERROR, .error = {.code = TX_ENOTLEADER, .text = "why", .leader = "address"}}},
    {"error_unproposed", {WIRE_ERROR, .error = {.code = TX_ENOTLEADER, .text = "why", .is_unproposed = true}}},
    {"error_with_cause", {WIRE_ERROR, .error = {.code = TX_ENOTFOUND, .text = "why", .cause = CAUSE}}},
    {"identify", {WIRE_IDENTIFY, .locate = {.resource = "bank_a", .group = 11}}},
    {"identity", {WIRE_IDENTITY, .identity = {.identity = "7391/16384 bank"}}},
    {"pause", {WIRE_PAUSE, .pause = {.token = 11, .index = 12, .n_resources = 2, .resources = names}}},
    {"paused", {WIRE_PAUSED, .paused = {.code = TX_ETIMEOUT, .text = "why", .index = 11}}},
    {"resolved", {WIRE_RESOLVED, .outcome = {.id = ID}}},
    {"lock", {WIRE_LOCK, .lock = {.id = ID, .request = LOCK}}},
    {"locked", {WIRE_LOCKED, .locked = {.state = LOCK_BROKEN, .token = 11, .text = "stock/7"}}},
    {"delegation", {WIRE_DELEGATION, .delegation = {.op = DELEGATION_OP_CANCEL, .id = ID, .branch = 11,
        .resource = "bank_a", .identity = "7391/16384 bank", .backend = 12, .stamp = 13, .statement = 14,
        .age_ms = 15, .xid = "71", .incarnation = "9.1", .level = 2}}},
    {"join", {WIRE_JOIN, .join = {.id = ID, .context = "context", .callers = "shop,web"}}},
    {"voting", {WIRE_VOTING, .voting = {.id = ID, .root = ID}}},
    {"joined", {WIRE_JOINED, .joined = {.code = TX_OK, .first_branch = 4112, .left_ms = 11, .owner = "key"}}},
    {"joined_failed", {WIRE_JOINED, .joined = {.code = TX_EREFUSED, .text = "why", .cause = CAUSE}}},
};

static const struct {
    const char *name;
    struct call_vote vote;
} vote_samples[] = {
    {"yes", {.code = TX_OK, .n_branches = 2, .branches = joined_branches}},
    {"no", {.code = TX_EDEADLOCK, .text = "why", .n_branches = 1, .branches = joined_branches,
        .cause = {.resource = "bank_b", .sqlstate = "40001", .number = 1213, .is_temporary = 1}}},
    {"no_retry", {.code = TX_EHAZARD, .text = "why", .lacks_nested_vote = true}},
};

static struct raft_entry raft_entries[] = {{.term = 22, .type = RAFT_COMMAND, .buf = {"entry", 5}},
                                           {.term = 23, .type = RAFT_BARRIER, .buf = {"barrier.", 8}}};
#define RAFT_HEAD .group = 11, .log = 12, .from = 13, .to = 14, .address = "address"

static const struct {
    const char *name;
    struct replog_message message;
} raft_samples[] = {
    {"append_entries", {RAFT_APPEND_ENTRIES, RAFT_HEAD, .to_voter = true, .raft.append_entries = {.term = 24,
        .prev_log_index = 25, .prev_log_term = 21, .leader_commit = 26, .n_entries = 2,
        .entries = raft_entries}}},
    {"append_entries_result", {RAFT_APPEND_ENTRIES_RESULT, RAFT_HEAD, .raft.append_entries_result = {.term = 21,
        .rejected = 22, .last_log_index = 23}}},
    {"request_vote", {RAFT_REQUEST_VOTE, RAFT_HEAD, .raft.request_vote = {.term = 23, .candidate_id = 13,
        .last_log_index = 22, .last_log_term = 21, .disrupt_leader = true}}},
    {"request_pre_vote", {RAFT_REQUEST_VOTE, RAFT_HEAD, .raft.request_vote = {.term = 23, .candidate_id = 13,
        .pre_vote = true}}},
    {"vote_result", {RAFT_REQUEST_VOTE_RESULT, RAFT_HEAD, .raft.request_vote_result = {.term = 21,
        .vote_granted = true}}},
    {"pre_vote_result", {RAFT_REQUEST_VOTE_RESULT, RAFT_HEAD, .raft.request_vote_result = {.term = 21,
        .pre_vote = true}}},
    {"timeout_now", {RAFT_TIMEOUT_NOW, RAFT_HEAD, .raft.timeout_now = {.term = 23, .last_log_index = 22,
        .last_log_term = 21}}},
    {"piece", {REPLOG_MESSAGE_PIECE, RAFT_HEAD, .piece = {.term = 21, .index = 22, .total = 99, .offset = 23,
        .data = (const uint8_t *)"piece", .len = 5}}},
    {"piece_ack", {REPLOG_MESSAGE_PIECE_ACK, RAFT_HEAD, .ack = {.term = 21, .index = 22, .received = 23}}},
    {"removed", {REPLOG_MESSAGE_REMOVED, RAFT_HEAD, .removed_index = 21}},
    {"other_log", {REPLOG_MESSAGE_OTHER_LOG, RAFT_HEAD}},
};

/* Returns a record's body, or false if there is no such type. The switch has no default, so that the compiler
 * reports a type without a sample. */
static inline bool record_sample(enum record_type type, struct record *r)
{
    switch (type) {
    case RECORD_OPEN_SESSION:
        *r = (struct record){.open_session = {.nonce = 21, .session_timeout_ms = 22,
            .transaction_timeout_ms = 23, .name = "my shop"}};
        memcpy(r->open_session.owner, KEY_1, KEY_SIZE);
        return true;
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
    case RECORD_DROP_SESSION:
    case RECORD_END:
    case RECORD_FORGET:
    case RECORD_JOIN_TERM:
    case RECORD_CONFIRM_RESTORE:
    case RECORD_OLD_IMAGE:
        *r = (struct record){0};
        return true;
    case RECORD_DECIDE:
        *r = (struct record){.decide = {.verdict = VERDICT_ABORT, .origin = ORIGIN_OPERATOR, .agents_finish = 1,
            .reason = "why", .n_branches = 2, .branches = own_branches}};
        return true;
    case RECORD_ACKNOWLEDGE:
        *r = (struct record){.acknowledge = {.n_ranges = 2, .ranges = acknowledged}};
        return true;
    case RECORD_HEURISTIC:
    case RECORD_GIVE_UP:
        *r = (struct record){.heuristic = {.branch = 21, .kind = HEURISTIC_HAZARD, .resource = "bank_a",
            .text = "why"}};
        return true;
    case RECORD_DRAIN:
        *r = (struct record){.resource = {.name = "bank_a", .drain = DRAIN_CHANGE_BEGIN}};
        return true;
    case RECORD_ADD_RESOURCE:
    case RECORD_REMOVE_RESOURCE:
    case RECORD_DECLARE_RESOURCE:
    case RECORD_ALTER_RESOURCE:
        *r = (struct record){.resource = {.name = "bank_a", .kind = "postgresql", .settings = "host=a"}};
        return true;
    case RECORD_ADD_NODE:
    case RECORD_REMOVE_NODE:
        *r = (struct record){.node = {.id = 21, .address = "address"}};
        return true;
    case RECORD_RESTORE:
        *r = (struct record){.restore = {.at = 21, .total = 99, .len = 5, .data = (const uint8_t *)"piece"}};
        return true;
    case RECORD_ADD_KEY:
    case RECORD_REVOKE_KEY:
    case RECORD_GRANT_KEY:
        *r = (struct record){.key = {.name = "agent", .roles = ROLE_AGENT, .grant = "bank_a"}};
        memcpy(r->key.key, KEY_1, KEY_SIZE);
        return true;
    case RECORD_STATEMENT_GRANT:
        *r = (struct record){.key = {.name = "shop", .grant = "bank_a", .change = GRANT_WITHDRAW}};
        memcpy(r->key.key, KEY_1, KEY_SIZE);
        return true;
    case RECORD_LOCK:
        *r = (struct record){.lock = LOCK};
        return true;
    case RECORD_BREAK_LOCK:
        *r = (struct record){.break_lock = {.name = "stock/7", .token = 21}};
        return true;
    case RECORD_POSITION:
        *r = (struct record){.position = {.resource = "bank_a", .text = "position", .problem = "why"}};
        return true;
    }
    return false;
}
/* clang-format on */

#endif
