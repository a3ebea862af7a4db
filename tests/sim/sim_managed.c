/* sim_managed: aims failovers at a managed server, and compares the driver's verdicts with the truth. This file
 * also has the sabotage switches for the leader's wait for a proof. */
#include "tests/sim/sim_managed.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/agents/reports.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_hosts.h"
#include "tests/sim/sim_pg.h"
#include "tests/sim/sim_redis.h"
#include "tests/sim/sim_world.h"

enum { MANAGED = 1, FAILOVER_CHANCE = 400 };

static struct {
    uint64_t step;
    bool was_standby;
} recovery;

/* The branches of earlier timelines that each agent has committed on the server's present run. */
static struct survivors {
    uint64_t epoch;
    unsigned incarnation, timeline;
    uint64_t last_xid; /* 0: there are none */
    bool is_mixed;     /* they are of several timelines, and the driver remembers only one */
} survivors[SIM_AGENTS];

static bool is_managed(unsigned server)
{
    enum sabotage s = sim_options.sabotage;

    if (server != MANAGED || !hosts_has_gate(server) || sim_is_redis(server))
        return false;
    if (s != SABOTAGE_NONE)
        return s >= SABOTAGE_MARKER_UNCHECKED && s <= SABOTAGE_HAZARD_AT_ONCE;
    return sim_options.seed % 4 == 1;
}

static struct pg_view right_view(void)
{
    return (struct pg_view){.server = MANAGED,
                            .timeline = hosts_timeline(MANAGED),
                            .step = UINT64_MAX,
                            .recovery_step = recovery.step,
                            .was_standby = recovery.was_standby,
                            .is_writable = true};
}

/* Failovers */

void sim_managed_note_start(unsigned server, bool was_standby)
{
    if (!is_managed(server))
        return;
    recovery.step = sim_tally->steps;
    recovery.was_standby = was_standby;
}

/* Returns the earliest fork that loses no finished branch and no marker. sim_hosts.c covers the other forks. */
static uint64_t find_fork(void)
{
    uint64_t fork = sim_pg_marker_step() > recovery.step ? sim_pg_marker_step() : recovery.step;

    for (const struct work_item *w = server_works(MANAGED); w != NULL; w = w->next) {
        bool is_finished = (w->state == WORK_COMMITTED && w->logged_step != 0) || w->after_vote;

        if (is_finished && w->reached[w->state] > fork)
            fork = w->reached[w->state];
    }
    return fork;
}

static uint64_t find_last_xid(uint64_t step)
{
    uint64_t xid = sim_pg_marker_xid();

    for (const struct work_item *w = server_works(MANAGED); w != NULL; w = w->next) {
        if (w->logged_step != 0 && w->logged_step <= step && w->xid > xid)
            xid = w->xid;
    }
    return xid;
}

/* Promotes a standby, which may lack the last PREPAREs. Sometimes the new server restarts at once, or fails
 * over again. Both hide where it forked. */
static void fail_over(void *arg, uint64_t loses_prepares)
{
    uint64_t fork = loses_prepares ? find_fork() : sim_tally->steps, last_xid = find_last_xid(fork);

    (void)arg;
    if (world_calm() || !server_up(MANAGED))
        return;
    (void)hosts_promote(MANAGED, false);
    server_lose_prepares(MANAGED, fork, last_xid);
    recovery.step = fork;
    if (sim_chance(3500))
        sim_managed_note_start(MANAGED, false);
    else if (sim_chance(3500))
        (void)hosts_promote(MANAGED, false);
}

void sim_managed_note_prepare(const struct work_item *w)
{
    if (is_managed(w->server) && !world_calm() && sim_chance(FAILOVER_CHANCE))
        sim_at(sim_random(500), fail_over, NULL, true);
}

static struct survivors *survivors_of(const struct proc *agent)
{
    struct survivors *s = &survivors[agent->number];

    if (s->epoch != server_epoch(MANAGED) || s->incarnation != agent->incarnation)
        *s = (struct survivors){.epoch = server_epoch(MANAGED), .incarnation = agent->incarnation};
    return s;
}

static void note_survivor(const struct proc *agent, const struct work_item *w)
{
    struct survivors *s = survivors_of(agent);
    struct pg_view view = right_view();

    sim_pg_note_prepared(agent, &view, w);
    if (w->timeline == view.timeline)
        return;
    s->is_mixed = s->is_mixed || (s->last_xid != 0 && s->timeline != w->timeline);
    s->timeline = w->timeline;
    s->last_xid = w->xid > s->last_xid ? w->xid : s->last_xid;
}

void sim_managed_note_commit(struct server_request *r, const struct work_item *w)
{
    if (!is_managed(w->server))
        return;
    if (r->from->kind == PROC_AGENT && w->xid != 0)
        note_survivor(r->from, w);
    if (!world_calm() && sim_chance(FAILOVER_CHANCE)) {
        r->outcome = RM_UNKNOWN;
        sim_at(sim_random(500), fail_over, NULL, false);
    }
}

/* Missing branches */

/* Fails the run if the agent has overlooked a proof of this committed branch. */
static void check_unprovable(const struct proc *agent, const struct pg_view *v, const struct work_item *w)
{
    const struct survivors *s = survivors_of(agent);

    sim_about(w->id.session, w->id.sequence);
    if (!s->is_mixed && s->timeline == w->timeline && s->last_xid >= w->xid)
        sim_fail("false alarm: %s is a hazard, although a later branch has survived the failover", w->gid);
    if (v->was_standby && v->timeline == w->timeline + 1 && sim_pg_has_marker_of(v, w->timeline))
        sim_fail("false alarm: %s is a hazard, although the server shows where it forked", w->gid);
}

void sim_managed_judge_missing(struct server_request *r, const struct work_item *w)
{
    struct pg_view view = right_view();
    enum pg_descent descent;

    if (!is_managed(w->server) || r->from->kind != PROC_AGENT || w->logged_step == 0 ||
        w->timeline == view.timeline)
        return;
    descent = sim_pg_judge_xid(r->from, &view, w);
    r->outcome = RM_HAZARD;
    if (w->is_reissued)
        sim_count(FAULT_xid_reissued);
    else if (w->state != WORK_COMMITTED)
        return;
    if (descent == PG_DESCENT_PROVEN) {
        sim_count(FAULT_xid_proven);
        r->outcome = RM_DONE;
        return;
    }
    if (!w->is_reissued)
        check_unprovable(r->from, &view, w);
    if (descent == PG_DESCENT_UNPROVEN) {
        sim_count(FAULT_xid_unproven);
        check_unproven(&w->id);
        r->is_unproven = true;
    }
}

/* Checks of the server. The driver's part of a position is "|STEP POSITION", with the step of its commit. */

/* Checks a standby that took over with the log up to `step`, and has restarted since. */
static void check_standby(const struct proc *agent, uint64_t step, const char *position, uint64_t commit_step)
{
    const struct pg_view view = {.server = MANAGED,
                                 .timeline = hosts_timeline(MANAGED) + 1,
                                 .step = step,
                                 .recovery_step = sim_tally->steps};
    struct rm_lineage_answer answer;

    sim_pg_check(agent, &view, position, NULL, &answer);
    if (step < commit_step && answer.lacks[0] == '\0')
        sim_fail("right server: a standby passes the check, although it lacks the position's commit");
    if (step < commit_step && answer.is_unrelated)
        sim_count(FAULT_marker_lacking);
}

/* Returns false for a replayed question, whose answer no leader awaits. Its marker may be gone by now. */
static bool is_current(const char *position)
{
    for (const struct proc *p = sim_procs; p < sim_procs + SIM_NODES; p++) {
        if (node_leads(p) && strncmp(ledger_get_position(node_ledger(p), server_name(MANAGED)).text, position,
                                     strlen(position)) == 0)
            return true;
    }
    return false;
}

void sim_managed_check(const struct server_request *r, const char *position, const char *gid,
                       struct rm_lineage_answer *answer)
{
    const char *old = strchr(position, '|');
    const struct work_item *reference;
    struct pg_view view = right_view();
    struct rm_lineage_answer real;
    size_t n = strlen(answer->position);
    uint64_t commit_step;
    char *own;

    if (!is_managed(r->server))
        return;
    if (r->host != NULL) {
        snprintf(answer->position + n, sizeof answer->position - n, "%s", old != NULL ? old : "");
        return;
    }
    commit_step = strtoull(old != NULL ? old + 1 : "", &own, 10);
    own += strspn(own, " ");
    check_standby(r->from, sim_random(sim_tally->steps), own, commit_step);
    reference = server_find_committed(MANAGED, gid);
    if (reference != NULL && check_is_meddled(&reference->id))
        reference = NULL;
    sim_pg_check(r->from, &view, own, reference, &real);
    if ((real.lacks[0] != '\0' && is_current(position)) || real.lacks_reference)
        sim_fail("false alarm: %s has all commits, and fails the check: %s", server_name(MANAGED), real.lacks);
    snprintf(answer->position + n, sizeof answer->position - n, "|%" PRIu64 " %.200s",
             reference != NULL ? reference->reached[WORK_COMMITTED] : commit_step, real.position);
}

/* Sabotage */

__typeof__(reports_take) __real_reports_take, __wrap_reports_take;

void __wrap_reports_take(struct leader *ld, const struct known_agent *a, const struct sender *sender,
                         const struct wire_pull *m)
{
    for (size_t i = 0; i < m->n_reports; i++) {
        struct wire_report report = m->reports[i];
        bool is_unproven = report.kind == REPORT_HAZARD && report.cause.reason == WIRE_REASON_UNPROVEN;
        struct wire_pull one = *m;

        if (is_unproven && sim_options.sabotage == SABOTAGE_UNPROVEN_IS_SUCCESS)
            report.kind = REPORT_COMMITTED;
        if (is_unproven && sim_options.sabotage == SABOTAGE_HAZARD_AT_ONCE)
            report.cause.reason = 0;
        one.n_reports = 1;
        one.reports = &report;
        __real_reports_take(ld, a, sender, &one);
    }
}
