/* handshake_internal: what handshake.c and handshake_server.c share: the messages, keys and signatures of the
 * handshake, and the DATA messages. See handshake.h.
 */
#ifndef ASSENT_NET_HANDSHAKE_INTERNAL_H
#define ASSENT_NET_HANDSHAKE_INTERNAL_H

#include <sodium.h>

#include "libtx/shared/net/handshake.h"

enum { SECURE_VERSION = 1 };

enum secure_kind {
    SECURE_KIND_HELLO = 1, /* contains the initiator's ephemeral key */
    /* Contains the handshake's id, the server's ephemeral key, and its encrypted key and signature. */
    SECURE_KIND_WELCOME,
    /* Contains the handshake's id and, encrypted, the initiator's key, its signature and a session to drop. */
    SECURE_KIND_AUTH,
    /* Contains, encrypted, an enum secure_ready and the id of the session or of the refusing group. */
    SECURE_KIND_READY,
    SECURE_KIND_DATA,     /* contains the session's id, the message's number and the encrypted content */
    SECURE_KIND_RESET,    /* contains the id of the session that the server does not know */
    SECURE_KIND_MISMATCH, /* one end uses encryption and the other does not; only channel.c sends this */
};

enum secure_ready { READY_REFUSED = 0, READY_OPEN = 1, READY_REFUSED_YOUNG = 2 };

/* Sizes in bytes. */
enum {
    HEAD = 4, /* the header's bytes: 'S', version, kind, 0 */
    EPHEMERAL = crypto_kx_PUBLICKEYBYTES,
    SIGNATURE = crypto_sign_BYTES,
    TAG = crypto_aead_xchacha20poly1305_ietf_ABYTES,
    HELLO_BYTES = HEAD + EPHEMERAL,
    WELCOME_CLEAR = HEAD + 8 + EPHEMERAL,
    WELCOME_SECRET = KEY_SIZE + SIGNATURE,
    WELCOME_BYTES = WELCOME_CLEAR + WELCOME_SECRET + TAG,
    AUTH_CLEAR = HEAD + 8,
    AUTH_SECRET = KEY_SIZE + SIGNATURE + 8,
    AUTH_BYTES = AUTH_CLEAR + AUTH_SECRET + TAG,
    READY_SECRET = 1 + 8,
    READY_BYTES = HEAD + READY_SECRET + TAG,
    DATA_CLEAR = HEAD + 16,
    RESET_BYTES = HEAD + 8,
};

_Static_assert((int)SECURE_OVERHEAD == (int)DATA_CLEAR + (int)TAG, "what handshake.h promises");
_Static_assert((int)WELCOME_BYTES <= (int)SECURE_HANDSHAKE_MAX, "what handshake.h promises");
_Static_assert((int)EPHEMERAL == (int)KEY_SIZE && crypto_sign_PUBLICKEYBYTES == (int)KEY_SIZE,
               "keys of one size");

/* What a signature covers. */
struct secure_parties {
    const uint8_t *initiator_ephemeral, *server_ephemeral;
    const uint8_t *server_key;
    const uint8_t *initiator_key; /* NULL in the server's signature, because the server does not know it yet */
};
void secure_sign(uint8_t out[SIGNATURE], const struct secure_parties *p, const struct identity *self);
bool secure_verify(const uint8_t signature[SIGNATURE], const struct secure_parties *p);

void secure_head(uint8_t *out, enum secure_kind kind);
/* Returns the message's enum secure_kind, or 0 if its header is invalid or of another version. */
unsigned secure_kind_of(const uint8_t *message, size_t len);
void secure_put_u64(uint8_t *out, uint64_t v);
uint64_t secure_get_u64(const uint8_t *in);

/* Completes a message of the handshake. The caller has written its first `clear` bytes; this appends `secret`,
 * encrypted. */
void secure_wrap(uint8_t *message, size_t clear, const uint8_t *secret, size_t len, const uint8_t key[32]);
/* Decrypts into `secret`. Returns false if the message fails authentication. */
bool secure_unwrap(const uint8_t *message, size_t clear, uint8_t *secret, size_t len, const uint8_t key[32]);

/* Returns the server's rule for a long queue. It skips no HELLO unless the caller notes its reads there. */
struct swamp *secure_server_swamp(struct secure_server *s);

/* Begins a session with the keys from the handshake. */
void secure_link_begin(struct secure_link *l, uint64_t id, const uint8_t rx[32], const uint8_t tx[32]);
/* Returns the size of the message, or 0 if the session has used up its numbers. */
size_t secure_link_seal(struct secure_link *l, uint32_t request, const void *data, size_t len, uint8_t *out);
/* Returns whether either direction has used half of its numbers, so that the initiator must renew the keys. */
bool secure_link_is_worn(const struct secure_link *l);

/* The result of checking a DATA message. */
enum secure_opened { SECURE_GENUINE, SECURE_DUPLICATE, SECURE_FORGED };
/* Decrypts in place. The content is then at message + DATA_CLEAR and has *n bytes. */
enum secure_opened secure_link_open(struct secure_link *l, uint32_t request, uint8_t *message, size_t len,
                                    size_t *n);

#endif
