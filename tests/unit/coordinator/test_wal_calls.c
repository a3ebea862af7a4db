/*
 * test_wal_calls: the log with system calls that are short, are interrupted, or fail, each call in turn. Every
 * entry reported as persisted must survive a restart.
 */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/wal_kit.h"

#include <stdatomic.h>
#include <sys/syscall.h>

enum { APPENDS = 12, CALLS = 400 /* more system calls than any test makes */ };

/* Replacements for the C library's functions */

static atomic_bool short_io; /* calls transfer only half the bytes, and every third is interrupted */
static atomic_long calls, failing;
static atomic_int failure;

static void calls_set(long n, int error)
{
    calls = 0;
    failure = error;
    failing = n;
}

/* Counts a call. Returns the errno that it must fail with, or 0. */
static int due(void)
{
    long n = atomic_fetch_add(&calls, 1) + 1;

    if (short_io && n % 3 == 0)
        return EINTR;
    return n == failing ? failure : 0;
}

static ssize_t refuse(int error)
{
    errno = error;
    return -1;
}

static size_t bit_of(size_t len)
{
    return short_io && len > 7 ? len / 2 + 1 : len;
}

ssize_t pwrite(int fd, const void *data, size_t len, off_t offset)
{
    int error = due();

    return error != 0 ? refuse(error) : (ssize_t)syscall(SYS_pwrite64, fd, data, bit_of(len), offset);
}

ssize_t pread(int fd, void *data, size_t len, off_t offset)
{
    int error = short_io ? due() : 0;

    return error != 0 ? refuse(error) : (ssize_t)syscall(SYS_pread64, fd, data, bit_of(len), offset);
}

/* Skips the real sync to save time. Nothing crashes here, so no data is lost. */
int fdatasync(int fd)
{
    int error = short_io ? 0 : due();

    (void)fd;
    return error != 0 ? (int)refuse(error) : 0;
}

int fsync(int fd)
{
    int error = short_io ? 0 : due();

    (void)fd;
    return error != 0 ? (int)refuse(error) : 0;
}

int openat(int dir, const char *name, int flags, ...)
{
    int error = short_io ? 0 : due();

    return error != 0 ? (int)refuse(error) : (int)syscall(SYS_openat, dir, name, flags, 0600);
}

/* The log */

static void work(struct wal_kit *k)
{
    for (size_t n = 1; n <= APPENDS && k->failed == 0; n++)
        kit_append(k, n);
}

TEST(short_calls)
{
    struct wal_kit k;

    short_io = true;
    kit_init(&k);
    kit_must_open(&k);
    kit_bootstrap(&k);
    work(&k);
    kit_close(&k);
    kit_must_open(&k);
    assert_int_equal(k.failed, 0);
    assert_int_equal(k.last, k.appended);
    assert_true(kit_count(k.dir, "log-") > 3);
    kit_close(&k);
    kit_release(&k);
    short_io = false;
}

/* Makes the n-th system call fail. Returns false if the log made fewer calls. */
static bool fails_at(long n, int error)
{
    uint64_t persisted;
    bool failed;
    struct wal_kit k;

    kit_init(&k);
    kit_must_open(&k);
    kit_bootstrap(&k);
    calls_set(n, error);
    work(&k);
    calls_set(0, 0);
    failed = k.failed > 0;
    persisted = k.persisted;
    if (failed) {
        assert_int_equal(k.failed, 1);
        assert_int_equal(k.error.code, TX_EIO);
        assert_non_null(strstr(k.error.msg, strerror(error)));
        kit_append(&k, 1);
        assert_int_equal(k.failed, 1); /* the failure is permanent, and reported once */
        assert_int_equal(k.persisted, persisted);
    }
    kit_close(&k);
    kit_must_open(&k);
    assert_true(k.last >= persisted);
    kit_append(&k, 3);
    assert_int_equal(k.failed, 0);
    kit_close(&k);
    kit_release(&k);
    return failed;
}

static void fail_each(int error)
{
    long n = 1, failed = 0;

    for (; n < CALLS && fails_at(n, error); n++)
        failed++;
    print_message("%ld calls failed, one each time\n", failed);
    assert_in_range(failed, 30, CALLS - 2);
}

TEST(device_fails)
{
    fail_each(EIO);
}

TEST(disk_is_full)
{
    fail_each(ENOSPC);
}

TEST(no_descriptor_is_left)
{
    fail_each(EMFILE);
}
