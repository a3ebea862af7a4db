/* tls: sets the client library's TLS options, so that a connection that needs TLS never falls back to clear
 * text.
 *
 * Connector/C insists on TLS only if it must verify the certificate. Otherwise it logs in to a server without
 * TLS in clear text, despite MYSQL_OPT_SSL_ENFORCE. So every TLS connection begins with verification on. The
 * library's first write is the request for TLS, which comes after that check and before the handshake. There
 * verification is switched off if the settings do not want it. If that step is ever missed, the connection is
 * only stricter.
 *
 * If TLS is only preferred and the server lacks it, the library goes on without. But caching_sha2_password
 * would still take the connection for encrypted, and send the password in clear text. So the first write also
 * takes that wish back. */
#include "participant/mariadb/tls.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/secret_file.h"

#define SKIPS_VERIFICATION "assent_skips_verification"

static bool is_observing;
/* This thread's login verifies nothing. Each login has a thread of its own. */
static _Thread_local bool needs_no_authorities;

/* The library exports this for its trace plugins, but has no header for it. The reference is weak: with a
 * library that lacks it, the agent still links and starts. It then uses TLS only if the settings require it,
 * and verification stays on. */
__attribute__((weak)) int ma_pvio_register_callback(my_bool adds,
                                                    void (*callback)(int is_write, MYSQL *my,
                                                                     const unsigned char *bytes, size_t size));

/* OpenSSL's function. The reference is weak, because the library may be built with GnuTLS instead. */
__attribute__((weak)) void ERR_clear_error(void);

/* Stands in front of OpenSSL's function. Without ssl-ca, Connector/C calls it at each login, under a global
 * mutex, and keeps the parsed authorities until the connection closes. No option prevents that in version 3.3,
 * where any file or folder of authorities switches verification on. libpq calls it too, on other threads. A
 * connection without authorities trusts nobody, so a wrong skip could only refuse a server. */
__attribute__((visibility("default"))) int SSL_CTX_set_default_verify_paths(SSL_CTX *context)
{
    int (*load)(SSL_CTX *);

    if (needs_no_authorities)
        return 1;
    *(void **)&load = dlsym(RTLD_NEXT, __func__);
    return load != NULL ? load(context) : 0;
}

static void tls_observe(int is_write, MYSQL *my, const unsigned char *bytes, size_t size)
{
    void *mark = NULL;

    (void)bytes;
    (void)size;
    if (!is_write || mysql_get_optionv(my, MARIADB_OPT_USERDATA, (char[]){SKIPS_VERIFICATION}, &mark) != 0 ||
        mark == NULL)
        return;
    mysql_options(my, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &(my_bool){0});
    if ((my->server_capabilities & CLIENT_SSL) == 0)
        mysql_options(my, MYSQL_OPT_SSL_ENFORCE, &(my_bool){0});
}

void rm_mariadb_tls_init(void)
{
    if (!is_observing && ma_pvio_register_callback != NULL)
        is_observing = ma_pvio_register_callback(1, tls_observe) == 0;
}

bool rm_mariadb_tls_verifies(const struct rm_mariadb_settings *s)
{
    return s->ssl_verify && s->ssl_ca != NULL;
}

int rm_mariadb_tls_check_key(const struct rm_mariadb_settings *s, struct tx_error *e)
{
    int rc = secret_file_check_path(s->ssl_key != NULL ? s->ssl_key : s->ssl_cert, e);

    return rc == TX_OK ? rc : err_wrap(e, rc, "ssl-key");
}

void rm_mariadb_tls_apply(MYSQL *my, const struct rm_mariadb_settings *s)
{
    my_bool tls = s->tls, tries_tls = s->tls || (s->prefers_tls && is_observing);

    if (tls)
        mysql_ssl_set(my, s->ssl_key, s->ssl_cert, s->ssl_ca, NULL, NULL);
    /* Both are set without TLS too, because Connector/C 3.4 has them on by default. */
    mysql_options(my, MYSQL_OPT_SSL_ENFORCE, &tries_tls);
    mysql_options(my, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &tls);
    needs_no_authorities = !rm_mariadb_tls_verifies(s);
    if (!tries_tls || rm_mariadb_tls_verifies(s))
        return;
    mysql_optionsv(my, MARIADB_OPT_USERDATA, SKIPS_VERIFICATION, my);
}

void rm_mariadb_tls_unblock(MYSQL *my)
{
    int fd = (int)mysql_get_socket(my);

    if (mysql_get_ssl_cipher(my) != NULL)
        (void)fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
}

void rm_mariadb_tls_clear_errors(MYSQL *my)
{
    if (ERR_clear_error != NULL && mysql_get_ssl_cipher(my) != NULL)
        ERR_clear_error();
}

void rm_mariadb_tls_explain(const struct rm_mariadb_settings *s, char *text, size_t size)
{
    /* The key comes before the certificate, because a lone ssl-key stands for both. */
    const char *const files[][2] = {
        {"CA certificates", s->ssl_ca}, {"ssl-key", s->ssl_key}, {"ssl-cert", s->ssl_cert}};
    size_t n = strlen(text);

    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        if (files[i][1] != NULL && access(files[i][1], R_OK) != 0) {
            snprintf(text + n, size - n, "; cannot read the %s in %s: %s", files[i][0], files[i][1],
                     strerror(errno));
            return;
        }
    }
}
