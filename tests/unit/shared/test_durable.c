/* test_durable: new and removed names reach the disk before anything relies on them. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "coordinator/group/restore.h"
#include "coordinator/txadmin/commands/restore_point.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/save.h"
#include "libtx/shared/net/keys.h"
#include "tests/lib/test.h"

static char dir[256], path[300];
static bool is_on_disk; /* whether `path` existed when `dir` was last synced */
static int sync_errno;  /* the error of syncing `dir`; 0: none */

int fsync(int fd)
{
    struct stat synced, watched;

    if (fstat(fd, &synced) != 0 || stat(dir, &watched) != 0 || synced.st_ino != watched.st_ino)
        return 0;
    if (sync_errno == 0)
        is_on_disk = access(path, F_OK) == 0;
    errno = sync_errno;
    return sync_errno == 0 ? 0 : -1;
}

void replog_propose(struct replog *r, uint8_t *data, size_t len, replog_propose_cb cb, void *arg)
{
    (void)r;
    (void)len;
    free(data);
    cb(arg, REPLOG_COMMITTED, 1);
}

FIXTURE(set_up)
{
    snprintf(dir, sizeof dir, "%s/durable-XXXXXX", getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
    assert_non_null(mkdtemp(dir));
    /* All tests use the name of a restore's marker. */
    snprintf(path, sizeof path, "%s/restoring", dir);
    is_on_disk = false;
    sync_errno = 0;
}

FIXTURE(tear_down)
{
    (void)remove(path);
    assert_int_equal(rmdir(dir), 0);
}

static enum exit_status write_backup(void *arg, FILE *f)
{
    struct ledger *l = ledger_new(7);
    struct buf b;

    (void)arg;
    assert_non_null(l);
    buf_init(&b);
    backup_make(l, 1, &b);
    assert_false(b.failed);
    assert_int_equal(fwrite(b.data, 1, b.len, f), b.len);
    buf_release(&b);
    ledger_free(l);
    return EXIT_DONE;
}

static struct restore *open_restore(void)
{
    char file[300];
    struct restore *r;
    struct tx_error e;
    int rc;

    snprintf(file, sizeof file, "%s.backup", dir);
    assert_int_equal(save_file(file, write_backup, NULL), EXIT_DONE);
    rc = restore_open(&r, file, NULL, false, dir, &e);
    if (rc == TX_OK)
        rc = restore_mark(r, &e);
    unlink(file);
    assert_int_equal(rc, TX_OK);
    return r;
}

static void on_restored(void *result, int rc, const struct tx_error *e)
{
    (void)e;
    *(int *)result = rc;
}

static int run_restore(struct restore *r)
{
    int rc = TX_EUNKNOWN;

    restore_run(r, NULL, 1, on_restored, &rc);
    restore_free(r);
    return rc;
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_the_marker_of_a_restore)
{
    struct restore *r = open_restore();

    assert_true(is_on_disk);
    assert_int_equal(run_restore(r), TX_OK);
    assert_false(is_on_disk);
}

TEST(test_a_restore_fails_if_its_marker_may_return)
{
    struct restore *r = open_restore();

    sync_errno = EIO;
    assert_int_equal(run_restore(r), TX_EIO);
}

TEST(test_a_new_key)
{
    struct identity i = {0};
    struct tx_error e;

    sync_errno = EIO;
    assert_int_equal(identity_write(&i, path, &e), TX_EIO);
    sync_errno = EINVAL; /* the file system cannot sync directories */
    assert_int_equal(identity_write(&i, path, &e), TX_OK);
    unlink(path);
    sync_errno = 0;
    assert_int_equal(identity_write(&i, path, &e), TX_OK);
    assert_true(is_on_disk);
}

TEST(test_a_new_directory)
{
    char given[310], opened[CATALOG_DIR_SIZE];

    snprintf(given, sizeof given, "%s/", path);
    assert_true(catalog_open(&(struct arguments){.dir = given}, true, opened));
    assert_true(is_on_disk);
}

TEST(test_a_backup_that_is_not_synced_still_exists)
{
    sync_errno = EIO;
    assert_int_equal(save_file(path, write_backup, NULL), EXIT_REFUSED);
    assert_int_equal(access(path, F_OK), 0);
    assert_non_null(strstr(complaint(), "a crash may lose"));
}
