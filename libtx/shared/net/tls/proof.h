/* proof: binds an Assent key to a connection whose certificate is an authority's, and so has another key.
 *
 * The proof is the public key, and its signature over these bytes:
 *
 *     "assent/1 proof by the server" or "assent/1 proof by the caller", with the terminating NUL
 *     the connection's tls-exporter channel binding (RFC 9266)
 *     the public key
 *
 * The binding makes a proof useless on any other connection. Both ends have the same binding, so the text keeps
 * an end from returning the proof that it has received.
 *
 * The caller has entered the library, and the session has finished its handshake. */
#ifndef ASSENT_NET_TLS_PROOF_H
#define ASSENT_NET_TLS_PROOF_H

#include <openssl/types.h>
#include <stdbool.h>

#include "libtx/shared/protocol/identity.h"

struct proof {
    uint8_t key[KEY_SIZE], signature[64];
};

/* Returns false if memory runs out. */
bool proof_make(struct proof *out, SSL *session, const struct identity *self);
/* Returns whether the other end of this session has made the proof. */
bool proof_verify(const struct proof *p, SSL *session);

#endif
