/* http_tls: the certificate and key of the HTTP endpoint. It follows the files when they are replaced.
 *
 * libmicrohttpd cannot change its certificate, so each session gets its credentials from here. Only one thread
 * at a time may use an http_tls and its credentials. */
#ifndef ASSENT_DAEMON_HTTP_TLS_H
#define ASSENT_DAEMON_HTTP_TLS_H

#include "libtx/shared/util/err.h"

/* TLS 1.2 or later, in the notation of GnuTLS. */
#define HTTP_TLS_PRIORITIES "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"

enum { HTTP_TLS_PEM_LIMIT = 64 << 10 /* bytes of a chain, or of a key */ };

struct http_tls;
struct http_credentials;

/* Loads the files, and borrows their paths. The message names the setting. TX_EINVAL: not PEM, an encrypted
 * key, or a key of another certificate; TX_EREFUSED: the key is not private; TX_EIO; TX_ENOMEM. */
int http_tls_open(struct http_tls **out, const char *cert_path, const char *key_path, struct tx_error *e);
/* Accepts NULL. */
void http_tls_close(struct http_tls *t);

/* The chain and the key in use, as PEM. They are valid until the next http_tls_attach(). */
const char *http_tls_cert(const struct http_tls *t);
const char *http_tls_key(const struct http_tls *t);

/* Gives a gnutls_session_t the newest usable credentials, before its handshake. If the files have changed and
 * are unusable, it logs that and keeps the previous ones. Release the result when the session has ended.
 * Returns NULL if memory runs out. */
struct http_credentials *http_tls_attach(struct http_tls *t, void *session);
/* Accepts NULL. */
void http_credentials_release(struct http_credentials *c);

#endif
