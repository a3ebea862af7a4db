/* shop: runs examples/services. Each of its four programs has a key, a database server and an agent of its own,
 * and each service has two replicas behind HAProxy. Errors end in world_fail(). The script `run` sets the
 * environment that it needs. */
#ifndef ASSENT_TESTS_SHOP_H
#define ASSENT_TESTS_SHOP_H

#include "tests/lib/load/keys.h"
#include "tests/lib/world/deployment.h"

/* ORDERS is the caller, and the others are services. */
enum shop_part_id { ORDERS, CHECKOUT, STOCK, BILLING, SHOP_PARTS };

enum {
    SHOP_REPLICAS = 2,
    SHOP_ITEMS = 100, /* the items from 1 to this are in stock, and item 0 is sold out */
    SHOP_PIECES = 1000,
    SHOP_PRICE_LIMIT = 500,
    SHOP_WAIT_MS = 30000,
};

struct shop_part {
    const char *name;
    const char *table; /* gets one row for each order */
    struct world_server *server;
    struct world_process *agent;
    struct world_process *replica[SHOP_REPLICAS]; /* NULL for ORDERS */
    char identity[WORLD_LINE_SIZE];               /* "ASSENT_IDENTITY=…" */
    char source[WORLD_PATH_SIZE];                 /* its database's address, as its driver takes it */
    unsigned port;                                /* at HAProxy */
    unsigned front_port;                          /* at nginx, or else the same */
    char url[32];
};

/* world_free() ends all of it. */
struct shop {
    struct deployment deployment; /* only the coordinators */
    struct world *world;
    struct world_process *proxy, *nginx;
    struct shop_part part[SHOP_PARTS];
};

/* `nodes` is the size of the group, or 0 for a single coordinator. nginx stands in front of HAProxy. It
 * redirects a service's requests to another path while the world's directory has a file `moved-NAME`. */
void shop_open(struct shop *s, unsigned nodes, bool has_nginx);
void shop_start_replica(struct shop_part *part, int replica);
/* Starts a Python program as ORDERS. `script` is relative to the repository. It gets the address of its
 * database, the URL of CHECKOUT, and `args`. */
struct world_process *shop_start_caller(struct shop *s, const char *script, const char *const *args);
/* Starts the example's own caller. */
struct world_process *shop_start_order(struct shop *s, long long order, int item, int price);
/* Returns the orders in the part's table, sorted, with any duplicates. The caller releases them. */
struct keys shop_read_orders(const struct shop_part *part);

#endif
