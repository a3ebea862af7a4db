/* ledger: a threaded service that keeps accounts on several PostgreSQL shards.
 *
 *   ledger RESOURCE CONNINFO [RESOURCE CONNINFO]…
 *
 * It reads one request from each line of standard input. A real service would get them from the network.
 *   open CUSTOMER BALANCE
 *   pay ID PAYER PAYEE AMOUNT
 *   move CUSTOMER SHARD
 *
 * It answers each request in one line: a word for the enum answer of ledger.h, the request, and any error. Its
 * threads work side by side, so wait for an answer before you send a request that depends on it.
 *
 * While `txadmin dev` runs, its two databases can be the shards:
 *   cc -o ledger main.c ledger.c pool.c $(pkg-config --cflags --libs libtx)
 *   eval "$(txadmin dev --env)"
 *   psql -f schema.sql "$BANK_A_URL"
 *   psql -f schema.sql "$BANK_B_URL"
 *   ./ledger bank_a "$BANK_A_URL" bank_b "$BANK_B_URL"
 */
#define _POSIX_C_SOURCE 200809L
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ledger.h"

enum { THREADS = 8, NUMBER_LIMIT = 4 };

/* Reads the numbers after a request's verb. Returns how many there are, or -1 if the text has anything else. */
static int read_numbers(const char *text, long numbers[NUMBER_LIMIT])
{
    int n = 0;

    while (*text != '\0') {
        char *rest;

        if (n == NUMBER_LIMIT)
            return -1;
        errno = 0;
        numbers[n] = strtol(text, &rest, 10);
        if (rest == text || errno != 0 || numbers[n] < 0)
            return -1;
        text = rest + strspn(rest, " ");
        n++;
    }
    return n;
}

static enum answer execute(struct ledger *ledger, const char *request, struct tx_error *e)
{
    long numbers[NUMBER_LIMIT];
    int n = read_numbers(request + strcspn(request, " "), numbers);

    if (n == 2 && strncmp(request, "open ", 5) == 0)
        return ledger_open(ledger, numbers[0], numbers[1], e);
    if (n == 4 && strncmp(request, "pay ", 4) == 0)
        return ledger_pay(ledger, (struct payment){numbers[0], numbers[1], numbers[2], numbers[3]}, e);
    if (n == 2 && strncmp(request, "move ", 5) == 0 && numbers[1] < SHARD_LIMIT)
        return ledger_move(ledger, numbers[0], (int)numbers[1], e);
    snprintf(e->msg, sizeof e->msg,
             "write open CUSTOMER BALANCE, pay ID PAYER PAYEE AMOUNT or move CUSTOMER SHARD");
    return ANSWER_REFUSED;
}

static void *serve(void *ledger)
{
    static const char *const words[] = {
        [ANSWER_DONE] = "done",   [ANSWER_ALREADY] = "already", [ANSWER_REFUSED] = "refused",
        [ANSWER_RETRY] = "retry", [ANSWER_UNKNOWN] = "unknown", [ANSWER_BROKEN] = "broken"};
    char *request = NULL;
    size_t size = 0;

    while (getline(&request, &size, stdin) > 0) {
        struct tx_error e;
        enum answer answer;

        request[strcspn(request, "\r\n")] = '\0';
        answer = execute(ledger, request, &e);
        if (answer == ANSWER_DONE || answer == ANSWER_ALREADY)
            printf("%s %s\n", words[answer], request);
        else
            printf("%s %s: %s\n", words[answer], request, e.msg);
        fflush(stdout);
    }
    free(request);
    return NULL;
}

/* Returns false if a thread could not start. */
static bool serve_in_threads(struct ledger *ledger)
{
    pthread_t threads[THREADS];
    int n = 0;

    while (n < THREADS && pthread_create(&threads[n], NULL, serve, ledger) == 0)
        n++;
    if (n < THREADS)
        fprintf(stderr, "only %d of %d threads have started\n", n, THREADS);
    for (int i = 0; i < n; i++)
        pthread_join(threads[i], NULL);
    return n == THREADS;
}

int main(int argc, char **argv)
{
    /* In a long outage of the coordinators, fail before anything is prepared, so that no more rows get locked.
     */
    const struct tx_client_options options = {.outage = "fail"};
    static struct ledger ledger;
    struct tx_error e;
    bool has_served;

    ledger.n_shards = argc / 2;
    if (argc % 2 == 0 || ledger.n_shards == 0 || ledger.n_shards > SHARD_LIMIT) {
        fprintf(stderr, "usage: ledger RESOURCE CONNINFO [RESOURCE CONNINFO]…\n");
        return EXIT_FAILURE;
    }
    if (tx_client_new(&ledger.client, &options, &e) != TX_OK) {
        fprintf(stderr, "%s\n", e.msg);
        return EXIT_FAILURE;
    }
    for (int i = 0; i < ledger.n_shards; i++)
        pool_init(&ledger.shards[i], argv[1 + 2 * i], argv[2 + 2 * i]);
    has_served = serve_in_threads(&ledger);
    for (int i = 0; i < ledger.n_shards; i++)
        pool_release(&ledger.shards[i]);
    tx_client_close(ledger.client);
    return has_served ? EXIT_SUCCESS : EXIT_FAILURE;
}
