/* key_lists: encodes and decodes the lists of keys that nodes exchange. */
#include "coordinator/auth/key_lists.h"

#include <string.h>

enum {
    LINE_LIMIT = 1023, /* in bytes */
};

/* The coordinators' keys. Format: version (u64), number of keys (u16), then each key and
 * its name. */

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

/* A keys file's operators. Format: number of lines (u16), then that many lines of a keys
 * file. */

static bool is_new_operator(const struct ledger *l, const struct key_entry *entry)
{
    return (entry->roles & ROLE_OPERATOR) != 0 && ledger_get_key(l, entry->key) == NULL;
}

static size_t count_new(const struct keyring *file, const struct ledger *l)
{
    size_t n = 0;

    for (size_t i = 0; i < file->n && n < FILE_OPERATORS; i++)
        n += is_new_operator(l, &file->entries[i]);
    return n;
}

size_t file_operators_write(const struct keyring *file, const struct ledger *l, struct buf *out)
{
    size_t n = count_new(file, l), left = n;
    char line[LINE_LIMIT + 1];

    if (n == 0)
        return 0;
    buf_put_u16(out, (uint16_t)n);
    for (size_t i = 0; left > 0; i++) {
        if (!is_new_operator(l, &file->entries[i]))
            continue;
        key_entry_format(&file->entries[i], line, sizeof line);
        buf_put_str(out, line);
        left--;
    }
    return n;
}

bool file_operators_read(const void *data, size_t len, void (*f)(void *arg, const struct key_entry *entry),
                         void *arg)
{
    struct key_entry entry;
    struct cur c;
    size_t n;

    cur_init(&c, data, len);
    n = cur_u16(&c);
    for (size_t i = 0; i < n && n <= FILE_OPERATORS; i++) {
        const char *line = cur_str_required(&c, LINE_LIMIT);

        if (c.bad || key_entry_parse(line, &entry, NULL) != TX_OK || (entry.roles & ROLE_OPERATOR) == 0)
            return false;
        f(arg, &entry);
    }
    return n <= FILE_OPERATORS && cur_done(&c);
}
