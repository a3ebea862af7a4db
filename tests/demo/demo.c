/* demo: money moves between two PostgreSQL servers while everything is killed in turn. `make demo`.
 *
 * Four applications transfer money from bank_a to bank_b. Each part gets a kill -9 and is started again: the
 * leader of three coordinators, an agent, a database, and an application between its two PREPAREs. At the end
 * the books are checked: every transfer is in both databases or in none, as was reported to its application.
 *
 * With --run: starts the servers, their agents and one coordinator, prints their addresses, and waits for
 * Ctrl-C. `make run`.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/demo/demo.h"
#include "tests/lib/load/transfer.h"

enum { NODES = 3, SETTLE_MS = 60000 };

/* The measurements around the leader's death. Times are those of transfer_now_us(), or 0 before the event. */
struct failover {
    uint64_t killed_us;              /* just before the signal */
    uint64_t dead_us;                /* after the process has ended */
    uint64_t resumed_us;             /* the first commit of a transfer that began after dead_us */
    size_t in_flight[DEMO_OUTCOMES]; /* the transfers that were running at killed_us, by outcome */
    bool has_resumed[DEMO_APPLICATIONS];
};

struct story {
    struct deployment deployment;
    struct world_process *application[DEMO_APPLICATIONS];
    unsigned generation; /* applications started so far: part of their keys */
    struct keys reported[DEMO_OUTCOMES];
    size_t awaited_commits;
    unsigned live_nodes, leader;
    struct failover failover;
    long long cutoff_ms;     /* by the databases' clock: when await_old_branches() began */
    long long left_prepared; /* the branches from before cutoff_ms that are still prepared */
    uint64_t started;
};

static void application_start(struct story *s, int i, const char *env)
{
    char number[16], name[32], a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];

    snprintf(number, sizeof number, "%u", ++s->generation);
    snprintf(name, sizeof name, "application%u", s->generation);
    s->application[i] = world_client_start(s->deployment.world, name, env,
                                           WORLD_ARGS("transfer", number,
                                                      world_server_conninfo(s->deployment.bank[0], "app", a),
                                                      world_server_conninfo(s->deployment.bank[1], "app", b)));
}

static void measure_failover(struct failover *f, int application, enum demo_outcome outcome, uint64_t begin_us,
                             uint64_t end_us)
{
    if (f->killed_us == 0 || end_us < f->killed_us)
        return;
    f->in_flight[outcome] += begin_us < f->killed_us;
    if (outcome != DEMO_COMMITTED || begin_us < f->dead_us)
        return;
    f->has_resumed[application] = true;
    if (f->resumed_us == 0 || end_us < f->resumed_us)
        f->resumed_us = end_us;
}

/* Reads the outcomes that application `i` has printed. With a timeout, it reads until the application ends. */
static void hear(struct story *s, int i, unsigned timeout_ms)
{
    char line[WORLD_LINE_SIZE];
    uint64_t begin_us, end_us;
    unsigned outcome;
    long long key;

    while (world_client_hear(s->application[i], line, timeout_ms)) {
        if (sscanf(line, "%u %lld %" SCNu64 " %" SCNu64, &outcome, &key, &begin_us, &end_us) != 4 ||
            outcome >= DEMO_OUTCOMES)
            world_fail(s->deployment.world, "an application printed \"%s\" instead of an outcome", line);
        keys_add(&s->reported[outcome], key);
        measure_failover(&s->failover, i, outcome, begin_us, end_us);
    }
}

/* Starts a line. On a terminal, it overwrites the previous counts. */
static void print_counts(const struct story *s)
{
    printf("%s%3" PRIu64 " s %6zu committed  ", isatty(STDOUT_FILENO) ? "\r" : "",
           (world_now_ms() - s->started) / 1000, s->reported[DEMO_COMMITTED].n);
    fflush(stdout);
}

__attribute__((format(printf, 2, 3))) static void say(const struct story *s, const char *format, ...)
{
    va_list args;

    print_counts(s);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    printf("\n");
    fflush(stdout);
}

/* Lets the applications work, and counts their transfers. */
static void watch(struct story *s, unsigned duration_ms)
{
    for (uint64_t end = world_now_ms() + duration_ms; world_now_ms() < end;) {
        world_sleep_ms(50);
        for (int i = 0; i < DEMO_APPLICATIONS; i++)
            hear(s, i, 0);
        if (isatty(STDOUT_FILENO))
            print_counts(s);
    }
}

static void watch_until(struct story *s, bool (*holds)(struct story *s), const char *event)
{
    for (uint64_t end = world_now_ms() + SETTLE_MS; !holds(s); watch(s, 50)) {
        if (world_now_ms() > end)
            world_fail(s->deployment.world, "gave up waiting for %s after %d s", event, SETTLE_MS / 1000);
    }
}

static bool has_committed(struct story *s)
{
    return s->reported[DEMO_COMMITTED].n >= s->awaited_commits;
}

/* Waits for more commits than can be in flight, so that at least one is of a new transfer. */
static void await_commits(struct story *s)
{
    watch(s, 50);
    s->awaited_commits = s->reported[DEMO_COMMITTED].n + DEMO_APPLICATIONS + 1;
    watch_until(s, has_committed, "commits");
}

static bool find_leader(struct story *s)
{
    s->leader = world_group_leader(s->deployment.world, s->live_nodes);
    return s->leader != 0;
}

static bool all_have_resumed(struct story *s)
{
    for (int i = 0; i < DEMO_APPLICATIONS; i++) {
        if (!s->failover.has_resumed[i])
            return false;
    }
    return true;
}

static bool old_branches_are_finished(struct story *s)
{
    s->left_prepared = 0;
    for (int b = 0; b < 2; b++)
        s->left_prepared += world_sql_number(
            s->deployment.bank[b],
            "SELECT count(*) FROM pg_prepared_xacts WHERE prepared < to_timestamp(%lld / 1e3)", s->cutoff_ms);
    return s->left_prepared == 0;
}

/* Waits for the end of all branches that are prepared now. */
static void await_old_branches(struct story *s, const char *event)
{
    s->cutoff_ms = world_sql_number(s->deployment.bank[0], "SELECT (extract(epoch FROM now()) * 1e3)::bigint");
    watch_until(s, old_branches_are_finished, event);
}

/* Reports while the old leader is still dead, to show that the others need nothing from it. */
static void report_failover(struct story *s)
{
    struct failover *f = &s->failover;

    watch_until(s, all_have_resumed, "commits without the old leader");
    watch_until(s, find_leader, "a new leader");
    say(s, "  node %u is the new leader; commits paused for %" PRIu64 " ms", s->leader,
        (f->resumed_us - f->killed_us) / 1000);
    say(s, "  in flight: %zu committed, %zu rolled back, %zu unknown", f->in_flight[DEMO_COMMITTED],
        f->in_flight[DEMO_ROLLED_BACK], f->in_flight[DEMO_UNKNOWN]);
    await_old_branches(s, "the new leader to finish the prepared branches");
    say(s, "  left in doubt in the databases, %" PRIu64 " ms after the kill: %lld",
        (transfer_now_us() - f->killed_us) / 1000, s->left_prepared);
}

static void kill_leader(struct story *s)
{
    unsigned victim;

    watch_until(s, find_leader, "a leader");
    victim = s->leader;
    s->failover.killed_us = transfer_now_us();
    world_process_kill(s->deployment.node[victim]);
    s->failover.dead_us = transfer_now_us();
    s->live_nodes--;
    say(s, "kill -9 of the leading coordinator, node %u", victim);
    report_failover(s);
    watch(s, 4000);
    say(s, "  node %u is still dead; starting it again", victim);
    world_process_start(s->deployment.node[victim], NULL);
    s->live_nodes++;
    watch_until(s, find_leader, "the old leader to rejoin");
    say(s, "  node %u is back; node %u leads", victim, s->leader);
}

static void kill_agent(struct story *s)
{
    world_process_kill(s->deployment.agent[0]);
    say(s, "kill -9 of bank_a's agent");
    watch(s, 2000);
    world_process_start_ready(s->deployment.agent[0], NULL);
    say(s, "  the agent is back");
}

static void kill_bank(struct story *s)
{
    world_server_kill(s->deployment.bank[1]);
    say(s, "kill -9 of bank_b's PostgreSQL");
    watch(s, 1000);
    world_server_start(s->deployment.bank[1]);
    await_commits(s);
    say(s, "  bank_b is back, and transfers commit again");
}

/* Measures from the application's death until its prepared branches are gone, which hold its row locks. */
static void report_locked_rows(struct story *s, uint64_t dead_ms)
{
    await_commits(s); /* lets a PREPARE end that the application has already sent */
    await_old_branches(s, "the rollback of the dead application's branches");
    say(s, "  its rows were locked for %.1f s", (double)(world_now_ms() - dead_ms) / 1000);
}

/* Kills the first application at any point, and its successor between the PREPAREs of its fiftieth transfer. */
static void kill_applications(struct story *s)
{
    uint64_t dead_ms;

    world_process_kill(s->application[0]);
    hear(s, 0, SETTLE_MS);
    say(s, "kill -9 of an application");
    application_start(s, 0, "ASSENT_CRASH=client.one_prepared:50=kill");
    if (world_process_wait(s->application[0], SETTLE_MS) != -SIGKILL)
        world_fail(s->deployment.world, "the application did not die between its PREPAREs");
    dead_ms = world_now_ms();
    hear(s, 0, SETTLE_MS);
    say(s, "kill -9 of its successor, between its two PREPAREs");
    report_locked_rows(s, dead_ms);
    application_start(s, 0, NULL);
    say(s, "  a new application takes over");
}

/* Each scene waits for its own events, so a busy machine only makes the story longer. */
static void play(struct story *s)
{
    static void (*const scenes[])(struct story * s) = {kill_leader, kill_agent, kill_bank, kill_applications};

    s->started = world_now_ms();
    for (int i = 0; i < DEMO_APPLICATIONS; i++)
        application_start(s, i, NULL);
    await_commits(s);
    for (size_t i = 0; i < sizeof scenes / sizeof *scenes; i++) {
        watch(s, 2500);
        scenes[i](s);
    }
    watch(s, 3000);
    for (int i = 0; i < DEMO_APPLICATIONS; i++)
        world_process_signal(s->application[i], SIGTERM);
    for (int i = 0; i < DEMO_APPLICATIONS; i++) {
        hear(s, i, SETTLE_MS);
        world_process_wait(s->application[i], SETTLE_MS);
    }
    say(s, "the applications have stopped");
}

/* Counts the receipts that contradict the reported outcome, in both databases. */
static size_t wrong(const struct keys *reported, const struct keys receipts[2], bool should_be_there)
{
    size_t n = 0;

    for (size_t i = 0; i < reported->n; i++) {
        for (int b = 0; b < 2; b++)
            n += keys_contain(&receipts[b], reported->items[i]) != should_be_there;
    }
    return n;
}

static size_t count_mixed(const struct keys receipts[2])
{
    size_t n = 0;

    for (int b = 0; b < 2; b++) {
        for (size_t i = 0; i < receipts[b].n; i++)
            n += !keys_contain(&receipts[1 - b], receipts[b].items[i]);
    }
    return n;
}

/* Prints the books. Returns false if they do not balance. */
static bool check(struct story *s)
{
    long long before = 2LL * DEMO_ACCOUNTS * DEMO_BALANCE, after, prepared;
    struct keys receipts[2] = {{NULL, 0, 0}, {NULL, 0, 0}};
    size_t mixed, lies;

    world_wait_nothing_prepared(s->deployment.world, SETTLE_MS);
    for (int b = 0; b < 2; b++) {
        keys_load(&receipts[b], s->deployment.bank[b]);
        keys_sort(&receipts[b]);
    }
    after = world_sum_balances(s->deployment.world);
    prepared = world_prepared_count(s->deployment.bank[0]) + world_prepared_count(s->deployment.bank[1]);
    mixed = count_mixed(receipts);
    lies = wrong(&s->reported[DEMO_COMMITTED], receipts, true) +
           wrong(&s->reported[DEMO_ROLLED_BACK], receipts, false);
    printf("\n  %-52s %12zu\n", "transfers reported as committed", s->reported[DEMO_COMMITTED].n);
    printf("  %-52s %12zu\n", "transfers reported as rolled back", s->reported[DEMO_ROLLED_BACK].n);
    printf("  %-52s %12zu\n", "transfers reported as unknown", s->reported[DEMO_UNKNOWN].n);
    printf("  %-52s %12zu\n", "transfers found in bank_a", receipts[0].n);
    printf("  %-52s %12zu\n", "transfers found in bank_b", receipts[1].n);
    printf("  %-52s %12zu\n", "transfers found in one bank only", mixed);
    printf("  %-52s %12zu\n", "transfers with a wrongly reported outcome", lies);
    printf("  %-52s %12lld\n", "money in both banks before", before);
    printf("  %-52s %12lld\n", "money in both banks after", after);
    printf("  %-52s %12lld\n", "branches in doubt at the end", prepared);
    for (int b = 0; b < 2; b++)
        keys_release(&receipts[b]);
    return mixed == 0 && lies == 0 && before == after && prepared == 0;
}

static int demo(void)
{
    struct story s = {.live_nodes = NODES};
    bool ok;

    printf("Starting two PostgreSQL servers, three coordinators and two agents …\n");
    fflush(stdout);
    demo_open(&s.deployment, (struct deployment_options){.name = "demo", .nodes = NODES});
    printf("%d applications transfer money from bank_a to bank_b.\n\n", DEMO_APPLICATIONS);
    play(&s);
    ok = check(&s);
    printf(ok ? "\nThe books balance.\n" : "\nTHE BOOKS DO NOT BALANCE.\n");
    fflush(stdout);
    for (int i = 0; i < DEMO_OUTCOMES; i++)
        keys_release(&s.reported[i]);
    world_free(s.deployment.world, !ok);
    return ok ? 0 : 1;
}

static int run(void)
{
    char conninfo[WORLD_PATH_SIZE], program[WORLD_PATH_SIZE];
    struct deployment s;
    sigset_t set;
    int sig;

    demo_open(&s, (struct deployment_options){.name = "run"});
    for (int i = 0; i < 2; i++)
        world_sql(s.bank[i],
                  "ALTER TABLE accounts ADD CHECK (balance >= 0)"); /* the same as in examples/transfer.c */
    sigemptyset(&set);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGTERM);
    sigprocmask(SIG_BLOCK, &set, NULL);
    printf("Coordinator      %s\n", world_coordinators(s.world));
    for (int i = 0; i < 2; i++)
        printf("Resource %s  %s\n", world_server_name(s.bank[i]),
               world_server_conninfo(s.bank[i], "app", conninfo));
    printf("Logs             %s\n\n", world_dir(s.world));
    printf("Try:\n  export ASSENT_COORDINATORS=%s ASSENT_KEYS=%s\n", world_coordinators(s.world),
           world_keys(s.world, program));
    printf("  export ASSENT_IDENTITY=%s\n", world_identity(s.world, "client", program));
    printf("  %s", world_program(s.world, "txadmin", program));
    printf(" --identity %s status\n", world_identity(s.world, "operator", program));
    printf("  %s", world_program(s.world, "examples/transfer", program));
    for (int i = 0; i < 2; i++)
        printf(" \"%s\"", world_server_conninfo(s.bank[i], "app", conninfo));
    printf("\n  psql \"%s\" -c \"CREATE TABLE orders (transaction text, item text, n int)\"",
           world_server_conninfo(s.bank[0], "app", conninfo));
    printf("\n  ASSENT_IDENTITY=%s", world_identity(s.world, "service", program));
    printf(" %s stock.journal 7500 &", world_program(s.world, "examples/service", program));
    printf("\n  bash -c 'echo put bolt 100 > /dev/tcp/127.0.0.1/7500'");
    printf("\n  %s \"%s\" 7500 bolt 3", world_program(s.world, "examples/order", program),
           world_server_conninfo(s.bank[0], "app", conninfo));
    printf("\n\nPress Ctrl-C to stop everything.\n");
    fflush(stdout);
    sigwait(&set, &sig);
    sigprocmask(SIG_UNBLOCK, &set, NULL);
    world_free(s.world, false);
    return 0;
}

int main(int argc, char **argv)
{
    static const struct world_client clients[] = {{"transfer", transfer_main}, {NULL, NULL}};

    world_client_main(argc, argv, clients);
    if (argc == 2 && strcmp(argv[1], "--run") == 0)
        return run();
    if (argc == 1)
        return demo();
    fprintf(stderr, "usage: demo [--run]\n");
    return 2;
}
