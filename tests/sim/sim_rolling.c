/* sim_rolling: takes agents out of service one by one, and checks how that affects transactions. */
#include "tests/sim/sim_rolling.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

#include "libtx/txn/core/txn.h"
#include "tests/sim/sim_app.h"
#include "tests/sim/sim_deadlock.h"
#include "tests/sim/sim_fleet.h"
#include "tests/sim/sim_world.h"

enum {
    THREADS = 3,
    SETTLE_US = 600000,    /* after an agent's start, before the next one goes */
    TAKEOVER_US = 1000000, /* after a loss, the other agents must have taken over */
    ADOPTION_US = 200000,  /* after a transfer, the new leader has sent the work that it adopted */
    ABSENCE_US = 1800000,  /* the length of a loss */
    PROMPT_US = 500000,    /* the limit for a transaction that no loss has hit */
    HIT_US = 10000000,     /* the limit for any other */
    STOP_US = 5000000,     /* the limit for an orderly stop */
};

static struct {
    uint64_t lost_us; /* the time of the latest change of the leader, or loss without warning */
    bool must_end, has_ended;
} rolling;

/* The application */

static int run_statements(struct txn *t, struct tx_error *e)
{
    unsigned first = (unsigned)sim_random(SIM_SERVERS), n = 1 + (unsigned)sim_random(SIM_SERVERS);
    int rc = TX_OK;

    for (unsigned i = 0; i < 2 * n && rc == TX_OK; i++) {
        const struct txn_statement s = {server_name((first + i % n) % SIM_SERVERS), "write", 0, NULL, NULL};

        if (i >= n || sim_chance(5000))
            rc = txn_exec_all(t, &s, 1, i >= n && sim_chance(5000), e);
        fiber_sleep(sim_random(20000));
    }
    return rc;
}

static void judge(const struct txid *id, uint64_t began_us, int rc, const struct tx_error *e)
{
    bool is_hit = began_us < rolling.lost_us + TAKEOVER_US;
    uint64_t took_us = sim_now_us - began_us;

    sim_about(id->session, id->sequence);
    if (rc != TX_OK && !is_hit)
        sim_fail("takeover: transaction %" PRIu64 "/%" PRIu64 " fails: %s", id->session, id->sequence, e->msg);
    if (took_us > (is_hit ? HIT_US : PROMPT_US))
        sim_fail("takeover: transaction %" PRIu64 "/%" PRIu64 " takes %" PRIu64 " ms", id->session,
                 id->sequence, took_us / 1000);
}

static void run_transaction(tx_client *client)
{
    uint64_t began_us = sim_now_us;
    struct tx_error e = {0};
    struct txn *t;
    int rc;

    if (txn_begin(client, &t, &e) != TX_OK)
        sim_fail("takeover: a transaction does not begin: %s", e.msg);
    sim_tally->transactions++;
    sim_log(sim_self()->name, "%" PRIu64 "/%" PRIu64 " begins", t->id.session, t->id.sequence);
    deadlock_begin(&t->id);
    rc = run_statements(t, &e);
    if (rc == TX_OK) {
        rc = txn_commit(t, TXN_COMPLETED, &e);
        app_report(t, rc, "commit", &e);
    } else {
        app_report(t, TX_EROLLBACK, "a statement", &e);
        (void)txn_rollback(t, NULL);
    }
    judge(&t->id, began_us, rc, &e);
    deadlock_end(&t->id);
    txn_free(t);
}

static void *run_thread(void *client)
{
    while (!rolling.must_end) {
        run_transaction(client);
        fiber_sleep(sim_random(100000));
    }
    return NULL;
}

/* The timeouts are long, so that none of them ends a wait for a lost agent. */
static void run_application(void *arg)
{
    const struct tx_client_options options = {.coordinators = world_coordinators(),
                                              .application_name = "rolling",
                                              .insecure = 1,
                                              .transaction_timeout_ms = 60000,
                                              .commit_timeout_ms = 60000};
    pthread_t threads[THREADS];
    tx_client *client;
    struct tx_error e;

    (void)arg;
    if (tx_client_open(&client, &options, &e) != TX_OK)
        sim_fail("takeover: the client does not open: %s", e.msg);
    for (unsigned i = 0; i < THREADS; i++) {
        if (pthread_create(&threads[i], NULL, run_thread, client) != 0)
            abort();
    }
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    tx_client_close(client);
    rolling.has_ended = true;
}

/* The operator */

/* Returns whether the agent exists, and another one can take its new work. */
static bool can_be_spared(unsigned server, unsigned index)
{
    for (unsigned i = 0; i < fleet_size(server) && index < fleet_size(server); i++) {
        if (i != index && fleet_weight(fleet_agent(server, i)) > 0)
            return true;
    }
    return false;
}

static void stop_agents(unsigned index)
{
    uint64_t end = sim_now_us + STOP_US;

    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (can_be_spared(s, index)) {
            sim_count(FAULT_rolling_stop);
            fleet_stop(fleet_agent(s, index));
        }
    }
    while (fleet_is_stopping()) {
        if (sim_now_us >= end)
            sim_fail("takeover: an agent does not stop");
        world_run_for(10000);
    }
    world_run_for(sim_random(300000));
}

static void lose_agents(unsigned index)
{
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (can_be_spared(s, index)) {
            sim_count(FAULT_rolling_loss);
            rolling.lost_us = sim_now_us;
            fleet_lose(fleet_agent(s, index), (enum fleet_loss)sim_random(LOSS_COUNT), ABSENCE_US);
        }
    }
    world_run_for(ABSENCE_US);
}

static void roll_agents(unsigned index)
{
    bool is_needed = false;

    for (unsigned s = 0; s < SIM_SERVERS; s++)
        is_needed = is_needed || can_be_spared(s, index);
    if (!is_needed)
        return;
    if (sim_chance(6000))
        stop_agents(index);
    else
        lose_agents(index);
    for (unsigned s = 0; s < SIM_SERVERS; s++) {
        if (can_be_spared(s, index) && !fleet_agent(s, index)->up)
            proc_start(fleet_agent(s, index));
    }
    world_run_for(SETTLE_US);
}

static uint64_t count_misrouted(void)
{
    return sim_tally->faults[FAULT_vote_by_other] + sim_tally->faults[FAULT_commit_by_other];
}

/* The log does not name a branch's holder, so any agent may get a commit that the new leader has adopted. */
static void change_leader(void)
{
    uint64_t adopted;

    rolling.lost_us = sim_now_us;
    world_transfer();
    world_run_for(ADOPTION_US);
    adopted = count_misrouted();
    world_run_for(TAKEOVER_US);
    if (count_misrouted() > adopted)
        sim_fail("takeover: a vote or commit went to another agent than the branch's healthy holder");
}

void rolling_run(struct proc *app)
{
    uint64_t end;

    if (sim_options.sabotage != SABOTAGE_NONE || sim_options.seed % 8 != 2)
        return;
    world_run_for(SETTLE_US);
    app->main = run_application;
    proc_start(app);
    world_run_for(SETTLE_US / 2);
    change_leader();
    for (unsigned i = 0; i < SIM_AGENTS / SIM_SERVERS; i++)
        roll_agents(i);
    rolling.must_end = true;
    for (end = sim_now_us + HIT_US; !rolling.has_ended; world_run_for(10000)) {
        if (sim_now_us >= end)
            sim_fail("takeover: a transaction does not end");
    }
    proc_kill(app);
    app->main = app_main;
}
