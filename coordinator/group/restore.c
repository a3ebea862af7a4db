/* restore: proposes a backup to a new group's log piece by piece, and keeps the marker file until that is
 * done. */
#include "coordinator/group/restore.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/ledger/record.h"
#include "libtx/shared/util/durable.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/memory.h"

enum { RESTORE_PIECE = 256 << 10 /* bytes in one log record; even the smallest segment holds a few of them */ };

struct restore {
    struct backup backup;
    char marker[4096];
    struct replog *replog;
    uint64_t wall, at; /* at: bytes of the backup proposed so far */
    bool running;
    void (*done)(void *arg, int rc, const struct tx_error *e);
    void *arg;
};

static int marker_path(char *out, size_t size, const char *data_dir, struct tx_error *e)
{
    if ((size_t)snprintf(out, size, "%s/" RESTORE_MARKER_NAME, data_dir) < size)
        return TX_OK;
    return err_set(e, TX_EINVAL, "data_dir: the path is too long");
}

int restore_check(const char *data_dir, struct tx_error *e)
{
    char marker[4096];
    int rc = marker_path(marker, sizeof marker, data_dir, e);

    if (rc != TX_OK || access(marker, F_OK) < 0)
        return rc;
    return err_set(e, TX_EREFUSED,
                   "data_dir %s: a restore into it was not completed; empty it, and restore again", data_dir);
}

static bool is_in_new_file_system(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, "lost+found") == 0;
}

static int restore_check_empty(const char *data_dir, struct tx_error *e)
{
    DIR *dir = opendir(data_dir);
    struct dirent *entry;
    bool empty = true;

    if (dir == NULL && errno == ENOENT)
        return TX_OK;
    if (dir == NULL)
        return err_set(e, TX_EIO, "data_dir %s: %s", data_dir, strerror(errno));
    while ((entry = readdir(dir)) != NULL)
        empty = empty && is_in_new_file_system(entry->d_name);
    closedir(dir);
    return empty
               ? TX_OK
               : err_set(e, TX_EREFUSED, "data_dir %s is not empty; restore into an empty directory", data_dir);
}

int restore_mark(const struct restore *r, struct tx_error *e)
{
    int fd = open(r->marker, O_CREAT | O_EXCL | O_WRONLY, 0600);

    if (fd < 0 || fsync(fd) < 0 || durable_sync_name(r->marker) < 0) {
        err_set(e, TX_EIO, "%s: %s", r->marker, strerror(errno));
        if (fd >= 0)
            close(fd);
        return TX_EIO;
    }
    close(fd);
    return TX_OK;
}

/* ◆ Refuses a point that left resources out, unless `allows_partial`. Those resources keep later transactions,
 * whose decisions this ledger lacks. The new group would roll back their prepared branches, even if other
 * branches are committed. */
static int restore_rewind(struct backup *b, const char *path, const char *point, bool allows_partial,
                          struct tx_error *e)
{
    int rc = backup_rewind(b, point, path, e);

    if (rc == TX_OK && b->is_partial && !allows_partial)
        return err_set(e, TX_EREFUSED,
                       "the point left resources out (see txadmin restore-point show). Agents would roll back "
                       "their prepared branches, even of committed transactions. Finish those first, then set "
                       "restore_partial = true");
    return rc;
}

static int restore_load(struct backup *b, const char *path, const char *point, bool allows_partial,
                        struct tx_error *e)
{
    int rc = backup_load(b, path, e);

    if (rc == TX_OK && point != NULL)
        rc = restore_rewind(b, path, point, allows_partial, e);
    else if (rc == TX_OK && b->point != NULL)
        log_line(LOG_WARN, "restore_point_unused", "target=%s remedy=%s", b->point,
                 "if the databases were restored to this target, restore again with restore_point set to it");
    return rc == TX_OK ? rc : err_wrap(e, rc, "restore");
}

int restore_open(struct restore **out, const char *path, const char *point, bool allows_partial,
                 const char *data_dir, struct tx_error *e)
{
    struct restore *r = calloc(1, sizeof *r);
    int rc;

    if (r == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rc = marker_path(r->marker, sizeof r->marker, data_dir, e);
    if (rc == TX_OK)
        rc = restore_check_empty(data_dir, e);
    if (rc == TX_OK)
        rc = restore_load(&r->backup, path, point, allows_partial, e);
    if (rc == TX_OK)
        *out = r;
    else
        restore_free(r);
    return rc;
}

uint64_t restore_group(const struct restore *r)
{
    return r->backup.group;
}

static void restore_end(struct restore *r, int rc, const struct tx_error *e)
{
    r->running = false;
    r->done(r->arg, rc, e);
}

static void restore_on_proposed(void *arg, enum replog_result result, uint64_t index);

static void propose_next(struct restore *r)
{
    size_t left = r->backup.len - (size_t)r->at;
    struct record record = {.type = RECORD_RESTORE, .at_ms = r->wall};
    struct buf entry;
    uint8_t *data;
    size_t len;

    record.restore.at = r->at;
    record.restore.total = r->backup.len;
    record.restore.len = (uint32_t)(left < RESTORE_PIECE ? left : RESTORE_PIECE);
    record.restore.data = r->backup.ledger + r->at;
    buf_init(&entry);
    record_begin(&entry);
    record_append(&entry, &record);
    if (entry.failed)
        memory_exhausted("an entry of the log");
    r->at += record.restore.len;
    data = buf_detach(&entry, &len);
    replog_propose(r->replog, data, len, restore_on_proposed, r);
}

static void restore_on_proposed(void *arg, enum replog_result result, uint64_t index)
{
    struct restore *r = arg;
    struct tx_error e = {0};

    (void)index;
    if (result != REPLOG_COMMITTED)
        restore_end(r,
                    err_set(&e, TX_EIO,
                            "restore: cannot write the backup to the log; empty data_dir, and restore again"),
                    &e);
    else if (r->at < r->backup.len)
        propose_next(r);
    else if (unlink(r->marker) < 0 || durable_sync_name(r->marker) < 0)
        restore_end(r, err_set(&e, TX_EIO, "%s: %s", r->marker, strerror(errno)), &e);
    else
        restore_end(r, TX_OK, &e);
}

void restore_run(struct restore *r, struct replog *replog, uint64_t wall,
                 void (*done)(void *arg, int rc, const struct tx_error *e), void *arg)
{
    if (r->running)
        return;
    r->running = true;
    r->replog = replog;
    r->wall = wall;
    r->done = done;
    r->arg = arg;
    propose_next(r);
}

void restore_free(struct restore *r)
{
    if (r == NULL)
        return;
    backup_release(&r->backup);
    free(r);
}
