/* test_random_replies: a property test of libtx_step.h, with real servers. A random caller answers the requests
 * in any order. It executes them, fails them, or loses them before or after they took effect, and now and then
 * it misuses the interface. Each transaction must commit everywhere or nowhere, as its result says.
 *
 * A seed determines one transaction, apart from timing and from what the connections remember. The test prints
 * the first seed; ASSENT_TEST_SEED sets it, and ASSENT_TEST_ROUNDS the number of transactions. A failure shows
 * the transaction's seed and its steps. */
#include <dirent.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"
#include "tests/lib/kits/step_kit.h"

/* bank_a is PostgreSQL, bank_b is MariaDB, and bank_c is PostgreSQL with a synchronous standby. */
enum { BANK_A, BANK_B, BANK_C, BANKS };

enum {
    ROUNDS = 300,
    PATIENT_MS = 120000, /* a timeout that never expires */
    HASTY_MS = 200,
    TURN_LIMIT = 5000, /* more turns than any transaction needs */
    FREED = 1,         /* in place of a result: the transaction was freed before it had one */
};

enum part { PART_NONE, PART_WRITES, PART_READS, PART_REMOTE, PART_FAILS, PART_REFUSES };

enum fate {
    FATE_EXECUTED,
    FATE_FAILED,
    FATE_GARBLED, /* executed, but the value is wrong */
    FATE_LOST_BEFORE,
    FATE_LOST_AFTER,
    FATE_LOST_EARLY, /* reported as lost, and executed just before the connection closes */
    FATE_STALLED,    /* no reply until TX_CLOSE */
};

enum misuse {
    MISUSE_UNKNOWN_ID,
    MISUSE_SECOND_REPLY,
    MISUSE_MALFORMED,
    MISUSE_SECOND_OPERATION,
    MISUSE_FREE_CONN,
    MISUSE_FREE_TXN,
    MISUSES
};

/* A connection, and its request. */
struct link {
    struct step_conn c;
    int bank;
    bool is_lost; /* a reply has said so */
    bool is_due;  /* the SQL has not been executed yet, and will be */
    uint64_t id;  /* 0: no reply is due */
    enum fate fate;
    enum tx_action action;
    char sql[4096];
    struct step_reply answer;
};

struct round {
    uint64_t seed, random;
    txn *txn;
    char receipt[32];
    enum part parts[BANKS];
    bool adopts[BANKS], has_begun[BANKS];
    unsigned fault_percent;
    bool is_hasty;
    unsigned turns, misuse_turn;
    uint64_t answered_id; /* the last request that got its reply */
    bool is_ending;       /* the operation is the commit or the rollback */
    bool may_be_decided;  /* the library may have asked the coordinator or the only writer to commit */
    bool has_sent_commit; /* to a writer */
    bool is_disturbed;    /* it need not commit */
    bool is_doomed;       /* it must not commit */
    int result;
    char story[16384];
};

static struct world_server *banks[BANKS];
static struct link links[BANKS];
static struct step_conn observers[BANKS];
static tx_client *patient, *hasty;

static const char *const resources[BANKS] = {"bank_a", "bank_b", "bank_c"};
static const char *const fate_names[] = {"execute",    "fail",       "garble", "lose before",
                                         "lose after", "lose early", "stall"};

/* Randomness and failures */

/* SplitMix64 (Steele, Lea and Flood 2014) */
static unsigned draw(struct round *r, unsigned below)
{
    uint64_t z = r->random += 0x9e3779b97f4a7c15ULL;

    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9ULL;
    z = (z ^ z >> 27) * 0x94d049bb133111ebULL;
    return (unsigned)((z ^ z >> 31) % below);
}

static bool chance(struct round *r, unsigned percent)
{
    return draw(r, 100) < percent;
}

__attribute__((format(printf, 2, 3))) static void note(struct round *r, const char *format, ...)
{
    size_t n = strlen(r->story);
    va_list args;

    va_start(args, format);
    vsnprintf(r->story + n, sizeof r->story - n, format, args);
    va_end(args);
}

static void require(const struct round *r, bool holds, const char *rule)
{
    if (holds)
        return;
    fputs(r->story, stderr);
    fail_msg("ASSENT_TEST_SEED=%llu: %s", (unsigned long long)r->seed, rule);
}

/* Connections */

static void open_conn(struct step_conn *c, int bank, unsigned abilities, bool shows_backend)
{
    if (bank == BANK_B)
        step_open_mariadb(c, kit_connect_mariadb(world_server_port(banks[bank])), shows_backend);
    else
        step_open_pg(c, world_server_connect(banks[bank], "app"), abilities, shows_backend);
    assert_true(c->pg != NULL || c->mariadb != NULL);
}

static bool is_open(const struct link *l)
{
    return l->c.conn != NULL;
}

static bool executes(struct step_conn *c, const char *sql)
{
    struct step_reply answer;

    step_execute(c, TX_SCRIPT, sql, &answer);
    return answer.reply.kind == TX_REPLY_OK;
}

static long query_number(struct step_conn *c, const char *sql)
{
    struct step_reply answer;

    step_execute(c, TX_QUERY, sql, &answer);
    return answer.reply.kind == TX_REPLY_OK ? strtol(answer.text, NULL, 10) : -1;
}

static bool is_idle(struct link *l)
{
    if (l->c.pg != NULL)
        return PQtransactionStatus(l->c.pg) == PQTRANS_IDLE;
    return query_number(&l->c, "SELECT @@in_transaction") == 0;
}

/* SQL that is still on its way may reach the server before the connection ends. */
static void close_link(struct round *r, struct link *l)
{
    bool arrives = l->is_due && (l->fate == FATE_LOST_EARLY || chance(r, 50));

    note(r, "%s: closed%s\n", resources[l->bank], arrives ? ", after its request has arrived" : "");
    if (arrives)
        (void)executes(&l->c, l->sql);
    step_close(&l->c);
    l->is_due = l->is_lost = false;
}

/* Requests */

/* Few transactions would get as far as a faulty COMMIT if all requests had the same risk. */
static enum fate draw_fate(struct round *r, const char *sql)
{
    unsigned percent = r->is_ending ? r->fault_percent : r->fault_percent / 2;

    if (r->is_ending && percent > 0 && strstr(sql, "COMMIT") != NULL)
        percent = 60;
    if (r->is_hasty && chance(r, 15))
        return FATE_STALLED;
    return chance(r, percent) ? (enum fate)(FATE_FAILED + draw(r, FATE_LOST_EARLY)) : FATE_EXECUTED;
}

static void take_request(struct round *r, const struct tx_request *q)
{
    struct link *l = q->user;
    size_t n = strlen(q->sql);

    require(r, is_open(l) && q->conn == l->c.conn, "a request for a closed connection");
    require(r, !l->is_lost, "a request for a lost connection");
    require(r, l->id == 0, "two requests at a time for one connection");
    require(r, n < sizeof l->sql, "the SQL is too long for this test");
    memcpy(l->sql, q->sql, n + 1);
    l->id = q->id;
    l->action = q->action;
    l->is_due = true;
    l->fate = draw_fate(r, l->sql);
    r->has_begun[l->bank] = true;
    r->is_disturbed |= l->fate != FATE_EXECUTED;
    r->has_sent_commit |= r->is_ending && r->parts[l->bank] != PART_READS && strstr(l->sql, "COMMIT") != NULL;
    note(r, "%s: %s: %.30s ... %s\n", resources[l->bank], fate_names[l->fate], l->sql,
         l->sql + (n > 130 ? n - 130 : 0));
}

/* The server fails as if the statement had been cancelled before it did anything. */
static void fail_request(struct link *l)
{
    step_execute(&l->c, TX_SCRIPT,
                 l->bank == BANK_B ? "SIGNAL SQLSTATE '70100' SET MYSQL_ERRNO = 1317" : "SELECT 1 / 0",
                 &l->answer);
    strcpy(l->answer.sqlstate, "57014");
}

/* Drivers report a loss as such, as the server's last error, or as an error of their own. */
static void lose_request(struct round *r, struct link *l)
{
    static const struct tx_reply losses[] = {
        {.kind = TX_REPLY_LOST},
        {.kind = TX_REPLY_ERROR, .text = "terminated", .sqlstate = "57P01", .number = 1927},
        {.kind = TX_REPLY_ERROR, .text = "reset by peer", .number = 2013},
        {.kind = TX_REPLY_ERROR},
    };

    l->answer.reply = losses[draw(r, sizeof losses / sizeof *losses)];
    l->is_lost = true;
}

static void execute_request(struct link *l)
{
    if (l->fate == FATE_FAILED)
        fail_request(l);
    else if (l->fate != FATE_LOST_BEFORE)
        step_execute(&l->c, l->action, l->sql, &l->answer);
    if (l->fate == FATE_GARBLED && l->answer.reply.kind == TX_REPLY_OK)
        l->answer.reply.text = l->id % 2 == 0 ? "(garbled" : NULL;
    l->is_due = false;
}

static int reply(struct round *r, struct link *l, const struct tx_reply *answer, struct tx_error *e)
{
    r->answered_id = l->id;
    l->id = 0;
    return txn_reply(r->txn, r->answered_id, answer, e);
}

/* Executing and replying are separate turns, so that other things happen between them. */
static void advance_request(struct round *r, struct link *l)
{
    if (l->is_due && l->fate != FATE_LOST_EARLY) {
        execute_request(l);
        return;
    }
    if (l->fate >= FATE_LOST_BEFORE)
        lose_request(r, l);
    note(r, "%s: reply %d %.80s\n", resources[l->bank], (int)l->answer.reply.kind,
         l->answer.reply.text != NULL ? l->answer.reply.text : "");
    require(r, reply(r, l, &l->answer.reply, NULL) == TX_OK, "a reply is refused");
}

/* Closes the connection. The reply to its request may still come, and is no error. */
static void drop_link(struct round *r, struct link *l, bool may_claim_success)
{
    const struct tx_reply late = {.kind = may_claim_success ? TX_REPLY_OK : TX_REPLY_LOST};

    close_link(r, l);
    if (l->id != 0 && chance(r, 60))
        require(r, reply(r, l, &late, NULL) == TX_OK, "a late reply is refused");
    l->id = 0;
}

static struct link *pick_request(struct round *r)
{
    struct link *open[BANKS];
    unsigned n = 0;

    for (struct link *l = links; l < links + BANKS; l++) {
        if (l->id != 0 && l->fate != FATE_STALLED)
            open[n++] = l;
    }
    return n > 0 ? open[draw(r, n)] : NULL;
}

/* Misuse */

/* Returns whether another transaction can enlist the connection. Sends nothing. */
static bool can_enlist(struct link *l)
{
    txn *t;
    int rc;

    assert_int_equal(txn_start(patient, &t, NULL), TX_OK);
    rc = txn_enlist(t, resources[l->bank], l->c.conn, 0, NULL);
    txn_free(t);
    return rc == TX_OK;
}

static void expect_refusal(struct round *r, int rc, const struct tx_error *e, const char *words)
{
    note(r, "misuse: %s\n", e->msg);
    require(r, rc == TX_EINVAL && strstr(e->msg, words) != NULL, "misuse gets no clear error");
}

static void doom(struct round *r)
{
    r->is_disturbed = true;
    r->is_doomed |= !r->may_be_decided;
}

static void reply_to_nothing(struct round *r, uint64_t id)
{
    struct tx_error e = {0};

    expect_refusal(r, txn_reply(r->txn, id, &(struct tx_reply){.kind = TX_REPLY_OK}, &e), &e,
                   "awaits no reply");
    doom(r);
}

static void reply_malformed(struct round *r, struct link *l)
{
    const struct tx_reply malformed = {.kind = (enum tx_reply_kind)(TX_REPLY_OK + 1)};
    struct tx_error e = {0};

    expect_refusal(r, reply(r, l, chance(r, 50) ? &malformed : NULL, &e), &e, "the kind is none of");
    l->is_lost = true;
    doom(r);
}

/* Only a statement or a lock that was refused forbids the commit, because the work would be incomplete. */
static void start_second_operation(struct round *r)
{
    unsigned which = draw(r, 5);
    struct tx_error e = {0};
    int rc;

    if (which == 0)
        rc = txn_start_commit(r->txn, TXN_COMPLETED, &e);
    else if (which == 1)
        rc = txn_start_rollback(r->txn, &e);
    else if (which == 2)
        rc = txn_commit(r->txn, TXN_COMPLETED, &e);
    else if (which == 3)
        rc = txn_start_exec(r->txn, NULL, 0, 0, &e);
    else
        rc = txn_start_lock(r->txn, r->receipt, TX_LOCK_SHARED, 0, &e);
    expect_refusal(r, rc, &e, "operation in progress");
    if (which >= 3)
        doom(r);
}

static void free_early(struct round *r)
{
    note(r, "misuse: txn_free()\n");
    doom(r);
    txn_free(r->txn);
    r->txn = NULL;
}

static void misuse(struct round *r)
{
    enum misuse which = (enum misuse)draw(r, MISUSES);
    struct link *asked = pick_request(r), *any = &links[draw(r, BANKS)];

    if (which == MISUSE_UNKNOWN_ID) {
        reply_to_nothing(r, chance(r, 50) ? 0 : UINT64_MAX);
    } else if (which == MISUSE_SECOND_REPLY) {
        reply_to_nothing(r, r->answered_id);
    } else if (which == MISUSE_MALFORMED && asked != NULL) {
        reply_malformed(r, asked);
    } else if (which == MISUSE_SECOND_OPERATION) {
        start_second_operation(r);
    } else if (which == MISUSE_FREE_CONN && is_open(any)) {
        r->is_disturbed = true;
        drop_link(r, any, false);
    } else {
        free_early(r);
    }
}

/* The loop */

/* Returns whether a branch still owes its vote. */
static bool is_voting(const struct round *r)
{
    for (const struct link *l = links; l < links + BANKS && !r->has_sent_commit; l++) {
        if (l->id != 0 && strstr(l->sql, "COMMIT") == NULL)
            return true;
    }
    return false;
}

static bool has_open_request(void)
{
    return links[BANK_A].id != 0 || links[BANK_B].id != 0 || links[BANK_C].id != 0;
}

static void take_step(struct round *r, struct tx_request *q)
{
    enum tx_action action = txn_step(r->txn, q);

    if (action == TX_QUERY || action == TX_SCRIPT) {
        take_request(r, q);
    } else if (action == TX_CLOSE) {
        require(r, is_open(q->user), "TX_CLOSE for a closed connection");
        drop_link(r, q->user, true);
    } else if (action == TX_DONE) {
        note(r, "done: %s %s\n", tx_strerror(q->result.code), q->result.code != TX_OK ? q->result.msg : "");
        require(r, !has_open_request(), "TX_DONE while a reply is due");
    }
    r->may_be_decided = r->is_ending && !is_voting(r);
}

/* A wait that lasts half of PATIENT_MS means that a notification is missing. */
static void wait_for_library(struct round *r, int wait_ms)
{
    struct pollfd fd = {txn_fd(r->txn), POLLIN, 0};

    require(r, wait_ms >= 0, "a negative wait");
    require(r,
            poll(&fd, 1, wait_ms < PATIENT_MS / 2 ? wait_ms : PATIENT_MS / 2) != 0 || wait_ms < PATIENT_MS / 2,
            "the operation does not end");
}

/* Runs the operation that has just been started. Returns its result, or FREED. A repeated wait for the library
 * draws no random number and is no turn, because its occurrence depends on timing. */
static int run(struct round *r, int started)
{
    struct tx_request q = {.action = TX_QUERY};
    unsigned steps = 0;

    require(r, started == TX_OK, "an operation does not start");
    while (q.action != TX_DONE) {
        struct link *l = pick_request(r);

        require(r, ++steps < TURN_LIMIT, "the loop spins");
        if (l == NULL && q.action == TX_WAIT) {
            wait_for_library(r, q.wait_ms);
            take_step(r, &q);
        } else if (++r->turns == r->misuse_turn) {
            misuse(r);
            q.action = TX_QUERY;
        } else if (l != NULL && chance(r, q.action == TX_WAIT ? 90 : 40)) {
            advance_request(r, l);
            q.action = TX_QUERY;
        } else {
            take_step(r, &q);
        }
        if (r->txn == NULL)
            return FREED;
    }
    for (const struct link *l = links; l < links + BANKS; l++)
        require(r, !l->is_lost, "a lost connection gets no TX_CLOSE");
    return q.result.code;
}

/* One transaction */

static enum part draw_part(struct round *r, int bank)
{
    unsigned n = draw(r, 100);

    if (n < 4)
        return n < 2 || bank == BANK_B ? PART_FAILS : PART_REFUSES;
    return n < 12 ? PART_REMOTE : n < 30 ? PART_READS : PART_WRITES;
}

static bool is_direct(const struct round *r, int bank)
{
    return r->parts[bank] != PART_NONE && r->parts[bank] != PART_REMOTE;
}

static void plan(struct round *r)
{
    static const unsigned fault_percents[] = {0, 5, 15, 30};
    unsigned used = 1 + draw(r, (1 << BANKS) - 1);

    snprintf(r->receipt, sizeof r->receipt, "%llu", (unsigned long long)r->seed);
    r->fault_percent = fault_percents[draw(r, 4)];
    r->is_hasty = r->is_disturbed = chance(r, 6);
    r->misuse_turn = chance(r, 35) ? 1 + draw(r, 15 * (unsigned)__builtin_popcount(used)) : 0;
    for (int i = 0; i < BANKS; i++) {
        unsigned abilities = draw(r, (TX_SCRIPT_VALUE | TX_WARNINGS) + 1);
        bool shows_backend = chance(r, 70);

        r->parts[i] = (used >> i & 1) != 0 ? draw_part(r, i) : PART_NONE;
        r->adopts[i] = chance(r, 20) && i != BANK_B && is_direct(r, i);
        if (is_direct(r, i) && !is_open(&links[i]))
            open_conn(&links[i].c, i, abilities, shows_backend);
        links[i].bank = i;
        note(r, "%s: part %d, adopts %d, abilities %u\n", resources[i], (int)r->parts[i], r->adopts[i],
             links[i].c.abilities);
    }
}

static void insert_sql(const struct round *r, char sql[128])
{
    snprintf(sql, 128, "INSERT INTO receipts VALUES ('%s')", r->receipt);
}

static void do_direct_work(struct round *r, int bank)
{
    struct step_conn *c = &links[bank].c;
    enum part part = r->parts[bank];
    char insert[128];

    insert_sql(r, insert);
    require(r, executes(c, part == PART_READS ? "SELECT count(*) FROM accounts" : insert), "a statement fails");
    if (part == PART_FAILS)
        require(r, !executes(c, insert), "a duplicate is accepted");
    if (part == PART_REFUSES)
        require(r, executes(c, "INSERT INTO checked VALUES (1), (1)"), "a statement fails");
    if (part == PART_FAILS || part == PART_REFUSES)
        doom(r);
}

/* Runs an operation before the end. An error forbids the commit. Returns whether the work can go on. */
static bool run_early(struct round *r, int started)
{
    int rc = run(r, started);

    require(r, rc == TX_OK || r->is_disturbed, "an operation fails without a reason");
    if (rc != TX_OK)
        doom(r);
    return rc == TX_OK;
}

/* Begins the branches together, or one by one. */
static bool enlist(struct round *r)
{
    bool is_started = true;

    for (int i = 0; i < BANKS; i++) {
        if (is_started && chance(r, 30)) {
            is_started = false;
            if (!run_early(r, TX_OK))
                return false;
        }
        if (!is_direct(r, i))
            continue;
        if (!is_open(&links[i])) { /* a misuse has freed it */
            r->parts[i] = PART_NONE;
            continue;
        }
        if (r->adopts[i])
            require(r, executes(&links[i].c, "BEGIN"), "BEGIN fails");
        require(r,
                txn_enlist(r->txn, resources[i], links[i].c.conn, r->adopts[i] ? TXN_ADOPT : 0, NULL) == TX_OK,
                "txn_enlist() fails");
        is_started = true;
    }
    return !is_started || run_early(r, TX_OK);
}

static bool work(struct round *r)
{
    char insert[128];

    insert_sql(r, insert);
    for (int i = 0; i < BANKS; i++) {
        const struct txn_typed_statement s = {.resource = resources[i], .text = insert};

        if (r->parts[i] == PART_REMOTE && !run_early(r, txn_start_exec(r->txn, &s, 1, chance(r, 50), NULL)))
            return false;
        if (is_direct(r, i) && !is_open(&links[i]))
            doom(r);
        else if (is_direct(r, i))
            do_direct_work(r, i);
    }
    return !chance(r, 8) || run_early(r, txn_start_lock(r->txn, r->receipt, TX_LOCK_EXCLUSIVE, -1, NULL));
}

static bool has_receipt(const struct round *r, int bank)
{
    char sql[128];
    long n;

    snprintf(sql, sizeof sql, "SELECT count(*) FROM receipts WHERE name = '%s'", r->receipt);
    n = query_number(&observers[bank], sql);
    require(r, n >= 0, "the receipts cannot be read");
    return n > 0;
}

/* Checks that the writers agree with each other, and with the result. */
static void check_databases(const struct round *r)
{
    unsigned writers = 0, receipts = 0;

    for (int i = 0; i < BANKS; i++) {
        bool writes = r->parts[i] != PART_NONE && r->parts[i] != PART_READS;

        writers += writes;
        receipts += writes && has_receipt(r, i);
    }
    require(r, receipts == 0 || receipts == writers, "only some branches are committed");
    if (r->result == TX_OK || r->result == TX_ETIMEOUT)
        require(r, receipts == writers, "reported as committed, but it is not");
    if (r->result == TX_EROLLBACK || r->is_doomed)
        require(r, receipts == 0, "committed, although it was rolled back or misused");
}

static void commit(struct round *r)
{
    enum txn_return when = chance(r, 50) ? TXN_COMPLETED : TXN_DECISION_LOGGED;
    int rc;

    if (chance(r, 15))
        (void)txn_id(r->txn);
    note(r, "commit, when %d\n", (int)when);
    rc = r->result = run(r, txn_start_commit(r->txn, when, NULL));
    if (rc == FREED)
        return;
    require(r, rc == TX_OK || r->is_disturbed, "the commit fails without a reason");
    require(r, rc == TX_EROLLBACK || !r->is_doomed, "the result is not TX_EROLLBACK");
    require(r, rc == TX_OK || rc == TX_EROLLBACK || (r->is_hasty && (rc == TX_EINDOUBT || rc == TX_ETIMEOUT)),
            "the outcome stays unknown");
    if (rc == TX_EROLLBACK || (rc == TX_OK && when == TXN_COMPLETED))
        check_databases(r);
}

static void roll_back(struct round *r)
{
    int rc;

    note(r, "rollback\n");
    doom(r);
    rc = run(r, txn_start_rollback(r->txn, NULL));
    require(r, rc == TX_OK || rc == FREED, "the rollback fails");
    r->result = TX_EROLLBACK;
}

/* A connection must be idle, unless the library refuses to enlist it again. That needs a TX_CLOSE or an early
 * txn_free(). A transaction that was never adopted stays the application's. */
static void release_link(struct round *r, struct link *l)
{
    bool is_reusable = can_enlist(l), is_own = r->adopts[l->bank] && !r->has_begun[l->bank];

    require(r, is_reusable || r->txn == NULL, "a connection is unusable, without TX_CLOSE");
    if (is_reusable && !is_own)
        require(r, l->id == 0 && !l->is_lost && is_idle(l), "a connection is left in a transaction");
    if (!is_reusable || is_own || chance(r, 5))
        close_link(r, l);
    l->id = 0;
}

static void play(struct round *r)
{
    bool is_complete;

    plan(r);
    r->result = FREED;
    assert_int_equal(txn_start(r->is_hasty ? hasty : patient, &r->txn, NULL), TX_OK);
    is_complete = enlist(r) && work(r);
    r->is_ending = true;
    if (r->txn != NULL && chance(r, 3))
        free_early(r);
    else if (r->txn != NULL && (is_complete || r->is_doomed) && chance(r, 90))
        commit(r);
    else if (r->txn != NULL)
        roll_back(r);
    for (struct link *l = links; l < links + BANKS; l++) {
        if (is_open(l))
            release_link(r, l);
    }
    txn_free(r->txn);
}

/* The test */

static tx_client *new_client(unsigned timeout_ms)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(kit.world),
                                              .connect_timeout_ms = PATIENT_MS,
                                              .session_timeout_ms = PATIENT_MS,
                                              .transaction_timeout_ms = timeout_ms,
                                              .commit_timeout_ms = timeout_ms};
    tx_client *client;

    assert_int_equal(tx_client_new(&client, &options, NULL), TX_OK);
    return client;
}

static unsigned count_eventfds(void)
{
    DIR *dir = opendir("/proc/self/fd");
    unsigned n = 0;

    assert_non_null(dir);
    for (const struct dirent *d = readdir(dir); d != NULL; d = readdir(dir)) {
        char target[32] = "";

        n += readlinkat(dirfd(dir), d->d_name, target, sizeof target - 1) > 0 &&
             strstr(target, "eventfd") != NULL;
    }
    closedir(dir);
    return n;
}

static bool has_no_application(void *arg)
{
    (void)arg;
    return query_number(&observers[BANK_A], "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") ==
               1 &&
           query_number(&observers[BANK_C], "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") ==
               1 &&
           query_number(&observers[BANK_B], "SELECT count(*) FROM information_schema.PROCESSLIST") == 1;
}

static uint64_t setting(const char *name, uint64_t otherwise)
{
    return getenv(name) != NULL ? strtoull(getenv(name), NULL, 10) : otherwise;
}

FIXTURE(close_group)
{
    for (int i = 0; i < BANKS; i++)
        step_close(&observers[i]);
}

TEST(every_order_commits_all_or_nothing)
{
    uint64_t first = setting("ASSENT_TEST_SEED", (uint64_t)time(NULL) * 1000),
             n = setting("ASSENT_TEST_ROUNDS", ROUNDS);
    struct round *rounds = calloc(n, sizeof *rounds);
    unsigned eventfds = count_eventfds(), committed = 0;

    assert_non_null(rounds);
    print_message("ASSENT_TEST_SEED=%llu\n", (unsigned long long)first);
    patient = new_client(PATIENT_MS);
    hasty = new_client(HASTY_MS);
    for (uint64_t i = 0; i < n; i++) {
        rounds[i].seed = rounds[i].random = first + i;
        play(&rounds[i]);
        committed += rounds[i].result == TX_OK;
    }
    for (int i = 0; i < BANKS; i++)
        step_close(&links[i].c);
    assert_true(world_wait(PATIENT_MS, has_no_application, NULL));
    assert_true(world_wait_nothing_prepared(kit.world, PATIENT_MS));
    for (uint64_t i = 0; i < n; i++)
        check_databases(&rounds[i]);
    print_message("%u of %u transactions were reported as committed\n", committed, (unsigned)n);
    tx_client_close(hasty);
    tx_client_close(patient);
    assert_int_equal(count_eventfds(), eventfds);
    free(rounds);
}

static bool is_ready(void *arg)
{
    (void)arg;
    return world_sql_number(banks[BANK_C],
                            "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1 &&
           world_resources_up(kit.world, NULL) == BANKS;
}

FIXTURE(open_banks)
{
    banks[BANK_A] = kit.bank[0];
    banks[BANK_B] = kit.bank[1];
    banks[BANK_C] = world_server_new(kit.world, "bank_c", NULL);
    world_sql(banks[BANK_C], "SET ROLE app; CREATE TABLE receipts (name text PRIMARY KEY);"
                             "CREATE TABLE checked (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)");
    (void)world_standby_new(kit.world, "standby", banks[BANK_C], true);
    world_sql(banks[BANK_C], "ALTER SYSTEM SET synchronous_standby_names = 'standby'");
    world_sql(banks[BANK_C], "SELECT pg_reload_conf()");
    world_process_start_ready(
        world_agent_new(kit.world, "agent_c", &banks[BANK_C], 1, WORLD_ARGS("--scan_interval", "500ms")), NULL);
    assert_true(world_wait(KIT_SETTLE_MS, is_ready, NULL));
    for (int i = 0; i < BANKS; i++)
        open_conn(&observers[i], i, 0, false);
}

KIT(.mariadb = true, .no_reset = true);
SUITE(.open = open_banks, .close = close_group);
