/* settings_load: reads and checks the files that a new connection needs; see settings.h. */
#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/shared/util/secret_file.h"
#include "participant/postgresql/settings.h"

/* Checks the file that is `named`, or else libpq's default, which is `usual` in the user's home. */
static int check_file(const char *named, const char *usual, struct tx_error *e)
{
    const char *home = getenv("HOME");
    char path[PATH_MAX], texts[1024];
    struct passwd entry, *user = NULL;

    if (named != NULL)
        return textfile_check_rereadable(named, e);
    if (home == NULL || *home == '\0') {
        (void)getpwuid_r(geteuid(), &entry, texts, sizeof texts, &user);
        home = user != NULL ? user->pw_dir : "";
    }
    snprintf(path, sizeof path, "%s/%s", home, usual);
    return textfile_check_rereadable(path, e);
}

static int check_service_files(const PQconninfoOption *given, struct tx_error *e)
{
    const char *directory = getenv("PGSYSCONFDIR");
    char path[PATH_MAX];

    if (rm_pg_settings_value(given, "service") == NULL && getenv("PGSERVICE") == NULL)
        return TX_OK;
    snprintf(path, sizeof path, "%s/pg_service.conf", directory != NULL ? directory : "/etc/postgresql-common");
    if (textfile_check_rereadable(path, e) != TX_OK)
        return TX_EINVAL;
    return check_file(getenv("PGSERVICEFILE"), ".pg_service.conf", e);
}

/* Returns the settings together with those of the service and the environment; NULL: out of memory. libpq
 * merges them only when it connects. So this begins an attempt with an invalid value, which stops it, and with
 * a password, which keeps it from opening the passfile. */
static PQconninfoOption *merge_options(const char *conninfo)
{
    PGconn *none = PQconnectStartParams((const char *const[]){"dbname", "password", "channel_binding", NULL},
                                        (const char *const[]){conninfo, "none", "invalid", NULL}, 1);
    PQconninfoOption *options = PQconninfo(none);

    PQfinish(none);
    return options;
}

static bool is_regular_file(const char *path)
{
    struct stat st;

    return path != NULL && stat(path, &st) == 0 && S_ISREG(st.st_mode);
}

/* Returns the sslmode that makes libpq obey the given TLS settings, or NULL to keep `mode`. By default libpq
 * falls back to clear text if TLS fails, and with "require" it skips verification if sslrootcert is missing.
 * Naming a missing sslcert is the usual way to send none. */
static const char *implied_sslmode(const PQconninfoOption *given, const char *mode)
{
    const char *certificate = rm_pg_settings_value(given, "sslcert"),
               *key = rm_pg_settings_value(given, "sslkey");
    bool is_default = strcmp(mode, "prefer") == 0 && rm_pg_settings_value(given, "sslmode") == NULL;

    if (!is_default && strcmp(mode, "require") != 0)
        return NULL;
    if (rm_pg_settings_value(given, "sslrootcert") != NULL || rm_pg_settings_value(given, "sslcrl") != NULL ||
        rm_pg_settings_value(given, "sslcrldir") != NULL)
        return "verify-ca";
    if (is_default && (is_regular_file(certificate) || is_regular_file(key) ||
                       rm_pg_settings_value(given, "ssl_min_protocol_version") != NULL))
        return "require";
    return NULL;
}

static int enforce_tls(struct pg_settings *s, const PQconninfoOption *given, const char *mode,
                       struct tx_error *e)
{
    const char *revoked = rm_pg_settings_value(given, "sslcrl");
    char *text;

    if (mode == NULL || strcmp(mode, "disable") == 0) /* NULL: libpq will report a wrong service */
        return TX_OK;
    if (revoked != NULL && access(revoked, R_OK) != 0) /* libpq would ignore it */
        return err_wrap(e, secret_file_explain(revoked, errno, TX_EINVAL, e), "sslcrl");
    mode = implied_sslmode(given, mode);
    if (mode == NULL)
        return TX_OK;
    if (asprintf(&text, "%s sslmode=%s", s->conninfo, mode) < 0)
        return err_set(e, TX_ENOMEM, "out of memory");
    free(s->conninfo);
    s->conninfo = text;
    return TX_OK;
}

static int prepare_for_libpq(struct pg_settings *s, struct tx_error *e)
{
    static const char *const files[][2] = {{"passfile", ".pgpass"},
                                           {"sslrootcert", ".postgresql/root.crt"},
                                           {"sslcrl", ".postgresql/root.crl"},
                                           {"sslcert", ".postgresql/postgresql.crt"},
                                           {"sslkey", ".postgresql/postgresql.key"}};
    PQconninfoOption *given = PQconninfoParse(s->conninfo, NULL);
    int rc = check_service_files(given, e);
    PQconninfoOption *merged = rc == TX_OK ? merge_options(s->conninfo) : NULL;

    for (size_t i = 0; rc == TX_OK && i < sizeof files / sizeof *files; i++)
        rc = check_file(rm_pg_settings_value(merged, files[i][0]), files[i][1], e);
    if (rc == TX_OK)
        rc = merged != NULL ? enforce_tls(s, given, rm_pg_settings_value(merged, "sslmode"), e)
                            : err_set(e, TX_ENOMEM, "out of memory");
    PQconninfoFree(given);
    PQconninfoFree(merged);
    return rc;
}

int rm_pg_settings_load(struct pg_settings *s, const char *text, struct tx_error *e)
{
    int rc = rm_pg_settings_split(s, text, e);

    if (rc == TX_OK)
        rc = prepare_for_libpq(s, e);
    if (rc != TX_OK || *s->password_file == '\0')
        return rc;
    rc = secret_file_read_password(s->password_file, s->password, sizeof s->password, e);
    if (rc == TX_OK && *s->password == '\0')
        rc = err_set(e, TX_EINVAL, "%.100s is empty; write the password into its first line", s->password_file);
    return rc == TX_OK ? rc : err_wrap(e, rc, "password_file");
}
