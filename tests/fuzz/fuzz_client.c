/*
 * fuzz_client: fuzzes a whole libtx client. Coordinators and agents may answer anything, late, twice or never.
 * fuzz_net.h provides the network, the clock and the thread, and this file the driver for direct branches.
 * Answers never lie about an outcome: a verdict is final, and an agent reports a one-phase commit truthfully.
 *
 * Input: steps (transactions, joins, heartbeats, outcome lookups, time, broken connections), mixed with
 * services' votes and with the answers to requests and to the operations of direct branches. Checks: requests
 * are well-formed. No prepared branch commits before COMMIT was answered, or rolls back once COMMIT is
 * possible. The application's result follows from the answers and is true in every branch. A call without an
 * accepted vote forbids the commit. A service's vote lists its prepared branches.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/protocol/wire_table.h"
#include "libtx/txn/join.h"
#include "tests/fuzz/fuzz_net.h"
#include "tests/fuzz/fuzz_vote.h"
#include "tests/fuzz/fuzz_wire.h"
#include "tests/fuzz/targets.h"

enum { STEPS = 24, TRANSACTIONS = 64, BRANCHES = 3, LATE = 8 };

static const char *const addresses[] = {"tcp://127.0.0.1:7401", "tcp://127.0.0.1:7402"};
static const char agent[] = "tcp://127.0.0.1:7501";
static const struct wire_located_agent located = {.address = agent, .weight = 1};

enum fate { FATE_OPEN, FATE_PREPARED, FATE_COMMITTED, FATE_READ_ONLY, FATE_ROLLED_BACK };

/* The true state of a transaction. */
struct known {
    struct txid id;
    enum verdict stands;
    bool commit_asked, commit_delivered,
        abort_delivered;    /* asked: the request was sent; delivered: the answer arrived */
    unsigned commits_taken; /* commit requests that a group has accepted */
    bool heuristic_delivered;
    bool lacks_vote, is_joined;
    enum fate one_phase; /* the remote branch's outcome; FATE_OPEN until COMMIT is requested */
    bool one_phase_writes;
    enum fate direct[BRANCHES];
};

static struct {
    struct cur input;
    struct tx_client *client;
    struct known known[TRANSACTIONS];
    size_t n_known;
    struct known *at; /* the transaction that is being finished */
    uint64_t sessions;
    struct {
        unsigned line;
        uint32_t id;
        struct buf bytes;
    } late[LATE];
    size_t n_late;
    char last[TXID_TEXT_SIZE];
} world;

static struct wire_scratch scratch, answer_scratch;

/* Returns NULL for an unknown id, which a mutated session can produce. */
static struct known *known_of(const struct txid *id)
{
    for (size_t i = world.n_known; i-- > 0;) {
        if (memcmp(&world.known[i].id, id, sizeof *id) == 0)
            return &world.known[i];
    }
    return NULL;
}

/* truthful answers */

static void well(const struct wire_message *in, struct wire_message *out)
{
    memset(out, 0, sizeof *out);
    out->type = wire_describe_request(in).answer;
    if (out->type == WIRE_SESSION)
        out->session = (struct wire_session){.group = 7, .session = ++world.sessions, .leader = {1, 1000}};
    else if (out->type == WIRE_JOINED)
        out->joined = (struct wire_joined){.first_branch = JOINED_FIRST, .left_ms = 3000};
    else if (out->type == WIRE_DECIDED)
        out->decided = (struct wire_decided){.verdict = in->decide.verdict, .completed = 1};
    else if (out->type == WIRE_LOCATED)
        out->located = (struct wire_located){.n_agents = 1, .agents = &located};
    else if (out->type == WIRE_FINISHED && in->finish.op == FINISH_EVIDENCE)
        out->finished.evidence = "x7";
}

static void decided(const struct txid *id, struct wire_decided *d)
{
    struct known *k = known_of(id);

    if (k == NULL)
        return;
    if (k->stands == VERDICT_NONE)
        k->stands = (enum verdict)d->verdict;
    d->verdict = (uint8_t)k->stands;
    k->commit_delivered |= k->stands == VERDICT_COMMIT;
    k->abort_delivered |= k->stands == VERDICT_ABORT;
    k->heuristic_delivered |= d->heuristic != HEURISTIC_NONE;
}

static void outcome(const struct txid *id, struct wire_outcome_is *o)
{
    struct known *k = known_of(id);

    if (k == NULL)
        return;
    if (k->stands == VERDICT_NONE && o->outcome == TX_OUTCOME_ABORTED)
        k->stands = VERDICT_ABORT;
    if (o->outcome == TX_OUTCOME_COMMITTED || o->outcome == TX_OUTCOME_ABORTED)
        o->outcome = k->stands == VERDICT_NONE     ? TX_OUTCOME_PENDING
                     : k->stands == VERDICT_COMMIT ? TX_OUTCOME_COMMITTED
                                                   : TX_OUTCOME_ABORTED;
}

static void finished(const struct wire_finish *in, struct wire_finished *f)
{
    struct known *k = known_of(&in->id);

    if (k == NULL)
        return;
    if (in->op == FINISH_EVIDENCE)
        k->one_phase_writes = f->code == TX_OK && f->evidence != NULL && *f->evidence != '\0';
    if (in->op != FINISH_ONE_PHASE && in->op != FINISH_STATUS)
        return;
    if (f->code == TX_OK || f->code == TX_EROLLBACK)
        f->code = k->one_phase == FATE_COMMITTED     ? TX_OK
                  : k->one_phase == FATE_ROLLED_BACK ? TX_EROLLBACK
                                                     : TX_EINDOUBT;
}

/* A group that does not know the session, or has forgotten the number, has not accepted the request. */
static void not_taken(const struct wire_message *in)
{
    struct known *k = in->type == WIRE_DECIDE ? known_of(&in->decide.id) : NULL;

    if (k != NULL && in->decide.verdict == VERDICT_COMMIT && k->commits_taken > 0)
        k->commit_asked = --k->commits_taken > 0;
}

/*
 * Keeps an answer truthful: records the outcome that it reports, or corrects it to the outcome already
 * recorded.
 */
static void make_true(const struct wire_message *in, struct wire_message *out)
{
    if (in->type == WIRE_DECIDE && out->type == WIRE_DECIDED)
        decided(&in->decide.id, &out->decided);
    else if (in->type == WIRE_OUTCOME && out->type == WIRE_OUTCOME_IS)
        outcome(&in->outcome.id, &out->outcome_is);
    else if (in->type == WIRE_FINISH && out->type == WIRE_FINISHED)
        finished(&in->finish, &out->finished);
    else if (out->type == WIRE_ERROR && (out->error.code == TX_ESESSION || out->error.code == TX_ENOTFOUND))
        not_taken(in);
}

/*
 * Takes an answer from the input. If it decodes, it is made truthful and encoded again; otherwise it stays raw.
 */
static void put_any(const struct wire_message *in, struct buf *to)
{
    uint8_t type = cur_u8(&world.input), *body, *message;
    size_t len = cur_u16(&world.input), n;
    struct wire_message out;

    body = fuzz_bytes(&world.input, &len);
    message = fuzz_wire_message(type, body, len, &n);
    if (wire_decode(&out, message, n, &answer_scratch, NULL) != TX_OK) {
        buf_put_bytes(to, message, n);
    } else {
        make_true(in, &out);
        if (wire_encode(&out, to) != TX_OK)
            buf_reset(to);
    }
    free(message);
    free(body);
}

static void put_error(const struct wire_message *in, struct buf *to)
{
    static const int codes[] = {TX_ENOTLEADER, TX_EBUSY,    TX_ESESSION,     TX_EDENIED,  TX_EPROTO,
                                TX_ENOTFOUND,  TX_EREFUSED, TX_EUNREACHABLE, TX_EUNKNOWN, TX_ETIMEOUT};
    uint8_t what = cur_u8(&world.input);
    struct wire_message m = {WIRE_ERROR, .error = {codes[what % 10], "as it is",
                                                   what / 10 % 3 == 0 ? NULL : addresses[what / 10 % 2]}};

    make_true(in, &m);
    fuzz_check(wire_encode(&m, to) == TX_OK);
}

static void put_well(const struct wire_message *in, struct buf *to)
{
    struct wire_message out;

    well(in, &out);
    make_true(in, &out);
    fuzz_check(wire_encode(&out, to) == TX_OK);
}

/* requests */

/* Applies the effect of a request, even if its answer is then lost. */
static void arrive(const struct wire_message *in, uint8_t how)
{
    struct known *k = in->type == WIRE_FINISH ? known_of(&in->finish.id) : NULL;

    if (k != NULL && in->finish.op == FINISH_ONE_PHASE && k->one_phase == FATE_OPEN)
        k->one_phase = (how & 0x40) != 0 ? FATE_ROLLED_BACK : FATE_COMMITTED;
    k = in->type == WIRE_DECIDE ? known_of(&in->decide.id) : NULL;
    if (k != NULL && in->decide.verdict == VERDICT_COMMIT) {
        fuzz_check(!k->lacks_vote && !k->is_joined);
        k->commit_asked = true;
        k->commits_taken++;
    }
}

static bool is_client_request(const struct wire_message *m)
{
    const struct wire_request request = wire_describe_request(m);

    return wire_is_for_coordinator(m->type) ? (request.roles & ROLE_CLIENT) != 0 : request.answer != 0;
}

static bool on_sent(void *ctx, unsigned line, uint32_t id, const void *data, size_t len)
{
    uint8_t how = cur_u8(&world.input);
    struct wire_message in;
    struct wire_chunk part;
    struct buf out;

    (void)ctx;
    if (chunk_decode(&part, data, len))
        return true; /* drop requests for further parts of the rows */
    buf_init(&out);
    fuzz_check(wire_decode(&in, data, len, &scratch, NULL) == TX_OK);
    fuzz_check(is_client_request(&in));
    if (how % 8 == 2)
        return false;
    arrive(&in, how);
    if (how % 8 == 1)
        return true;
    if (how % 8 == 3)
        put_any(&in, &out);
    else if (how % 8 == 4)
        put_error(&in, &out);
    else if (wire_describe_request(&in).answer == WIRE_ERROR)
        return true; /* this request gets no answer if it succeeds */
    else
        put_well(&in, &out);
    if (how % 8 == 6 && world.n_late < LATE) {
        world.late[world.n_late].line = line;
        world.late[world.n_late].id = id;
        world.late[world.n_late++].bytes = out;
        return true;
    }
    (void)fuzz_net_deliver(line, id, NULL, out.data, out.len);
    if (how % 8 == 5)
        (void)fuzz_net_deliver(line, id, NULL, out.data, out.len);
    buf_release(&out);
    if (how % 8 == 7 && (how & 0x80) != 0)
        fuzz_net_connect(line, false);
    return true;
}

static void deliver_late(void)
{
    if (world.n_late == 0)
        return;
    world.n_late--;
    (void)fuzz_net_deliver(world.late[world.n_late].line, world.late[world.n_late].id, NULL,
                           world.late[world.n_late].bytes.data, world.late[world.n_late].bytes.len);
    buf_release(&world.late[world.n_late].bytes);
}

static void on_sleeps(void *ctx, uint64_t ms)
{
    uint8_t how = cur_u8(&world.input);

    (void)ctx;
    if ((how & 3) == 0)
        deliver_late();
    if ((how & 4) == 0) {
        for (unsigned i = 0; i < FUZZ_LINES; i++)
            fuzz_net_connect(i, true);
    }
    if ((how & 8) == 0 && ms > 50)
        fuzz_net_pass(50);
}

static void on_goes_idle(void *ctx)
{
    (void)ctx;
    world.client->session.closing = true; /* makes the session's thread return */
}

/* the driver of direct branches */

static enum fate *fate_of(const struct txn_branch *b)
{
    return &world.at->direct[b->number - (b->txn->join != NULL ? b->txn->join->first_branch : 1)];
}

static bool direct_ready(struct txn_branch *b)
{
    bool ready = cur_u8(&world.input) % 16 != 15;

    if (!ready)
        err_set(&b->cause, TX_EROLLBACK, "as it is");
    return ready;
}

/* Checks that each irreversible operation is allowed at this point. */
static void direct_start(struct txn_branch *b, enum branch_op op, uint64_t deadline_ms)
{
    const struct known *k = world.at;

    (void)deadline_ms;
    if (op == OP_COMMIT_PREPARED)
        fuzz_check(k->commit_delivered);
    if (op == OP_ROLLBACK_PREPARED)
        fuzz_check(!k->commit_asked || k->abort_delivered);
    if (op == OP_COMMIT)
        fuzz_check(!k->commit_asked && b->txn->n_branches >= 1 && !b->txn->logged && !k->lacks_vote &&
                   !k->is_joined);
    if (op == OP_PREPARE || op == OP_ASK)
        fuzz_check(!k->commit_asked);
}

/* Applies the operation to *fate and returns the answer, which may be lost. */
static enum branch_answer direct_answer(enum branch_op op, enum fate *fate, uint8_t how)
{
    static const enum fate fates[] = {
        [OP_COMMIT_READ_ONLY] = FATE_READ_ONLY, [OP_PREPARE] = FATE_PREPARED,
        [OP_COMMIT] = FATE_COMMITTED,           [OP_ROLLBACK] = FATE_ROLLED_BACK,
        [OP_COMMIT_PREPARED] = FATE_COMMITTED,  [OP_ROLLBACK_PREPARED] = FATE_ROLLED_BACK};
    bool prepared = op == OP_COMMIT_PREPARED || op == OP_ROLLBACK_PREPARED;
    unsigned kind = how % 8;

    if (op == OP_STATUS)
        return kind == 7 ? ANSWER_LOST : *fate == FATE_COMMITTED ? ANSWER_YES : ANSWER_NO;
    if (op == OP_ASK)
        return kind == 7 ? ANSWER_LOST : kind == 6 ? ANSWER_NO : kind < 3 ? ANSWER_READ_ONLY : ANSWER_YES;
    if (prepared && kind == 5)
        return ANSWER_BUSY;
    if (kind == 6 && !prepared)
        *fate = FATE_ROLLED_BACK;
    else if (kind != 7 || (how & 8) != 0 || op == OP_ROLLBACK)
        *fate = fates[op]; /* "not found": an agent finished the branch first */
    else if (!prepared)
        *fate = FATE_ROLLED_BACK;
    return kind == 7 ? ANSWER_LOST : kind == 6 ? ANSWER_NO : ANSWER_YES;
}

static bool direct_step(struct txn_branch *b)
{
    uint8_t how = cur_u8(&world.input);

    if ((how & 0x30) == 0x30)
        return false;
    b->answer = direct_answer(b->op, fate_of(b), how);
    b->wrote = b->answer == ANSWER_YES;
    if (b->answer != ANSWER_YES && b->answer != ANSWER_READ_ONLY)
        err_set(&b->cause, TX_EROLLBACK, "as it is");
    return true;
}

static size_t direct_wants(struct txn_branch *b, struct pollfd *fd, uint64_t *until_ms)
{
    (void)b;
    (void)fd;
    if (*until_ms > fuzz_net_now() + 10)
        *until_ms = fuzz_net_now() + 10;
    return 0;
}

static void direct_abandon(struct txn_branch *b)
{
    b->answer = direct_answer(b->op, fate_of(b), 7);
    if (b->answer != ANSWER_NO)
        b->answer = ANSWER_LOST;
    err_set(&b->cause, TX_EROLLBACK, "too late");
}

static void direct_release(struct txn_branch *b)
{
    (void)b;
}

static const struct branch_driver driver = {
    .ready = direct_ready,
    .start = direct_start,
    .step = direct_step,
    .wants = direct_wants,
    .abandon = direct_abandon,
    .release = direct_release,
};

/* the application's results */

static void check_done(const struct known *k, const struct txn *t)
{
    fuzz_check(!k->lacks_vote);
    for (size_t i = 0; i < t->n_branches; i++) {
        const struct txn_branch *b = t->branches[i];
        enum fate fate = i < BRANCHES ? k->direct[i] : FATE_OPEN;

        if (b->kind == BRANCH_REMOTE)
            fuzz_check(k->commit_delivered || k->one_phase == FATE_COMMITTED);
        else
            fuzz_check(fate == FATE_COMMITTED || fate == FATE_READ_ONLY ||
                       (fate == FATE_PREPARED && k->commit_delivered));
    }
}

static void check_undone(const struct known *k)
{
    fuzz_check(!k->commit_delivered || !k->commit_asked);
    fuzz_check(k->one_phase != FATE_COMMITTED || !k->one_phase_writes);
    for (size_t i = 0; i < BRANCHES; i++)
        fuzz_check(k->direct[i] != FATE_COMMITTED);
}

static void check_reported(const struct known *k, const struct txn *t, int rc)
{
    switch (rc) {
    case TX_OK:
    case TX_ETIMEOUT:
        check_done(k, t);
        break;
    case TX_EROLLBACK:
        check_undone(k);
        break;
    case TX_EINDOUBT:
        fuzz_check(k->commit_asked || t->n_branches >= 1);
        break;
    case TX_EHEURISTIC:
    case TX_EHAZARD:
        fuzz_check(k->heuristic_delivered || k->lacks_vote || (k->commit_delivered && !k->commit_asked));
        break;
    default:
        fuzz_check(rc == TX_ENOMEM);
    }
}

/* steps */

static void add_branches(struct txn *t, uint8_t how)
{
    static const char *const names[BRANCHES] = {"a", "b", "c"};
    char context[TXN_CONTEXT_SIZE];
    struct txn_branch *b;
    int rc;

    for (unsigned i = 0; i <= how % BRANCHES; i++) {
        if ((how >> (4 + i) & 1) == 0)
            rc = txn_add_branch(t, BRANCH_DIRECT, names[i], &driver, NULL, &b, NULL);
        else if ((how & 8) != 0)
            rc = txn_export(t, names[i], context, NULL);
        else
            rc = txn_exec(t, names[i], "UPDATE t SET n = 1", 0, NULL, NULL, NULL);
        fuzz_check(rc == TX_OK || (how >> (4 + i) & 1) == 1);
    }
}

/* Opens a call, and takes its vote from the input: a length and the fields. Length 0 means no response. */
static void make_call(struct txn *t)
{
    size_t len = cur_u8(&world.input);
    uint8_t *fields = fuzz_bytes(&world.input, &len);
    tx_call *call;
    int rc = txn_call(t, "stock", &call, NULL);

    if (rc == TX_OK && len > 0) {
        char *vote = fuzz_vote_text(fields, len, tx_call_context(call));

        rc = txn_accept(call, vote, NULL);
        free(vote);
    }
    world.at->lacks_vote |= rc != TX_OK || len == 0;
    free(fields);
}

/* Bits 3 and 4 of `end` each ask for a call. */
static void make_calls(struct txn *t, uint8_t end)
{
    if ((end & 8) != 0)
        make_call(t);
    if ((end & 16) != 0)
        make_call(t);
}

static bool vote_lists(const struct call_vote *vote, uint16_t number)
{
    for (size_t i = 0; i < vote->n_branches; i++) {
        if (vote->branches[i].number == number)
            return true;
    }
    return false;
}

static void check_vote(const struct txn *t, const char *context, bool is_yes)
{
    struct call_vote *vote;

    fuzz_check(call_vote_parse(txn_vote_text(t), context, &vote, NULL) == TX_OK);
    fuzz_check((vote->code == TX_OK) == is_yes && !(is_yes && world.at->lacks_vote));
    for (size_t i = 0; i < t->n_branches; i++) {
        const struct txn_branch *b = t->branches[i];

        if (b->driver != &driver)
            continue;
        fuzz_check(*fate_of(b) != FATE_PREPARED || vote_lists(vote, b->number));
        fuzz_check(!is_yes || *fate_of(b) == FATE_PREPARED || *fate_of(b) == FATE_READ_ONLY);
    }
    free(vote);
}

static void step_join(void)
{
    const struct call_context c = {{7, 99, 1 + world.n_known, 5}, 99, 1, 1, 4000, "stock", {0}};
    uint8_t how = cur_u8(&world.input), end = cur_u8(&world.input);
    char context[CALL_CONTEXT_SIZE];
    bool is_yes = false;
    struct txn *t;

    if (world.n_known == TRANSACTIONS)
        return;
    world.at = &world.known[world.n_known++];
    *world.at = (struct known){.id = c.id, .is_joined = true};
    call_context_format(&c, context);
    if (txn_join(world.client, context, NULL, &t, NULL) == TX_OK) {
        add_branches(t, how);
        make_calls(t, end);
        if ((end & 3) != 3)
            is_yes = txn_vote(t, NULL) == TX_OK;
        else
            (void)txn_rollback(t, NULL);
    }
    if (t != NULL)
        check_vote(t, context, is_yes);
    txn_free(t);
    world.at = NULL;
}

static void step_transaction(void)
{
    uint8_t how = cur_u8(&world.input), end = cur_u8(&world.input);
    struct txn *t;
    int rc;

    if (world.n_known == TRANSACTIONS || txn_begin(world.client, &t, NULL) != TX_OK)
        return;
    world.at = &world.known[world.n_known++];
    *world.at = (struct known){.id = t->id};
    memcpy(world.last, t->text, sizeof world.last);
    add_branches(t, how);
    make_calls(t, end);
    if ((end & 4) != 0)
        (void)txn_id(t);
    if ((end & 3) != 3) {
        rc = txn_commit(t, (end & 3) == 2 ? TXN_DECISION_LOGGED : TXN_COMPLETED, NULL);
        check_reported(world.at, t, rc);
    } else {
        rc = txn_rollback(t, NULL);
        fuzz_check(rc != TX_EINDOUBT);
        check_undone(world.at);
    }
    txn_free(t);
}

static void step_outcome(void)
{
    enum tx_outcome reported;
    const struct known *k = world.at;

    if (k == NULL || tx_client_outcome(world.client, world.last, &reported, NULL) != TX_OK)
        return;
    fuzz_check(reported != TX_OUTCOME_COMMITTED || k->stands == VERDICT_COMMIT);
    /* A client that never asked to commit knows of its own rollback before ABORT is decided. */
    fuzz_check(reported != TX_OUTCOME_ABORTED || k->stands == VERDICT_ABORT ||
               (k->stands == VERDICT_NONE && !k->commit_asked));
}

static void step(void)
{
    switch (cur_u8(&world.input) % 6) {
    case 0:
    case 1:
        step_transaction();
        break;
    case 2:
        step_join();
        break;
    case 3:
        step_outcome();
        break;
    case 4:
        fuzz_net_pass(50 * (uint64_t)cur_u8(&world.input));
        fuzz_net_run_thread();
        world.client->session.closing = false;
        break;
    default:
        fuzz_net_connect(cur_u8(&world.input) % FUZZ_LINES, false);
        break;
    }
}

void fuzz_client_run(const uint8_t *data, size_t len)
{
    static const struct fuzz_net_ops net = {.sent = on_sent, .sleeps = on_sleeps, .goes_idle = on_goes_idle};
    static const struct tx_client_options options = {.coordinators =
                                                         "tcp://127.0.0.1:7401,tcp://127.0.0.1:7402",
                                                     .application_name = "shop",
                                                     .connect_timeout_ms = 1000,
                                                     .session_timeout_ms = 3000,
                                                     .transaction_timeout_ms = 3000,
                                                     .commit_timeout_ms = 2000,
                                                     .insecure = 1};

    memset(&world, 0, sizeof world);
    fuzz_net_begin(&net);
    cur_init(&world.input, data, len);
    if (tx_client_open(&world.client, &options, NULL) == TX_OK) {
        for (unsigned i = 0; i < STEPS && world.input.p < world.input.end; i++)
            step();
        tx_client_close(world.client);
    }
    while (world.n_late > 0)
        buf_release(&world.late[--world.n_late].bytes);
    fuzz_net_end();
}

/* seeds */

static void put_steps(struct buf *to, const char *hex)
{
    unsigned byte;

    for (; sscanf(hex, "%2x", &byte) == 1; hex += 2)
        buf_put_u8(to, (uint8_t)byte);
}

static void put_answer(struct buf *to, const struct wire_message *m)
{
    struct buf b;

    buf_init(&b);
    fuzz_wire_put_body(&b, m);
    buf_put_u8(to, 3);
    buf_put_u8(to, b.data[0]);
    buf_put_u16(to, (uint16_t)(b.len - 1));
    buf_put_bytes(to, b.data + 1, b.len - 1);
    buf_release(&b);
}

/*
 * Each seed opens a session. The steps cover a transaction with two direct branches, a one-phase commit at
 * an agent, a rollback with both kinds of branch, an outcome lookup and a heartbeat.
 */
static const char *const stories[] = {
    "00"
    "000100"
    "0000"
    "0404"
    "0404"
    "00"
    "0404"
    "03"
    "00"
    "04ff00",
    "00"
    "001000"
    "0000"
    "000000"
    "0300"
    "050104ff00",
    "00"
    "002100"
    "0000"
    "00"
    "0404"
    "00"
    "04"
    "0021030000000000"
    "0000",
    "00"
    "000100"
    "0000"
    "0404"
    "0404"
    "01000406000000"
    "0707"
    "0300",
};

static void seed_answers(struct fuzz_sink *to)
{
    static const struct wire_nodes nodes = {2, (const char **)(uintptr_t)addresses, 0, NULL};
    const struct wire_message answers[] = {
        {WIRE_SESSION, .session = {7, 1, nodes, {1000, 200, {NULL, 0}}, {1, 1000}}},
        {WIRE_DECIDED, .decided = {VERDICT_COMMIT, 1, HEURISTIC_HAZARD, "refused", 1, .cause = {0}}},
        {WIRE_DECIDED, .decided = {VERDICT_ABORT, 1, HEURISTIC_NONE, "refused", 0, .cause = {0}}},
        {WIRE_FINISHED, .finished = {TX_EINDOUBT, "lost", "x7", .cause = {0}}},
        {WIRE_ROWS, .rows = {.code = TX_ESTATEMENT, .text = "division by zero"}},
        {WIRE_HEARTBEAT_OK, .heartbeat_ok = {nodes, {1000, 200, {NULL, 0}}, {1, 1000}}},
        {WIRE_OUTCOME_IS, .outcome_is = {TX_OUTCOME_COMMITTED}},
    };
    struct buf b;

    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        buf_init(&b);
        if (i == 0)
            put_answer(&b, &answers[i]);
        else
            put_steps(&b, i == 3 || i == 4 ? "00001000"
                          : i == 5         ? "0004ff"
                          : i == 6         ? "0003"
                                           : "000001000404040404");
        put_answer(&b, &answers[i]);
        put_steps(&b, "000100000404040400000300");
        fuzz_put_buf(to, &b);
    }
}

/* A caller, and a service that calls another one. The vote is a yes or a refusal, with a branch of each kind.
 */
static void seed_calls(struct fuzz_sink *to)
{
    static const struct branch_ref branches[] = {
        {2 * JOINED_FIRST, BRANCH_DIRECT, "a", "xid=7", .service = "stock"},
        {2 * JOINED_FIRST + 1, BRANCH_REMOTE, "b", .agent = agent, .service = "stock"}};
    struct buf b, fields;

    for (unsigned i = 0; i < 4; i++) {
        const struct call_vote vote = {i < 2 ? TX_OK : TX_EROLLBACK, "as it is", .n_branches = 2,
                                       .branches = branches};

        buf_init(&b);
        buf_init(&fields);
        fuzz_vote_put_fields(&fields, &vote);
        put_steps(&b, i % 2 == 0 ? "00000008" : "0002000800");
        buf_put_u8(&b, (uint8_t)fields.len);
        buf_put_bytes(&b, fields.data, fields.len);
        put_steps(&b, "00040400");
        fuzz_put_buf(to, &b);
        buf_release(&fields);
    }
}

void fuzz_client_seed(struct fuzz_sink *to)
{
    struct buf b;

    for (size_t i = 0; i < sizeof stories / sizeof *stories; i++) {
        buf_init(&b);
        put_steps(&b, stories[i]);
        fuzz_put_buf(to, &b);
    }
    seed_answers(to);
    seed_calls(to);
}
