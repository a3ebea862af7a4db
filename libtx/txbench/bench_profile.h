/*
 * bench_profile: times each step of a transfer, and counts its messages and forced writes. It uses a single
 * client, so that transactions share no messages or writes.
 */
#ifndef ASSENT_BENCH_PROFILE_H
#define ASSENT_BENCH_PROFILE_H

#include "libtx/txbench/bench_counts.h"

struct bench_profile {
    enum bench_mode mode;
    unsigned branches;
    size_t transfers;
    double total_ms, steps_ms[BENCH_STEPS]; /* separate medians, which need not add up */
    /* the part of the decision spent in the leader's forced write; 0 if unknown or overlapped */
    double append_ms;
    struct bench_counts each; /* counts per transfer, minus the idle traffic; `nodes` is not scaled */
};

struct bench_profile_options {
    unsigned seconds;
    const char *status; /* see bench_counts_take() */
};

/* Sleeps for options->seconds, and stores the counts per second of the idle system in *idle. */
bool bench_profile_rest(const struct bench_setup *setup, const struct bench_profile_options *options,
                        struct bench_counts *idle);
/* Profiles the mode that the caller has set in out->mode. On failure, prints a message and returns false. */
bool bench_profile_run(const struct bench_setup *setup, const struct bench_profile_options *options,
                       const struct bench_counts *idle, struct bench_profile *out);

void bench_profile_print(const struct bench_profile *rows, size_t n);
void bench_profile_print_json(const struct bench_profile *rows, size_t n);

#endif
