/* relayed_keys: see relayed_keys.h. Format of a list: version (u64), number of keys (u16), then each key and
 * its name. */
#include "coordinator/auth/relayed_keys.h"

#include <string.h>

struct listing {
    struct buf *out;
    uint16_t n;
};

static bool is_active_coordinator(const struct ledger_key *k)
{
    return !k->revoked && (k->roles & ROLE_COORDINATOR) != 0;
}

static bool count_coordinator(void *arg, const struct ledger_key *k)
{
    struct listing *l = arg;

    l->n += is_active_coordinator(k);
    return l->n < NODE_KEY_LIMIT;
}

static bool write_coordinator(void *arg, const struct ledger_key *k)
{
    struct listing *l = arg;

    if (!is_active_coordinator(k))
        return true;
    buf_put_bytes(l->out, k->key, KEY_SIZE);
    buf_put_str(l->out, k->name);
    return --l->n > 0;
}

void relayed_keys_write(const struct ledger *l, struct buf *out)
{
    struct listing listing = {.out = out};

    ledger_each_key(l, count_coordinator, &listing);
    buf_put_u64(out, ledger_keys_version(l));
    buf_put_u16(out, listing.n);
    if (listing.n > 0)
        ledger_each_key(l, write_coordinator, &listing);
}

static void read_key(struct cur *c, struct relayed_key *k)
{
    const uint8_t *key = cur_bytes(c, KEY_SIZE);
    const char *name = cur_str_required(c, NAME_LIMIT);

    if (c->bad)
        return;
    memcpy(k->key, key, KEY_SIZE);
    memcpy(k->name, name, strlen(name) + 1);
}

bool relayed_keys_read(struct relayed_keys *t, const uint8_t by[KEY_SIZE], const void *data, size_t len)
{
    struct relayed_keys parsed = {.n = 0};
    struct cur c;

    cur_init(&c, data, len);
    parsed.version = cur_u64(&c);
    parsed.n = cur_u16(&c);
    for (size_t i = 0; i < parsed.n && i < NODE_KEY_LIMIT && !c.bad; i++)
        read_key(&c, &parsed.keys[i]);
    if (!cur_done(&c) || parsed.n > NODE_KEY_LIMIT)
        return false;
    if (parsed.version <= t->version)
        return true;
    memcpy(parsed.by, by, KEY_SIZE);
    *t = parsed;
    return true;
}

const char *relayed_keys_name(const struct relayed_keys *t, const uint8_t key[KEY_SIZE])
{
    for (size_t i = 0; i < t->n; i++) {
        if (key_equal(t->keys[i].key, key))
            return t->keys[i].name;
    }
    return NULL;
}
