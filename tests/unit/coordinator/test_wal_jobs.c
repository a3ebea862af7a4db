/* Tests of which work the log starts when, and of what it leaves behind. The test stands in for the thread
 * pool, the clock and the disk's syncs. */
#include "tests/unit/coordinator/wal_kit.h"

#include <fcntl.h>
#include <sys/syscall.h>

#include "coordinator/wal/wal_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/countdown.h"

static struct wal_kit k;
static struct {
    uv_work_t *tasks[8];
    size_t n;
    uint64_t now_ns, sync_ns;
    unsigned syncs, directory_syncs;
    long failing;       /* counts the calls down to the one that fails */
    long until_0;       /* counts the calls of openat() down to the one that returns descriptor 0 */
    size_t descriptors; /* open before the test */
    bool takes_nothing; /* pwrite() returns 0 */
} x;

int uv_queue_work(uv_loop_t *loop, uv_work_t *req, uv_work_cb work, uv_after_work_cb done)
{
    (void)loop;
    assert_true(x.n < sizeof x.tasks / sizeof(uv_work_t *));
    req->work_cb = work;
    req->after_work_cb = done;
    x.tasks[x.n++] = req;
    return 0;
}

int clock_gettime(clockid_t clock, struct timespec *t)
{
    if (x.now_ns == 0)
        return (int)syscall(SYS_clock_gettime, clock, t);
    *t = (struct timespec){(time_t)(x.now_ns / 1000000000), (long)(x.now_ns % 1000000000)};
    return 0;
}

static bool fails(void)
{
    if (--x.failing == 0)
        errno = EIO;
    return x.failing == 0;
}

int fdatasync(int fd)
{
    (void)fd;
    x.now_ns += x.sync_ns;
    x.syncs++;
    return fails() ? -1 : 0;
}

int fsync(int fd)
{
    struct stat st;

    x.directory_syncs += fstatat(fd, "", &st, AT_EMPTY_PATH) == 0 && S_ISDIR(st.st_mode);
    return fails() ? -1 : 0;
}

int openat(int dir, const char *name, int flags, ...)
{
    if (--x.until_0 == 0)
        close(0);
    return fails() ? -1 : (int)syscall(SYS_openat, dir, name, flags, 0600);
}

int fstat(int fd, struct stat *st)
{
    return fails() ? -1 : fstatat(fd, "", st, AT_EMPTY_PATH);
}

ssize_t pread(int fd, void *data, size_t len, off_t offset)
{
    return fails() ? -1 : syscall(SYS_pread64, fd, data, len, offset);
}

ssize_t pwrite(int fd, const void *data, size_t len, off_t offset)
{
    if (x.takes_nothing)
        return 0;
    return fails() ? -1 : syscall(SYS_pwrite64, fd, data, len, offset);
}

static void run_task(void)
{
    uv_work_t *req = x.tasks[0];

    assert_true(x.n > 0);
    memmove(x.tasks, x.tasks + 1, --x.n * sizeof(uv_work_t *));
    req->work_cb(req);
    req->after_work_cb(req, 0);
}

static void run_all(void)
{
    for (uv_run(&k.loop, UV_RUN_DEFAULT); x.n > 0; uv_run(&k.loop, UV_RUN_DEFAULT))
        run_task();
}

static void append(size_t n)
{
    static uint8_t data[256][KIT_MAX_ENTRY];

    while (n-- > 0) {
        uint64_t i = ++k.appended;
        const struct wal_entry e = {1 + i / 10, 1, kit_entry(i, data[i % 256]), data[i % 256]};

        if (wal_append(k.w, i, &e, 1, &k.error) != 0)
            return;
    }
}

static bool start_snapshot(uint64_t keep)
{
    struct snapshot s = {.index = k.persisted, .term = 1};

    return wal_snapshot(k.w, &s, keep);
}

/* The log stores the file without reading it. */
static void start_install(uint64_t index)
{
    struct buf file = {.data = calloc(1, 8), .len = 8, .cap = 8};

    wal_install(k.w, index, &file);
}

static void start_close(void)
{
    snapshot_release(&k.state.snapshot);
    wal_close(k.w, kit_on_closed, &k);
    k.w = NULL;
}

static void begin(unsigned in_loop_us)
{
    memset(&x, 0, sizeof x);
    x.now_ns = 1999999999;
    x.sync_ns = 8000;
    kit_init(&k);
    k.in_loop_us = in_loop_us;
    x.descriptors = kit_count("/proc/self/fd", "");
    kit_must_open(&k);
    kit_bootstrap(&k);
    append(1);
    run_all();
}

static void end(void)
{
    if (k.w != NULL)
        start_close();
    run_all();
    assert_int_equal(kit_count("/proc/self/fd", ""), x.descriptors);
    kit_release(&k);
}

/* Returns whether the event loop has made the write itself. */
static bool writes_in_loop(uint64_t takes_ns)
{
    bool in_loop;

    x.sync_ns = takes_ns;
    append(1);
    in_loop = x.n == 0;
    run_all();
    assert_int_equal(k.persisted, k.appended);
    return in_loop;
}

TEST(loop_writes_while_the_disk_is_quick)
{
    begin(8);
    assert_true(writes_in_loop(8000));
    assert_true(writes_in_loop(24000));
    assert_false(writes_in_loop(0)); /* the average was 10 microseconds */
    assert_false(writes_in_loop(0)); /* the average was 8.75 microseconds */
    assert_true(writes_in_loop(0));
    end();
}

static void assert_counters(void)
{
    struct wal_counters c = {0};

    wal_get_counters(k.w, &c);
    assert_int_equal(c.forced_writes, x.syncs);
    assert_int_equal(c.forced_ns, x.syncs * x.sync_ns);
    assert_int_equal(c.disk_bytes, (kit_count(k.dir, "log-") + kit_count(k.dir, "spare-")) * KIT_SEGMENT);
}

TEST(counters_agree_with_the_disk)
{
    begin(0);
    for (int i = 0; i < 2; i++) {
        append(100);
        run_all();
        assert_int_equal(kit_count(k.dir, "spare-"), 0);
        assert_true(start_snapshot(k.persisted));
        run_all();
        assert_int_equal(kit_count(k.dir, "spare-"), WAL_SEGMENT_SPARES);
        assert_int_equal(kit_count(k.dir, "log-"), 2);
        assert_int_equal(k.w->log.n, 1);
        assert_counters();
        start_close();
        x.syncs = 0;
        kit_must_open(&k);
        assert_counters();
    }
    end();
}

TEST(snapshot_keeps_the_segment_with_the_entry_to_keep)
{
    uint64_t last;

    begin(0);
    append(30);
    run_all();
    last = k.w->log.segments[0].last_index;
    for (uint64_t beyond = 0; beyond <= 1; beyond++) {
        x.directory_syncs = 0;
        assert_true(start_snapshot(last + beyond));
        assert_false(start_snapshot(1));
        run_all();
        assert_int_equal(kit_count(k.dir, "spare-"), beyond);
        assert_int_equal(x.directory_syncs, 3); /* for the snapshot, the metadata, and the removals */
    }
    end();
}

TEST(install_waits_for_other_work)
{
    begin(0);
    assert_true(start_snapshot(1));
    append(3);
    start_install(50);
    assert_int_equal(x.n, 2);
    run_task();
    assert_false(start_snapshot(1));
    run_task();
    assert_int_equal(k.persisted, 2);
    assert_false(start_snapshot(1));
    x.directory_syncs = 0;
    run_task();
    assert_int_equal(x.directory_syncs, 5); /* for two names of the file, segment, metadata, and removals */
    assert_int_equal(k.installed, 50);
    assert_int_equal(kit_count(k.dir, SNAPSHOT_PREFIX), 1);
    assert_null(k.w->install.file.data);
    append(1);
    run_all();
    assert_int_equal(k.persisted, 51);
    assert_int_equal(k.w->log.first_index, 51);
    assert_int_equal(k.w->log.n, 1);
    assert_counters();
    end();
}

TEST(close_waits_for_each_kind_of_work)
{
    for (int kind = 0; kind < 4; kind++) {
        begin(0);
        assert_false(wal_read_snapshot(k.w));
        assert_true(start_snapshot(1));
        if (kind > 0)
            run_all();
        if (kind == 1)
            append(2);
        if (kind == 2)
            assert_true(wal_read_snapshot(k.w));
        else
            start_install(50);
        start_close();
        assert_false(k.closed);
        run_task();
        assert_true(k.closed);
        assert_int_equal(k.read_index, 0);
        end();
    }
}

static void close_when_persisted(void *ctx, uint64_t index)
{
    kit_persisted(ctx, index);
    start_close();
}

TEST(close_from_a_write_in_the_loop_seals_once)
{
    begin(8);
    k.w->callbacks.persisted = close_when_persisted;
    x.directory_syncs = 0;
    assert_true(writes_in_loop(0));
    assert_true(k.closed);
    assert_int_equal(x.directory_syncs, 1);
    end();
}

TEST(failed_vote_ends_the_log)
{
    begin(0);
    x.failing = 1;
    assert_int_equal(wal_set_vote(k.w, 2, 1, &k.error), TX_EIO);
    append(1);
    assert_int_equal(x.n, 0);
    end();
}

static void do_everything(void)
{
    append(12);
    run_all();
    (void)start_snapshot(k.persisted);
    run_all();
    (void)wal_read_snapshot(k.w);
    start_install(200);
    run_all();
    start_close();
}

/* Fails each call from crash recovery to a clean close. The log must report it and leak no descriptor. */
TEST(each_failed_call_is_reported)
{
    struct kit_image crashed;

    begin(0);
    append(12);
    assert_true(start_snapshot(1));
    run_all();
    kit_load(&crashed, k.dir);
    start_close();
    for (long n = 1; x.failing <= 0; n++) {
        kit_store(&crashed, k.dir);
        x.failing = n;
        if (kit_open(&k) == 0)
            do_everything();
        assert_int_equal(k.error.code, x.failing <= 0 ? TX_EIO : TX_OK);
        assert_int_equal(strstr(k.error.msg, strerror(EIO)) != NULL, x.failing <= 0);
        assert_true(x.failing > 0 || (*k.error.msg >= 'a' && *k.error.msg <= 'z')); /* names the file */
    }
    kit_release_image(&crashed);
    end();
}

TEST(recovery_syncs_the_last_three_segments)
{
    struct kit_image crashed;

    begin(0);
    append(60);
    run_all();
    kit_load(&crashed, k.dir);
    start_close();
    kit_store(&crashed, k.dir);
    kit_release_image(&crashed);
    x.syncs = x.directory_syncs = 0;
    kit_must_open(&k);
    assert_int_equal(x.syncs, 2);           /* the third is blank */
    assert_int_equal(x.directory_syncs, 2); /* for the recovered files, and for the metadata */
    end();
}

/* A process without standard input gets descriptor 0 for one of the log's files. */
TEST(descriptor_0_is_like_any_other)
{
    int input = dup(0);

    for (int at = 0; at < 60; at++) {
        begin(0);
        start_close();
        x.until_0 = at;
        if (at == 0)
            close(0);
        kit_must_open(&k);
        do_everything();
        assert_int_equal(k.installed, 200);
        if (x.until_0 <= 0)
            assert_int_equal(dup(input), 0);
        end();
    }
    close(input);
}

TEST(entry_replaced_in_flight_is_not_reported)
{
    begin(0);
    append(1);
    k.appended--;
    append(1);
    run_task();
    assert_int_equal(k.persisted, 2);
    run_task();
    assert_int_equal(k.persisted, 3);
    end();
}

/* Fails each allocation in turn. */
TEST(lack_of_memory_is_reported)
{
    struct kit_image image;
    bool reached = true;

    begin(0);
    assert_true(start_snapshot(1));
    run_all();
    kit_load(&image, k.dir);
    start_close();
    for (long n = 1; reached; n++) {
        kit_store(&image, k.dir);
        countdown_set(n);
        if (kit_open(&k) == 0)
            do_everything();
        reached = countdown_seen() >= n;
        assert_int_equal(strstr(k.error.msg, "memory") != NULL, reached);
    }
    countdown_set(0);
    kit_release_image(&image);
    end();
}

static void assert_task_fails(const char *text)
{
    x.failing = 1;
    run_all();
    assert_memory_equal(k.error.msg, text, strlen(text));
    end();
}

TEST(failure_names_the_work_and_the_file)
{
    begin(0);
    append(1);
    assert_task_fails("log-00000001: ");
    begin(0);
    assert_true(start_snapshot(1));
    assert_task_fails("snapshot: snapshot.tmp: ");
    begin(0);
    start_install(50);
    assert_task_fails("snapshot from the leader: snapshot.tmp: ");
    begin(0);
    while (x.n == 0) {
        append(1);
        run_task();
    }
    assert_task_fails("prepare a log file: segment.tmp: ");
}

TEST(entry_waits_for_a_new_segment)
{
    static const uint8_t data[KIT_MAX_ENTRY];

    begin(0);
    start_close();
    kit_empty(k.dir);
    kit_must_open(&k);
    kit_bootstrap(&k);
    assert_int_equal(
        wal_append(k.w, ++k.appended, &(struct wal_entry){1, 1, wal_max_entry(k.w), data}, 1, &k.error), 0);
    run_all();
    assert_int_equal(k.persisted, 2);
    end();
}

/* The metadata exist, but no segment does. */
TEST(interrupted_creation_is_finished)
{
    struct wal_store store;

    begin(0);
    start_close();
    kit_remove(k.dir, "meta");
    assert_int_equal(kit_open(&k), TX_ECORRUPT);
    assert_memory_equal(k.error.msg, "log-00000001: ", 14);
    kit_empty(k.dir);
    assert_int_equal(wal_store_open(&store, k.dir, 1, KIT_SEGMENT, &k.error), 0);
    assert_int_equal(wal_store_create(&store, 1, (struct wal_identity){5, 6}, true, &k.error), 0);
    wal_store_close(&store);
    kit_must_open(&k);
    assert_true(k.state.guest);
    assert_int_equal(k.state.identity.log, 6);
    assert_int_equal(kit_count(k.dir, "log-"), 1);
    end();
}

TEST(write_of_no_bytes_means_a_full_disk)
{
    begin(0);
    x.takes_nothing = true;
    append(1);
    run_all();
    assert_non_null(strstr(k.error.msg, strerror(ENOSPC)));
    assert_int_equal(k.persisted, 2);
    end();
}

TEST(next_segment_of_another_size_is_dropped)
{
    begin(0);
    k.segment_bytes = 2 * KIT_SEGMENT;
    for (int i = 0; i < 2; i++) {
        start_close();
        kit_must_open(&k);
        assert_int_equal(kit_count(k.dir, "log-"), 1);
        assert_int_equal(k.w->log.next.fd, -1);
    }
    end();
}

TEST(no_memory_for_the_list_of_segments)
{
    static const uint8_t data[KIT_MAX_ENTRY];

    begin(0);
    k.w->log.cap = k.w->log.n;
    countdown_set(1);
    assert_int_equal(wal_append(k.w, 3, &(struct wal_entry){1, 1, wal_max_entry(k.w), data}, 1, NULL), 0);
    assert_int_equal(k.error.code, TX_ENOMEM);
    end();
}

TEST(log_must_reach_its_snapshot)
{
    begin(0);
    k.persisted++;
    assert_true(start_snapshot(1));
    run_all();
    start_close();
    assert_int_equal(kit_open(&k), TX_ECORRUPT);
    assert_non_null(strstr(k.error.msg, "log-00000001: the log ends before its snapshot"));
    end();
}
