/* statement_cache: finds a statement in a connection's cache by its text, and adds new ones. */
#include "participant/postgresql/statement_cache.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct pg_cached {
    char *sql;
    size_t len;
    int n_values;
};

bool pg_cache_is_usable(const struct pg_cache *c)
{
    return c->limit > 0 && !c->is_stale;
}

static bool cached_matches(const struct pg_cached *e, const char *sql, size_t len, int n_values)
{
    return e->len == len && e->n_values == n_values && memcmp(e->sql, sql, len) == 0;
}

static bool pg_cache_add(struct pg_cache *c, const char *sql, size_t len, int n_values)
{
    unsigned capacity = c->limit + PG_CACHE_OWN;
    char *copy;

    if (c->entries == NULL)
        c->entries = calloc(capacity, sizeof *c->entries);
    copy = c->entries != NULL && c->n < capacity ? strdup(sql) : NULL;
    if (copy == NULL)
        return false;
    c->entries[c->n++] = (struct pg_cached){copy, len, n_values};
    return true;
}

enum pg_cache_answer pg_cache_find(struct pg_cache *c, const char *sql, int n_values,
                                   char name[PG_CACHE_NAME_SIZE])
{
    size_t len = strnlen(sql, PG_CACHE_TEXT_BYTES + 1);
    unsigned i = 0;

    if (!pg_cache_is_usable(c) || len > PG_CACHE_TEXT_BYTES)
        return PG_CACHE_SKIPPED;
    while (i < c->n && !cached_matches(&c->entries[i], sql, len, n_values))
        i++;
    snprintf(name, PG_CACHE_NAME_SIZE, "assent.%u", i);
    if (i < c->n)
        return PG_CACHE_HIT;
    c->is_stale = !pg_cache_add(c, sql, len, n_values);
    return c->is_stale ? PG_CACHE_SKIPPED : PG_CACHE_ADDED;
}

void pg_cache_clear(struct pg_cache *c)
{
    for (unsigned i = 0; i < c->n; i++)
        free(c->entries[i].sql);
    free(c->entries);
    *c = (struct pg_cache){.limit = c->limit};
}
