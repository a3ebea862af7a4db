/* mariadb_hash: computes a password's hash as MariaDB and MySQL store it. */
#ifndef ASSENT_TXADMIN_SETUP_MARIADB_HASH_H
#define ASSENT_TXADMIN_SETUP_MARIADB_HASH_H

enum {
    MARIADB_HASH_SIZE = 71,
    MYSQL_PASSWORD_LIMIT = 256, /* in bytes; caching_sha2_password accepts no longer one at a login */
};

/* For the plugin mysql_native_password. If GnuTLS refuses SHA-1, the result is a text that every server
 * rejects. */
const char *mariadb_hash_native(const char *password, char out[MARIADB_HASH_SIZE]);
/* For the plugin caching_sha2_password, with a new salt. The result needs no escaping in an SQL string. */
const char *mariadb_hash_sha2(const char *password, char out[MARIADB_HASH_SIZE]);

#endif
