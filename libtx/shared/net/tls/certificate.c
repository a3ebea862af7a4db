/* certificate: the rules for X.509. */
#include "libtx/shared/net/tls/certificate.h"

#include <openssl/x509v3.h>
#include <string.h>

#include "libtx/shared/net/tls/library.h"
#include "libtx/shared/util/clock.h"

#define NEVER ((time_t)253402300799) /* the last second of 9999 (RFC 5280, section 4.1.2.5) */

time_t certificate_read_date(const ASN1_TIME *date)
{
    struct tm fields;

    return ASN1_TIME_to_tm(date, &fields) == 1 ? timegm(&fields) : -1;
}

/* Identities */

static bool fill_identity(X509 *crt, EVP_PKEY *key)
{
    X509_NAME *name = X509_get_subject_name(crt);

    return X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const uint8_t *)"assent", -1, -1, 0) &&
           X509_set_issuer_name(crt, name) && ASN1_INTEGER_set(X509_get_serialNumber(crt), 1) &&
           ASN1_TIME_set(X509_getm_notBefore(crt), 0) && ASN1_TIME_set(X509_getm_notAfter(crt), NEVER) &&
           X509_set_pubkey(crt, key) && X509_sign(crt, key, NULL) > 0;
}

X509 *certificate_make_identity(EVP_PKEY *key)
{
    X509 *crt = X509_new_ex(tls_library_get(), NULL);

    if (crt != NULL && fill_identity(crt, key))
        return crt;
    X509_free(crt);
    return NULL;
}

bool certificate_read_identity(const X509 *crt, uint8_t out[KEY_SIZE])
{
    const EVP_PKEY *key = X509_get0_pubkey(crt);
    size_t size = KEY_SIZE;

    return certificate_read_date(X509_get0_notBefore(crt)) == 0 &&
           certificate_read_date(X509_get0_notAfter(crt)) == NEVER &&
           X509_NAME_cmp(X509_get_subject_name(crt), X509_get_issuer_name(crt)) == 0 && key != NULL &&
           EVP_PKEY_is_a(key, "ED25519") && EVP_PKEY_get_raw_public_key(key, out, &size) && size == KEY_SIZE;
}

/* Authorities */

/* Chooses among authorities of the same name by the signature. OpenSSL would take the first, unless the
 * certificate names its issuer's key. The other end's own candidates get no such check, because a long list of
 * them would cost a signature for each pair. A missing usage is left to the verification, which names it. */
static int is_issuer(X509_STORE_CTX *chain, X509 *crt, X509 *candidate)
{
    const int error = X509_check_issued(candidate, crt);

    if (error != X509_V_OK && error != X509_V_ERR_KEYUSAGE_NO_CERTSIGN)
        return 0;
    return sk_X509_find(X509_STORE_CTX_get0_untrusted(chain), candidate) >= 0 ||
           X509_verify(crt, X509_get0_pubkey(candidate)) == 1;
}

bool certificate_trust(X509_STORE *authorities, X509 *crt)
{
    X509_STORE_set_check_issued(authorities, is_issuer);
    return X509_STORE_add_cert(authorities, crt) == 1;
}

/* Returns the finished verification, which the caller frees. NULL: out of memory. */
static X509_STORE_CTX *run_verification(X509_STORE *authorities, X509 *crt, STACK_OF(X509) * others,
                                        unsigned long flags)
{
    X509_STORE_CTX *chain = X509_STORE_CTX_new_ex(tls_library_get(), NULL);

    if (chain == NULL || X509_STORE_CTX_init(chain, authorities, crt, others) != 1) {
        X509_STORE_CTX_free(chain);
        return NULL;
    }
    X509_STORE_CTX_set_flags(chain, flags);
    X509_STORE_CTX_set_time(chain, 0, (time_t)(clock_wall_ms() / 1000));
    if (X509_verify_cert(chain) == 1)
        X509_STORE_CTX_set_error(chain, X509_V_OK);
    else if (X509_STORE_CTX_get_error(chain) == X509_V_OK)
        X509_STORE_CTX_set_error(chain, X509_V_ERR_UNSPECIFIED);
    return chain;
}

static int check_host(X509 *crt, const char *host)
{
    const int has_address = X509_check_ip_asc(crt, host, 0), is_no_address = -2;
    size_t len = strlen(host);

    if (has_address != is_no_address)
        return has_address == 1 ? X509_V_OK : X509_V_ERR_HOSTNAME_MISMATCH;
    if (len > 1 && host[len - 1] == '.') /* certificates leave out the root's dot */
        len--;
    return X509_check_host(crt, host, len, 0, NULL) == 1 ? X509_V_OK : X509_V_ERR_HOSTNAME_MISMATCH;
}

/* A certificate that lists no usages has them all. */
static int check_server(STACK_OF(X509) * path, const char *host, int *depth)
{
    for (*depth = 0; *depth < sk_X509_num(path); (*depth)++) {
        if ((X509_get_extended_key_usage(sk_X509_value(path, *depth)) & (XKU_SSL_SERVER | XKU_ANYEKU)) == 0)
            return X509_V_ERR_INVALID_PURPOSE;
    }
    *depth = 0;
    return check_host(sk_X509_value(path, 0), host);
}

int certificate_verify(X509_STORE *authorities, X509 *crt, STACK_OF(X509) * others, const char *host,
                       int *depth)
{
    X509_STORE_CTX *chain = run_verification(authorities, crt, others, X509_V_FLAG_PARTIAL_CHAIN);
    int error;

    *depth = 0;
    if (chain == NULL)
        return X509_V_ERR_OUT_OF_MEM;
    error = X509_STORE_CTX_get_error(chain);
    *depth = X509_STORE_CTX_get_error_depth(chain);
    if (error == X509_V_OK && *host != '\0')
        error = check_server(X509_STORE_CTX_get0_chain(chain), host, depth);
    X509_STORE_CTX_free(chain);
    return error;
}

bool certificate_lacks_issuer(int error)
{
    return error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT ||
           error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY ||
           error == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT || error == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN;
}

STACK_OF(X509) * certificate_find_path(X509_STORE *authorities, X509 *crt, STACK_OF(X509) * others)
{
    X509_STORE_CTX *chain = run_verification(authorities, crt, others, 0);
    STACK_OF(X509) *path = chain != NULL ? X509_STORE_CTX_get1_chain(chain) : NULL;

    X509_STORE_CTX_free(chain);
    return path;
}
