/* branch_tasks: decides when a branch's turn has come, and builds its task. */
#include "coordinator/leader/txn/branch_tasks.h"

#include "coordinator/leader/core/tasks.h"
#include "libtx/shared/util/crash_point.h"

/* Builds the task's message. TASK_PREPARE carries the evidence that the client sent, and all other tasks that
 * of the transaction's record. That record stays until every branch is finished. An operator's FORGET can end
 * it earlier only if all branches are heuristic, and decisions_heuristic() has finished those. */
static struct wire_task branch_task_item(const struct leader *ld, const struct task *task)
{
    const struct branch_task *branch_task =
        (const struct branch_task *)((const char *)task - offsetof(struct branch_task, task));
    const struct leader_txn *t = branch_task->leader_txn;
    const struct commit_branch *b = &t->commit.branches[branch_task - t->tasks];

    return (struct wire_task){.kind = branch_task->kind,
                              .id = t->id,
                              .label = t->label,
                              .branch = b->number,
                              .branch_kind = b->kind,
                              .resource = b->resource,
                              .owner = branch_task->kind == TASK_PREPARE ? branch_task->owner : NULL,
                              .is_marked = b->order == RANK_MARKED,
                              .evidence =
                                  branch_task->kind == TASK_PREPARE
                                      ? b->evidence
                                      : ledger_branch_evidence(ld->ledger, &t->id, b->number, b->resource)};
}

/* Queues the task, unless that happened recently. */
static void queue_task(struct leader *ld, struct leader_txn *t, struct commit_branch *b, enum task_kind kind)
{
    struct branch_task *branch_task = leader_txn_get_task(t, b);
    struct task *task = &branch_task->task;

    if (!tasks_due(ld, task))
        return;
    branch_task->noted = false;
    if (branch_task->kind != (uint8_t)kind)
        task->stuck = false;
    branch_task->kind = (uint8_t)kind;
    task->urgent = t->n_waiters > 0;
    if (kind == TASK_PREPARE)
        task->for_whom = FOR_OWNING_AGENT;
    else /* votes on a staged branch come from one agent, whose server is also the one that is checked */
        task->for_whom = kind == TASK_RESOLVE_STAGED ? FOR_FIRST_OR_ANY : FOR_OWNING_AGENT_OR_ANY;
    task->id = &t->id;
    task->is_remote = b->kind == BRANCH_REMOTE;
    task->resource = b->resource;
    task->item = branch_task_item;
    tasks_add(ld, task);
}

const char *branch_tasks_awaited(const struct leader *ld, const struct leader_txn *t, enum commit_order order)
{
    const struct commit_branch *b = commit_fsm_awaited(&t->commit, order);

    if (b != NULL)
        return b->resource;
    if (order == ORDER_FIRST || t->origin != ORIGIN_OPERATOR || t->commit.verdict != VERDICT_COMMIT)
        return NULL;
    return ld->hooks->find_awaited(ld, &t->id, &t->commit, order);
}

/* Returns whether agents may finish the branch. A direct branch is left to its client for a while, which is
 * faster because it has the connection. */
static bool for_agents(const struct leader *ld, const struct leader_txn *t, const struct commit_branch *b)
{
    /* A client that hands over its pooled branches still commits its broker's branch itself. */
    bool is_handed_over = t->commit.agents_finish && !commit_branch_is_brokers_commit(b);

    if (branch_tasks_awaited(ld, t, (enum commit_order)b->order) != NULL)
        return false;
    return !commit_branch_is_with_client(b) || is_handed_over || t->client_session == NULL ||
           ld->now - t->since_ms >= ld->options.grace_ms;
}

static void hand_out_branch(struct leader *ld, struct leader_txn *t, struct commit_branch *b)
{
    if (b->state == BRANCH_FINISHING && for_agents(ld, t, b) && !ld->hooks->hand_out_kept(ld, t, b->number))
        queue_task(ld, t, b, t->commit.verdict == VERDICT_COMMIT ? TASK_COMMIT : TASK_ROLLBACK);
}

void branch_tasks_hand_out(struct leader *ld, struct leader_txn *t)
{
    for (size_t i = 0; i < t->commit.n; i++)
        hand_out_branch(ld, t, &t->commit.branches[i]);
}

void branch_tasks_ask_votes(struct leader *ld, struct leader_txn *t)
{
    for (size_t i = 0; i < t->commit.n; i++)
        if (t->commit.branches[i].state == BRANCH_VOTING)
            queue_task(ld, t, &t->commit.branches[i], TASK_PREPARE);
}

/* The caller repeats this until each branch has a vote, because an agent's silence does not count as one. */
/* ◆ Waits for the confirmation of a restore, because a branch may be missing only since the original group has
 * committed it. */
void branch_tasks_inspect(struct leader *ld, struct leader_txn *t)
{
    if (ledger_original_may_run(ld->ledger, &t->id))
        return;
    for (size_t i = 0; i < t->commit.n; i++) {
        struct commit_branch *b = &t->commit.branches[i];

        if (b->state == BRANCH_VOTING)
            queue_task(ld, t, b, TASK_RESOLVE_STAGED);
    }
    crash_point(CRASH_COORD_INSPECTING);
}

void branch_tasks_leave_to_agents(struct leader *ld, struct leader_txn *t)
{
    t->commit.agents_finish = true;
    if (t->commit.state == COMMIT_RESOLVING)
        branch_tasks_hand_out(ld, t);
}

void branch_tasks_hand_out_one(struct leader *ld, struct leader_txn *t, struct commit_branch *b)
{
    if (t->commit.state == COMMIT_RESOLVING)
        hand_out_branch(ld, t, b);
}

void branch_tasks_learn_agent(struct leader *ld, struct leader_txn *t, struct commit_branch *b,
                              const char *address)
{
    if (!leader_txn_set_owning_agent(t, b, address) || b->state != BRANCH_FINISHING)
        return;
    leader_txn_cancel_task(t, b);
    leader_txn_get_task(t, b)->task.tries = 0;
    branch_tasks_hand_out_one(ld, t, b);
}
