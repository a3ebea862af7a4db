/* authenticate: see authenticate.h. */
#include "coordinator/auth/authenticate.h"

#include <string.h>
#include <time.h>

#include "coordinator/auth/authorize.h"
#include "coordinator/ledger/record.h"
#include "libtx/shared/util/memory.h"

/* The group's keys as they will be when all entries of this node's log are applied. */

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

/* See authenticate.h. Format of a list: version (u64), number of keys (u16), then each key and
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

/* @MAIN PART */

enum {
    SETTLE_MS = 1000, /* time that a follower gets to learn the newest keys from its leader */
    /* A refused program learns whether the group is younger than this. A young group may have replaced the one
     * that the program is looking for. */
    YOUNG_S = 86400,
};

/* Looks up the key in the applied ledger, as the server does for each request. */
static bool authenticator_find_caller(const struct authenticator *g, const uint8_t key[KEY_SIZE],
                                      struct caller *out)
{
    const struct key_entry *entry;

    if (g->ledger != NULL)
        return authorize_caller(g->ledger, &g->security.ring, key, out);
    entry = keyring_find(&g->security.ring, key);
    if (entry != NULL)
        *out = (struct caller){entry->key, entry->name, entry->roles, entry->grant};
    return entry != NULL;
}

static bool accept_everybody(void *ctx, const uint8_t key[KEY_SIZE])
{
    struct caller caller;

    return authenticator_find_caller(ctx, key, &caller);
}

/* Returns the ledger in which to look up a node's key: `ahead` if it is set, otherwise the applied one. A
 * revocation in the applied ledger is final, whatever `ahead` says. */
static const struct ledger *keys_of_nodes(const struct authenticator *g, const uint8_t key[KEY_SIZE])
{
    const struct ledger *applied = g->ledger;
    const struct ledger_key *k = ledger_get_key(applied, key);

    return g->ahead == NULL || (k != NULL && k->revoked) ? applied : g->ahead;
}

static bool find_node(const struct authenticator *g, const uint8_t key[KEY_SIZE], struct caller *out)
{
    if (g->ledger == NULL)
        return authenticator_find_caller(g, key, out);
    return authorize_caller(keys_of_nodes(g, key), &g->security.ring, key, out);
}

bool authenticator_is_coordinator(const struct authenticator *g, const uint8_t key[KEY_SIZE])
{
    struct caller caller;

    return find_node(g, key, &caller) && (caller.roles & ROLE_COORDINATOR) != 0;
}

/* Returns the key's name from the list of keys that another node has sent, or NULL. The list counts only while
 * this node trusts its sender without any list. */
static const char *relayed_name(const struct authenticator *g, const uint8_t key[KEY_SIZE])
{
    if (g->ledger == NULL || ledger_get_key(keys_of_nodes(g, key), key) != NULL ||
        !authenticator_is_coordinator(g, g->relayed.by))
        return NULL;
    return relayed_keys_name(&g->relayed, key);
}

/* Returns the name of a trusted coordinator's key, NULL for any other key. */
static const char *node_name(const struct authenticator *g, const uint8_t key[KEY_SIZE])
{
    struct caller caller;

    if (find_node(g, key, &caller))
        return (caller.roles & ROLE_COORDINATOR) != 0 ? caller.name : NULL;
    return relayed_name(g, key);
}

static bool accept_nodes(void *ctx, const uint8_t key[KEY_SIZE])
{
    return node_name(ctx, key) != NULL;
}

bool authenticator_one_node(const struct authenticator *g, const uint8_t a[KEY_SIZE], const uint8_t b[KEY_SIZE])
{
    const char *name_a = node_name(g, a), *name_b = node_name(g, b);

    return name_a != NULL && name_b != NULL && strcmp(name_a, name_b) == 0;
}

/* Audits a refused handshake. Returns false to leave the refused program without an answer. If the applied
 * ledger has this key as a coordinator's, it was refused only because of a revocation in the log that is not
 * applied yet. That revocation may never be committed, so the key is treated as unknown here. */
static bool on_refused(void *ctx, const uint8_t key[KEY_SIZE])
{
    struct authenticator *g = ctx;
    struct caller caller = {.name = NULL};
    struct audit_entry entry = {.key = key, .act = "handshake", .outcome = AUDIT_DENIED, .locked_out = true};
    bool has_other_role = authenticator_find_caller(g, key, &caller) && (caller.roles & ROLE_COORDINATOR) == 0;

    if (!has_other_role && uv_now(g->loop) < g->settled_ms)
        return false;
    if (!has_other_role && g->ledger != NULL)
        caller.name = authorize_name(g->ledger, key);
    entry.error =
        has_other_role ? "this port accepts only coordinators' keys" : "this key is not known, or was revoked";
    entry.name = caller.name;
    audit_write(g->audit, uv_now(g->loop), &entry);
    return true;
}

/* Finds the time when the oldest key was added. */
static bool find_oldest(void *arg, const struct ledger_key *k)
{
    uint64_t *oldest = arg;

    if (k->added_ms != 0 && k->added_ms < *oldest)
        *oldest = k->added_ms;
    return true;
}

/* Describes this group to a refused program. That program may have worked with another group before: a
 * coordinator that has lost its data directory begins a new one. */
static struct secure_group on_group(void *ctx)
{
    const struct authenticator *g = ctx;
    uint64_t oldest = UINT64_MAX;

    if (g->ledger == NULL)
        return (struct secure_group){0};
    ledger_each_key(g->ledger, find_oldest, &oldest);
    return (struct secure_group){ledger_group(g->ledger),
                                 oldest / 1000 + YOUNG_S > (uint64_t)time(NULL) && oldest != UINT64_MAX};
}

bool authenticator_take_keys(struct authenticator *g, const uint8_t by[KEY_SIZE], const void *list, size_t len)
{
    if (!authenticator_is_coordinator(g, by))
        return true;
    if (!authenticator_is_coordinator(g, g->relayed.by))
        g->relayed = (struct relayed_keys){.n = 0};
    return relayed_keys_read(&g->relayed, by, list, len);
}

void authenticator_end_grace(struct authenticator *g, bool leading, bool knows_leader)
{
    g->settled_ms = leading ? 0 : knows_leader ? uv_now(g->loop) + SETTLE_MS : UINT64_MAX;
}

int authenticator_open(struct authenticator *g, const struct authenticator_options *options, struct tx_error *e)
{
    *g = (struct authenticator){.audit = options->audit, .loop = options->loop};
    g->everybody = (struct channel_security){.self = &g->security.self,
                                             .accept = accept_everybody,
                                             .refused = on_refused,
                                             .ctx = g,
                                             .group = on_group,
                                             .limits = options->limits};
    g->nodes = g->everybody;
    g->nodes.accept = accept_nodes;
    g->nodes.group = NULL;
    return security_open(&g->security, &options->security, e);
}

void authenticator_release(struct authenticator *g)
{
    ledger_free(g->ahead);
    g->ahead = NULL;
    security_release(&g->security);
}

const struct channel_security *authenticator_everybody(const struct authenticator *g)
{
    return g->security.insecure ? NULL : &g->everybody;
}

const struct channel_security *authenticator_nodes(const struct authenticator *g)
{
    return g->security.insecure ? NULL : &g->nodes;
}

const struct keyring *authenticator_file(const struct authenticator *g)
{
    return g->security.insecure ? NULL : &g->security.ring;
}

void authenticator_look_ahead(struct authenticator *g, const struct replog *log)
{
    struct replog_status status;

    if (g->security.insecure || g->ledger == NULL)
        return;
    replog_get_status(log, &status);
    ledger_free(g->ahead);
    g->ahead = keys_ahead(g->ledger, log);
    g->ahead_last = status.last_index;
}

/* A new leader may have shortened the log, so that it never reaches `ahead_last`. So it is also enough that the
 * whole log is applied. */
void authenticator_caught_up(struct authenticator *g, const struct replog *log)
{
    struct replog_status status;

    if (g->ahead == NULL)
        return;
    replog_get_status(log, &status);
    if (status.applied_index < g->ahead_last && status.applied_index < status.last_index)
        return;
    ledger_free(g->ahead);
    g->ahead = NULL;
}

static bool drop_revoked(void *arg, const struct ledger_key *k)
{
    void (**drop)(const uint8_t key[KEY_SIZE]) = arg;

    if (k->revoked)
        (*drop)(k->key);
    return true;
}

void authenticator_drop_revoked(struct authenticator *g, void (*drop)(const uint8_t key[KEY_SIZE]))
{
    const struct ledger *l = g->ledger;

    if (g->security.insecure || ledger_keys_version(l) == g->version)
        return;
    g->version = ledger_keys_version(l);
    ledger_each_key(l, drop_revoked, &drop);
}

/* See authenticate.h. Format of a list: number of lines (u16), then that many lines of a keys
 * file. */

enum { LINE_LIMIT = 1023 /* in bytes */ };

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
