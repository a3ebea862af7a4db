/* trust: decides during a handshake whether to go on with the other end, and explains a refusal by either end.
 * The caller has entered the library. */
#ifndef ASSENT_NET_TLS_TRUST_H
#define ASSENT_NET_TLS_TRUST_H

#include <openssl/types.h>

#include "libtx/shared/net/tls/session.h"

struct trust {
    struct tls_options options;
    X509_STORE *authorities; /* borrowed; NULL: none */
    char host[256];          /* what the other end's certificate must name; "": it may name anything */
    bool is_identity;        /* the other end's certificate is made from `key` */
    uint8_t key[KEY_SIZE];   /* the other end's, which only a finished handshake has proved */
    char why[TLS_WHY_SIZE];
};

/* Makes the context's sessions use these checks. Each session then needs trust_attach(). */
void trust_install(SSL_CTX *context);
/* `t` must outlive the session. Returns false if memory runs out. */
bool trust_attach(struct trust *t, SSL *session);

/* These two return false, and set `why`, to refuse the other end. */
bool trust_check_protocol(struct trust *t, const SSL *session);
bool trust_check_key(struct trust *t);

/* Sets `why` from OpenSSL's error queue, unless it is set already or the connection has merely ended. */
void trust_explain_failure(struct trust *t, const SSL *session);

#endif
