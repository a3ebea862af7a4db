/* sim_old_image: all nodes start from saved directories, while a transaction is committed in one database and
 * prepared in another. It must wait for the operator. No other fault may look like such an image. */
#include "tests/sim/sim_old_image.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Comes first, because it configures uthash. */
#include "coordinator/ledger/ledger_table.h"

#include "coordinator/leader/clients/sessions.h"
#include "coordinator/leader/leader.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/position.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/raft/replog.h"
#include "libtx/txn/core/txn.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_deadlock.h"
#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_hosts.h"
#include "tests/sim/sim_redis.h"
#include "tests/sim/sim_standby.h"
#include "tests/sim/sim_world.h"

enum {
    POLL_US = 20000,
    SESSION_MS = 4000,
    SETTLE_US = 8000000, /* by then a silent session has expired, and scans have reported its branches */
    SLOW_READ_US = 600000,
    PATIENCE_US = 60000000,
    ROWS = 4,
};

enum story {
    LATE_AGENTS, /* the program's session has expired when the agents start */
    LIVE_CLIENT, /* the program repeats its request */
    UNREADABLE,  /* the counts are unreadable for a while, and the log issues the session's number again */
    LATE_COUNTS, /* the counts are unreadable for a while, and the program may have died */
    DECLARED,    /* the counts stay unreadable, but the operator knows */
    STORIES
};

static struct witness_count tables[SIM_SERVERS][ROWS];

static struct {
    unsigned servers[2];
    bool is_old, is_unreadable, is_declared, has_alarm;
    bool has_session, should_stop, has_stopped; /* the program */
    struct txid id;                             /* of its newest transaction */
} play;

static bool is_sabotaged(enum sabotage s)
{
    return sim_options.sabotage == s;
}

static bool is_own_sabotage(void)
{
    return sim_options.sabotage >= SABOTAGE_COUNT_UNREAD && sim_options.sabotage <= SABOTAGE_FOREIGN_ABORTED;
}

/* The nodes */

void sim_old_image_note_role(struct leader *ld, const struct replog *log, bool is_leading)
{
    struct replog_status status;

    replog_get_status(log, &status);
    if (is_sabotaged(SABOTAGE_NONE) || is_own_sabotage())
        leader_set_log(ld, replog_log_id(log), status.applied_index);
    if (is_leading && play.is_declared && !play.has_alarm && !is_sabotaged(SABOTAGE_DECLARATION_IGNORED))
        leader_declare_old_image(ld);
}

void sim_old_image_hear_leader(struct leader *ld)
{
    struct proc *leader = world_leader();

    if (leader != NULL)
        leader_trust_from(ld, leader_get_trusted_from(node_leader(leader)));
}

void sim_old_image_check_alarm(void *ctx, const char *resource)
{
    (void)ctx;
    if (!play.is_old || play.has_alarm)
        sim_fail("false alarm: the count in %s makes a healthy group a restore", resource);
    sim_log(sim_self()->name, "is restored in place");
    play.has_alarm = true;
}

/* The databases */

struct count_request {
    struct witness_count given;
    struct witness_answer answer;
    rm_witness_cb done;
    void *arg;
};

/* A server other than the right one has no table. */
static void read_count(struct server_request *r)
{
    struct count_request *q = r->arg;
    struct witness_count *row = tables[r->server];

    if (r->host != NULL || play.is_unreadable)
        return;
    while (row->count != 0 && row->log != q->given.log)
        row++;
    assert(row < tables[r->server] + ROWS - 1);
    q->answer = (struct witness_answer){.stored = {q->given.log, row->count, row->seal}, .unkept = ""};
    if (q->given.count > row->count)
        *row = q->given;
}

static void deliver_count(void *arg)
{
    struct count_request *q = arg;

    q->done(q->arg, q->answer.unkept != NULL ? &q->answer : NULL, "the table is locked");
    free(q);
}

/* Answers slowly after an image, so that scans and votes come first. */
static void count_read(struct server_request *r)
{
    loop_post(r->from, play.is_old ? sim_random(SLOW_READ_US) : 0, deliver_count, r->arg);
}

void sim_old_image_witness(struct rm *rm, const struct witness_count *given, rm_witness_cb done, void *arg)
{
    struct server_request *r = server_ask(fleet_server(sim_self()), SERVER_LIST, NULL, NULL, NULL);
    struct count_request *q = malloc(sizeof *q);

    (void)rm;
    assert(q != NULL);
    *q = (struct count_request){.given = *given, .done = done, .arg = arg};
    r->at_server = read_count;
    r->done = count_read;
    r->arg = q;
    server_send(r);
}

/* The switches */

__typeof__(witness_answer_read) __real_witness_answer_read, __wrap_witness_answer_read;
__typeof__(witness_is_awaited) __real_witness_is_awaited, __wrap_witness_is_awaited;
__typeof__(restart_explain_doubt) __real_restart_explain_doubt, __wrap_restart_explain_doubt;
__typeof__(witness_next_count) __real_witness_next_count, __wrap_witness_next_count;
__typeof__(witness_get_proof) __real_witness_get_proof, __wrap_witness_get_proof;
__typeof__(position_get_count) __real_position_get_count, __wrap_position_get_count;
__typeof__(ledger_restore_in_place) __real_ledger_restore_in_place, __wrap_ledger_restore_in_place;
__typeof__(recovery_has_foreign) __real_recovery_has_foreign, __wrap_recovery_has_foreign;

bool __wrap_witness_answer_read(const cJSON *json, struct witness_answer *a)
{
    return !(is_sabotaged(SABOTAGE_COUNT_UNREAD) && play.is_old) && __real_witness_answer_read(json, a);
}

bool __wrap_witness_is_awaited(const struct leader *ld, const char *resource)
{
    return !is_sabotaged(resource != NULL ? SABOTAGE_COUNT_UNAWAITED : SABOTAGE_VOTE_BEFORE_COUNT) &&
           __real_witness_is_awaited(ld, resource);
}

/* Three other switches must also end this wait, or it would hide them. */
const char *__wrap_restart_explain_doubt(const struct leader *ld, const struct txid *id)
{
    return is_sabotaged(SABOTAGE_RESTART_TRUSTED) || is_sabotaged(SABOTAGE_COUNT_UNAWAITED) ||
                   is_sabotaged(SABOTAGE_VOTE_BEFORE_COUNT) || is_sabotaged(SABOTAGE_IN_FLIGHT_ABORTED)
               ? NULL
               : __real_restart_explain_doubt(ld, id);
}

uint64_t __wrap_witness_next_count(const struct leader *ld, const char *resource)
{
    return is_sabotaged(SABOTAGE_COUNT_OVERTAKEN) ? ld->applied_index : __real_witness_next_count(ld, resource);
}

/* The leader calls this just before it starts over. */
const char *__wrap_witness_get_proof(const struct leader *ld)
{
    if (is_sabotaged(SABOTAGE_IN_FLIGHT_ABORTED))
        sessions_revoked((struct leader *)ld);
    return __real_witness_get_proof(ld);
}

uint64_t __wrap_position_get_count(const struct leader *ld, const char *resource)
{
    uint64_t count = __real_position_get_count(ld, resource);

    /* Raise the count only after a leader's first second, so that the next leader compares the true one. */
    if (is_sabotaged(SABOTAGE_COUNT_UNLOGGED) && count != 0 && ld->now - ld->leading_since > 1000)
        return count + 1;
    return is_sabotaged(SABOTAGE_COUNT_FALLS) && count == 0 ? 1 : count;
}

int __wrap_ledger_restore_in_place(struct ledger *l, uint64_t at_ms)
{
    const struct session *s = ledger_session(l, play.id.session);
    bool had_ended = s == NULL || s->state != SESSION_OPEN;
    int rc = __real_ledger_restore_in_place(l, at_ms);

    if (is_sabotaged(SABOTAGE_ENDED_NOT_LOST) && had_ended)
        (void)ranges_remove(&l->lost, play.id.session, play.id.session);
    return rc;
}

bool __wrap_recovery_has_foreign(const struct leader *ld, uint64_t session)
{
    return !is_sabotaged(SABOTAGE_FOREIGN_ABORTED) && __real_recovery_has_foreign(ld, session);
}

/* The program */

static void run_transaction(tx_client *client)
{
    const struct txn_statement s[] = {{server_name(play.servers[0]), "write", 0, NULL, NULL},
                                      {server_name(play.servers[1]), "write", 0, NULL, NULL}};
    struct tx_error e = {0};
    struct txn *t;

    if (txn_begin(client, &t, &e) != TX_OK)
        return;
    sim_tally->transactions++;
    if (!play.is_old)
        play.id = t->id;
    deadlock_begin(&t->id);
    if (txn_exec_all(t, s, 2, false, &e) == TX_OK)
        app_report(t, txn_commit(t, TXN_COMPLETED, &e), "commit", &e);
    deadlock_end(&t->id);
    txn_free(t);
}

static void run_program(void *arg)
{
    const struct tx_client_options options = {
        .coordinators = world_coordinators(), .insecure = 1, .session_timeout_ms = SESSION_MS};
    tx_client *client;
    struct tx_error e;

    (void)arg;
    if (tx_client_open(&client, &options, &e) != TX_OK)
        sim_fail("old image: the client does not open: %s", e.msg);
    play.has_session = true;
    while (!play.should_stop) {
        run_transaction(client);
        fiber_sleep(POLL_US);
    }
    tx_client_close(client);
    play.has_stopped = true;
}

/* The play */

#define RUN_UNTIL(condition, what)                                                                   \
    for (uint64_t end_us = sim_now_us + PATIENCE_US; !(condition); (void)sim_step(end_us + POLL_US)) \
        if (sim_now_us >= end_us)                                                                    \
    sim_fail("old image: %s", what)

static void start_program(struct proc *app, bool only_opens)
{
    proc_kill(app);
    play.has_session = play.has_stopped = false;
    play.should_stop = only_opens;
    app->main = run_program;
    proc_start(app);
    RUN_UNTIL(play.has_session, "no session opens");
}

static void stop_program(void)
{
    play.should_stop = true;
    RUN_UNTIL(play.has_stopped, "the program does not end");
}

static bool takes_statements(unsigned server)
{
    for (unsigned i = 0; i < fleet_size(server); i++) {
        if (fleet_is_wanted(fleet_agent(server, i)) && fleet_weight(fleet_agent(server, i)) > 0)
            return true;
    }
    return false;
}

static bool can_witness(unsigned server)
{
    return takes_statements(server) && hosts_has_gate(server) && !sim_is_redis(server) &&
           !sim_is_participant(server);
}

static bool choose_servers(void)
{
    unsigned n = 0;

    for (unsigned server = 0; server < SIM_SERVERS && n < 2; server++) {
        if (can_witness(server))
            play.servers[n++] = server;
    }
    return n == 2;
}

static bool has_counts_above(uint64_t index)
{
    return tables[play.servers[0]][0].count > index && tables[play.servers[1]][0].count > index;
}

static bool has_branch(unsigned server, enum work_state state)
{
    const struct work_item *w = server_works(server); /* the newest */

    return w != NULL && txid_equal(&w->id, &play.id) && w->state == state;
}

static bool is_half_committed(void)
{
    return (has_branch(play.servers[0], WORK_COMMITTED) && has_branch(play.servers[1], WORK_PREPARED)) ||
           (has_branch(play.servers[1], WORK_COMMITTED) && has_branch(play.servers[0], WORK_PREPARED));
}

static void keep_down(enum proc_kind kind, bool is_down)
{
    for (struct proc *p = sim_procs; p < sim_procs + SIM_PROCS; p++) {
        if (p->kind == kind)
            world_keep_down(p, is_down);
    }
}

/* Tries again if the second COMMIT PREPARED was already on its way. */
static void crash_in_mid_commit(void)
{
    for (;;) {
        RUN_UNTIL(is_half_committed(), "no transaction commits");
        keep_down(PROC_AGENT, true);
        keep_down(PROC_NODE, true);
        world_run_for(POLL_US * 10);
        if (is_half_committed())
            return;
        keep_down(PROC_NODE, false);
        keep_down(PROC_AGENT, false);
    }
}

static void accept_server(void *arg)
{
    (void)lineage_accept(node_leader(arg), server_name(play.servers[0]));
}

/* Leaves a new leader with a database that has a count, and a ledger that has none. */
static void accept_and_restart(void)
{
    RUN_UNTIL(world_leader() != NULL, "nobody leads");
    loop_post(world_leader(), 0, accept_server, world_leader());
    world_run_for(SETTLE_US);
    keep_down(PROC_NODE, true);
    keep_down(PROC_NODE, false);
    world_run_for(SETTLE_US);
}

static void resolve_as_operator(void *arg)
{
    (void)leader_resolve(node_leader(arg), node_now_ms(arg), sim_now_us / 1000, &play.id, VERDICT_COMMIT,
                         node_ignore_result, NULL, NULL);
}

void sim_old_image_play(struct proc *app)
{
    enum story story;
    struct disk_image *images[SIM_NODES];
    uint64_t index;

    if (!(is_sabotaged(SABOTAGE_NONE) ? sim_options.seed % 4 == 3 : is_own_sabotage()) || !choose_servers())
        return;
    story = (enum story)sim_random(STORIES);
    if (sim_chance(3000))
        accept_and_restart();
    if (story != UNREADABLE)
        start_program(app, false);
    world_run_for(story != UNREADABLE ? SETTLE_US : 0);
    for (unsigned i = 0; i < SIM_NODES; i++)
        images[i] = disk_save(i);
    RUN_UNTIL(world_leader() != NULL, "nobody leads");
    index = node_applied(world_leader());
    if (story == UNREADABLE)
        start_program(app, false);
    RUN_UNTIL(has_counts_above(index + 1), "the counts do not rise");
    crash_in_mid_commit();

    sim_log("world", "all nodes get their saved directories");
    sim_count(FAULT_group_restored);
    if (story == LATE_COUNTS ? sim_chance(5000) : story != LIVE_CLIENT)
        proc_kill(app);
    for (unsigned i = 0; i < SIM_NODES; i++) {
        net_forget(&sim_procs[i]);
        disk_restore(i, images[i]);
    }
    check_forget_log();
    play.is_old = play.should_stop = true;
    play.is_unreadable = story == UNREADABLE || story == LATE_COUNTS || story == DECLARED;
    play.is_declared = story == DECLARED;
    keep_down(PROC_NODE, false);
    world_run_for(story == LATE_AGENTS ? SETTLE_US : 0);
    keep_down(PROC_AGENT, false);
    world_run_for(SETTLE_US);
    if (story == UNREADABLE) {
        start_program(app, true);
        stop_program();
        start_program(app, false);
        world_run_for(2 * SETTLE_US);
        stop_program();
    }
    world_run_for(story == LATE_COUNTS ? SETTLE_US : 0);
    play.is_unreadable = story == DECLARED;
    RUN_UNTIL(play.has_alarm, "nobody notices it");
    world_run_for(SETTLE_US);

    check_meddled(&play.id);
    for (uint64_t end_us = sim_now_us + PATIENCE_US; server_lacks(&play.id, false); world_run_for(SETTLE_US)) {
        if (sim_now_us >= end_us)
            sim_fail("old image: the operator cannot commit the transaction");
        if (world_leader() != NULL)
            loop_post(world_leader(), 0, resolve_as_operator, world_leader());
    }
}
