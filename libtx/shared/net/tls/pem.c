/* pem: finds a file's blocks, and lets OpenSSL decode them one by one. On a whole file, OpenSSL does not
 * distinguish a damaged block from the end, and misses blocks that were joined without a line break. */
#include "libtx/shared/net/tls/pem.h"

#include <errno.h>
#include <openssl/pem.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/net/tls/library.h"
#include "libtx/shared/util/key_file.h"

#define DASHES "-----"
#define BEGIN DASHES "BEGIN "
#define END DASHES "END "

enum { PEM_LIMIT = 1 << 20 /* bytes in a file; a system's whole list of authorities has a quarter of that */ };

struct pem {
    char *text;
    size_t size_bytes;
    const char *block, *end; /* the current block; `end` is NULL if it is cut off */
};

/* Moves to the next block. Returns false if there is none, or if it is cut off. */
static bool pem_advance(struct pem *p)
{
    const char *last_line, *dashes;

    p->block = strstr(p->end, BEGIN);
    if (p->block == NULL)
        return false;
    last_line = strstr(p->block, END);
    dashes = last_line != NULL ? strstr(last_line + strlen(END), DASHES) : NULL;
    p->end = dashes != NULL ? dashes + strlen(DASHES) : NULL;
    return p->end != NULL;
}

static bool pem_block_has(const struct pem *p, const char *text)
{
    return memmem(p->block, (size_t)(p->end - p->block), text, strlen(text)) != NULL;
}

static BIO *pem_open_block(const struct pem *p)
{
    return BIO_new_mem_buf(p->block, (int)(p->end - p->block));
}

static bool pem_is_complete(struct pem p)
{
    while (pem_advance(&p))
        continue;
    return p.end != NULL;
}

static int pem_fill(struct pem *p, FILE *f, const char *path, struct tx_error *e)
{
    p->end = p->text = malloc(PEM_LIMIT + 1);
    if (p->text == NULL)
        return err_set(e, TX_ENOMEM, "%s: out of memory", path);
    setbuf(f, NULL); /* stdio would free its copy of a private key without wiping it */
    p->size_bytes = fread(p->text, 1, PEM_LIMIT + 1, f);
    if (ferror(f))
        return err_set(e, TX_EIO, "%s: %s", path, strerror(errno));
    if (p->size_bytes > PEM_LIMIT)
        return err_set(e, TX_EINVAL, "%s: is larger than %d bytes", path, PEM_LIMIT);
    p->text[p->size_bytes] = '\0';
    if (strstr(p->text, BEGIN) == NULL)
        return err_set(e, TX_EINVAL, "%s: has no line -----BEGIN; save it in PEM format, as plain ASCII", path);
    if (!pem_is_complete(*p))
        return err_set(e, TX_EINVAL, "%s: is incomplete, because it lacks its last line, -----END", path);
    return TX_OK;
}

/* The caller releases *p also after an error. */
static int pem_load(struct pem *p, const char *path, bool is_secret, struct tx_error *e)
{
    FILE *f;
    int rc = key_file_open(&f, path, is_secret, e);

    *p = (struct pem){0};
    if (rc != TX_OK)
        return rc;
    rc = pem_fill(p, f, path, e);
    fclose(f);
    return rc;
}

static void pem_release(struct pem *p)
{
    if (p->text != NULL)
        sodium_memzero(p->text, p->size_bytes);
    free(p->text);
}

/* Certificates */

/* The empty passphrase keeps OpenSSL from asking at the terminal. */
static bool decode_certificate(STACK_OF(X509) * to, const struct pem *p)
{
    BIO *from = pem_open_block(p);
    X509 *crt = X509_new_ex(tls_library_get(), NULL);
    const bool ok = from != NULL && crt != NULL && PEM_read_bio_X509_AUX(from, &crt, NULL, "") != NULL &&
                    sk_X509_push(to, crt) > 0;

    if (!ok)
        X509_free(crt);
    BIO_free(from);
    return ok;
}

static int take_certificates(STACK_OF(X509) * to, struct pem *p, const char *path, struct tx_error *e)
{
    unsigned n = 0;

    while (pem_advance(p)) {
        if (!pem_block_has(p, " CERTIFICATE" DASHES))
            continue;
        n++;
        if (!decode_certificate(to, p))
            return err_set(e, TX_EINVAL, "%s: certificate number %u is damaged (%s); copy it again", path, n,
                           tls_library_get_reason());
    }
    return n > 0 ? TX_OK : err_set(e, TX_EINVAL, "%s: has no line " BEGIN "CERTIFICATE" DASHES, path);
}

int pem_read_certificates(STACK_OF(X509) * to, const char *path, struct tx_error *e)
{
    struct pem p;
    int rc = pem_load(&p, path, false, e);

    if (rc == TX_OK)
        rc = take_certificates(to, &p, path, e);
    pem_release(&p);
    return rc;
}

/* Private keys */

static int decode_key(EVP_PKEY **out, const struct pem *p, const char *path, struct tx_error *e)
{
    BIO *from;

    if (pem_block_has(p, BEGIN "ENCRYPTED ") || pem_block_has(p, ",ENCRYPTED"))
        return err_set(e, TX_EINVAL, "%s: has a passphrase; remove that with openssl pkey", path);
    from = pem_open_block(p);
    if (from == NULL)
        return err_set(e, TX_ENOMEM, "%s: out of memory", path);
    *out = PEM_read_bio_PrivateKey_ex(from, NULL, NULL, "", tls_library_get(), NULL);
    BIO_free(from);
    if (*out == NULL)
        return err_set(e, TX_EINVAL,
                       "%s: its key is damaged, or of an unknown kind; check it with openssl pkey", path);
    return TX_OK;
}

static int take_key(EVP_PKEY **out, struct pem *p, const char *path, struct tx_error *e)
{
    while (pem_advance(p)) {
        if (pem_block_has(p, " PRIVATE KEY" DASHES))
            return decode_key(out, p, path, e);
    }
    return err_set(e, TX_EINVAL, "%s: has no private key", path);
}

int pem_read_key(EVP_PKEY **out, const char *path, struct tx_error *e)
{
    struct pem p;
    int rc = pem_load(&p, path, true, e);

    *out = NULL;
    if (rc == TX_OK)
        rc = take_key(out, &p, path, e);
    pem_release(&p);
    return rc;
}
