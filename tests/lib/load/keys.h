/* keys: lists of transfer keys, for comparing the outcomes that applications saw with the databases'
 * contents. */
#ifndef ASSENT_TESTS_KEYS_H
#define ASSENT_TESTS_KEYS_H

#include <stdbool.h>
#include <stddef.h>

#include "tests/lib/world/world.h"

/* A zeroed struct is an empty list. */
struct keys {
    long long *items; /* owned */
    size_t n, cap;
};

void keys_add(struct keys *k, long long key);
/* Adds every key in the server's table receipts (key bigint). */
void keys_load(struct keys *k, struct world_server *server);
void keys_sort(struct keys *k);
bool keys_contain(const struct keys *k, long long key); /* needs keys_sort() first */
void keys_release(struct keys *k);

#endif
