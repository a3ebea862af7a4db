/* ledgers: reads, writes and compares the candidates for a restore. */
#include "coordinator/txadmin/restore/ledgers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utlist.h>

#include "coordinator/ledger/backup_file.h"
#include "coordinator/txadmin/group/folder.h"
#include "coordinator/txadmin/group/keys_file.h"
#include "coordinator/txadmin/group/place.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/save.h"
#include "libtx/shared/util/durable.h"
#include "libtx/shared/util/memory.h"

#define SALVAGE_DIRECTORY "salvaged"

enum { SALVAGE_VERSION = 1, FILE_LIMIT_BYTES = 1 << 30 };

/* Gathering */

static struct candidate *add_candidate(struct ledgers *l)
{
    struct candidate *c = memory_require(1, sizeof *c, "a ledger");

    DL_APPEND(l->all, c);
    return c;
}

static int decode(struct candidate *c, const char *bytes, size_t n, struct tx_error *e)
{
    if (backup_decode(&c->backup, bytes, n, c->origin, e) != TX_OK)
        return e->code;
    if (c->backup.point != NULL)
        return err_set(e, TX_EREFUSED,
                       "%s is the ledger of a restore point. See \"Restore to a point\" in "
                       "operations/restore-points.md in the manual",
                       c->origin);
    c->ledger = ledger_new(c->backup.group);
    if (c->ledger == NULL)
        memory_exhausted("a ledger");
    return ledger_restore(c->ledger, c->backup.ledger, c->backup.len, e);
}

/* `bytes` ends with a NUL. */
static int decode_file(struct candidate *c, char *bytes, size_t n, struct tx_error *e)
{
    char *line_end = *bytes == '{' ? strchr(bytes, '\n') : NULL;

    if (line_end == NULL)
        return decode(c, bytes, n, e);
    *line_end++ = '\0';
    c->salvage = json_parse(bytes);
    clean_texts(c->salvage);
    if (number_of(c->salvage, "version") != SALVAGE_VERSION)
        return err_set(e, TX_ECORRUPT, "%s is no backup, or is from a newer release", c->origin);
    return decode(c, line_end, n - (size_t)(line_end - bytes), e);
}

static int load_file(struct ledgers *l, const char *path, bool is_named, struct tx_error *e)
{
    struct candidate *c = add_candidate(l);
    size_t n;
    char *bytes = folder_read_file(open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC), FILE_LIMIT_BYTES, &n);
    struct tx_error cause;
    int rc;

    if (bytes == NULL)
        return err_set(e, TX_EINVAL, "cannot read %s: %s", path,
                       errno == EINVAL ? "it is no file" : strerror(errno));
    snprintf(c->path, sizeof c->path, "%s", path);
    snprintf(c->origin, sizeof c->origin, "%s", path);
    c->is_named = is_named;
    rc = decode_file(c, bytes, n, &cause);
    free(bytes);
    if (rc != TX_OK)
        return err_set(e, TX_EREFUSED, "%s. To restore without it, %s", cause.msg,
                       is_named ? "leave it out" : "move it away");
    return TX_OK;
}

static int is_ledger(const struct dirent *entry)
{
    return fnmatch("*.@(backup|salvage)", entry->d_name, FNM_EXTMATCH | FNM_PERIOD) == 0;
}

static int load_directory(struct ledgers *l, const char *directory, bool is_named, struct tx_error *e)
{
    struct dirent **entries;
    int n = scandir(directory, &entries, is_ledger, alphasort), rc = TX_OK;
    char path[2 * PATH_MAX];

    if (n < 0)
        return errno == ENOENT ? TX_OK : err_set(e, TX_EIO, "cannot read %s: %s", directory, strerror(errno));
    for (int i = 0; i < n; i++) {
        snprintf(path, sizeof path, "%s/%s", directory, entries[i]->d_name);
        if (rc == TX_OK)
            rc = load_file(l, path, is_named, e);
        free(entries[i]);
    }
    free((void *)entries);
    return rc;
}

static int load_operand(struct ledgers *l, const char *path, struct tx_error *e)
{
    const struct candidate *last = l->all != NULL ? l->all->prev : NULL;
    char folder[2 * PATH_MAX];
    struct stat st;

    if (stat(path, &st) != 0 || !S_ISDIR(st.st_mode))
        return load_file(l, path, true, e);
    snprintf(folder, sizeof folder, "%s/" FOLDER_FILE, path);
    if (access(folder, F_OK) == 0)
        return err_set(e, TX_EINVAL, "%s is a machine's folder, and no backup. Name it with --folder", path);
    if (load_directory(l, path, true, e) != TX_OK)
        return e->code;
    if (l->all == NULL || l->all->prev == last)
        return err_set(
            e, TX_EREFUSED,
            "%s has no file named *.backup or *.salvage. Name the file itself, or leave the directory out",
            path);
    return TX_OK;
}

/* Reads the dated backups only if the newest one is gone, so that an old, damaged file stops nothing. */
static int load_daily_backup(struct ledgers *l, const struct setup *s, struct tx_error *e)
{
    char directory[SETUP_TEXT_SIZE + sizeof BACKUP_FILE_DIR_SUFFIX] = "/var/backups/assent", path[PATH_MAX];

    if (!s->is_system) {
        if (place_find_data(s, directory, e) != TX_OK)
            return e->code;
        strcat(directory, BACKUP_FILE_DIR_SUFFIX);
    }
    if (setup_read_setting(s, "txcoordd.conf", "backup_dir", directory, e) != TX_OK)
        return e->code;
    snprintf(path, sizeof path, "%s/" BACKUP_FILE_NEWEST, directory);
    return access(path, F_OK) == 0 ? load_file(l, path, false, e) : load_directory(l, directory, false, e);
}

int ledgers_gather(struct ledgers *l, const struct setup *s, struct tx_error *e)
{
    const struct arguments *a = s->arguments;
    char path[PATH_MAX];

    for (int i = 0; i < a->n_operands; i++) {
        if (load_operand(l, a->operands[i], e) != TX_OK)
            return e->code;
    }
    if (load_daily_backup(l, s, e) != TX_OK)
        return e->code;
    /* A restore that was given up may have left the only copy of a log there. */
    return load_directory(l, setup_path(s, SALVAGE_DIRECTORY, path), false, e);
}

/* Salvages */

enum exit_status ledgers_salvage(struct ledgers *l, const struct arguments *a, const struct machine *self)
{
    char address[MACHINE_ADDRESS_SIZE];
    struct arguments node = *a;
    struct saved_bytes bytes;
    enum exit_status status;
    cJSON *description;
    struct tx_error e;

    node.coordinators = strcpy(address, self->address);
    status = save_fetch_backup(&node, "salvage", &bytes, &description);
    if (status == EXIT_DONE) {
        l->live = add_candidate(l);
        l->live->salvage = cJSON_DetachItemFromObjectCaseSensitive(description, "salvage");
        json_add_number(l->live->salvage, "version", SALVAGE_VERSION);
        cJSON_AddStringToObject(l->live->salvage, "host", self->host);
        snprintf(l->live->origin, sizeof l->live->origin, "the log of %s", self->host);
        if (decode(l->live, bytes.data, bytes.size, &e) != TX_OK)
            status = setup_failed(a, &e);
    }
    cJSON_Delete(description);
    free(bytes.data);
    return status;
}

/* ◆ Never replaces a file, because a node that has restarted knows less about which entries are committed. */
static int write_salvage(const struct setup *s, const char *stem, const cJSON *head, const struct buf *backup,
                         char path[PATH_MAX], struct tx_error *e)
{
    char file[2 * SETUP_TEXT_SIZE], *line, *bytes;
    size_t n_line;
    int rc;

    if (durable_make_directory(setup_path(s, SALVAGE_DIRECTORY, path), 0755) != 0)
        return err_set(e, TX_EIO, "cannot create %s: %s", path, strerror(errno));
    snprintf(file, sizeof file, SALVAGE_DIRECTORY "/%s.salvage", stem);
    for (unsigned n = 2; setup_has_file(s, file); n++)
        snprintf(file, sizeof file, SALVAGE_DIRECTORY "/%s-%u.salvage", stem, n);
    line = cJSON_PrintUnformatted(head);
    n_line = strlen(line) + 1;
    bytes = memory_require(n_line + backup->len, 1, "a salvage");
    *stpcpy(bytes, line) = '\n';
    memcpy(bytes + n_line, backup->data, backup->len);
    rc = setup_write_bytes(s, file, bytes, n_line + backup->len, 0600, s->person, e);
    setup_path(s, file, path);
    cJSON_free(line);
    free(bytes);
    return rc;
}

int ledgers_store_salvage(const struct ledgers *l, const struct setup *s, const char *name, char path[PATH_MAX],
                          struct tx_error *e)
{
    char stem[SETUP_TEXT_SIZE];

    snprintf(stem, sizeof stem, "%s-%s", json_text(l->live->salvage, "host"), name);
    return write_salvage(s, stem, l->live->salvage, &l->live->backup.file, path, e);
}

/* Choosing */

/* A salvage's own index is the end of its log, which a later leader may have replaced. */
static uint64_t confirmed_index(const struct candidate *c)
{
    return c->salvage != NULL ? number_of(c->salvage, "confirmed_index") : c->backup.index;
}

/* Compares two backups, or two salvages. Each restore begins a new log, with new indexes. */
static bool is_older(const struct candidate *one, const struct candidate *other)
{
    if (one->backup.generation != other->backup.generation)
        return one->backup.generation < other->backup.generation;
    if (confirmed_index(one) != confirmed_index(other))
        return confirmed_index(one) < confirmed_index(other);
    return one->backup.index < other->backup.index;
}

/* Returns the later one of equals, so that the running node's log wins. */
static const struct candidate *find_newest(const struct ledgers *l, bool is_salvage)
{
    const struct candidate *newest = NULL;

    for (const struct candidate *c = l->all; c != NULL; c = c->next) {
        if ((c->salvage != NULL) == is_salvage && (newest == NULL || !is_older(c, newest)))
            newest = c;
    }
    return newest;
}

/* ◆ A salvage wins only if it has every decision and every revocation that the backup has. */
static bool beats_backup(const struct candidate *salvage, const struct candidate *backup)
{
    struct tx_error ignored;
    bool is_new_log;

    if (salvage->backup.generation != backup->backup.generation)
        return is_older(backup, salvage);
    return backup_check_successor(&backup->backup, &salvage->backup, &is_new_log, &ignored) == TX_OK &&
           backup_check_salvage(&backup->backup, confirmed_index(salvage), &ignored) == TX_OK;
}

static bool knows_a_coordinator(const struct candidate *c, const char *keys)
{
    cJSON *lines = cJSON_CreateArray();
    struct key_entry entry;
    bool is_known = false;

    keys_file_split(keys, lines);
    for (const cJSON *line = lines->child; !is_known && line != NULL; line = line->next)
        is_known = keys_file_read_key(line, &entry) && (entry.roles & ROLE_COORDINATOR) != 0 &&
                   ledger_get_key(c->ledger, entry.key) != NULL;
    cJSON_Delete(lines);
    return is_known;
}

int ledgers_choose(const struct ledgers *l, const char *keys, const struct candidate **newest,
                   struct tx_error *e)
{
    const struct candidate *salvage = find_newest(l, true), *backup = find_newest(l, false);

    if (salvage == NULL && backup == NULL)
        return err_set(e, TX_EREFUSED,
                       "this machine has neither a node's data nor a backup. Name one, such as a copy of a "
                       "machine's /var/backups/assent/assent.backup");
    *newest = backup == NULL || (salvage != NULL && beats_backup(salvage, backup)) ? salvage : backup;
    for (const struct candidate *c = l->all; c != NULL; c = c->next) {
        if (c->backup.group != (*newest)->backup.group)
            return err_set(e, TX_EREFUSED,
                           "%s and %s belong to different groups. Leave the wrong one out, or move it away",
                           c->origin, (*newest)->origin);
    }
    if (!knows_a_coordinator(*newest, keys))
        return err_set(e, TX_EREFUSED,
                       "%s belongs to another group: it knows none of this group's coordinators",
                       (*newest)->origin);
    return TX_OK;
}

cJSON *ledgers_list_unconfirmed(const struct ledgers *l, const struct candidate *newest)
{
    cJSON *list = cJSON_CreateArray();
    const cJSON *decision;

    for (const struct candidate *c = l->all; c != NULL; c = c->next) {
        if (c->backup.generation != newest->backup.generation)
            continue;
        cJSON_ArrayForEach(decision, json_member(c->salvage, "unconfirmed"))
        {
            cJSON *item = cJSON_Duplicate(decision, true);

            cJSON_AddStringToObject(item, "host", json_text(c->salvage, "host"));
            cJSON_AddItemToArray(list, item);
        }
    }
    return list;
}

bool ledgers_have_named_backup(const struct ledgers *l)
{
    for (const struct candidate *c = l->all; c != NULL; c = c->next) {
        if (c->is_named && c->salvage == NULL)
            return true;
    }
    return false;
}

/* Handing over */

static bool names_machine(const struct candidate *c, const char *member, const struct machine *one)
{
    return strcasecmp(json_text(c->salvage, member), one->host) == 0;
}

int ledgers_store_handover(const struct ledgers *l, const struct setup *s, const char *name,
                           const struct machine *self, const char *heir, char path[PATH_MAX],
                           struct tx_error *e)
{
    const struct candidate *best = NULL;
    char stem[SETUP_TEXT_SIZE];
    cJSON *head;
    int rc;

    for (const struct candidate *c = l->all; c != NULL; c = c->next) {
        if (names_machine(c, "host", self) && (best == NULL || !is_older(c, best)))
            best = c;
    }
    if (best == NULL)
        return err_set(e, TX_EREFUSED, "this machine's salvage is gone. Name a copy of it, or add %s to --lost",
                       self->host);
    head = cJSON_Duplicate(best->salvage, true);
    cJSON_DeleteItemFromObjectCaseSensitive(head, "for");
    cJSON_AddStringToObject(head, "for", heir);
    snprintf(stem, sizeof stem, "%s-%s-handover", json_text(head, "host"), name);
    rc = write_salvage(s, stem, head, &best->backup.file, path, e);
    cJSON_Delete(head);
    return rc;
}

bool ledgers_have_handover(const struct ledgers *l, const struct machine *one, const struct machine *self)
{
    uint64_t generation = 0;

    for (const struct candidate *c = l->all; c != NULL; c = c->next)
        generation = c->backup.generation > generation ? c->backup.generation : generation;
    for (const struct candidate *c = l->all; c != NULL; c = c->next) {
        if (c->is_named && names_machine(c, "host", one) && names_machine(c, "for", self) &&
            c->backup.generation == generation)
            return true;
    }
    return false;
}

/* Addresses */

static bool add_address(void *survey, const struct ledger_node *n)
{
    survey_add_address(survey, n->address);
    return true;
}

void ledgers_add_addresses(const struct candidate *c, struct survey *v)
{
    ledger_each_node(c->ledger, add_address, v);
}

void ledgers_release(struct ledgers *l)
{
    struct candidate *c, *next;

    DL_FOREACH_SAFE(l->all, c, next)
    {
        cJSON_Delete(c->salvage);
        backup_release(&c->backup);
        ledger_free(c->ledger);
        free(c);
    }
    *l = (struct ledgers){0};
}
