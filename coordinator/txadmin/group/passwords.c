/* passwords: logs in with the folder's password, and if that fails with the present one. */
#include "coordinator/txadmin/group/passwords.h"

#include <fnmatch.h>
#include <sys/param.h>
#include <unistd.h>

#include "coordinator/txadmin/output.h"
#include "libtx/shared/util/memory.h"

#define TRIAL_FILE ".setup-password"

/* Ordered by severity: if several databases share a password file, the worst result counts. */
enum trial { TRIAL_UNUSED, TRIAL_PASSED, TRIAL_UNKNOWN, TRIAL_OUTDATED };

/* `line` is "KIND SETTINGS". */
static bool read_database(const struct setup *s, const char *line, struct setup_database *d)
{
    char kind[SETUP_KIND_SIZE];
    const char *settings = setup_split_kind(line, kind);
    struct tx_error ignored;

    *d = (struct setup_database){.kind = kind_get(kind_normalize(kind)),
                                 .steps = setup_find_kind(kind_normalize(kind))};
    return d->steps != NULL && d->steps->read(s, d, settings, &ignored) == TX_OK;
}

/* Uses the new settings for both logins, so that only the password can make the difference. */
static enum trial compare_logins(const struct setup *s, const char *present_line, const char *new_line)
{
    struct setup_database present, d;

    if (!read_database(s, present_line, &present) || !read_database(s, new_line, &d))
        return TRIAL_UNKNOWN;
    if (*present.password == '\0' || strcmp(present.password, d.password) == 0 || d.steps->can_log_in(&d))
        return TRIAL_PASSED;
    memcpy(d.password, present.password, sizeof d.password);
    return d.steps->can_log_in(&d) ? TRIAL_OUTDATED : TRIAL_UNKNOWN;
}

/* Compares the database's line with one in which `keyword` names TRIAL_FILE. */
static enum trial compare_with_trial_file(const struct setup *s, const char *line, const char *keyword)
{
    char changed[SETUP_SETTINGS_SIZE], path[PATH_MAX];
    FILE *f = fmemopen(changed, sizeof changed, "w");

    if (f == NULL)
        memory_exhausted("a database's settings");
    fputs(line, f);
    setup_put_pair(f, keyword, setup_path(s, TRIAL_FILE, path));
    return setup_close_text(f, sizeof changed, NULL) == TX_OK ? compare_logins(s, line, changed)
                                                              : TRIAL_UNKNOWN;
}

static enum trial try_file(const struct setup *s, const cJSON *setting, const char *path)
{
    char kind[SETUP_KIND_SIZE];
    enum trial trial = TRIAL_UNUSED;
    struct tx_error ignored;
    struct pairs p = {0};

    if (setup_resource_of(setting->string) == NULL)
        return strcmp(setting->valuestring, path) == 0 ? TRIAL_PASSED : TRIAL_UNUSED;
    (void)setup_parse_settings(&p, kind, setup_split_kind(setting->valuestring, kind), &ignored);
    for (const struct pair *pair = p.items; pair < p.items + p.n; pair++) {
        enum trial one = strstr(pair->keyword, "password") != NULL ? TRIAL_UNKNOWN : TRIAL_PASSED;

        if (strcmp(pair->value, path) != 0)
            continue;
        if (fnmatch("@(passfile|password_file)", pair->keyword, FNM_EXTMATCH) == 0)
            one = compare_with_trial_file(s, setting->valuestring, pair->keyword);
        trial = MAX(trial, one);
    }
    pairs_release(&p);
    return trial;
}

/* A file that no setting names belongs to a database of the registry, and may have a password too. */
static bool report_trial(enum trial trial, const char *name)
{
    if (trial == TRIAL_OUTDATED)
        complain(
            "warning: keeping %s, because a server accepts its password and rejects the folder's. Run setup "
            "--group here, and --join on the machine that wrote the folder",
            name);
    else if (trial != TRIAL_PASSED)
        complain(
            "warning: cannot test the folder's %s on its server. If this agent then fails to log in, do not "
            "join further machines: run setup --group on one whose agent can log in",
            name);
    return trial == TRIAL_OUTDATED;
}

bool passwords_keep_file(const struct setup *s, const cJSON *settings, const char *name, const void *bytes,
                         size_t n)
{
    enum trial trial = TRIAL_UNUSED;
    struct tx_error ignored;
    char path[PATH_MAX];

    if (setup_write_bytes(s, TRIAL_FILE, bytes, n, 0600, SETUP_SAME_OWNER, &ignored) != TX_OK)
        return report_trial(TRIAL_UNKNOWN, name);
    for (const cJSON *item = settings->child; item != NULL && trial != TRIAL_OUTDATED; item = item->next) {
        enum trial one = try_file(s, item, setup_path(s, name, path));

        trial = MAX(trial, one);
    }
    unlink(setup_path(s, TRIAL_FILE, path));
    return report_trial(trial, name);
}

bool passwords_keep_line(const struct setup *s, const cJSON *line, const char *present)
{
    return report_trial(compare_logins(s, present, line->valuestring), line->string);
}
