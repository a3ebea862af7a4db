/* raw_tls: runs OpenSSL on two buffers in memory, and moves their bytes to and from a socket. */
#include "tests/lib/proxies/raw_tls.h"

#include <assert.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <sodium.h>

#include "libtx/shared/net/admission.h"
#include "libtx/shared/protocol/identity.h"
#include "libtx/shared/util/buf.h"

enum { PATIENCE_MS = 30000, CHUNK = 16384 };

static const uint8_t protocol[] = "\10assent/1"; /* for ALPN, with its length */

/* Credentials */

/* OpenSSL does not check that the two halves belong together. */
static EVP_PKEY *key_new(struct world *w, const char *owner, const char *signer)
{
    struct identity public, secret;
    OSSL_PARAM halves[] = {
        OSSL_PARAM_octet_string(OSSL_PKEY_PARAM_PUB_KEY, public.public_key, KEY_SIZE),
        OSSL_PARAM_octet_string(OSSL_PKEY_PARAM_PRIV_KEY, secret.secret_key, crypto_sign_SEEDBYTES),
        OSSL_PARAM_END};
    EVP_PKEY_CTX *maker = EVP_PKEY_CTX_new_from_name(NULL, "ED25519", NULL);
    EVP_PKEY *key = NULL;

    world_identity_load(w, owner, &public);
    world_identity_load(w, signer, &secret);
    if (EVP_PKEY_fromdata_init(maker) == 1)
        (void)EVP_PKEY_fromdata(maker, &key, EVP_PKEY_KEYPAIR, halves);
    EVP_PKEY_CTX_free(maker);
    assert(key != NULL);
    return key;
}

static X509 *certificate_new(struct world *w, const char *owner)
{
    EVP_PKEY *key = key_new(w, owner, owner);
    X509 *crt = X509_new();
    X509_NAME *name = X509_get_subject_name(crt);
    bool ok = X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const uint8_t *)"assent", -1, -1, 0) &&
              X509_set_issuer_name(crt, name) && ASN1_INTEGER_set(X509_get_serialNumber(crt), 1) &&
              ASN1_TIME_set(X509_getm_notBefore(crt), 0) &&
              ASN1_TIME_set_string(X509_getm_notAfter(crt), "99991231235959Z") && X509_set_pubkey(crt, key) &&
              X509_sign(crt, key, NULL);

    assert(ok);
    EVP_PKEY_free(key);
    return crt;
}

static int trust_everybody(X509_STORE_CTX *chain, void *unused)
{
    (void)chain;
    (void)unused;
    return 1;
}

static int select_protocol(SSL *session, const uint8_t **out, uint8_t *n_out, const uint8_t *offered,
                           unsigned n, void *unused)
{
    (void)session;
    (void)offered;
    (void)n;
    (void)unused;
    *out = protocol + 1;
    *n_out = protocol[0];
    return SSL_TLSEXT_ERR_OK;
}

SSL_CTX *raw_tls_credentials_new(struct world *w, const char *owner, const char *signer)
{
    SSL_CTX *c = SSL_CTX_new(TLS_method());
    X509 *crt = certificate_new(w, owner);
    EVP_PKEY *key = key_new(w, owner, signer);
    bool ok = c != NULL && SSL_CTX_use_certificate(c, crt) && SSL_CTX_use_PrivateKey(c, key) &&
              SSL_CTX_set_num_tickets(c, 0) && SSL_CTX_set_alpn_protos(c, protocol, sizeof protocol - 1) == 0;

    assert(ok);
    SSL_CTX_set_verify(c, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_cert_verify_callback(c, trust_everybody, NULL);
    SSL_CTX_set_alpn_select_cb(c, select_protocol, NULL);
    EVP_PKEY_free(key);
    X509_free(crt);
    return c;
}

/* Sending */

void raw_tls_queue(struct raw_tls *t, const void *content, size_t len)
{
    bool ok = SSL_write_ex(t->session, content, len, &len);

    assert(ok);
}

void raw_tls_queue_request(struct raw_tls *t, uint32_t number, const void *content, size_t len)
{
    struct buf frame = {0};

    sp_put_request(&frame, "", number, content, len);
    raw_tls_queue(t, frame.data, frame.len);
    buf_release(&frame);
}

size_t raw_tls_take(struct raw_tls *t, uint8_t *out, size_t size)
{
    size_t n;

    return BIO_read_ex(SSL_get_wbio(t->session), out, size, &n) ? n : 0;
}

bool raw_tls_flush(struct raw_tls *t)
{
    uint8_t bytes[CHUNK];

    for (size_t n; (n = raw_tls_take(t, bytes, sizeof bytes)) > 0;) {
        if (!sp_write(&t->socket, bytes, n))
            return false;
    }
    return true;
}

/* Receiving */

/* Waits for more bytes from the peer, and gives them to OpenSSL. */
static bool fill(struct raw_tls *t)
{
    uint8_t bytes[CHUNK];
    size_t n = sp_read_some(&t->socket, bytes, sizeof bytes, PATIENCE_MS);

    return n > 0 && BIO_write(SSL_get_rbio(t->session), bytes, (int)n) > 0;
}

static bool is_waiting(const struct raw_tls *t)
{
    ERR_clear_error();
    return SSL_want_read(t->session);
}

bool raw_tls_read(struct raw_tls *t, void *out, size_t len)
{
    for (size_t at = 0, n; at < len;) {
        if (SSL_read_ex(t->session, (uint8_t *)out + at, len - at, &n))
            at += n;
        else if (!is_waiting(t) || !fill(t))
            return false;
    }
    return true;
}

int raw_tls_read_verdict(struct raw_tls *t)
{
    uint8_t verdict[ADMISSION_SIZE];

    (void)raw_tls_flush(t);
    return raw_tls_read(t, verdict, sizeof verdict) ? verdict[0] : -1;
}

bool raw_tls_ends_in_silence(struct raw_tls *t)
{
    uint8_t byte;

    if (raw_tls_read(t, &byte, 1))
        return false;
    while (fill(t))
        continue;
    return sp_closed(&t->socket);
}

/* Opening and closing */

static void begin(struct raw_tls *t, SSL_CTX *credentials, int fd, void (*set_role)(SSL *session))
{
    *t = (struct raw_tls){.socket = {.fd = fd}, .session = SSL_new(credentials)};
    assert(t->session != NULL);
    SSL_set_bio(t->session, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    set_role(t->session);
}

static bool shake_hands(struct raw_tls *t)
{
    while (SSL_do_handshake(t->session) != 1) {
        if (!is_waiting(t) || !raw_tls_flush(t) || !fill(t))
            return false;
    }
    return true;
}

size_t raw_tls_make_hello(SSL_CTX *credentials, uint8_t *out, size_t size)
{
    struct raw_tls t;

    begin(&t, credentials, -1, SSL_set_connect_state);
    (void)SSL_do_handshake(t.session);
    size = raw_tls_take(&t, out, size);
    raw_tls_close(&t);
    return size;
}

bool raw_tls_call(struct raw_tls *t, SSL_CTX *credentials, const char *address)
{
    begin(t, credentials, sp_socket_connect(address), SSL_set_connect_state);
    return shake_hands(t);
}

bool raw_tls_answer(struct raw_tls *t, SSL_CTX *credentials, int fd)
{
    begin(t, credentials, fd, SSL_set_accept_state);
    return shake_hands(t);
}

void raw_tls_close(struct raw_tls *t)
{
    SSL_free(t->session);
    t->session = NULL;
    sp_close(&t->socket);
}
