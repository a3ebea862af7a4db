/* pem: reads certificates and private keys from PEM files. Text between the blocks is ignored, and so are
 * blocks of another kind. The caller has entered the library.
 *
 * Errors begin with the path. TX_EINVAL: the file's content; TX_EREFUSED: its mode; TX_EIO; TX_ENOMEM. */
#ifndef ASSENT_NET_TLS_PEM_H
#define ASSENT_NET_TLS_PEM_H

#include <openssl/x509.h>

#include "libtx/shared/util/err.h"

/* Appends at least one certificate to `to`, which owns them also after an error. */
int pem_read_certificates(STACK_OF(X509) * to, const char *path, struct tx_error *e);
/* Reads the file's first private key, which the caller frees. */
int pem_read_key(EVP_PKEY **out, const char *path, struct tx_error *e);

#endif
