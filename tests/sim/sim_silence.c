/* sim_silence: plays a program that pauses in its transactions, and checks each branch that a leader gives up.
 */
#include "tests/sim/sim_silence.h"

#include "coordinator/leader/core/state.h"
#include "coordinator/leader/leader.h"
#include "coordinator/leader/recovery/recovery.h"
#include "coordinator/leader/recovery/silence.h"
#include "coordinator/ledger/ledger_locks.h"
#include "libtx/libtx_lock.h"
#include "libtx/txn/core/txn.h"
#include "tests/sim/sim_deadlock.h"
#include "tests/sim/sim_redis.h"
#include "tests/sim/sim_server.h"
#include "tests/sim/sim_standby.h"
#include "tests/sim/sim_world.h"

enum { IDLE_US = 4000000, PAUSE_US = 3500000, PLAY_US = 120000000 };

enum pause_kind { PAUSE_WORKS, PAUSE_FROZEN, PAUSE_FROZEN_WITH_LOCK, PAUSE_GROUP_FROZEN, PAUSE_KINDS };

static bool is_judging, has_ended;

bool sim_silence_is_used(void)
{
    enum sabotage s = sim_options.sabotage;

    if (sim_is_participant(SIM_SERVICE))
        return false; /* its working process may have weight 0 */
    return s == SABOTAGE_NONE ? sim_options.seed % 9 == 4
                              : s >= SABOTAGE_SILENT_STAYS && s <= SABOTAGE_SILENT_OPEN_LOGGED;
}

/* The leader */

struct locker *__real_locker_find(const struct lock_table *t, uint64_t session, uint64_t sequence);
struct locker *__wrap_locker_find(const struct lock_table *t, uint64_t session, uint64_t sequence);
uint64_t __real_silence_judge(struct leader *ld, const struct silence_branch *b);
uint64_t __wrap_silence_judge(struct leader *ld, const struct silence_branch *b);

struct locker *__wrap_locker_find(const struct lock_table *t, uint64_t session, uint64_t sequence)
{
    if (is_judging && sim_options.sabotage == SABOTAGE_SILENT_LOCKER)
        return NULL;
    return __real_locker_find(t, session, sequence);
}

/* Counts all time since the client's last request, including its idle time and the leader's own stalls. */
static uint64_t judge_hastily(const struct leader *ld, const struct silence_branch *b)
{
    const struct client_session *cs = leader_find_session(ld, b->id->session);

    if (silence_left_ms(ld, b) == UINT64_MAX || ld->now - cs->heard_ms < SIM_SILENCE_TIMEOUT_MS)
        return 0;
    return SIM_SILENCE_TIMEOUT_MS;
}

uint64_t __wrap_silence_judge(struct leader *ld, const struct silence_branch *b)
{
    const struct locker *locker = __real_locker_find(ledger_locks(ld->ledger), b->id->session, b->id->sequence);
    uint64_t ms;

    is_judging = true;
    ms = sim_options.sabotage == SABOTAGE_SILENT_HASTY ? judge_hastily(ld, b) : __real_silence_judge(ld, b);
    is_judging = false;
    if (ms == 0 || sim_options.sabotage == SABOTAGE_SILENT_STAYS)
        return 0;
    sim_about(b->id->session, b->id->sequence);
    if (ledger_branch_status(ld->ledger, b->id) != STATUS_OPEN || (locker != NULL && locker->claims != NULL))
        sim_fail("silence: the leader gives up a transaction that is staged, is decided or has a named lock");
    if (!world_calm())
        sim_count(b->is_prepared ? FAULT_silent_prepared : FAULT_silent_open);
    if (!b->is_prepared && sim_options.sabotage == SABOTAGE_SILENT_OPEN_LOGGED)
        recovery_take_report(
            ld, ld->agents,
            &(struct wire_report){REPORT_FOUND, *b->id, b->number, b->resource, .age_ms = b->age_ms});
    return ms;
}

/* The program */

/* Freezes the coordinators, and drops the heartbeats meanwhile, so that the agents' reports arrive first. */
static void freeze_group(void)
{
    uint64_t until_us = sim_now_us + PAUSE_US - sim_random(PAUSE_US * 2 / 3);

    for (unsigned i = 0; i < SIM_NODES; i++) {
        sim_procs[i].paused_us = until_us;
        net_cut((unsigned)(sim_self() - sim_procs), i, true);
    }
    fiber_sleep_fully(until_us - sim_now_us);
    net_heal();
}

static void check_nothing_is_logged(const struct txid *id)
{
    for (unsigned i = 0; i < SIM_NODES; i++) {
        const struct ledger *l = node_ledger(&sim_procs[i]);

        if (l != NULL && ledger_branch_status(l, id) == STATUS_ABORT)
            sim_fail("silence: the log has ABORT for an open branch, which may still commit in one phase");
    }
}

static void run_transaction(tx_client *client, enum pause_kind pause)
{
    unsigned server = (unsigned)sim_random(SIM_SERVERS);
    const struct txn_statement s[] = {{server_name(server), "write", 0, NULL, NULL},
                                      {server_name((server + 1) % SIM_SERVERS), "write", 0, NULL, NULL}};
    bool may_vote = sim_chance(6000), is_prepared = false, locks_rows = false;
    struct tx_error e = {0};
    struct txn *t;
    int rc;

    fiber_sleep_fully(IDLE_US);
    if (txn_begin(client, &t, &e) != TX_OK)
        sim_fail("silence: a transaction does not begin: %s", e.msg);
    sim_tally->transactions++;
    deadlock_begin(&t->id);
    if ((pause == PAUSE_FROZEN_WITH_LOCK && txn_lock(t, "silence", TX_LOCK_EXCLUSIVE, 0, &e) != TX_OK) ||
        txn_exec_all(t, s, may_vote ? 2 : 1, may_vote, &e) != TX_OK)
        sim_fail("silence: a transaction's work fails: %s", e.msg);
    for (unsigned i = 0; i < t->n_branches; i++) {
        is_prepared |= t->branches[i]->early_vote != NULL;
        locks_rows |= !sim_is_redis((server + i) % SIM_SERVERS);
    }
    if (pause == PAUSE_GROUP_FROZEN)
        freeze_group();
    else if (pause != PAUSE_WORKS)
        sim_self()->paused_us = sim_now_us + PAUSE_US;
    fiber_sleep_fully(PAUSE_US);
    if (!is_prepared)
        check_nothing_is_logged(&t->id);
    rc = txn_commit(t, TXN_COMPLETED, &e);
    app_report(t, rc, "commit", &e);
    sim_about(t->id.session, t->id.sequence);
    if (rc != (pause == PAUSE_FROZEN && (is_prepared || locks_rows) ? TX_EROLLBACK : TX_OK))
        sim_fail("silence: after pause %d, the commit returns \"%s\"", pause, tx_strerror(rc));
    deadlock_end(&t->id);
    txn_free(t);
}

static void run_program(void *arg)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(), .insecure = 1};
    tx_client *client;
    struct tx_error e;

    (void)arg;
    if (tx_client_open(&client, &options, &e) != TX_OK)
        sim_fail("silence: the client does not open: %s", e.msg);
    for (enum pause_kind pause = 0; pause < PAUSE_KINDS; pause++)
        run_transaction(client, pause);
    tx_client_close(client);
    has_ended = true;
}

void sim_silence_play(struct proc *app)
{
    app->main = run_program;
    proc_start(app);
    for (uint64_t end_us = sim_now_us + PLAY_US; !has_ended; world_run_for(10000)) {
        if (sim_now_us >= end_us)
            sim_fail("silence: the program does not end");
    }
    proc_kill(app);
    app->main = app_main;
}
