/* owners: see owners.h. */
#include "coordinator/leader/base/owners.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Gives the key's name, or the key itself as text if this node does not know it. */
static void name_key(const struct leader *d, const uint8_t key[KEY_SIZE], char name[NAME_LIMIT + 1])
{
    const struct ledger_key *known = ledger_key(d->ledger, key);
    const struct keyring *file = d->options.bootstrap;
    const struct key_entry *entry = known == NULL && file != NULL ? keyring_find(file, key) : NULL;
    char text[KEY_TEXT_SIZE];

    key_format(key, text);
    snprintf(name, NAME_LIMIT + 1, "%s", known != NULL ? known->name : entry != NULL ? entry->name : text);
}

static struct owner *find(const struct leader *d, const char *name)
{
    struct owner *o;

    HASH_FIND_STR(d->owners, name, o);
    return o;
}

struct owner *owners_find(const struct leader *d, const uint8_t key[KEY_SIZE])
{
    char name[NAME_LIMIT + 1];

    name_key(d, key, name);
    return find(d, name);
}

struct owner *owners_get(struct leader *d, const uint8_t key[KEY_SIZE])
{
    char name[NAME_LIMIT + 1];
    struct owner *o;

    name_key(d, key, name);
    o = find(d, name);
    if (o != NULL)
        return o;
    o = leader_alloc(1, sizeof *o);
    strcpy(o->name, name);
    HASH_ADD_STR(d->owners, name, o);
    return o;
}

void owners_tidy(struct leader *d, struct owner *o)
{
    if (o->n > 0 || o->flights > 0 || o == &d->recovery || o == &d->nobody)
        return;
    HASH_DEL(d->owners, o);
    free(o);
}
