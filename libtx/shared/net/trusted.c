/* trusted: see trusted.h. */
#include "libtx/shared/net/trusted.h"

#include <string.h>

static bool is_among(const uint8_t *keys, size_t n, const uint8_t key[KEY_SIZE])
{
    for (size_t i = 0; i < n; i++) {
        if (key_equal(keys + i * KEY_SIZE, key))
            return true;
    }
    return false;
}

static bool in_file(const struct trusted_keys *t, const uint8_t key[KEY_SIZE])
{
    const struct key_entry *entry = keyring_find(&t->security->ring, key);

    return entry != NULL && (entry->roles & ROLE_COORDINATOR) != 0;
}

static bool accept(void *ctx, const uint8_t key[KEY_SIZE])
{
    const struct trusted_keys *t = ctx;

    return t->n > 0 ? is_among(t->keys, t->n, key) : in_file(t, key);
}

void trusted_init(struct trusted_keys *t, const struct security *security)
{
    *t = (struct trusted_keys){.security = security != NULL && !security->insecure ? security : NULL};
    if (t->security != NULL)
        t->channel = (struct channel_security){
            .self = &security->self, .accept = accept, .ctx = t, .own_group = &t->group};
}

const struct channel_security *trusted_channel(const struct trusted_keys *t)
{
    return t->security != NULL ? &t->channel : NULL;
}

/* Returns true if a key that is trusted now is not on the list. */
static bool drops_a_key(const struct trusted_keys *t, const struct wire_nodes *nodes)
{
    const struct keyring *file = &t->security->ring;

    for (size_t i = 0; i < t->n; i++) {
        if (!is_among(nodes->keys, nodes->n_keys, t->keys + i * KEY_SIZE))
            return true;
    }
    for (size_t i = 0; t->n == 0 && i < file->n; i++) {
        if (in_file(t, file->entries[i].key) && !is_among(nodes->keys, nodes->n_keys, file->entries[i].key))
            return true;
    }
    return false;
}

bool trusted_learn(struct trusted_keys *t, const struct wire_nodes *nodes)
{
    bool lost;

    if (t->security == NULL || nodes->n_keys == 0)
        return false;
    lost = drops_a_key(t, nodes);
    t->n = nodes->n_keys;
    memcpy(t->keys, nodes->keys, t->n * KEY_SIZE);
    return lost;
}
