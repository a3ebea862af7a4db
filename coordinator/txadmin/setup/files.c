/* files: reads and writes the files in the node's directory. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/txadmin/setup/setup.h"
#include "libtx/shared/util/conf_line.h"
#include "libtx/shared/util/durable.h"
#include "libtx/shared/util/textfile.h"
#include "libtx/shared/util/utf8.h"

enum { GIVEN_TEXT_LIMIT = 700 /* bytes; leaves room for a directory before a file's name */ };

int setup_check_pairs(const char *what, const char *text, struct tx_error *e)
{
    if (strlen(text) > GIVEN_TEXT_LIMIT)
        return err_set(e, TX_EINVAL, "%s must not be longer than %d bytes", what, GIVEN_TEXT_LIMIT);
    return setup_check_characters(what, text, e);
}

int setup_check_characters(const char *what, const char *text, struct tx_error *e)
{
    for (const char *p = text; *p != '\0'; p += utf8_length(p)) {
        if (utf8_visible_length(p) == 0)
            return err_set(e, TX_EINVAL, "%s must be UTF-8 text without control characters", what);
    }
    return TX_OK;
}

int setup_check_text(const char *what, const char *text, struct tx_error *e)
{
    if (strchr(text, '"') != NULL)
        return err_set(e, TX_EINVAL, "%s must not contain double quotes", what);
    return setup_check_pairs(what, text, e);
}

void setup_quote(FILE *f, const char *text)
{
    fputc('\'', f);
    for (; *text != '\0'; text++) {
        if (*text == '\'' || *text == '\\')
            fputc('\\', f);
        fputc(*text, f);
    }
    fputc('\'', f);
}

const char *setup_path(const struct setup *s, const char *name, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s", s->directory, name);
    return out;
}

bool setup_has_file(const struct setup *s, const char *name)
{
    char path[PATH_MAX];

    return access(setup_path(s, name, path), F_OK) == 0;
}

static bool has_content(const char *path, const unsigned char *bytes, size_t n)
{
    struct stat st;
    FILE *f =
        lstat(path, &st) == 0 && S_ISREG(st.st_mode) && (size_t)st.st_size == n ? fopen(path, "re") : NULL;
    size_t n_equal = 0;

    if (f == NULL)
        return false;
    while (n_equal < n && getc(f) == bytes[n_equal])
        n_equal++;
    fclose(f);
    return n_equal == n;
}

int setup_write_bytes(const struct setup *s, const char *name, const void *bytes, size_t n, mode_t mode,
                      struct setup_owner owner, struct tx_error *e)
{
    char path[PATH_MAX], draft[PATH_MAX];
    struct stat st;
    FILE *f;
    int fd, rc = TX_OK;

    if (has_content(setup_path(s, name, path), bytes, n) && durable_sync_name(path) == 0)
        return TX_OK;
    if (stat(path, &st) != 0)
        st = (struct stat){.st_mode = mode, .st_uid = owner.uid, .st_gid = owner.gid};
    setup_path(s, ".setup-XXXXXX", draft);
    fd = mkostemp(draft, O_CLOEXEC);
    if (fd < 0)
        return err_set(e, TX_EIO, "cannot write in %s: %s", s->directory, strerror(errno));
    f = fdopen(fd, "w");
    if (f == NULL || fwrite(bytes, 1, n, f) != n || fflush(f) != 0 || fchown(fd, st.st_uid, st.st_gid) != 0 ||
        fchmod(fd, st.st_mode & 0777) != 0 || fsync(fd) != 0 || rename(draft, path) != 0) {
        rc = err_set(e, TX_EIO, "cannot write %s: %s", path, strerror(errno));
        unlink(draft);
    } else if (durable_sync_name(path) != 0) {
        rc = err_set(e, TX_EIO, "%s is written, but a crash may lose it: cannot sync its directory: %s", path,
                     strerror(errno));
    }
    if (f != NULL)
        fclose(f);
    else
        close(fd);
    return rc;
}

int setup_write_file(const struct setup *s, const char *name, const char *text, mode_t mode,
                     struct setup_owner owner, struct tx_error *e)
{
    return setup_write_bytes(s, name, text, strlen(text), mode, owner, e);
}

struct setting_search {
    const char *key;
    char *value; /* receives the key's value; may be NULL */
    size_t value_size;
    FILE *copy;            /* receives all lines, with `new_value` in the key's; may be NULL */
    const char *new_value; /* NULL once it is written */
    char *resources;       /* collects the names of all resources; may be NULL */
    cJSON *all;            /* collects every setting; may be NULL */
};

/* Writes the value in double quotes, unless it contains one. Only a resource's pairs can, and they need no
 * quotes, because each # in them is in single quotes. */
static void put_new_value(struct setting_search *search, const char *comment)
{
    if (search->new_value == NULL)
        return;
    fprintf(search->copy, strchr(search->new_value, '"') != NULL ? "%s = %s%s%s\n" : "%s = \"%s\"%s%s\n",
            search->key, search->new_value, *comment != '\0' ? " " : "", comment);
    search->new_value = NULL;
}

const char *setup_resource_of(const char *key)
{
    return strncmp(key, "resource.", strlen("resource.")) == 0 ? key + strlen("resource.") : NULL;
}

/* `name` may be NULL. */
static int collect_resource(char resources[KEY_GRANT_LIMIT + 1], const char *name, struct tx_error *e)
{
    char before[KEY_GRANT_LIMIT + 1];

    if (name == NULL)
        return TX_OK;
    return grant_join(strcpy(before, resources), name, resources, e);
}

static int search_line(void *arg, char *line, unsigned number, struct tx_error *e)
{
    struct setting_search *search = arg;
    char *copy = strdup(line), *key = NULL, *value = NULL;
    int rc = copy != NULL ? conf_line_split(copy, &key, &value, e) : err_set(e, TX_ENOMEM, "out of memory");
    bool matches = rc == TX_OK && key != NULL && strcmp(key, search->key) == 0;

    (void)number;
    if (matches && search->copy != NULL)
        put_new_value(search, strchrnul(line + (value - copy) + strlen(value), '#'));
    else if (search->copy != NULL)
        fprintf(search->copy, "%s\n", line);
    if (matches && search->value != NULL &&
        (size_t)snprintf(search->value, search->value_size, "%s", textfile_trim(value)) >= search->value_size)
        rc = err_set(e, TX_EINVAL, "%s is too long for setup", key);
    if (rc == TX_OK && key != NULL && search->resources != NULL)
        rc = collect_resource(search->resources, setup_resource_of(key), e);
    if (rc == TX_OK && key != NULL && search->all != NULL) {
        cJSON_DeleteItemFromObjectCaseSensitive(search->all, key);
        cJSON_AddStringToObject(search->all, key, textfile_trim(value));
    }
    free(copy);
    return rc;
}

int setup_each_line(const struct setup *s, const char *name, textfile_line_cb take, void *arg,
                    struct tx_error *e)
{
    char path[PATH_MAX];
    FILE *f = fopen(setup_path(s, name, path), "re");
    int rc;

    if (f == NULL)
        return errno == ENOENT ? TX_OK : err_set(e, TX_EIO, "cannot read %s: %s", path, strerror(errno));
    rc = textfile_each_line(f, path, take, arg, e);
    fclose(f);
    return rc;
}

static int search_file(const struct setup *s, const char *name, struct setting_search *search,
                       struct tx_error *e)
{
    return setup_each_line(s, name, search_line, search, e);
}

int setup_read_settings(const struct setup *s, const char *name, cJSON *object, struct tx_error *e)
{
    return search_file(s, name, &(struct setting_search){.key = "", .all = object}, e);
}

int setup_read_setting(const struct setup *s, const char *name, const char *key, char out[SETUP_TEXT_SIZE],
                       struct tx_error *e)
{
    return search_file(s, name,
                       &(struct setting_search){.key = key, .value = out, .value_size = SETUP_TEXT_SIZE}, e);
}

int setup_read_resource(const struct setup *s, const char *resource, char out[SETUP_SETTINGS_SIZE],
                        struct tx_error *e)
{
    char key[sizeof "resource." + NAME_LIMIT];

    snprintf(key, sizeof key, "resource.%s", resource);
    return search_file(s, "txagentd.conf",
                       &(struct setting_search){.key = key, .value = out, .value_size = SETUP_SETTINGS_SIZE},
                       e);
}

int setup_read_resources(struct setup *s, struct tx_error *e)
{
    return search_file(s, "txagentd.conf", &(struct setting_search){.key = "", .resources = s->resources}, e);
}

int setup_read_served(const struct setup *s, char out[KEY_GRANT_LIMIT + 1], struct tx_error *e)
{
    char list[SETUP_TEXT_SIZE] = "";
    int rc = setup_read_setting(s, "txagentd.conf", "serve", list, e);

    *out = '\0';
    for (char *rest = list; rc == TX_OK && rest != NULL;)
        rc = collect_resource(out, textfile_trim(strsep(&rest, ",")), e);
    return rc;
}

int setup_write_setting(const struct setup *s, const char *name, const char *key, const char *value,
                        struct tx_error *e)
{
    char *text = NULL;
    size_t size;
    FILE *f = open_memstream(&text, &size);
    struct setting_search search = {.key = key, .copy = f, .new_value = value};
    int rc;

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rc = search_file(s, name, &search, e);
    put_new_value(&search, "");
    if (fclose(f) != 0)
        rc = err_set(e, TX_ENOMEM, "out of memory");
    if (rc == TX_OK)
        rc = setup_write_file(s, name, text, 0644, SETUP_SAME_OWNER, e);
    free(text);
    return rc;
}

int setup_write_settings(const struct setup *s, const struct setup_setting *settings, size_t n,
                         struct tx_error *e)
{
    int rc = TX_OK;

    for (size_t i = 0; rc == TX_OK && i < n; i++) {
        if (settings[i].value != NULL)
            rc = setup_write_setting(s, settings[i].file, settings[i].key, settings[i].value, e);
    }
    return rc;
}
