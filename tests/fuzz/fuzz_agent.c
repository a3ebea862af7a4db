/*
 * fuzz_agent: fuzzes a whole agent (agent.h). Coordinators, applications and resources may send anything at any
 * time. fuzz_net.h provides the network and the loop, and fuzz_agent_rm.c the resources.
 *
 * Input: steps: messages from two coordinators and from clients with three keys (see fuzz_wire.h), answers of
 * the resources, time, broken connections and manual interventions.
 * Checks: the agent sends well-formed messages. It prepares, commits or rolls back only on an authorized order.
 * It never changes its vote, and its reports match the state of the resource.
 */
#include <stdlib.h>
#include <string.h>

#include "participant/agent/agent.h"
#include "tests/fuzz/fuzz_agent.h"
#include "tests/fuzz/fuzz_net.h"
#include "tests/fuzz/fuzz_wire.h"
#include "tests/fuzz/targets.h"

enum { STEPS = 96, ASKED = 2 * STEPS, COORDINATORS = 2, KEYS = 3, STATEMENTS = 4 };

static const char *const coordinators[COORDINATORS] = {"tcp://c:1", "tcp://d:1"};
static const char here[] = "tcp://a:1";
static const uint8_t keys[KEYS][KEY_SIZE] = {{1}, {2}, {3}};
static const struct wire_client_key clients[KEYS] = {
    {keys[0], "shop", "*"}, {keys[1], "shop", "*"}, {keys[2], "till", "*"}};
static const unsigned speakers[KEYS] = {BY_SHOP, BY_SHOP, BY_TILL};
static const char *const owners[] = {NULL, "shop", "till", "nobody"};
static const unsigned owner_bits[] = {BY_ANYBODY, BY_SHOP, BY_TILL, 0};
static const char *const resources[] = {"a", "b"};

struct question {
    uint8_t op; /* enum wire_finish_op; 0: a statement */
    struct fuzz_branch *branch;
    char evidence[EVIDENCE_LIMIT + 1];
};

static struct {
    struct agent *agent;
    uint32_t last[COORDINATORS]; /* the id of the latest request to each coordinator */
    size_t leads;                /* the coordinator that claims to lead, or COORDINATORS for none */
    struct question asked[ASKED];
    uint32_t n_asked;
    uint8_t owners[FUZZ_AGENT_SEQUENCES]; /* 1 + an index into the global `owners`; 0 if not yet set */
    uint64_t marks[FUZZ_AGENT_SEQUENCES]
                  [FUZZ_AGENT_BRANCHES]; /* sent with the last statement and its duplicates */
    bool stopped;
} world;

static struct wire_scratch scratch, sent_scratch;

/* the agent's reports to the coordinators */

/*
 * Returns whether a report matches the resource. A branch reported as prepared may since have obeyed an order.
 */
static bool is_true(const struct fuzz_branch *b, uint8_t kind)
{
    switch (kind) {
    case REPORT_PREPARED:
        return b->truth == TRUTH_PREPARED || (b->truth == TRUTH_COMMITTED && b->commit_delivered) ||
               (b->truth == TRUTH_ROLLED_BACK && b->rollback_delivered);
    case REPORT_READ_ONLY:
        return b->truth == TRUTH_READ_ONLY;
    case REPORT_COMMITTED:
        return b->truth == TRUTH_COMMITTED || b->truth == TRUTH_READ_ONLY;
    case REPORT_REFUSED:
        if ((b->truth == TRUTH_PREPARED || (b->truth == TRUTH_COMMITTED && b->commit_delivered)) &&
            (b->prepare_delivered & (b->owner | BY_ANYBODY)) == 0)
            return true; /* another client's last statement has prepared it */
        /* fallthrough */
    case REPORT_ROLLED_BACK:
        return b->truth == TRUTH_NONE || b->truth == TRUTH_ROLLED_BACK || b->truth == TRUTH_READ_ONLY;
    default:
        return true;
    }
}

/* A no may follow a yes only after an order to roll back. */
static void check_vote(struct fuzz_branch *b, uint8_t kind)
{
    b->voted[kind] = true;
    fuzz_check(!b->voted[REPORT_READ_ONLY] || !b->voted[REPORT_PREPARED]);
    fuzz_check(kind != REPORT_PREPARED || !b->voted[REPORT_REFUSED] || b->rollback_delivered);
    fuzz_check(kind != REPORT_REFUSED || !b->voted[REPORT_PREPARED] || b->rollback_delivered);
}

static void check_report(const struct wire_report *r)
{
    struct fuzz_branch *b = fuzz_branch_of(&r->id, r->branch);

    if (r->kind == REPORT_ANSWER)
        return;
    fuzz_check(b != NULL);
    if (b->by_hand)
        return;
    fuzz_check(is_true(b, r->kind));
    if (r->kind <= REPORT_REFUSED)
        check_vote(b, r->kind);
}

static void located(unsigned line, uint32_t id)
{
    const struct wire_message m = {
        WIRE_LOCATED, .located = {.n_agents = 1, .agents = &(struct wire_located_agent){here, NULL, 1}}};
    struct buf b;

    buf_init(&b);
    fuzz_check(wire_encode(&m, &b) == TX_OK);
    (void)fuzz_net_deliver(line, id, NULL, b.data, b.len);
    buf_release(&b);
}

static bool on_sent(void *ctx, unsigned line, uint32_t id, const void *data, size_t len)
{
    struct wire_message m;

    (void)ctx;
    fuzz_check(wire_decode(&m, data, len, &sent_scratch, NULL) == TX_OK);
    fuzz_check(m.type == WIRE_PULL || m.type == WIRE_LOCATE);
    for (size_t i = 0; i < COORDINATORS; i++) {
        if (strcmp(fuzz_net_address(line), coordinators[i]) != 0)
            continue;
        world.last[i] = id;
        if (m.type == WIRE_LOCATE && i == world.leads)
            located(line, id);
    }
    for (size_t i = 0; m.type == WIRE_PULL && i < m.pull.n_reports; i++)
        check_report(&m.pull.reports[i]);
    return true;
}

/* the agent's answers to applications */

static void check_finished(const struct question *q, const struct wire_finished *f)
{
    struct fuzz_branch *b = q->branch;
    enum truth truth =
        q->op == FINISH_STATUS || q->op == FINISH_ONE_PHASE ? fuzz_rm_proved(q->evidence) : TRUTH_NONE;

    if (q->op == FINISH_EVIDENCE && f->code == TX_OK) {
        b->proved = true;
        snprintf(b->evidence, sizeof b->evidence, "%s", f->evidence != NULL ? f->evidence : "");
    }
    if (b->by_hand)
        return;
    if (q->op == FINISH_STATUS && f->code == TX_OK)
        fuzz_check(truth == TRUTH_COMMITTED);
    if (q->op == FINISH_ONE_PHASE && f->code == TX_OK)
        fuzz_check(b->truth == TRUTH_COMMITTED);
    if (q->op != FINISH_EVIDENCE && f->code == TX_EROLLBACK)
        fuzz_check(truth != TRUTH_COMMITTED && (q->op == FINISH_STATUS || b->truth != TRUTH_COMMITTED));
    if (q->op == FINISH_ROLLBACK && f->code == TX_OK)
        fuzz_check(b->truth != TRUTH_COMMITTED && b->truth != TRUTH_PREPARED);
}

static void on_replied(void *ctx, const struct reply_to *to, const void *data, size_t len)
{
    struct wire_message m;
    struct wire_chunk chunk;
    uint32_t number;

    (void)ctx;
    if (chunk_decode(&chunk, data, len))
        return;
    fuzz_check(wire_decode(&m, data, len, &sent_scratch, NULL) == TX_OK);
    fuzz_check(m.type == WIRE_ROWS || m.type == WIRE_FINISHED || m.type == WIRE_ERROR);
    number = to->request;
    fuzz_check(number < world.n_asked);
    if (m.type == WIRE_FINISHED && world.asked[number].branch != NULL)
        check_finished(&world.asked[number], &m.finished);
}

/* messages */

/* Maps an id into the range in use, because most mutated ids would match no transaction. */
static struct txid near_id(struct txid id, uint8_t flags)
{
    id.group = (flags & 0x40) != 0 ? id.group : FUZZ_AGENT_GROUP;
    id.session = 1;
    id.sequence = 1 + (id.sequence + FUZZ_AGENT_SEQUENCES - 1) % FUZZ_AGENT_SEQUENCES;
    id.nonce = FUZZ_AGENT_NONCE;
    return id;
}

static uint16_t near_branch(uint16_t branch)
{
    return (uint16_t)(1 + (branch + FUZZ_AGENT_BRANCHES - 1) % FUZZ_AGENT_BRANCHES);
}

/* Generations are random. So 1 and 2 stand for the resources' present ones. */
static uint64_t near_generation(uint64_t generation)
{
    return generation == 1 || generation == 2 ? agent_generation(&world.agent->resources[generation - 1])
                                              : generation;
}

static void near_item(struct wire_task *item, uint8_t flags)
{
    item->id = near_id(item->id, flags);
    item->branch = near_branch(item->branch);
    item->resource = resources[strcmp(item->resource, "b") == 0];
    item->generation = near_generation(item->generation);
    if (item->kind == TASK_PREPARE) {
        uint8_t *owner = &world.owners[item->id.sequence - 1]; /* a transaction's owner never changes */

        if (*owner == 0)
            *owner = item->owner == NULL ? 1 : *item->owner == 's' ? 2 : *item->owner == 't' ? 3 : 4;
        item->owner = owners[*owner - 1];
    }
}

static void near_work(struct wire_work *w, uint8_t flags)
{
    w->group = (flags & 0x20) != 0 ? w->group : FUZZ_AGENT_GROUP;
    for (size_t i = 0; i < w->n_items; i++)
        near_item(&scratch.items[i], flags);
    for (size_t i = 0; i < w->n_definitions; i++)
        scratch.definitions[i].name = resources[*scratch.definitions[i].name != 'a'];
    for (size_t i = 0; i < w->n_standings; i++)
        scratch.standings[i].generation = near_generation(scratch.standings[i].generation);
    w->n_clients = w->keys_version == 0 ? 0 : (flags & 0x10) != 0 ? 1 : KEYS;
    w->clients = clients;
}

/* Records the leader's orders, which permit the agent to act on these branches. */
static void allow(const struct wire_work *w)
{
    for (size_t i = 0; i < w->n_items; i++) {
        const struct wire_task *item = &w->items[i];
        struct fuzz_branch *b = fuzz_branch_of(&item->id, item->branch);

        if (b == NULL)
            continue;
        b->commit_delivered |= item->kind == TASK_COMMIT;
        b->rollback_delivered |= item->kind == TASK_ROLLBACK;
        for (size_t k = 0; item->kind == TASK_PREPARE && k < sizeof owners / sizeof *owners; k++) {
            if (item->owner == owners[k])
                b->prepare_delivered |= owner_bits[k];
        }
    }
}

static bool leads(size_t coordinator)
{
    const struct coordinator_conn *leader = world.agent->coordinator.leader;

    return leader != NULL && strcmp(leader->known.address, coordinators[coordinator]) == 0;
}

/* Reads a message's type and body from the input (fuzz_wire.h). Returns whether it decodes. */
static bool read_message(struct cur *c, struct wire_message *m, uint8_t **message, size_t *n)
{
    uint8_t type = cur_u8(c), *body;
    size_t len = cur_u16(c);

    body = fuzz_bytes(c, &len);
    *message = fuzz_wire_message(type, body, len, n);
    free(body);
    return wire_decode(m, *message, *n, &scratch, NULL) == TX_OK;
}

static void deliver(unsigned line, uint32_t id, const uint8_t *key, const struct wire_message *m,
                    const uint8_t *message, size_t n)
{
    struct buf again;

    buf_init(&again);
    if (m == NULL)
        (void)fuzz_net_deliver(line, id, key, message, n);
    else if (wire_encode(m, &again) == TX_OK)
        (void)fuzz_net_deliver(line, id, key, again.data, again.len);
    buf_release(&again);
    fuzz_net_turn();
}

static void step_coordinator(struct cur *c)
{
    uint8_t flags = cur_u8(c), *message;
    size_t who = flags % COORDINATORS, n;
    struct wire_message m;
    bool good = read_message(c, &m, &message, &n), work = good && m.type == WIRE_WORK;

    if (work)
        near_work(&m.work, flags);
    if (work && leads(who) && m.work.group == FUZZ_AGENT_GROUP)
        allow(&m.work);
    deliver(fuzz_net_find(coordinators[who]), world.last[who], NULL, work ? &m : NULL, message, n);
    free(message);
}

static void near_finish(struct wire_finish *f, uint8_t flags, struct question *q)
{
    f->id = near_id(f->id, flags);
    f->branch = near_branch(f->branch);
    f->resource = resources[strcmp(f->resource, "b") == 0];
    q->op = f->op;
    q->branch = fuzz_branch_of(&f->id, f->branch);
    if (q->branch != NULL && (flags & 0x80) == 0 && (f->op == FINISH_ONE_PHASE || f->op == FINISH_STATUS))
        f->evidence = *q->branch->evidence != '\0' ? q->branch->evidence : NULL;
    snprintf(q->evidence, sizeof q->evidence, "%s", f->evidence != NULL ? f->evidence : "");
    if (q->branch != NULL && q->op == FINISH_ONE_PHASE && q->branch->proved &&
        strcmp(q->evidence, q->branch->evidence) == 0)
        q->branch->one_phase_asked = true;
}

/*
 * A client may roll back a branch that its last statement prepared, until the coordinator knows of the branch.
 */
static void undo(struct fuzz_branch *b, unsigned speaker)
{
    if (b != NULL && b->last && b->owner == speaker && b->prepare_delivered == 0 && !b->commit_delivered)
        b->rollback_delivered = true;
}

static void near_exec(struct wire_exec *x, uint8_t flags)
{
    uint64_t *epoch;

    x->id = near_id(x->id, flags);
    x->branch = near_branch(x->branch);
    epoch = &world.marks[x->id.sequence - 1][x->branch - 1];
    if (x->epoch != 0 && (flags & 0x20) == 0) {
        *epoch = *epoch != 0 ? *epoch : branch_table_epoch(&world.agent->branches);
        x->epoch = *epoch;
    }
    x->number = x->number % STATEMENTS;
    x->resource = resources[strcmp(x->resource, "b") == 0];
}

static void step_application(struct cur *c)
{
    uint8_t flags = cur_u8(c), *message;
    unsigned who = flags % 4;
    uint32_t number = world.n_asked++;
    struct wire_message m;
    size_t n;
    bool good = read_message(c, &m, &message, &n), known = false;

    if (good && m.type == WIRE_FINISH)
        near_finish(&m.finish, flags, &world.asked[number]);
    if (good && m.type == WIRE_FINISH && m.finish.op == FINISH_ROLLBACK && who < KEYS)
        undo(fuzz_branch_of(&m.finish.id, m.finish.branch), speakers[who]);
    if (good && m.type == WIRE_EXEC)
        near_exec(&m.exec, flags);
    known = good && (m.type == WIRE_FINISH || m.type == WIRE_EXEC);
    fuzz_agent_speaker = who < KEYS ? speakers[who] : 0;
    deliver(fuzz_net_find(here), number, who < KEYS ? keys[who] : (const uint8_t[KEY_SIZE]){9},
            known ? &m : NULL, message, n);
    fuzz_agent_speaker = 0;
    free(message);
}

/* steps */

static void step_other(struct cur *c)
{
    uint8_t what = cur_u8(c), which = cur_u8(c);

    switch (what % 6) {
    case 0:
        fuzz_net_connect(fuzz_net_find(coordinators[which % COORDINATORS]), (which & 0x80) != 0);
        break;
    case 1:
        fuzz_rm_break(which);
        break;
    case 2:
        fuzz_rm_meddle(which, what / 6);
        break;
    case 3:
        world.leads = which % (COORDINATORS + 1);
        break;
    default:
        fuzz_rm_status(which % 2, (which & 0x80) == 0);
        break;
    }
}

static void step(struct cur *c)
{
    uint8_t what = cur_u8(c) % 8, which;

    switch (what) {
    case 0:
    case 1:
        step_coordinator(c);
        break;
    case 2:
    case 3:
        step_application(c);
        break;
    case 4:
    case 5:
        which = cur_u8(c);
        fuzz_rm_answer(which, cur_u8(c));
        break;
    case 6:
        for (unsigned n = cur_u8(c) % 64; n > 0; n--) {
            fuzz_net_pass(100);
            fuzz_net_turn();
        }
        break;
    default:
        step_other(c);
        break;
    }
    fuzz_net_turn();
}

static void on_stopped(void *arg)
{
    (void)arg;
    world.stopped = true;
}

static const struct rm_ops *find_kind(const char *kind)
{
    return strcmp(kind, fuzz_rm_ops.kind) == 0 ? &fuzz_rm_ops : NULL;
}

static const char *kinds(void)
{
    return fuzz_rm_ops.kind;
}

static void begin(uv_loop_t *loop)
{
    static const struct fuzz_net_ops net = {.sent = on_sent, .replied = on_replied};
    static const struct security security; /* this target does not test authentication */
    static const struct resource_config served[] = {{.name = "a", .ops = &fuzz_rm_ops, .settings = "good"},
                                                    {.name = "b"}};
    const struct agent_options options = {.name = "agent",
                                          .coordinators = "tcp://c:1,tcp://d:1",
                                          .listen = here,
                                          .advertise = here,
                                          .security = &security,
                                          .connections = 4,
                                          .scan_interval_ms = 500,
                                          .n_resources = 2,
                                          .resources = served,
                                          .find_kind = find_kind,
                                          .kinds = kinds};

    memset(&world, 0, sizeof world);
    fuzz_rm_begin();
    fuzz_net_begin(&net);
    world.agent = calloc(1, sizeof *world.agent);
    fuzz_check(world.agent != NULL);
    fuzz_check(agent_open(world.agent, loop, &options, NULL) == TX_OK);
    fuzz_net_turn();
}

void fuzz_agent_run(const uint8_t *data, size_t len)
{
    static uv_loop_t loop; /* a placeholder: fuzz_net.h replaces the loop */
    struct cur c;

    begin(&loop);
    cur_init(&c, data, len);
    for (int i = 0; i < STEPS && c.p < c.end; i++)
        step(&c);
    agent_stop(world.agent, on_stopped, NULL);
    while (!world.stopped) {
        fuzz_rm_answer_all();
        fuzz_net_turn();
    }
    agent_release(world.agent);
    free(world.agent);
    fuzz_net_end();
}

/* seeds */

static void put_message(struct buf *to, uint8_t what, uint8_t flags, const struct wire_message *m)
{
    struct buf b;

    buf_init(&b);
    fuzz_wire_put_body(&b, m);
    buf_put_u8(to, what);
    buf_put_u8(to, flags);
    buf_put_u8(to, b.data[0]);
    buf_put_u16(to, (uint16_t)(b.len - 1));
    buf_put_bytes(to, b.data + 1, b.len - 1);
    buf_release(&b);
}

static void put_bytes(struct buf *to, uint8_t a, uint8_t b, uint8_t c)
{
    buf_put_u8(to, a);
    buf_put_u8(to, b);
    if (a != 6)
        buf_put_u8(to, c);
}

static void put_answer(struct buf *to, uint8_t which, uint8_t how)
{
    put_bytes(to, 4, which, how);
}

static void put_work(struct buf *to, uint8_t kind, uint64_t sequence)
{
    const struct wire_task item = {.kind = kind,
                                   .id = {FUZZ_AGENT_GROUP, 1, sequence, FUZZ_AGENT_NONCE},
                                   .branch = 1,
                                   .branch_kind = BRANCH_REMOTE,
                                   .resource = "a",
                                   .evidence = kind == TASK_COMMIT ? "x1" : NULL,
                                   .text = kind == TASK_INSPECT ? "{\"diagnose\":\"a\"}" : NULL,
                                   .owner = kind == TASK_PREPARE ? "shop" : NULL};
    const struct wire_message m = {
        WIRE_WORK, .work = {.group = FUZZ_AGENT_GROUP, .received = 1, .n_items = 1, .items = &item}};

    put_message(to, 0, 0, &m);
}

/* Sends a verdict on both resources' servers, and a task unless that is NULL. */
static void put_verdict(struct buf *to, uint8_t standing, const struct wire_task *task)
{
    const struct wire_standing standings[] = {{1, standing}, {2, standing}};
    const struct wire_message m = {WIRE_WORK, .work = {.group = FUZZ_AGENT_GROUP,
                                                       .n_items = task != NULL,
                                                       .items = task,
                                                       .n_standings = 2,
                                                       .standings = standings}};

    put_message(to, 0, 0, &m);
}

/* The first coordinator leads, and sends the clients' keys and a resource definition. */
static void put_begin(struct buf *to)
{
    static const struct wire_definition definition = {"b", 7, "fuzz", "good"};
    const struct wire_message said = {
        WIRE_LOCATED, .located = {.n_agents = 1, .agents = &(struct wire_located_agent){"tcp://h:1", NULL, 1}}};
    const struct wire_message work = {WIRE_WORK, .work = {.group = FUZZ_AGENT_GROUP,
                                                          .introduce = 1,
                                                          .n_definitions = 1,
                                                          .definitions = &definition,
                                                          .keys_version = 1,
                                                          .n_clients = KEYS,
                                                          .clients = clients}};

    put_message(to, 0, 0, &said);
    put_bytes(to, 7, 4, 0);
    put_message(to, 0, 0, &work);
    put_bytes(to, 7, 4, 1);
    put_verdict(to, STANDING_PRIMARY, NULL);
    put_bytes(to, 4, 0, 1);
}

static void put_exec_marked(struct buf *to, uint8_t flags, uint64_t sequence, uint32_t number, uint64_t epoch)
{
    const struct wire_message m = {WIRE_EXEC, .exec = {.id = {FUZZ_AGENT_GROUP, 1, sequence, FUZZ_AGENT_NONCE},
                                                       .branch = 1,
                                                       .number = number,
                                                       .timeout_ms = 5000,
                                                       .epoch = epoch,
                                                       .resource = "a",
                                                       .statement = "UPDATE"}};

    put_message(to, 2, flags, &m);
    put_answer(to, 0, 0);
}

static void put_exec(struct buf *to, uint8_t flags, uint64_t sequence, uint32_t number)
{
    put_exec_marked(to, flags, sequence, number, 0);
}

static void put_finish(struct buf *to, uint8_t flags, uint8_t op, uint64_t sequence, const char *evidence)
{
    const struct wire_message m = {
        WIRE_FINISH, .finish = {op, {FUZZ_AGENT_GROUP, 1, sequence, FUZZ_AGENT_NONCE}, 1, "a", evidence}};

    put_message(to, 2, flags, &m);
    put_answer(to, 0, 0);
}

static void seed_commit(struct buf *b)
{
    put_begin(b);
    put_exec(b, 0, 1, 1);
    put_work(b, TASK_PREPARE, 1);
    put_answer(b, 0, 0);
    put_work(b, TASK_COMMIT, 1);
    put_answer(b, 0, 0);
    put_work(b, TASK_INSPECT, 2);
    put_answer(b, 0, 0);
    put_exec(b, 0, 2, 1);
    put_work(b, TASK_ROLLBACK, 2);
    put_answer(b, 0, 0);
    put_bytes(b, 6, 200, 0);
}

static void seed_one_phase(struct buf *b)
{
    put_begin(b);
    put_exec(b, 0, 1, 1);
    put_exec(b, 0, 1, 2);
    put_finish(b, 0, FINISH_EVIDENCE, 1, "statements=2");
    put_finish(b, 0, FINISH_ONE_PHASE, 1, "x2");
    put_finish(b, 0, FINISH_STATUS, 1, "x2");
    put_exec(b, 0, 2, 1);
    put_finish(b, 0, FINISH_ROLLBACK, 2, NULL);
    put_exec(b, 0, 3, 1);
    put_bytes(b, 6, 255, 0);
    put_exec(b, 0, 3, 2);
    put_bytes(b, 6, 255, 0);
}

/* A seed with a rollback after PREPARE, and commit requests with the wrong evidence or from the wrong client.
 */
static void seed_refusals(struct buf *b)
{
    put_begin(b);
    put_exec(b, 0, 1, 1);
    put_work(b, TASK_PREPARE, 1);
    put_answer(b, 0, 0);
    put_work(b, TASK_ROLLBACK, 1);
    put_answer(b, 0, 0);
    put_exec(b, 0, 2, 1);
    put_finish(b, 0, FINISH_EVIDENCE, 2, "statements=1");
    put_finish(b, 0x80, FINISH_ONE_PHASE, 2, "x9");
    put_exec(b, 0, 3, 1);
    put_exec(b, 2, 3, 2);
    put_finish(b, 2, FINISH_ROLLBACK, 3, NULL);
    put_finish(b, 0, FINISH_EVIDENCE, 3, "statements=2");
}

/* A seed with lost votes, discovered branches and a change of leader. */
static void seed_doubt(struct buf *b)
{
    const struct wire_message error = {WIRE_ERROR, .error = {TX_ENOTLEADER, "ask the leader", "tcp://d:1"}};

    put_begin(b);
    put_exec(b, 0, 1, 1);
    put_work(b, TASK_PREPARE, 1);
    put_answer(b, 0, 3);
    put_answer(b, 0, 0);
    put_bytes(b, 7, 14, 2);
    put_bytes(b, 6, 200, 0);
    put_answer(b, 0, 20);
    put_message(b, 0, 0, &error);
    put_bytes(b, 7, 3, 1);
    put_bytes(b, 6, 200, 0);
    put_work(b, TASK_COMMIT, 2);
    put_answer(b, 0, 5);
    put_bytes(b, 6, 200, 0);
    put_work(b, TASK_ROLLBACK, 1);
    put_answer(b, 0, 0);
}

/*
 * A seed with last statements: one that prepares before the leader asks, duplicates, and one from another
 * client.
 */
static void seed_last(struct buf *b)
{
    put_begin(b);
    put_exec_marked(b, 0, 1, 1, 1);
    put_answer(b, 0, 0);
    put_work(b, TASK_PREPARE, 1);
    put_exec_marked(b, 0, 1, 1, 1);
    put_work(b, TASK_COMMIT, 1);
    put_answer(b, 0, 0);
    put_bytes(b, 6, 255, 0);
    put_exec_marked(b, 0, 1, 1, 1);
    put_exec_marked(b, 2, 2, 1, 1);
    put_work(b, TASK_PREPARE, 2);
    put_answer(b, 0, 0);
    put_answer(b, 0, 0);
    put_exec(b, 0, 3, 1);
    put_exec_marked(b, 0, 3, 2, 1);
    put_answer(b, 0, 0);
    put_work(b, TASK_ROLLBACK, 3);
    put_answer(b, 0, 0);
}

/* A seed in which the agent reconnects during a presumed abort, and then loses its work. */
static void seed_servers(struct buf *b)
{
    const struct wire_task rollback = {.kind = TASK_ROLLBACK,
                                       .id = {FUZZ_AGENT_GROUP, 1, 1, FUZZ_AGENT_NONCE},
                                       .branch = 1,
                                       .resource = "a",
                                       .generation = 1};

    put_begin(b);
    put_verdict(b, STANDING_UNCHECKED, &rollback);
    put_bytes(b, 7, 4, 0);
    put_verdict(b, STANDING_PRIMARY, NULL);
    put_bytes(b, 6, 200, 0);
    put_exec(b, 0, 2, 1);
    put_verdict(b, STANDING_BEHIND, NULL);
    put_exec(b, 0, 3, 1);
    put_verdict(b, STANDING_OTHER, NULL);
    put_work(b, TASK_COMMIT, 3);
    put_bytes(b, 6, 255, 0);
}

void fuzz_agent_seed(struct fuzz_sink *to)
{
    static void (*const seeds[])(struct buf *) = {seed_commit, seed_one_phase, seed_refusals,
                                                  seed_doubt,  seed_last,      seed_servers};
    struct buf b;

    for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++) {
        buf_init(&b);
        seeds[i](&b);
        fuzz_put_buf(to, &b);
    }
}
