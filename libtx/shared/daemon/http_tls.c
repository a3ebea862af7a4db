/* http_tls: loads the HTTP endpoint's certificate and key, and reloads them when their files change. Only this
 * file knows GnuTLS. */
#include "libtx/shared/daemon/http_tls.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "libtx/shared/util/file_error.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/secret_file.h"

struct pem {
    char text[HTTP_TLS_PEM_LIMIT + 1];
    unsigned len;
};

struct http_credentials {
    unsigned references;
    gnutls_certificate_credentials_t gnutls;
    struct pem cert, key;
};

/* Changes when one of the two files is written or replaced. A missing file has zeros. */
struct stamp {
    struct {
        uint64_t inode, size, changed_s, changed_ns;
    } file[2];
};

struct http_tls {
    const char *cert_path, *key_path;
    struct http_credentials *current;
    struct stamp loaded, refused; /* the files of `current`, and those of the last warning */
    bool has_refused;
};

/* Loading */

static int pem_append(void *arg, char *line, unsigned number, struct tx_error *e)
{
    struct pem *p = arg;

    (void)number;
    if (strlen(line) >= HTTP_TLS_PEM_LIMIT - p->len)
        return err_set(e, TX_EINVAL, "the file is larger than %d KiB; is it the right one?",
                       HTTP_TLS_PEM_LIMIT >> 10);
    p->len += (unsigned)snprintf(p->text + p->len, sizeof p->text - p->len, "%s\n", line);
    return TX_OK;
}

static gnutls_datum_t pem_datum(struct pem *p)
{
    return (gnutls_datum_t){(unsigned char *)p->text, p->len};
}

static int read_cert(struct pem *p, const char *path, struct tx_error *e)
{
    FILE *f = fopen(path, "re");
    gnutls_x509_crt_t *chain;
    gnutls_datum_t datum;
    unsigned n;
    int rc;

    if (f == NULL)
        return err_set(e, TX_EIO, "cannot read %.150s: %s", path, file_error_text(path, errno));
    rc = textfile_each_line(f, path, pem_append, p, e);
    fclose(f);
    if (rc != TX_OK)
        return rc;
    datum = pem_datum(p);
    if (gnutls_x509_crt_list_import2(&chain, &n, &datum, GNUTLS_X509_FMT_PEM, 0) < 0)
        return err_set(e, TX_EINVAL, "%.100s is not a chain of certificates in PEM format", path);
    while (n > 0)
        gnutls_x509_crt_deinit(chain[--n]);
    gnutls_free(chain);
    return TX_OK;
}

static int read_key(struct pem *p, const char *path, struct tx_error *e)
{
    int rc = secret_file_each_line(path, pem_append, p, e);

    if (rc == TX_OK && (strstr(p->text, "BEGIN ENCRYPTED") != NULL || strstr(p->text, "4,ENCRYPTED") != NULL))
        return err_set(e, TX_EINVAL,
                       "%.100s is encrypted; remove the passphrase with: openssl pkey -in FILE -out NEW", path);
    return rc;
}

static int credentials_fill(struct http_credentials *c, const struct http_tls *t, struct tx_error *e)
{
    gnutls_datum_t cert, key;
    int rc;

    if (read_cert(&c->cert, t->cert_path, e) != TX_OK)
        return err_wrap(e, e->code, "http_tls_cert");
    if (read_key(&c->key, t->key_path, e) != TX_OK)
        return err_wrap(e, e->code, "http_tls_key");
    if (gnutls_certificate_allocate_credentials(&c->gnutls) < 0)
        return err_set(e, TX_ENOMEM, "out of memory");
    cert = pem_datum(&c->cert);
    key = pem_datum(&c->key);
    rc = gnutls_certificate_set_x509_key_mem(c->gnutls, &cert, &key, GNUTLS_X509_FMT_PEM);
    if (rc == GNUTLS_E_CERTIFICATE_KEY_MISMATCH)
        return err_set(e, TX_EINVAL,
                       "http_tls_key: %.100s does not belong to the first certificate in http_tls_cert; name "
                       "the matching key, and put the server's certificate first",
                       t->key_path);
    if (rc < 0)
        return err_set(e, TX_EINVAL, "http_tls_key: %.100s is not a usable private key in PEM format: %s",
                       t->key_path, gnutls_strerror(rc));
    return TX_OK;
}

void http_credentials_release(struct http_credentials *c)
{
    if (c == NULL || --c->references > 0)
        return;
    if (c->gnutls != NULL)
        gnutls_certificate_free_credentials(c->gnutls);
    explicit_bzero(c, sizeof *c); /* one file may hold both the chain and the key */
    free(c);
}

/* Following the files */

static struct stamp stamp_take(const struct http_tls *t)
{
    const char *const paths[] = {t->cert_path, t->key_path};
    struct stamp s = {0};
    struct stat st;

    for (size_t i = 0; i < 2; i++) {
        if (stat(paths[i], &st) != 0)
            continue;
        s.file[i].inode = st.st_ino;
        s.file[i].size = (uint64_t)st.st_size;
        s.file[i].changed_s = (uint64_t)st.st_ctim.tv_sec;
        s.file[i].changed_ns = (uint64_t)st.st_ctim.tv_nsec;
    }
    return s;
}

/* `stamp` must be taken before the call, so that a change during it is noticed later. After an error nothing
 * has changed. */
static int http_tls_load(struct http_tls *t, struct stamp stamp, struct tx_error *e)
{
    struct http_credentials *c = calloc(1, sizeof *c);

    if (c == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    c->references = 1;
    if (credentials_fill(c, t, e) != TX_OK) {
        http_credentials_release(c);
        return e->code;
    }
    http_credentials_release(t->current);
    t->current = c;
    t->loaded = stamp;
    t->has_refused = false;
    return TX_OK;
}

/* Tries unusable files again for each session, because the cause may pass, but warns only once. */
static void http_tls_refresh(struct http_tls *t)
{
    const struct stamp now = stamp_take(t);
    struct tx_error e;

    if (memcmp(&now, &t->loaded, sizeof now) == 0)
        return;
    if (textfile_check_rereadable(t->cert_path, &e) == TX_OK &&
        textfile_check_rereadable(t->key_path, &e) == TX_OK && http_tls_load(t, now, &e) == TX_OK) {
        log_line(LOG_INFO, "http_certificate", "state=renewed file=%s", t->cert_path);
    } else if (!t->has_refused || memcmp(&now, &t->refused, sizeof now) != 0) {
        log_line(LOG_WARN, "http_certificate", "state=kept error=\"%s\"", e.msg);
        t->refused = now;
        t->has_refused = true;
    }
}

struct http_credentials *http_tls_attach(struct http_tls *t, void *session)
{
    http_tls_refresh(t);
    if (gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, t->current->gnutls) < 0)
        return NULL;
    t->current->references++;
    return t->current;
}

/* Opening and closing */

int http_tls_open(struct http_tls **out, const char *cert_path, const char *key_path, struct tx_error *e)
{
    struct http_tls *t = calloc(1, sizeof *t);

    if (t == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    t->cert_path = cert_path;
    t->key_path = key_path;
    if (http_tls_load(t, stamp_take(t), e) != TX_OK) {
        free(t);
        return e->code;
    }
    *out = t;
    return TX_OK;
}

void http_tls_close(struct http_tls *t)
{
    if (t != NULL)
        http_credentials_release(t->current);
    free(t);
}

const char *http_tls_cert(const struct http_tls *t)
{
    return t->current->cert.text;
}

const char *http_tls_key(const struct http_tls *t)
{
    return t->current->key.text;
}
