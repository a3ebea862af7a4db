/* test_standard_fds: the library in a program whose standard descriptors are closed or stalled. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libtx/libtx_journal.h"
#include "participant/journal/disk.h"
#include "tests/lib/mocks/log_pipe.h"
#include "tests/lib/test.h"

#define NOBODY "ipc:///nonexistent/coordinator"

static const struct tx_participant_options options = {
    .resource = "stock", .coordinators = NOBODY, .insecure = 1};
static char dir[256], stored_position[TX_POSITION_SIZE];
static int saved[3];

FIXTURE(set_up)
{
    snprintf(dir, sizeof dir, "%s/journal-XXXXXX", getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
    assert_non_null(mkdtemp(dir));
    *stored_position = '\0';
    for (int fd = 0; fd < 3; fd++)
        saved[fd] = dup(fd);
}

FIXTURE(tear_down)
{
    char command[288];

    for (int fd = 0; fd < 3; fd++) {
        dup2(saved[fd], fd);
        close(saved[fd]);
    }
    snprintf(command, sizeof command, "rm -rf %s", dir);
    assert_int_equal(system(command), 0);
}

SUITE(.set_up = set_up, .tear_down = tear_down);

static void close_from(int first)
{
    for (int fd = first; fd < 3; fd++)
        close(fd);
}

/* Asserts that no file can get these numbers, and that they still act as closed, also for a child. */
static void assert_reserved_from(int first)
{
    char byte = 0;

    for (int fd = first; fd < 3; fd++) {
        assert_int_equal(fcntl(fd, F_GETFD), FD_CLOEXEC);
        assert_true(write(fd, &byte, 1) < 0 && errno == EBADF);
        assert_true(read(fd, &byte, 1) < 0 && errno == EBADF);
    }
}

static tx_client *create_client(void)
{
    const struct tx_client_options o = {.coordinators = NOBODY, .insecure = 1, .commit_timeout_ms = 100};
    tx_client *client;

    assert_int_equal(tx_client_create(&client, &o, sizeof o, TX_INTERFACE, 0, NULL), TX_OK);
    return client;
}

TEST(test_open_descriptors_stay)
{
    struct stat before, after;

    tx_client_close(create_client());
    for (int fd = 0; fd < 3; fd++) {
        assert_int_equal(fstat(saved[fd], &before), 0);
        assert_int_equal(fstat(fd, &after), 0);
        assert_int_equal(before.st_ino, after.st_ino);
        assert_int_equal(fcntl(fd, F_GETFD), 0);
    }
}

TEST(test_a_client)
{
    for (int first = 2; first >= 0; first--) {
        close_from(first);
        tx_client_close(create_client());
        assert_reserved_from(first);
    }
}

TEST(test_a_client_that_was_created_before)
{
    tx_client *client = create_client();
    enum tx_outcome outcome;

    close_from(0);
    assert_int_not_equal(tx_client_outcome(client, "00000000000000ab-7-9-00000000000000cd", &outcome, NULL),
                         TX_EINVAL);
    tx_client_close(client);
    assert_reserved_from(0);
}

static int on_branch(void *arg, const char *branch)
{
    (void)arg;
    (void)branch;
    return TX_OK;
}

static int on_list(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    (void)arg;
    (void)found;
    (void)list;
    return TX_OK;
}

static int on_reserve(void *arg, const struct tx_change *change, struct tx_error *e)
{
    (void)arg;
    (void)change;
    (void)e;
    return TX_OK;
}

static void on_release(void *arg, const struct tx_change *change)
{
    (void)arg;
    (void)change;
}

static int on_apply(void *arg, tx_changes *changes, const char *position, struct tx_error *e)
{
    (void)arg;
    (void)e;
    while (tx_changes_next(changes) != NULL)
        ;
    snprintf(stored_position, sizeof stored_position, "%s", position);
    return TX_OK;
}

static int on_get_position(void *arg, char *position, struct tx_error *e)
{
    (void)arg;
    (void)e;
    snprintf(position, TX_POSITION_SIZE, "%s", stored_position);
    return TX_OK;
}

static tx_journal *open_journal(void)
{
    const struct tx_store store = {.journal = dir,
                                   .reserve = on_reserve,
                                   .release = on_release,
                                   .apply = on_apply,
                                   .get_position = on_get_position};
    struct tx_error e;
    tx_journal *j;

    if (tx_journal_open(&j, &options, &store, sizeof store, &e) != TX_OK)
        fail_msg("%s", e.msg);
    return j;
}

/* Makes the journal log an error. */
static int close_in_callback(void *journal, struct tx_error *e)
{
    (void)e;
    tx_journal_close(journal);
    return TX_OK;
}

TEST(test_the_log_does_not_overwrite_the_journal)
{
    tx_journal *j;

    close_from(1);
    j = open_journal();
    assert_int_equal(tx_journal_access(j, close_in_callback, j, NULL), TX_OK);
    tx_journal_close(j);
    tx_journal_close(open_journal());
    assert_reserved_from(1);
}

TEST(test_a_journal_does_not_wait_for_a_stalled_reader)
{
    static struct log_pipe output;
    tx_journal *j;

    j = open_journal();
    log_pipe_open(&output);
    log_pipe_attach(&output, STDERR_FILENO);
    log_pipe_stall(&output);
    assert_int_equal(tx_journal_access(j, close_in_callback, j, NULL), TX_OK);
    log_pipe_await(&output, "must not close the journal");
    tx_journal_close(j);
    close(output.fd);
}

TEST(test_a_later_file_of_the_journal)
{
    struct journal_disk d;
    int fd;

    assert_int_equal(journal_disk_open(&d, dir, NULL), TX_OK);
    close_from(2);
    fd = d.open(&d, "file", true);
    d.close(fd);
    journal_disk_close(&d);
    assert_true(fd > STDERR_FILENO);
}

TEST(test_a_participant)
{
    const struct tx_participant_callbacks callbacks = {
        .prepare = on_branch, .commit = on_branch, .rollback = on_branch, .list_in_doubt = on_list};
    tx_participant *p;

    close_from(0);
    assert_int_equal(tx_participant_open(&p, &options, &callbacks, NULL), TX_OK);
    assert_reserved_from(0);
    tx_participant_close(p);
}
