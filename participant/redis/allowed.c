/* allowed: reads scripts_file, the operator's list of the scripts that a branch may run. It is read for each
 * question, so a change needs no restart. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "libtx/shared/util/textfile.h"
#include "participant/redis/driver.h"

enum { DIGITS = REDIS_DIGEST_SIZE - 1 };

struct redis_search {
    const char *digest;
    bool is_found;
    unsigned n_scripts;
};

static int redis_take_line(void *arg, char *line, unsigned number, struct tx_error *e)
{
    struct redis_search *search = arg;

    (void)number;
    line = textfile_trim(line);
    if (*line == '\0' || *line == '#')
        return TX_OK;
    line += *line == '"' || *line == '\'';
    if (strspn(line, "0123456789abcdefABCDEF") != DIGITS)
        return err_set(e, TX_EINVAL, "begin the line with a script's SHA-256 in %d hex digits, or with #",
                       DIGITS);
    search->is_found = search->is_found || strncasecmp(line, search->digest, DIGITS) == 0;
    search->n_scripts++;
    return TX_OK;
}

static int redis_search_file(const char *path, struct redis_search *search, struct tx_error *e)
{
    FILE *f;
    int rc = textfile_check_rereadable(path, e);

    if (rc == TX_OK && (f = fopen(path, "re")) == NULL)
        rc = err_set(e, TX_EIO, "cannot open %s: %s", path, strerror(errno));
    else if (rc == TX_OK) {
        rc = textfile_each_line(f, path, redis_take_line, search, e);
        fclose(f);
    }
    return rc == TX_OK ? rc : err_wrap(e, TX_EREFUSED, "scripts_file");
}

int redis_check_allowed(const struct redis_settings *s, const char *digest, struct tx_error *e)
{
    struct redis_search search = {.digest = digest};
    int rc;

    if (s->scripts_file == NULL)
        return err_set(e, TX_EREFUSED,
                       "the script %s is not allowed; list it in a file, and add scripts_file=PATH to the "
                       "resource's settings",
                       digest);
    rc = redis_search_file(s->scripts_file, &search, e);
    if (rc == TX_OK && !search.is_found)
        return err_set(e, TX_EREFUSED, "the script %s is not allowed; add it to %s on each agent's machine",
                       digest, s->scripts_file);
    return rc;
}

int redis_count_allowed(const struct redis_settings *s, unsigned *n_scripts, struct tx_error *e)
{
    struct redis_search search = {.digest = ""};
    int rc = redis_search_file(s->scripts_file, &search, e);

    *n_scripts = search.n_scripts;
    return rc;
}
