/* proof: signs and verifies a connection's channel binding. */
#include "libtx/shared/net/tls/proof.h"

#include <openssl/ssl.h>
#include <sodium.h>
#include <string.h>

#define BINDING_LABEL "EXPORTER-Channel-Binding"
#define BY_SERVER "assent/1 proof by the server"
#define BY_CALLER "assent/1 proof by the caller"

struct claim {
    char signer[sizeof BY_SERVER];
    uint8_t binding[32], key[KEY_SIZE];
};

_Static_assert(sizeof BY_SERVER == sizeof BY_CALLER, "both texts fill `signer`");
_Static_assert(sizeof(struct proof) == KEY_SIZE + crypto_sign_BYTES, "a proof is sent as it is");

static bool claim_fill(struct claim *c, SSL *session, bool is_by_server, const uint8_t key[KEY_SIZE])
{
    memcpy(c->signer, is_by_server ? BY_SERVER : BY_CALLER, sizeof c->signer);
    memcpy(c->key, key, KEY_SIZE);
    return SSL_export_keying_material(session, c->binding, sizeof c->binding, BINDING_LABEL,
                                      strlen(BINDING_LABEL), (const uint8_t *)"", 0, 1) == 1;
}

bool proof_make(struct proof *out, SSL *session, const struct identity *self)
{
    struct claim c;

    memcpy(out->key, self->public_key, KEY_SIZE);
    return claim_fill(&c, session, SSL_is_server(session), out->key) &&
           crypto_sign_detached(out->signature, NULL, (const uint8_t *)&c, sizeof c, self->secret_key) == 0;
}

bool proof_verify(const struct proof *p, SSL *session)
{
    struct claim c;

    return claim_fill(&c, session, !SSL_is_server(session), p->key) &&
           crypto_sign_verify_detached(p->signature, (const uint8_t *)&c, sizeof c, p->key) == 0;
}
