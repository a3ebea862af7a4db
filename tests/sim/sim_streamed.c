/* sim_streamed: promotes an asynchronous standby, and fails the run if that loses a commit or raises an alarm.
 * A vote's evidence ends with " sTIMELINE", which stands for PG_LEVEL_STREAMED. */
#include "tests/sim/sim_streamed.h"

#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/leader.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/unconfirmed.h"
#include "libtx/shared/db/postgresql.h"
#include "libtx/txn/commit/commit_internal.h"
#include "tests/sim/sim_hosts.h"
#include "tests/sim/sim_redis.h"
#include "tests/sim/sim_world.h"

enum { STREAMED = 0, FAILOVER_CHANCE = 1000 };

static bool has_problem;      /* an operator must act, so the standby stays where it is */
static uint64_t standby_step; /* the standby has the changes up to this step of the simulator */

bool sim_is_streamed(unsigned server)
{
    enum sabotage s = sim_options.sabotage;

    if (server != STREAMED || !hosts_has_gate(server) || sim_is_redis(server))
        return false;
    if (s != SABOTAGE_NONE)
        return s >= SABOTAGE_VOTE_UNCONFIRMED && s <= SABOTAGE_CLIENT_UNTOLD;
    return sim_options.seed % 8 == 6;
}

static void fail_over(void *arg, uint64_t x)
{
    (void)arg;
    (void)x;
    if (world_calm() || has_problem || !server_up(STREAMED))
        return;
    (void)hosts_promote(STREAMED, false);
    server_lose_tail(STREAMED, standby_step);
    standby_step = sim_tally->steps;
}

void sim_streamed_note_wait(unsigned server)
{
    if (sim_is_streamed(server))
        standby_step = sim_tally->steps;
}

void sim_streamed_note_vote(struct server_request *r)
{
    size_t n = strlen(r->answer);

    if (!sim_is_streamed(r->server) || r->outcome != RM_DONE)
        return;
    snprintf(r->answer + n, sizeof r->answer - n, " s%u", hosts_timeline(STREAMED) + 1);
    if (sim_options.sabotage != SABOTAGE_VOTE_UNCONFIRMED)
        sim_streamed_note_wait(r->server);
}

void sim_streamed_note_commit(const struct server_request *r, const struct work_item *w)
{
    if (!sim_is_streamed(r->server))
        return;
    if (r->from->kind == PROC_AGENT ? strstr(r->evidence, " s") == NULL : w->client_waits)
        sim_streamed_note_wait(r->server);
    else if (sim_chance(FAILOVER_CHANCE))
        sim_at(sim_random(sim_chance(5000) ? 1000 : 400000), fail_over, NULL, 0);
}

/* A forgotten branch that was never committed can still make the leader doubt the new server. */
static void check_leader(const struct leader *ld)
{
    const char *problem = lineage_problem(ld, server_name(STREAMED));

    if (problem != NULL && !lineage_is_unproven(ld, server_name(STREAMED)))
        sim_fail("false alarm: %s lacks commits after a healthy failover: %s", server_name(STREAMED), problem);
    has_problem = has_problem || problem != NULL;
    for (const struct work_item *w = server_next(STREAMED, "", ""); w != NULL && !has_problem;
         w = server_next(STREAMED, "", w->gid)) {
        if (w->is_undone && !ledger_was_given_up(leader_ledger(ld), &w->id, (uint16_t)w->number) &&
            ledger_outcome(leader_ledger(ld), &w->id) == STATUS_FORGOTTEN)
            sim_fail("atomicity: %s is prepared again on the promoted standby, and its record is gone", w->gid);
    }
}

void sim_streamed_tick(const struct proc *leader)
{
    if (!sim_is_streamed(STREAMED))
        return;
    if (leader != NULL)
        check_leader(node_leader(leader));
    if (sim_chance(10))
        fail_over(NULL, 0);
}

/* The simulator's evidence, and sabotage */

__typeof__(pg_xid_info_streamed_timeline) __wrap_pg_xid_info_streamed_timeline;
__typeof__(commit_read_reply) __real_commit_read_reply, __wrap_commit_read_reply;
__typeof__(unconfirmed_delay) __real_unconfirmed_delay, __wrap_unconfirmed_delay;

uint32_t __wrap_pg_xid_info_streamed_timeline(const char *text)
{
    const char *level = text != NULL ? strstr(text, " s") : NULL;

    return level != NULL ? (uint32_t)strtoul(level + 2, NULL, 10) : 0;
}

int __wrap_commit_read_reply(struct commit *c, char *reason, struct tx_error *e)
{
    int rc = __real_commit_read_reply(c, reason, e);

    if (c->txn->awaits_standbys && sim_options.sabotage != SABOTAGE_CLIENT_UNTOLD)
        server_note_client_waits(STREAMED, &c->txn->id);
    return rc;
}

bool __wrap_unconfirmed_delay(const struct unconfirmed *u, uint64_t number)
{
    return sim_options.sabotage != SABOTAGE_END_UNCONFIRMED && __real_unconfirmed_delay(u, number);
}
