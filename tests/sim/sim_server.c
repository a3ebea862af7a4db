/* sim_server: executes requests on the simulated servers, with delays, lost connections and crashes. */
#include "tests/sim/sim_server.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim_calls.h"
#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_hosts.h"
#include "tests/sim/sim_managed.h"
#include "tests/sim/sim_ranks.h"
#include "tests/sim/sim_redis.h"
#include "tests/sim/sim_rows.h"
#include "tests/sim/sim_streamed.h"

static struct {
    bool down;
    uint64_t epoch, xid, forced_xid; /* xid: the last one assigned; forced_xid: the last one on disk */
    struct work_item *works;
    struct backend *backends;
    unsigned pid;
} servers[SIM_SERVERS];

static const char *const state_names[] = {"active", "prepared", "committed", "rolled back"};

const char *server_name(unsigned server)
{
    static const char *const names[SIM_SERVERS] = {"bank_a", "bank_b", "bank_c"};
    static const char *const redis_names[SIM_SERVERS] = {"jobs_a", "jobs_b", "jobs_c"};

    return sim_is_redis(server) ? redis_names[server] : names[server];
}

bool server_up(unsigned server)
{
    return !servers[server].down;
}

uint64_t server_epoch(unsigned server)
{
    return servers[server].epoch;
}

/* sessions */

struct backend *server_connect(unsigned server)
{
    struct backend *b = calloc(1, sizeof *b);

    assert(b != NULL);
    b->pid = ++servers[server].pid;
    snprintf(b->text, sizeof b->text, "pid=%u start=%llu", b->pid, (unsigned long long)sim_now_us);
    b->epoch = servers[server].epoch;
    b->next = servers[server].backends;
    servers[server].backends = b;
    return b;
}

static struct backend *find_backend(unsigned server, const char *text)
{
    struct backend *b = servers[server].backends;

    while (b != NULL && strcmp(b->text, text) != 0)
        b = b->next;
    return b;
}

/* transactions */

const struct work_item *server_works(unsigned server)
{
    return servers[server].works;
}

static void note_logged(struct work_item *w)
{
    if (w->logged_step != 0)
        return;
    w->logged_step = sim_tally->steps;
    w->timeline = hosts_timeline(w->server);
}

static void move(struct work_item *w, enum work_state to, const char *why)
{
    if (w->state == to)
        return;
    sim_log(server_name(w->server), "%llu/%llu branch %u: %s -> %s (%s)", (unsigned long long)w->id.session,
            (unsigned long long)w->id.sequence, w->number, state_names[w->state], state_names[to], why);
    w->after_vote = w->state == WORK_PREPARED && to == WORK_ROLLED_BACK;
    w->state = to;
    w->reached[to] = sim_tally->steps;
    if (to != WORK_ROLLED_BACK && w->xid > servers[w->server].forced_xid)
        servers[w->server].forced_xid = w->xid;
    if (to == WORK_PREPARED)
        note_logged(w);
    w->prepared_us = sim_now_us;
    check_work(w);
    if (to == WORK_COMMITTED) {
        sim_ranks_check_commit(w);
        sim_redis_check_commit(w);
    }
    if (to >= WORK_COMMITTED)
        rows_release(w);
}

struct work_item *server_begin(unsigned server, struct backend *backend, const struct txid *id, unsigned number)
{
    struct work_item *w = calloc(1, sizeof *w);

    assert(w != NULL);
    w->server = server;
    w->number = number;
    w->xid = ++servers[server].xid;
    w->id = *id;
    w->run = sim_calls_find_run(id, number);
    gid_format(id, number, w->gid);
    w->backend = backend;
    w->pid = backend != NULL ? backend->pid : 0;
    w->holder = sim_self();
    w->incarnation = w->holder->incarnation;
    w->next = servers[server].works;
    servers[server].works = w;
    return w;
}

static struct work_item *find_prepared(unsigned server, const char *gid)
{
    for (struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (w->state == WORK_PREPARED && strcmp(w->gid, gid) == 0)
            return w;
    }
    return NULL;
}

static struct work_item *find_xid(unsigned server, const char *evidence)
{
    unsigned long long xid;

    if (sscanf(evidence, "x%llu", &xid) != 1 || xid == 0)
        return NULL;
    for (struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (w->xid == xid)
            return w;
    }
    return NULL;
}

static void put_proof(struct server_request *r, const struct work_item *w)
{
    snprintf(r->answer, sizeof r->answer, "x%llu", (unsigned long long)w->xid);
}

/* operations */

static void do_work(struct server_request *r)
{
    r->outcome = r->work->state == WORK_ACTIVE ? RM_DONE : RM_REFUSED;
    if (r->outcome == RM_DONE && strcmp(r->gid, "write") == 0) {
        r->work->wrote = true;
        note_logged(r->work);
    }
}

/* Sometimes rolls back with a serialization failure, as a server may do until the transaction is prepared. */
static bool refuses(struct work_item *w, unsigned per_10000)
{
    if (world_calm() || !sim_chance(per_10000))
        return false;
    sim_count(FAULT_refusal);
    move(w, WORK_ROLLED_BACK, "refuses");
    return true;
}

static void do_prepare(struct server_request *r)
{
    struct work_item *w = r->work;

    r->outcome = RM_REFUSED;
    w->preparing = false;
    if (w->state != WORK_ACTIVE)
        return;
    if (refuses(w, 400))
        return;
    if (find_prepared(w->server, w->gid) != NULL) {
        move(w, WORK_ROLLED_BACK, "its name is taken");
        return;
    }
    /* An agent first checks whether the branch wrote. A client's plain PREPARE prepares it in any case. */
    r->outcome = w->wrote || r->from->loop == NULL ? RM_DONE : RM_READ_ONLY;
    if (r->outcome == RM_DONE)
        put_proof(r, w);
    move(w, r->outcome == RM_DONE ? WORK_PREPARED : WORK_COMMITTED, "PREPARE");
    sim_managed_note_prepare(w);
    sim_streamed_note_vote(r);
}

static void do_prove(struct server_request *r)
{
    r->outcome = r->work->state == WORK_ACTIVE && !refuses(r->work, 100) ? RM_DONE : RM_REFUSED;
    if (r->outcome == RM_DONE && r->work->wrote)
        snprintf(r->answer, sizeof r->answer, "x%llu e%llu", (unsigned long long)r->work->xid,
                 (unsigned long long)r->epoch);
}

static void do_one_phase(struct server_request *r)
{
    r->outcome = RM_REFUSED;
    if (r->work->state != WORK_ACTIVE || refuses(r->work, 100))
        return;
    r->outcome = RM_DONE;
    r->work->one_phase = true;
    move(r->work, WORK_COMMITTED, "COMMIT");
}

const struct work_item *server_find_committed(unsigned server, const char *gid)
{
    for (const struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (w->state == WORK_COMMITTED && w->wrote && strcmp(w->gid, gid) == 0)
            return w;
    }
    return NULL;
}

/* A service has one branch per gid. So it recognizes a duplicate, and does not roll back a prepared branch. */
static void do_abandon(struct server_request *r)
{
    struct work_item *w = r->work;
    bool service = w->server == SIM_SERVICE;
    const struct work_item *original;

    r->outcome = r->from->loop == NULL && w->state != WORK_ACTIVE ? RM_REFUSED : RM_DONE;
    if (w->state == WORK_ACTIVE)
        move(w, WORK_ROLLED_BACK, "ROLLBACK");
    original = service ? find_prepared(w->server, w->gid) : NULL;
    if (original != NULL) {
        r->outcome = RM_UNKNOWN;
        put_proof(r, original); /* a real service finds a branch by its name, and this one by its xid */
    } else if (service && server_find_committed(w->server, w->gid) != NULL) {
        r->outcome = RM_HEURISTIC_COMMIT;
    }
}

/* Checks whether a branch is prepared. If not, ends its connection so that no PREPARE can still arrive. */
static void do_look(struct server_request *r)
{
    struct work_item *w = find_prepared(r->server, r->gid);

    r->outcome = RM_UNKNOWN;
    if (!world_calm() && sim_chance(1500))
        return;
    if (w == NULL && r->work != NULL && r->work->state == WORK_ACTIVE)
        move(r->work, WORK_ROLLED_BACK, "its connection is ended");
    r->outcome = w != NULL ? RM_DONE : RM_NOT_FOUND;
    if (w != NULL)
        put_proof(r, w);
}

/*
 * Terminates a session, whichever transaction it is running by now. Returns false if a PREPARE keeps it alive.
 */
static bool end_backend(unsigned server, struct backend *b)
{
    bool gone = true;

    b->ends = true;
    for (struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (w->backend != b || w->state != WORK_ACTIVE)
            continue;
        if (w->preparing)
            gone = false;
        else
            move(w, WORK_ROLLED_BACK, "its session is ended");
    }
    return gone;
}

/* Sometimes fails the request, as if the role lacked a privilege or another session held the branch. */
static bool is_forbidden(struct server_request *r)
{
    if (world_calm() || !sim_chance(150))
        return false;
    r->outcome = RM_FAILED;
    r->text = sim_chance(5000) ? "forbidden" : "busy";
    return true;
}

/*
 * If the branch is not prepared, terminates its session first. A branch that is missing then can never be
 * prepared.
 */
static void do_settle(struct server_request *r)
{
    struct backend *b = find_backend(r->server, r->evidence);
    bool lives = b != NULL && b->epoch == servers[r->server].epoch;

    if (is_forbidden(r))
        return;
    r->outcome = RM_UNKNOWN;
    if (lives && sim_options.sabotage != SABOTAGE_BACKEND_LIVES && find_prepared(r->server, r->gid) == NULL &&
        !end_backend(r->server, b))
        sim_count(FAULT_settle_waits);
    else
        do_look(r);
}

static void do_commit(struct server_request *r)
{
    struct work_item *w = find_prepared(r->server, r->gid);

    if (is_forbidden(r))
        return;
    r->outcome = RM_DONE;
    if (w != NULL) {
        move(w, WORK_COMMITTED, "COMMIT PREPARED");
        sim_managed_note_commit(r, w);
        sim_streamed_note_commit(r, w);
        return;
    }
    if (sim_options.sabotage == SABOTAGE_NOT_FOUND_IS_SUCCESS)
        return;
    w = find_xid(r->server, r->evidence);
    if (w == NULL || w->state == WORK_ACTIVE)
        r->outcome = w == NULL ? RM_HAZARD : RM_UNKNOWN;
    else
        r->outcome = w->state == WORK_COMMITTED ? RM_DONE : RM_HEURISTIC_ROLLBACK;
    if (r->outcome == RM_DONE && r->from->kind == PROC_AGENT)
        sim_streamed_note_commit(r, w);
    if (w != NULL && w->state >= WORK_COMMITTED)
        sim_managed_judge_missing(r, w);
}

static void do_rollback(struct server_request *r)
{
    struct work_item *w = find_prepared(r->server, r->gid);

    if (is_forbidden(r))
        return;
    r->outcome = RM_DONE;
    if (w != NULL && w->is_undone)
        sim_fail("atomicity: %s was committed, and is rolled back on the promoted standby", w->gid);
    if (w != NULL) {
        move(w, WORK_ROLLED_BACK, "ROLLBACK PREPARED");
        return;
    }
    w = sim_options.sabotage == SABOTAGE_NOT_FOUND_IS_ROLLED_BACK ? NULL : find_xid(r->server, r->evidence);
    r->outcome = w != NULL && w->state == WORK_COMMITTED ? RM_HEURISTIC_COMMIT : RM_NOT_FOUND;
}

/*
 * The xid was not yet durable when the client read it. After a crash it may belong to another transaction, so
 * "committed" proves nothing.
 */
static void do_status(struct server_request *r)
{
    struct work_item *w = find_xid(r->server, r->evidence);
    unsigned long long epoch = 0;

    if (w != NULL && w->state == WORK_COMMITTED && sscanf(r->evidence, "%*s e%llu", &epoch) == 1 &&
        epoch != servers[r->server].epoch)
        w = NULL;
    r->outcome = w == NULL                      ? RM_HAZARD
                 : w->state == WORK_COMMITTED   ? RM_DONE
                 : w->state == WORK_ROLLED_BACK ? RM_REFUSED
                                                : RM_UNKNOWN;
}

static void do_list(struct server_request *r)
{
    r->outcome = RM_DONE;
    r->at_server(r);
}

/* requests */

static void answer_in_loop(void *arg)
{
    struct server_request *r = arg;

    if (r->op == SERVER_LIST && r->host != hosts_reached(r->from))
        r->outcome = RM_UNKNOWN; /* the driver has closed that connection */
    if (!r->cancelled)
        r->done(r);
}

static void answer(void *arg, uint64_t x)
{
    struct server_request *r = arg;

    (void)x;
    if (!r->from->up || r->from->incarnation != r->incarnation || r->cancelled)
        return;
    if (r->from->loop != NULL)
        loop_post(r->from, 0, answer_in_loop, r);
    else
        r->done(r);
}

/* Returns a random extra delay for a request or its answer. A delayed answer may be stale. */
static uint64_t lateness(const struct server_request *r)
{
    static const unsigned chances[] = {
        [SERVER_LIST] = 700, [SERVER_LOOK] = 700, [SERVER_ABANDON] = 300, [SERVER_PREPARE] = 300};
    unsigned chance = r->op < sizeof chances / sizeof *chances && chances[r->op] != 0 ? chances[r->op] : 100;

    /* The servers then list their waits at different moments, and together may show a cycle that never was. */
    if (r->op == SERVER_WAITS && !world_calm() && sim_chance(1000))
        return sim_random(300000);
    if (world_calm() || !sim_chance(chance))
        return 0;
    sim_count(FAULT_slow_answer);
    return sim_random(2500000);
}

/* Returns false if the server has crashed, or has ended the session that sent the request. */
static bool is_alive(const struct server_request *r)
{
    bool by_session = r->work != NULL && r->work->backend != NULL && r->op != SERVER_STATUS;

    return server_up(r->server) && servers[r->server].epoch == r->epoch &&
           !(by_session && (r->work->backend->ends || r->work->backend->epoch != r->epoch));
}

static void send_answer(struct server_request *r, bool alive)
{
    if (r->answer_lost)
        return;
    if (!alive)
        r->outcome = r->op == SERVER_ABANDON ? RM_DONE : RM_UNKNOWN; /* a disconnect rolls back too */
    sim_at(50 + sim_random(300) + lateness(r), answer, r, 0);
}

static void prepare_slowly(void *arg, uint64_t x)
{
    struct server_request *r = arg;

    (void)x;
    do_prepare(r);
    send_answer(r, is_alive(r));
}

/*
 * Starts a slow PREPARE. The application may freeze meanwhile, so that its session with the coordinator
 * expires.
 */
static void begin_slowly(struct server_request *r)
{
    sim_count(FAULT_slow_prepare);
    r->work->preparing = true;
    if (sim_chance(4000))
        r->from->paused_us = sim_now_us + sim_random(4000000);
    sim_at(sim_random(sim_chance(5000) ? 4000000 : 300000), prepare_slowly, r, 0);
}

/* Decides whether a PREPARE stalls on the disk. Its session cannot be terminated during that time. */
static bool is_slow(const struct server_request *r)
{
    return r->op == SERVER_PREPARE && r->work->backend != NULL && r->work->state == WORK_ACTIVE &&
           !world_calm() && sim_chance(400);
}

static void execute(void *arg, uint64_t x)
{
    static void (*const ops[])(struct server_request *) = {
        [SERVER_WORK] = do_work,           [SERVER_PREPARE] = do_prepare, [SERVER_PROVE] = do_prove,
        [SERVER_ONE_PHASE] = do_one_phase, [SERVER_ABANDON] = do_abandon, [SERVER_LOOK] = do_look,
        [SERVER_SETTLE] = do_settle,       [SERVER_COMMIT] = do_commit,   [SERVER_ROLLBACK] = do_rollback,
        [SERVER_STATUS] = do_status,       [SERVER_LIST] = do_list,       [SERVER_WAITS] = do_list};
    struct server_request *r = arg;
    bool alive;

    (void)x;
    /* Sometimes crash here, while assigned xids are not yet on disk. */
    if (r->op == SERVER_PREPARE && !world_calm() && sim_chance(50))
        server_crash(r->server, 1000 + sim_random(100000));
    alive = is_alive(r);
    if (alive && is_slow(r)) {
        begin_slowly(r);
        return;
    }
    if (alive && r->op == SERVER_WORK && !r->cancelled && !rows_lock(r))
        return;
    if (alive && !(r->cancelled && r->op != SERVER_PREPARE))
        ops[r->op](r);
    send_answer(r, alive);
}

void server_resume(struct server_request *r, bool locked)
{
    if (locked)
        do_work(r);
    else
        r->outcome = r->work->state == WORK_ACTIVE ? RM_FAILED : RM_REFUSED;
    send_answer(r, is_alive(r));
}

struct server_request *server_ask(unsigned server, enum server_op op, struct work_item *work, const char *gid,
                                  const char *evidence)
{
    struct server_request *r = calloc(1, sizeof *r);

    assert(r != NULL);
    r->op = op;
    r->server = server;
    r->epoch = servers[server].epoch;
    r->work = work;
    r->xid = work != NULL ? work->xid : 0;
    r->from = sim_self();
    r->incarnation = r->from->incarnation;
    snprintf(r->gid, sizeof r->gid, "%s", gid != NULL ? gid : "");
    snprintf(r->evidence, sizeof r->evidence, "%s", evidence != NULL ? evidence : "");
    return r;
}

/*
 * The server notices a broken connection and rolls back its transaction, unless a PREPARE has begun. The last
 * request may have run at once, late or never; its sender gets "unknown".
 */
static void connection_ends(void *arg, uint64_t x)
{
    struct work_item *w = arg;

    (void)x;
    if (w->backend != NULL)
        w->backend->ends = true;
    if (w->state == WORK_ACTIVE && !w->preparing)
        move(w, WORK_ROLLED_BACK, "connection lost");
}

void server_disconnect(struct work_item *w)
{
    sim_at(sim_random(world_calm() ? 1000 : 300000), connection_ends, w, 0);
}

static void send_and_lose(struct server_request *r)
{
    uint64_t late = sim_random(3000000);
    bool reaches = sim_chance(6000);

    sim_count(FAULT_connection_lost);
    r->answer_lost = true;
    r->outcome = r->op == SERVER_ABANDON ? RM_DONE : RM_UNKNOWN;
    if (reaches && r->op == SERVER_PREPARE)
        sim_count(FAULT_late_prepare);
    if (reaches)
        sim_at(r->op == SERVER_PREPARE ? late : 300, execute, r, 0);
    if (r->work != NULL)
        sim_at(late + 1000, connection_ends, r->work, 0);
    sim_at(1000 + sim_random(20000), answer, r, 0);
}

void server_drop(struct server_request *r)
{
    if (r->work != NULL)
        sim_at(sim_random(1000000), connection_ends, r->work, 0);
    r->outcome = r->op == SERVER_ABANDON ? RM_DONE : RM_UNKNOWN;
    sim_at(60 + sim_random(400), answer, r, 0);
}

/* A staged branch is missing on a wrong server. If the leader cannot know that the server is wrong, that may
 * split the transaction (docs/reference/guarantees.md), so such a host gives no answer. */
static void send_to_host(struct server_request *r)
{
    if (r->op == SERVER_LIST) {
        do_list(r);
        send_answer(r, true);
    } else if (r->op == SERVER_SETTLE && r->host->step == 0 && !r->host->is_excused) {
        r->outcome = RM_NOT_FOUND;
        send_answer(r, true);
    } else {
        server_drop(r);
    }
}

void server_send(struct server_request *r)
{
    uint64_t delay = 60 + sim_random(400);

    sim_point("a request to a resource");
    r->host = hosts_reached(r->from);
    if (fleet_has_outage(r->from) || (r->host == NULL && !server_up(r->server))) {
        server_drop(r);
        return;
    }
    if (r->host != NULL) {
        send_to_host(r);
        return;
    }
    if (!world_calm() && sim_chance(150)) {
        send_and_lose(r);
        return;
    }
    sim_at(delay + lateness(r), execute, r, 0);
}

/* faults */

static void comes_back(void *arg, uint64_t server)
{
    (void)arg;
    servers[server].down = false;
    sim_log(server_name((unsigned)server), "is up again, %zu prepared", server_prepared((unsigned)server));
    agent_server_changed((unsigned)server);
}

/* After a crash, the server reuses the xids that never reached the disk. */
static void forget_xids(unsigned server)
{
    uint64_t last = servers[server].forced_xid;

    for (struct work_item *w = servers[server].works; w != NULL; w = w->next)
        w->xid = w->xid > last ? 0 : w->xid;
    servers[server].xid = last;
}

void server_crash(unsigned server, uint64_t down_us)
{
    if (servers[server].down)
        return;
    sim_log(server_name(server), "crashes");
    sim_count(FAULT_server_crash);
    servers[server].down = true;
    servers[server].epoch++;
    sim_managed_note_start(server, false);
    for (struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (w->state == WORK_ACTIVE)
            move(w, w->preparing && sim_chance(5000) ? WORK_PREPARED : WORK_ROLLED_BACK, "crash");
        else if (w->state == WORK_PREPARED && sim_options.sabotage == SABOTAGE_VOTE_LOST)
            move(w, WORK_ROLLED_BACK, "sabotage: the crash has lost what was prepared");
    }
    if (sim_chance(5000))
        forget_xids(server);
    agent_server_changed(server);
    sim_at(down_us, comes_back, NULL, server);
}

uint64_t server_force_xid(unsigned server)
{
    servers[server].forced_xid = ++servers[server].xid;
    return servers[server].xid;
}

void server_lose_prepares(unsigned server, uint64_t step, uint64_t last_xid)
{
    for (struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (w->state != WORK_PREPARED || w->reached[WORK_PREPARED] <= step)
            continue;
        sim_count(FAULT_prepare_lost);
        check_meddled(&w->id);
        w->is_reissued = w->xid > last_xid;
        move(w, WORK_ROLLED_BACK, "the new server lacks its PREPARE");
    }
}

/* Undoes the commits after `step`. Until recovery repeats them, their transactions look split, so the other
 * checks must skip those. */
void server_lose_tail(unsigned server, uint64_t step)
{
    for (struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (sim_options.sabotage == SABOTAGE_VOTE_UNCONFIRMED && w->state == WORK_PREPARED &&
            w->reached[WORK_PREPARED] > step)
            move(w, WORK_ROLLED_BACK, "sabotage: the standby lacks its PREPARE");
        if (w->state != WORK_COMMITTED || w->reached[WORK_PREPARED] == 0 ||
            w->reached[WORK_COMMITTED] <= step || w->by_hand)
            continue;
        sim_count(FAULT_commit_undone);
        w->is_undone = true;
        check_meddled(&w->id);
        move(w, WORK_PREPARED, "the standby lacks its COMMIT PREPARED");
    }
}

void server_note_client_waits(unsigned server, const struct txid *id)
{
    for (struct work_item *w = servers[server].works; w != NULL; w = w->next)
        w->client_waits = w->client_waits || txid_equal(&w->id, id);
}

void server_holder_gone(struct proc *p)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        for (struct work_item *w = servers[s].works; w != NULL; w = w->next) {
            if (w->holder == p && w->state == WORK_ACTIVE)
                sim_at(sim_random(1000000), connection_ends, w, 0);
        }
    }
}

bool server_meddle(void)
{
    unsigned s = (unsigned)sim_random(SIM_SERVERS);

    for (struct work_item *w = servers[s].works; w != NULL; w = w->next) {
        if (w->state != WORK_PREPARED || sim_chance(5000))
            continue;
        check_meddled(&w->id);
        w->by_hand = true;
        move(w, sim_chance(7000) ? WORK_ROLLED_BACK : WORK_COMMITTED, "by hand");
        if (sim_chance(3000))
            w->xid = 0; /* the server no longer knows the outcome */
        return true;
    }
    return false;
}

bool server_set_back(void)
{
    unsigned s = (unsigned)sim_random(SIM_SERVERS);
    bool by_hand = sim_chance(5000); /* whether to pick a branch that was finished by hand */

    for (struct work_item *w = servers[s].works; w != NULL && !sim_is_streamed(s); w = w->next) {
        if (w->state < WORK_COMMITTED || txid_is_private(&w->id) || w->one_phase || !w->wrote ||
            (by_hand ? !w->by_hand : !sim_chance(1000)))
            continue;
        check_meddled(&w->id);
        move(w, WORK_PREPARED, "the server is set back to its backup");
        return true;
    }
    return false;
}

void server_note_listed(const struct work_item *listed)
{
    for (struct work_item *w = servers[listed->server].works; w != NULL; w = w->next)
        w->was_listed = w->was_listed || w == listed;
}

const struct work_item *server_pick_prepared(void)
{
    unsigned s = (unsigned)sim_random(SIM_SERVERS);

    for (const struct work_item *w = servers[s].works; w != NULL; w = w->next) {
        if (w->state == WORK_PREPARED && sim_chance(7000))
            return w;
    }
    return NULL;
}

/* Checks all transactions with this gid, because duplicate requests can create several. */
static bool is_kept(const struct work_item *of, bool prepared)
{
    for (const struct work_item *w = servers[of->server].works; w != NULL; w = w->next) {
        if (strcmp(w->gid, of->gid) == 0 &&
            (w->state == WORK_COMMITTED || (prepared && w->state == WORK_PREPARED)))
            return true;
    }
    return false;
}

bool server_lacks_in(unsigned server, const struct txid *id, bool prepared)
{
    for (const struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (w->id.session == id->session && w->id.sequence == id->sequence && w->wrote && work_is_accepted(w) &&
            !is_kept(w, prepared))
            return true;
    }
    return false;
}

bool server_lacks(const struct txid *id, bool prepared)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (server_lacks_in(s, id, prepared))
            return true;
    }
    return false;
}

size_t server_prepared(unsigned server)
{
    size_t n = 0;

    for (const struct work_item *w = servers[server].works; w != NULL; w = w->next)
        n += w->state == WORK_PREPARED;
    return n;
}

const struct work_item *server_next(unsigned server, const char *prefix, const char *after)
{
    struct work_item *best = NULL;

    for (struct work_item *w = servers[server].works; w != NULL; w = w->next) {
        if (w->state == WORK_PREPARED && strncmp(w->gid, prefix, strlen(prefix)) == 0 &&
            strcmp(w->gid, after) > 0 && (best == NULL || strcmp(w->gid, best->gid) < 0))
            best = w;
    }
    if (best != NULL && sim_options.sabotage == SABOTAGE_PRESUME_OPEN &&
        sim_now_us - best->prepared_us > 1000000)
        move(best, WORK_ROLLED_BACK, "sabotage: its agent does not wait for an answer");
    return best;
}
