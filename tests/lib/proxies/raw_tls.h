/* raw_tls: one end of a connection, written directly on OpenSSL, for tests that must send what Assent's
 * programs would not. It trusts every peer. Records are queued until raw_tls_flush(), so a test can take and
 * change them. A function that reads gives up after 30 seconds of silence. */
#ifndef ASSENT_TESTS_RAW_TLS_H
#define ASSENT_TESTS_RAW_TLS_H

#include <openssl/ssl.h>

#include "tests/lib/proxies/sp.h"
#include "tests/lib/world/world.h"

struct raw_tls {
    struct sp socket;
    SSL *session;
};

/* Returns credentials that show the certificate of the identity `owner`, and sign the handshake with the secret
 * of `signer`. Threads may share them. Free them with SSL_CTX_free(). */
SSL_CTX *raw_tls_credentials_new(struct world *w, const char *owner, const char *signer);
/* Writes a caller's first record to `out`, and returns its length. */
size_t raw_tls_make_hello(SSL_CTX *credentials, uint8_t *out, size_t size);

/* These two return whether this end has finished the handshake. Close `t` in either case. A caller's last
 * records stay queued, so the server has not seen its certificate yet. */
bool raw_tls_call(struct raw_tls *t, SSL_CTX *credentials, const char *address);
bool raw_tls_answer(struct raw_tls *t, SSL_CTX *credentials, int fd);
void raw_tls_close(struct raw_tls *t);

void raw_tls_queue(struct raw_tls *t, const void *content, size_t len);
/* Queues a frame with this request, in one record if it fits. */
void raw_tls_queue_request(struct raw_tls *t, uint32_t number, const void *content, size_t len);
/* Moves the queued records to `out` instead of sending them. Returns their length. */
size_t raw_tls_take(struct raw_tls *t, uint8_t *out, size_t size);
/* Returns false if the peer has closed, or reads nothing for a second. */
bool raw_tls_flush(struct raw_tls *t);

/* Reads exactly `len` bytes of content. */
bool raw_tls_read(struct raw_tls *t, void *out, size_t len);
/* Flushes, and returns the server's verdict, an enum admission; -1 if it sends none. */
int raw_tls_read_verdict(struct raw_tls *t);
/* Returns true if the peer closes the connection without sending any further content. */
bool raw_tls_ends_in_silence(struct raw_tls *t);

#endif
