/* gnutls: the part of GnuTLS that Assent uses, loaded when a program first asks for TLS.
 *
 * These declarations stand in for the library's headers, so that a build needs none. They belong to the ABI of
 * libgnutls.so.30, and a unit test compares the constants with the real headers. */
#ifndef ASSENT_NET_TLS_GNUTLS_H
#define ASSENT_NET_TLS_GNUTLS_H

#include <stddef.h>
#include <sys/types.h>
#include <time.h>

#include "libtx/shared/util/err.h"

/* Each is GNUTLS_NAME in the library, and GTLS_NAME here. */
#define GTLS_CONSTANTS(C)                 \
    C(SERVER, 1)                          \
    C(CLIENT, 2)                          \
    C(NONBLOCK, 8)                        \
    C(FORCE_CLIENT_CERT, 512)             \
    C(NO_TICKETS, 1024)                   \
    C(KEY_SHARE_TOP, 2048)                \
    C(CRD_CERTIFICATE, 1)                 \
    C(CERT_REQUIRE, 2)                    \
    C(X509_FMT_DER, 0)                    \
    C(X509_FMT_PEM, 1)                    \
    C(ECC_CURVE_ED25519, 7)               \
    C(DIG_SHA512, 8)                      \
    C(CERTIFICATE_SKIP_KEY_CERT_MATCH, 1) \
    C(RECORD_WAIT, 1)                     \
    C(CERT_SIGNER_NOT_FOUND, 64)          \
    C(CERT_NOT_ACTIVATED, 512)            \
    C(CERT_EXPIRED, 1024)                 \
    C(CERT_UNEXPECTED_OWNER, 16384)       \
    C(DT_DNS_HOSTNAME, 1)                 \
    C(DT_KEY_PURPOSE_OID, 2)              \
    C(AL_FATAL, 2)                        \
    C(A_BAD_CERTIFICATE, 42)              \
    C(A_UNSUPPORTED_CERTIFICATE, 43)      \
    C(A_CERTIFICATE_EXPIRED, 45)          \
    C(A_CERTIFICATE_UNKNOWN, 46)          \
    C(A_UNKNOWN_CA, 48)                   \
    C(A_ACCESS_DENIED, 49)                \
    C(E_FATAL_ALERT_RECEIVED, -12)        \
    C(E_DECRYPTION_FAILED, -24)           \
    C(E_CERTIFICATE_ERROR, -43)           \
    C(E_PULL_ERROR, -54)                  \
    C(E_CERTIFICATE_KEY_MISMATCH, -60)    \
    C(E_PREMATURE_TERMINATION, -110)

#define GTLS_ENUMERATOR(name, value) GTLS_##name = (value),
enum { GTLS_CONSTANTS(GTLS_ENUMERATOR) };

struct gtls_certificate;
struct gtls_credentials;
struct gtls_key;
struct gtls_session;

struct gtls_datum {
    unsigned char *data;
    unsigned size;
};

/* gnutls_typed_vdata_st */
struct gtls_demand {
    int type;
    const char *text;
    unsigned size; /* 0: `text` ends with a NUL */
};

/* Each is gnutls_NAME in the library. */
/* clang-format off */
#define GTLS_FUNCTIONS(F) \
    F(int, alert_get, (struct gtls_session *)) \
    F(const char *, alert_get_name, (int)) \
    F(int, alert_send, (struct gtls_session *, int level, int alert)) \
    F(int, alert_send_appropriate, (struct gtls_session *, int error)) \
    F(int, certificate_allocate_credentials, (struct gtls_credentials **)) \
    F(void, certificate_free_credentials, (struct gtls_credentials *)) \
    F(int, certificate_get_crt_raw, (struct gtls_credentials *, unsigned, unsigned, struct gtls_datum *)) \
    F(const struct gtls_datum *, certificate_get_peers, (struct gtls_session *, unsigned *n)) \
    F(void, certificate_send_x509_rdn_sequence, (struct gtls_session *, int omits)) \
    F(void, certificate_server_set_request, (struct gtls_session *, int request)) \
    F(void, certificate_set_flags, (struct gtls_credentials *, unsigned)) \
    F(int, certificate_set_x509_key, \
      (struct gtls_credentials *, struct gtls_certificate **, int n, struct gtls_key *)) \
    F(int, certificate_set_x509_key_mem, \
      (struct gtls_credentials *, const struct gtls_datum *chain, const struct gtls_datum *key, int format)) \
    F(int, certificate_set_x509_trust_mem, (struct gtls_credentials *, const struct gtls_datum *, int format)) \
    F(int, certificate_verify_peers, \
      (struct gtls_session *, const struct gtls_demand *, unsigned n, unsigned *status)) \
    F(const char *, check_version, (const char *)) \
    F(int, credentials_set, (struct gtls_session *, int type, void *)) \
    F(void, deinit, (struct gtls_session *)) \
    F(int, error_is_fatal, (int)) \
    F(int, global_init, (void)) \
    F(int, handshake, (struct gtls_session *)) \
    F(void, handshake_set_max_packet_length, (struct gtls_session *, size_t)) \
    F(void, handshake_set_timeout, (struct gtls_session *, unsigned ms)) \
    F(int, init, (struct gtls_session **, unsigned flags)) \
    F(int, priority_set_direct, (struct gtls_session *, const char *, const char **error_at)) \
    F(size_t, record_check_pending, (struct gtls_session *)) \
    F(void, record_cork, (struct gtls_session *)) \
    F(ssize_t, record_recv, (struct gtls_session *, void *, size_t)) \
    F(ssize_t, record_send, (struct gtls_session *, const void *, size_t)) \
    F(int, record_uncork, (struct gtls_session *, unsigned flags)) \
    F(void, session_set_verify_function, (struct gtls_session *, int (*)(struct gtls_session *))) \
    F(const char *, strerror, (int)) \
    F(void *, transport_get_ptr, (struct gtls_session *)) \
    F(void, transport_set_ptr, (struct gtls_session *, void *)) \
    F(void, transport_set_pull_function, (struct gtls_session *, ssize_t (*)(void *, void *, size_t))) \
    F(void, transport_set_push_function, (struct gtls_session *, ssize_t (*)(void *, const void *, size_t))) \
    F(unsigned, x509_crt_check_issuer, (struct gtls_certificate *, struct gtls_certificate *issuer)) \
    F(void, x509_crt_deinit, (struct gtls_certificate *)) \
    F(time_t, x509_crt_get_expiration_time, (struct gtls_certificate *)) \
    F(int, x509_crt_get_pk_ecc_raw, \
      (struct gtls_certificate *, int *curve, struct gtls_datum *x, struct gtls_datum *y)) \
    F(int, x509_crt_import, (struct gtls_certificate *, const struct gtls_datum *, int format)) \
    F(int, x509_crt_init, (struct gtls_certificate **)) \
    F(int, x509_crt_set_activation_time, (struct gtls_certificate *, time_t)) \
    F(int, x509_crt_set_dn, (struct gtls_certificate *, const char *, const char **error_at)) \
    F(int, x509_crt_set_expiration_time, (struct gtls_certificate *, time_t)) \
    F(int, x509_crt_set_key, (struct gtls_certificate *, struct gtls_key *)) \
    F(int, x509_crt_set_serial, (struct gtls_certificate *, const void *, size_t)) \
    F(int, x509_crt_set_version, (struct gtls_certificate *, unsigned)) \
    F(int, x509_crt_sign2, \
      (struct gtls_certificate *, struct gtls_certificate *issuer, struct gtls_key *, int digest, unsigned)) \
    F(void, x509_privkey_deinit, (struct gtls_key *)) \
    F(int, x509_privkey_import_ecc_raw, \
      (struct gtls_key *, int curve, const struct gtls_datum *x, const struct gtls_datum *y, \
       const struct gtls_datum *secret)) \
    F(int, x509_privkey_init, (struct gtls_key **))
/* clang-format on */

#define GTLS_FIELD(result, name, parameters)                        \
    result(*name) parameters; /* NOLINT(bugprone-macro-parentheses) \
                               */

struct gtls_library {
    GTLS_FUNCTIONS(GTLS_FIELD)
    void (**free)(void *); /* the library exports this one as a variable */
};

/* Valid once gtls_load() has succeeded. */
extern struct gtls_library gtls;

/* Loads the library once, for the rest of the process. Any thread may call it. TX_EIO. */
int gtls_load(struct tx_error *e);

#endif
