/* trust: OpenSSL's callbacks for the other end's protocol and certificate, and the texts of refusals. */
#include "libtx/shared/net/tls/trust.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdarg.h>
#include <stdio.h>

#include "libtx/shared/net/tls/certificate.h"
#include "libtx/shared/net/tls/library.h"

#define OTHER_PROTOCOL "it runs 0.12, or is not Assent; upgrade it"

/* The list for ALPN, in which each name follows its length. */
static const uint8_t protocols[] = {8, 'a', 's', 's', 'e', 'n', 't', '/', '1'};

enum refusal {
    REFUSAL_NONE,
    REFUSAL_KEY,
    REFUSAL_NO_AUTHORITY,
    REFUSAL_ISSUER,
    REFUSAL_DATES,
    REFUSAL_HOST,
    REFUSAL_INVALID,
    N_REFUSALS,
};

/* Each cause has an alert of its own, so that the refused end can name it too. */
static const struct {
    int alert;
    int error;        /* any for which OpenSSL sends this alert, because a callback cannot choose the alert */
    const char *text; /* at the end that is refused */
} refusals[N_REFUSALS] = {
    [REFUSAL_KEY] = {SSL_AD_HANDSHAKE_FAILURE, X509_V_ERR_APPLICATION_VERIFICATION,
                     "it does not trust this program's key; add the public key to its keys file"},
    [REFUSAL_NO_AUTHORITY] = {SSL_AD_UNSUPPORTED_CERTIFICATE, X509_V_ERR_INVALID_PURPOSE,
                              "it trusts no authority, and so refuses this program's certificate; set its "
                              "tls_ca, and restart it"},
    [REFUSAL_ISSUER] = {SSL_AD_UNKNOWN_CA, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT,
                        "it does not know the authority of this program's certificate; set tls_cert here, "
                        "with any intermediate certificates, or add the authority to its tls_ca"},
    [REFUSAL_DATES] = {SSL_AD_CERTIFICATE_EXPIRED, X509_V_ERR_CERT_HAS_EXPIRED,
                       "it says that this program's certificate has expired or is not valid yet, or that of an "
                       "authority; renew tls_cert here or its tls_ca, or correct its clock"},
    [REFUSAL_HOST] = {SSL_AD_CERTIFICATE_UNKNOWN, X509_V_ERR_UNNESTED_RESOURCE,
                      "it has called a host that this program's certificate does not name; add that name or "
                      "address to tls_cert"},
    [REFUSAL_INVALID] = {SSL_AD_BAD_CERTIFICATE, X509_V_ERR_CERT_REJECTED,
                         "it says that this program's certificate is invalid, or is a server's without the "
                         "usage serverAuth; check tls_cert with openssl verify"},
};

__attribute__((format(printf, 2, 3))) static void explain(struct trust *t, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(t->why, sizeof t->why, format, args);
    va_end(args);
}

/* The other end's certificate */

static enum refusal refuse_certificate(struct trust *t, int error, int depth)
{
    const char *whose = depth == 0 ? "its certificate" : "an authority of its certificate";
    const char *file = depth == 0 ? "its tls_cert" : "its tls_cert, or tls_ca here";

    if (certificate_lacks_issuer(error)) {
        explain(t,
                "its certificate is not from an authority in tls_ca; set its tls_cert, with any intermediate "
                "certificates, or add its authority here");
        return REFUSAL_ISSUER;
    }
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        explain(t, "%s has expired; renew %s, or correct the clock here", whose, file);
        return REFUSAL_DATES;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        explain(t, "%s is not valid yet; wait, or correct the clock here", whose);
        return REFUSAL_DATES;
    case X509_V_ERR_HOSTNAME_MISMATCH:
        explain(t, "its certificate is for another host; add %.100s to the subjectAltName of its tls_cert",
                t->host);
        return REFUSAL_HOST;
    case X509_V_ERR_INVALID_PURPOSE:
        explain(t, "%s lacks the usage serverAuth; have it issued with that extendedKeyUsage", whose);
        return REFUSAL_INVALID;
    default:
        explain(t, "%s is invalid (%s); check its tls_cert with openssl verify", whose,
                X509_verify_cert_error_string(error));
        return REFUSAL_INVALID;
    }
}

/* With `prefer`, an identity is enough in spite of tls_ca, so that a group can adopt an authority one program
 * at a time. */
static enum refusal judge_identity(struct trust *t)
{
    if (t->authorities != NULL && tls_config_get_mode(t->options.config) != TLS_PREFER)
        return refuse_certificate(t, X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, 0);
    return trust_check_key(t) ? REFUSAL_NONE : REFUSAL_KEY;
}

static enum refusal judge(struct trust *t, X509 *crt, STACK_OF(X509) * others)
{
    int error, depth;

    t->is_identity = certificate_read_identity(crt, t->key);
    if (t->is_identity)
        return judge_identity(t);
    if (t->authorities == NULL) {
        explain(t, "its certificate is not made from a key of Assent; set tls_ca to trust its authority");
        return REFUSAL_NO_AUTHORITY;
    }
    error = certificate_verify(t->authorities, crt, others, t->host, &depth);
    return error == X509_V_OK ? REFUSAL_NONE : refuse_certificate(t, error, depth);
}

/* An initiator runs this before it shows its own certificate. */
static int verify_peer(X509_STORE_CTX *chain, void *unused)
{
    const SSL *session = X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx());
    const enum refusal refusal =
        judge(SSL_get_app_data(session), X509_STORE_CTX_get0_cert(chain), X509_STORE_CTX_get0_untrusted(chain));

    (void)unused;
    ERR_clear_error(); /* SSL_get_error() would take a rejected candidate for a failure of the session */
    X509_STORE_CTX_set_error(chain, refusals[refusal].error);
    return refusal == REFUSAL_NONE;
}

bool trust_check_key(struct trust *t)
{
    const char *why = t->options.distrust != NULL ? t->options.distrust(t->options.ctx, t->key) : NULL;

    if (why != NULL)
        explain(t, "%s", why);
    return why == NULL;
}

/* The other end's protocol */

/* Refuses a caller without ALPN before the handshake has cost anything. */
static int demand_protocol(SSL *session, int *alert, void *unused)
{
    const uint8_t *offered;
    size_t n;

    (void)unused;
    if (SSL_client_hello_get0_ext(session, TLSEXT_TYPE_application_layer_protocol_negotiation, &offered, &n))
        return SSL_CLIENT_HELLO_SUCCESS;
    explain(SSL_get_app_data(session), OTHER_PROTOCOL);
    *alert = SSL_AD_NO_APPLICATION_PROTOCOL;
    return SSL_CLIENT_HELLO_ERROR;
}

static int select_protocol(SSL *session, const uint8_t **out, uint8_t *n_out, const uint8_t *offered,
                           unsigned n, void *unused)
{
    uint8_t *selected;

    (void)unused;
    if (SSL_select_next_proto(&selected, n_out, protocols, sizeof protocols, offered, n) !=
        OPENSSL_NPN_NEGOTIATED) {
        explain(SSL_get_app_data(session), "it asks for another protocol than assent/1; check what it is");
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    }
    *out = selected;
    return SSL_TLSEXT_ERR_OK;
}

/* A server that does not know ALPN ignores it, and finishes the handshake. */
bool trust_check_protocol(struct trust *t, const SSL *session)
{
    const uint8_t *selected;
    unsigned n;

    SSL_get0_alpn_selected(session, &selected, &n);
    if (n == 0)
        explain(t, OTHER_PROTOCOL);
    return n > 0;
}

void trust_install(SSL_CTX *context)
{
    SSL_CTX_set_client_hello_cb(context, demand_protocol, NULL);
    SSL_CTX_set_alpn_select_cb(context, select_protocol, NULL);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(context, verify_peer, NULL);
}

bool trust_attach(struct trust *t, SSL *session)
{
    return SSL_set_app_data(session, t) == 1 && SSL_set_alpn_protos(session, protocols, sizeof protocols) == 0;
}

/* Failures */

/* Only an initiator refuses a key in the handshake. From a server, the same alert has OpenSSL's meaning. */
static void explain_alert(struct trust *t, int alert, bool is_server)
{
    for (size_t i = is_server ? REFUSAL_KEY : REFUSAL_KEY + 1; i < N_REFUSALS; i++) {
        if (refusals[i].alert == alert) {
            explain(t, "%s", refusals[i].text);
            return;
        }
    }
    explain(t, "it has ended TLS (%s); check that no proxy in between handles TLS",
            SSL_alert_desc_string_long(alert));
}

void trust_explain_failure(struct trust *t, const SSL *session)
{
    const unsigned long error = ERR_peek_error();
    const int alert = ERR_GET_REASON(error) - SSL_AD_REASON_OFFSET;

    if (*t->why != '\0' || error == 0 || ERR_GET_REASON(error) == SSL_R_UNEXPECTED_EOF_WHILE_READING)
        return;
    if (ERR_GET_LIB(error) == ERR_LIB_SSL && alert > 0 && alert <= UINT8_MAX)
        explain_alert(t, alert, SSL_is_server(session));
    else
        explain(
            t,
            "TLS has failed: %s. Check that both ends are Assent, and that nothing in between changes the data",
            tls_library_get_reason());
}
