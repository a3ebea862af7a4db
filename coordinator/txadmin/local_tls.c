/* local_tls: reads the TLS settings in group.env and in the daemons' files. */
#include "coordinator/txadmin/local_tls.h"

#include <string.h>

#include "coordinator/txadmin/credentials.h"
#include "coordinator/txadmin/group_env.h"
#include "libtx/shared/net/tls/config.h"
#include "libtx/shared/util/conf_line.h"
#include "libtx/shared/util/textfile.h"

enum { SETTING_MODE, SETTING_CA, SETTING_CERT, SETTING_KEY, N_SETTINGS, N_SOURCES = 3 };

static const struct source {
    const char *file, *names[N_SETTINGS]; /* the first name is a prefix of the others */
    bool is_daemons;
} sources[N_SOURCES] = {
    {GROUP_ENV_FILE, {GROUP_ENV_TLS, GROUP_ENV_TLS "_CA", GROUP_ENV_TLS "_CERT", GROUP_ENV_TLS "_KEY"}, false},
    {"txcoordd.conf", {"tls", "tls_ca", "tls_cert", "tls_key"}, true},
    {"txagentd.conf", {"tls", "tls_ca", "tls_cert", "tls_key"}, true},
};

struct reading {
    const struct source *source;
    char values[N_SETTINGS][PATH_MAX];
    bool is_malformed;
};

static int take_line(void *arg, char *line, unsigned number, struct tx_error *e)
{
    struct reading *r = arg;
    const char *prefix = r->source->names[SETTING_MODE];
    char *start = group_env_skip_export(line), *key, *value;
    enum tls_mode mode;

    (void)number;
    if (strncmp(start, prefix, strlen(prefix)) != 0)
        return TX_OK;
    r->is_malformed = conf_line_split(start, &key, &value, e) != TX_OK;
    if (r->is_malformed)
        return TX_EINVAL;
    r->is_malformed = strcmp(key, prefix) == 0 && *value != '\0' &&
                      !(r->source->is_daemons && tls_mode_is_off(value)) &&
                      tls_mode_parse(prefix, value, &mode, e) != TX_OK;
    if (r->is_malformed)
        return TX_EINVAL;
    for (size_t i = 0; i < N_SETTINGS; i++) {
        if (strcmp(key, r->source->names[i]) == 0)
            snprintf(r->values[i], sizeof r->values[i], "%s", value);
    }
    return TX_OK;
}

/* Ignores any other flaw of the file, so that txadmin still works while a daemon's settings are broken. */
static int read_source(const struct security_options *o, struct reading *r, struct tx_error *e)
{
    char path[PATH_MAX];
    FILE *f;

    credentials_path(o, r->source->file, path);
    f = textfile_check_rereadable(path, e) == TX_OK ? fopen(path, "re") : NULL;
    if (f == NULL)
        return TX_OK;
    (void)textfile_each_line(f, path, take_line, r, e);
    fclose(f);
    return r->is_malformed ? TX_EINVAL : TX_OK;
}

static const char *value_of(const struct reading *r, size_t setting)
{
    return *r->values[setting] != '\0' ? r->values[setting] : NULL;
}

/* A certificate and its key always come from the same source. */
static void fill_files(struct tls_settings *tls, const struct reading *r)
{
    if (tls->ca == NULL)
        tls->ca = value_of(r, SETTING_CA);
    if (tls->cert == NULL && tls->key == NULL) {
        tls->cert = value_of(r, SETTING_CERT);
        tls->key = value_of(r, SETTING_KEY);
    }
}

int local_tls_fill(struct security_options *o, struct tx_error *e)
{
    static struct reading readings[N_SOURCES];

    for (size_t i = 0; i < N_SOURCES; i++) {
        readings[i] = (struct reading){.source = &sources[i]};
        if (read_source(o, &readings[i], e) != TX_OK)
            return TX_EINVAL;
        if (tls_mode_is_off(readings[i].values[SETTING_MODE]))
            continue; /* that daemon is insecure, or does not start */
        if (o->tls.mode == NULL)
            o->tls.mode = value_of(&readings[i], SETTING_MODE);
        fill_files(&o->tls, &readings[i]);
    }
    return TX_OK;
}
