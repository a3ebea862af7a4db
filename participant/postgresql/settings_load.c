/* settings_load: reads and checks the files that a new connection needs; see settings.h. */
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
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

/* Returns the settings together with those of the service and the environment; NULL: out of memory. Only an
 * attempt to connect merges them. This one stops at the invalid value, and its password keeps it from opening
 * the passfile. */
static PQconninfoOption *merge_options(const char *conninfo)
{
    PGconn *none = PQconnectStartParams((const char *const[]){"dbname", "password", "channel_binding", NULL},
                                        (const char *const[]){conninfo, "none", "invalid", NULL}, 1);
    PQconninfoOption *options = PQconninfo(none);

    PQfinish(none);
    return options;
}

static int check_libpq_files(const struct pg_settings *s, struct tx_error *e)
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
    PQconninfoFree(given);
    PQconninfoFree(merged);
    return rc;
}

int rm_pg_settings_load(struct pg_settings *s, const char *text, struct tx_error *e)
{
    int rc = rm_pg_settings_split(s, text, e);

    if (rc == TX_OK)
        rc = check_libpq_files(s, e);
    if (rc != TX_OK || *s->password_file == '\0')
        return rc;
    rc = secret_file_read_password(s->password_file, s->password, sizeof s->password, e);
    if (rc == TX_OK && *s->password == '\0')
        rc = err_set(e, TX_EINVAL, "%.100s is empty; write the password into its first line", s->password_file);
    return rc == TX_OK ? rc : err_wrap(e, rc, "password_file");
}
