/* dry_run: checks addresses and paths without using them, and prints the report of --check. */
#include "libtx/shared/daemon/dry_run.h"

#include <ctype.h>
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/net/server/listener.h"
#include "libtx/shared/util/conninfo.h"

int dry_run_listen(const char *setting, const char *address, struct tx_error *e)
{
    int rc = address != NULL ? listener_check(address, e) : TX_OK;

    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", setting);
}

/* systemd creates these before the coordinator's first start. */
static bool is_made_by_unit(const char *path)
{
    return (strcmp(path, "/var/lib/assent") == 0 || strcmp(path, "/var/log/assent") == 0) &&
           access(path, F_OK) != 0;
}

int dry_run_create(const char *path)
{
    char copy[PATH_MAX];
    const char *parent;

    if (access(path, F_OK) == 0)
        return 0;
    if (errno != ENOENT || *path == '\0')
        return -1;
    snprintf(copy, sizeof copy, "%s", path);
    parent = dirname(copy);
    return is_made_by_unit(path) || is_made_by_unit(parent) ? 0 : access(parent, W_OK | X_OK);
}

void dry_run_print_line(const char *text)
{
    for (; *text != '\0'; text++) {
        if (iscntrl((unsigned char)*text))
            printf("\\x%02x", (unsigned char)*text);
        else
            putchar(*text);
    }
    putchar('\n');
}

void dry_run_print_settings(const struct conf_key *keys)
{
    for (const struct conf_key *k = keys; k->name != NULL; k++) {
        char number[32];
        const char *value = conf_value_text(k, number);

        if (value == NULL)
            continue;
        printf("%s = ", k->name);
        dry_run_print_line(secret_suspected(value) ? DRY_RUN_HIDDEN : value);
    }
}

int dry_run_finish(const char *program, const char *user, struct tx_error *e)
{
    if (fflush(stdout) != 0 || ferror(stdout))
        return err_set(e, TX_EIO, "cannot write to standard output: %s", strerror(errno));
    if (geteuid() == 0)
        fprintf(stderr,
                "%s: warning: as root, this has not checked the service user's access to the files. Repeat it "
                "with sudo -u %s\n",
                program, user);
    fprintf(stderr, "%s: the settings are valid\n", program);
    return TX_OK;
}
