/* tls: sets up a GnuTLS session from a resource's settings, and runs it on a non-blocking socket. */
#include "participant/redis/tls.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/textfile.h"

struct redis_tls {
    gnutls_certificate_credentials_t credentials;
    gnutls_session_t session;
    gnutls_typed_vdata_st expected[2]; /* what the server's certificate must match; the session borrows it */
};

/* Without ssl-ca, the system's authorities count. OpenSSL's variables replace them, as they do for redis-cli.
 */
static void redis_tls_load_default_trust(gnutls_certificate_credentials_t c)
{
    const char *file = getenv("SSL_CERT_FILE"), *directory = getenv("SSL_CERT_DIR");

    if (file != NULL && textfile_check_rereadable(file, NULL) == TX_OK)
        (void)gnutls_certificate_set_x509_trust_file(c, file, GNUTLS_X509_FMT_PEM);
    if (directory != NULL)
        (void)gnutls_certificate_set_x509_trust_dir(c, directory, GNUTLS_X509_FMT_PEM);
    if (file == NULL || directory == NULL)
        (void)gnutls_certificate_set_x509_system_trust(c);
}

static int redis_tls_load(gnutls_certificate_credentials_t c, const struct redis_settings *s,
                          struct tx_error *e)
{
    const char *const files[][2] = {{"ssl-ca", s->ssl_ca}, {"ssl-cert", s->ssl_cert}, {"ssl-key", s->ssl_key}};

    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        if (textfile_check_rereadable(files[i][1], e) != TX_OK)
            return err_wrap(e, TX_EINVAL, "%s", files[i][0]);
    }
    if (s->ssl_ca == NULL && s->ssl_verify)
        redis_tls_load_default_trust(c);
    if (s->ssl_ca != NULL && gnutls_certificate_set_x509_trust_file(c, s->ssl_ca, GNUTLS_X509_FMT_PEM) <= 0)
        return err_set(e, TX_EINVAL, "ssl-ca: cannot use the file; name a readable PEM file");
    if (s->ssl_cert != NULL &&
        gnutls_certificate_set_x509_key_file(c, s->ssl_cert, s->ssl_key, GNUTLS_X509_FMT_PEM) < 0)
        return err_set(e, TX_EINVAL,
                       "ssl-cert and ssl-key: name a matching pair of readable PEM files without a passphrase");
    return TX_OK;
}

int redis_tls_start(struct redis_tls **out, const struct redis_settings *s, const char *host, int fd,
                    struct tx_error *e)
{
    struct redis_tls *t = *out = memory_require(1, sizeof *t, "a TLS session");
    struct in6_addr any;
    bool is_name = inet_pton(AF_INET, host, &any) != 1 && inet_pton(AF_INET6, host, &any) != 1;

    if (gnutls_certificate_allocate_credentials(&t->credentials) < 0 ||
        gnutls_init(&t->session,
                    GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_FORCE_CLIENT_CERT) < 0)
        memory_exhausted("a TLS session");
    if (redis_tls_load(t->credentials, s, e) != TX_OK)
        return e->code;
    if (gnutls_set_default_priority_append(t->session, "-VERS-TLS1.0:-VERS-TLS1.1", NULL, 0) < 0 ||
        gnutls_credentials_set(t->session, GNUTLS_CRD_CERTIFICATE, t->credentials) < 0 ||
        (is_name && gnutls_server_name_set(t->session, GNUTLS_NAME_DNS, host, strlen(host)) < 0))
        return err_set(e, TX_EINVAL, "cannot set up TLS for host %s", host);
    t->expected[0] = (gnutls_typed_vdata_st){GNUTLS_DT_DNS_HOSTNAME, (unsigned char *)host, 0};
    t->expected[1] =
        (gnutls_typed_vdata_st){GNUTLS_DT_KEY_PURPOSE_OID, (unsigned char *)GNUTLS_KP_TLS_WWW_SERVER, 0};
    if (s->ssl_verify)
        gnutls_session_set_verify_cert2(t->session, t->expected, 2, 0);
    gnutls_transport_set_int(t->session, fd);
    return TX_OK;
}

void redis_tls_end(struct redis_tls *t)
{
    if (t == NULL)
        return;
    gnutls_deinit(t->session);
    gnutls_certificate_free_credentials(t->credentials);
    free(t);
}

int redis_tls_check(const struct redis_settings *s, struct tx_error *e)
{
    struct redis_tls *t;
    int rc = redis_tls_start(&t, s, "localhost", -1, e);

    redis_tls_end(t);
    return rc;
}

static ssize_t redis_tls_convert_result(const struct redis_tls *t, ssize_t n, struct tx_error *e)
{
    if (n > 0)
        return n;
    switch (n) {
    case 0:
    case GNUTLS_E_PREMATURE_TERMINATION:
        return err_set(e, TX_EUNREACHABLE, REDIS_CLOSED_TEXT);
    case GNUTLS_E_PULL_ERROR:
    case GNUTLS_E_PUSH_ERROR:
        return err_set(e, TX_EUNREACHABLE, "%s", strerror(errno));
    case GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR:
        return err_set(e, TX_EUNREACHABLE,
                       "TLS failed; check that the server's certificate matches ssl-ca and the host's name");
    case GNUTLS_E_FATAL_ALERT_RECEIVED:
        return err_set(e, TX_EUNREACHABLE, "the server ended TLS with alert %d; check ssl-cert and ssl-key",
                       (int)gnutls_alert_get(t->session));
    default:
        return gnutls_error_is_fatal((int)n)
                   ? err_set(e, TX_EUNREACHABLE, "TLS failed: %s", gnutls_strerror((int)n))
                   : 0;
    }
}

int redis_tls_handshake(struct redis_tls *t, struct tx_error *e)
{
    int rc = gnutls_handshake(t->session);

    if (rc == 0)
        return REDIS_TLS_DONE;
    if (redis_tls_convert_result(t, rc, e) < 0)
        return TX_EUNREACHABLE;
    return gnutls_record_get_direction(t->session) == 0 ? REDIS_TLS_READS : REDIS_TLS_WRITES;
}

ssize_t redis_tls_send(struct redis_tls *t, const void *bytes, size_t size, struct tx_error *e)
{
    return redis_tls_convert_result(t, gnutls_record_send(t->session, bytes, size), e);
}

ssize_t redis_tls_recv(struct redis_tls *t, void *bytes, size_t size, struct tx_error *e)
{
    return redis_tls_convert_result(t, gnutls_record_recv(t->session, bytes, size), e);
}
