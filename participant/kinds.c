/* kinds: see kinds.h. */
#include "participant/kinds.h"

#include <string.h>

#include "participant/mariadb/settings.h"
#include "participant/postgresql/settings.h"
#include "participant/redis/settings.h"
#include "participant/settings/pairs.h"

static const struct kind_row {
    const char *name, *alias;
    enum pairs_syntax syntax;
    int (*check)(const struct pairs *p, struct tx_error *e);
} kind_rows[] = {
    {"postgresql", "postgres", PAIRS_POSTGRESQL, rm_pg_settings_check},
    {"mariadb", NULL, PAIRS_MYSQL, rm_mariadb_settings_check},
    {"mysql", NULL, PAIRS_MYSQL, rm_mariadb_settings_check},
    {"redis", "valkey", PAIRS_REDIS, redis_settings_check},
};

static const struct kind_row *kind_find(const char *word)
{
    for (size_t i = 0; i < sizeof kind_rows / sizeof *kind_rows; i++) {
        const struct kind_row *k = &kind_rows[i];

        if (strcasecmp(word, k->name) == 0 || (k->alias != NULL && strcasecmp(word, k->alias) == 0))
            return k;
    }
    return NULL;
}

int kind_normalize_settings(const char *kind, const char *text, char **out, struct tx_error *e)
{
    const struct kind_row *k = kind_find(kind);
    struct pairs p = {0};
    int rc = k != NULL ? pairs_parse(&p, k->syntax, text, e) : TX_OK;

    *out = NULL;
    if (rc == TX_OK && k != NULL && p.n > 0) /* without settings, the agents must have their own */
        rc = k->check(&p, e);
    if (rc == TX_OK)
        *out = p.is_rewritten ? pairs_format(&p, "") : strdup(text);
    pairs_release(&p);
    return rc == TX_OK && *out == NULL ? err_set(e, TX_ENOMEM, "out of memory") : rc;
}
