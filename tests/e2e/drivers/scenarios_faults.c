/* scenarios_faults: lost connections, killed processes, standbys and deadlocks. */
#include <signal.h>
#include <string.h>

#include "tests/e2e/drivers/scene.h"

/* Lost connections */

/* Returns false if the command ends before the flight that the proxy is to hold. */
static bool cut_at_hold(struct program *p, struct bank *b, unsigned flight)
{
    if (!program_await_hold(p, b))
        return false;
    print_message("# %s: \"%s\" loses %s at flight %u\n", p->mark, p->command, b->resource, flight);
    tcp_proxy_cut(b->proxy);
    return true;
}

/* Loses the first request of `command`, then its answer, then the second request, and so on. Each of `results`
 * must occur. */
static void lose_each_flight(struct program *p, int n_branches, struct bank *b, const char *command,
                             unsigned results)
{
    unsigned seen = 0;

    for (unsigned flight = 1;; flight++) {
        program_write(p, n_branches);
        tcp_proxy_hold_at(b->proxy, flight);
        program_send(p, "%s", command);
        if (!cut_at_hold(p, b, flight))
            break;
        program_assert_outcome(p, results);
        seen |= RESULT(p->code);
        program_connect(p, b);
    }
    program_assert_outcome(p, OK);
    if (scene_is_pooled(p) && n_branches > 1) /* an agent commits, so no request need follow the decision */
        seen |= OK;
    assert_int_equal(seen, results);
}

/* The other branch has begun by then, or is beginning. */
static void lost_while_beginning(struct scene *s)
{
    struct program *p = scene_start(s);
    struct bank *b = p->banks[1];

    for (unsigned flight = 1;; flight++) {
        if (p->is_warm)
            scene_assert_commits(p);
        tcp_proxy_hold_at(b->proxy, flight);
        program_send_begin(p, 2);
        if (!cut_at_hold(p, b, flight))
            break;
        program_expect(p, (s->traits & TRAIT_STEPS) != 0 ? RESULT(TX_EIO) : ~OK);
        scene_end(p, "rollback", OK);
        program_connect(p, b);
    }
    program_expect(p, OK);
    scene_end(p, "rollback", OK);
    scene_assert_commits(p);
}

static void lost_while_working(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int i = 0; i < 4; i++) {
        program_write(p, 2 - i % 2);
        tcp_proxy_cut(p->banks[0]->proxy);
        scene_execute(p, "SELECT 1", FAILED);
        scene_end(p, i < 2 ? "commit" : "rollback", i < 2 ? ROLLED_BACK : OK);
        program_connect(p, p->banks[0]);
    }
    scene_assert_commits(p);
}

static void lost_while_committing(struct scene *s)
{
    struct program *p = scene_start(s);

    for (int i = 0; i < 2; i++)
        lose_each_flight(p, 2, p->banks[i], "commit", OK | ROLLED_BACK);
}

static void lost_while_rolling_back(struct scene *s)
{
    struct program *p = scene_start(s);

    lose_each_flight(p, 2, p->banks[0], "rollback", OK);
}

/* Only the database knows the outcome, and the program must still learn it. */
static void lost_one_phase_commit(struct scene *s)
{
    struct program *p = scene_start(s);

    lose_each_flight(p, 1, p->banks[0], "commit", OK | ROLLED_BACK);
}

/* Faults before and after the decision */

enum point {
    PREPARED, /* the first bank's vote is on its way to the program */
    DECIDED,  /* the coordinators have logged COMMIT, and the first bank is still prepared */
};

static bool is_decided(const char *id)
{
    tx_client *client = kit_client(&harness_kit);
    enum tx_outcome outcome;
    int rc = tx_client_outcome(client, id, &outcome, NULL);

    tx_client_close(client);
    assert_int_equal(rc, TX_OK);
    return outcome == TX_OUTCOME_COMMITTED;
}

/* Starts a commit of two branches, and lets it advance flight by flight. Returns while the first bank's proxy
 * holds it at this point, or with false if the commit has ended without a flight there. */
static bool commit_until(struct program *p, enum point point)
{
    struct bank *b = p->banks[0];
    char id[WORLD_LINE_SIZE];

    program_write(p, 2);
    program_do(p, "id");
    memcpy(id, p->text, sizeof id);
    tcp_proxy_hold_at(b->proxy, 1);
    program_send(p, "commit");
    while (program_await_hold(p, b)) {
        if (bank_has_prepared(b) && (point == PREPARED || is_decided(id)))
            return true;
        tcp_proxy_hold_at(b->proxy, 1);
    }
    return false;
}

static void kill_at(struct scene *s, enum point point)
{
    struct program *p = &s->programs[0];

    /* Kill a new process, because the old one's exit status still has to vouch for the earlier scenarios. */
    if (world_process_running(p->process))
        program_quit(p->process);
    program_open(p, SHORT_SESSION_MS);
    assert_true(commit_until(p, point));
    world_process_kill(p->process);
    p->is_open = false;
    tcp_proxy_cut(p->banks[0]->proxy);
    program_assert_marks(p, point == DECIDED, point == DECIDED);
}

static void killed_before_decision(struct scene *s)
{
    kill_at(s, PREPARED);
}

static void killed_after_decision(struct scene *s)
{
    kill_at(s, DECIDED);
}

/* An agent commits the first branch, and the program the second. Only the program's report can complete the
 * commit, because the second bank's agent is stopped. */
static void each_branch_is_reported(struct scene *s)
{
    struct program *p = scene_start(s);

    scene_assert_commits(p); /* the client now knows the agents' databases */
    world_process_signal(p->banks[1]->agent, SIGSTOP);
    assert_true(commit_until(p, DECIDED));
    tcp_proxy_cut(p->banks[0]->proxy);
    program_expect(p, OK);
    world_process_signal(p->banks[1]->agent, SIGCONT);
    program_assert_marks(p, true, true);
}

/* The program asks a dead leader for the decision, and must find the new one. */
static void leader_change(struct scene *s)
{
    struct program *p = scene_start(s);
    unsigned leader = kit_await_group(&harness_kit);

    assert_true(commit_until(p, PREPARED));
    world_process_kill(harness_kit.node[leader]);
    tcp_proxy_hold_at(p->banks[0]->proxy, 0);
    program_assert_outcome(p, OK);
    scene_assert_commits(p);
}

/* The synchronous standby. After a cancel the server answers with success and a warning, although a failover
 * could still lose the work. */

static bool cancel_wait_for_standby(void *bank)
{
    return bank_ask(bank, "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity"
                          " WHERE usename = 'app' AND wait_event = 'SyncRep'") > 0;
}

/* Cancels the program's first wait. Asserts that it does not hear of success while the standby is held. */
static void cancel_wait(struct program *p)
{
    assert_true(world_wait(HARNESS_WAIT_MS, cancel_wait_for_standby, p->banks[0]));
    world_sleep_ms(WRONG_ANSWER_MS);
    if (program_poll(p))
        program_expect(p, ~OK);
}

/* The vote counts as no, or only when the standby has it. */
static void standby_wait_cancelled_in_prepare(struct scene *s)
{
    struct program *p = scene_start(s);

    program_write(p, 2);
    harness_hold_standby(true);
    program_send(p, "commit");
    cancel_wait(p);
    assert_false(bank_shows(p->banks[0], p->mark));
    assert_false(bank_shows(p->banks[1], p->mark));
    harness_hold_standby(false);
    program_assert_outcome(p, OK | ROLLED_BACK);
    scene_assert_commits(p);
}

/* If the driver hides warnings, libtx leaves COMMIT PREPARED to the agent, and the program has no such wait. */
static void standby_wait_cancelled_after_decision(struct scene *s)
{
    struct program *p = scene_start(s);

    if (commit_until(p, DECIDED)) {
        harness_hold_standby(true);
        tcp_proxy_hold_at(p->banks[0]->proxy, 0);
        cancel_wait(p);
        harness_hold_standby(false);
    }
    program_assert_outcome(p, OK);
    scene_assert_commits(p);
}

static void standby_wait_cancelled_in_one_phase(struct scene *s)
{
    struct program *p = scene_start(s);

    program_write(p, 1);
    harness_hold_standby(true);
    program_send(p, "commit");
    cancel_wait(p);
    harness_hold_standby(false);
    program_assert_outcome(p, OK);
    scene_assert_commits(p);
}

/* An asynchronous standby */

static bool waits_for_standby(void *bank)
{
    return bank_ask(bank,
                    "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND wait_event = 'PgSleep'") >
           0;
}

static void assert_vote_waits(struct program *p)
{
    program_write(p, 2);
    harness_hold_standby(true);
    program_send(p, "commit");
    assert_true(world_wait(HARNESS_WAIT_MS, waits_for_standby, &harness_banks[BANK_REPLICATED]));
    assert_false(bank_shows(p->banks[1], p->mark));
    harness_hold_standby(false);
    program_assert_outcome(p, OK);
}

/* The standby is new to the connection, then known, and then known from a new connection's start. */
static void asynchronous_standby_delays_the_vote(struct scene *s)
{
    struct program *p = scene_start(s);

    scene_assert_commits(p);
    harness_set_synchronous(false);
    assert_vote_waits(p);
    assert_vote_waits(p);
    program_connect(p, p->banks[0]);
    assert_vote_waits(p);
    bank_ask(&harness_banks[BANK_REPLICATED], "ALTER PROCEDURE assent.await_standby() OWNER TO blind");
    program_write(p, 2);
    program_send(p, "commit");
    program_assert_outcome(p, ROLLED_BACK);
    assert_non_null(strstr(p->text, "blind lacks pg_read_all_stats"));
    harness_set_synchronous(true);
    program_connect(p, p->banks[0]);
    scene_assert_commits(p);
}

/* Deadlocks */

static void deadlock(struct scene *s)
{
    struct program *p = s->programs, *victim;

    for (int i = 0; i < 2; i++)
        program_open(&p[i], SESSION_MS);
    scene_start_deadlock(p);
    victim = scene_end_deadlock(p, OK);
    scene_assert_commits(victim);
}

/* The list */

const struct scenario scenarios_faults[] = {
    DIRECT(lost_while_beginning, NULL),
    WITHOUT_DAEMONS(lost_while_working, NULL),
    DIRECT(lost_while_committing, NULL),
    DIRECT(lost_while_rolling_back, NULL),
    DIRECT(lost_one_phase_commit, NULL),
    DIRECT(deadlock, NULL),
    REPLICATED(standby_wait_cancelled_in_prepare),
    REPLICATED(standby_wait_cancelled_after_decision),
    REPLICATED(standby_wait_cancelled_in_one_phase),
    REPLICATED(asynchronous_standby_delays_the_vote),
    PGPOOL(asynchronous_standby_delays_the_vote),
    WARM(lost_while_beginning, NULL),
    WARM(lost_while_working, NULL),
    WARM(lost_while_rolling_back, NULL),
    WARM(lost_while_committing, NULL),
    WARM(lost_one_phase_commit, NULL),
    WARM(deadlock, NULL),
    POOLED(lost_while_committing),
    POOLED(lost_one_phase_commit),
    CRASH(each_branch_is_reported),
    CRASH(leader_change),
    /* These come last, so that one process serves all the others. */
    CRASH(killed_before_decision),
    CRASH(killed_after_decision),
    WARM(killed_before_decision, NULL),
    WARM(killed_after_decision, NULL),
    {NULL},
};
