/*
 * fuzz_leader: fuzzes how a leader decodes, authorizes and serves requests (wire.h, authorize.h, leader.h).
 * Clients and agents may send anything in any order.
 *
 * Input: steps: messages (see fuzz_wire.h), time, committed or lost entries, and failovers.
 * Checks: every answer encodes and decodes, and every entry can be applied. No transaction is reported as both
 * committed and aborted. A join needs a context that its signer has signed, and gets branch numbers of its own.
 */
#include <stdlib.h>
#include <string.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/leader/leader.h"
#include "libtx/shared/protocol/call_context.h"
#include "libtx/shared/protocol/wire_list.h"
#include "libtx/shared/protocol/wire_table.h"
#include "tests/fuzz/fuzz_ledger.h"
#include "tests/fuzz/fuzz_wire.h"
#include "tests/fuzz/targets.h"

enum { NODE = 1, STEPS = 64, ENTRIES = 256, SESSIONS = 4, SEQUENCES = 8, SENDERS = 6 };
enum { WALL = 1700000000 };

struct entry {
    uint8_t *data;
    size_t len;
    uint64_t proposal_id;
};

/* A WIRE_JOIN whose context parses. */
struct join {
    struct call_context context;
    bool is_forged;        /* its signer has a key, and the signature is not valid under it */
    uint16_t first_branch; /* 0: it was not admitted */
};

struct world {
    struct leader *d;
    uint64_t now, index;
    uint64_t held_index;  /* from the last WIRE_PAUSED */
    struct txid question; /* of the last TASK_INSPECT */
    size_t n_entries;
    struct entry entries[ENTRIES];
    uint32_t asked;
    struct txid about[STEPS]; /* the transaction of each request */
    struct join joins[STEPS];
    char context[CALL_CONTEXT_SIZE]; /* of the current request */
    enum verdict reported[SESSIONS + 1][SEQUENCES + 1];
};

static struct wire_scratch scratch, reply_scratch;

static uint64_t wall(const struct world *w)
{
    return WALL * 1000ULL + w->now;
}

/* Answers */

static void note_verdict(struct world *w, const struct txid *id, enum verdict verdict)
{
    const struct session *s = ledger_session(leader_ledger(w->d), id->session);
    enum verdict *reported;

    if (s == NULL || s->nonce != id->nonce || id->group != FUZZ_GROUP || id->session > SESSIONS ||
        id->sequence > SEQUENCES)
        return;
    reported = &w->reported[id->session][id->sequence];
    if (verdict == VERDICT_STAGED) { /* STAGED is valid only before the decision */
        fuzz_check(*reported == VERDICT_NONE);
        return;
    }
    fuzz_check(*reported == VERDICT_NONE || *reported == verdict);
    *reported = verdict;
}

/* Only a resend of the same join may get the same numbers. */
static void note_joined(struct world *w, uint32_t number, uint16_t first_branch)
{
    struct join *j = &w->joins[number];

    fuzz_check(j->context.signer != 0 && !j->is_forged);
    for (uint32_t i = 0; i < w->asked; i++) {
        if (w->joins[i].first_branch == first_branch && txid_equal(&w->joins[i].context.id, &j->context.id))
            fuzz_check(txid_equal(&w->about[i], &w->about[number]));
    }
    j->first_branch = first_branch;
}

static void on_reply(void *ctx, const struct reply_to *to, const struct wire_message *m)
{
    struct world *w = ctx;
    struct wire_message again;
    struct buf b;
    uint32_t number;

    buf_init(&b);
    fuzz_check(wire_encode(m, &b) == TX_OK);
    fuzz_check(wire_decode(&again, b.data, b.len, &reply_scratch, NULL) == TX_OK);
    number = to->request;
    fuzz_check(number < w->asked);
    if (m->type == WIRE_PAUSED)
        w->held_index = m->paused.index;
    for (size_t i = 0; m->type == WIRE_WORK && i < m->work.n_items; i++) {
        if (m->work.items[i].kind == TASK_INSPECT)
            w->question = m->work.items[i].id;
    }
    if (m->type == WIRE_JOINED && m->joined.code == TX_OK)
        note_joined(w, number, m->joined.first_branch);
    if (m->type == WIRE_DECIDED)
        note_verdict(w, &w->about[number], m->decided.verdict);
    if (m->type == WIRE_OUTCOME_IS && m->outcome_is.outcome == TX_OUTCOME_COMMITTED)
        note_verdict(w, &w->about[number], VERDICT_COMMIT);
    if (m->type == WIRE_OUTCOME_IS && m->outcome_is.outcome == TX_OUTCOME_ABORTED)
        note_verdict(w, &w->about[number], VERDICT_ABORT);
    buf_release(&b);
}

/* The log */

static void on_propose(void *ctx, uint8_t *entry, size_t len, uint64_t proposal_id)
{
    struct world *w = ctx;

    fuzz_check(w->n_entries < ENTRIES);
    w->entries[w->n_entries++] = (struct entry){entry, len, proposal_id};
}

static void end_entry(struct world *w, bool committed)
{
    struct entry e = w->entries[0];

    memmove(&w->entries[0], &w->entries[1], --w->n_entries * sizeof e);
    if (committed)
        fuzz_check(leader_apply(w->d, w->now, ++w->index, e.data, e.len, NULL) == 0);
    leader_proposed(w->d, w->now, e.proposal_id, committed);
    free(e.data);
}

static void turn(struct world *w)
{
    leader_flush(w->d, w->now);
    while (w->n_entries > 0)
        end_entry(w, true);
    leader_flush(w->d, w->now);
}

static void lead(struct world *w)
{
    static const struct leader_options options = {
        .deadlock_timeout_ms = 1000, .snapshot_clients = "shop", .node_id = NODE, .address = "tcp://h:1"};
    static const uint64_t members[] = {NODE};
    const struct leader_ops ops = {.ctx = w, .reply = on_reply, .propose = on_propose};

    fuzz_check(leader_new(&w->d, FUZZ_GROUP, &options, &ops, NULL) == TX_OK);
    leader_set_role(w->d, w->now, wall(w), true, NODE);
    leader_set_members(w->d, w->now, members, 1);
}

static void forget_entries(struct world *w)
{
    for (size_t i = 0; i < w->n_entries; i++)
        free(w->entries[i].data);
    w->n_entries = 0;
}

static void fail_over(struct world *w)
{
    struct buf state;

    buf_init(&state);
    leader_snapshot(w->d, &state);
    leader_free(w->d);
    forget_entries(w);
    lead(w);
    leader_set_role(w->d, w->now, wall(w), false, 0);
    fuzz_check(leader_restore(w->d, state.data, state.len, NULL) == 0);
    leader_set_role(w->d, w->now, wall(w), true, NODE);
    buf_release(&state);
}

/* Requests */

/* Maps an id into the range in use, because most mutated ids would match no transaction. */
static struct txid near_id(const struct world *w, struct txid id)
{
    const struct session *s;

    id.group = FUZZ_GROUP;
    id.session = 1 + (id.session + SESSIONS - 1) % SESSIONS;
    id.sequence = 1 + (id.sequence + SEQUENCES - 1) % SEQUENCES;
    s = ledger_session(leader_ledger(w->d), id.session);
    if (s != NULL)
        id.nonce = s->nonce;
    return id;
}

/* Returns the key pair of the sender that opened the session, or NULL. */
static const struct identity *identity_of(const struct world *w, uint64_t session)
{
    const struct ledger *l = leader_ledger(w->d);
    const struct session *s = ledger_session(l, session);
    const struct ledger_key *owner = s == NULL ? NULL : ledger_get_key(l, s->owner);

    for (unsigned who = 1; owner != NULL && who < SENDERS; who++) {
        if (key_equal(owner->key, fuzz_identity(who)->public_key))
            return fuzz_identity(who);
    }
    return NULL;
}

/* Signs the context if its signature begins with a zero. */
static void bring_join_near(struct world *w, struct wire_join *j)
{
    struct call_context c;

    j->id = near_id(w, j->id);
    if (!call_context_parse(j->context, &c))
        return;
    c.id = near_id(w, c.id);
    c.signer = near_id(w, (struct txid){.session = c.signer}).session;
    if (c.signature[0] == 0 && identity_of(w, c.signer) != NULL)
        call_context_sign(&c, identity_of(w, c.signer)->secret_key);
    call_context_format(&c, w->context);
    j->context = w->context;
}

static void bring_near(struct world *w, struct wire_message *m)
{
    struct txid id;

    switch (m->type) {
    case WIRE_DECIDE:
        m->decide.id = near_id(w, m->decide.id);
        break;
    case WIRE_PAUSE:
        m->pause.index = m->pause.index != 0 ? w->held_index : 0;
        break;
    case WIRE_RESOLVED:
    case WIRE_OUTCOME:
        m->outcome.id = near_id(w, m->outcome.id);
        break;
    case WIRE_LOCK:
        m->lock.id = near_id(w, m->lock.id);
        break;
    case WIRE_DELEGATION:
        m->delegation.id = near_id(w, m->delegation.id);
        break;
    case WIRE_JOIN:
        bring_join_near(w, &m->join);
        break;
    case WIRE_VOTING:
        m->voting.id = near_id(w, m->voting.id);
        m->voting.root = near_id(w, m->voting.root);
        break;
    case WIRE_HEARTBEAT:
    case WIRE_CLOSE_SESSION:
        id = near_id(w, (struct txid){.session = m->heartbeat.session, .sequence = 1});
        m->heartbeat.session = id.session;
        m->heartbeat.nonce = id.nonce;
        break;
    case WIRE_PULL:
        for (size_t i = 0; i < m->pull.n_reports; i++)
            scratch.reports[i].id =
                scratch.reports[i].kind == REPORT_ANSWER ? w->question : near_id(w, scratch.reports[i].id);
        break;
    default:
        break;
    }
}

static struct txid about(const struct wire_message *m)
{
    switch (m->type) {
    case WIRE_DECIDE:
        return m->decide.id;
    case WIRE_RESOLVED:
    case WIRE_OUTCOME:
        return m->outcome.id;
    case WIRE_LOCK:
        return m->lock.id;
    case WIRE_DELEGATION:
        return m->delegation.id;
    case WIRE_JOIN:
        return m->join.id;
    case WIRE_VOTING:
        return m->voting.id;
    default:
        return (struct txid){0};
    }
}

static uint64_t session_of(const struct wire_message *m)
{
    if (m->type == WIRE_HEARTBEAT || m->type == WIRE_CLOSE_SESSION)
        return m->heartbeat.session;
    return about(m).session;
}

static bool is_request(const struct wire_message *m)
{
    return wire_is_for_coordinator(m->type) && m->type != WIRE_ADMIN; /* as leader_request() requires */
}

/* Only the key that opened a session, or another key with the same name, may use the session. */
static void check_permitted(const struct world *w, const struct sender *sender, uint64_t session)
{
    const struct ledger *l = leader_ledger(w->d);
    const struct session *s = ledger_session(l, session);
    const struct ledger_key *owner = s == NULL ? NULL : ledger_get_key(l, s->owner);

    if (sender->key != NULL && owner != NULL)
        fuzz_check(strcmp(owner->name, sender->name) == 0);
}

/* A sender without a key stands for an insecure group, which checks no signature. */
static void note_join(const struct world *w, struct join *j, const char *context, bool is_secure)
{
    const struct identity *signer;

    if (!call_context_parse(context, &j->context)) {
        j->context.signer = 0;
        return;
    }
    signer = identity_of(w, j->context.signer);
    j->is_forged = is_secure && signer != NULL && !call_context_verify(&j->context, signer->public_key);
}

static void serve(struct world *w, uint8_t who, const struct wire_message *m)
{
    static const struct keyring no_file;
    const uint8_t *key = fuzz_identity(who % SENDERS)->public_key;
    struct sender sender = {.key = NULL};
    uint32_t number = w->asked++;
    struct reply_to from = {.connection = number + 1ULL, .request = number};

    w->about[number] = about(m);
    if (m->type == WIRE_JOIN)
        note_join(w, &w->joins[number], m->join.context, who % SENDERS != 0);
    if (who % SENDERS != 0 && !authorize_sender(leader_ledger(w->d), &no_file, key, &sender))
        return;
    if (authorize_request(leader_ledger(w->d), &sender, m, NULL) != TX_OK)
        return;
    check_permitted(w, &sender, session_of(m));
    leader_request(w->d, w->now, wall(w), &sender, &from, m);
}

/*
 * Reads a byte (the sender, whether to map ids, whether the loop iteration ends), then length, type and body.
 */
static void step_request(struct world *w, struct cur *c)
{
    uint8_t who = cur_u8(c), type;
    size_t len = cur_u16(c), n;
    struct wire_message m;
    uint8_t *body, *message;

    type = cur_u8(c);
    body = fuzz_bytes(c, &len);
    message = fuzz_wire_message(type, body, len, &n);
    if (wire_decode(&m, message, n, &scratch, NULL) == TX_OK && is_request(&m)) {
        if ((who & 0x80) == 0)
            bring_near(w, &m);
        serve(w, who & 0x3f, &m);
        if ((who & 0x40) == 0)
            turn(w);
    }
    free(message);
    free(body);
}

static void step(struct world *w, struct cur *c)
{
    switch (cur_u8(c) % 8) {
    case 0:
    case 1:
    case 2:
        step_request(w, c);
        break;
    case 3:
        w->now += 100 * (uint64_t)cur_u8(c);
        leader_tick(w->d, w->now, wall(w));
        turn(w);
        break;
    case 4:
        leader_flush(w->d, w->now);
        if (w->n_entries > 0)
            end_entry(w, cur_u8(c) % 2 == 0);
        break;
    case 5:
        fail_over(w);
        break;
    case 6:
        leader_set_role(w->d, w->now, wall(w), false, 0);
        forget_entries(w);
        leader_set_role(w->d, w->now, wall(w), true, NODE);
        break;
    default:
        turn(w);
        break;
    }
}

/*
 * Sets up two clients, two agents and an operator. One agent is limited to one resource. Sender 0 has no key.
 */
static void begin(struct world *w)
{
    struct record keys[] = {
        {.type = RECORD_ADD_KEY, .key = {{0}, "shop", ROLE_CLIENT, ""}},
        {.type = RECORD_ADD_KEY, .key = {{0}, "till", ROLE_CLIENT, ""}},
        {.type = RECORD_ADD_KEY, .key = {{0}, "bank", ROLE_AGENT, "*"}},
        {.type = RECORD_ADD_KEY, .key = {{0}, "other", ROLE_AGENT, "b"}},
        {.type = RECORD_ADD_KEY, .key = {{0}, "ops", ROLE_OPERATOR, ""}},
        {.type = RECORD_DECLARE_RESOURCE, .resource = {"b", "mariadb", "host=h"}},
    };
    struct buf entry;

    w->now = 1000;
    lead(w);
    buf_init(&entry);
    record_begin(&entry);
    for (unsigned i = 0; i < sizeof keys / sizeof *keys; i++) {
        if (keys[i].type == RECORD_ADD_KEY)
            memcpy(keys[i].key.key, fuzz_identity(i + 1)->public_key, KEY_SIZE);
        record_append(&entry, &keys[i]);
    }
    fuzz_check(!entry.failed);
    turn(w);
    fuzz_check(leader_apply(w->d, w->now, ++w->index, entry.data, entry.len, NULL) == 0);
    buf_release(&entry);
}

void fuzz_leader_run(const uint8_t *data, size_t len)
{
    struct world *w = calloc(1, sizeof *w);
    struct cur c;

    fuzz_check(w != NULL);
    begin(w);
    cur_init(&c, data, len);
    for (unsigned i = 0; i < STEPS && c.p < c.end; i++)
        step(w, &c);
    turn(w);
    fuzz_ledger_check(leader_ledger(w->d));
    leader_free(w->d);
    free(w);
}

/* Seeds */

enum { SHOP = 1, TILL, BANK, OTHER };

static void put_request(struct buf *to, uint8_t who, const struct wire_message *m)
{
    struct buf b;

    buf_init(&b);
    fuzz_wire_put_body(&b, m);
    buf_put_u8(to, 0);
    buf_put_u8(to, who);
    buf_put_u16(to, (uint16_t)(b.len - 1));
    buf_put_bytes(to, b.data, b.len);
    buf_release(&b);
}

static void put_time(struct buf *to, uint8_t tenths)
{
    buf_put_u8(to, 3);
    buf_put_u8(to, tenths);
}

static void put_begin(struct buf *to)
{
    static const struct wire_resource resources[] = {
        {.name = "a", .kind = "postgresql", .up = 1},
        {.name = "b", .by_registry = 1, .kind = "postgresql", .up = 1}};
    const struct wire_message open = {WIRE_OPEN_SESSION, .open_session = {5, 3000, 6000, "shop", 0}};
    struct wire_message pull = {
        WIRE_PULL, .pull = {1, 1, "bank", "tcp://h:1", 2, resources, 0, NULL, .availability = {1000, 1, 0}}};
    struct buf list = {0};

    (void)wire_unprepared_put(&list, &(struct wire_unprepared){{FUZZ_GROUP, 1, 1, 5}, 2, 1500, "b", "order 1"});
    pull.pull.unprepared = (struct wire_list){list.data, list.len};
    put_request(to, BANK, &pull);
    buf_release(&list);
    put_request(to, SHOP, &open);
}

static void put_decide(struct buf *to, uint64_t sequence, uint8_t kind, uint8_t verdict)
{
    const bool staged = verdict == VERDICT_STAGED;
    const struct branch_ref branches[] = {
        {1, kind, "a", staged ? "pid=7 start=5" : "xid=7", NULL, NULL, RANK_WRITER, NULL, NULL},
        {2, kind, "b", staged ? "pid=8 start=6" : NULL, NULL, NULL, RANK_WRITER, NULL, NULL}};
    const struct wire_message m = {WIRE_DECIDE, .decide = {.id = {FUZZ_GROUP, 1, sequence, 5},
                                                           .verdict = verdict,
                                                           .wait = WAIT_COMPLETED,
                                                           .n_branches = 2,
                                                           .branches = branches}};

    put_request(to, SHOP, &m);
}

static void put_report(struct buf *to, uint64_t number, uint64_t sequence, uint8_t kind)
{
    const struct wire_report reports[] = {
        {kind, {FUZZ_GROUP, 1, sequence, 5}, 1, "a", 60000, "xid=7", "text", {0}},
        {kind, {FUZZ_GROUP, 1, sequence, 5}, 2, "b", 60000, NULL, "text", {0}}};
    const struct wire_message m = {
        WIRE_PULL, .pull = {1, number, "bank", "tcp://h:1", 0, NULL, 2, reports, .availability = {1000, 1, 0}}};

    put_request(to, BANK, &m);
}

static void put_outcome(struct buf *to, uint64_t sequence)
{
    const struct wire_message m = {WIRE_OUTCOME, .outcome = {{FUZZ_GROUP, 1, sequence, 5}}};

    put_request(to, SHOP, &m);
}

static void put_beat(struct buf *to, enum wire_type type)
{
    static const struct range range = {1, 1};
    const struct wire_message m = {type, .heartbeat = {1, 5, {1, 1, &range, &range}, 0, NULL, {NULL, 0}}};

    put_request(to, SHOP, &m);
}

static void seed_direct(struct buf *b)
{
    put_begin(b);
    put_decide(b, 1, BRANCH_DIRECT, VERDICT_COMMIT);
    put_beat(b, WIRE_HEARTBEAT);
    put_decide(b, 2, BRANCH_DIRECT, VERDICT_ABORT);
    buf_put_u8(b, 5);
    put_outcome(b, 1);
    put_beat(b, WIRE_CLOSE_SESSION);
}

static void seed_remote(struct buf *b)
{
    put_begin(b);
    put_decide(b, 1, BRANCH_REMOTE, VERDICT_COMMIT);
    put_report(b, 2, 1, REPORT_PREPARED);
    put_report(b, 3, 1, REPORT_COMMITTED);
    put_decide(b, 2, BRANCH_REMOTE, VERDICT_COMMIT);
    put_report(b, 4, 2, REPORT_REFUSED);
    put_outcome(b, 2);
    put_report(b, 5, 3, REPORT_FOUND);
    put_time(b, 100);
    put_report(b, 6, 3, REPORT_HEURISTIC_COMMIT);
}

/* A seed in which the session of staged transactions closes, and agents inspect them across a failover. */
static void seed_staged(struct buf *b)
{
    put_begin(b);
    put_decide(b, 1, BRANCH_DIRECT, VERDICT_STAGED);
    put_decide(b, 1, BRANCH_DIRECT, VERDICT_COMMIT);
    put_decide(b, 2, BRANCH_DIRECT, VERDICT_STAGED);
    put_report(b, 2, 2, REPORT_FOUND);
    put_decide(b, 3, BRANCH_DIRECT, VERDICT_STAGED);
    put_decide(b, 4, BRANCH_DIRECT, VERDICT_STAGED);
    put_beat(b, WIRE_CLOSE_SESSION);
    put_report(b, 3, 3, REPORT_PREPARED);
    buf_put_u8(b, 5);
    put_report(b, 4, 4, REPORT_REFUSED);
    put_outcome(b, 4);
}

static void put_lock(struct buf *to, uint64_t sequence, uint8_t op)
{
    const struct wire_message m = {WIRE_LOCK, .lock = {{FUZZ_GROUP, 1, sequence, 5}, {op, 0, 1, 1, 0, "a"}}};

    put_request(to, SHOP, &m);
}

static void seed_locks(struct buf *b)
{
    put_begin(b);
    put_lock(b, 1, LOCK_TRY);
    put_lock(b, 2, LOCK_ACQUIRE);
    put_lock(b, 2, LOCK_AWAIT_GRANT);
    put_decide(b, 1, BRANCH_DIRECT, VERDICT_COMMIT);
    put_lock(b, 1, LOCK_FINISHED);
    buf_put_u8(b, 5);
    put_lock(b, 2, LOCK_AWAIT_LOSS);
    put_beat(b, WIRE_CLOSE_SESSION);
}

static void put_hold(struct buf *to, uint64_t token, bool begins)
{
    static const char *const resources[] = {"b"};

    put_request(to, SHOP, &(struct wire_message){WIRE_PAUSE, .pause = {token, !begins, begins, resources}});
}

/* The first hold delays a commit. The second waits for that commit's branches, and loses its leader. */
static void seed_holds(struct buf *b)
{
    put_begin(b);
    put_hold(b, 1, true);
    put_decide(b, 1, BRANCH_DIRECT, VERDICT_COMMIT);
    put_hold(b, 1, false);
    put_hold(b, 2, true);
    put_request(b, SHOP, &(struct wire_message){WIRE_RESOLVED, .outcome = {{FUZZ_GROUP, 1, 1, 5}}});
    put_decide(b, 2, BRANCH_DIRECT, VERDICT_STAGED);
    buf_put_u8(b, 6);
    put_hold(b, 2, false);
}

static void seed_delegations(struct buf *b)
{
    struct wire_message m = {
        WIRE_DELEGATION,
        .delegation = {
            DELEGATION_OP_LOOK_UP, {FUZZ_GROUP, 1, 1, 5}, 1, "a", "7/1 a", 7, 5, 3, 9, "7", "1/1", 1}};
    const struct wire_message pull = {WIRE_PULL, .pull = {1, 9, "bank", .availability = {250, 1, 0}}};

    put_begin(b);
    put_request(b, BANK, &pull);
    put_request(b, SHOP, &m);
    put_report(b, 10, 1, REPORT_ANSWER);
    m.delegation.op = DELEGATION_OP_CANCEL;
    put_request(b, SHOP, &m);
    put_time(b, 200);
}

/* The agent reports its server for resource "a", and answers the newest question. */
static void put_server(struct buf *to, const char *agent, uint64_t run, enum standing standing,
                       const char *answer)
{
    const struct wire_resource a = {.name = "a",
                                    .kind = "postgresql",
                                    .up = 1,
                                    .checks_lineage = 1,
                                    .server = {run, 1},
                                    .generation = run,
                                    .standing = (uint8_t)standing};
    const struct wire_report report = {.kind = REPORT_ANSWER, .resource = "a", .text = answer};
    const struct wire_message m = {WIRE_PULL, .pull = {1, 2, agent, "tcp://h:1", 1, &a, answer != NULL, &report,
                                                       .availability = {1000, 1, 0}}};

    put_request(to, BANK, &m);
}

/* A second agent reaches another server. Under the next leader, the first one reaches a lagging standby. */
static void seed_servers(struct buf *b)
{
    put_begin(b);
    put_server(b, "bank", 1, STANDING_UNCHECKED, NULL);
    put_decide(b, 1, BRANCH_DIRECT, VERDICT_COMMIT);
    put_report(b, 2, 1, REPORT_COMMITTED);
    put_server(b, "bank", 1, STANDING_PRIMARY, "{\"position\":\"p\"}");
    put_server(b, "second", 2, STANDING_UNCHECKED, NULL);
    put_server(b, "bank", 1, STANDING_PRIMARY, "{\"position\":\"p\"}");
    buf_put_u8(b, 5);
    put_server(b, "second", 2, STANDING_OTHER, NULL);
    put_server(b, "bank", 1, STANDING_PRIMARY, NULL);
    put_server(b, "bank", 3, STANDING_UNCHECKED, NULL);
    put_server(b, "bank", 3, STANDING_UNCHECKED, "{\"position\":\"q\",\"successor\":true,\"lacks\":\"p\"}");
    put_time(b, 5);
}

/* The service has session 2, and `sequence` is its own id for the join. */
static void put_join(struct buf *to, uint64_t sequence, uint64_t call, const char *callers)
{
    const struct call_context c = {{FUZZ_GROUP, 1, 1, 5}, 1, call, 0, WALL * 1000ULL + 6000, "stock", {0}};
    char text[CALL_CONTEXT_SIZE];

    call_context_format(&c, text);
    put_request(to, TILL,
                &(struct wire_message){WIRE_JOIN, .join = {{FUZZ_GROUP, 2, sequence, 6}, text, callers}});
}

/* A join is sent again, duplicated under the same leader and under the next, and arrives after the decision. */
static void seed_joins(struct buf *b)
{
    const struct branch_ref branch = {2 * JOINED_FIRST, BRANCH_DIRECT, "a", "xid=7", .service = "stock"};
    const struct wire_report found = {REPORT_FOUND, {FUZZ_GROUP, 1, 1, 5}, 3 * JOINED_FIRST, "a", .age_ms = 1};
    const struct wire_message decide = {WIRE_DECIDE, .decide = {.id = {FUZZ_GROUP, 1, 1, 5},
                                                                .verdict = VERDICT_COMMIT,
                                                                .n_branches = 1,
                                                                .branches = &branch}};

    put_begin(b);
    put_request(b, TILL, &(struct wire_message){WIRE_OPEN_SESSION, .open_session = {6, 3000, 6000, "till", 0}});
    for (int i = 0; i < 3; i++)
        put_join(b, 1, 1, NULL);
    put_join(b, 2, 1, NULL);
    put_join(b, 3, 2, "till");
    put_join(b, 4, 2, "till,shop");
    buf_put_u8(b, 5);
    for (int i = 0; i < 2; i++)
        put_join(b, 5, 1, NULL);
    put_request(b, SHOP, &decide);
    put_request(b, BANK,
                &(struct wire_message){WIRE_PULL, .pull = {1, 2, "bank", "tcp://h:1", 0, NULL, 1, &found,
                                                           .availability = {1000, 1, 0}}});
    put_join(b, 6, 3, NULL);
}

static void seed_stranger(struct buf *b)
{
    const struct wire_message open = {WIRE_OPEN_SESSION, .open_session = {6, 3000, 6000, "till", 0}};
    const struct wire_message locate = {WIRE_LOCATE, .locate = {.resource = "b"}};

    put_begin(b);
    put_request(b, TILL, &open);
    put_request(b, TILL, &locate);
    put_decide(b, 1, BRANCH_DIRECT, VERDICT_COMMIT);
    b->data[b->len - 1] = 0;
    put_time(b, 200);
    put_time(b, 200);
    buf_put_u8(b, 6);
    put_outcome(b, 1);
    put_request(b, OTHER, &locate);
}

void fuzz_leader_seed(struct fuzz_sink *to)
{
    static void (*const seeds[])(struct buf *) = {seed_direct,      seed_remote,  seed_staged,
                                                  seed_locks,       seed_holds,   seed_stranger,
                                                  seed_delegations, seed_servers, seed_joins};
    struct buf b;

    for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++) {
        buf_init(&b);
        seeds[i](&b);
        fuzz_put_buf(to, &b);
    }
}
