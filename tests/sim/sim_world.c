/*
 * sim_world: drives a run. It forms a group, injects random faults while agents and applications work, and then
 * stops the faults. After that, every transaction must be resolved.
 */
#include "tests/sim/sim_world.h"

#include <stdio.h>
#include <string.h>

#include "libtx/shared/util/crash_point.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/log.h"
#include "tests/sim/sim_deadlock.h"
#include "tests/sim/sim_election.h"
#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_give_up.h"
#include "tests/sim/sim_handover.h"
#include "tests/sim/sim_hold.h"
#include "tests/sim/sim_lineage.h"
#include "tests/sim/sim_lock.h"
#include "tests/sim/sim_old_copy.h"
#include "tests/sim/sim_old_image.h"
#include "tests/sim/sim_primary.h"
#include "tests/sim/sim_rolling.h"
#include "tests/sim/sim_server.h"
#include "tests/sim/sim_silence.h"
#include "tests/sim/sim_standby.h"
#include "tests/sim/sim_streamed.h"

enum { TICK_US = 20000, REST_US = 90000000, SETUP_US = 60000000, NOBODY = SIM_NODES };

static struct {
    unsigned nodes, election_ms;
    bool calm, wanted[SIM_PROCS], stumbles[SIM_PROCS], stays_down[SIM_PROCS];
    uint64_t restart_us[SIM_PROCS];
    uint64_t next_id, next_fault_us, heal_us;
    enum { STABLE, ADDING, REMOVING } change;
    unsigned changing; /* the slot of the node that is being added or removed */
    unsigned leaving;  /* the slot of the node that the new one replaces, or NOBODY */
    bool rejoins;      /* the node is removed, and then added under its old number */
    bool asked;        /* the change was requested from a leader */
    uint64_t ask_us;   /* the earliest time to repeat the request */
} world;

bool world_calm(void)
{
    return world.calm;
}

const char *world_coordinators(void)
{
    return "tcp://127.0.0.1:7401,tcp://127.0.0.2:7401,tcp://127.0.0.3:7401,tcp://127.0.0.4:7401,"
           "tcp://127.0.0.5:7401,tcp://127.0.0.6:7401";
}

unsigned world_election_ms(void)
{
    return world.election_ms;
}

static struct proc *node_at(unsigned place)
{
    return &sim_procs[place];
}

static unsigned first_of(enum proc_kind kind)
{
    return kind == PROC_NODE ? 0 : kind == PROC_AGENT ? SIM_NODES : SIM_NODES + SIM_AGENTS;
}

static unsigned count_of(enum proc_kind kind)
{
    return kind == PROC_NODE ? SIM_NODES : kind == PROC_AGENT ? SIM_AGENTS : SIM_APPS;
}

static unsigned draw_slot(unsigned first, unsigned count)
{
    unsigned slot;

    do
        slot = first + (unsigned)sim_random(count);
    while (!fleet_is_wanted(&sim_procs[slot]));
    return slot;
}

static struct proc *draw_proc(enum proc_kind kind)
{
    return &sim_procs[draw_slot(first_of(kind), count_of(kind))];
}

struct proc *world_leader(void)
{
    for (unsigned i = 0; i < SIM_NODES; i++) {
        if (node_leads(node_at(i)))
            return node_at(i);
    }
    return NULL;
}

void world_proc_gone(struct proc *p)
{
    server_holder_gone(p);
    if (p->kind == PROC_APP)
        sim_count(FAULT_app_death);
}

/* restarts */

static void want(struct proc *p)
{
    world.wanted[p - sim_procs] = true;
    if (!p->up)
        proc_start(p);
}

static void want_all(enum proc_kind kind)
{
    for (unsigned i = first_of(kind); i < first_of(kind) + count_of(kind); i++) {
        if (fleet_is_wanted(&sim_procs[i]))
            want(&sim_procs[i]);
    }
}

static void bring_back(void)
{
    for (unsigned i = 0; i < SIM_PROCS; i++) {
        struct proc *p = &sim_procs[i];

        if (p->up || !world.wanted[i] || world.stays_down[i] || !fleet_is_wanted(p) ||
            (world.calm && p->kind == PROC_APP))
            continue;
        if (world.restart_us[i] == 0)
            world.restart_us[i] =
                sim_now_us + (world.calm ? 0 : sim_random(sim_chance(3000) ? 3000000 : 300000));
        if (sim_now_us < world.restart_us[i] && !world.stumbles[i])
            continue;
        world.stumbles[i] = false;
        world.restart_us[i] = 0;
        proc_start(p);
    }
}

void world_keep_down(struct proc *p, bool is_down)
{
    world.stays_down[p - sim_procs] = is_down;
    if (is_down)
        proc_kill(p);
}

void world_stumble(struct proc *p)
{
    p->crash_in = 1 + (unsigned)sim_random(12);
    world.stumbles[p - sim_procs] = true;
}

void world_trip(struct proc *p)
{
    if (world.calm || (!p->falls && !sim_chance(40)))
        return;
    sim_count(FAULT_trip);
    p->trips = !p->falls;
    world.stumbles[p - sim_procs] = true;
    sim_log(p->name, "%s before a sync", p->falls ? "loses power" : "is killed");
    proc_kill(p);
}

/* membership: a spare node joins, and another one leaves and is wiped */

bool world_is_member(unsigned place)
{
    return world.wanted[place] && !(world.change == ADDING && world.changing == place);
}

static unsigned draw_other(unsigned than)
{
    unsigned place;

    do
        place = (unsigned)sim_random(SIM_NODES);
    while (!world.wanted[place] || place == than);
    return place;
}

bool world_is_stable(void)
{
    return world.change == STABLE;
}

void world_rejoin(unsigned place)
{
    world.change = REMOVING;
    world.changing = place;
    world.leaving = NOBODY;
    world.rejoins = true;
    sim_count(FAULT_node_rejoined);
}

static void begin_change(void)
{
    unsigned place = 0;

    if (world.change != STABLE || sim_old_copy_exists())
        return;
    if (world.nodes > 1 && sim_options.seed % 3 == 2 && sim_options.sabotage == SABOTAGE_NONE) {
        world_rejoin(draw_other(NOBODY));
        return;
    }
    while (world.wanted[place])
        place++;
    disk_wipe(place);
    places[place] = (struct place){.id = world.next_id++};
    world.change = ADDING;
    world.changing = place;
    world.leaving = world.nodes == 5 || (world.nodes == 3 && sim_chance(5000)) ? draw_other(place) : NOBODY;
    sim_count(FAULT_node_added);
    want(node_at(place));
}

static void begin_removal(void)
{
    world.change = REMOVING;
    world.changing = draw_other(world.changing);
    sim_count(FAULT_node_removed);
}

static void end_removal(void)
{
    struct proc *p = node_at(world.changing);

    world.wanted[world.changing] = false;
    world.change = STABLE;
    proc_kill(p);
    disk_wipe(world.changing);
}

/* Like an operator, trusts only the leader's answer, not a change that is still in progress. */
static bool change_done(const struct proc *l)
{
    bool adds = world.change == ADDING, there = node_has_member(l, places[world.changing].id, adds);

    return world.asked && (node_change_rc == TX_OK || (node_change_rc == TX_EREFUSED && there == adds));
}

static void advance_rejoin(void)
{
    unsigned place = world.changing;

    if (world.change == ADDING) {
        world.change = STABLE;
        world.rejoins = false;
        return;
    }
    end_removal();
    net_forget(node_at(place));
    places[place] = (struct place){.id = places[place].id, .is_rejoined = true};
    world.change = ADDING;
    want(node_at(place));
}

static void end_change(void)
{
    world.asked = false;
    if (world.rejoins) {
        advance_rejoin();
        return;
    }
    if (world.change == ADDING && world.leaving == NOBODY) {
        begin_removal();
        return;
    }
    if (world.change == ADDING)
        world.changing = world.leaving;
    end_removal();
}

/* Like txadmin, transfers the leadership first if the leader is the node to leave. */
static void ask_for_change(struct proc *l)
{
    bool adds = world.change == ADDING;
    unsigned goes = adds ? world.leaving : world.changing;
    bool replaces = adds && goes != NOBODY && node_has_member(l, places[goes].id, true);

    if (goes != NOBODY && l == node_at(goes) && (adds || sim_chance(5000)))
        node_transfer(l);
    world.asked = true;
    world.ask_us = sim_now_us + sim_random(400000);
    node_change(l, adds, world.changing, replaces ? places[goes].id : 0);
}

static void drive_change(void)
{
    struct proc *l = world_leader();

    if (world.change == STABLE || l == NULL)
        return;
    if (change_done(l))
        end_change();
    else if (!world.asked || (node_change_rc != 1 && sim_now_us >= world.ask_us) ||
             sim_chance(300)) /* the leader that was asked may have died */
        ask_for_change(l);
}

/* faults */

static void crash(enum proc_kind kind)
{
    struct proc *p = draw_proc(kind);

    if (!p->up)
        return;
    if (sim_chance(7000)) {
        p->crash_in = 1 + (unsigned)sim_random(60);
        return;
    }
    sim_count(FAULT_crash);
    proc_kill(p);
}

static void cut(void)
{
    unsigned a = draw_slot(0, SIM_PROCS), b = draw_slot(0, SIM_PROCS);
    bool both = sim_chance(5000);

    sim_count(both ? FAULT_cut : FAULT_one_way_cut);
    sim_log("network", "%s is cut from %s%s", sim_procs[a].name, sim_procs[b].name, both ? "" : " one way");
    net_cut(a, b, true);
    net_cut(b, a, both || net_is_cut(&sim_procs[b], &sim_procs[a]));
}

static void isolate(void)
{
    unsigned a = (unsigned)sim_random(SIM_NODES);

    sim_count(FAULT_cut);
    sim_log("network", "%s is cut off", sim_procs[a].name);
    for (unsigned b = 0; b < SIM_PROCS; b++) {
        net_cut(a, b, true);
        net_cut(b, a, true);
    }
}

static void change_weather(void)
{
    bool rough = sim_chance(4000);

    net_weather = (struct net_weather){.drop = (unsigned)sim_random(rough ? 2500 : 100),
                                       .duplicate = (unsigned)sim_random(rough ? 2000 : 300),
                                       .slow = (unsigned)sim_random(rough ? 3000 : 200),
                                       .replay = (unsigned)sim_random(rough ? 300 : 30)};
}

static void pause_one(void)
{
    struct proc *p = &sim_procs[draw_slot(0, SIM_PROCS)];

    sim_count(FAULT_pause);
    p->paused_us = sim_now_us + sim_random(sim_chance(2000) ? 8000000 : 3000000);
    sim_log(p->name, "stands still");
}

static void trouble_agent(void)
{
    struct proc *agent = draw_proc(PROC_AGENT);

    if (sim_chance(5000))
        fleet_stop(agent);
    else
        fleet_begin_outage(agent, 20000 + sim_random(sim_chance(3000) ? 4000000 : 500000));
}

static void meddle(void)
{
    if (sim_chance(3000) && world_leader() != NULL)
        node_resolve(world_leader());
    else if (sim_chance(3000) && server_set_back())
        sim_count(FAULT_set_back);
    else if (server_meddle())
        sim_count(FAULT_by_hand);
}

void world_transfer(void)
{
    if (world_leader() == NULL)
        return;
    sim_count(FAULT_transfer);
    node_transfer(world_leader());
}

static void late_proposals(void)
{
    for (int i = 0; i < 4 && world_leader() != NULL; i++)
        node_propose_late(world_leader());
}

static void fault(void)
{
    unsigned draw = (unsigned)sim_random(100);

    if (draw < 3)
        disk_break((unsigned)sim_random(SIM_NODES));
    else if (draw < 16)
        crash(PROC_NODE);
    else if (draw < 28)
        crash(PROC_AGENT);
    else if (draw < 40)
        crash(PROC_APP);
    else if (draw < 48)
        server_crash((unsigned)sim_random(SIM_SERVERS), 50000 + sim_random(2000000));
    else if (draw < 58)
        cut();
    else if (draw < 64)
        isolate();
    else if (draw < 76)
        change_weather();
    else if (draw < 84)
        pause_one();
    else if (draw < 88)
        meddle();
    else if (draw < 92)
        world_transfer();
    else if (draw < 96)
        late_proposals();
    else
        begin_change();
}

/* the run */

static void tick(void *arg, uint64_t x)
{
    (void)arg;
    (void)x;
    bring_back();
    drive_change();
    sim_hold_make_point(world_leader());
    sim_lock_break(world_leader());
    sim_lineage_tick(world_leader());
    sim_give_up_tick(world_leader());
    sim_primary_tick(world_leader());
    sim_standby_tick();
    sim_streamed_tick(world_leader());
    sim_deadlock_tick();
    sim_old_copy_tick(world.nodes);
    if (!world.calm && sim_now_us >= world.next_fault_us) {
        world.next_fault_us = sim_now_us + sim_random(600000);
        fault();
    }
    if (!world.calm && sim_chance(100))
        trouble_agent();
    if (!world.calm && sim_now_us >= world.heal_us) {
        world.heal_us = sim_now_us + 500000 + sim_random(3500000);
        net_heal();
    }
    sim_at(TICK_US, tick, NULL, 0);
}

void world_run_for(uint64_t duration_us)
{
    uint64_t until_us = sim_now_us + duration_us;

    while (sim_step(until_us))
        ;
    sim_now_us = until_us;
}

static void log_to_story(void *arg, const char *line)
{
    const struct proc *p = sim_self();
    const char *event = strstr(line, "event=");

    (void)arg;
    sim_log(p != NULL ? p->name : "?", "%s", event != NULL ? event + 6 : line);
}

static void make_procs(void)
{
    static const char *const kinds[] = {"node", "agent", "app"};
    static void (*const mains[])(void *) = {node_main, agent_main, app_main};

    for (unsigned i = 0; i < SIM_PROCS; i++) {
        struct proc *p = &sim_procs[i];

        p->kind = i < SIM_NODES ? PROC_NODE : i < SIM_NODES + SIM_AGENTS ? PROC_AGENT : PROC_APP;
        p->number = i - first_of(p->kind);
        p->main = mains[p->kind];
        snprintf(p->name, sizeof p->name, "%s-%u", kinds[p->kind], p->number + 1);
    }
}

/* The first node bootstraps the group, and the others join one at a time. */
static void form_group(void)
{
    uint64_t end = sim_now_us + SETUP_US;

    world.next_id = SIM_NODES + 1;
    for (unsigned i = 0; i < world.nodes; i++) {
        places[i] = (struct place){.id = i + 1, .founds = i == 0};
        disk_wipe(i);
        want(node_at(i));
        world.change = i == 0 ? STABLE : ADDING;
        world.changing = i;
        while (world_leader() == NULL || !node_has_member(world_leader(), i + 1, true)) {
            if (sim_now_us > end)
                sim_fail("liveness: the group was not formed");
            if (i > 0 && world_leader() != NULL && node_change_rc != 1)
                node_change(world_leader(), true, i, 0);
            world_run_for(TICK_US);
        }
        if (i == 0)
            sim_old_copy_note_founder();
    }
    world.change = STABLE;
    places[0].founds = false;
}

static void begin_calm(void)
{
    sim_log("world", "no faults from here on");
    world.calm = true;
    net_heal();
    net_weather = (struct net_weather){0};
    for (unsigned i = 0; i < SIM_PROCS; i++)
        sim_procs[i].crash_in = 0;
    fleet_lose_some();
}

static const char *what_is_left(void)
{
    struct proc *l = world_leader();
    const char *rest = check_rest(l == NULL ? NULL : node_ledger(l));

    if (l != NULL && sim_primary_check_rest() != NULL)
        return sim_primary_check_rest();
    for (unsigned i = 0; i < SIM_APPS; i++) {
        const struct proc *p = &sim_procs[first_of(PROC_APP) + i];

        if (p->up && !app_finished(p))
            return "an application has not finished";
    }
    if (fleet_is_stopping())
        return "an agent does not stop";
    for (unsigned i = 0; i < SIM_NODES && rest == NULL; i++) {
        if (world_is_member(i) && node_applied(node_at(i)) != node_applied(l))
            return "a node has not caught up";
    }
    return rest != NULL                                      ? rest
           : world.change != STABLE || sim_old_copy_exists() ? "the membership is not settled"
                                                             : NULL;
}

static void come_to_rest(void)
{
    uint64_t end = sim_now_us + REST_US;
    const char *left;

    while ((left = what_is_left()) != NULL) {
        if (sim_now_us >= end)
            sim_fail("liveness: %s", left);
        world_run_for(500000);
    }
    sim_log("world", "is at rest");
}

void __wrap_crash_point(enum crash_site point);

/* Sometimes crashes at the product's own crash points, where a process has state that exists only in memory. */
void __wrap_crash_point(enum crash_site point)
{
    struct proc *p = sim_self();
    unsigned chance = point >= CRASH_AGENT_EXEC_DONE ? 100 : point < CRASH_COORD_COMMIT_RECEIVED ? 60 : 15;

    if (p != NULL && !world.calm && sim_chance(chance)) {
        sim_count(FAULT_stumble);
        world_stumble(p);
        p->crash_in = sim_chance(5000) ? 1 : p->crash_in; /* crash here, or a few steps later */
    }
    sim_point("a crash point");
}

void world_run(void)
{
    uint64_t begin = sim_now_us;
    unsigned draw = (unsigned)sim_random(10);

    log_divert(log_to_story, NULL);
    world.nodes = sim_options.nodes != 0 ? sim_options.nodes : draw < 2 ? 1 : draw < 8 ? 3 : 5;
    sim_tally->groups[world.nodes]++;
    world.election_ms = sim_chance(3000) ? 60 : 300;
    make_procs();
    fleet_draw();
    world.calm = true; /* no faults until the group is formed */
    form_group();
    sim_election_play(world_leader(), world.nodes);
    sim_old_copy_play(world.nodes);
    want_all(PROC_AGENT);
    sim_handover_play(world.nodes);
    rolling_run(&sim_procs[first_of(PROC_APP)]);
    if (sim_silence_is_used()) {
        sim_silence_play(&sim_procs[first_of(PROC_APP)]);
    } else {
        sim_primary_rehearse();
        sim_standby_play_takeover();
    }
    world.calm = false;
    want_all(PROC_APP);
    world_run_for(1000000);
    sim_at(0, tick, NULL, 0);
    world_run_for(6000000 + sim_random(14000000));
    begin_calm();
    come_to_rest();
    if (sim_standby_play_old_store())
        come_to_rest();
    sim_old_image_play(&sim_procs[first_of(PROC_APP)]);
    sim_tally->simulated_ms += (sim_now_us - begin) / 1000;
}
