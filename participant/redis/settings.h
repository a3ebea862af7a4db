/* settings: the connection settings of a Redis resource. */
#ifndef ASSENT_PARTICIPANT_REDIS_SETTINGS_H
#define ASSENT_PARTICIPANT_REDIS_SETTINGS_H

#include <stdbool.h>

#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/err.h"
#include "participant/settings/pairs.h"
#include "participant/settings/password.h"

enum { REDIS_HOST_SIZE = 256, REDIS_SENTINEL_LIMIT = 9 };

struct redis_address {
    char host[REDIS_HOST_SIZE];
    unsigned port;
};

struct redis_settings {
    char *host, *unix_socket, *user, *password, *password_file; /* each is NULL if the settings omit it */
    char *ssl_ca, *ssl_cert, *ssl_key;
    char *scripts_file;   /* lists the scripts that a branch may run; NULL: none may */
    char *never_promoted; /* NULL: a replica may become the primary */
    unsigned port, db;
    bool tls, ssl_verify; /* TLS is required if any setting is about it */
    bool assume_durable;  /* the operator confirms that the settings which the server hides are safe */
    unsigned receipts_ms; /* receipts older than this are deleted */
    /* Sentinels take the place of `host` and `port`. The TLS settings apply to them too. */
    struct redis_address sentinels[REDIS_SENTINEL_LIMIT];
    unsigned n_sentinels;
    char *sentinel_list, *master_name, *sentinel_user, *sentinel_password_file;
};

/* Reads the settings; see pairs.h. Release `s` also after an error. TX_EINVAL: the message names
 * the keyword, and never a password; TX_EREFUSED: others may read the password file; TX_ENOMEM. */
int redis_settings_parse(struct redis_settings *s, const char *text, struct tx_error *e);
void redis_settings_release(struct redis_settings *s);
/* Finds the password, in the settings or in the first line of the password file; "": there is none. TX_EINVAL:
 * the file cannot be read; TX_EREFUSED: others may read it. */
int redis_settings_password(const struct redis_settings *s, char out[PASSWORD_SIZE], struct tx_error *e);
/* The same for the Sentinels' password. */
int redis_settings_sentinel_password(const struct redis_settings *s, char out[PASSWORD_SIZE],
                                     struct tx_error *e);

#endif
