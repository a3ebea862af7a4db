/* owners: see owners.h. */
#include "coordinator/leader/owners.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Writes the key's name to `name`, or the key itself as text if this node does not know it. */
static void name_key(const struct leader *ld, const uint8_t key[KEY_SIZE], char name[NAME_LIMIT + 1])
{
    const struct ledger_key *known = ledger_get_key(ld->ledger, key);
    const struct keyring *file = ld->options.bootstrap;
    const struct key_entry *entry = known == NULL && file != NULL ? keyring_find(file, key) : NULL;
    char text[KEY_TEXT_SIZE];

    key_format(key, text);
    snprintf(name, NAME_LIMIT + 1, "%s", known != NULL ? known->name : entry != NULL ? entry->name : text);
}

static struct owner *owners_find_by_name(const struct leader *ld, const char *name)
{
    struct owner *o;

    HASH_FIND_STR(ld->owners.by_name, name, o);
    return o;
}

struct owner *owners_find(const struct leader *ld, const uint8_t key[KEY_SIZE])
{
    char name[NAME_LIMIT + 1];

    name_key(ld, key, name);
    return owners_find_by_name(ld, name);
}

struct owner *owners_get(struct leader *ld, const uint8_t key[KEY_SIZE])
{
    char name[NAME_LIMIT + 1];
    struct owner *o;

    name_key(ld, key, name);
    o = owners_find_by_name(ld, name);
    if (o != NULL)
        return o;
    o = leader_alloc(1, sizeof *o);
    strcpy(o->name, name);
    HASH_ADD_STR(ld->owners.by_name, name, o);
    return o;
}

void owners_free_if_unused(struct leader *ld, struct owner *o)
{
    if (o->n > 0 || o->flights > 0 || o == &ld->owners.recovery || o == &ld->owners.nobody)
        return;
    HASH_DEL(ld->owners.by_name, o);
    free(o);
}
