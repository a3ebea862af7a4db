/* admit: checks whether an operator's request may start, and passes operators' questions to agents. */
#include "coordinator/leader/operator/admit.h"

#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"

/* Admitting a request */

static int refuse_as_follower(const struct leader *ld, struct tx_error *e)
{
    const char *leader = leader_address(ld);

    return err_set(e, TX_ENOTLEADER, "this coordinator does not lead its group%s%s",
                   *leader != '\0' ? "; the leader is " : "", leader);
}

static int refuse_as_busy(struct tx_error *e)
{
    return err_set(e, TX_EBUSY, "%d requests of operators are under way, and that is the limit", PENDING_LIMIT);
}

int operator_admit(struct leader *ld, uint64_t now, uint64_t wall, struct tx_error *e)
{
    ld->now = ld->wall_seen = now;
    ld->wall = wall;
    if (!ld->leading)
        return refuse_as_follower(ld, e);
    return pending_is_full(ld) ? refuse_as_busy(e) : 0;
}

int operator_refuse_unregistered(const char *name, struct tx_error *e)
{
    return err_set(e, TX_ENOTFOUND, "no resource %s is registered; txadmin resource list shows those that are",
                   name);
}

/* Questions to agents */

static bool can_answer(const struct leader *ld, const struct leader_inspection *q)
{
    const struct known_agent *a;

    if (q->agent == NULL)
        return resources_first_agent(ld, q->question.resource) != NULL;
    HASH_FIND_STR(ld->agents, q->agent, a);
    return a != NULL && leader_agent_is_alive(ld, a);
}

int leader_inspect(struct leader *ld, uint64_t now, const struct leader_inspection *q, leader_answer_cb answer,
                   void *arg, struct tx_error *e)
{
    ld->now = now;
    if (!ld->leading)
        return refuse_as_follower(ld, e);
    if (!can_answer(ld, q))
        return err_set(e, TX_ENOTFOUND, "no running agent serves resource %s", q->question.resource);
    if (q->is_bulk && pending_is_bulk_full(ld))
        return err_set(e, TX_EBUSY, "too many restore points and snapshots are being made; try again");
    if (!q->is_bulk && pending_is_full(ld))
        return refuse_as_busy(e);
    pending_add_inspection(ld, q, answer, arg);
    return 0;
}
