/* secure_caller: the caller's end of a connection. See secure.h. */
#include <stdio.h>
#include <string.h>

#include "libtx/shared/net/secure_inside.h"

void secure_caller_init(struct secure_caller *c, const struct identity *self,
                        bool (*accept)(void *ctx, const uint8_t key[KEY_SIZE]), void *ctx)
{
    *c = (struct secure_caller){.self = self, .accept = accept, .ctx = ctx};
}

void secure_caller_wipe(struct secure_caller *c)
{
    sodium_memzero(c, sizeof *c);
}

size_t secure_caller_hello(struct secure_caller *c, uint8_t out[SECURE_HANDSHAKE_MAX])
{
    crypto_kx_keypair(c->public_key, c->secret_key);
    c->greeting = true;
    c->authenticating = false;
    secure_head(out, SECURE_KIND_HELLO);
    memcpy(out + HEAD, c->public_key, EPHEMERAL);
    return HELLO_BYTES;
}

size_t secure_caller_seal(struct secure_caller *c, uint32_t request, const void *data, size_t len, uint8_t *out)
{
    return c->open ? secure_link_seal(&c->link, request, data, len, out) : 0;
}

static void wipe_handshake(struct secure_caller *c)
{
    sodium_memzero(c->secret_key, sizeof c->secret_key);
    sodium_memzero(c->rx, sizeof c->rx);
    sodium_memzero(c->tx, sizeof c->tx);
}

static enum secure_event fail_handshake(struct secure_caller *c, const char *why)
{
    c->greeting = c->authenticating = false;
    wipe_handshake(c);
    snprintf(c->why, sizeof c->why, "%s", why);
    return SECURE_REFUSED;
}

/* Writes the AUTH message. It also asks the server to drop the previous session (`old`), whose answers have
 * arrived by now or never will. */
static void authenticate(struct secure_caller *c, const uint8_t *welcome, struct secure_result *r)
{
    const struct secure_parties parties = {.caller_ephemeral = c->public_key,
                                           .server_ephemeral = welcome + HEAD + 8,
                                           .server_key = c->peer,
                                           .caller_key = c->self->public_key};
    uint8_t secret[AUTH_SECRET];

    memcpy(secret, c->self->public_key, KEY_SIZE);
    secure_sign(secret + KEY_SIZE, &parties, c->self);
    secure_put_u64(secret + KEY_SIZE + SIGNATURE, c->has_old ? c->old.id : 0);
    secure_head(r->out, SECURE_KIND_AUTH);
    memcpy(r->out + HEAD, welcome + HEAD, 8);
    secure_wrap(r->out, AUTH_CLEAR, secret, AUTH_SECRET, c->tx);
    r->out_len = AUTH_BYTES;
    c->greeting = false;
    c->authenticating = true;
}

/* Handles WELCOME. Ignores it unless it was encrypted for this handshake. Ends the handshake if the server's
 * signature is wrong or its key is not trusted. */
static enum secure_event take_welcome(struct secure_caller *c, const uint8_t *message, size_t len,
                                      struct secure_result *r)
{
    const uint8_t *ephemeral = message + HEAD + 8;
    uint8_t secret[WELCOME_SECRET];
    const struct secure_parties parties = {
        .caller_ephemeral = c->public_key, .server_ephemeral = ephemeral, .server_key = secret};

    if (!c->greeting || len != WELCOME_BYTES)
        return SECURE_NOTHING;
    if (crypto_kx_client_session_keys(c->rx, c->tx, c->public_key, c->secret_key, ephemeral) != 0 ||
        !secure_unwrap(message, WELCOME_CLEAR, secret, WELCOME_SECRET, c->rx))
        return SECURE_NOTHING;
    if (!secure_verify(secret + KEY_SIZE, &parties))
        return fail_handshake(c, "its signature is wrong: somebody may be intercepting the connection");
    memcpy(c->peer, secret, KEY_SIZE);
    if (!c->accept(c->ctx, c->peer)) {
        char text[KEY_TEXT_SIZE], why[sizeof c->why];

        key_format(c->peer, text);
        snprintf(why, sizeof why, "its key %s is not in the keys file, or lacks the required role", text);
        return fail_handshake(c, why);
    }
    authenticate(c, message, r);
    return SECURE_ANSWER;
}

static const char *why_refused(const struct secure_caller *c, const uint8_t secret[READY_SECRET])
{
    uint64_t group = secure_get_u64(secret + 1), own = c->group != NULL ? *c->group : 0;

    if (group != 0 && own != 0 && group != own)
        return "it now belongs to another group. If it has lost its data directory, stop it and bring the "
               "directory back, or restore a backup";
    if (secret[0] == READY_REFUSED_YOUNG)
        return "it does not know this program's key; an operator can add it: txadmin key add. Its "
               "group is new; if that is unexpected, it has lost its data directory";
    return "it does not know this program's key; an operator can add it: txadmin key add";
}

static enum secure_event take_ready(struct secure_caller *c, const uint8_t *message, size_t len)
{
    uint8_t secret[READY_SECRET];

    if (!c->authenticating || len != READY_BYTES || !secure_unwrap(message, HEAD, secret, READY_SECRET, c->rx))
        return SECURE_NOTHING;
    if (secret[0] != READY_OPEN)
        return fail_handshake(c, why_refused(c, secret));
    if (c->open) {
        c->old = c->link;
        c->has_old = true;
    }
    secure_link_begin(&c->link, secure_get_u64(secret + 1), c->rx, c->tx);
    c->open = true;
    c->authenticating = false;
    c->why[0] = '\0';
    wipe_handshake(c);
    return SECURE_OPENED;
}

static enum secure_event caller_take_data(struct secure_caller *c, uint32_t request, uint8_t *message,
                                          size_t len, struct secure_result *r)
{
    uint64_t id = len < DATA_CLEAR ? 0 : secure_get_u64(message + HEAD);
    struct secure_link *l = c->open && c->link.id == id ? &c->link : &c->old;

    if (id == 0 || l->id != id || secure_link_open(l, request, message, len, &r->len) != SECURE_GENUINE)
        return SECURE_NOTHING;
    r->data = message + DATA_CLEAR;
    return SECURE_DATA;
}

void secure_caller_end(struct secure_caller *c)
{
    c->open = c->has_old = false;
    sodium_memzero(&c->link, sizeof c->link);
    sodium_memzero(&c->old, sizeof c->old);
}

static enum secure_event take_reset(struct secure_caller *c, const uint8_t *message, size_t len)
{
    if (len != RESET_BYTES || !c->open || secure_get_u64(message + HEAD) != c->link.id)
        return SECURE_NOTHING;
    secure_caller_end(c);
    return SECURE_CLOSED;
}

enum secure_event secure_caller_take(struct secure_caller *c, uint32_t request, uint8_t *message, size_t len,
                                     struct secure_result *r)
{
    switch (secure_kind_of(message, len)) {
    case SECURE_KIND_WELCOME:
        return take_welcome(c, message, len, r);
    case SECURE_KIND_READY:
        return take_ready(c, message, len);
    case SECURE_KIND_DATA:
        return caller_take_data(c, request, message, len, r);
    case SECURE_KIND_RESET:
        return take_reset(c, message, len);
    default:
        return SECURE_NOTHING;
    }
}
