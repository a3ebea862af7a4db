/* sim_old_copy: a node starts from a saved directory, in place of its original or beside it. It must never
 * vote, acknowledge or lead. sim_node.c fails the run if any other node stops. */
#include "tests/sim/sim_old_copy.h"

#include <stdlib.h>

#include "coordinator/raft/replog_internal.h"
#include "coordinator/raft/send.h"
#include "tests/sim/sim_world.h"

enum {
    POLL_US = 20000,
    SETTLE_US = 1000000,
    SAVED_US = 6000000,   /* every node has saved its watermarks after this time */
    REFUSAL_US = 5000000, /* a copy that reaches a witness has stopped after this time */
    PATIENCE_US = 30000000,
    FILE_HEAD = 2, /* bytes before the list in the file of watermarks */
};

enum story { IN_PLACE, BESIDE, HIDDEN_BY_UNCOMMITTED, FOUNDER, REMOVED_RETURNS, STORIES };

static struct {
    struct disk_image *image, *founder;
    unsigned source;         /* the slot whose directory is in `image` */
    uint64_t id, last, term; /* that node's id, last index and term at the time */
    unsigned place;          /* the slot of the copy */
    uint64_t end_us;         /* when the operator deals with the copy; 0: there is none */
    const struct proc *removed;
} copy;

static bool is_sabotaged(enum sabotage s)
{
    return sim_options.sabotage == s;
}

/* The check, and the switches */

__typeof__(replog_send) __real_replog_send, __wrap_replog_send;
__typeof__(replog_listen_first) __real_replog_listen_first, __wrap_replog_listen_first;
__typeof__(replog_get_watermarks) __real_replog_get_watermarks, __wrap_replog_get_watermarks;
__typeof__(watermarks_log_lacks) __real_watermarks_log_lacks, __wrap_watermarks_log_lacks;
__typeof__(watermarks_measure) __real_watermarks_measure, __wrap_watermarks_measure;
__typeof__(watermarks_is_removed) __real_watermarks_is_removed, __wrap_watermarks_is_removed;
__typeof__(wal_save_watermarks) __real_wal_save_watermarks, __wrap_wal_save_watermarks;
__typeof__(old_copy_is_behind) __real_old_copy_is_behind, __wrap_old_copy_is_behind;
__typeof__(old_copy_check) __real_old_copy_check, __wrap_old_copy_check;

void __wrap_replog_send(struct replog *r, struct replog_message *m, const char *address)
{
    const struct raft_request_vote_result *vote = &m->raft.request_vote_result;

    if (places[sim_self()->number].is_copy &&
        (m->type == RAFT_APPEND_ENTRIES_RESULT ||
         (m->type == RAFT_REQUEST_VOTE_RESULT && vote->vote_granted && !vote->pre_vote)))
        sim_fail("old copy: %s votes, or answers a leader", sim_self()->name);
    __real_replog_send(r, m, address);
}

/* Shortens the wait of healthy nodes, because a group of one would otherwise be down for most of the faults. */
void __wrap_replog_listen_first(struct replog *r, unsigned duration_ms)
{
    if (!is_sabotaged(SABOTAGE_LONE_HASTY))
        __real_replog_listen_first(r, places[sim_self()->number].is_copy ? duration_ms : duration_ms / 50);
}

/* Lets the removed node know a longer history, which the group has given up. */
void __wrap_replog_get_watermarks(struct replog *r, uint64_t to, bool wants_all, struct watermark_list *out)
{
    /* The sabotage leaves the watermarks out of all messages but greetings. */
    if (wants_all || !is_sabotaged(SABOTAGE_VOTE_BEFORE_WATERMARK))
        __real_replog_get_watermarks(r, to, wants_all, out);
    for (size_t i = 0; sim_self() == copy.removed && i < out->n; i++)
        out->items[i].index += 1000;
}

bool __wrap_watermarks_log_lacks(const struct replog *r, struct watermark w)
{
    if (is_sabotaged(SABOTAGE_WATERMARK_WITHOUT_TERM))
        return w.index > log_cache_last(&r->log);
    return !is_sabotaged(SABOTAGE_WATERMARK_UNCHECKED) && __real_watermarks_log_lacks(r, w);
}

struct watermark __wrap_watermarks_measure(const struct replog *r)
{
    uint64_t stored = r->raft.last_stored;

    if (is_sabotaged(SABOTAGE_WATERMARK_UNCOMMITTED) && stored >= r->log.first)
        return (struct watermark){r->raft.id, stored, log_cache_at(&r->log, stored)->term};
    return __real_watermarks_measure(r);
}

bool __wrap_watermarks_is_removed(const struct replog *r, uint64_t node)
{
    return !is_sabotaged(SABOTAGE_REMOVED_WITNESS) && __real_watermarks_is_removed(r, node);
}

void __wrap_wal_save_watermarks(struct wal *w, struct buf *file)
{
    if (!is_sabotaged(SABOTAGE_WATERMARK_UNSAVED))
        __real_wal_save_watermarks(w, file);
}

bool __wrap_old_copy_is_behind(const struct replog *r)
{
    return !is_sabotaged(SABOTAGE_BEHIND_CAMPAIGNS) && __real_old_copy_is_behind(r);
}

void __wrap_old_copy_check(struct replog *r)
{
    if (!is_sabotaged(SABOTAGE_BEHIND_CAMPAIGNS))
        __real_old_copy_check(r);
}

/* Images */

static void save_image(unsigned place)
{
    struct replog_status status;

    node_get_status(&sim_procs[place], &status);
    copy.image = disk_save(place);
    copy.source = place;
    copy.id = places[place].id;
    copy.last = status.last_index;
    copy.term = status.term;
    sim_log(sim_procs[place].name, "has its directory saved");
}

static void put_image(unsigned place)
{
    proc_kill(&sim_procs[place]);
    net_forget(&sim_procs[place]);
    disk_restore(place, copy.image);
    places[place] = (struct place){.id = copy.id, .is_copy = true};
    copy.place = place;
    sim_count(place == copy.source ? FAULT_node_restored : FAULT_node_cloned);
    sim_log(sim_procs[place].name, "gets the saved directory of %s", sim_procs[copy.source].name);
}

static void discard(unsigned place)
{
    proc_kill(&sim_procs[place]);
    net_forget(&sim_procs[place]);
    disk_wipe(place);
    places[place].is_copy = false;
}

void sim_old_copy_note_founder(void)
{
    copy.founder = disk_save(0);
}

/* One restore, step by step */

static struct proc *await_leader(void)
{
    for (uint64_t end_us = sim_now_us + PATIENCE_US; world_leader() == NULL; world_run_for(POLL_US)) {
        if (sim_now_us >= end_us)
            sim_fail("old copy: the healthy nodes elect no leader");
    }
    return world_leader();
}

static void work(unsigned entries)
{
    node_propose_empty(await_leader(), entries);
    world_run_for(SETTLE_US);
}

static void change(bool adds, unsigned place)
{
    uint64_t end_us = sim_now_us + PATIENCE_US;

    do {
        if (sim_now_us >= end_us)
            sim_fail("old copy: %s cannot be %s", sim_procs[place].name, adds ? "added" : "removed");
        node_change(await_leader(), adds, place, 0);
        world_run_for(SETTLE_US);
    } while (node_has_member(await_leader(), places[place].id, adds) != adds);
}

static void start_all(unsigned nodes, unsigned except)
{
    for (unsigned i = 0; i < nodes; i++) {
        if (i != except && !sim_procs[i].up)
            proc_start(&sim_procs[i]);
    }
}

static void cut_power(unsigned nodes)
{
    for (unsigned i = 0; i < nodes; i++) {
        sim_procs[i].power_cut = true;
        proc_kill(&sim_procs[i]);
    }
}

static void save_image_with_uncommitted_entries(unsigned nodes)
{
    const struct proc *leader = await_leader();

    for (unsigned i = 0; i < nodes; i++) {
        net_cut(leader->number, i, true);
        net_cut(i, leader->number, true);
    }
    node_propose_empty(await_leader(), 30);
    world_run_for(SETTLE_US);
    save_image(leader->number);
    net_heal();
}

static void expect_refusal(void)
{
    proc_start(&sim_procs[copy.place]);
    world_run_for(REFUSAL_US);
    if (sim_procs[copy.place].up)
        sim_fail("old copy: %s does not stop", sim_procs[copy.place].name);
}

/* The witnesses have only their files, and the copy's second start has no witness. */
static void play_copy(enum story story, unsigned nodes)
{
    if (story == HIDDEN_BY_UNCOMMITTED)
        save_image_with_uncommitted_entries(nodes);
    else
        save_image(story == FOUNDER ? 0 : (unsigned)sim_random(nodes));
    if (story == FOUNDER)
        copy.image = copy.founder;
    work(3);
    world_run_for(SAVED_US);
    cut_power(nodes);
    put_image(story == BESIDE ? nodes : copy.source);
    start_all(nodes, copy.place);
    world_run_for(story == BESIDE ? 0 : sim_random(2 * SETTLE_US));
    expect_refusal();
    cut_power(nodes);
    expect_refusal();
    start_all(nodes, copy.place);
    if (story != BESIDE)
        change(false, copy.place);
    discard(copy.place);
}

static void play_removed_node(unsigned nodes)
{
    copy.place = (await_leader()->number + 1) % nodes;
    world_run_for(SAVED_US);
    proc_kill(&sim_procs[copy.place]);
    change(false, copy.place);
    copy.removed = &sim_procs[copy.place];
    proc_start(&sim_procs[copy.place]);
    world_run_for(REFUSAL_US);
    discard(copy.place);
    copy.removed = NULL;
}

void sim_old_copy_play(unsigned nodes)
{
    enum sabotage s = sim_options.sabotage;
    bool is_wanted = s == SABOTAGE_NONE ? sim_options.seed % 6 == 1
                                        : s >= SABOTAGE_WATERMARK_UNCHECKED && s <= SABOTAGE_REMOVED_WITNESS;
    enum story story;

    if (nodes < 3 || !is_wanted)
        return;
    story = (enum story)sim_random(STORIES);
    world_run_for(SETTLE_US);
    if (story == REMOVED_RETURNS)
        play_removed_node(nodes);
    else
        play_copy(story, nodes);
    if (story != BESIDE) {
        proc_start(&sim_procs[copy.place]);
        change(true, copy.place);
    }
    work(1);
    copy.image = NULL;
}

/* Restores during the faults */

/* Returns whether the node's disk certainly has a watermark that the image lacks. */
static bool is_witness(unsigned place)
{
    struct watermark_list list = {0};
    size_t len;
    const uint8_t *file = disk_read_durable(place, "watermarks", &len);
    struct cur c;

    if (file == NULL)
        return false;
    cur_init(&c, file + FILE_HEAD, len - FILE_HEAD);
    watermark_list_get(&c, &list);
    for (const struct watermark *w = list.items; w < list.items + list.n; w++) {
        if (w->node == copy.id)
            return w->index > copy.last || w->term > copy.term;
    }
    return false;
}

static bool has_only_witnesses(void)
{
    for (unsigned i = 0; i < SIM_NODES; i++) {
        if (i != copy.source && world_is_member(i) && !is_witness(i))
            return false;
    }
    return true;
}

static void start_copy(void)
{
    unsigned place = copy.source;

    if (sim_chance(5000)) {
        for (place = 0; world_is_member(place); place++)
            ;
    }
    put_image(place);
    proc_start(&sim_procs[place]);
    copy.end_us = sim_now_us + sim_random(REFUSAL_US);
}

void sim_old_copy_tick(unsigned nodes)
{
    unsigned place;

    if (nodes < 3 || sim_options.seed % 3 != 1 || !is_sabotaged(SABOTAGE_NONE) || !world_is_stable())
        return;
    if (copy.end_us != 0 && sim_now_us >= copy.end_us) {
        copy.end_us = 0;
        copy.image = NULL;
        if (copy.place == copy.source)
            world_rejoin(copy.place);
        else
            discard(copy.place);
    }
    if (copy.end_us != 0 || world_calm() || !world_is_stable())
        return;
    if (copy.image != NULL && world_is_member(copy.source) && places[copy.source].id == copy.id) {
        if (has_only_witnesses())
            start_copy();
        return;
    }
    place = (unsigned)sim_random(SIM_NODES);
    if (world_is_member(place) && node_applied(&sim_procs[place]) > 0)
        save_image(place);
}

bool sim_old_copy_exists(void)
{
    return copy.end_us != 0;
}
