/* scenarios: the lists that every driver must pass. */
#ifndef ASSENT_TESTS_DRIVERS_SCENARIOS_H
#define ASSENT_TESTS_DRIVERS_SCENARIOS_H

#include "tests/e2e/drivers/harness.h"

/* What an adapter is. It has one trait of each of the first three pairs; the third is only for MariaDB. */
enum trait {
    TRAIT_POSTGRESQL = 1,
    TRAIT_MARIADB = 2,
    TRAIT_HANDLES = 4,         /* it gives libtx the connection's handle, and a commit is one call */
    TRAIT_STEPS = 8,           /* it executes the requests of txn_step() */
    TRAIT_RETURNS_ERRORS = 16, /* the application could overlook a failed statement */
    TRAIT_RAISES_ERRORS = 32,  /* it has TX_RAISES_ERRORS */
    TRAIT_BLIND = 64,          /* it uses the steps, and passes on any SQL of the application */
    TRAIT_TESTING = 128,       /* it uses a testing client */
    TRAIT_STRICT = 256,        /* it forbids the commit after an error, unless a savepoint has undone that */
    TRAIT_ORM = 512,           /* it sends each statement through an ORM */
    TRAIT_BORROWS = 1024,      /* its ORM borrows a connection for each statement */
    TRAIT_REPEATS = 2048,      /* it repeats an adapter with another version of the driver */
    TRAIT_NOTES = 4096,        /* like TRAIT_BLIND, but it calls tx_conn_note_result() */
    TRAIT_COUNTS = 16384,      /* it has TX_RAISES_ERRORS, but not TX_ANNOUNCES */
    TRAIT_VOUCHES = 32768,     /* it has TXN_CHECKS_ERRORS */
};

/* What a scenario gets: two programs that are not open yet, with the same banks. */
struct scene {
    const char *adapter;
    unsigned traits;
    struct program programs[2];
};

enum route { ROUTE_DIRECT, ROUTE_REPLICATED, ROUTE_POOLED, ROUTE_PGPOOL }; /* what the first bank is */

/* Why a scenario does not apply to adapters with one of these traits. */
struct exclusion {
    unsigned traits;
    const char *reason;
};

struct scenario {
    const char *name; /* NULL ends the list */
    void (*run)(struct scene *s);
    enum route route;
    const struct exclusion *exclusion; /* NULL if it applies to all */
    bool needs_daemons;                /* it does not apply to a testing client */
    bool involves_orm;                 /* an ORM could change its result */
    bool is_warm;                      /* see struct program */
    const struct scenario *next_list;  /* only in the row that ends a list */
};

extern const struct scenario scenarios_work[], scenarios_ends[], scenarios_lone[], scenarios_outage[],
    scenarios_faults[];

#endif
