/* record: encodes, decodes and validates the records of a log entry.
 *
 * An entry is a version (u8) followed by its records. A record is a type (u8), session, sequence and at_ms
 * (u64 each), and a body that depends on the type. Writing and reading use the same check, valid(), because
 * an entry that a node cannot read stops that node.
 */
#include "coordinator/ledger/record.h"

#include <stdbool.h>
#include <string.h>

static bool name_valid(const char *s)
{
    return s != NULL && strlen(s) <= NAME_LIMIT;
}

static bool address_valid(const char *s)
{
    return s != NULL && *s != '\0' && strlen(s) <= ADDRESS_LIMIT;
}

static bool text_valid(const char *s, size_t limit)
{
    return s == NULL || strlen(s) <= limit;
}

static bool settings_valid(const char *s)
{
    return s != NULL && strlen(s) <= SETTINGS_LIMIT;
}

static bool key_valid(const struct record *r)
{
    static const uint8_t nobody[KEY_SIZE];

    if (memcmp(r->key.key, nobody, KEY_SIZE) == 0 || !name_valid(r->key.name) || *r->key.name == '\0')
        return false;
    if (r->type == RECORD_GRANT_KEY)
        return r->key.grant != NULL && *r->key.grant != '\0' && grant_check(r->key.grant, NULL) == TX_OK;
    return r->type == RECORD_REVOKE_KEY || (r->key.roles != 0 && r->key.roles <= ROLES_ALL &&
                                            r->key.grant != NULL && strlen(r->key.grant) <= KEY_GRANT_LIMIT);
}

static bool branches_valid(const struct branch_ref *branches, size_t n)
{
    if (n > BRANCH_LIMIT)
        return false;
    for (size_t i = 0; i < n; i++) {
        if (branches[i].kind > BRANCH_REMOTE || !name_valid(branches[i].resource) ||
            !text_valid(branches[i].evidence, EVIDENCE_LIMIT))
            return false;
    }
    return true;
}

static bool ranges_valid(const struct range *ranges, size_t n)
{
    if (n > RANGE_LIMIT)
        return false;
    for (size_t i = 0; i < n; i++) {
        if (ranges[i].from > ranges[i].to)
            return false;
    }
    return true;
}

/* A staged record needs at least one branch, or "all are prepared" would always be true. Its branches must be
 * direct, because recovery could not establish whether a remote one is prepared. */
static bool staged_valid(const struct record *r)
{
    for (size_t i = 0; i < r->decide.n_branches; i++) {
        if (r->decide.branches[i].kind != BRANCH_DIRECT)
            return false;
    }
    return r->decide.n_branches > 0 && r->decide.origin == ORIGIN_CLIENT;
}

static bool decide_valid(const struct record *r)
{
    return r->decide.verdict >= VERDICT_COMMIT && r->decide.verdict <= VERDICT_STAGED &&
           r->decide.origin <= ORIGIN_INSPECTION && r->decide.agents_finish <= 1 &&
           text_valid(r->decide.reason, TEXT_LIMIT) &&
           branches_valid(r->decide.branches, r->decide.n_branches) &&
           (r->decide.verdict != VERDICT_STAGED || staged_valid(r));
}

static bool heuristic_valid(const struct record *r)
{
    return r->heuristic.kind != HEURISTIC_NONE && r->heuristic.kind <= HEURISTIC_HAZARD &&
           name_valid(r->heuristic.resource) && text_valid(r->heuristic.text, TEXT_LIMIT);
}

static bool position_valid(const struct record *r)
{
    return name_valid(r->position.resource) && r->position.text != NULL && r->position.problem != NULL &&
           text_valid(r->position.text, TEXT_LIMIT) && text_valid(r->position.problem, TEXT_LIMIT);
}

static bool valid(const struct record *r)
{
    switch (r->type) {
    case RECORD_OPEN_SESSION:
        return name_valid(r->open_session.name);
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
    case RECORD_DROP_SESSION:
    case RECORD_END:
    case RECORD_FORGET:
    case RECORD_JOIN_TERM:
    case RECORD_CONFIRM_RESTORE:
        return true;
    case RECORD_DECIDE:
        return decide_valid(r);
    case RECORD_ACKNOWLEDGE:
        return ranges_valid(r->acknowledge.ranges, r->acknowledge.n_ranges);
    case RECORD_HEURISTIC:
    case RECORD_GIVE_UP:
        return heuristic_valid(r);
    case RECORD_ADD_RESOURCE:
        return name_valid(r->resource.name) && name_valid(r->resource.kind);
    case RECORD_DECLARE_RESOURCE:
        return name_valid(r->resource.name) && name_valid(r->resource.kind) &&
               settings_valid(r->resource.settings);
    case RECORD_ALTER_RESOURCE:
        return name_valid(r->resource.name) && settings_valid(r->resource.settings);
    case RECORD_REMOVE_RESOURCE:
        return name_valid(r->resource.name);
    case RECORD_DRAIN:
        return name_valid(r->resource.name) && r->resource.drain <= DRAIN_CHANGE_REOPEN;
    case RECORD_ADD_NODE:
        return r->node.id != 0 && address_valid(r->node.address);
    case RECORD_REMOVE_NODE:
        return r->node.id != 0;
    case RECORD_RESTORE:
        return r->restore.len > 0 && r->restore.data != NULL && r->restore.at <= r->restore.total &&
               r->restore.len <= r->restore.total - r->restore.at;
    case RECORD_ADD_KEY:
    case RECORD_REVOKE_KEY:
    case RECORD_GRANT_KEY:
        return key_valid(r);
    case RECORD_LOCK:
        return r->lock.op <= LOCK_WITHDRAW && lock_request_valid(&r->lock);
    case RECORD_BREAK_LOCK:
        return r->break_lock.name != NULL && text_valid(r->break_lock.name, LOCK_NAME_LIMIT);
    case RECORD_POSITION:
        return position_valid(r);
    }
    return false;
}

static void put_decide(struct buf *b, const struct record *r)
{
    buf_put_u8(b, r->decide.verdict);
    buf_put_u8(b, r->decide.origin);
    buf_put_u8(b, r->decide.agents_finish);
    buf_put_str(b, r->decide.reason);
    buf_put_u8(b, (uint8_t)r->decide.n_branches);
    for (size_t i = 0; i < r->decide.n_branches; i++) {
        buf_put_u16(b, r->decide.branches[i].number);
        buf_put_u8(b, r->decide.branches[i].kind);
        buf_put_str(b, r->decide.branches[i].resource);
        buf_put_str(b, r->decide.branches[i].evidence);
    }
}

static void put_acknowledge(struct buf *b, const struct record *r)
{
    buf_put_u8(b, (uint8_t)r->acknowledge.n_ranges);
    for (size_t i = 0; i < r->acknowledge.n_ranges; i++) {
        buf_put_u64(b, r->acknowledge.ranges[i].from);
        buf_put_u64(b, r->acknowledge.ranges[i].to);
    }
}

static void record_put_key(struct buf *b, const struct record *r)
{
    buf_put_bytes(b, r->key.key, KEY_SIZE);
    buf_put_str(b, r->key.name);
    if (r->type == RECORD_REVOKE_KEY)
        return;
    if (r->type == RECORD_ADD_KEY)
        buf_put_u8(b, r->key.roles);
    buf_put_str(b, r->key.grant);
}

static void record_put_open_session(struct buf *b, const struct record *r)
{
    buf_put_u64(b, r->open_session.nonce);
    buf_put_u32(b, r->open_session.session_timeout_ms);
    buf_put_u32(b, r->open_session.transaction_timeout_ms);
    buf_put_str(b, r->open_session.name);
    buf_put_bytes(b, r->open_session.owner, KEY_SIZE);
}

static void record_put_heuristic(struct buf *b, const struct record *r)
{
    buf_put_u16(b, r->heuristic.branch);
    buf_put_u8(b, r->heuristic.kind);
    buf_put_str(b, r->heuristic.resource);
    buf_put_str(b, r->heuristic.text);
}

static void record_put_resource(struct buf *b, const struct record *r)
{
    buf_put_str(b, r->resource.name);
    if (r->type == RECORD_ADD_RESOURCE || r->type == RECORD_DECLARE_RESOURCE)
        buf_put_str(b, r->resource.kind);
    if (r->type == RECORD_DECLARE_RESOURCE || r->type == RECORD_ALTER_RESOURCE)
        buf_put_str(b, r->resource.settings);
    if (r->type == RECORD_DRAIN)
        buf_put_u8(b, r->resource.drain);
}

static void record_put_node(struct buf *b, const struct record *r)
{
    buf_put_u64(b, r->node.id);
    if (r->type == RECORD_ADD_NODE)
        buf_put_str(b, r->node.address);
}

static void record_put_restore(struct buf *b, const struct record *r)
{
    buf_put_u64(b, r->restore.at);
    buf_put_u64(b, r->restore.total);
    buf_put_u32(b, r->restore.len);
    buf_put_bytes(b, r->restore.data, r->restore.len);
}

static void record_put_body(struct buf *b, const struct record *r)
{
    switch (r->type) {
    case RECORD_OPEN_SESSION:
        record_put_open_session(b, r);
        break;
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
    case RECORD_DROP_SESSION:
    case RECORD_END:
    case RECORD_FORGET:
    case RECORD_JOIN_TERM:
    case RECORD_CONFIRM_RESTORE:
        break;
    case RECORD_DECIDE:
        put_decide(b, r);
        break;
    case RECORD_ACKNOWLEDGE:
        put_acknowledge(b, r);
        break;
    case RECORD_HEURISTIC:
    case RECORD_GIVE_UP:
        record_put_heuristic(b, r);
        break;
    case RECORD_ADD_RESOURCE:
    case RECORD_DECLARE_RESOURCE:
    case RECORD_ALTER_RESOURCE:
    case RECORD_REMOVE_RESOURCE:
    case RECORD_DRAIN:
        record_put_resource(b, r);
        break;
    case RECORD_ADD_NODE:
    case RECORD_REMOVE_NODE:
        record_put_node(b, r);
        break;
    case RECORD_RESTORE:
        record_put_restore(b, r);
        break;
    case RECORD_ADD_KEY:
    case RECORD_REVOKE_KEY:
    case RECORD_GRANT_KEY:
        record_put_key(b, r);
        break;
    case RECORD_LOCK:
        lock_request_put(b, &r->lock);
        break;
    case RECORD_BREAK_LOCK:
        buf_put_str(b, r->break_lock.name);
        buf_put_u64(b, r->break_lock.token);
        break;
    case RECORD_POSITION:
        buf_put_str(b, r->position.resource);
        buf_put_str(b, r->position.text);
        buf_put_str(b, r->position.problem);
        break;
    }
}

enum { SNAPSHOT_HEAD = 8 /* bytes: magic, version */ };

/* Returns the version of a RECORD_RESTORE, which follows from the version of the snapshot in it. Snapshots and
 * records use the same version numbers. An older node would skip a backup that it cannot read, and its ledger
 * would then differ from the others'. */
static unsigned restore_version(const struct record *r)
{
    uint64_t version =
        r->restore.at == 0 && r->restore.len >= SNAPSHOT_HEAD ? le_get(r->restore.data + 4, 4) : 0;

    if (version >= RECORD_SWITCHES)
        return RECORD_SWITCHES;
    return version <= RECORD_COMMON ? RECORD_COMMON : version <= RECORD_REWIND ? RECORD_REWIND : RECORD_LOCKS;
}

unsigned record_version(const struct record *r)
{
    if (r->type == RECORD_RESTORE)
        return restore_version(r);
    if (r->type == RECORD_LOCK || r->type == RECORD_BREAK_LOCK)
        return RECORD_LOCKS;
    if (r->type == RECORD_POSITION)
        return RECORD_POSITIONS;
    if (r->type == RECORD_JOIN_TERM)
        return RECORD_JOINS;
    if (r->type == RECORD_CONFIRM_RESTORE || r->type == RECORD_DRAIN || r->type == RECORD_GIVE_UP)
        return RECORD_SWITCHES;
    return r->type == RECORD_GRANT_KEY ? RECORD_GRANTS : RECORD_COMMON;
}

void record_begin(struct buf *entry)
{
    buf_put_u8(entry, RECORD_COMMON);
}

void record_append(struct buf *entry, const struct record *r)
{
    if (!valid(r)) {
        entry->failed = true;
        return;
    }
    if (entry->len > 0 && entry->data[0] < record_version(r))
        entry->data[0] = (uint8_t)record_version(r);
    buf_put_u8(entry, (uint8_t)r->type);
    buf_put_u64(entry, r->session);
    buf_put_u64(entry, r->sequence);
    buf_put_u64(entry, r->at_ms);
    record_put_body(entry, r);
}

int record_open(struct record_reader *reader, const void *data, size_t len, struct tx_error *e)
{
    uint8_t version;

    cur_init(&reader->cur, data, len);
    version = cur_u8(&reader->cur);
    if (reader->cur.bad || version < RECORD_OLDEST)
        return err_set(e, TX_ECORRUPT, "log entry of %zu bytes has no valid version", len);
    if (version > RECORD_VERSION)
        return err_set(e, TX_EPROTO,
                       "log entry has version %u and this program knows up to %d: upgrade this node", version,
                       RECORD_VERSION);
    return 0;
}

static void record_get_key(struct cur *c, struct record *r)
{
    cur_copy(c, r->key.key, KEY_SIZE);
    r->key.name = cur_str_required(c, NAME_LIMIT);
    if (r->type == RECORD_REVOKE_KEY)
        return;
    if (r->type == RECORD_ADD_KEY)
        r->key.roles = cur_u8(c);
    r->key.grant = cur_str_required(c, KEY_GRANT_LIMIT);
}

static void get_decide(struct record_reader *reader, struct record *r)
{
    struct cur *c = &reader->cur;
    size_t n;

    r->decide.verdict = cur_u8(c);
    r->decide.origin = cur_u8(c);
    r->decide.agents_finish = cur_u8(c);
    r->decide.reason = cur_str(c, TEXT_LIMIT);
    n = cur_u8(c);
    if (n > BRANCH_LIMIT)
        c->bad = true;
    for (size_t i = 0; i < n && !c->bad; i++) {
        reader->branches[i].number = cur_u16(c);
        reader->branches[i].kind = cur_u8(c);
        reader->branches[i].resource = cur_str_required(c, NAME_LIMIT);
        reader->branches[i].evidence = cur_str(c, EVIDENCE_LIMIT);
    }
    r->decide.n_branches = n;
    r->decide.branches = reader->branches;
}

static void get_acknowledge(struct record_reader *reader, struct record *r)
{
    struct cur *c = &reader->cur;
    size_t n = cur_u8(c);

    if (n > RANGE_LIMIT)
        c->bad = true;
    for (size_t i = 0; i < n && !c->bad; i++) {
        reader->ranges[i].from = cur_u64(c);
        reader->ranges[i].to = cur_u64(c);
    }
    r->acknowledge.n_ranges = n;
    r->acknowledge.ranges = reader->ranges;
}

static void record_get_open_session(struct cur *c, struct record *r)
{
    r->open_session.nonce = cur_u64(c);
    r->open_session.session_timeout_ms = cur_u32(c);
    r->open_session.transaction_timeout_ms = cur_u32(c);
    r->open_session.name = cur_str_required(c, NAME_LIMIT);
    cur_copy(c, r->open_session.owner, KEY_SIZE);
}

static void record_get_heuristic(struct cur *c, struct record *r)
{
    r->heuristic.branch = cur_u16(c);
    r->heuristic.kind = cur_u8(c);
    r->heuristic.resource = cur_str_required(c, NAME_LIMIT);
    r->heuristic.text = cur_str(c, TEXT_LIMIT);
}

static void record_get_resource(struct cur *c, struct record *r)
{
    r->resource.name = cur_str_required(c, NAME_LIMIT);
    if (r->type == RECORD_ADD_RESOURCE || r->type == RECORD_DECLARE_RESOURCE)
        r->resource.kind = cur_str_required(c, NAME_LIMIT);
    if (r->type == RECORD_DECLARE_RESOURCE || r->type == RECORD_ALTER_RESOURCE)
        r->resource.settings = cur_str_required(c, SETTINGS_LIMIT);
    if (r->type == RECORD_DRAIN)
        r->resource.drain = cur_u8(c);
}

static void record_get_node(struct cur *c, struct record *r)
{
    r->node.id = cur_u64(c);
    if (r->type == RECORD_ADD_NODE)
        r->node.address = cur_str_required(c, ADDRESS_LIMIT);
}

static void record_get_restore(struct cur *c, struct record *r)
{
    r->restore.at = cur_u64(c);
    r->restore.total = cur_u64(c);
    r->restore.len = cur_u32(c);
    r->restore.data = cur_bytes(c, r->restore.len);
}

static void record_get_body(struct record_reader *reader, struct record *r)
{
    struct cur *c = &reader->cur;

    switch (r->type) {
    case RECORD_OPEN_SESSION:
        record_get_open_session(c, r);
        break;
    case RECORD_CLOSE_SESSION:
    case RECORD_EXPIRE_SESSION:
    case RECORD_DROP_SESSION:
    case RECORD_END:
    case RECORD_FORGET:
    case RECORD_JOIN_TERM:
    case RECORD_CONFIRM_RESTORE:
        break;
    case RECORD_DECIDE:
        get_decide(reader, r);
        break;
    case RECORD_ACKNOWLEDGE:
        get_acknowledge(reader, r);
        break;
    case RECORD_HEURISTIC:
    case RECORD_GIVE_UP:
        record_get_heuristic(c, r);
        break;
    case RECORD_ADD_RESOURCE:
    case RECORD_DECLARE_RESOURCE:
    case RECORD_ALTER_RESOURCE:
    case RECORD_REMOVE_RESOURCE:
    case RECORD_DRAIN:
        record_get_resource(c, r);
        break;
    case RECORD_ADD_NODE:
    case RECORD_REMOVE_NODE:
        record_get_node(c, r);
        break;
    case RECORD_RESTORE:
        record_get_restore(c, r);
        break;
    case RECORD_ADD_KEY:
    case RECORD_REVOKE_KEY:
    case RECORD_GRANT_KEY:
        record_get_key(c, r);
        break;
    case RECORD_LOCK:
        lock_request_get(c, &r->lock);
        break;
    case RECORD_BREAK_LOCK:
        r->break_lock.name = cur_str_required(c, LOCK_NAME_LIMIT);
        r->break_lock.token = cur_u64(c);
        break;
    case RECORD_POSITION:
        r->position.resource = cur_str_required(c, NAME_LIMIT);
        r->position.text = cur_str_required(c, TEXT_LIMIT);
        r->position.problem = cur_str_required(c, TEXT_LIMIT);
        break;
    }
}

int record_next(struct record_reader *reader, struct record *r, struct tx_error *e)
{
    struct cur *c = &reader->cur;
    unsigned type;

    if (cur_done(c))
        return 0;
    memset(r, 0, sizeof *r);
    type = cur_u8(c);
    r->type = (enum record_type)type;
    r->session = cur_u64(c);
    r->sequence = cur_u64(c);
    r->at_ms = cur_u64(c);
    record_get_body(reader, r);
    if (c->bad || !valid(r)) {
        c->bad = true;
        return err_set(e, TX_ECORRUPT, "log entry: malformed record of type %u (%s)", type,
                       record_type_name(r->type));
    }
    return 1;
}

const char *record_type_name(enum record_type t)
{
    static const char *const names[] = {
        [RECORD_OPEN_SESSION] = "open session",
        [RECORD_CLOSE_SESSION] = "close session",
        [RECORD_EXPIRE_SESSION] = "expire session",
        [RECORD_DROP_SESSION] = "drop session",
        [RECORD_DECIDE] = "decide",
        [RECORD_ACKNOWLEDGE] = "acknowledge",
        [RECORD_END] = "end",
        [RECORD_HEURISTIC] = "heuristic",
        [RECORD_FORGET] = "forget",
        [RECORD_ADD_RESOURCE] = "add resource",
        [RECORD_REMOVE_RESOURCE] = "remove resource",
        [RECORD_ADD_NODE] = "add node",
        [RECORD_REMOVE_NODE] = "remove node",
        [RECORD_RESTORE] = "restore",
        [RECORD_DECLARE_RESOURCE] = "declare resource",
        [RECORD_ALTER_RESOURCE] = "alter resource",
        [RECORD_ADD_KEY] = "add key",
        [RECORD_REVOKE_KEY] = "revoke key",
        [RECORD_GRANT_KEY] = "grant key",
        [RECORD_LOCK] = "lock",
        [RECORD_BREAK_LOCK] = "break lock",
        [RECORD_POSITION] = "position",
        [RECORD_JOIN_TERM] = "join term",
        [RECORD_CONFIRM_RESTORE] = "confirm restore",
        [RECORD_DRAIN] = "drain",
        [RECORD_GIVE_UP] = "give up",
    };

    if ((size_t)t >= sizeof names / sizeof names[0] || names[t] == NULL)
        return "unknown";
    return names[t];
}
