/* bench_journal: writes decisions to a ring file, with one sync for all that wait. */
#include "libtx/txbench/bench_journal.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

/* DECISION_BYTES fits a decision with two gids. The file is a ring of FILE_BYTES. */
enum { DECISION_BYTES = 200, MOST_AT_ONCE = 64, FILE_BYTES = 1 << 20 };

static struct {
    pthread_mutex_t mutex;
    pthread_cond_t forced_more;
    int fd; /* 0: not open */
    bool writing, failed;
    uint64_t asked, forced; /* the numbers of decisions submitted and on disk */
    off_t at;
} journal = {.mutex = PTHREAD_MUTEX_INITIALIZER, .forced_more = PTHREAD_COND_INITIALIZER};

static const char zeros[MOST_AT_ONCE * DECISION_BYTES];

bool bench_journal_open(void)
{
    const char *dir = getenv("TMPDIR");

    if (journal.fd > 0)
        return true;
    journal.fd = open(dir != NULL && *dir != '\0' ? dir : "/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    for (off_t at = 0; journal.fd > 0 && at < FILE_BYTES; at += (off_t)sizeof zeros) {
        if (pwrite(journal.fd, zeros, sizeof zeros, at) != sizeof zeros)
            return false;
    }
    return journal.fd > 0 && fsync(journal.fd) == 0;
}

/* Writes and syncs the waiting decisions. The caller holds the mutex, which is released during the I/O. */
static void write_some(void)
{
    uint64_t waiting = journal.asked - journal.forced, n = waiting < MOST_AT_ONCE ? waiting : MOST_AT_ONCE;
    uint64_t upto = journal.forced + n;
    size_t bytes = (size_t)n * DECISION_BYTES;
    off_t at = journal.at + (off_t)bytes > FILE_BYTES ? 0 : journal.at;
    bool ok;

    journal.writing = true;
    pthread_mutex_unlock(&journal.mutex);
    ok = pwrite(journal.fd, zeros, bytes, at) == (ssize_t)bytes && fdatasync(journal.fd) == 0;
    pthread_mutex_lock(&journal.mutex);
    journal.writing = false;
    journal.failed = journal.failed || !ok;
    journal.at = at + (off_t)bytes;
    journal.forced = upto;
    pthread_cond_broadcast(&journal.forced_more);
}

bool bench_journal_force(void)
{
    uint64_t mine;
    bool ok;

    pthread_mutex_lock(&journal.mutex);
    mine = ++journal.asked;
    while (journal.forced < mine) {
        if (journal.writing)
            pthread_cond_wait(&journal.forced_more, &journal.mutex);
        else
            write_some();
    }
    ok = !journal.failed;
    pthread_mutex_unlock(&journal.mutex);
    return ok;
}
