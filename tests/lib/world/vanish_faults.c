/* vanish_faults: brings a machine into each state in which its loss leaves locks behind, and cuts its power. */
#include <signal.h>
#include <string.h>

#include "tests/lib/world/vanish.h"

enum { DELAYED_ACK_MS = 250, BUSY_PROGRAMS = 4, WARM_CONNECTIONS = 6 };

static void cut_power(struct vanish *v, struct world_host *h)
{
    /* Let the machine acknowledge its last replies. The fault "waiter" covers the other case. */
    world_sleep_ms(DELAYED_ACK_MS);
    v->lost_at_ms = world_now_ms();
    world_host_vanish(h);
}

static struct world_process *start_holder(struct vanish *v, const char *branches)
{
    struct world_process *p = vanish_start_program(v, NULL, branches, 1);

    world_client_tell(p, "hold");
    vanish_expect(v, p, "paused");
    return p;
}

static void lose_open(struct vanish *v)
{
    cut_power(v, world_process_host(start_holder(v, "direct")));
}

static bool has_prepared(void *server)
{
    return world_prepared_count(server) > 0;
}

/* Keeps the request for the decision from the coordinators, because a release build has no crash points. The
 * agent is frozen meanwhile, so that the branch is still prepared at the loss. */
static void lose_prepared(struct vanish *v)
{
    struct world_process *victim = vanish_start_program(v, NULL, "direct", 1);
    struct world_host *h = world_process_host(victim);

    for (size_t i = 0; i < VANISH_NODES; i++)
        world_host_mute(h, world_process_host(v->node[i]));
    world_process_signal(v->agent, SIGSTOP);
    world_client_tell(victim, "transfer");
    if (!world_wait(VANISH_PATIENCE_MS, has_prepared, v->bank[0]))
        world_fail(v->world, "the program does not prepare");
    cut_power(v, h);
    world_process_signal(v->agent, SIGCONT);
}

static bool has_waiter(void *server)
{
    if (world_server_is_mariadb(server))
        return world_sql_number(
                   server,
                   "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'UPDATE accounts%%'") >
               0;
    return world_sql_number(server, "SELECT count(*) FROM pg_locks WHERE NOT granted") > 0;
}

/* The lost program gets the row after the loss. The server's reply stays unacknowledged, which stops keepalive.
 */
static void lose_waiter(struct vanish *v)
{
    struct world_process *victim = vanish_start_program(v, NULL, "direct", 1);
    struct world_process *holder = start_holder(v, "direct");

    world_client_tell(victim, "transfer");
    if (!world_wait(VANISH_PATIENCE_MS, has_waiter, v->bank[0]))
        world_fail(v->world, "the program does not wait for the row");
    cut_power(v, world_process_host(victim));
    world_client_tell(holder, "resume");
    vanish_expect(v, holder, "committed");
}

static void lose_agent(struct vanish *v)
{
    start_holder(v, "remote");
    world_process_start_ready(v->spare, NULL);
    cut_power(v, world_process_host(v->agent));
}

static bool lead_from_first_node(void *world)
{
    struct world_output o;

    if (world_group_leader(world, VANISH_NODES) == 1)
        return true;
    o = world_admin(world, WORLD_ARGS("node", "transfer", "1"));
    world_output_release(&o);
    return false;
}

static void lose_busy(struct vanish *v)
{
    struct world_host *h = world_process_host(v->node[0]);
    struct world_process *programs[BUSY_PROGRAMS];

    world_process_start_ready(v->spare, NULL);
    for (size_t i = 0; i < BUSY_PROGRAMS; i++)
        programs[i] = vanish_start_program(v, h, i == 0 ? "remote" : "direct", 1);
    if (!world_wait(VANISH_PATIENCE_MS, lead_from_first_node, v->world))
        world_fail(v->world, "node 1 does not take the lead");
    for (size_t i = 0; i < BUSY_PROGRAMS; i++) {
        world_client_tell(programs[i], "loop");
        vanish_expect(v, programs[i], "looping");
    }
    cut_power(v, h);
}

/* Leaves the agent with several idle connections to each database. */
static void warm_pools(struct vanish *v)
{
    struct world_host *h = world_host_new(v->world);
    struct world_process *programs[WARM_CONNECTIONS];

    for (unsigned i = 0; i < WARM_CONNECTIONS; i++) {
        programs[i] = vanish_start_program(v, h, "remote", i + 2);
        world_client_tell(programs[i], "hold");
        vanish_expect(v, programs[i], "paused");
    }
    for (unsigned i = 0; i < WARM_CONNECTIONS; i++) {
        world_client_tell(programs[i], "resume");
        vanish_expect(v, programs[i], "committed");
    }
}

/* Only the agent can commit the branch on the standby. It is frozen until the loss, or it might do so before.
 */
static void lose_database_in_use(struct vanish *v)
{
    warm_pools(v);
    v->survivor = vanish_start_program(v, NULL, "direct", 1);
    world_process_signal(v->agent, SIGSTOP);
    world_client_tell(v->survivor, "decide");
    vanish_expect(v, v->survivor, "paused");
    if (!has_prepared(v->bank[1]))
        world_fail(v->world, "bank_b's branch is not prepared");
    cut_power(v, world_server_host(v->bank[1]));
    world_process_signal(v->agent, SIGCONT);
    world_client_tell(v->survivor, "resume");
    world_standby_promote(v->standby);
    v->bank[1] = v->standby;
}

/* The bystander connects anew, so that it waits for the agent and not for its own driver. */
static void lose_database(struct vanish *v)
{
    lose_database_in_use(v);
    world_client_tell(v->bystander, "reconnect");
}

static void lose_nothing(struct vanish *v)
{
    v->lost_at_ms = world_now_ms();
}

const struct vanish_fault *vanish_find_fault(const char *name)
{
    static const struct vanish_fault faults[] = {
        {.name = "none", .inject = lose_nothing},
        {.name = "open", .inject = lose_open},
        {.name = "pooled", .inject = lose_open, .has_pooler = true},
        {.name = "prepared", .inject = lose_prepared},
        {.name = "waiter", .inject = lose_waiter},
        {.name = "agent", .inject = lose_agent},
        {.name = "busy", .inject = lose_busy, .is_busy = true},
        {.name = "connected", .inject = lose_database_in_use, .has_standby = true},
        {.name = "database", .inject = lose_database, .has_standby = true},
    };

    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        if (strcmp(faults[i].name, name) == 0)
            return &faults[i];
    }
    return NULL;
}
