/* backup_dir: replaces the newest backup and the day's copy, and deletes the oldest copies. */
#include "coordinator/group/backup_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/ledger/backup_file.h"
#include "libtx/shared/util/durable.h"
#include "libtx/shared/util/file_error.h"

#define DATED_NAMES "daily-[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9].backup"
/* txadmin backup locks the same temporary file if an operator names the newest backup. */
#define NEWEST_PART BACKUP_FILE_NEWEST ".part"
/* Has no date, so that a crash leaves nothing behind that the next run does not reuse. */
#define COPY_PART "copy.part"

enum { DATED_NAME_SIZE = sizeof "daily-2000-01-01.backup" };

struct store {
    const char *directory;
    char dated_name[DATED_NAME_SIZE];
    struct backup fresh;
};

static const char *store_path(const struct store *s, const char *name, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s", s->directory, name);
    return out;
}

static int fail_on_file(const char *action, const char *path, struct tx_error *e)
{
    return err_set(e, TX_EIO, "cannot %s %s: %s", action, basename(path), file_error_text(path, errno));
}

/* TX_ENOTFOUND: there is no such file. Call backup_release() in any case. */
static int load(const struct store *s, const char *name, struct backup *b, struct tx_error *e)
{
    char path[PATH_MAX];
    FILE *f = fopen(store_path(s, name, path), "re");
    int rc;

    *b = (struct backup){0};
    if (f == NULL)
        return errno == ENOENT ? TX_ENOTFOUND : fail_on_file("read", path, e);
    rc = backup_read(b, f, name, e);
    fclose(f);
    return rc;
}

/* Writing */

/* Fills the open temporary file `part`, and renames it. */
static int finish_file(FILE *f, const char *part, const char *path, const struct buf *file, struct tx_error *e)
{
    if (fwrite(file->data, 1, file->len, f) != file->len || fflush(f) != 0 || fsync(fileno(f)) != 0 ||
        rename(part, path) != 0) {
        fail_on_file("write", path, e);
        unlink(part);
        return TX_EIO;
    }
    return durable_try_sync_name(path) == 0 ? TX_OK : fail_on_file("sync the name of", path, e);
}

static int write_copy(const struct store *s, const char *path, const struct buf *file, struct tx_error *e)
{
    char part[PATH_MAX];
    FILE *f = backup_file_open_part(store_path(s, COPY_PART, part));
    int rc;

    if (f == NULL)
        return fail_on_file("write", part, e);
    rc = finish_file(f, part, path, file, e);
    fclose(f);
    return rc;
}

static bool has_content(const struct store *s, const char *name, const struct buf *file)
{
    struct tx_error ignored;
    struct backup b;
    bool is_equal = load(s, name, &b, &ignored) == TX_OK && b.file.len == file->len &&
                    memcmp(b.file.data, file->data, file->len) == 0;

    backup_release(&b);
    return is_equal;
}

/* Copies a backup of another log aside, unless an earlier attempt has. It may have decisions that no later
 * backup has. */
static int keep_copy(const struct store *s, const struct buf *file, struct tx_error *e)
{
    char name[NAME_MAX + 1], path[PATH_MAX];

    for (unsigned n = 1;; n++) {
        snprintf(name, sizeof name, BACKUP_FILE_NEWEST BACKUP_FILE_KEPT_SUFFIX, n);
        if (access(store_path(s, name, path), F_OK) != 0)
            return write_copy(s, path, file, e);
        if (has_content(s, name, file))
            return TX_OK;
    }
}

/* Keeps a copy of a newer backup too. The node has caught up, so the group has gone back, as after a start from
 * old images. Once its log has grown past that backup, nothing would show the difference. */
static int check_successor(const struct store *s, const char *name, const struct backup *old,
                           struct tx_error *e)
{
    bool is_new_log = false;
    struct tx_error copy_error;
    int rc = backup_check_successor(old, &s->fresh, &is_new_log, e);

    if (rc == TX_OK)
        return is_new_log ? keep_copy(s, &old->file, e) : TX_OK;
    if (rc == TX_EREFUSED && old->point == NULL && keep_copy(s, &old->file, &copy_error) != TX_OK)
        return err_set(e, copy_error.code, "%s is newer than the node's ledger. Copy it elsewhere: %s", name,
                       copy_error.msg);
    return err_wrap(e, rc, "%s", name);
}

/* Checks that the new backup may take this name. Accepts a damaged file, but refuses an unreadable one, which
 * may be a good backup. */
static int check_name(const struct store *s, const char *name, struct tx_error *e)
{
    struct backup old;
    int rc = load(s, name, &old, e);

    if (rc == TX_ENOTFOUND || rc == TX_ECORRUPT)
        rc = TX_OK;
    else if (rc == TX_OK && old.group != s->fresh.group)
        rc = err_set(e, TX_EREFUSED,
                     "%s belongs to another group. If the group has lost its data, restore that backup. "
                     "Otherwise move all files out of the directory",
                     name);
    else if (rc == TX_OK)
        rc = check_successor(s, name, &old, e);
    backup_release(&old);
    return rc;
}

/* Checks under the lock, so that no other process can store a newer backup in between. */
static int write_newest(const struct store *s, struct tx_error *e)
{
    char part[PATH_MAX], path[PATH_MAX];
    FILE *f = backup_file_open_part(store_path(s, NEWEST_PART, part));
    int rc;

    if (f == NULL)
        return fail_on_file("write", part, e);
    rc = check_name(s, BACKUP_FILE_NEWEST, e);
    if (rc == TX_OK)
        rc = check_name(s, s->dated_name, e);
    if (rc == TX_OK)
        rc = finish_file(f, part, store_path(s, BACKUP_FILE_NEWEST, path), &s->fresh.file, e);
    else
        unlink(part);
    fclose(f);
    return rc;
}

/* Deleting */

struct dated_file {
    const char *name;
    uint64_t generation, index; /* both are 0 in a damaged file */
};

/* Returns false if the file must stay and does not count: it is unreadable, or no plain backup of this group.
 */
static bool rank_file(const struct store *s, const char *name, struct dated_file *out)
{
    struct tx_error ignored;
    struct backup b;
    int rc = load(s, name, &b, &ignored);
    bool counts = rc == TX_ECORRUPT || (rc == TX_OK && b.group == s->fresh.group && b.point == NULL);

    *out = (struct dated_file){.name = name};
    if (rc == TX_OK)
        *out = (struct dated_file){name, b.generation, b.index};
    backup_release(&b);
    return counts;
}

/* Orders by the content, because a wrong clock makes names and times of files lie. */
static int compare_ages(const void *left, const void *right)
{
    const struct dated_file *a = left, *b = right;

    if (a->generation != b->generation)
        return a->generation < b->generation ? -1 : 1;
    if (a->index != b->index)
        return a->index < b->index ? -1 : 1;
    return strcmp(a->name, b->name);
}

static int delete_oldest(const struct store *s, struct dirent **entries, size_t n_entries, struct tx_error *e)
{
    struct dated_file *others = calloc(n_entries, sizeof *others);
    char path[PATH_MAX];
    size_t n = 0;
    int rc = TX_OK;

    if (others == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    for (size_t i = 0; i < n_entries; i++) {
        if (strcmp(entries[i]->d_name, s->dated_name) != 0 && rank_file(s, entries[i]->d_name, &others[n]))
            n++;
    }
    qsort(others, n, sizeof *others, compare_ages);
    for (size_t i = 0; rc == TX_OK && n - i >= BACKUP_DIR_DAYS; i++) {
        if (unlink(store_path(s, others[i].name, path)) != 0 && errno != ENOENT)
            rc = fail_on_file("delete", path, e);
    }
    free(others);
    return rc;
}

static int is_dated(const struct dirent *entry)
{
    return fnmatch(DATED_NAMES, entry->d_name, 0) == 0;
}

static int prune(const struct store *s, struct tx_error *e)
{
    struct dirent **entries;
    int n = scandir(s->directory, &entries, is_dated, NULL), rc = TX_OK;

    if (n < 0)
        return err_set(e, TX_EIO, "cannot list the directory: %s", file_error_text(s->directory, errno));
    if (n > BACKUP_DIR_DAYS)
        rc = delete_oldest(s, entries, (size_t)n, e);
    while (n > 0)
        free(entries[--n]);
    free(entries);
    return rc;
}

int backup_dir_store(const char *directory, const char *date, const struct buf *file, struct tx_error *e)
{
    struct store s = {.directory = directory};
    char path[PATH_MAX];
    int rc;

    if (durable_make_directory(directory, 0700) != 0)
        return err_set(e, TX_EIO, "cannot create the directory: %s", file_error_text(directory, errno));
    snprintf(s.dated_name, sizeof s.dated_name, "daily-%s.backup", date);
    rc = backup_decode(&s.fresh, file->data, file->len, "the new backup", e);
    if (rc == TX_OK)
        rc = write_newest(&s, e);
    if (rc == TX_OK)
        rc = write_copy(&s, store_path(&s, s.dated_name, path), file, e);
    if (rc == TX_OK)
        rc = prune(&s, e);
    backup_release(&s.fresh);
    return rc;
}
