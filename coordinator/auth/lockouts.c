/* lockouts: see lockouts.h. */
#include "coordinator/auth/lockouts.h"

#include <stdio.h>
#include <string.h>

static struct lockout *place_of(struct lockouts *l, const uint8_t key[KEY_SIZE])
{
    struct lockout *oldest = &l->items[0];

    for (size_t i = 0; i < LOCKOUT_LIMIT; i++) {
        if (l->items[i].seen_ms != 0 && key_equal(l->items[i].key, key))
            return &l->items[i];
        if (l->items[i].seen_ms < oldest->seen_ms)
            oldest = &l->items[i];
    }
    return oldest;
}

void lockouts_note(struct lockouts *l, uint64_t now, const uint8_t key[KEY_SIZE], const char *name,
                   const char *why)
{
    struct lockout *o = place_of(l, key);

    memcpy(o->key, key, KEY_SIZE);
    snprintf(o->name, sizeof o->name, "%s", name != NULL ? name : "");
    snprintf(o->why, sizeof o->why, "%s", why != NULL ? why : "");
    o->seen_ms = now;
}

const struct lockout *lockouts_get(const struct lockouts *l, uint64_t now, size_t i)
{
    for (size_t k = 0; k < LOCKOUT_LIMIT; k++) {
        if (l->items[k].seen_ms != 0 && now - l->items[k].seen_ms <= LOCKOUT_MS && i-- == 0)
            return &l->items[k];
    }
    return NULL;
}
