/* keys_ahead: see keys_ahead.h. */
#include "coordinator/auth/keys_ahead.h"

#include <string.h>

#include "coordinator/ledger/record.h"
#include "libtx/shared/util/memory.h"

struct ahead {
    const struct ledger *now;
    struct ledger *keys; /* NULL: no entry has changed a key so far */
    struct record_reader reader;
};

static void ahead_apply(struct ledger *keys, uint64_t index, const struct record *r)
{
    struct ledger_result ignored;

    if (ledger_apply(keys, index, r, &ignored) != 0)
        memory_exhausted("the group's keys");
}

static bool copy_key(void *arg, const struct ledger_key *k)
{
    struct record r = {.type = RECORD_ADD_KEY,
                       .at_ms = k->added_ms,
                       .key = {.name = k->name, .roles = (uint8_t)k->roles, .grant = k->grant}};

    memcpy(r.key.key, k->key, KEY_SIZE);
    if (k->roles != 0)
        ahead_apply(arg, 0, &r);
    r.type = RECORD_REVOKE_KEY;
    if (k->revoked)
        ahead_apply(arg, 0, &r);
    return true;
}

static void ahead_begin(struct ahead *a)
{
    if (a->keys != NULL)
        return;
    a->keys = ledger_new(ledger_group(a->now));
    if (a->keys == NULL)
        memory_exhausted("the group's keys");
    ledger_each_key(a->now, copy_key, a->keys);
}

/* Ignores damaged entries: applying them will report the damage. */
static void take_entry(void *arg, uint64_t index, const void *data, size_t len)
{
    struct ahead *a = arg;
    struct record r;

    if (record_open(&a->reader, data, len, NULL) != 0)
        return;
    while (record_next(&a->reader, &r, NULL) > 0) {
        if (r.type != RECORD_ADD_KEY && r.type != RECORD_REVOKE_KEY && r.type != RECORD_GRANT_KEY &&
            r.type != RECORD_RESTORE)
            continue;
        ahead_begin(a);
        ahead_apply(a->keys, index, &r);
    }
}

struct ledger *keys_ahead(const struct ledger *now, const struct replog *log)
{
    struct ahead a = {.now = now};

    replog_each_ahead(log, take_entry, &a);
    return a.keys;
}
