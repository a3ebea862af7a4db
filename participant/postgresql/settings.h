/* settings: a PostgreSQL resource's settings are libpq's connection string or URI, plus some keywords
 * that libpq does not know. password_file exists because libpq refuses its own passfile if a group may read it.
 */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_SETTINGS_H
#define ASSENT_PARTICIPANT_POSTGRESQL_SETTINGS_H

#include <libpq-fe.h>

#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/err.h"
#include "participant/settings/pairs.h"
#include "participant/settings/password.h"

struct pg_settings {
    char *conninfo;                       /* the settings for libpq; owned */
    char password_file[PAIR_VALUE_SIZE];  /* "": none */
    char password[PASSWORD_SIZE];         /* "": none, which libpq ignores as a parameter */
    char never_promoted[PAIR_VALUE_SIZE]; /* standbys' application names, separated by commas, or "all" */
    char witness[PAIR_VALUE_SIZE];        /* "on", "off" or "" */
    char keepalive[PAIR_VALUE_SIZE];      /* "on", "off" or ""; only setup uses it */
    bool assume_durable;                  /* the server may have fsync = off */
};

/* Reads and checks the settings (see pairs.h), and takes those keywords out. Call rm_pg_settings_release() also
 * after an error. TX_EINVAL, TX_ENOMEM. */
int rm_pg_settings_split(struct pg_settings *s, const char *text, struct tx_error *e);
/* Like rm_pg_settings_split(), but also reads password_file, and adds the sslmode that the certificate files
 * imply. Errors as for secret_file_read_password(). TX_EINVAL: the password is empty, or libpq would block on a
 * file that the settings name. */
int rm_pg_settings_load(struct pg_settings *s, const char *text, struct tx_error *e);
/* Returns NULL if the value is missing or empty, or if `options` is NULL. */
const char *rm_pg_settings_value(const PQconninfoOption *options, const char *keyword);
/* Frees the text and wipes the password. */
void rm_pg_settings_release(struct pg_settings *s);

#endif
