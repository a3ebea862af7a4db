/* plain_keys: a small array in the order of arrival, which is empty once all programs use TLS. */
#include "coordinator/auth/plain_keys.h"

#include <string.h>

void plain_keys_set_role(struct plain_keys *p, uint64_t now, bool is_leader)
{
    if (is_leader == p->is_watching)
        return;
    p->is_watching = is_leader;
    p->since_ms = now;
    p->n = 0;
}

void plain_keys_expire(struct plain_keys *p, uint64_t now)
{
    size_t n_kept = 0;

    for (const struct plain_key *k = p->items; k < p->items + p->n; k++) {
        if (now < k->seen_ms + (k->has_moved ? PLAIN_KEY_MOVED_MS : PLAIN_KEY_IDLE_MS))
            p->items[n_kept++] = *k;
    }
    p->n = n_kept;
}

/* Public keys are no secret, so the comparison need not take constant time. */
static struct plain_key *find_key(struct plain_keys *p, const uint8_t key[KEY_SIZE])
{
    for (struct plain_key *k = p->items; k < p->items + p->n; k++) {
        if (memcmp(k->key, key, KEY_SIZE) == 0)
            return k;
    }
    return NULL;
}

static struct plain_key *make_room(struct plain_keys *p, uint64_t now)
{
    struct plain_key *oldest = p->items;

    plain_keys_expire(p, now);
    if (p->n < PLAIN_KEY_LIMIT)
        return &p->items[p->n++];
    for (struct plain_key *k = p->items; k < p->items + p->n; k++) {
        if (k->seen_ms < oldest->seen_ms)
            oldest = k;
    }
    return oldest;
}

void plain_keys_note(struct plain_keys *p, uint64_t now, const uint8_t key[KEY_SIZE], bool lacks_tls)
{
    struct plain_key *k = find_key(p, key);

    if (k != NULL)
        k->has_moved = !lacks_tls;
    if (!lacks_tls || !p->is_watching)
        return;
    if (k == NULL) {
        k = make_room(p, now);
        *k = (struct plain_key){0};
        memcpy(k->key, key, KEY_SIZE);
    }
    k->seen_ms = now;
}
