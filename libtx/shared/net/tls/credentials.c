/* credentials: reads PEM files, or makes a certificate from an identity. */
#include "libtx/shared/net/tls/credentials.h"

#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/key_file.h"

enum { PEM_LIMIT = 1 << 20 /* bytes in a file; a system's whole list of authorities has a quarter of that */ };

static bool add_identity(struct gtls_credentials *to, const struct identity *self)
{
    const struct gtls_datum public_key = {(uint8_t *)(uintptr_t)self->public_key, KEY_SIZE};
    const struct gtls_datum seed = {(uint8_t *)(uintptr_t)self->secret_key, crypto_sign_SEEDBYTES};
    const time_t never = -1;
    struct gtls_certificate *crt = NULL;
    struct gtls_key *key = NULL;
    bool ok;

    gtls.certificate_set_flags(to, GTLS_CERTIFICATE_SKIP_KEY_CERT_MATCH);
    ok = gtls.x509_privkey_init(&key) == 0 && gtls.x509_crt_init(&crt) == 0 &&
         gtls.x509_privkey_import_ecc_raw(key, GTLS_ECC_CURVE_ED25519, &public_key, NULL, &seed) == 0 &&
         gtls.x509_crt_set_version(crt, 3) == 0 && gtls.x509_crt_set_serial(crt, "\1", 1) == 0 &&
         gtls.x509_crt_set_dn(crt, "CN=assent", NULL) == 0 && gtls.x509_crt_set_activation_time(crt, 0) == 0 &&
         gtls.x509_crt_set_expiration_time(crt, never) == 0 && gtls.x509_crt_set_key(crt, key) == 0 &&
         gtls.x509_crt_sign2(crt, crt, key, GTLS_DIG_SHA512, 0) == 0 &&
         gtls.certificate_set_x509_key(to, &crt, 1, key) >= 0;
    gtls.x509_crt_deinit(crt);
    gtls.x509_privkey_deinit(key);
    return ok;
}

/* Files */

static void pem_free(struct gtls_datum *pem)
{
    if (pem->data != NULL)
        sodium_memzero(pem->data, pem->size);
    free(pem->data);
}

static bool pem_has(const struct gtls_datum *pem, const char *text)
{
    return memmem(pem->data, pem->size, text, strlen(text)) != NULL;
}

/* GnuTLS notices a block without an end too, but leaks memory then. */
static bool pem_is_complete(const struct gtls_datum *pem)
{
    const char *last = (const char *)pem->data;

    for (const char *next = last; (next = strstr(next, "-----BEGIN ")) != NULL; next++)
        last = next;
    return strstr(last, "-----END ") != NULL;
}

static int pem_read_all(struct gtls_datum *out, FILE *f, const char *path, struct tx_error *e)
{
    out->data = malloc(PEM_LIMIT + 1);
    if (out->data == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    setbuf(f, NULL); /* stdio would free its copy of a private key without wiping it */
    out->size = (unsigned)fread(out->data, 1, PEM_LIMIT + 1, f);
    if (ferror(f))
        return err_set(e, TX_EIO, "%s: %s", path, strerror(errno));
    if (out->size > PEM_LIMIT)
        return err_set(e, TX_EINVAL, "%s: is larger than %d bytes", path, PEM_LIMIT);
    out->data[out->size] = '\0'; /* GnuTLS asks for that */
    if (!pem_has(out, "-----BEGIN "))
        return err_set(e, TX_EINVAL, "%s: has no line -----BEGIN; save it in PEM format, as plain ASCII", path);
    if (!pem_is_complete(out))
        return err_set(e, TX_EINVAL, "%s: is incomplete, because it lacks its last line, -----END", path);
    return TX_OK;
}

/* The caller frees *out also after an error. */
static int pem_read(struct gtls_datum *out, const char *setting, const char *path, bool is_secret,
                    struct tx_error *e)
{
    FILE *f;
    int rc = key_file_open(&f, path, is_secret, e);

    if (rc == TX_OK) {
        rc = pem_read_all(out, f, path, e);
        fclose(f);
    }
    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", setting);
}

static int add_authorities(struct gtls_credentials *to, const char *path, struct tx_error *e)
{
    struct gtls_datum pem = {0};
    int rc = pem_read(&pem, "tls_ca", path, false, e);

    if (rc == TX_OK && gtls.certificate_set_x509_trust_mem(to, &pem, GTLS_X509_FMT_PEM) <= 0)
        rc = err_set(e, TX_EINVAL, "tls_ca: %s: has no certificate, or an incomplete one", path);
    pem_free(&pem);
    return rc;
}

static int explain_pair(int code, const struct gtls_datum *key, const struct tls_settings *s,
                        struct tx_error *e)
{
    if (code == GTLS_E_CERTIFICATE_KEY_MISMATCH)
        return err_set(e, TX_EINVAL, "tls_key: %s: is not the key of the first certificate in %s", s->key,
                       s->cert);
    if (code == GTLS_E_DECRYPTION_FAILED || pem_has(key, "ENCRYPTED"))
        return err_set(e, TX_EINVAL, "tls_key: %s: has a passphrase; remove that with openssl pkey", s->key);
    return err_set(e, TX_EINVAL, "tls_cert and tls_key: %s or %s is incomplete, or has something else: %s",
                   s->cert, s->key, gtls.strerror(code));
}

static int add_pair(struct gtls_credentials *to, const struct tls_settings *s, struct tx_error *e)
{
    struct gtls_datum chain = {0}, key = {0};
    int rc = pem_read(&chain, "tls_cert", s->cert, false, e), code;

    if (rc == TX_OK)
        rc = pem_read(&key, "tls_key", s->key, true, e);
    if (rc == TX_OK && (code = gtls.certificate_set_x509_key_mem(to, &chain, &key, GTLS_X509_FMT_PEM)) < 0)
        rc = explain_pair(code, &key, s, e);
    pem_free(&chain);
    pem_free(&key);
    return rc;
}

static time_t find_expiry(struct gtls_credentials *handle)
{
    struct gtls_datum der;
    time_t first = 0;

    for (unsigned i = 0; gtls.certificate_get_crt_raw(handle, 0, i, &der) == 0; i++) {
        struct gtls_certificate *crt = NULL;
        time_t at = 0;

        if (gtls.x509_crt_init(&crt) == 0 && gtls.x509_crt_import(crt, &der, GTLS_X509_FMT_DER) == 0)
            at = gtls.x509_crt_get_expiration_time(crt);
        gtls.x509_crt_deinit(crt);
        if (at > 0 && (first == 0 || at < first))
            first = at;
    }
    return first;
}

static int credentials_fill(struct tls_credentials *c, const struct tls_settings *s,
                            const struct identity *self, struct tx_error *e)
{
    int rc = s->ca != NULL ? add_authorities(c->handle, s->ca, e) : TX_OK;

    if (rc != TX_OK)
        return rc;
    if (s->cert == NULL && !add_identity(c->handle, self))
        return err_set(e, TX_EIO, "tls: GnuTLS cannot use Ed25519 here; set tls_ca, tls_cert and tls_key");
    if (s->cert == NULL)
        return TX_OK;
    rc = add_pair(c->handle, s, e);
    if (rc == TX_OK)
        c->expiry = find_expiry(c->handle);
    return rc;
}

int tls_credentials_new(struct tls_credentials **out, const struct tls_settings *settings,
                        const struct identity *self, struct tx_error *e)
{
    struct tls_credentials *c = calloc(1, sizeof *c);
    int rc;

    *out = NULL;
    if (c == NULL || gtls.certificate_allocate_credentials(&c->handle) < 0) {
        free(c);
        return err_set(e, TX_ENOMEM, "out of memory");
    }
    c->n_users = 1;
    rc = credentials_fill(c, settings, self, e);
    if (rc == TX_OK)
        *out = c;
    else
        tls_credentials_release(c);
    return rc;
}

void tls_credentials_release(struct tls_credentials *c)
{
    if (c == NULL || --c->n_users > 0)
        return;
    gtls.certificate_free_credentials(c->handle);
    free(c);
}
