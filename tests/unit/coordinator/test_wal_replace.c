/*
 * Tests of what happens only to a follower's log: entries are overwritten, or a snapshot replaces the whole
 * log. A crash may interrupt either at any moment.
 */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/wal_kit.h"

#include "libtx/shared/util/log.h"

/* Writes n entries of a later term from `index` on, and waits for the disk. */
static void replace(struct wal_kit *k, uint64_t index, size_t n)
{
    struct wal_entry *entries = calloc(n, sizeof *entries);

    assert_non_null(entries);
    for (size_t i = 0; i < n; i++) {
        entries[i] = kit_make(index + i);
        entries[i].term = KIT_LATER;
    }
    k->appended = index + n - 1;
    k->persisted = 0;
    assert_int_equal(wal_append(k->w, index, entries, n, &k->error), 0);
    uv_run(&k->loop, UV_RUN_DEFAULT);
    assert_int_equal(k->failed, 0);
    assert_int_equal(k->persisted, k->appended);
    for (size_t i = 0; i < n; i++)
        free((void *)(uintptr_t)entries[i].data);
    free(entries);
}

ON_START(start_log)
{
    log_init("test_wal_replace", LOG_ERROR);
}

SUITE();

TEST(shorter_tail)
{
    struct wal_kit k;

    kit_init(&k);
    kit_must_open(&k);
    kit_bootstrap(&k);
    kit_append(&k, 9);
    replace(&k, 5, 2);
    kit_append(&k, 1);
    for (int i = 0; i < 2; i++) {
        kit_close(&k);
        kit_must_open(&k);
        assert_int_equal(k.last, 7);
        assert_int_equal(k.replaced, 1);
    }
    kit_close(&k);
    kit_release(&k);
}

/* Replaces the tail many times across several segments, starting before and after earlier replacements. */
TEST(many_tails)
{
    struct wal_kit k;

    kit_init(&k);
    kit_must_open(&k);
    kit_bootstrap(&k);
    for (uint64_t round = 1; round <= 30; round++) {
        kit_append(&k, 20);
        replace(&k, k.appended - round % 17, 1 + round % 5);
        if (round % 10 == 0) {
            uint64_t last = k.appended;

            kit_close(&k);
            kit_must_open(&k);
            assert_int_equal(k.last, last);
        }
    }
    kit_snapshot(&k, k.appended - 30, k.appended - 40);
    replace(&k, k.appended - 20, 3);
    kit_close(&k);
    kit_must_open(&k);
    assert_int_equal(k.last_term, KIT_LATER);
    kit_close(&k);
    kit_release(&k);
}

/*
 * Replaces entries twice during a write. The log still borrows those in flight, and never writes the replaced
 * queued ones.
 */
TEST(replaced_in_flight)
{
    struct wal_entry e[12];
    struct wal_kit k;

    kit_init(&k);
    kit_must_open(&k);
    kit_bootstrap(&k);
    for (uint64_t i = 0; i < 12; i++) {
        e[i] = kit_make(2 + i % 6);
        e[i].term = KIT_LATER;
    }
    k.appended = 7;
    assert_int_equal(wal_append(k.w, 2, e, 3, &k.error), 0); /* 2 to 4 in flight */
    assert_int_equal(wal_append(k.w, 5, e + 3, 3, &k.error), 0);
    assert_int_equal(wal_append(k.w, 4, e + 2, 2, &k.error), 0);
    assert_int_equal(wal_append(k.w, 3, e + 7, 1, &k.error), 0);
    uv_run(&k.loop, UV_RUN_DEFAULT);
    assert_int_equal(k.persisted, 3);
    kit_close(&k);
    kit_must_open(&k);
    assert_int_equal(k.last, 3);
    kit_close(&k);
    for (int i = 0; i < 12; i++)
        free((void *)(uintptr_t)e[i].data);
    kit_release(&k);
}

/* A snapshot in place of the log */

/* Puts the bytes of a snapshot file for this log's group into `out`. */
static void make_file(struct wal_kit *k, uint64_t index, struct buf *out)
{
    struct wal_dir d;
    struct snapshot s;
    uint8_t *data;
    char dir[KIT_PATH];
    size_t len;

    kit_mkdir(dir);
    assert_int_equal(wal_dir_open(&d, dir, &k->error), 0);
    snapshot_init(&s);
    s.index = index;
    s.term = 77;
    s.config_index = 1;
    buf_put_str(&s.config, "configuration");
    buf_put_u64(&s.data, index);
    assert_int_equal(snapshot_write(&d, k->state.identity.group, &s, &k->error), 0);
    assert_int_equal(snapshot_read(&d, index, &data, &len, &k->error), 0);
    snapshot_release(&s);
    wal_dir_close(&d);
    kit_rmdir(dir);
    buf_init(out);
    buf_put_bytes(out, data, len);
    free(data);
}

static void install(struct wal_kit *k, uint64_t index)
{
    struct buf file;

    make_file(k, index, &file);
    wal_install(k->w, index, &file);
    uv_run(&k->loop, UV_RUN_DEFAULT);
    assert_int_equal(k->installed, index);
}

TEST(installed_log_goes_on)
{
    struct wal_kit k;

    kit_init(&k);
    kit_must_open(&k);
    kit_bootstrap(&k);
    for (int i = 0; i < 5; i++)
        kit_append(&k, 20);
    install(&k, 500);
    assert_int_equal(kit_count(k.dir, "log-"), 1);
    for (int i = 0; i < 2; i++) {
        kit_close(&k);
        kit_must_open(&k);
        assert_int_equal(k.state.snapshot.index, 500);
        assert_int_equal(k.state.snapshot.term, 77);
        assert_int_equal(k.state.first_index, 0);
        assert_int_equal(k.state.last_index, 500);
    }
    assert_true(wal_read_snapshot(k.w));
    uv_run(&k.loop, UV_RUN_DEFAULT);
    assert_int_equal(k.read_index, 500);
    kit_append(&k, 60);
    kit_append(&k, 60);
    replace(&k, 501, 1); /* even the first entry after the snapshot */
    kit_append(&k, 60);
    kit_close(&k);
    kit_must_open(&k);
    assert_int_equal(k.first, 501);
    assert_int_equal(k.last, 561);
    install(&k, 900);
    kit_append(&k, 10);
    kit_snapshot(&k, 905, 901);
    kit_close(&k);
    kit_must_open(&k);
    assert_int_equal(k.state.snapshot.index, 905);
    assert_int_equal(k.last, 910);
    kit_close(&k);
    kit_release(&k);
}

/* The install waits for a running write of entries, and for the log's own snapshot. */
TEST(install_in_between)
{
    struct wal_entry e = kit_make(2);
    struct snapshot s;
    struct buf file;
    struct wal_kit k;

    kit_init(&k);
    kit_must_open(&k);
    kit_bootstrap(&k);
    make_file(&k, 300, &file);
    k.appended = 2;
    assert_int_equal(wal_append(k.w, 2, &e, 1, &k.error), 0);
    snapshot_init(&s);
    s.index = s.config_index = s.term = 1;
    buf_put_u64(&s.data, 1);
    assert_true(wal_snapshot(k.w, &s, 1));
    wal_install(k.w, 300, &file);
    assert_false(wal_snapshot(k.w, &s, 1));
    uv_run(&k.loop, UV_RUN_DEFAULT);
    assert_int_equal(k.installed, 300);
    kit_append(&k, 3);
    kit_close(&k);
    kit_must_open(&k);
    assert_int_equal(k.last, 303);
    kit_close(&k);
    free((void *)(uintptr_t)e.data);
    kit_release(&k);
}

static void put_file(struct wal_kit *k, const struct kit_image *image, const char *from, const char *to)
{
    size_t i = kit_find(image, from);

    kit_write_file(k->dir, to, image->files[i].data, image->files[i].len);
}

/*
 * Tries each state that a crash can leave. The old log counts until the metadata are replaced, and then the new
 * one.
 */
TEST(install_cut_off)
{
    struct kit_image before, after;
    struct wal_kit k;
    size_t old;

    kit_init(&k);
    kit_build(&k, 40, false, &before);
    kit_store(&before, k.dir);
    kit_must_open(&k);
    install(&k, 500);
    kit_load(&after, k.dir);
    kit_close(&k);

    for (int step = 0; step < 6; step++) {
        kit_store(step < 3 ? &before : &after, k.dir);
        if (step == 1 || step == 2)
            put_file(&k, &after, "snapshot-00000500", "incoming-00000500");
        if (step == 2) {
            /* Adds the new segment, which the metadata don't name yet. */
            for (old = 0; strncmp(after.files[old].name, "log-", 4) != 0; old++)
                ;
            put_file(&k, &after, after.files[old].name, after.files[old].name);
        }
        if (step == 4) {
            put_file(&k, &after, "snapshot-00000500", "incoming-00000500");
            kit_remove(k.dir, "snapshot-00000500");
        }
        if (step == 5)
            put_file(&k, &before, "log-00000001", "log-00000001");
        kit_must_open(&k);
        assert_int_equal(k.state.snapshot.index, step < 3 ? 0 : 500);
        assert_int_equal(k.last, step < 3 ? 40 : 500);
        kit_append(&k, 5);
        kit_close(&k);
        assert_int_equal(kit_count(k.dir, "incoming-"), 0);
    }
    kit_release_image(&before);
    kit_release_image(&after);
    kit_release(&k);
}

TEST(empty_log_without_its_snapshot)
{
    struct wal_kit k;

    kit_init(&k);
    kit_must_open(&k);
    kit_bootstrap(&k);
    install(&k, 500);
    kit_close(&k);
    kit_remove(k.dir, "snapshot-00000500");
    assert_int_equal(kit_open(&k), TX_ECORRUPT);
    kit_release(&k);
}

FIXTURE(write_in_the_loop)
{
    kit_in_loop_us = 1000000;
}

/* All tests run again, with the event loop doing the writes. */
SUITE(.repeats = true, .open = write_in_the_loop);
