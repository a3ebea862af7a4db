/* session: runs GnuTLS on a socket, and checks the other end's certificate. */
#include "libtx/shared/net/tls/session.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "libtx/shared/net/tls/credentials.h"

#define PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3:-GROUP-ALL:+GROUP-X25519:+GROUP-SECP256R1:+GROUP-SECP384R1"
#define SERVER_AUTHENTICATION "1.3.6.1.5.5.7.3.1" /* the extended key usage serverAuth */

enum { HANDSHAKE_LIMIT = 1 << 16 /* bytes of all messages in a handshake, with both chains of certificates */ };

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

/* Each cause has an alert of its own, so that both ends can name it. */
static const struct {
    int alert;
    const char *here, *there; /* the texts at the end that refuses, and at the end that is refused */
} refusals[N_REFUSALS] = {
    [REFUSAL_KEY] = {GTLS_A_ACCESS_DENIED, NULL,
                     "it does not trust this program's key; add the public key to its keys file"},
    [REFUSAL_NO_AUTHORITY] = {GTLS_A_UNSUPPORTED_CERTIFICATE,
                              "its certificate is not made from a key of Assent; set tls_ca to trust its "
                              "authority",
                              "it trusts no authority, and so refuses this program's certificate; set its "
                              "tls_ca, and restart it"},
    [REFUSAL_ISSUER] = {GTLS_A_UNKNOWN_CA,
                        "its certificate is not from an authority in tls_ca; set its tls_cert, with any "
                        "intermediate certificates, or add its authority here",
                        "it does not know the authority of this program's certificate; set tls_cert here, "
                        "with any intermediate certificates, or add the authority to its tls_ca"},
    [REFUSAL_DATES] = {GTLS_A_CERTIFICATE_EXPIRED,
                       "its certificate has expired, or is not valid yet; renew its tls_cert, or correct the "
                       "clock here",
                       "it says that this program's certificate has expired, or is not valid yet; renew "
                       "tls_cert, or correct its clock"},
    [REFUSAL_HOST] = {GTLS_A_CERTIFICATE_UNKNOWN,
                      "its certificate is for another host; add the name or address that is used here to its "
                      "tls_cert",
                      "it has called a host that this program's certificate does not name; add that name or "
                      "address to tls_cert"},
    [REFUSAL_INVALID] =
        {GTLS_A_BAD_CERTIFICATE,
         "its certificate is invalid, or lacks the usage serverAuth; check its tls_cert with openssl verify",
         "it says that this program's certificate is invalid, or lacks the usage serverAuth; check tls_cert "
         "with openssl verify"},
};

struct tls {
    struct tls_options options;
    struct gtls_session *session;
    struct tls_credentials *credentials;
    int socket;
    struct buf *out;
    int first_byte; /* -1: none has arrived */
    enum refusal refusal;
    bool has_peer_key;
    uint8_t peer_key[KEY_SIZE];
    char host[256], why[TLS_WHY_SIZE];
};

/* Checking the other end */

/* Returns false unless the certificate has the form of an identity's: its own issuer, with an Ed25519 key. */
static bool take_peer_key(struct tls *t)
{
    unsigned n = 0;
    const struct gtls_datum *chain = gtls.certificate_get_peers(t->session, &n);
    struct gtls_datum x = {0}, y = {0};
    struct gtls_certificate *crt = NULL;
    int curve;

    t->has_peer_key =
        n == 1 && gtls.x509_crt_init(&crt) == 0 && gtls.x509_crt_import(crt, chain, GTLS_X509_FMT_DER) == 0 &&
        gtls.x509_crt_check_issuer(crt, crt) && gtls.x509_crt_get_pk_ecc_raw(crt, &curve, &x, &y) == 0 &&
        curve == GTLS_ECC_CURVE_ED25519 && x.size == KEY_SIZE;
    if (t->has_peer_key)
        memcpy(t->peer_key, x.data, KEY_SIZE);
    (*gtls.free)(x.data);
    (*gtls.free)(y.data);
    gtls.x509_crt_deinit(crt);
    return t->has_peer_key;
}

static enum refusal judge_chain(struct tls *t)
{
    const struct gtls_demand of_server[] = {{GTLS_DT_DNS_HOSTNAME, t->host, 0},
                                            {GTLS_DT_KEY_PURPOSE_OID, SERVER_AUTHENTICATION, 0}};
    unsigned status;

    if (!tls_config_has_authority(t->options.config))
        return REFUSAL_NO_AUTHORITY;
    if (gtls.certificate_verify_peers(t->session, of_server, *t->host != '\0' ? 2 : 0, &status) < 0)
        return REFUSAL_INVALID;
    if ((status & GTLS_CERT_SIGNER_NOT_FOUND) != 0)
        return REFUSAL_ISSUER;
    if ((status & (GTLS_CERT_EXPIRED | GTLS_CERT_NOT_ACTIVATED)) != 0)
        return REFUSAL_DATES;
    if ((status & GTLS_CERT_UNEXPECTED_OWNER) != 0)
        return REFUSAL_HOST;
    return status != 0 ? REFUSAL_INVALID : REFUSAL_NONE;
}

/* With `prefer`, an identity is enough in spite of tls_ca, so that a group can adopt an authority one program
 * at a time. */
static bool accepts_identities(const struct tls_config *c)
{
    return !tls_config_has_authority(c) || tls_config_get_mode(c) == TLS_PREFER;
}

/* An initiator calls this before it shows its own certificate. */
static int verify_peer(struct gtls_session *session)
{
    struct tls *t = gtls.transport_get_ptr(session);
    const struct tls_options *o = &t->options;
    const char *why;

    t->refusal = judge_chain(t);
    why = refusals[t->refusal].here;
    if (t->refusal != REFUSAL_NONE && accepts_identities(o->config) && take_peer_key(t)) {
        why = o->distrust != NULL ? o->distrust(o->ctx, t->peer_key) : NULL;
        t->refusal = why != NULL ? REFUSAL_KEY : REFUSAL_NONE;
    }
    if (t->refusal == REFUSAL_NONE)
        return 0;
    snprintf(t->why, sizeof t->why, "%s", why);
    return GTLS_E_CERTIFICATE_ERROR;
}

static void note_alert(struct tls *t, int alert)
{
    const char *name = gtls.alert_get_name(alert);

    for (size_t i = REFUSAL_NONE + 1; i < N_REFUSALS; i++) {
        if (refusals[i].alert == alert) {
            snprintf(t->why, sizeof t->why, "%s", refusals[i].there);
            return;
        }
    }
    snprintf(t->why, sizeof t->why, "it has ended TLS (%s); check that no proxy in between handles TLS",
             name != NULL ? name : "no reason");
}

/* Records the reason, unless the connection has merely ended. */
static void note_failure(struct tls *t, int rc)
{
    if (*t->why != '\0' || rc == 0 || rc == GTLS_E_PREMATURE_TERMINATION || rc == GTLS_E_PULL_ERROR)
        return;
    if (rc == GTLS_E_FATAL_ALERT_RECEIVED)
        note_alert(t, gtls.alert_get(t->session));
    else
        snprintf(t->why, sizeof t->why, "TLS has failed: %s Both ends need TLS 1.3 and a certificate",
                 gtls.strerror(rc));
}

/* Transport */

static ssize_t pull(void *arg, void *to, size_t want)
{
    struct tls *t = arg;
    ssize_t n = recv(t->socket, to, want, MSG_DONTWAIT);

    if (n > 0 && t->first_byte < 0)
        t->first_byte = *(uint8_t *)to;
    return n;
}

static ssize_t push(void *arg, const void *data, size_t len)
{
    struct tls *t = arg;

    buf_put_bytes(t->out, data, len);
    if (!t->out->failed)
        return (ssize_t)len;
    errno = ENOMEM;
    return -1;
}

/* Sessions */

static bool session_begin(struct tls *t, unsigned end)
{
    /* Without the last flag, an initiator hides a certificate whose issuer the server has not listed. */
    const unsigned flags = GTLS_NONBLOCK | GTLS_NO_TICKETS | GTLS_KEY_SHARE_TOP | GTLS_FORCE_CLIENT_CERT;
    struct gtls_session *session;

    if (gtls.init(&session, flags | end) < 0)
        return false;
    t->session = session;
    gtls.certificate_server_set_request(session, GTLS_CERT_REQUIRE);
    gtls.certificate_send_x509_rdn_sequence(session, true);
    gtls.session_set_verify_function(session, verify_peer);
    gtls.handshake_set_max_packet_length(session, HANDSHAKE_LIMIT);
    gtls.handshake_set_timeout(session, 0);
    gtls.transport_set_ptr(session, t);
    gtls.transport_set_pull_function(session, pull);
    gtls.transport_set_push_function(session, push);
    return gtls.priority_set_direct(session, PRIORITIES, NULL) == 0 &&
           gtls.credentials_set(session, GTLS_CRD_CERTIFICATE, t->credentials->handle) == 0;
}

int tls_new(struct tls **out, const struct tls_options *o, int socket, struct buf *to, const char *host,
            struct tx_error *e)
{
    struct tls *t = malloc(sizeof *t);

    *out = NULL;
    if (t == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    *t = (struct tls){.options = *o, .socket = socket, .out = to, .first_byte = -1};
    snprintf(t->host, sizeof t->host, "%s", host != NULL ? host : "");
    t->credentials = tls_config_take_credentials(o->config);
    if (!session_begin(t, host != NULL ? GTLS_CLIENT : GTLS_SERVER)) {
        tls_free(t);
        return err_set(e, TX_EIO, "GnuTLS cannot begin a session; check that its configuration allows TLS 1.3");
    }
    *out = t;
    return TX_OK;
}

void tls_free(struct tls *t)
{
    if (t == NULL)
        return;
    if (t->session != NULL)
        gtls.deinit(t->session);
    tls_credentials_release(t->credentials);
    free(t);
}

enum tls_progress tls_handshake(struct tls *t)
{
    int rc = gtls.handshake(t->session);

    if (t->first_byte == TLS_FIRST_PLAIN)
        return TLS_NOT_SPOKEN;
    if (rc == 0)
        return TLS_DONE;
    if (!gtls.error_is_fatal(rc))
        return TLS_WAITS;
    note_failure(t, rc);
    if (t->refusal != REFUSAL_NONE)
        (void)gtls.alert_send(t->session, GTLS_AL_FATAL, refusals[t->refusal].alert);
    else
        (void)gtls.alert_send_appropriate(t->session, rc);
    return TLS_FAILED;
}

ssize_t tls_read(struct tls *t, void *to, size_t want)
{
    ssize_t n = gtls.record_recv(t->session, to, want);

    if (n > 0)
        return n;
    if (n < 0 && !gtls.error_is_fatal((int)n))
        return 0;
    note_failure(t, (int)n);
    return -1;
}

bool tls_has_pending(const struct tls *t)
{
    return t != NULL && gtls.record_check_pending(t->session) > 0;
}

/* Joins the parts only if they fit into one record, because GnuTLS keeps the memory for that. */
bool tls_write(struct tls *t, const struct iovec *parts, size_t n)
{
    bool joins = n > 1 && parts[n - 1].iov_len < TLS_RECORD;
    ssize_t sent;

    if (joins)
        gtls.record_cork(t->session);
    for (size_t i = 0; i < n; i++) {
        for (size_t at = 0; at < parts[i].iov_len; at += (size_t)sent) {
            sent = gtls.record_send(t->session, (const uint8_t *)parts[i].iov_base + at, parts[i].iov_len - at);
            if (sent <= 0)
                return false;
        }
    }
    return !joins || gtls.record_uncork(t->session, GTLS_RECORD_WAIT) >= 0;
}

const char *tls_why(const struct tls *t)
{
    return t->why;
}

const uint8_t *tls_peer_key(const struct tls *t)
{
    return t->has_peer_key ? t->peer_key : NULL;
}
