/* tls: sets up a GnuTLS session from a resource's settings, and runs it on a non-blocking socket. */
#include "participant/redis/tls.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/secret_file.h"
#include "libtx/shared/util/textfile.h"

enum { CREDENTIAL_FILES = 7 };

/* Distinguishes the versions of a file. All zero if it is missing. */
struct file_version {
    uint64_t device, inode, size, changed_s, changed_ns;
};

struct redis_credentials {
    gnutls_certificate_credentials_t parsed;
    struct file_version versions[CREDENTIAL_FILES];
    unsigned references;
};

struct redis_tls {
    struct redis_credentials *credentials;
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
    if (s->ssl_ca != NULL && gnutls_certificate_set_x509_trust_file(c, s->ssl_ca, GNUTLS_X509_FMT_PEM) <= 0)
        return err_set(e, TX_EINVAL, "ssl-ca: cannot use the file; name a readable PEM file");
    if (s->ssl_cert != NULL &&
        gnutls_certificate_set_x509_key_file(c, s->ssl_cert, s->ssl_key, GNUTLS_X509_FMT_PEM) < 0)
        return err_set(e, TX_EINVAL,
                       "ssl-cert and ssl-key: name a matching pair of readable PEM files without a passphrase");
    if (s->ssl_ca == NULL && s->ssl_verify) /* comes last, because a failed load is repeated */
        redis_tls_load_default_trust(c);
    return TX_OK;
}

/* GnuTLS does not say where the system's authorities are. An update changes one of the last two directories. */
static void redis_tls_read_versions(const struct redis_settings *s, struct file_version out[CREDENTIAL_FILES])
{
    const char *const paths[CREDENTIAL_FILES] = {s->ssl_ca,
                                                 s->ssl_cert,
                                                 s->ssl_key,
                                                 getenv("SSL_CERT_FILE"),
                                                 getenv("SSL_CERT_DIR"),
                                                 "/etc/ssl/certs",
                                                 "/etc/pki/ca-trust/extracted/pem"};

    for (size_t i = 0; i < CREDENTIAL_FILES; i++) {
        struct stat st;

        if (paths[i] == NULL || stat(paths[i], &st) != 0)
            st = (struct stat){0};
        out[i] = (struct file_version){st.st_dev, st.st_ino, (uint64_t)st.st_size, (uint64_t)st.st_ctim.tv_sec,
                                       (uint64_t)st.st_ctim.tv_nsec};
    }
}

void redis_credentials_release(struct redis_credentials *c)
{
    if (c == NULL || --c->references > 0)
        return;
    gnutls_certificate_free_credentials(c->parsed);
    free(c);
}

int redis_credentials_refresh(struct redis_credentials **c, const struct redis_settings *s, struct tx_error *e)
{
    struct file_version versions[CREDENTIAL_FILES];
    struct redis_credentials *fresh;
    int rc;

    redis_tls_read_versions(s, versions);
    if (*c != NULL && memcmp((*c)->versions, versions, sizeof versions) == 0)
        return TX_OK;
    fresh = memory_require(1, sizeof *fresh, "TLS credentials");
    fresh->references = 1;
    memcpy(fresh->versions, versions, sizeof versions);
    if (gnutls_certificate_allocate_credentials(&fresh->parsed) < 0)
        memory_exhausted("TLS credentials");
    rc = redis_tls_load(fresh->parsed, s, e);
    redis_credentials_release(rc == TX_OK ? *c : fresh);
    if (rc == TX_OK)
        *c = fresh;
    return rc;
}

int redis_tls_start(struct redis_tls **out, struct redis_credentials **credentials,
                    const struct redis_settings *s, const char *host, int fd, struct tx_error *e)
{
    struct redis_tls *t = *out = memory_require(1, sizeof *t, "a TLS session");
    struct in6_addr any;
    bool is_name = inet_pton(AF_INET, host, &any) != 1 && inet_pton(AF_INET6, host, &any) != 1;

    if (gnutls_init(&t->session,
                    GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_FORCE_CLIENT_CERT) < 0)
        memory_exhausted("a TLS session");
    if (secret_file_check_path(s->ssl_key, e) != TX_OK)
        return err_wrap(e, TX_EREFUSED, "ssl-key");
    if (redis_credentials_refresh(credentials, s, e) != TX_OK)
        return e->code;
    t->credentials = *credentials;
    t->credentials->references++;
    if (gnutls_set_default_priority_append(t->session, "-VERS-TLS1.0:-VERS-TLS1.1", NULL, 0) < 0 ||
        gnutls_credentials_set(t->session, GNUTLS_CRD_CERTIFICATE, t->credentials->parsed) < 0 ||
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
    redis_credentials_release(t->credentials);
    free(t);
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
