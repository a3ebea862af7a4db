/* sim_give_up: gives up the branches in a resource that is down, and checks that they wait for the operator. */
#include "tests/sim/sim_give_up.h"

#include <string.h>

#include "coordinator/leader/recovery/recovery.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_world.h"

enum { GIVEN_UP_MOST = 256, GIVE_UP_PAUSE_US = 100000 };

static struct {
    struct txid id;
    char gid[GID_SIZE];
    bool is_resolved;
} given_up[GIVEN_UP_MOST];
static size_t n_given_up;
static uint64_t next_us;

bool __real_ledger_was_given_up(const struct ledger *l, const struct txid *id, uint16_t branch);
bool __wrap_ledger_was_given_up(const struct ledger *l, const struct txid *id, uint16_t branch);

bool __wrap_ledger_was_given_up(const struct ledger *l, const struct txid *id, uint16_t branch)
{
    bool has_record = ledger_decision(l, id->session, id->sequence) != NULL;

    return sim_options.sabotage != (has_record ? SABOTAGE_GIVEN_UP_COMMITS : SABOTAGE_GIVEN_UP_FORGOTTEN) &&
           __real_ledger_was_given_up(l, id, branch);
}

static bool is_given_up(const char *gid)
{
    for (size_t i = 0; i < n_given_up; i++) {
        if (strcmp(given_up[i].gid, gid) == 0)
            return true;
    }
    return false;
}

void sim_give_up_note_record(const struct ledger *l, const struct record *r)
{
    const struct decision *d = r->type == RECORD_GIVE_UP ? ledger_decision(l, r->session, r->sequence) : NULL;

    if (d == NULL)
        return;
    check_meddled(&d->id);
    if (d->verdict != VERDICT_COMMIT || n_given_up == GIVEN_UP_MOST)
        return;
    given_up[n_given_up].id = d->id;
    gid_format(&d->id, r->heuristic.branch, given_up[n_given_up].gid);
    if (is_given_up(given_up[n_given_up].gid))
        return;
    n_given_up++;
    sim_count(FAULT_given_up);
}

void sim_give_up_check_rollback(unsigned server, const char *gid)
{
    for (const struct work_item *w = is_given_up(gid) ? server_works(server) : NULL; w != NULL; w = w->next) {
        if (w->state == WORK_PREPARED && strcmp(w->gid, gid) == 0)
            sim_fail("atomicity: %s was given up, and is rolled back against its COMMIT", gid);
    }
}

void sim_give_up_check_task(struct leader *ld, const struct wire_task *task)
{
    char gid[GID_SIZE];

    if (task->kind != TASK_COMMIT || !__real_ledger_was_given_up(leader_ledger(ld), &task->id, task->branch))
        return;
    for (size_t i = 0; i < n_given_up; i++) {
        if (given_up[i].is_resolved && txid_equal(&given_up[i].id, &task->id))
            return;
    }
    gid_format(&task->id, task->branch, gid);
    sim_fail("atomicity: %s was given up and may have been redone, but the leader has it committed", gid);
}

static void ignore_done(void *arg, int rc, enum verdict verdict)
{
    (void)arg;
    (void)rc;
    (void)verdict;
}

static void act_as_operator(void *arg)
{
    struct leader *ld = node_leader(arg);
    struct leader_given_up n;
    struct tx_error e;

    if (ld == NULL)
        return;
    for (size_t i = 0; i < n_given_up; i++) {
        const struct txid *id = &given_up[i].id;

        if (recovery_find_returned(ld, id) != NULL) {
            given_up[i].is_resolved = true;
            (void)leader_resolve(ld, leader_now(ld), leader_wall(ld), id, VERDICT_COMMIT, ignore_done, NULL,
                                 &e);
        } else if (i % 2 == 0 && !world_calm()) {
            (void)leader_forget(ld, leader_now(ld), leader_wall(ld), id, ignore_done, NULL, &e);
        }
    }
    for (unsigned s = 0; s < SIM_SERVERS && !world_calm(); s++) {
        if (!server_up(s) && leader_give_up(ld, leader_now(ld), leader_wall(ld), server_name(s), &n,
                                            ignore_done, NULL, &e) == TX_OK)
            check_given_up(leader_ledger(ld), s);
    }
}

void sim_give_up_tick(struct proc *leader)
{
    if (sim_options.seed % 11 != 5 || leader == NULL || sim_now_us < next_us)
        return;
    next_us = sim_now_us + GIVE_UP_PAUSE_US;
    loop_post(leader, 0, act_as_operator, leader);
}
