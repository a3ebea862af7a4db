/* sim_hold: makes restore points and snapshots, and checks that they are consistent. A database's mark is a
 * step of the simulator. */
#include "tests/sim/sim_hold.h"

#include <assert.h>
#include <stdlib.h>

#include "coordinator/leader/leader.h"
#include "coordinator/leader/pause/commit_pause.h"
#include "libtx/txn/snapshot/snapshot_pause.h"
#include "tests/sim/sim_calls.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_redis.h"
#include "tests/sim/sim_rehearsal.h"
#include "tests/sim/sim_server.h"
#include "tests/sim/sim_world.h"

struct sim_cut {
    uint64_t begun, marks[SIM_SERVERS]; /* mark 0: the database takes no part, or not yet */
    /* These fields are used only for a restore point. */
    uint64_t hold;
    unsigned n_marks;
    struct buf backup;
    struct ledger *restored;
};

static bool has_holds(void)
{
    if (sim_options.sabotage != SABOTAGE_NONE)
        return sim_options.sabotage >= SABOTAGE_NO_HOLD && sim_options.sabotage <= SABOTAGE_UNCONFIRMED_ABORTS;
    return sim_options.seed % 3 == 0;
}

/* Returns a random time for taking a mark. It sometimes exceeds the hold's time limit. */
static uint64_t draw_mark_us(void)
{
    return sim_random(sim_chance(500) ? 1500000 : sim_chance(2000) ? 300000 : 10000);
}

/* The check */

static bool had_reached(const struct sim_cut *c, const struct work_item *w, enum work_state state)
{
    return w->reached[state] != 0 && w->reached[state] < c->marks[w->server];
}

static bool was_in_doubt(const struct sim_cut *c, const struct work_item *w)
{
    return had_reached(c, w, WORK_PREPARED) && !had_reached(c, w, WORK_COMMITTED) &&
           !had_reached(c, w, WORK_ROLLED_BACK);
}

static size_t count_branches(const struct sim_cut *c, const struct txid *id,
                             bool (*counts)(const struct sim_cut *c, const struct work_item *w))
{
    size_t n = 0;

    for (unsigned s = 0; s < SIM_SERVERS; s++)
        for (const struct work_item *w = server_works(s); w != NULL; w = w->next)
            n += txid_equal(&w->id, id) && work_is_accepted(w) && counts(c, w);
    return n;
}

static void fail_cut(const struct sim_cut *c, const struct txid *id, const char *what)
{
    sim_about(id->session, id->sequence);
    sim_fail("one moment: transaction %llu/%llu: a %s %s", (unsigned long long)id->session,
             (unsigned long long)id->sequence, c->restored != NULL ? "restore point" : "snapshot", what);
}

static bool recovery_commits(const struct sim_cut *c, const struct txid *id)
{
    enum ledger_status status = ledger_branch_status(c->restored, id);

    if (status == STATUS_STAGED)
        return count_branches(c, id, was_in_doubt) ==
               ledger_decision(c->restored, id->session, id->sequence)->n_branches;
    if (status != STATUS_COMMIT && status != STATUS_ABORT)
        fail_cut(c, id, "leaves it to an operator");
    return status == STATUS_COMMIT;
}

static bool is_included(const struct sim_cut *c, const struct work_item *w)
{
    if (!w->wrote || w->taken)
        return false;
    return had_reached(c, w, WORK_COMMITTED) ||
           (c->restored != NULL && was_in_doubt(c, w) && recovery_commits(c, &w->id));
}

static void check_branch_at_cut(const struct sim_cut *c, const struct work_item *w)
{
    if (!w->wrote || w->reached[WORK_PREPARED] == 0 || !work_is_accepted(w) || check_is_meddled(&w->id) ||
        is_included(c, w))
        return;
    if (count_branches(c, &w->id, is_included) > 0)
        fail_cut(c, &w->id, "has only a part of it");
    if (check_promised_before(&w->id, c->begun))
        fail_cut(c, &w->id, "lacks it, although it was reported as committed before");
}

static void check_cut(const struct sim_cut *c)
{
    sim_count(c->restored != NULL ? FAULT_restore_point : FAULT_snapshot_read);
    for (unsigned s = 0; s < SIM_SERVERS; s++)
        for (const struct work_item *w = server_works(s); w != NULL && c->marks[s] != 0; w = w->next)
            check_branch_at_cut(c, w);
}

/* Restore points and snapshots leave Redis out. */
static void mark_server(struct sim_cut *c, unsigned server)
{
    if (sim_is_redis(server))
        return;
    sim_log(sim_self()->name, "marks %s", server_name(server));
    c->marks[server] = sim_tally->steps;
}

/* Snapshots, with libtx's own requests */

static void read_some_servers(tx_client *client)
{
    unsigned first = (unsigned)sim_random(SIM_SERVERS), n = 2 + (unsigned)sim_random(SIM_SERVERS - 1);
    struct sim_cut c = {.begun = sim_tally->steps};
    const char *resources[SIM_SERVERS];
    unsigned n_resources = 0;
    struct snapshot_pause hold;

    for (unsigned i = 0; i < n; i++) {
        if (!sim_is_redis((first + i) % SIM_SERVERS))
            resources[n_resources++] = server_name((first + i) % SIM_SERVERS);
    }
    if (n_resources == 0 || snapshot_pause_begin(&hold, client, resources, n_resources, NULL) != TX_OK)
        return;
    for (unsigned i = 0; i < n; i++) {
        fiber_sleep(draw_mark_us());
        mark_server(&c, (first + i) % SIM_SERVERS);
    }
    if (snapshot_pause_end(&hold, NULL) == TX_OK || sim_options.sabotage == SABOTAGE_HOLD_UNCONFIRMED)
        check_cut(&c);
    else
        sim_count(FAULT_hold_broken);
}

void sim_hold_read_snapshot(tx_client *client)
{
    if (has_holds() && sim_chance(1000))
        read_some_servers(client);
}

/* Restore points, in the leader's loop */

static struct ledger *restore(const struct buf *backup, uint64_t group)
{
    struct record r = {.type = RECORD_RESTORE, .at_ms = sim_now_us / 1000};
    struct ledger *restored = ledger_new(group);
    struct ledger_result result;

    r.restore.total = r.restore.len = (uint32_t)backup->len;
    r.restore.data = backup->data;
    if (restored == NULL || ledger_apply(restored, 1, &r, &result) != TX_OK)
        sim_fail("a restore point's backup cannot be restored");
    return restored;
}

/* Then rehearses the restore: to the point, or of the ledger alone. */
static void restore_and_check(struct sim_cut *c, const struct ledger *now)
{
    struct ledger *alone = sim_chance(3000) ? restore(&c->backup, ledger_group(now)) : NULL;
    struct ledger_counts counts;

    ledger_count(now, &counts);
    ledger_snapshot_rewind(c->backup.data, counts.next_session);
    c->restored = restore(&c->backup, ledger_group(now));
    check_cut(c);
    sim_rehearsal_begin(alone != NULL ? alone : c->restored);
    if (alone != NULL)
        ledger_free(c->restored);
}

static void mark_next_server(void *arg)
{
    struct leader *d = node_leader(sim_self());
    struct sim_cut *c = arg;

    mark_server(c, (unsigned)((c->begun + c->n_marks++) % SIM_SERVERS));
    if (c->n_marks < SIM_SERVERS) {
        loop_post(sim_self(), draw_mark_us(), mark_next_server, c);
        return;
    }
    if (sim_options.sabotage == SABOTAGE_LATE_BACKUP)
        ledger_snapshot(leader_ledger(d), &c->backup);
    commit_pause_release(d, c->hold);
}

static void on_point_event(void *arg, enum commit_pause_event event, const struct tx_error *e)
{
    struct sim_cut *c = arg;

    sim_log(sim_self()->name, "restore point: %s", e != NULL ? e->msg : event == PAUSE_READY ? "held" : "made");
    if (event == PAUSE_READY && sim_options.sabotage != SABOTAGE_LATE_BACKUP)
        ledger_snapshot(node_ledger(sim_self()), &c->backup);
    if (event == PAUSE_READY)
        loop_post(sim_self(), sim_random(1000), mark_next_server, c);
    if (event == PAUSE_CONFIRMED)
        restore_and_check(c, node_ledger(sim_self()));
}

static void begin_point(void *arg)
{
    struct sim_cut *c = calloc(1, sizeof *c);
    const struct commit_pause_request request = {
        .strength = PAUSE_APPLIED, .on_event = on_point_event, .arg = c};

    assert(c != NULL);
    c->begun = sim_tally->steps;
    buf_init(&c->backup);
    if (commit_pause_begin(node_leader(arg), node_now_ms(arg), &request, &c->hold, NULL) != TX_OK)
        free(c);
}

void sim_hold_make_point(struct proc *leader)
{
    if (leader != NULL && !world_calm() && has_holds() && sim_chance(200))
        loop_post(leader, 0, begin_point, leader);
}
