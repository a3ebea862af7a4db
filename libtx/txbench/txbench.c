/* txbench: what atomicity costs. Runs the same transfer in several modes, interleaved in one process and on one
 * set of connections, so that the ratios can be trusted where the absolute figures can't.
 */
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "libtx/client/client.h"
#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/standard_fds.h"
#include "libtx/txbench/bench_books.h"
#include "libtx/txbench/bench_journal.h"
#include "libtx/txbench/bench_large.h"
#include "libtx/txbench/bench_loop.h"
#include "libtx/txbench/bench_peer.h"
#include "libtx/txbench/bench_profile.h"
#include "libtx/txbench/bench_table.h"

#define MODES \
    "floor, plain, journal, direct, step, remote, clear, logged, parallel, apart, large, eager, alone, peer"

enum { LIST_MAX = 16, CLIENTS_MAX = 1000 };

static struct settings {
    char *coordinators, *clear_coordinators, *databases, *resources, *modes, *base, *clients, *when, *peer,
        *peer_name, *branches, *latency, *status;
    unsigned seconds, rounds, accounts, think_ms, statements, cpu_below;
    bool json, init, commit_alone, profile, prepared;
} set;

static const struct conf_key keys[] = {
    {"databases", CONF_STRING, &set.databases,
     "host=127.0.0.1 port=5432 dbname=bank; host=127.0.0.1 port=5433 dbname=bank", "LIST",
     "up to 16 libpq connection strings, separated by semicolons", 0, 0, NULL},
    {"resources", CONF_STRING, &set.resources, "bank_a,bank_b", "LIST",
     "resource names of these databases, separated by commas", 0, 0, NULL},
    {"coordinators", CONF_STRING, &set.coordinators, NULL, "LIST",
     "addresses of the coordinators [ASSENT_COORDINATORS, else tcp://127.0.0.1:7401]", 0, 0, NULL},
    {"clear_coordinators", CONF_STRING, &set.clear_coordinators, NULL, "LIST",
     "addresses of insecure coordinators, for the mode clear", 0, 0, NULL},
    {"modes", CONF_STRING, &set.modes, "floor,plain,direct,remote", "LIST", "modes to run: " MODES, 0, 0, NULL},
    {"base", CONF_STRING, &set.base, "floor", "MODE", "the mode that the others are compared with", 0, 0, NULL},
    {"clients", CONF_STRING, &set.clients, "1,8,32", "LIST", "numbers of clients to run with", 0, 0, NULL},
    {"branches", CONF_STRING, &set.branches, "2", "LIST",
     "numbers of databases that a transfer writes to; the first pays each of the others", 0, 0, NULL},
    {"latency", CONF_STRING, &set.latency, "transaction", "OF",
     "measure the latency of the whole transaction, or only of the commit", 0, 0, NULL},
    {"commit_returns", CONF_STRING, &set.when, "completed", "WHEN",
     "when a commit returns: completed or decision_logged; ignored by logged and parallel", 0, 0, NULL},
    {"peer", CONF_STRING, &set.peer, NULL, "COMMAND",
     "command that starts another transaction manager, for the mode peer", 0, 0, NULL},
    {"peer_name", CONF_STRING, &set.peer_name, "peer", "NAME", "the peer's name in the results", 0, 0, NULL},
    {"seconds", CONF_UINT, &set.seconds, "3", "N", "length of one run", 1, 3600, NULL},
    {"rounds", CONF_UINT, &set.rounds, "5", "N", "runs of each mode; their median is printed", 1, BENCH_ROUNDS,
     NULL},
    {"accounts", CONF_UINT, &set.accounts, "100000", "N", "rows of the table accounts", 2, 100000000, NULL},
    {"statements", CONF_UINT, &set.statements, "1", "N",
     "consecutive statements in each database, in the modes that use agents", 1, 1000, NULL},
    {"prepared", CONF_BOOL, &set.prepared, "false", "BOOL",
     "on the program's own connections, use a prepared UPDATE and send BEGIN with it, as JDBC does", 0, 0,
     NULL},
    {"cpu_below", CONF_UINT, &set.cpu_below, "0", "PID",
     "show the CPU time of the servers and daemons that descend from this process; 1: all, 0: none", 0, INT_MAX,
     NULL},
    {"think_time", CONF_DURATION, &set.think_ms, "0ms", "TIME", "pause between two transfers of a client", 0,
     60000, NULL},
    {"profile", CONF_BOOL, &set.profile, "false", "BOOL",
     "show the steps, messages and forced writes of one client's transfers", 0, 0, NULL},
    {"status", CONF_STRING, &set.status, NULL, "COMMAND",
     "for profile: shell command that prints txadmin --json status for every coordinator", 0, 0, NULL},
    {"init", CONF_BOOL, &set.init, "false", "BOOL",
     "first drop and create the table accounts in every database; its rows are lost", 0, 0, NULL},
    {"json", CONF_BOOL, &set.json, "false", "BOOL", "print JSON", 0, 0, NULL},
    {NULL, CONF_STRING, NULL, NULL, NULL, NULL, 0, 0, NULL},
};

struct worker {
    pthread_t thread;
    struct bench_client client;
    struct bench_samples samples;
    enum bench_mode mode;
    int *stop; /* atomic */
    bool failed;
};

static struct bench_peer peer;
static struct tx_client_options secured = {.application_name = "txbench", .parallel_commit = -1};

static const char *name_of(enum bench_mode mode)
{
    return mode == BENCH_PEER ? set.peer_name : bench_mode_names[mode];
}

/* Returns the latency of the client's last transfer, in seconds. */
static double latency_of(const struct bench_client *c)
{
    double sum = set.commit_alone ? 0 : c->steps[BENCH_WORK];

    for (int i = BENCH_PREPARE; i < BENCH_STEPS; i++)
        sum += c->steps[i];
    return sum;
}

static void *worker_run(void *arg)
{
    struct timespec think = {set.think_ms / 1000, (long)(set.think_ms % 1000) * 1000000};
    struct worker *w = arg;

    w->samples.n = 0;
    while (!__atomic_load_n(w->stop, __ATOMIC_RELAXED)) {
        if (!bench_transfer(&w->client, w->mode) || !bench_sample(&w->samples, latency_of(&w->client))) {
            w->failed = true;
            break;
        }
        if (set.think_ms > 0)
            nanosleep(&think, NULL);
    }
    return NULL;
}

static bool run_threads(struct worker *workers, unsigned n, enum bench_mode mode, struct bench_samples *all)
{
    struct timespec length = {(time_t)set.seconds, 0};
    int stop = 0;
    bool ok = true;

    for (unsigned i = 0; i < n; i++) {
        workers[i].mode = mode;
        workers[i].stop = &stop;
        workers[i].failed = pthread_create(&workers[i].thread, NULL, worker_run, &workers[i]) != 0;
    }
    nanosleep(&length, NULL);
    __atomic_store_n(&stop, 1, __ATOMIC_RELAXED);
    for (unsigned i = 0; i < n; i++) {
        pthread_join(workers[i].thread, NULL);
        if (workers[i].failed) {
            fprintf(stderr, "txbench: %s: %s\n", bench_mode_names[mode], workers[i].client.error);
            ok = false;
        }
        for (size_t k = 0; k < workers[i].samples.n; k++)
            ok = bench_sample(all, workers[i].samples.items[k]) && ok;
    }
    return ok;
}

static bool run_loop(struct worker *workers, unsigned n, struct bench_samples *all)
{
    const struct bench_loop_options options = {set.seconds, set.think_ms, set.commit_alone};
    struct bench_client *clients[CLIENTS_MAX];

    for (unsigned i = 0; i < n; i++)
        clients[i] = &workers[i].client;
    return bench_loop_run(clients, n, &options, all);
}

/*
 * Makes one run of any mode except BENCH_PEER. The run lasts until all branches have committed, so that the
 * agents' remaining work counts here and does not slow the next mode. On failure, prints a message and returns
 * false.
 */
static bool run_clients(struct worker *workers, unsigned n, enum bench_mode mode, struct bench_figures *out)
{
    struct bench_samples all = {NULL, 0, 0};
    struct bench_cpu before = bench_cpu_read((pid_t)set.cpu_below);
    double start = bench_now();
    bool ok = mode == BENCH_STEPWISE ? run_loop(workers, n, &all) : run_threads(workers, n, mode, &all);

    ok = bench_books_settle(&workers[0].client) && ok;
    *out = bench_figures_of(&all, bench_now() - start);
    out->cpu = bench_cpu_since((pid_t)set.cpu_below, &before, (double)all.n);
    free(all.items);
    return ok;
}

static bool run_peer(unsigned n, struct bench_figures *out)
{
    struct bench_cpu before = bench_cpu_read((pid_t)set.cpu_below);
    double start = bench_now();

    if (!bench_peer_run(&peer, n, set.seconds, out))
        return false;
    out->cpu = bench_cpu_since((pid_t)set.cpu_below, &before, out->per_second * (bench_now() - start));
    return true;
}

static bool run(struct worker *workers, unsigned n, enum bench_mode mode, struct bench_figures *out)
{
    bool ok;

    if (mode == BENCH_PEER)
        return run_peer(n, out);
    if (mode != BENCH_LARGE)
        return run_clients(workers, n, mode, out);
    if (!bench_large_begin(workers[0].client.setup, &secured))
        return false;
    ok = run_clients(workers, n, mode, out);
    return bench_large_end() && ok;
}

static void print_progress(unsigned n, unsigned round, const char *mode)
{
    if (!set.json)
        fprintf(stderr, "\r%u clients, round %u of %u: %-12s", n, round, set.rounds, mode);
}

/*
 * Runs all modes with n clients, interleaved round by round. The peer first gets an uncounted run to warm up
 * its JIT compiler.
 */
static bool run_rounds(struct worker *workers, unsigned n, const enum bench_mode *modes, size_t n_modes,
                       struct bench_figures figures[BENCH_MODES][BENCH_ROUNDS])
{
    bool ok = true;

    for (size_t m = 0; ok && m < n_modes; m++) {
        if (modes[m] != BENCH_PEER)
            continue;
        print_progress(n, 0, name_of(modes[m]));
        ok = run(workers, n, modes[m], &figures[modes[m]][0]);
    }
    for (unsigned r = 0; ok && r < set.rounds; r++) {
        for (size_t m = 0; ok && m < n_modes; m++) {
            print_progress(n, r + 1, name_of(modes[m]));
            ok = run(workers, n, modes[m], &figures[modes[m]][r]);
        }
    }
    if (!set.json)
        fprintf(stderr, "\r%60s\r", "");
    return ok;
}

static bool measure(const struct bench_setup *setup, unsigned n, const enum bench_mode *modes, size_t n_modes,
                    struct bench_row *rows)
{
    static struct bench_figures figures[BENCH_MODES][BENCH_ROUNDS];
    struct worker *workers = calloc(n, sizeof *workers);
    bool ok = workers != NULL;
    int base = -1;

    for (unsigned i = 0; ok && i < n; i++) {
        ok = bench_client_open(&workers[i].client, setup, i);
        if (!ok)
            fprintf(stderr, "txbench: cannot connect: %s", workers[i].client.error);
    }
    ok = ok && run_rounds(workers, n, modes, n_modes, figures);
    for (size_t m = 0; m < n_modes; m++)
        base = strcmp(name_of(modes[m]), set.base) == 0 ? (int)modes[m] : base;
    for (size_t m = 0; ok && m < n_modes; m++) {
        rows[m] = (struct bench_row){
            .clients = n, .branches = setup->branches, .mode = modes[m], .name = name_of(modes[m])};
        bench_row_condense(&rows[m], figures[modes[m]], base >= 0 ? figures[base] : NULL, set.rounds);
    }
    for (unsigned i = 0; workers != NULL && i < n; i++) {
        bench_client_close(&workers[i].client);
        free(workers[i].samples.items);
    }
    free(workers);
    return ok;
}

/* Parses a comma-separated list of modes. Returns their number, or 0 after printing an error. */
static size_t parse_modes(char *list, enum bench_mode out[BENCH_MODES])
{
    size_t n = 0;

    for (char *save, *name = strtok_r(list, ",", &save); name != NULL; name = strtok_r(NULL, ",", &save)) {
        int m = 0;

        while (m < BENCH_MODES && strcmp(bench_mode_names[m], name) != 0)
            m++;
        if (m == BENCH_MODES || n == BENCH_MODES) {
            fprintf(stderr, "txbench: modes: \"%s\" is not one of " MODES "\n", name);
            return 0;
        }
        out[n++] = (enum bench_mode)m;
    }
    return n;
}

/* Parses a comma-separated list of numbers from 1 to `max`. Returns how many, or 0 after printing an error. */
static size_t parse_numbers(const char *key, char *list, unsigned max, unsigned out[LIST_MAX])
{
    size_t n = 0;

    for (char *save, *item = strtok_r(list, ",", &save); item != NULL; item = strtok_r(NULL, ",", &save)) {
        char *end;
        unsigned long v = strtoul(item, &end, 10);

        if (*end != '\0' || v < 1 || v > max || n == LIST_MAX) {
            fprintf(stderr, "txbench: %s: \"%s\" is not a number from 1 to %u\n", key, item, max);
            return 0;
        }
        out[n++] = (unsigned)v;
    }
    return n;
}

/* Splits a list at `separator` and skips each item's leading blanks. Returns the number of items. */
static size_t parse_words(char *list, const char *separator, const char *out[BENCH_DATABASES])
{
    size_t n = 0;

    for (char *save, *word = strtok_r(list, separator, &save); word != NULL && n < BENCH_DATABASES;
         word = strtok_r(NULL, separator, &save))
        out[n++] = word + strspn(word, " ");
    return n;
}

static bool parse_latency(void)
{
    set.commit_alone = strcmp(set.latency, "commit") == 0;
    if (set.commit_alone || strcmp(set.latency, "transaction") == 0)
        return true;
    fprintf(stderr, "txbench: latency: \"%s\" is neither transaction nor commit\n", set.latency);
    return false;
}

static bool parse_databases(struct bench_setup *setup)
{
    setup->databases = parse_words(set.databases, ";", setup->conninfo);
    if (parse_words(set.resources, ",", setup->resource) == setup->databases)
        return true;
    fprintf(stderr, "txbench: --databases and --resources must have the same number of entries\n");
    return false;
}

static bool open_one(tx_client **out, const struct tx_client_options *options)
{
    struct tx_error e;

    if (*out != NULL || tx_client_open(out, options, &e) == TX_OK)
        return true;
    fprintf(stderr, "txbench: %s\n", e.msg);
    return false;
}

static bool open_eager(tx_client **out)
{
    if (!open_one(out, &secured))
        return false;
    rpcs_set_commit_delay((*out)->rpcs, COMMIT_DELAY_OFF);
    return true;
}

static bool open_journal(void)
{
    if (bench_journal_open())
        return true;
    perror("txbench: journal");
    return false;
}

static bool is_remote(enum bench_mode mode)
{
    return mode == BENCH_REMOTE || mode == BENCH_APART || mode == BENCH_LARGE || mode == BENCH_ALONE;
}

static bool open_clients(struct bench_setup *setup, const enum bench_mode *modes, size_t n)
{
    const struct tx_client_options parallel = {
        .coordinators = set.coordinators, .application_name = "txbench", .parallel_commit = 1};
    const struct tx_client_options clear = {
        .coordinators = set.clear_coordinators, .application_name = "txbench", .insecure = true};
    bool ok = true;

    secured.coordinators = set.coordinators;
    setup->through_agents = true;
    for (size_t i = 0; ok && i < n; i++) {
        setup->through_agents = setup->through_agents && is_remote(modes[i]);
        if (modes[i] == BENCH_CLEAR)
            ok = open_one(&setup->clear, &clear);
        else if (modes[i] == BENCH_PARALLEL)
            ok = open_one(&setup->parallel, &parallel);
        else if (modes[i] == BENCH_EAGER || modes[i] == BENCH_ALONE)
            ok = open_eager(&setup->eager);
        else if (modes[i] == BENCH_PEER)
            ok = peer.pid != 0 || bench_peer_open(&peer, set.peer, setup);
        else if (modes[i] == BENCH_APART)
            setup->apart = &secured;
        else if (modes[i] == BENCH_JOURNAL)
            ok = open_journal();
        else if (modes[i] >= BENCH_DIRECT)
            ok = open_one(&setup->client, &secured);
    }
    return ok;
}

/* Checks that the transfers have left the sum of all balances unchanged. */
static bool check_books(const struct bench_setup *setup, long long before)
{
    long long after;

    if (!bench_books_sum(setup, &after))
        return false;
    if (after != before)
        fprintf(stderr, "txbench: the sum of all balances changed from %lld to %lld\n", before, after);
    return after == before;
}

/* The modes, client counts and branch counts to measure. */
struct plan {
    enum bench_mode modes[BENCH_MODES];
    unsigned clients[LIST_MAX], branches[LIST_MAX];
    size_t n_modes, n_clients, n_branches;
};

/* The results go to `profiles` if set.profile is on, and otherwise to `rows`. */
static struct {
    struct bench_row rows[LIST_MAX * LIST_MAX * BENCH_MODES];
    struct bench_profile profiles[LIST_MAX * BENCH_MODES];
    size_t n;
} results;

static bool measure_all(struct bench_setup *setup, const struct plan *plan)
{
    bool ok = true;

    for (size_t c = 0; c < plan->n_clients; c++) {
        for (size_t b = 0; ok && b < plan->n_branches; b++, results.n += plan->n_modes) {
            setup->branches = plan->branches[b];
            ok = measure(setup, plan->clients[c], plan->modes, plan->n_modes, results.rows + results.n);
        }
    }
    return ok;
}

static bool profile_all(struct bench_setup *setup, const struct plan *plan)
{
    const struct bench_profile_options options = {set.seconds, set.status};
    struct bench_counts idle;
    bool ok = bench_profile_rest(setup, &options, &idle);

    for (size_t b = 0; b < plan->n_branches; b++) {
        for (size_t m = 0; ok && m < plan->n_modes; m++, results.n++) {
            setup->branches = plan->branches[b];
            results.profiles[results.n].mode = plan->modes[m];
            if (!set.json)
                fprintf(stderr, "\r%u branches: %-12s", setup->branches, name_of(plan->modes[m]));
            ok = bench_profile_run(setup, &options, &idle, &results.profiles[results.n]);
        }
    }
    if (!set.json)
        fprintf(stderr, "\r%60s\r", "");
    return ok;
}

static void print_results(void)
{
    if (set.profile)
        (set.json ? bench_profile_print_json : bench_profile_print)(results.profiles, results.n);
    else
        (set.json ? bench_table_print_json : bench_table_print)(results.rows, results.n, set.base);
}

static bool bench(struct bench_setup *setup, const struct plan *plan)
{
    long long before;
    bool ok = (!set.init || bench_books_make(setup)) && bench_books_sum(setup, &before) &&
              open_clients(setup, plan->modes, plan->n_modes) &&
              (set.profile ? profile_all : measure_all)(setup, plan);

    ok = bench_peer_close(&peer) && ok && check_books(setup, before);
    if (ok)
        print_results();
    return ok;
}

/* Prints a message and returns false if the settings are invalid. */
static bool parse_plan(struct plan *plan, size_t databases)
{
    char branches[64];

    snprintf(branches, sizeof branches, "%s", set.branches); /* parsing modifies the string */
    plan->n_modes = parse_modes(set.modes, plan->modes);
    plan->n_clients = parse_numbers("clients", set.clients, CLIENTS_MAX, plan->clients);
    plan->n_branches = parse_numbers("branches", branches, (unsigned)databases, plan->branches);
    for (size_t i = 0; i < plan->n_modes; i++) {
        if (plan->modes[i] == BENCH_STEPWISE && set.profile) {
            fprintf(stderr, "txbench: modes: step does not work with --profile\n");
            return false;
        }
        if (plan->modes[i] != BENCH_PEER)
            continue;
        if (set.peer != NULL && strcmp(set.branches, "2") == 0 && !set.commit_alone && !set.profile)
            continue;
        fprintf(stderr, "txbench: modes: peer needs --peer, --branches=2 and --latency=transaction, and does "
                        "not work with --profile\n");
        return false;
    }
    return plan->n_modes > 0 && plan->n_clients > 0 && plan->n_branches > 0;
}

int main(int argc, char **argv)
{
    struct bench_setup setup = {.databases = 0};
    struct plan plan;
    struct tx_error e;
    bool ok;

    standard_fds_reserve();
    if (conf_load(keys, "txbench", "Measures the cost of an atomic transfer between databases. See txbench(8).",
                  NULL, argc, argv, &e) != TX_OK) {
        fprintf(stderr, "txbench: %s\n", e.msg);
        return 2;
    }
    if (!parse_latency() || !parse_databases(&setup) || !parse_plan(&plan, setup.databases))
        return 2;
    signal(SIGPIPE, SIG_IGN); /* a dead peer is detected by its missing answer */
    setup.accounts = set.accounts;
    setup.prepared = set.prepared;
    setup.statements = set.statements;
    setup.when = strcmp(set.when, "decision_logged") == 0 ? TXN_DECISION_LOGGED : TXN_COMPLETED;
    ok = bench(&setup, &plan);
    tx_client_close(setup.client);
    tx_client_close(setup.clear);
    tx_client_close(setup.eager);
    tx_client_close(setup.parallel);
    conf_release(keys);
    return ok ? 0 : 1;
}
