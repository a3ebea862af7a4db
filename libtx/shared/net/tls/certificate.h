/* certificate: makes and recognizes the certificate of an identity, and verifies those from an authority. The
 * caller has entered the library. */
#ifndef ASSENT_NET_TLS_CERTIFICATE_H
#define ASSENT_NET_TLS_CERTIFICATE_H

#include <openssl/x509.h>
#include <stdbool.h>
#include <time.h>

#include "libtx/shared/protocol/identity.h"

/* Makes the certificate for an Ed25519 key. The caller frees it. NULL: out of memory. */
X509 *certificate_make_identity(EVP_PKEY *key);
/* Returns whether the certificate is an identity's, and then its key in `out`. Only the form decides, so both
 * ends agree on it whatever they trust. The form is: self-issued, Ed25519, and valid from 1970 to 9999. */
bool certificate_read_identity(const X509 *crt, uint8_t out[KEY_SIZE]);

/* Makes the store trust a certificate. */
bool certificate_trust(X509_STORE *authorities, X509 *crt);
/* Verifies a certificate as `openssl verify -partial_chain` does, with `others` as possible intermediates.
 * Unless `host` is "", the certificate must also be a server's, and name that host or address. Returns
 * X509_V_OK or one of OpenSSL's X509_V_ERR. *depth is 0 if the error concerns `crt` itself, and not an issuer.
 */
int certificate_verify(X509_STORE *authorities, X509 *crt, STACK_OF(X509) * others, const char *host,
                       int *depth);
/* Returns whether an error of certificate_verify() means that no authority vouches for the certificate. */
bool certificate_lacks_issuer(int error);
/* Returns the certificate and its issuers, as far as they are known, even if they are invalid. The caller frees
 * the list and its elements. NULL: out of memory. */
STACK_OF(X509) * certificate_find_path(X509_STORE *authorities, X509 *crt, STACK_OF(X509) * others);

/* Converts one of a certificate's dates. Returns -1 if it is malformed. */
time_t certificate_read_date(const ASN1_TIME *date);

#endif
