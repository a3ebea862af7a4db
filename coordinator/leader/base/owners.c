/* owners: see owners.h. */
#include "coordinator/leader/base/owners.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* What the key is called; as text where nobody here knows it. */
static void name_key(const struct driver *d, const uint8_t key[KEY_SIZE], char name[NAME_LIMIT + 1])
{
    const struct ledger_key *known = ledger_key(d->ledger, key);
    const struct keyring *file = d->options.bootstrap;
    const struct key_entry *entry = known == NULL && file != NULL ? keyring_find(file, key) : NULL;
    char text[KEY_TEXT_SIZE];

    key_format(key, text);
    snprintf(name, NAME_LIMIT + 1, "%s", known != NULL ? known->name : entry != NULL ? entry->name : text);
}

static struct owner *find(const struct driver *d, const char *name)
{
    struct owner *o;

    HASH_FIND_STR(d->owners, name, o);
    return o;
}

struct owner *owners_find(const struct driver *d, const uint8_t key[KEY_SIZE])
{
    char name[NAME_LIMIT + 1];

    name_key(d, key, name);
    return find(d, name);
}

struct owner *owners_get(struct driver *d, const uint8_t key[KEY_SIZE])
{
    char name[NAME_LIMIT + 1];
    struct owner *o;

    name_key(d, key, name);
    o = find(d, name);
    if (o != NULL)
        return o;
    o = driver_alloc(1, sizeof *o);
    strcpy(o->name, name);
    HASH_ADD_STR(d->owners, name, o);
    return o;
}

void owners_tidy(struct driver *d, struct owner *o)
{
    if (o->n > 0 || o->flights > 0)
        return;
    HASH_DEL(d->owners, o);
    free(o);
}

/* Shares */

/* Whoever it is may have as much as is left to all others, so that there is room for another one always. */
static bool has_share(const struct driver *d, size_t n)
{
    size_t all = HASH_COUNT(d->flights);

    return all < d->options.max_transactions && n < d->options.max_transactions - all;
}

bool owners_full(const struct driver *d, const struct owner *o)
{
    return o != NULL && !has_share(d, o->flights);
}

bool owners_recovery_full(const struct driver *d)
{
    return !has_share(d, d->n_recovering);
}

void owners_join(struct driver *d, struct flight *f)
{
    const struct session *s = ledger_session(d->ledger, f->id.session);

    f->recovers = f->origin == ORIGIN_RECOVERY;
    if (f->recovers) {
        d->n_recovering++;
    } else if (s != NULL && ledger_session_owned(s)) {
        f->owner = f->lease != NULL ? f->lease->owner : owners_get(d, s->owner);
        f->owner->flights++;
    }
}

void owners_leave(struct driver *d, struct flight *f)
{
    if (f->recovers)
        d->n_recovering--;
    if (f->owner == NULL)
        return;
    f->owner->flights--;
    owners_tidy(d, f->owner);
}
