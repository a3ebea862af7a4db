/* handshake_server: the server's end of all connections: handshakes under way, and sessions. See handshake.h.
 *
 * An initiator that has not proved its identity costs little: one slot in a ring of fixed size, which later
 * initiators reuse, and the work that the limits on handshakes allow. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Makes uthash set hh.tbl to NULL instead of calling exit() if memory runs out. */
#define HASH_NONFATAL_OOM 1
#include <uthash.h>
#include <utlist.h>

#include "libtx/shared/net/handshake_internal.h"
#include "libtx/shared/net/server/swamp.h"

enum {
    PENDING = 4096, /* slots for handshakes in progress */
    BUCKETS = 512,  /* buckets in the table of connections that sent a HELLO */
    BUCKET_SIZE = 8,
    /* A connection may begin this many handshakes in a row without opening a session, or a quarter of its limit
     * per second if that is more. */
    UNFINISHED = 5,
    PAUSE_MS = 750, /* after those, the pause before each HELLO; real initiators then wait a second or more */
    UNFINISHED_SHARE = 20, /* handshakes after such a pause share the total limit divided by this */
    FIRST_SESSIONS = 64,
    DEFAULT_PER_CONNECTION = 20,
    DEFAULT_SESSIONS = 20000,
    DEFAULT_PER_KEY = 1000,
};

struct pending {
    uint64_t id; /* 0: the slot is free */
    uint64_t begun_ms;
    uint8_t public_key[32], initiator[32]; /* both ephemeral keys */
    uint8_t rx[32], tx[32];                /* the session keys, derived from both ephemeral keys */
};

/* A trusted key with its sessions. */
struct key_owner {
    uint8_t key[KEY_SIZE];
    struct secure_session *sessions; /* least recently used first */
    size_t n;
    UT_hash_handle hh;
};

struct secure_session {
    struct secure_link link;
    struct key_owner *key_owner;
    uint64_t opened_ms, heard_ms;
    struct secure_session *prev, *next;                   /* in server.sessions */
    struct secure_session *same_key_prev, *same_key_next; /* in key_owner.sessions */
};

struct counter {
    uint64_t second;
    unsigned n;
};

/* The handshakes of one connection. */
struct greeter {
    uint32_t connection;
    unsigned unfinished; /* handshakes begun since the connection last opened a session */
    uint64_t hello_ms;   /* when its last HELLO was read, even if that got no answer */
    struct counter begun;
};

struct secure_server {
    const struct identity *self;
    struct secure_limits limits;
    bool (*accept)(void *ctx, const uint8_t key[KEY_SIZE]);
    bool (*refused)(void *ctx, const uint8_t key[KEY_SIZE]);
    struct secure_group (*group)(void *ctx); /* may be NULL */
    void *ctx;
    struct pending pending[PENDING];
    size_t next_pending;
    size_t n_pending; /* the slots before next_pending that have not expired; some may be free */
    struct counter all, after_unfinished;
    struct swamp swamp;
    struct greeter greeters[BUCKETS][BUCKET_SIZE];
    struct secure_session **slots;
    size_t n_slots, free_hint;
    struct secure_session *sessions; /* least recently used first */
    size_t n_sessions;
    struct key_owner *owners;
    struct secure_counts counts;
};

static unsigned limit_or(unsigned given, unsigned otherwise)
{
    return given != 0 ? given : otherwise;
}

struct secure_server *secure_server_new(const struct identity *self, const struct secure_limits *limits,
                                        bool (*accept)(void *ctx, const uint8_t key[KEY_SIZE]),
                                        bool (*refused)(void *ctx, const uint8_t key[KEY_SIZE]), void *ctx)
{
    struct secure_server *s = calloc(1, sizeof *s);

    if (s == NULL)
        return NULL;
    s->self = self;
    s->limits =
        (struct secure_limits){.handshakes = limit_or(limits->handshakes, SECURE_HANDSHAKE_RATE),
                               .per_connection = limit_or(limits->per_connection, DEFAULT_PER_CONNECTION),
                               .sessions = limit_or(limits->sessions, DEFAULT_SESSIONS),
                               .per_key = limit_or(limits->per_key, DEFAULT_PER_KEY)};
    s->accept = accept;
    s->refused = refused;
    s->ctx = ctx;
    return s;
}

/* Sessions. An id has the slot's number in its low half. Its high half is random, so that an old id matches no
 * new session after a restart. */

static void secure_session_end(struct secure_server *s, struct secure_session *n)
{
    struct key_owner *h = n->key_owner;

    DL_DELETE(s->sessions, n);
    DL_DELETE2(h->sessions, n, same_key_prev, same_key_next);
    s->n_sessions--;
    s->free_hint = (uint32_t)n->link.id - 1;
    s->slots[s->free_hint] = NULL;
    sodium_memzero(n, sizeof *n);
    free(n);
    if (--h->n > 0)
        return;
    HASH_DEL(s->owners, h);
    free(h);
}

static struct secure_session *session_find(const struct secure_server *s, uint64_t id)
{
    uint32_t slot = (uint32_t)id - 1;
    struct secure_session *n = slot < s->n_slots ? s->slots[slot] : NULL;

    return n != NULL && n->link.id == id ? n : NULL;
}

/* Ends sessions that were silent for too long, because recorded messages can be decrypted as long as their keys
 * exist. */
static void expire_idle_sessions(struct secure_server *s, uint64_t now_ms)
{
    while (s->sessions != NULL && now_ms - s->sessions->heard_ms >= SECURE_IDLE_MS)
        secure_session_end(s, s->sessions);
}

static void session_touch(struct secure_server *s, struct secure_session *n, uint64_t now_ms)
{
    n->heard_ms = now_ms;
    if (n->next != NULL) {
        DL_DELETE(s->sessions, n);
        DL_APPEND(s->sessions, n);
    }
    if (n->same_key_next != NULL) {
        DL_DELETE2(n->key_owner->sessions, n, same_key_prev, same_key_next);
        DL_APPEND2(n->key_owner->sessions, n, same_key_prev, same_key_next);
    }
}

/* Returns a free slot; n_slots if there is none and no memory for more. */
static size_t slot_find(struct secure_server *s)
{
    size_t n = s->n_slots == 0 ? FIRST_SESSIONS : s->n_slots * 2;
    struct secure_session **more;

    for (size_t i = 0; s->n_sessions < s->n_slots && i < s->n_slots; i++) {
        size_t at = (s->free_hint + i) % s->n_slots;

        if (s->slots[at] == NULL)
            return at;
    }
    more = realloc(s->slots, n * sizeof(struct secure_session *));
    if (more == NULL)
        return s->n_slots;
    memset(more + s->n_slots, 0, (n - s->n_slots) * sizeof(struct secure_session *));
    s->slots = more;
    s->free_hint = s->n_slots;
    s->n_slots = n;
    return s->free_hint;
}

static struct key_owner *key_owner_get(struct secure_server *s, const uint8_t key[KEY_SIZE])
{
    struct key_owner *h;

    HASH_FIND(hh, s->owners, key, KEY_SIZE, h);
    if (h != NULL)
        return h;
    h = calloc(1, sizeof *h);
    if (h == NULL)
        return NULL;
    memcpy(h->key, key, KEY_SIZE);
    HASH_ADD(hh, s->owners, key, KEY_SIZE, h);
    if (h->hh.tbl == NULL) {
        free(h);
        return NULL;
    }
    return h;
}

static struct secure_session *session_add(struct secure_server *s, struct key_owner *h)
{
    struct secure_session *n = calloc(1, sizeof *n);
    size_t slot = slot_find(s);

    if (n == NULL || slot == s->n_slots) {
        free(n);
        return NULL;
    }
    n->key_owner = h;
    n->link.id = (uint64_t)randombytes_random() << 32 | (slot + 1);
    s->slots[slot] = n;
    s->n_sessions++;
    h->n++;
    DL_APPEND(s->sessions, n);
    DL_APPEND2(h->sessions, n, same_key_prev, same_key_next);
    return n;
}

/* Opens a session. If a limit is reached, for the key or in total, closes the one that was silent longest.
 * NULL: out of memory. */
static struct secure_session *secure_session_new(struct secure_server *s, const uint8_t key[KEY_SIZE])
{
    struct key_owner *h;
    struct secure_session *n;

    HASH_FIND(hh, s->owners, key, KEY_SIZE, h);
    if (h != NULL && h->n >= s->limits.per_key)
        secure_session_end(s, h->sessions);
    else if (s->n_sessions >= s->limits.sessions)
        secure_session_end(s, s->sessions);
    h = key_owner_get(s, key);
    n = h != NULL ? session_add(s, h) : NULL;
    if (n == NULL && h != NULL && h->n == 0) {
        HASH_DEL(s->owners, h);
        free(h);
    }
    return n;
}

void secure_server_drop(struct secure_server *s, const uint8_t key[KEY_SIZE])
{
    struct key_owner *h;

    HASH_FIND(hh, s->owners, key, KEY_SIZE, h);
    for (size_t n = h != NULL ? h->n : 0; n > 0; n--)
        secure_session_end(s, h->sessions);
}

void secure_server_set_group(struct secure_server *s, struct secure_group (*group)(void *ctx))
{
    s->group = group;
}

void secure_server_free(struct secure_server *s)
{
    if (s == NULL)
        return;
    while (s->sessions != NULL)
        secure_session_end(s, s->sessions);
    free(s->slots);
    sodium_memzero(s, sizeof *s);
    free(s);
}

void secure_server_count(const struct secure_server *s, struct secure_counts *out)
{
    *out = s->counts;
    out->sessions = s->n_sessions;
}

struct swamp *secure_server_swamp(struct secure_server *s)
{
    return &s->swamp;
}

/* The handshake */

static bool count_one(struct counter *c, uint64_t second, unsigned limit)
{
    if (c->second != second)
        *c = (struct counter){.second = second};
    if (c->n >= limit)
        return false;
    c->n++;
    return true;
}

/* Returns the connection's entry. If it has none, it takes over the one in its bucket that was silent longest.
 * Connections never share an entry, because a flooding one would shut the other out. */
static struct greeter *greeter_get(struct secure_server *s, uint32_t connection)
{
    struct greeter *bucket = s->greeters[connection % BUCKETS], *oldest = bucket;

    for (struct greeter *g = bucket; g < bucket + BUCKET_SIZE; g++) {
        if (g->connection == connection)
            return g;
        if (g->hello_ms <= oldest->hello_ms)
            oldest = g;
    }
    *oldest = (struct greeter){.connection = connection};
    return oldest;
}

/* Limits a connection that begins handshakes and never finishes them. Limits per second are not enough: a
 * server with little processor time never reaches them, and spends all that time on the flood. Each request of
 * a real initiator then waits for one handshake per flooding connection. */
static bool may_begin_again(struct secure_server *s, const struct greeter *g, uint64_t now_ms, uint64_t second)
{
    return g->unfinished < MAX(UNFINISHED, s->limits.per_connection / 4) ||
           (now_ms - g->hello_ms >= PAUSE_MS &&
            count_one(&s->after_unfinished, second, MAX(1, s->limits.handshakes / UNFINISHED_SHARE)));
}

/* Returns whether the limits allow another handshake. Half of the total limit is reserved for connections that
 * have not begun one in this second. Otherwise a few busy initiators could shut out all others. */
static bool may_begin(struct secure_server *s, uint64_t now_ms, uint32_t connection)
{
    uint64_t second = now_ms / 1000 + 1;
    struct greeter *g = greeter_get(s, connection);
    bool is_allowed =
        may_begin_again(s, g, now_ms, second) && count_one(&g->begun, second, s->limits.per_connection) &&
        !swamp_skips_hello(&s->swamp, now_ms) &&
        count_one(&s->all, second, g->begun.n == 1 ? s->limits.handshakes : s->limits.handshakes / 2);

    g->hello_ms = now_ms;
    if (is_allowed)
        g->unfinished++;
    else
        s->counts.limited++;
    return is_allowed;
}

/* Begins a handshake and derives its keys, so that checking a forged AUTH costs almost nothing. Returns NULL if
 * the initiator's ephemeral key is invalid. */
static struct pending *pending_new(struct secure_server *s, uint64_t now_ms, const uint8_t *initiator)
{
    size_t at = s->next_pending++ % PENDING;
    struct pending *p = &s->pending[at];
    uint8_t secret_key[crypto_kx_SECRETKEYBYTES];
    int rc;

    s->n_pending = MIN(s->n_pending + 1, PENDING);
    p->begun_ms = now_ms;
    crypto_kx_keypair(p->public_key, secret_key);
    memcpy(p->initiator, initiator, EPHEMERAL);
    rc = crypto_kx_server_session_keys(p->rx, p->tx, p->public_key, secret_key, p->initiator);
    p->id = rc == 0 ? (uint64_t)randombytes_random() << 32 | (at + 1) : 0;
    sodium_memzero(secret_key, sizeof secret_key);
    return rc == 0 ? p : NULL;
}

/* Wipes the handshakes that have waited too long for their AUTH. The ring has them in the order of their age.
 */
static void expire_pending(struct secure_server *s, uint64_t now_ms)
{
    for (; s->n_pending > 0; s->n_pending--) {
        struct pending *p = &s->pending[(s->next_pending - s->n_pending) % PENDING];

        if (p->id != 0 && now_ms - p->begun_ms < SECURE_PENDING_MS)
            return;
        sodium_memzero(p, sizeof *p);
    }
}

static struct pending *pending_find(struct secure_server *s, uint64_t id)
{
    uint32_t at = (uint32_t)id - 1;

    return at < PENDING && s->pending[at].id == id ? &s->pending[at] : NULL;
}

static enum secure_event take_hello(struct secure_server *s, uint64_t now_ms, const uint8_t *message,
                                    struct secure_result *r)
{
    struct pending *p = pending_new(s, now_ms, message + HEAD);
    struct secure_parties parties = {.server_key = s->self->public_key};
    uint8_t secret[WELCOME_SECRET];

    if (p == NULL)
        return SECURE_NOTHING;
    parties.initiator_ephemeral = p->initiator;
    parties.server_ephemeral = p->public_key;
    memcpy(secret, s->self->public_key, KEY_SIZE);
    secure_sign(secret + KEY_SIZE, &parties, s->self);
    secure_head(r->out, SECURE_KIND_WELCOME);
    secure_put_u64(r->out + HEAD, p->id);
    memcpy(r->out + HEAD + 8, p->public_key, EPHEMERAL);
    secure_wrap(r->out, WELCOME_CLEAR, secret, WELCOME_SECRET, p->tx);
    r->out_len = WELCOME_BYTES;
    return SECURE_ANSWER;
}

/* Ends the old session that the initiator's AUTH names, but only if it belongs to the initiator's key. */
static void session_replace(struct secure_server *s, const uint8_t key[KEY_SIZE], uint64_t id)
{
    struct secure_session *n = session_find(s, id);

    if (n != NULL && key_equal(n->key_owner->key, key))
        secure_session_end(s, n);
}

static void write_ready(struct secure_result *r, enum secure_ready answer, uint64_t number,
                        const uint8_t tx[32])
{
    uint8_t secret[READY_SECRET];

    secret[0] = (uint8_t)answer;
    secure_put_u64(secret + 1, number);
    secure_head(r->out, SECURE_KIND_READY);
    secure_wrap(r->out, HEAD, secret, READY_SECRET, tx);
    r->out_len = READY_BYTES;
}

static void write_refusal(const struct secure_server *s, struct secure_result *r, const uint8_t tx[32])
{
    struct secure_group group = s->group != NULL ? s->group(s->ctx) : (struct secure_group){0};

    write_ready(r, group.young ? READY_REFUSED_YOUNG : READY_REFUSED, group.number, tx);
}

/* Opens a session for an authenticated initiator, or refuses it if its key is not trusted. */
static enum secure_event admit_initiator(struct secure_server *s, uint64_t now_ms, uint32_t connection,
                                         const uint8_t secret[AUTH_SECRET], const uint8_t rx[32],
                                         const uint8_t tx[32], struct secure_result *r)
{
    struct secure_session *n;

    swamp_note_finished(&s->swamp);
    if (!s->accept(s->ctx, secret)) {
        if (s->refused != NULL && !s->refused(s->ctx, secret))
            return SECURE_NOTHING;
        write_refusal(s, r, tx);
        return SECURE_ANSWER;
    }
    session_replace(s, secret, secure_get_u64(secret + KEY_SIZE + SIGNATURE));
    n = secure_session_new(s, secret);
    if (n == NULL)
        return SECURE_NOTHING;
    s->counts.opened++;
    greeter_get(s, connection)->unfinished = 0;
    n->opened_ms = n->heard_ms = now_ms;
    secure_link_begin(&n->link, n->link.id, rx, tx);
    write_ready(r, READY_OPEN, n->link.id, tx);
    return SECURE_ANSWER;
}

/* Handles an AUTH message. A handshake accepts only one valid AUTH, so it cannot be replayed. */
static enum secure_event take_auth(struct secure_server *s, uint64_t now_ms, uint32_t connection,
                                   const uint8_t *message, struct secure_result *r)
{
    struct pending *p = pending_find(s, secure_get_u64(message + HEAD)), was;
    uint8_t secret[AUTH_SECRET];
    const struct secure_parties parties = {.initiator_ephemeral = was.initiator,
                                           .server_ephemeral = was.public_key,
                                           .server_key = s->self->public_key,
                                           .initiator_key = secret};
    enum secure_event event = SECURE_NOTHING;

    if (p == NULL)
        return SECURE_NOTHING;
    was = *p;
    if (secure_unwrap(message, AUTH_CLEAR, secret, AUTH_SECRET, was.rx)) {
        sodium_memzero(p, sizeof *p);
        if (secure_verify(secret + KEY_SIZE, &parties))
            event = admit_initiator(s, now_ms, connection, secret, was.rx, was.tx, r);
    }
    sodium_memzero(&was, sizeof was);
    return event;
}

/* DATA messages */

static enum secure_event write_reset(uint64_t id, struct secure_result *r)
{
    secure_head(r->out, SECURE_KIND_RESET);
    secure_put_u64(r->out + HEAD, id);
    r->out_len = RESET_BYTES;
    return SECURE_ANSWER;
}

static enum secure_event server_take_data(struct secure_server *s, uint64_t now_ms, uint32_t request,
                                          uint8_t *message, size_t len, struct secure_result *r)
{
    uint64_t id = secure_get_u64(message + HEAD);
    struct secure_session *n = session_find(s, id);

    if (n == NULL)
        return write_reset(id, r);
    if (now_ms - n->opened_ms >= SECURE_SESSION_MS) {
        secure_session_end(s, n);
        return write_reset(id, r);
    }
    switch (secure_link_open(&n->link, request, message, len, &r->len)) {
    case SECURE_DUPLICATE:
    case SECURE_FORGED:
        return SECURE_NOTHING;
    case SECURE_GENUINE:
        break;
    }
    session_touch(s, n, now_ms);
    r->data = message + DATA_CLEAR;
    r->session = id;
    r->key = n->key_owner->key;
    return SECURE_DATA;
}

enum secure_event secure_server_take(struct secure_server *s, uint64_t now_ms, uint32_t connection,
                                     uint32_t request, uint8_t *message, size_t len, struct secure_result *r)
{
    expire_idle_sessions(s, now_ms);
    expire_pending(s, now_ms);
    switch (secure_kind_of(message, len)) {
    case SECURE_KIND_HELLO:
        if (len != HELLO_BYTES || !may_begin(s, now_ms, connection))
            return SECURE_NOTHING;
        return take_hello(s, now_ms, message, r);
    case SECURE_KIND_AUTH:
        return len == AUTH_BYTES ? take_auth(s, now_ms, connection, message, r) : SECURE_NOTHING;
    case SECURE_KIND_DATA:
        return len >= SECURE_OVERHEAD ? server_take_data(s, now_ms, request, message, len, r) : SECURE_NOTHING;
    default:
        return SECURE_NOTHING;
    }
}

size_t secure_server_seal(struct secure_server *s, uint64_t session, uint32_t request, const void *data,
                          size_t len, uint8_t *out)
{
    struct secure_session *n = session_find(s, session);

    return n != NULL ? secure_link_seal(&n->link, request, data, len, out) : 0;
}
