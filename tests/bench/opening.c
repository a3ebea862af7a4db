/* opening: what it costs to open and close a client of the coordinators in the environment. It uses the shared
 * library, so that it also runs with another version's. Prints a name, a tab and a value in each line. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "libtx/libtx.h"

enum { LATER_CLIENTS = 30 };

static double read_ms(clockid_t clock)
{
    struct timespec t;

    clock_gettime(clock, &t);
    return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static void measure(const char *name, int n)
{
    const double begun_cpu_ms = read_ms(CLOCK_PROCESS_CPUTIME_ID), begun_ms = read_ms(CLOCK_MONOTONIC);

    for (int i = 0; i < n; i++) {
        tx_client *client;
        struct tx_error e;

        if (tx_client_open(&client, &(struct tx_client_options){0}, &e) != TX_OK) {
            fprintf(stderr, "tx_client_open: %s\n", e.msg);
            exit(1);
        }
        tx_client_close(client);
    }
    printf("ms to open and close %s\t%.3f\n", name, (read_ms(CLOCK_MONOTONIC) - begun_ms) / n);
    printf("ms of its own CPU time, %s\t%.3f\n", name, (read_ms(CLOCK_PROCESS_CPUTIME_ID) - begun_cpu_ms) / n);
}

int main(void)
{
    measure("the first client", 1);
    measure("a later client", LATER_CLIENTS);
    return 0;
}
