/* statement_cache: the statements that the server keeps prepared on one connection, from branch to branch. No
 * I/O.
 *
 * The cache evicts nothing. It turns stale instead, and is then unused until DISCARD ALL has emptied both it
 * and the server's session. Every error makes it stale, so a plan that a schema change has broken fails only
 * once.
 */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_STATEMENT_CACHE_H
#define ASSENT_PARTICIPANT_POSTGRESQL_STATEMENT_CACHE_H

#include <stdbool.h>
#include <stddef.h>

enum {
    PG_CACHE_TEXT_BYTES = 8192, /* longer statements are not cached */
    PG_CACHE_OWN = 7,           /* extra entries for the agent's own statements */
    PG_CACHE_NAME_SIZE = 24,
};

struct pg_cached;

/* All zero is a cache that is turned off. */
struct pg_cache {
    unsigned limit; /* the setting statement_cache; 0: off */
    unsigned n;
    bool is_stale;
    struct pg_cached *entries;
};

enum pg_cache_answer {
    PG_CACHE_HIT,     /* the server has the statement */
    PG_CACHE_ADDED,   /* the caller must prepare the statement now */
    PG_CACHE_SKIPPED, /* the caller must execute the statement without a name */
};

/* Whether the cache is on and not stale. */
bool pg_cache_is_usable(const struct pg_cache *c);
/* Looks up a statement, and adds it if it is new. Writes its name unless the answer is PG_CACHE_SKIPPED. If
 * there is no room or no memory, the cache turns stale. */
enum pg_cache_answer pg_cache_find(struct pg_cache *c, const char *sql, int n_values,
                                   char name[PG_CACHE_NAME_SIZE]);
/* Frees the entries. The cache is then usable again. */
void pg_cache_clear(struct pg_cache *c);

#endif
