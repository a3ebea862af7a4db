/* tls: applies a resource's TLS settings to a new connection. */
#ifndef ASSENT_PARTICIPANT_MARIADB_TLS_H
#define ASSENT_PARTICIPANT_MARIADB_TLS_H

#include <mysql.h>

#include "participant/mariadb/settings.h"

/* Call it before the first login's thread starts, because it changes a list that the library does not lock. */
void rm_mariadb_tls_init(void);
/* Whether the server's certificate and host name are verified. */
bool rm_mariadb_tls_verifies(const struct rm_mariadb_settings *s);
/* Call it before connecting, on the login's own thread. If the settings require TLS, nothing is sent to a
 * server that lacks it. */
void rm_mariadb_tls_apply(MYSQL *my, const struct rm_mariadb_settings *s);
/* Call it after the login. Makes the socket of a TLS connection non-blocking. The library leaves it blocking,
 * so OpenSSL would stop the whole loop until the server answers. */
void rm_mariadb_tls_unblock(MYSQL *my);
/* Call it before the library reads or writes. The library leaves a broken connection's error in OpenSSL's
 * queue, where it would fail the next connection that has to wait. */
void rm_mariadb_tls_clear_errors(MYSQL *my);
/* Appends the first unreadable file, if any, to the text of a TLS error. The library does not name it. */
void rm_mariadb_tls_explain(const struct rm_mariadb_settings *s, char *text, size_t size);
/* TX_EREFUSED: others may read the private key, which may be in the certificate's file. */
int rm_mariadb_tls_check_key(const struct rm_mariadb_settings *s, struct tx_error *e);

#endif
