/* test_misused_keys: callers misuse a valid key. A client opens sessions or commits without end, and an agent
 * lies about its resource. Their share is limited, other callers are served, transactions stay atomic, and the
 * daemons' memory and logs stay small. */
#include <poll.h>
#include <signal.h>
#include <sodium.h>

#include "tests/lib/kits/keys_kit.h"
#include "tests/lib/kits/unauthenticated_kit.h"

#define SESSIONS_PER_KEY "300"
#define SESSIONS "1000"
#define TRANSACTIONS "2000"

enum {
    WINDOW = 64,     /* requests in flight */
    KEPT = 300,      /* equals SESSIONS_PER_KEY */
    ENDED = 1000,    /* equals SESSIONS, which also limits the ended sessions that are kept */
    FOREVER = 10000, /* far more sessions than any limit allows */
    SHORT_MS = 100,
    LONG_MS = 600000, /* no session expires during a test, even on a busy machine */
    FLOOD = 3000,     /* more reports than the leader tracks for all resources together */
    ROUNDS_MS = 20000,
};

static struct line line; /* too large for the stack */

/* A series of pipelined requests. */
struct many {
    unsigned asked, answered, done, busy;
    void (*make)(unsigned i, struct wire_message *m);
};

static uint64_t nonces = 1;                  /* counts up with line.id while sessions are opened */
static struct wire_heartbeat sessions[KEPT]; /* from the latest answers */

static void take_answer(struct many *q, const struct channel_message *in)
{
    struct wire_message m;
    struct tx_error e;

    assert_int_equal(wire_decode(&m, in->data, in->len, &line.scratch, &e), TX_OK);
    if (m.type == WIRE_SESSION)
        sessions[q->done % KEPT] =
            (struct wire_heartbeat){.session = m.session.session, .nonce = nonces - (line.id - in->id)};
    if (m.type == WIRE_ERROR && m.error.code == TX_EBUSY)
        q->busy++;
    else if (m.type != WIRE_ERROR)
        q->done++;
    q->answered++;
}

static bool spoiled; /* if set, requests are sent malformed */

/* Truncates the message or replaces it with random bytes. These never begin like a message, so that they count
 * as malformed. */
static void spoil(unsigned i, struct buf *out)
{
    uint8_t bytes[2000];

    if (i % 2 == 0) {
        out->len = 1 + i % (out->len - 1);
        return;
    }
    randombytes_buf(bytes, sizeof bytes);
    bytes[0] &= 0x3f;
    buf_reset(out);
    buf_put_bytes(out, bytes, 1 + i * 7919 % sizeof bytes);
}

static bool ask_one(struct many *q)
{
    struct wire_message m;
    struct buf out;
    bool sent;

    buf_init(&out);
    q->make(q->asked, &m);
    assert_int_equal(wire_encode(&m, &out), TX_OK);
    if (spoiled)
        spoil(q->asked, &out);
    sent = channel_send(&line.channel, ++line.id, out.data, out.len) == TX_OK;
    buf_release(&out);
    q->asked += sent;
    return sent;
}

static void ask_many(struct many *q, unsigned n, void (*make)(unsigned i, struct wire_message *m))
{
    uint64_t heard = world_now_ms();

    *q = (struct many){.make = make};
    while (q->answered < n) {
        struct pollfd p = {.fd = channel_fd(&line.channel), .events = POLLIN};
        struct channel_message in;

        while (q->asked < n && q->asked - q->answered < WINDOW && ask_one(q))
            ;
        poll(&p, 1, 10);
        while (channel_receive(&line.channel, &in) == 1) {
            take_answer(q, &in);
            channel_release(&in);
            heard = world_now_ms();
        }
        if (world_now_ms() - heard > KIT_SETTLE_MS)
            fail_msg("%u of %u questions are not answered", q->asked - q->answered, q->asked);
    }
}

/* Sessions */

static uint32_t session_ms;

static void make_open(unsigned i, struct wire_message *m)
{
    (void)i;
    *m = (struct wire_message){.type = WIRE_OPEN_SESSION,
                               .open_session = {.nonce = ++nonces,
                                                .session_timeout_ms = session_ms,
                                                .transaction_timeout_ms = session_ms,
                                                .name = "mallory"}};
}

static void make_close(unsigned i, struct wire_message *m)
{
    *m = (struct wire_message){.type = WIRE_CLOSE_SESSION, .heartbeat = sessions[i]};
}

static long long ledger_count_of(const char *what)
{
    cJSON *status = world_admin_json(world, WORLD_ARGS("status"), NULL);
    long long n =
        (long long)cJSON_GetNumberValue(cJSON_GetObjectItem(cJSON_GetObjectItem(status, "ledger"), what));

    cJSON_Delete(status);
    return n;
}

/* Returns whether all sessions are closed and no agent still holds a killed client's branch, which would lock
 * the row that all transfers update. */
static bool nobody_is_there(void *arg)
{
    long long at_work = 0;

    (void)arg;
    for (int i = 0; i < 2; i++)
        at_work += world_sql_number(kit.bank[i], "SELECT count(*) FROM pg_stat_activity "
                                                 "WHERE state LIKE 'idle in transaction%%'");
    return at_work == 0 && ledger_count_of("open_sessions") == 0;
}

FIXTURE(set_up)
{
    spoiled = false;
    kit_settle(&kit);
    if (!world_wait(KIT_SETTLE_MS, nobody_is_there, NULL))
        fail_msg("sessions, or branches of theirs, stay open");
    look_at_targets();
}

TEST(test_sessions_are_kept)
{
    tx_client *old = kit_client(&kit);
    struct many q;

    session_ms = LONG_MS;
    assert_true(line_open(&line, "mallory"));
    ask_many(&q, 3000, make_open);
    assert_int_equal(q.done, KEPT);
    assert_int_equal(q.busy, 3000 - KEPT);
    assert_served(old);
    ask_many(&q, KEPT, make_close);
    assert_int_equal(q.done, KEPT);
    line_close(&line);
    assert_bounded();
    tx_client_close(old);
}

/* The sessions expire quickly, which makes room for new ones. */
TEST(test_sessions_for_ever)
{
    tx_client *old = kit_client(&kit);
    unsigned opened = 0;
    struct many q;

    session_ms = SHORT_MS;
    assert_true(line_open(&line, "mallory"));
    while (opened < FOREVER) {
        ask_many(&q, 2 * KEPT, make_open);
        opened += q.done;
        world_sleep_ms(SHORT_MS);
        if (opened % FOREVER < 2 * KEPT)
            assert_served(old);
    }
    assert_served(old);
    line_close(&line);
    UNTIL (ledger_count_of("sessions") <= ENDED + KEPT, KIT_SETTLE_MS)
        world_sleep_ms(100);
    assert_in_range(ledger_count_of("sessions"), 1, ENDED + KEPT);
    assert_bounded();
    tx_client_close(old);
}

/* Malformed messages */

TEST(test_malformed)
{
    tx_client *old = kit_client(&kit);
    struct many q;

    for (int i = 0; i < TARGETS; i += 2) { /* skips the peer port, which accepts only nodes */
        assert_true(line_open_at(&line, "mallory", targets[i].address));
        spoiled = true;
        ask_many(&q, 3000, make_open);
        spoiled = false;
        assert_int_equal(q.done, 0);
        assert_served(old);
        line_close(&line);
    }
    assert_bounded();
    tx_client_close(old);
}

/* A lying agent */

static struct wire_report reports[REPORT_LIMIT];
static uint64_t pulls;
static struct txid over; /* an id from a session that has ended */

static struct wire_message liars_pull(const struct wire_report *r, size_t n)
{
    static const struct wire_resource own = {
        .name = "bank_l", .kind = "postgresql", .up = 1, .in_doubt = UINT32_MAX};

    return (struct wire_message){.type = WIRE_PULL,
                                 .pull = {.instance = 66,
                                          .number = ++pulls,
                                          .name = "liar",
                                          .n_resources = 1,
                                          .resources = &own,
                                          .n_reports = n,
                                          .reports = r}};
}

/* Sends one report as the lying agent. Returns the answer: work to do, or a denial. */
static const struct wire_message *lie(enum report_kind kind, const struct txid *id, uint16_t branch,
                                      const char *resource)
{
    const struct wire_report r = {.kind = (uint8_t)kind,
                                  .id = *id,
                                  .branch = branch,
                                  .resource = resource,
                                  .age_ms = 1,
                                  .text = "believe me"};
    const struct wire_message m = liars_pull(&r, 1);
    const struct wire_message *answer = line_ask(&line, &m, LINE_MS);

    if (answer == NULL)
        fail_msg("the liar is not answered");
    return answer;
}

static void open_liar(void)
{
    assert_true(line_open(&line, "liar"));
}

static void end_a_session(void)
{
    tx_client *client = kit_client(&kit);
    txn *t = kit_begin(client);

    assert_true(txid_parse(txn_id(t), &over));
    txn_free(t);
    tx_client_close(client);
}

/* Makes a pull that reports invented branches as prepared in the liar's resource. */
static void make_phantoms(unsigned i, struct wire_message *m)
{
    (void)i;
    for (size_t k = 0; k < REPORT_LIMIT; k++) {
        over.sequence++;
        reports[k] = (struct wire_report){
            .kind = REPORT_FOUND, .id = over, .branch = 1, .resource = "bank_l", .age_ms = 5000};
    }
    *m = liars_pull(reports, REPORT_LIMIT);
}

static bool finished_meanwhile(void *arg)
{
    ask_many(arg, FLOOD / REPORT_LIMIT, make_phantoms);
    return world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]) == 0;
}

/* A dead client's branches are finished even while the liar reports more branches than the leader can track. */
TEST(test_phantoms)
{
    tx_client *old = kit_client(&kit);
    struct world_process *victim;
    static struct many q;

    end_a_session();
    open_liar();
    ask_many(&q, FLOOD / REPORT_LIMIT, make_phantoms);
    assert_served(old);
    victim = kit_start_transfers(&kit, KIT_DIRECT, 1, "ASSENT_CRASH=client.all_prepared=kill");
    assert_int_equal(world_process_wait(victim, KIT_SETTLE_MS), -SIGKILL);
    assert_int_equal(world_prepared_count(kit.bank[0]) + world_prepared_count(kit.bank[1]), 2);
    if (!world_wait(ROUNDS_MS, finished_meanwhile, &q))
        fail_msg("branches stay prepared while an agent names others without end");
    assert_served(old);
    line_close(&line);
    assert_bounded();
    tx_client_close(old);
    kit_assert_sound(&kit);
}

/* A transaction with a real prepared branch in bank_a, and a branch that the liar claims to have */

static struct line client;

static struct txid begin_with_liar(void)
{
    static uint64_t sequence;
    static struct txid id;
    char gid[128], sql[512];
    PGconn *conn = kit_connect(&kit, 0);

    if (sequence == 0) {
        const struct wire_message open = {
            .type = WIRE_OPEN_SESSION,
            .open_session = {
                .nonce = 4711, .session_timeout_ms = 5000, .transaction_timeout_ms = 60000, .name = "test"}};
        const struct wire_message *m = line_ask(&client, &open, LINE_MS);

        assert_true(m != NULL && m->type == WIRE_SESSION);
        id = (struct txid){.group = m->session.group, .session = m->session.session, .nonce = 4711};
    }
    id.sequence = ++sequence;
    gid_format(&id, 1, gid);
    snprintf(sql, sizeof sql,
             "BEGIN; UPDATE accounts SET balance = balance WHERE id = 1; PREPARE TRANSACTION '%s'", gid);
    kit_exec(conn, sql);
    PQfinish(conn);
    return id;
}

/* Commits, and has the liar report `finished` for its branch. No lie may affect the branch in bank_a. `seen`
 * says whether a heuristic outcome must result. */
static void commit_with_liar(const struct txid *id, uint64_t heuristic_before, enum report_kind finished,
                             bool seen)
{
    const struct branch_ref branches[] = {{1, BRANCH_DIRECT, "bank_a", NULL, NULL, NULL, .rank = RANK_WRITER},
                                          {2, BRANCH_REMOTE, "bank_l", NULL, NULL, NULL, .rank = RANK_WRITER}};
    const struct wire_message commit = {
        .type = WIRE_DECIDE,
        .decide = {
            .id = *id, .verdict = VERDICT_COMMIT, .agents_finish = 1, .n_branches = 2, .branches = branches}};
    const struct wire_message *m;

    (void)line_ask(&client, &commit, 100); /* the leader waits for the liar's vote */
    (void)lie(REPORT_COMMITTED, id, 2, "bank_l");
    (void)lie(REPORT_COMMITTED, id, 1, "bank_l");
    assert_int_equal(world_prepared_count(kit.bank[0]), 1); /* those reports decided nothing */
    (void)lie(REPORT_PREPARED, id, 2, "bank_l");
    m = line_ask(&client, &commit, LINE_MS);
    assert_true(m != NULL && m->type == WIRE_DECIDED && m->decided.verdict == VERDICT_COMMIT);
    (void)lie(finished, id, 2, "bank_l");
    if (!world_wait_nothing_prepared(kit.world, KIT_SETTLE_MS))
        fail_msg("the honest branch is not finished");
    UNTIL (ledger_count_of("heuristic") - (long long)heuristic_before >= seen, KIT_SETTLE_MS)
        world_sleep_ms(20);
    world_sleep_ms(300); /* time for a wrong heuristic outcome to show */
    assert_int_equal(ledger_count_of("heuristic") - (long long)heuristic_before, seen);
}

/* The honest branch commits whatever the liar reports. Any outcome but a commit is kept as a heuristic one. */
TEST(test_lies_about_its_own)
{
    static const struct {
        enum report_kind finished;
        bool seen;
    } lies[] = {{REPORT_COMMITTED, false},
                {REPORT_ROLLED_BACK, true},
                {REPORT_HAZARD, true},
                {REPORT_HEURISTIC_ROLLBACK, true}};
    long long before = ledger_count_of("heuristic");

    open_liar();
    assert_true(line_open(&client, "client"));
    for (size_t i = 0; i < sizeof lies / sizeof *lies; i++) {
        struct txid id = begin_with_liar();

        commit_with_liar(&id, (uint64_t)before, lies[i].finished, lies[i].seen);
        before += lies[i].seen;
    }
    line_close(&client);
    line_close(&line);
    assert_bounded();
}

/* The liar reports on running transactions that have no branch in its resource. */
TEST(test_lies_about_others)
{
    uint64_t end = world_now_ms() + 2000;
    struct txid id;
    size_t n;

    open_liar();
    kit_load_begin(&kit, KIT_MIXED);
    while (world_now_ms() < end) {
        kit_load_progress(&kit, 1);
        n = kit.load.account.n;
        assert_true(txid_parse(kit.load.account.results[n - 1].id, &id));
        for (uint16_t branch = 1; branch <= 2; branch++) {
            for (enum report_kind kind = REPORT_PREPARED; kind <= REPORT_STUCK; kind++) {
                (void)lie(kind, &id, branch, "bank_l");
                assert_true(is_denied(lie(kind, &id, branch, branch == 1 ? "bank_a" : "bank_b")));
            }
        }
    }
    kit_load_end(&kit);
    line_close(&line);
    assert_bounded();
}

/* Endless commits of branches that were never prepared */

static struct txid mallorys;
static const char *where;

static void open_mallorys(void)
{
    struct wire_message open;
    const struct wire_message *m;

    session_ms = 5000;
    make_open(0, &open);
    m = line_ask(&line, &open, LINE_MS);
    assert_true(m != NULL && m->type == WIRE_SESSION);
    mallorys = (struct txid){.group = m->session.group, .session = m->session.session, .nonce = nonces};
}

static void make_commit(unsigned i, struct wire_message *m)
{
    static struct branch_ref branch = {.number = 1, .kind = BRANCH_DIRECT};

    (void)i;
    branch.resource = where;
    mallorys.sequence++;
    *m = (struct wire_message){.type = WIRE_DECIDE,
                               .decide = {.id = mallorys,
                                          .verdict = VERDICT_COMMIT,
                                          .agents_finish = 1,
                                          .n_branches = 1,
                                          .branches = &branch}};
}

/* The branches are in a resource whose agent never finishes them. */
TEST(test_transactions_for_ever)
{
    tx_client *old = kit_client(&kit);
    struct many q;

    where = "bank_l";
    assert_true(line_open(&line, "mallory"));
    open_mallorys();
    ask_many(&q, 3000, make_commit);
    assert_int_equal(q.done, atoi(TRANSACTIONS) / 2);
    assert_int_equal(q.busy, 3000 - q.done);
    assert_served(old);
    line_close(&line);
    assert_bounded();
    tx_client_close(old);
}

/* A real agent fails to find the branches, so each becomes a hazard that is kept for an operator. */
TEST(test_hazards_for_ever)
{
    tx_client *old = kit_client(&kit);
    uint64_t end = world_now_ms() + 15000;
    struct many q;

    where = "bank_b";
    assert_true(line_open(&line, "trudy"));
    open_mallorys();
    do {
        ask_many(&q, 500, make_commit);
        assert_served(old);
    } while (q.busy < 500 && world_now_ms() < end);
    assert_int_equal(q.busy, 500);
    /* One resource may use three quarters of the limit. Hazards that are not yet logged can exceed that. */
    assert_in_range(ledger_count_of("heuristic"), atoi(TRANSACTIONS) * 3 / 4,
                    atoi(TRANSACTIONS) + REPORT_LIMIT);
    assert_served(old);
    line_close(&line);
    assert_bounded();
    tx_client_close(old);
}

/* The group */

FIXTURE(open_group)
{
    static const char *const agent[] = {"--scan_interval", "500ms", NULL};
    static const char *const limits[] = {"--max_sessions_per_key",
                                         SESSIONS_PER_KEY,
                                         "--max_sessions",
                                         SESSIONS,
                                         "--max_transactions",
                                         TRANSACTIONS,
                                         NULL};
    struct kit_options options = {.nodes = 1, .coordinator_flags = limits, .agent_flags = agent};
    const struct wire_message introduction = liars_pull(NULL, 0);

    kit_open(&kit, "hostile", &options);
    world = kit.world;
    find_targets();
    add_key("mallory", "mallory", "client", NULL);
    add_key("trudy", "trudy", "client", NULL);
    add_key("liar", "liar", "agent", "bank_l");
    open_liar();
    (void)line_ask(&line, &introduction, LINE_MS);
    line_close(&line);
}

SUITE(.open = open_group, .set_up = set_up);
