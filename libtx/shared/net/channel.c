/* channel: see channel.h. */
#include "libtx/shared/net/channel.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/net/handshake_internal.h"
#include "libtx/shared/net/listener.h"
#include "libtx/shared/net/stream.h"

enum {
    CHANNEL_HANDSHAKE_MS = 250,             /* first timeout of a handshake; doubles after each failure */
    CHANNEL_HANDSHAKE_MAX_MS = 4000,        /* longest timeout of a handshake, for slow connections */
    CHANNEL_REFUSED_MS = 1000,              /* pause after a refused handshake */
    CHANNEL_REKEY_MS = 3600000,             /* age at which the keys are renewed; no message is lost */
    CHANNEL_HEADERS = 64 + SECURE_OVERHEAD, /* bytes of a message besides its content */
    CHANNEL_LARGE = 4096,                   /* encrypt larger messages only if there is room to send them */
    CHANNEL_BATCH = 64,                     /* handshake messages that one channel_receive() handles */
    HANDSHAKE_REQUEST = 0,                  /* request id of handshake messages; other ids start at 1 */
};

struct channel_caller {
    struct secure_caller secure;
    uint64_t begun_ms;   /* when the last HELLO or AUTH was sent; 0: begin a handshake at once */
    unsigned timeout_ms; /* timeout of the current handshake */
    uint64_t opened_ms;  /* when the current session was opened */
    unsigned connection; /* stream_connections() when the current session was opened */
    bool refused;        /* the last handshake ended with a refusal */
    unsigned lost;       /* number of sessions lost through a reset or a reconnect */
};

static int channel_secure_caller(struct channel *c, const struct channel_security *security, struct tx_error *e)
{
    c->caller = calloc(1, sizeof *c->caller);
    if (c->caller == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    c->caller->timeout_ms = CHANNEL_HANDSHAKE_MS;
    secure_caller_init(&c->caller->secure, security->self, security->accept, security->ctx);
    c->caller->secure.group = security->own_group;
    return TX_OK;
}

int channel_dial(struct channel *c, const char *address, size_t max_bytes,
                 const struct channel_security *security, struct tx_error *e)
{
    int rc;

    *c = (struct channel){.socket = -1, .pid = getpid()};
    rc = stream_open(&c->stream, address, max_bytes + CHANNEL_HEADERS, e);
    if (rc != TX_OK)
        return rc;
    c->socket = stream_fd(c->stream);
    if (security != NULL)
        rc = channel_secure_caller(c, security, e);
    if (rc != TX_OK)
        channel_close(c);
    return rc;
}

static int channel_secure_server(struct channel *c, const struct channel_security *security, struct tx_error *e)
{
    c->server = secure_server_new(security->self, &security->limits, security->accept, security->refused,
                                  security->ctx);
    if (c->server == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    secure_server_set_group(c->server, security->group);
    return TX_OK;
}

int channel_listen(struct channel *c, const char *address, size_t max_bytes,
                   const struct channel_security *security, struct tx_error *e)
{
    int rc;

    *c = (struct channel){.socket = -1, .pid = getpid()};
    rc = listener_open(&c->socket, address, max_bytes + CHANNEL_HEADERS, e);
    if (rc == TX_OK && security != NULL)
        rc = channel_secure_server(c, security, e);
    if (rc != TX_OK)
        channel_close(c);
    return rc;
}

void channel_close(struct channel *c)
{
    bool inherited = c->pid != getpid();

    if (c->socket < 0)
        return;
    if (c->stream != NULL && inherited)
        stream_abandon(c->stream);
    else if (c->stream != NULL)
        stream_close(c->stream);
    else if (!inherited)
        listener_close(c->socket);
    secure_server_free(c->server);
    if (c->caller != NULL)
        secure_caller_wipe(&c->caller->secure);
    free(c->caller);
    *c = (struct channel){.socket = -1};
}

int channel_fd(const struct channel *c)
{
    return c->stream != NULL || c->socket < 0 ? c->socket : listener_fd(c->socket);
}

bool channel_connected(const struct channel *c)
{
    return c->stream != NULL && stream_connected(c->stream);
}

bool channel_ready(struct channel *c)
{
    channel_keep(c);
    return c->stream != NULL && (c->caller == NULL || c->caller->secure.open) && stream_is_up(c->stream);
}

void channel_drop(struct channel *c, const uint8_t key[KEY_SIZE])
{
    if (c->server != NULL)
        secure_server_drop(c->server, key);
}

/* Counting traffic */

static _Thread_local struct channel_traffic traffic;

struct channel_traffic channel_count_traffic(void)
{
    return traffic;
}

static int count_sent(int rc, size_t len)
{
    if (rc == TX_OK) {
        traffic.sent_messages++;
        traffic.sent_bytes += len;
    }
    return rc;
}

/* Sending */

static int channel_reply_clear(struct channel *c, const struct reply_to *to, const void *data, size_t len)
{
    void *chunk = listener_alloc(len);

    if (chunk == NULL)
        return TX_EBUSY;
    memcpy(chunk, data, len);
    return count_sent(listener_send(c->socket, to->header, to->len, chunk), len);
}

/* Sends a request with its id as the header. The id's top bit marks the last entry in the header's stack
 * (nanomsg RFC, sp-request-reply-01). */
static int channel_request(struct channel *c, uint32_t id, const void *data, size_t len)
{
    const uint8_t header[STREAM_HEADER] = {(uint8_t)(id >> 24 | 0x80), (uint8_t)(id >> 16), (uint8_t)(id >> 8),
                                           (uint8_t)id};

    return count_sent(stream_send(c->stream, header, data, len), len);
}

static uint32_t request_of(const uint8_t *header, size_t len)
{
    const uint8_t *h = header + len - 4;

    return (uint32_t)(h[0] & 0x7f) << 24 | (uint32_t)h[1] << 16 | (uint32_t)h[2] << 8 | h[3];
}

int channel_send(struct channel *c, uint32_t id, const void *data, size_t len)
{
    void *sealed;
    int rc;

    if (c->stream == NULL || c->pid != getpid())
        return TX_EIO;
    if (c->caller == NULL)
        return channel_request(c, id, data, len);
    channel_keep(c);
    if (!c->caller->secure.open || (len >= CHANNEL_LARGE && !stream_has_room(c->stream)))
        return TX_EBUSY;
    sealed = malloc(len + SECURE_OVERHEAD);
    if (sealed == NULL)
        return TX_EBUSY;
    secure_caller_seal(&c->caller->secure, id, data, len, sealed);
    rc = channel_request(c, id, sealed, len + SECURE_OVERHEAD);
    free(sealed);
    return rc;
}

/* If the caller's encrypted session has ended, sends nothing: the caller repeats its request in a new one. */
int channel_reply(struct channel *c, const struct reply_to *to, const void *data, size_t len)
{
    void *chunk;

    if (c->pid != getpid())
        return TX_EIO;
    if (c->server == NULL)
        return channel_reply_clear(c, to, data, len);
    chunk = listener_alloc(len + SECURE_OVERHEAD);
    if (chunk == NULL)
        return TX_EBUSY;
    if (secure_server_seal(c->server, to->session, request_of(to->header, to->len), data, len, chunk) == 0) {
        listener_free(chunk);
        return TX_OK;
    }
    return count_sent(listener_send(c->socket, to->header, to->len, chunk), len + SECURE_OVERHEAD);
}

/* The caller's handshake */

static bool handshake_due(const struct channel_caller *k, uint64_t now)
{
    if (k->secure.open && now - k->opened_ms < CHANNEL_REKEY_MS)
        return false;
    return k->begun_ms == 0 || now - k->begun_ms >= (k->refused ? CHANNEL_REFUSED_MS : k->timeout_ms);
}

const char *channel_why(const struct channel *c)
{
    if (c->mismatch)
        return c->caller != NULL ? "it sends clear text; check whether it runs with insecure = true"
                                 : "it requires encryption; set an identity and turn insecure off";
    return c->caller != NULL ? c->caller->secure.why : "";
}

struct channel_state channel_get_state(const struct channel *c)
{
    const struct channel_caller *k = c->caller;
    struct channel_state state = {.open = !c->mismatch, .refused = c->mismatch};

    if (c->stream != NULL) {
        state.looking_up = stream_is_looking_up(c->stream);
        state.moving = stream_is_moving(c->stream);
    }
    if (k == NULL)
        return state;
    state.open = k->secure.open;
    state.refused = c->mismatch || (k->refused && !k->secure.greeting && !k->secure.authenticating);
    state.lost = k->lost;
    return state;
}

/* Receiving */

static bool is_mismatch(const void *data, size_t len)
{
    return secure_kind_of(data, len) == SECURE_KIND_MISMATCH;
}

static void caller_lost_session(struct channel_caller *k)
{
    k->lost++;
    k->begun_ms = 0;
}

/* Ends the encrypted session if the stream has reconnected. The new connection may lead to another process,
 * which does not know the session. Requests would then be lost, and the sender could not distinguish this from
 * a lost answer. */
static void caller_keep_session(struct channel *c)
{
    struct channel_caller *k = c->caller;

    if (!k->secure.open || stream_connections(c->stream) == k->connection)
        return;
    secure_caller_end(&k->secure);
    caller_lost_session(k);
}

/* Returns true if the message has content for the caller. */
static bool caller_take(struct channel *c, struct channel_message *m)
{
    struct channel_caller *k = c->caller;
    struct secure_result r;

    switch (secure_caller_take(&k->secure, m->id, m->data, m->len, &r)) {
    case SECURE_DATA:
        m->data = r.data;
        m->len = r.len;
        return true;
    case SECURE_ANSWER:
        (void)channel_request(c, HANDSHAKE_REQUEST, r.out, r.out_len);
        k->begun_ms = clock_now_ms();
        break;
    case SECURE_OPENED:
        k->opened_ms = clock_now_ms();
        k->connection = stream_connections(c->stream);
        k->timeout_ms = CHANNEL_HANDSHAKE_MS;
        k->refused = c->mismatch = false;
        break;
    case SECURE_REFUSED:
        k->refused = true;
        break;
    case SECURE_CLOSED:
        caller_lost_session(k);
        channel_keep(c);
        break;
    case SECURE_NOTHING:
        c->mismatch = c->mismatch || is_mismatch(m->data, m->len);
        break;
    }
    return false;
}

/* One end uses encryption and the other does not. Reports this to the other end in four bytes, which are not
 * authenticated. */
static void report_mismatch(struct channel *c, const struct reply_to *to)
{
    uint8_t message[HEAD];

    secure_head(message, SECURE_KIND_MISMATCH);
    (void)channel_reply_clear(c, to, message, sizeof message);
}

static bool server_take(struct channel *c, struct channel_message *m)
{
    const uint8_t *h = m->origin.header;
    uint32_t connection = (uint32_t)h[0] << 24 | (uint32_t)h[1] << 16 | (uint32_t)h[2] << 8 | h[3];
    struct secure_result r;

    switch (secure_server_take(c->server, clock_now_ms(), connection, m->id, m->data, m->len, &r)) {
    case SECURE_DATA:
        m->data = r.data;
        m->len = r.len;
        m->key = r.key;
        m->origin.session = r.session;
        return true;
    case SECURE_ANSWER:
        (void)channel_reply_clear(c, &m->origin, r.out, r.out_len);
        return false;
    default:
        if (secure_kind_of(m->data, m->len) == 0)
            report_mismatch(c, &m->origin);
        return false;
    }
}

static bool clear_take(struct channel *c, struct channel_message *m)
{
    if (c->stream == NULL && secure_kind_of(m->data, m->len) == SECURE_KIND_HELLO) {
        report_mismatch(c, &m->origin);
        return false;
    }
    c->mismatch = is_mismatch(m->data, m->len);
    return !c->mismatch;
}

static bool channel_take(struct channel *c, struct channel_message *m)
{
    if (c->caller != NULL)
        return caller_take(c, m);
    return c->server != NULL ? server_take(c, m) : clear_take(c, m);
}

/* Receives the next raw message at the caller's end. Returns 0 if there is none. */
static int caller_next(struct channel *c, struct channel_message *m)
{
    uint8_t header[STREAM_HEADER];

    *m = (struct channel_message){.from_nanomsg = false};
    if (!stream_receive(c->stream, header, &m->chunk, &m->len))
        return 0;
    m->data = m->chunk;
    m->id = request_of(header, sizeof header);
    return 1;
}

/* Receives the next raw message at the server's end. Returns 1, 0 if there is none, or TX_EIO. */
static int server_next(struct channel *c, struct channel_message *m)
{
    size_t header = sizeof m->origin.header;
    int rc = listener_receive(c->socket, m->origin.header, &header, &m->chunk, &m->len);

    if (rc != 1)
        return rc;
    m->from_nanomsg = true;
    m->data = m->chunk;
    m->key = NULL;
    m->origin.len = (uint8_t)header;
    m->origin.session = 0;
    m->origin.item = 0;
    m->origin.version = 0;
    m->id = header > 0 ? request_of(m->origin.header, header) : 0;
    return 1;
}

int channel_receive(struct channel *c, struct channel_message *m)
{
    int rc;

    if (c->socket < 0)
        return TX_EIO;
    /* Limit the handshake work per call. Remaining messages keep the descriptor readable. */
    for (int i = 0; i < CHANNEL_BATCH; i++) {
        rc = c->stream != NULL ? caller_next(c, m) : server_next(c, m);
        if (rc != 1)
            return rc;
        traffic.received_messages++;
        traffic.received_bytes += m->len;
        if ((c->stream != NULL || m->origin.len > 0) && channel_take(c, m))
            return 1;
        channel_release(m);
    }
    return 0;
}

/* Receives and processes handshake messages. Call it only while no session is open, because it would discard
 * the answer to a request. */
static void take_handshake(struct channel *c)
{
    struct channel_message m;

    if (channel_receive(c, &m) == 1)
        channel_release(&m);
}

/* Notes the start of a handshake. If the previous one timed out, this one gets twice the time. */
static void handshake_begun(struct channel_caller *k, uint64_t now)
{
    if (k->begun_ms != 0 && !k->refused && k->timeout_ms < CHANNEL_HANDSHAKE_MAX_MS)
        k->timeout_ms *= 2;
    k->begun_ms = now;
}

void channel_keep(struct channel *c)
{
    uint8_t hello[SECURE_HANDSHAKE_MAX];
    uint64_t now;
    size_t len;

    if (c->stream != NULL)
        stream_keep(c->stream);
    if (c->caller == NULL)
        return;
    caller_keep_session(c);
    if (!c->caller->secure.open)
        take_handshake(c);
    now = clock_now_ms();
    if (!handshake_due(c->caller, now))
        return;
    len = secure_caller_hello(&c->caller->secure, hello);
    if (channel_request(c, HANDSHAKE_REQUEST, hello, len) == TX_OK)
        handshake_begun(c->caller, now);
}

void channel_release(struct channel_message *m)
{
    if (m->from_nanomsg)
        listener_free(m->chunk);
    else
        free(m->chunk);
    m->data = m->chunk = NULL;
}

bool channel_part(const struct channel_message *whole, const void *data, size_t len,
                  struct channel_message *out)
{
    *out = *whole;
    out->data = out->chunk = malloc(len + 1);
    out->from_nanomsg = false;
    out->len = len;
    if (out->chunk == NULL)
        return false;
    memcpy(out->chunk, data, len);
    return true;
}
