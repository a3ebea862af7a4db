/*
 * bench_books: creates txbench's table, and checks that no money is lost. On failure, each function prints a
 * message and returns false.
 */
#ifndef ASSENT_BENCH_BOOKS_H
#define ASSENT_BENCH_BOOKS_H

#include "libtx/txbench/bench.h"

/* Recreates the table `accounts` in every database. */
bool bench_books_make(const struct bench_setup *setup);

/*
 * Waits until the agents have finished all prepared branches in this client's databases. Fails if some remain.
 */
bool bench_books_settle(const struct bench_client *c);

/* Reads the sum of all balances, after all branches have finished. */
bool bench_books_sum(const struct bench_setup *setup, long long *sum);

#endif
