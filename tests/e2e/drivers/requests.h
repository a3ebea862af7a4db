/* requests: counts on the wire what a transfer sends to each database, and compares that with the table in
 * requests.c. A failed check ends the test (cmocka). */
#ifndef ASSENT_TESTS_DRIVERS_REQUESTS_H
#define ASSENT_TESTS_DRIVERS_REQUESTS_H

#include "tests/lib/proxies/tcp_proxy.h"
#include "tests/lib/world/world.h"

enum request_column { SENT_REQUESTS, SENT_COUNTERS, SENT_EVIDENCE, SENT_CHAIN, SENT_EARLIER, SENT_COLUMNS };

struct request_meter {
    const char *kind; /* of the server */
    atomic_uint sent[SENT_COLUMNS], bytes;
};

/* Starts a proxy for this port, which counts into `m`. Keep `m` until tcp_proxy_free(). */
struct tcp_proxy *requests_open_proxy(struct request_meter *m, const struct world_server *server,
                                      unsigned port);
/* Makes all these proxies delay each direction. requests_end_chain() ends that, and returns how many requests
 * have waited for each other meanwhile. */
void requests_start_chain(unsigned delay_ms);
unsigned requests_end_chain(void);
/* Repeats the transfer, and asserts that each database gets what the table has for this path and its kind. */
void requests_assert(const char *path, struct request_meter *const meters[2], void (*transfer)(void *arg),
                     void *arg);

#endif
