/* session_internal: what config.c needs of a session. */
#ifndef ASSENT_NET_TLS_SESSION_INTERNAL_H
#define ASSENT_NET_TLS_SESSION_INTERNAL_H

#include <openssl/types.h>

#include "libtx/shared/net/tls/session.h"

/* Runs a handshake in memory, in which both ends use `credentials` and trust `authorities`, and the initiator
 * calls `host`. The caller has entered the library. TX_EREFUSED, with the reason of one end; TX_ENOMEM. */
int tls_try_handshake(struct tls_config *config, struct tls_credentials *credentials, X509_STORE *authorities,
                      const char *host, struct tx_error *e);

#endif
