/* tls: TLS for the connection, if hiredis has it; see driver.h. */
#include "participant/redis/driver.h"

#ifdef ASSENT_REDIS_TLS

#include <hiredis/hiredis_ssl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

/* Returns the keyword whose file is unusable, or NULL. Each connection reads the files again, so that a renewed
 * certificate needs no restart. */
static const char *redis_tls_load(const struct redis_settings *s, SSL_CTX *tls)
{
    static char no_passphrase[] = ""; /* otherwise OpenSSL asks the terminal for one */

    SSL_CTX_set_default_passwd_cb_userdata(tls, no_passphrase);
    if ((s->ssl_ca != NULL ? SSL_CTX_load_verify_locations(tls, s->ssl_ca, NULL)
                           : SSL_CTX_set_default_verify_paths(tls)) != 1)
        return "ssl-ca";
    if (s->ssl_cert != NULL && SSL_CTX_use_certificate_chain_file(tls, s->ssl_cert) != 1)
        return "ssl-cert";
    if (s->ssl_key != NULL && SSL_CTX_use_PrivateKey_file(tls, s->ssl_key, SSL_FILETYPE_PEM) != 1)
        return "ssl-key";
    return NULL;
}

/* hiredis's own setup does not compare the certificate with the host's name. */
static bool redis_tls_expect_host(SSL *session, char *host)
{
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session), host) == 1)
        return true;
    return SSL_set1_host(session, host) == 1 && SSL_set_tlsext_host_name(session, host) == 1;
}

int redis_tls_start(const struct redis_settings *s, char *host, redisContext *context, struct tx_error *e)
{
    SSL_CTX *tls = SSL_CTX_new(TLS_client_method());
    const char *unusable = tls != NULL ? redis_tls_load(s, tls) : NULL;
    SSL *session = tls != NULL ? SSL_new(tls) : NULL;
    int rc = TX_OK;

    SSL_CTX_free(tls);
    if (unusable != NULL)
        rc = err_set(e, TX_EINVAL, "%s: cannot use the file; name a readable PEM file without a passphrase",
                     unusable);
    else if (session == NULL || SSL_set_min_proto_version(session, TLS1_2_VERSION) != 1 ||
             (context != NULL && !redis_tls_expect_host(session, host)))
        rc = err_set(e, TX_EINVAL, "cannot set up TLS for this host");
    ERR_clear_error();
    if (rc == TX_OK && context != NULL) {
        SSL_set_verify(session, s->ssl_verify ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, NULL);
        if (redisInitiateSSL(context, session) == REDIS_OK)
            return TX_OK; /* the context owns the session now */
        rc = err_set(e, TX_EUNREACHABLE, "%s", context->errstr);
    }
    SSL_free(session);
    return rc;
}

#else

int redis_tls_start(const struct redis_settings *s, char *host, redisContext *context, struct tx_error *e)
{
    (void)s;
    (void)host;
    (void)context;
    return err_set(
        e, TX_EINVAL,
        "this txagentd was built with a hiredis that has no TLS. Build it with hiredis_ssl, or remove "
        "the ssl settings and connect through a unix_socket or a TLS tunnel");
}

#endif
