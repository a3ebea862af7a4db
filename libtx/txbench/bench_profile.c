/* bench_profile: runs single transfers, and turns their times and counters into a profile. */
#include "libtx/txbench/bench_profile.h"

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "libtx/txbench/bench_books.h"

enum {
    WARM_UP = 50, /* transfers in which libtx learns which resources are written to */
    /*
     * A PostgreSQL backend reports its statistics when it exits or has been idle for ten seconds. An agent's
     * connections stay open, so their counts take that long to appear.
     */
    AGENT_REPORT_S = 11,
};

static void rest(unsigned seconds)
{
    const struct timespec t = {(time_t)seconds, 0};

    nanosleep(&t, NULL);
}

/* Counts */

/* Returns the i-th counter of *c, or NULL after the last one. */
static double *field(struct bench_counts *c, size_t i)
{
    double *const fields[] = {&c->client_messages, &c->agent_messages,   &c->peer_messages,
                              &c->forced,          &c->leader_forced_ms, &c->database_syncs};

    return i < sizeof fields / sizeof *fields ? fields[i] : NULL;
}

bool bench_profile_rest(const struct bench_setup *setup, const struct bench_profile_options *options,
                        struct bench_counts *idle)
{
    struct bench_counts before;

    if (!bench_counts_take(setup, options->status, &before))
        return false;
    rest(options->seconds);
    if (!bench_counts_take(setup, options->status, idle))
        return false;
    for (size_t i = 0; field(idle, i) != NULL; i++)
        *field(idle, i) = (*field(idle, i) - *field(&before, i)) / (idle->at - before.at);
    return true;
}

/*
 * Turns *after into counts per transfer, minus the idle traffic. Nodes send no heartbeats while they replicate
 * decisions, so none are subtracted for the `busy` seconds if the transfers use the coordinators.
 */
static void take_difference(struct bench_counts *after, struct bench_counts *before,
                            const struct bench_counts *idle, double busy, size_t transfers)
{
    struct bench_counts rate = *idle;
    double elapsed = after->at - before->at;

    if (after->client_messages - before->client_messages > (double)transfers)
        rate.peer_messages *= elapsed > busy ? (elapsed - busy) / elapsed : 0;
    for (size_t i = 0; field(after, i) != NULL; i++) {
        double more = *field(after, i) - *field(before, i) - *field(&rate, i) * elapsed;

        *field(after, i) = more > 0 ? more / (double)transfers : 0;
    }
}

/* Time */

struct steps {
    struct bench_samples of[BENCH_STEPS], total;
    double decide; /* total seconds in BENCH_DECIDE */
};

static bool sample(struct steps *s, const struct bench_client *c)
{
    double total = 0;
    bool ok = true;

    for (int i = 0; i < BENCH_STEPS; i++) {
        ok = bench_sample(&s->of[i], c->steps[i]) && ok;
        total += c->steps[i];
    }
    s->decide += c->steps[BENCH_DECIDE];
    return bench_sample(&s->total, total) && ok;
}

/*
 * Runs transfers on new connections and closes them, so that the backends report. If `s` is NULL, only warms
 * up.
 */
static bool transfers(const struct bench_setup *setup, enum bench_mode mode, unsigned seconds, struct steps *s)
{
    struct bench_client c;
    double end = bench_now() + seconds;
    bool ok = bench_client_open(&c, setup, 0);

    for (int i = 0; ok && (s == NULL ? i < WARM_UP : bench_now() < end); i++)
        ok = bench_transfer(&c, mode) && (s == NULL || sample(s, &c));
    if (!ok)
        fprintf(stderr, "txbench: %s: %s\n", bench_mode_names[mode], c.error);
    ok = ok && bench_books_settle(&c);
    bench_client_close(&c);
    /* Wait for the agents' statistics only in the modes in which agents finish branches. */
    if (ok && (mode == BENCH_LOGGED || mode == BENCH_PARALLEL || mode == BENCH_REMOTE) && setup->branches > 1)
        rest(AGENT_REPORT_S);
    return ok;
}

/*
 * Estimates how much of the median decision is the leader's forced write. Only the total is known, so its share
 * of all decisions is applied. Returns 0 for parallel commit, whose write overlaps the PREPAREs.
 */
static double append_of(const struct bench_profile *p, const struct steps *s)
{
    double share = p->each.leader_forced_ms * (double)p->transfers / (s->decide * 1e3);

    if (p->mode == BENCH_PARALLEL || p->steps_ms[BENCH_DECIDE] <= 0)
        return 0;
    return p->steps_ms[BENCH_DECIDE] * (share < 1 ? share : 1);
}

static void take_figures(struct bench_profile *p, struct steps *s)
{
    p->transfers = s->total.n;
    p->total_ms = bench_figures_of(&s->total, 1).p50_ms;
    for (int i = 0; i < BENCH_STEPS; i++)
        p->steps_ms[i] = bench_figures_of(&s->of[i], 1).p50_ms;
}

bool bench_profile_run(const struct bench_setup *setup, const struct bench_profile_options *options,
                       const struct bench_counts *idle, struct bench_profile *out)
{
    struct steps s = {.decide = 0};
    struct bench_counts before;
    bool ok;

    out->branches = setup->branches;
    ok = transfers(setup, out->mode, 0, NULL) && bench_counts_take(setup, options->status, &before) &&
         transfers(setup, out->mode, options->seconds, &s) &&
         bench_counts_take(setup, options->status, &out->each) && s.total.n > 0;
    if (ok) {
        take_figures(out, &s);
        take_difference(&out->each, &before, idle, options->seconds, out->transfers);
        out->append_ms = append_of(out, &s);
    }
    for (int i = 0; i < BENCH_STEPS; i++)
        free(s.of[i].items);
    free(s.total.items);
    return ok;
}

/* Printing */

static const char *const step_names[BENCH_STEPS] = {"work", "prepare", "decide", "commit"};

static void print_steps(const struct bench_profile *p, double scale, const char *format)
{
    for (int i = 0; i < BENCH_STEPS; i++) {
        printf(format, p->steps_ms[i] * scale);
        if (i != BENCH_DECIDE)
            continue;
        if (p->append_ms > 0) {
            printf(format, (p->steps_ms[i] - p->append_ms) * scale);
            printf(format, p->append_ms * scale);
        } else {
            printf("%8s%8s", "", "");
        }
    }
}

static double sum_of_steps(const struct bench_profile *p)
{
    double sum = 0;

    for (int i = 0; i < BENCH_STEPS; i++)
        sum += p->steps_ms[i];
    return sum;
}

void bench_profile_print(const struct bench_profile *rows, size_t n)
{
    printf("%24s%-57s%-27s%s\n", "", "median in milliseconds, and share of the total",
           "messages of coordinators", "forced writes of");
    printf("nodes branches mode        total    work prepare  decide message  append  commit"
           "   clients  agents   peers    nodes databases\n");
    for (size_t i = 0; i < n; i++) {
        const struct bench_profile *p = &rows[i];

        printf("%5.0f %8u %-8s %8.3f", p->each.nodes, p->branches, bench_mode_names[p->mode], p->total_ms);
        print_steps(p, 1, "%8.3f");
        printf("  %8.2f%8.2f%8.2f%9.2f%10.2f\n", p->each.client_messages, p->each.agent_messages,
               p->each.peer_messages, p->each.forced, p->each.database_syncs);
        printf("%32s", "");
        print_steps(p, 100 / sum_of_steps(p), "%6.0f %%");
        printf("\n");
    }
}

void bench_profile_print_json(const struct bench_profile *rows, size_t n)
{
    cJSON *list = cJSON_CreateArray();
    char *text;

    for (size_t i = 0; i < n; i++) {
        const struct bench_profile *p = &rows[i];
        cJSON *o = cJSON_CreateObject(), *steps;

        cJSON_AddNumberToObject(o, "nodes", p->each.nodes);
        cJSON_AddNumberToObject(o, "branches", p->branches);
        cJSON_AddStringToObject(o, "mode", bench_mode_names[p->mode]);
        cJSON_AddNumberToObject(o, "transactions", (double)p->transfers);
        cJSON_AddNumberToObject(o, "p50_ms", p->total_ms);
        steps = cJSON_AddObjectToObject(o, "steps_p50_ms");
        for (int k = 0; k < BENCH_STEPS; k++)
            cJSON_AddNumberToObject(steps, step_names[k], p->steps_ms[k]);
        if (p->append_ms > 0)
            cJSON_AddNumberToObject(o, "append_ms", p->append_ms);
        cJSON_AddNumberToObject(o, "client_messages", p->each.client_messages);
        cJSON_AddNumberToObject(o, "agent_messages", p->each.agent_messages);
        cJSON_AddNumberToObject(o, "peer_messages", p->each.peer_messages);
        cJSON_AddNumberToObject(o, "forced_writes", p->each.forced);
        cJSON_AddNumberToObject(o, "database_syncs", p->each.database_syncs);
        cJSON_AddItemToArray(list, o);
    }
    text = cJSON_Print(list);
    puts(text);
    cJSON_free(text);
    cJSON_Delete(list);
}
