/* test_journal_system: the journal's directory on a real disk, and its lock. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "participant/journal/disk.h"
#include "participant/journal/turns.h"
#include "tests/lib/test.h"

TEST(test_a_read_is_whole_or_fails)
{
    char path[] = "/tmp/assent-journal-XXXXXX", text[8] = "";
    struct journal_disk d;
    int fd;

    assert_non_null(mkdtemp(path));
    assert_int_equal(journal_disk_open(&d, path, NULL), TX_OK);
    fd = d.open(&d, "file", true);
    assert_int_equal(d.remove(&d, "file"), 0);
    assert_int_equal(rmdir(path), 0);
    assert_int_equal(d.write(fd, "abcdef", 6, 0), 0);
    assert_int_equal(d.read(fd, text, 4, 2), 0);
    assert_string_equal(text, "cdef");
    assert_int_equal(d.read(fd, text, 5, 2), -ENODATA);
    d.close(fd);
    journal_disk_close(&d);
    assert_int_equal(fcntl(d.directory, F_GETFD), -1);
}

TEST(test_only_a_full_disk_needs_room)
{
    struct tx_error e;

    assert_int_equal(journal_disk_explain_write(-EDQUOT, &e), TX_EIO);
    assert_non_null(strstr(e.msg, "Make room"));
    assert_int_equal(journal_disk_explain_write(-EIO, &e), TX_EIO);
    assert_null(strstr(e.msg, "Make room"));
}

static int get_cancel_state(void)
{
    int state;

    pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state);
    pthread_setcancelstate(state, NULL);
    return state;
}

/* A cancelled thread would keep the lock forever. */
TEST(test_a_thread_cannot_be_cancelled_during_its_turn)
{
    struct journal_turns turns;

    journal_turns_init(&turns);
    journal_turns_take(&turns, TURN_PROGRAM);
    assert_int_equal(get_cancel_state(), PTHREAD_CANCEL_DISABLE);
    journal_turns_end(&turns);
    assert_int_equal(get_cancel_state(), PTHREAD_CANCEL_ENABLE);
    journal_turns_release(&turns);
}
