/* carry: packs settings and files, and merges them into another node's directory. */
#include "coordinator/txadmin/group/carry.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sodium.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/txadmin/group/folder.h"
#include "coordinator/txadmin/group/passwords.h"
#include "coordinator/txadmin/output.h"
#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/memory.h"

/* Has a hash of each database's line and each file, as this machine last sent or received it. A value that no
 * longer matches its hash is the operator's own. */
#define SHARED_FILE ".setup-shared"
/* Patterns for fnmatch() */
#define OWN_SETTINGS                                                                                       \
    "@(node_id|name|weight|identity|keys|data_dir|audit_log|coordinators|*listen|*advertise|http_*|tls_*|" \
    "restore*|backup_dir)"
#define OWN_FILES "@(|.*|*/*|keys|@(node*([0-9])|agent|ops|app).key|tx*d.*|group.env)"

enum { FILE_LIMIT_BYTES = 1 << 20, HASH_SIZE = 2 * crypto_generichash_BYTES + 1 };

static const char *const settings_files[] = {"txcoordd.conf", "txagentd.conf"};

/* The files that settings name */

struct transfer {
    const struct setup *s;
    cJSON *content;
    /* Gets each path that a setting names, and may change it. */
    int (*visit)(const struct transfer *t, char path[PATH_MAX], struct tx_error *e);
    cJSON *paths; /* only for list_path() */
};

/* Returns the file's name if it travels, and otherwise NULL. */
static const char *travelling_name(const struct transfer *t, const char *path)
{
    const char *directory = json_text(t->content, "directory");
    size_t n = strlen(directory);

    if (strncmp(path, directory, n) != 0 || path[n] != '/' ||
        fnmatch(OWN_FILES, path + n + 1, FNM_EXTMATCH) == 0)
        return NULL;
    return path + n + 1;
}

/* Writes the database's line to `changed` if a path has changed. */
static int visit_database(const struct transfer *t, const char *kind, const char *settings,
                          char changed[SETUP_SETTINGS_SIZE], struct tx_error *e)
{
    FILE *f = fmemopen(changed, SETUP_SETTINGS_SIZE, "w");
    struct pairs p = {0};
    bool has_changed = false;
    int rc = setup_parse_settings(&p, kind, settings, e);

    if (f == NULL)
        memory_exhausted("a database's settings");
    fputs(kind, f);
    for (const struct pair *pair = p.items; rc == TX_OK && pair < p.items + p.n; pair++) {
        const char *value = pair->value;
        char path[PATH_MAX];

        if (setup_names_file(pair->keyword, value)) {
            snprintf(path, sizeof path, "%s", value);
            rc = t->visit(t, path, e);
            has_changed = has_changed || strcmp(path, value) != 0;
            value = path;
        }
        setup_put_pair(f, pair->keyword, value);
    }
    pairs_release(&p);
    if (setup_close_text(f, SETUP_SETTINGS_SIZE, rc == TX_OK ? e : NULL) != TX_OK)
        return e->code;
    if (!has_changed)
        *changed = '\0';
    return rc;
}

static int visit_settings(const struct transfer *t, struct tx_error *e)
{
    cJSON *item;

    cJSON_ArrayForEach(item, json_member(t->content, "txagentd.conf"))
    {
        char changed[SETUP_SETTINGS_SIZE + PATH_MAX] = "", kind[SETUP_KIND_SIZE];
        int rc = TX_OK;

        if (setup_resource_of(item->string) != NULL) {
            rc = visit_database(t, kind, setup_split_kind(item->valuestring, kind), changed, e);
        } else if (strcmp(item->string, "statements") == 0 &&
                   fnmatch("@(any|none)", item->valuestring, FNM_EXTMATCH) != 0) {
            snprintf(changed, PATH_MAX, "%s", item->valuestring);
            rc = t->visit(t, changed, e);
        }
        if (rc != TX_OK)
            return err_wrap(e, rc, "%s", item->string);
        if (*changed != '\0')
            cJSON_SetValuestring(item, changed);
    }
    return TX_OK;
}

static int list_path(const struct transfer *t, char path[PATH_MAX], struct tx_error *e)
{
    (void)e;
    cJSON_AddItemToArray(t->paths, cJSON_CreateString(path));
    return TX_OK;
}

int carry_list_paths(const struct setup *s, cJSON *paths, struct tx_error *e)
{
    const struct transfer t = {s, cJSON_CreateObject(), list_path, paths};
    int rc = setup_read_settings(s, "txagentd.conf", cJSON_AddObjectToObject(t.content, "txagentd.conf"), e);

    if (rc == TX_OK)
        rc = visit_settings(&t, e);
    cJSON_Delete(t.content);
    return rc;
}

char *carry_read_hex(const struct setup *s, const char *name)
{
    char path[PATH_MAX], *hex;
    size_t n;
    char *bytes = folder_read_file(open(setup_path(s, name, path), O_RDONLY | O_NONBLOCK | O_CLOEXEC),
                                   FILE_LIMIT_BYTES, &n);

    if (bytes == NULL)
        return NULL;
    hex = memory_require(2 * n + 1, 1, "a file");
    sodium_bin2hex(hex, 2 * n + 1, (uint8_t *)bytes, n);
    free(bytes);
    return hex;
}

/* What this machine has shared */

static const char *hash_text(const char *text, char out[HASH_SIZE])
{
    uint8_t hash[crypto_generichash_BYTES];

    crypto_generichash(hash, sizeof hash, (const uint8_t *)text, strlen(text), NULL, 0);
    return sodium_bin2hex(out, HASH_SIZE, hash, sizeof hash);
}

static int store_hashes(const struct setup *s, const cJSON *content, struct tx_error *e)
{
    const cJSON *const parts[] = {json_member(content, "txagentd.conf"), json_member(content, "files")}, *item;
    cJSON *hashes = cJSON_CreateObject();
    char hash[HASH_SIZE], *text;
    int rc;

    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        cJSON *part = cJSON_AddObjectToObject(hashes, parts[i]->string);

        cJSON_ArrayForEach(item, parts[i])
        {
            cJSON_AddStringToObject(part, item->string, hash_text(item->valuestring, hash));
        }
    }
    json_add_number(hashes, "written_ms", number_of(content, "written_ms"));
    text = cJSON_Print(json_member(content, "shared") != NULL ? json_member(content, "shared") : hashes);
    rc = setup_write_file(s, SHARED_FILE, text, 0600, SETUP_SAME_OWNER, e);
    cJSON_free(text);
    cJSON_Delete(hashes);
    return rc;
}

/* Returns NULL if there are none. Every present value then counts as the operator's own. */
static cJSON *load_hashes(const struct setup *s)
{
    char path[PATH_MAX];
    size_t n;
    char *text =
        folder_read_file(open(setup_path(s, SHARED_FILE, path), O_RDONLY | O_CLOEXEC), FILE_LIMIT_BYTES, &n);
    cJSON *hashes = text != NULL ? json_parse(text) : NULL;

    free(text);
    return hashes;
}

static uint64_t last_written_ms(const struct setup *s)
{
    cJSON *hashes = load_hashes(s);
    uint64_t ms = number_of(hashes, "written_ms");

    cJSON_Delete(hashes);
    return ms;
}

/* Packing */

static int pack_file(const struct transfer *t, char path[PATH_MAX], struct tx_error *e)
{
    cJSON *files = json_member(t->content, "files");
    const char *name = travelling_name(t, path);
    char *hex;

    if (name == NULL)
        fprintf(t->s->progress, "Each machine needs its own copy of %s\n", path);
    if (name == NULL || json_member(files, name) != NULL)
        return TX_OK;
    hex = carry_read_hex(t->s, name);
    if (hex == NULL)
        return err_set(e, TX_EIO, "cannot copy %s: %s. It must be a file of at most 1 MiB", path,
                       strerror(errno));
    cJSON_AddStringToObject(files, name, hex);
    free(hex);
    return TX_OK;
}

static int pack_settings(const struct setup *s, const char *file, cJSON *content, struct tx_error *e)
{
    cJSON *settings = cJSON_AddObjectToObject(content, file);
    int rc = setup_read_settings(s, file, settings, e);

    for (cJSON *item = settings->child, *next; item != NULL; item = next) {
        next = item->next;
        /* Keep "listen = none", or the other agents would accept statements that this one does not. */
        if (fnmatch(OWN_SETTINGS, item->string, FNM_EXTMATCH) == 0 &&
            (strcmp(item->string, "listen") != 0 || strcmp(item->valuestring, "none") != 0))
            cJSON_Delete(cJSON_DetachItemViaPointer(settings, item));
    }
    return rc;
}

static int pack_all(const struct setup *s, const cJSON *resources, cJSON *content, struct tx_error *e)
{
    const struct transfer t = {s, content, pack_file, NULL};
    char served[KEY_GRANT_LIMIT + 1], unchanged[SETUP_SETTINGS_SIZE];
    const cJSON *r;

    cJSON_AddStringToObject(content, "directory", s->directory);
    cJSON_AddObjectToObject(content, "files");
    if (pack_settings(s, "txcoordd.conf", content, e) != TX_OK ||
        pack_settings(s, "txagentd.conf", content, e) != TX_OK || visit_settings(&t, e) != TX_OK ||
        setup_read_served(s, served, e) != TX_OK)
        return e->code;
    cJSON_ArrayForEach(r, resources)
    {
        if (json_is_true(r, "declared") && grant_has(served, json_text(r, "resource")) &&
            visit_database(&t, json_text(r, "kind"), json_text(r, "settings"), unchanged, e) != TX_OK)
            return e->code;
    }
    return TX_OK;
}

int carry_pack(const struct setup *s, const cJSON *resources, cJSON *content, struct tx_error *e)
{
    char authority[SETUP_TEXT_SIZE] = "";

    json_add_number(content, "written_ms", MAX(clock_wall_ms(), last_written_ms(s) + 1));
    if (setup_read_setting(s, "txcoordd.conf", "tls_ca", authority, e) != TX_OK)
        return e->code;
    if (*authority != '\0')
        fputs("Each machine needs its own tls_ca, tls_cert and tls_key in both daemons' settings before it "
              "joins\n",
              s->progress);
    return pack_all(s, resources, content, e) == TX_OK ? store_hashes(s, content, e) : e->code;
}

int carry_save(const struct setup *s, const cJSON *resources, cJSON *content, struct tx_error *e)
{
    cJSON *hashes = load_hashes(s);

    json_add_number(content, "written_ms", number_of(hashes, "written_ms"));
    cJSON_AddItemToObject(content, "shared", hashes != NULL ? hashes : cJSON_CreateObject());
    return pack_all(s, resources, content, e);
}

/* Unpacking */

static int adapt_path(const struct transfer *t, char path[PATH_MAX], struct tx_error *e)
{
    const char *name = travelling_name(t, path);
    char here[PATH_MAX];

    if (name != NULL)
        strcpy(path, setup_path(t->s, name, here));
    else if (access(path, F_OK) != 0)
        return err_set(e, TX_ENOTFOUND,
                       "this machine lacks %s. Copy it here with its owner and mode, and run setup again",
                       path);
    return TX_OK;
}

/* Whether `part` is an object of one-line texts, none of whose names matches `forbidden`. */
static bool is_sound(const cJSON *part, const char *forbidden)
{
    const cJSON *item;

    if (!cJSON_IsObject(part))
        return false;
    cJSON_ArrayForEach(item, part)
    {
        if (!cJSON_IsString(item) || strchr(item->valuestring, '\n') != NULL ||
            fnmatch(forbidden, item->string, FNM_EXTMATCH) == 0)
            return false;
    }
    return true;
}

bool carry_is_outdated(const struct setup *s, const cJSON *content)
{
    return number_of(content, "written_ms") < last_written_ms(s);
}

int carry_adapt(const struct setup *s, cJSON *content, struct tx_error *e)
{
    if (!is_sound(json_member(content, "files"), OWN_FILES) ||
        !is_sound(json_member(content, "txcoordd.conf"), "*[\n=]*") ||
        !is_sound(json_member(content, "txagentd.conf"), "*[\n=]*"))
        return err_set(e, TX_EINVAL,
                       "the folder is damaged. Run txadmin setup --group again, and copy the new one");
    if (carry_is_outdated(s, content))
        return err_set(e, TX_EREFUSED,
                       "this folder is outdated: this machine has seen a newer one. Run setup --group again, "
                       "and copy its folder. If that does not help, check the machines' clocks");
    return visit_settings(&(struct transfer){s, content, adapt_path, NULL}, e);
}

/* Returns whether `item` should replace the present value, which is NULL if there is none. */
static bool should_take(const struct setup *s, const cJSON *item, const char *present, const cJSON *hashes)
{
    char hash[HASH_SIZE];

    if (present == NULL)
        return true;
    if (strcmp(present, item->valuestring) == 0)
        return false;
    if (strcmp(hash_text(present, hash), json_text(hashes, item->string)) == 0)
        return true;
    fprintf(s->progress, "Keeping this machine's own %s. To get the folder's, delete it and run setup again\n",
            item->string);
    return false;
}

/* Returns whether to write the item. If the present password stays, the item gets it. That value then counts as
 * shared, so the next change replaces it. */
static bool settle_item(const struct setup *s, cJSON *item, const char *present, bool keeps_password)
{
    if (keeps_password)
        cJSON_SetValuestring(item, present);
    else if (present != NULL)
        fprintf(s->progress, "Replacing %s\n", item->string);
    return !keeps_password;
}

static int unpack_file(const struct setup *s, const cJSON *settings, cJSON *item, const cJSON *hashes,
                       struct tx_error *e)
{
    size_t n = strlen(item->valuestring);
    uint8_t *bytes = memory_require(n + 1, 1, "a file");
    char *present = carry_read_hex(s, item->string);
    int rc = TX_OK;

    if (sodium_hex2bin(bytes, n, item->valuestring, n, NULL, &n, NULL) != 0)
        rc = err_set(e, TX_EINVAL, "the folder's copy of %s is damaged. Copy the folder again", item->string);
    else if (should_take(s, item, present, hashes) &&
             settle_item(s, item, present,
                         present != NULL && passwords_keep_file(s, settings, item->string, bytes, n)))
        rc = setup_write_bytes(s, item->string, bytes, n, 0600, s->agent, e);
    free(present);
    free(bytes);
    return rc;
}

/* The agent refuses a file with a password that others can read. */
static int make_private(const struct setup *s, const char *file, struct tx_error *e)
{
    char path[PATH_MAX];

    if (chmod(setup_path(s, file, path), 0600) != 0 || chown(path, s->agent.uid, s->agent.gid) != 0)
        return err_set(e, TX_EIO, "cannot make %s private: %s", path, strerror(errno));
    return TX_OK;
}

static int unpack_settings(const struct setup *s, const cJSON *settings, const cJSON *hashes, bool has_joined,
                           struct tx_error *e)
{
    const char *file = settings->string;
    cJSON *present = cJSON_CreateObject();
    int rc = setup_read_settings(s, file, present, e);

    for (cJSON *item = settings->child; rc == TX_OK && item != NULL; item = item->next) {
        const char *value = json_string(present, item->string);
        bool is_database = setup_resource_of(item->string) != NULL;
        bool is_spread = is_database || fnmatch("@(serve|statements|listen)", item->string, FNM_EXTMATCH) == 0;

        if ((has_joined && !is_spread) || !should_take(s, item, value, json_member(hashes, file)) ||
            !settle_item(s, item, value, is_database && value != NULL && passwords_keep_line(s, item, value)))
            continue;
        if (is_database && secret_within(item->valuestring))
            rc = make_private(s, file, e);
        if (rc == TX_OK)
            rc = setup_write_setting(s, file, item->string, item->valuestring, e);
    }
    cJSON_Delete(present);
    return rc;
}

int carry_unpack_tls(const struct setup *s, const cJSON *content, struct tx_error *e)
{
    for (size_t i = 0; i < sizeof settings_files / sizeof *settings_files; i++) {
        const char *mode = json_string(json_member(content, settings_files[i]), "tls");
        char present[SETUP_TEXT_SIZE] = "";

        if (setup_read_setting(s, settings_files[i], "tls", present, e) != TX_OK)
            return e->code;
        if (mode != NULL && *present == '\0' &&
            setup_write_setting(s, settings_files[i], "tls", mode, e) != TX_OK)
            return e->code;
    }
    return TX_OK;
}

int carry_unpack(const struct setup *s, const cJSON *content, bool has_joined, struct tx_error *e)
{
    cJSON *hashes = load_hashes(s);
    int rc = TX_OK;

    for (cJSON *item = json_member(content, "files")->child; rc == TX_OK && item != NULL; item = item->next)
        rc = unpack_file(s, json_member(content, "txagentd.conf"), item, json_member(hashes, "files"), e);
    for (size_t i = 0; rc == TX_OK && i < sizeof settings_files / sizeof *settings_files; i++)
        rc = unpack_settings(s, json_member(content, settings_files[i]), hashes, has_joined, e);
    cJSON_Delete(hashes);
    return rc == TX_OK ? store_hashes(s, content, e) : rc;
}
