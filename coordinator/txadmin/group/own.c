/* own: saves and restores the settings that belong to one machine. */
#include "coordinator/txadmin/group/own.h"

#include <errno.h>
#include <fnmatch.h>
#include <grp.h>
#include <pwd.h>
#include <sodium.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/txadmin/group/carry.h"
#include "coordinator/txadmin/group/machines.h"
#include "coordinator/txadmin/output.h"
#include "libtx/shared/util/memory.h"

/* Patterns for fnmatch(). A successor must not inherit node_id, name or restore. */
#define ADDRESS_SETTINGS "?(peer_|http_)@(listen|advertise)"
#define AUTHORITY_SETTINGS "tls_@(ca|cert|key)"
#define FILE_SETTINGS "@(http_@(token_file|tls_cert|tls_key)|" AUTHORITY_SETTINGS ")"
#define SAVED_SETTINGS \
    "@(weight|data_dir|backup_dir|audit_log|http_+([a-z_])|" AUTHORITY_SETTINGS "|" ADDRESS_SETTINGS ")"

static bool matches(const char *pattern, const char *text)
{
    return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

/* Returns the rest of a path below the directory, or NULL. */
static const char *path_below(const char *directory, const char *path)
{
    size_t n = strlen(directory);

    return strncmp(path, directory, n) == 0 && path[n] == '/' ? path + n + 1 : NULL;
}

/* Saves the owners by name, because their numbers differ between machines. */
static int pack_file(const struct setup *s, const char *path, cJSON *saved, struct tx_error *e)
{
    const char *name = path_below(s->directory, path);
    const struct passwd *user;
    const struct group *group;
    struct stat st;
    char *hex;

    if (name == NULL || strchr(name, '/') != NULL) {
        fprintf(s->progress, "Each machine needs its own copy of %s\n", path);
        return TX_OK;
    }
    hex = stat(path, &st) == 0 ? carry_read_hex(s, name) : NULL;
    if (hex == NULL)
        return err_set(e, TX_EIO, "cannot save %s: %s. Correct %s", path, strerror(errno), saved->string);
    user = getpwuid(st.st_uid);
    group = getgrgid(st.st_gid);
    cJSON_AddStringToObject(saved, "hex", hex);
    json_add_number(saved, "mode", st.st_mode & 0777);
    cJSON_AddStringToObject(saved, "user", user != NULL ? user->pw_name : "");
    cJSON_AddStringToObject(saved, "group", group != NULL ? group->gr_name : "");
    free(hex);
    return TX_OK;
}

static int pack_daemon(const struct setup *s, const char *file, cJSON *own, struct tx_error *e)
{
    cJSON *settings = cJSON_CreateObject(), *part = cJSON_AddObjectToObject(own, file);
    int rc = setup_read_settings(s, file, settings, e);

    for (const cJSON *item = settings->child; rc == TX_OK && item != NULL; item = item->next) {
        cJSON *saved;

        if (!matches(SAVED_SETTINGS, item->string) || *item->valuestring == '\0')
            continue;
        saved = cJSON_AddObjectToObject(part, item->string);
        cJSON_AddStringToObject(saved, "value", item->valuestring);
        if (matches(FILE_SETTINGS, item->string))
            rc = pack_file(s, item->valuestring, saved, e);
    }
    cJSON_Delete(settings);
    return rc;
}

int own_pack(const struct setup *s, cJSON *content, struct tx_error *e)
{
    cJSON *own = cJSON_AddObjectToObject(content, "own");
    int rc = pack_daemon(s, "txcoordd.conf", own, e);

    return rc == TX_OK ? pack_daemon(s, "txagentd.conf", own, e) : rc;
}

/* Falls back on the daemon's user if this machine lacks the saved user or group. */
static struct setup_owner find_owner(const struct setup *s, const cJSON *saved, struct setup_owner daemon)
{
    const struct group *group = getgrnam(json_text(saved, "group"));
    struct setup_owner owner;

    if (!s->is_system || group == NULL || !setup_find_user(json_text(saved, "user"), &owner))
        return daemon;
    owner.gid = group->gr_gid;
    return owner;
}

static int unpack_file(const struct setup *s, const char *path, const cJSON *saved, struct setup_owner daemon,
                       struct tx_error *e)
{
    const char *name = path_below(s->directory, path), *hex = json_string(saved, "hex");
    uint8_t *bytes;
    size_t n;
    int rc;

    if (access(path, F_OK) == 0)
        return TX_OK;
    if (hex == NULL || name == NULL || strchr(name, '/') != NULL)
        return err_set(e, TX_ENOTFOUND,
                       "%s: this machine lacks %s. Copy it here with its owner and mode, and run setup again",
                       saved->string, path);
    n = strlen(hex);
    bytes = memory_require(n + 1, 1, "a file");
    if (sodium_hex2bin(bytes, n, hex, n, NULL, &n, NULL) == 0)
        rc = setup_write_bytes(s, name, bytes, n, (mode_t)number_of(saved, "mode"),
                               find_owner(s, saved, daemon), e);
    else
        rc = err_set(e, TX_EINVAL, "the folder's copy of %s is damaged. Copy the folder again", name);
    free(bytes);
    return rc;
}

static int unpack_daemon(const struct setup *s, const cJSON *content, const char *file, const char *wanted,
                         struct setup_owner daemon, struct tx_error *e)
{
    const cJSON *saved;

    cJSON_ArrayForEach(saved, json_member(json_member(content, "own"), file))
    {
        const char *key = saved->string, *value = json_text(saved, "value");
        const char *below = path_below(json_text(content, "directory"), value);
        char present[SETUP_TEXT_SIZE] = "", path[PATH_MAX];

        if (key == NULL || !matches(SAVED_SETTINGS, key) || strchr(value, '\n') != NULL)
            return err_set(e, TX_EINVAL, "the folder's settings for %s are damaged. Copy the folder again",
                           file);
        if (!matches(wanted, key))
            continue;
        if (setup_read_setting(s, file, key, present, e) != TX_OK)
            return e->code;
        if (*present != '\0' && below == NULL && strcmp(present, value) != 0)
            complain("keeping this machine's %s = %s in %s; the saved value is %s", key, present, file, value);
        if (*present != '\0')
            continue;
        if (s->is_system && below != NULL && matches("@(data|backup)_dir", key))
            continue; /* it comes from --directory, and the unit cannot write below /etc */
        if (matches(ADDRESS_SETTINGS, key) && machines_is_foreign_ip(value)) {
            complain("this machine lacks the address of %s = %s, so setup leaves that out of %s", key, value,
                     file);
            continue;
        }
        if (below != NULL)
            value = setup_path(s, below, path);
        if (matches(FILE_SETTINGS, key) && unpack_file(s, value, saved, daemon, e) != TX_OK)
            return e->code;
        if (setup_write_setting(s, file, key, value, e) != TX_OK)
            return e->code;
    }
    return TX_OK;
}

static int unpack_both(const struct setup *s, const cJSON *content, const char *wanted, struct tx_error *e)
{
    int rc = unpack_daemon(s, content, "txcoordd.conf", wanted, s->coordinator, e);

    return rc == TX_OK ? unpack_daemon(s, content, "txagentd.conf", wanted, s->agent, e) : rc;
}

int own_unpack(const struct setup *s, const cJSON *content, struct tx_error *e)
{
    return unpack_both(s, content, SAVED_SETTINGS, e);
}

bool own_has_authority(const cJSON *content)
{
    const cJSON *daemon, *saved;

    cJSON_ArrayForEach(daemon, json_member(content, "own"))
    {
        cJSON_ArrayForEach(saved, daemon)
        {
            if (saved->string != NULL && matches(AUTHORITY_SETTINGS, saved->string))
                return true;
        }
    }
    return false;
}

int own_unpack_authority(const struct setup *s, const cJSON *content, struct tx_error *e)
{
    return unpack_both(s, content, AUTHORITY_SETTINGS, e);
}
