/* test_backup_dir: which files of the daily backups are replaced and deleted, and which stay. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "coordinator/group/backup_dir.h"
#include "tests/lib/test.h"

enum { GROUP = 7, OTHER_GROUP = 8 };

static char dir[256];
static struct tx_error e;
static bool is_restored; /* store() takes the ledger of a restored group */

/* Runs the commands in the directory, and returns their output as one line. */
static const char *run(const char *commands)
{
    static char output[1024];
    char line[1024];
    FILE *f;

    snprintf(line, sizeof line, "export LC_ALL=C; cd '%s' && { %s; } | xargs", dir, commands);
    f = popen(line, "r"); // NOLINT(cert-env33-c)
    assert_non_null(f);
    assert_non_null(fgets(output, sizeof output, f));
    output[strcspn(output, "\n")] = '\0';
    assert_int_equal(pclose(f), 0);
    return output;
}

static const char *list_dates(void)
{
    return run("ls | sed -n 's/^daily-\\(.*\\).backup$/\\1/p'");
}

static int store(uint64_t group, uint64_t index, const char *date)
{
    struct ledger *l = ledger_new(group);
    const struct record restore = {.type = RECORD_OLD_IMAGE, .at_ms = 1800000000000};
    struct ledger_result result;
    struct buf file;
    int rc;

    assert_non_null(l);
    if (is_restored)
        assert_int_equal(ledger_apply(l, index, &restore, &result), 0);
    buf_init(&file);
    backup_make(l, index, &file);
    rc = backup_dir_store(dir, date, &file, &e);
    buf_release(&file);
    ledger_free(l);
    return rc;
}

/* Stores a backup on each of the first days of January, with rising indexes. */
static void store_days(unsigned year, unsigned days, uint64_t first_index)
{
    for (unsigned day = 1; day <= days; day++) {
        char date[32];

        snprintf(date, sizeof date, "%u-01-%02u", year, day);
        assert_int_equal(store(GROUP, first_index + day - 1, date), TX_OK);
    }
}

FIXTURE(set_up)
{
    snprintf(dir, sizeof dir, "%s/backup-dir-XXXXXX", getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
    assert_non_null(mkdtemp(dir));
    is_restored = false;
}

FIXTURE(tear_down)
{
    run("rm -f ./*");
    assert_int_equal(rmdir(dir), 0);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

TEST(test_seven_days_and_all_other_files_stay)
{
    run("touch assent.backup.before-restore-1 assent-2019-12-31.backup daily-own.backup");
    store_days(2020, 9, 1);
    assert_string_equal(list_dates(),
                        "2020-01-03 2020-01-04 2020-01-05 2020-01-06 2020-01-07 2020-01-08 2020-01-09 own");
    assert_string_equal(run("ls | grep -v ^daily"),
                        "assent-2019-12-31.backup assent.backup assent.backup.before-restore-1");
    assert_string_equal(run("cmp assent.backup daily-2020-01-09.backup && echo same"), "same");
}

TEST(test_files_of_a_clock_that_was_ahead_do_not_displace_newer_ones)
{
    store_days(2099, 7, 1);
    store_days(2020, 3, 8);
    assert_string_equal(list_dates(),
                        "2020-01-01 2020-01-02 2020-01-03 2099-01-04 2099-01-05 2099-01-06 2099-01-07");
}

TEST(test_todays_file_stays_although_the_ledger_has_not_changed)
{
    store_days(2099, 6, 1);
    assert_int_equal(store(GROUP, 6, "2099-01-07"), TX_OK);
    assert_int_equal(store(GROUP, 6, "1970-01-01"), TX_OK);
    assert_string_equal(list_dates(),
                        "1970-01-01 2099-01-02 2099-01-03 2099-01-04 2099-01-05 2099-01-06 2099-01-07");
}

TEST(test_a_damaged_file_is_replaced_or_deleted_first)
{
    store_days(2020, 7, 1);
    run("truncate -s 40 assent.backup daily-2020-01-05.backup");
    assert_int_equal(store(GROUP, 8, "2020-01-08"), TX_OK);
    assert_string_equal(list_dates(),
                        "2020-01-01 2020-01-02 2020-01-03 2020-01-04 2020-01-06 2020-01-07 2020-01-08");
}

TEST(test_a_newer_backup_stays_under_either_name)
{
    assert_int_equal(store(GROUP, 9, "2020-01-01"), TX_OK);
    assert_int_equal(store(GROUP, 8, "2020-01-02"), TX_EREFUSED);
    assert_non_null(strstr(e.msg, "assent.backup: this backup is newer"));
    run("rm assent.backup");
    assert_int_equal(store(GROUP, 8, "2020-01-01"), TX_EREFUSED);
    assert_string_equal(run("ls"), "assent.backup.before-restore-1 daily-2020-01-01.backup");
}

TEST(test_one_copy_of_a_newer_backup_outlasts_the_growing_log)
{
    char newer[1024];

    assert_int_equal(store(GROUP, 9, "2020-01-01"), TX_OK);
    strcpy(newer, run("cksum <assent.backup"));
    assert_int_equal(store(GROUP, 7, "2020-01-01"), TX_EREFUSED);
    assert_int_equal(store(GROUP, 8, "2020-01-01"), TX_EREFUSED);
    assert_int_equal(store(GROUP, 10, "2020-01-01"), TX_OK);
    assert_string_equal(run("ls"), "assent.backup assent.backup.before-restore-1 daily-2020-01-01.backup");
    assert_string_equal(run("cksum <assent.backup.before-restore-1"), newer);
}

TEST(test_another_groups_backup_is_neither_replaced_nor_deleted)
{
    assert_int_equal(store(OTHER_GROUP, 1, "2019-01-01"), TX_OK);
    assert_int_equal(store(GROUP, 2, "2020-01-01"), TX_EREFUSED);
    run("rm assent.backup");
    assert_int_equal(store(GROUP, 2, "2019-01-01"), TX_EREFUSED);
    store_days(2020, 8, 2);
    assert_string_equal(list_dates(), "2019-01-01 2020-01-02 2020-01-03 2020-01-04 2020-01-05 2020-01-06 "
                                      "2020-01-07 2020-01-08");
}

static void assert_write_fails(rlim_t limit_bytes)
{
    struct rlimit usual;
    int rc;

    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){limit_bytes, usual.rlim_max}), 0);
    rc = store(GROUP, 8, "2020-01-08");
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_int_equal(rc, TX_EIO);
    assert_string_equal(e.msg, "cannot write assent.backup: File too large");
}

TEST(test_a_failed_write_changes_nothing)
{
    char before[1024];

    store_days(2020, 7, 1);
    strcpy(before, run("cksum *"));
    assert_write_fails(10);
    assert_string_equal(run("cksum *"), before);
}

/* The restored ledger is larger, so only the copy of the old one fits. */
TEST(test_failed_writes_after_a_restore_make_one_copy)
{
    store_days(2020, 1, 1);
    is_restored = true;
    for (unsigned attempt = 0; attempt < 2; attempt++)
        assert_write_fails(strtoul(run("wc -c <assent.backup"), NULL, 10));
    assert_string_equal(run("ls"), "assent.backup assent.backup.before-restore-1 daily-2020-01-01.backup");
}
