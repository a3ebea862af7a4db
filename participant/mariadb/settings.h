/* settings: the connection settings of a MariaDB resource. */
#ifndef ASSENT_PARTICIPANT_MARIADB_SETTINGS_H
#define ASSENT_PARTICIPANT_MARIADB_SETTINGS_H

#include <stdbool.h>

#include "libtx/shared/util/err.h"
#include "participant/settings/pairs.h"
#include "participant/settings/password.h"

enum { RM_MARIADB_USER_SIZE = 256 };

struct rm_mariadb_settings {
    char *host, *user, *password, *passfile, *dbname, *unix_socket; /* each is NULL if the settings omit it */
    bool says_password_file; /* `passfile` was given under its other keyword */
    char *ssl_ca, *ssl_cert, *ssl_key;
    char *never_promoted; /* NULL: a replica may become the primary */
    unsigned port;
    bool tls, ssl_verify; /* TLS is required if the settings ask for it or for verification, or name a file */
    bool prefers_tls;     /* counts if `tls` is false: use TLS if the server has it, as by default over TCP */
    bool witness;         /* false: the agent leaves assent.witness alone */
    unsigned receipts_ms; /* receipts older than this are deleted */
};

/* Reads the settings (see pairs.h), and checks their files. Release `s` also after an error. TX_EINVAL: the
 * message names the keyword, and never a value; TX_ENOMEM. */
int rm_mariadb_settings_parse(struct rm_mariadb_settings *s, const char *text, struct tx_error *e);
void rm_mariadb_settings_release(struct rm_mariadb_settings *s);
/* Finds the password: in the settings, in the first line of the password file, or in MYSQL_PWD in the
 * environment. TX_EINVAL: the file can't be read; TX_EREFUSED: others may read it. */
int rm_mariadb_settings_password(const struct rm_mariadb_settings *s, char out[PASSWORD_SIZE],
                                 struct tx_error *e);
/* The same, for a new connection. It also refuses a file on which the client library would block. */
int rm_mariadb_settings_load(const struct rm_mariadb_settings *s, char password[PASSWORD_SIZE],
                             struct tx_error *e);
/* Whether the first line of the password file ends with a blank, which then belongs to the password. */
bool rm_mariadb_settings_has_trailing_blank(const struct rm_mariadb_settings *s);

#endif
