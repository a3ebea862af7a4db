/* journal: runs a journal (state.h) as a participant, for libtx_journal.h.
 *
 * One thread takes turns: it dispatches the participant's requests, forces their records, and applies the
 * commits. Requests that arrive meanwhile share the next turn's forced writes.
 *
 * One lock (turns.h) guards the journal and the store. It is free during the log's forced write, and is always
 * taken before the participant's lock. */
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/err.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/spool.h"
#include "libtx/shared/util/thread.h"
#include "participant/journal/applier.h"
#include "participant/journal/orphans.h"
#include "participant/journal/replay.h"
#include "participant/journal/requests.h"
#include "participant/journal/turns.h"
#include "participant/journal/writer.h"
#include "participant/service/participant.h"

enum {
    RETRY_MS = 200,   /* the pause after a failed write or apply */
    ORPHANS_MS = 500, /* the time between two searches for an operator's files */
    STORE_FIRST_SIZE = offsetof(struct tx_store, retention_s) + sizeof(uint64_t), /* in release 0.6.0 */
};

struct tx_journal {
    pid_t process;
    struct journal_turns turns;
    struct journal journal;
    struct journal_disk disk;
    tx_participant *participant;
    void (*log)(void *arg, const char *line);
    void *log_arg;
    struct spool *spool; /* writes to standard error; NULL if the program takes the lines itself */
    pthread_t thread;
    int stop_fd; /* becomes readable to end the thread */
};

static uint64_t wall_now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static uint64_t random_number(void)
{
    uint64_t n;

    randombytes_buf(&n, sizeof n);
    return n;
}

static void print_line(void *spool, const char *line)
{
    spool_put(spool, line, false);
}

/* Takes the lock for the journal's own work, unless this thread has it. */
static void journal_lock(tx_journal *j)
{
    if (!journal_turns_is_mine(&j->turns))
        journal_turns_take(&j->turns, TURN_JOURNAL);
    log_divert(j->log, j->log_arg);
}

static void journal_unlock(tx_journal *j)
{
    log_divert(NULL, NULL);
    if (journal_turns_is_mine(&j->turns))
        journal_turns_end(&j->turns);
}

/* Takes the lock for a call of the program. */
static int journal_enter(tx_journal *j, struct tx_error *e)
{
    if (j->process != getpid())
        return err_set(e, TX_EINVAL, "the journal was opened before fork() and belongs to the parent process");
    if (journal_turns_is_mine(&j->turns))
        return err_set(e, TX_EINVAL,
                       "a callback of the journal must not call it; it may use the store directly");
    journal_turns_take(&j->turns, TURN_PROGRAM);
    log_divert(j->log, j->log_arg);
    return TX_OK;
}

/* The participant's callbacks. All but exec are quick, and keep the lock until the end of the dispatch.
 * Otherwise each would wait for a call of the program, and rollbacks would arrive faster than they end. */

static int on_request(tx_journal *j, int (*request)(struct journal *, const char *, struct tx_error *),
                      const char *branch)
{
    struct tx_error e = {0};
    int rc;

    journal_lock(j);
    rc = request(&j->journal, branch, &e);
    return rc < 0 ? tx_participant_fail(j->participant, rc, e.msg) : rc;
}

static int on_prepare(void *arg, const char *branch)
{
    return on_request(arg, journal_prepare, branch);
}

static int on_commit(void *arg, const char *branch)
{
    return on_request(arg, journal_commit, branch);
}

static int on_rollback(void *arg, const char *branch)
{
    return on_request(arg, journal_rollback, branch);
}

static int on_list(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    tx_journal *j = arg;

    journal_lock(j);
    journal_list(&j->journal, wall_now_ms(), found, list);
    return TX_OK;
}

static int on_exec(void *arg, const char *branch, const char *statement, int n_values,
                   const char *const *values, char *result, size_t size)
{
    const struct tx_change change = {
        .branch = branch, .statement = statement, .values = values, .n_values = n_values};
    struct tx_error e = {0};
    tx_journal *j = arg;
    int rc;

    journal_lock(j);
    rc = journal_add(&j->journal, &change, &e);
    journal_unlock(j);
    snprintf(result, size, "%s", e.msg);
    return rc;
}

static void on_answer(void *arg, const char *branch, int answer, const char *reason)
{
    tx_journal *j = arg;

    tx_participant_answer(j->participant, branch, answer, reason);
    log_divert(j->log, j->log_arg); /* divert again, because the participant has ended that */
}

/* The thread. No other changes the queues or the errors, so it reads them without the lock. */

static void thread_dispatch(tx_journal *j)
{
    tx_participant_dispatch(j->participant);
    journal_unlock(j);
}

static void thread_write(tx_journal *j)
{
    journal_lock(j);
    if (journal_compose(&j->journal, wall_now_ms())) {
        int forced;

        journal_unlock(j);
        forced = journal_force(&j->journal);
        journal_lock(j);
        journal_finish_write(&j->journal, forced);
    }
    journal_unlock(j);
}

static void thread_apply(tx_journal *j)
{
    journal_lock(j);
    journal_apply(&j->journal);
    journal_unlock(j);
}

static void thread_check_orphans(tx_journal *j)
{
    uint64_t group = participant_get_group(j->participant);

    journal_lock(j);
    journal_check_orphans(&j->journal, group);
    journal_unlock(j);
}

static int thread_timeout_ms(tx_journal *j)
{
    int ms = tx_participant_timeout_ms(j->participant);

    if (!TAILQ_EMPTY(&j->journal.queued) && j->journal.write_error.code == TX_OK)
        return 0;
    return journal_obstacle(&j->journal) != NULL && (ms < 0 || ms > RETRY_MS) ? RETRY_MS : ms;
}

static void *thread_run(void *arg)
{
    tx_journal *j = arg;
    const struct journal *state = &j->journal;
    struct pollfd fds[] = {{j->stop_fd, POLLIN, 0}, {tx_participant_fd(j->participant), POLLIN, 0}};
    uint64_t write_due_ms = 0, apply_due_ms = 0, orphans_due_ms = 0;

    while (fds[0].revents == 0) {
        const char *obstacle = journal_obstacle(state);

        participant_report_obstacle(j->participant, obstacle != NULL ? obstacle : state->renew_error.msg);
        (void)poll(fds, 2, thread_timeout_ms(j));
        thread_dispatch(j);
        if (clock_now_ms() >= orphans_due_ms) { /* the agent's ticks end each poll() */
            thread_check_orphans(j);
            orphans_due_ms = clock_now_ms() + ORPHANS_MS;
        }
        if ((state->frame != NULL || !TAILQ_EMPTY(&state->queued)) && clock_now_ms() >= write_due_ms) {
            thread_write(j);
            write_due_ms = state->write_error.code == TX_OK ? 0 : clock_now_ms() + RETRY_MS;
            thread_dispatch(j);
        }
        if (!TAILQ_EMPTY(&state->committed) && clock_now_ms() >= apply_due_ms) {
            thread_apply(j);
            apply_due_ms = state->apply_error.code == TX_OK ? 0 : clock_now_ms() + RETRY_MS;
            thread_dispatch(j);
        }
    }
    return NULL;
}

/* Opening and closing */

static const char *store_missing_field(const struct tx_store *s)
{
    return s->journal == NULL        ? "journal"
           : s->reserve == NULL      ? "reserve"
           : s->release == NULL      ? "release"
           : s->apply == NULL        ? "apply"
           : s->get_position == NULL ? "get_position"
                                     : NULL;
}

static int journal_copy_store(struct tx_store *to, const struct tx_store *from, size_t size, struct tx_error *e)
{
    if (size < STORE_FIRST_SIZE)
        return err_set(e, TX_EINVAL, "size is %zu; pass sizeof(struct tx_store)", size);
    for (size_t i = sizeof *to; i < size; i++) {
        if (((const char *)from)[i] != 0)
            return err_set(e, TX_EINVAL,
                           "the store sets a field that libtx " TX_VERSION " lacks; upgrade libtx");
    }
    memcpy(to, from, size < sizeof *to ? size : sizeof *to);
    if (store_missing_field(to) != NULL)
        return err_set(e, TX_EINVAL, "store.%s must be set", store_missing_field(to));
    if (to->retention_s == 0)
        to->retention_s = JOURNAL_RETENTION_S;
    if (to->retention_s < JOURNAL_RETENTION_S)
        return err_set(e, TX_EINVAL, "store.retention_s must be 0, or at least %d", JOURNAL_RETENTION_S);
    return TX_OK;
}

static void journal_free(tx_journal *j)
{
    tx_participant_close(j->participant);
    journal_lock(j);
    journal_release(&j->journal);
    journal_unlock(j);
    journal_disk_close(&j->disk);
    if (j->stop_fd >= 0)
        close(j->stop_fd);
    journal_turns_release(&j->turns);
    if (j->spool != NULL && spool_stop(j->spool, SPOOL_PATIENCE_MS))
        spool_free(j->spool);
    free(j);
}

/* Recovers before it opens the participant, so that the coordinators never hear of a store that does not fit.
 */
static int journal_start(tx_journal *j, struct tx_participant_options options, const char *path,
                         struct tx_error *e)
{
    const struct tx_participant_callbacks callbacks = {j, on_prepare, on_commit, on_rollback, on_list, on_exec};
    int rc = journal_disk_open(&j->disk, path, e);

    if (rc == TX_OK && options.log == NULL) {
        if (log_open_spool(&j->spool, e) != TX_OK)
            return TX_ENOMEM;
        options.log = print_line;
        options.log_arg = j->spool;
    }
    j->log = options.log;
    j->log_arg = options.log_arg;
    if (rc == TX_OK) {
        journal_lock(j);
        rc = journal_replay(&j->journal, wall_now_ms(), e);
        journal_unlock(j);
    }
    if (rc != TX_OK) /* leave out a path that would cut off the remedy */
        return strlen(path) + strlen(e->msg) + 2 < sizeof e->msg ? err_wrap(e, rc, "%s", path) : rc;
    j->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (j->stop_fd < 0)
        return err_set(e, TX_EIO, "out of file descriptors");
    rc = tx_participant_open(&j->participant, &options, &callbacks, e);
    if (rc != TX_OK)
        return rc;
    participant_note_journal(j->participant);
    rc = thread_start(&j->thread, thread_run, j);
    return rc == 0 ? TX_OK : err_set(e, TX_ENOMEM, "cannot start a thread: %s", strerror(rc));
}

int tx_journal_open(tx_journal **out, const struct tx_participant_options *options,
                    const struct tx_store *store, size_t size, struct tx_error *error)
{
    struct journal_config config = {
        .log_bytes = JOURNAL_LOG_BYTES, .random = random_number, .answer = on_answer};
    struct tx_error e = {0};
    tx_journal *j;
    int rc;

    if (out == NULL || options == NULL || store == NULL)
        return err_set(error, TX_EINVAL, "out, options and store must not be NULL");
    if (journal_copy_store(&config.store, store, size, error) != TX_OK)
        return TX_EINVAL;
    if (sodium_init() < 0)
        return err_set(error, TX_EIO, "cannot initialize libsodium");
    j = calloc(1, sizeof *j);
    if (j == NULL)
        return err_set(error, TX_ENOMEM, "out of memory");
    j->process = getpid();
    j->stop_fd = -1;
    journal_turns_init(&j->turns);
    config.disk = &j->disk;
    config.arg = j;
    journal_init(&j->journal, &config);
    rc = journal_start(j, *options, store->journal, &e);
    if (rc != TX_OK) {
        journal_free(j);
        return err_set(error, rc, "%s", e.msg);
    }
    *out = j;
    return TX_OK;
}

void tx_journal_close(tx_journal *j)
{
    if (j == NULL || j->process != getpid())
        return;
    if (journal_turns_is_mine(&j->turns)) {
        j->log(j->log_arg,
               "level=error event=journal error=\"a callback must not close the journal, so it stays open\"");
        return;
    }
    eventfd_write(j->stop_fd, 1);
    pthread_join(j->thread, NULL);
    journal_free(j);
}

/* The service's own requests */

/* ◆ Holds the lock from before the join, so that no prepare or rollback overtakes the change. */
int tx_journal_add(tx_journal *j, const char *context, const char *statement, int n_values,
                   const char *const *values, struct tx_error *error)
{
    char branch[TX_BRANCH_SIZE];
    const struct tx_change change = {
        .branch = branch, .statement = statement, .values = values, .n_values = n_values};
    int rc;

    if (j == NULL || statement == NULL || n_values < 0 || (n_values > 0 && values == NULL))
        return err_set(error, TX_EINVAL, "a change needs an open journal, a statement and n_values values");
    if (journal_enter(j, error) != TX_OK)
        return TX_EINVAL;
    rc = tx_participant_join(j->participant, context, branch, error);
    if (rc == TX_OK)
        rc = journal_add(&j->journal, &change, error);
    journal_unlock(j);
    return rc;
}

int tx_journal_access(tx_journal *j, int (*use)(void *arg, struct tx_error *error), void *arg,
                      struct tx_error *error)
{
    struct tx_error e = {0};
    int rc;

    if (j == NULL || use == NULL)
        return err_set(error, TX_EINVAL, "the journal and the function must not be NULL");
    if (journal_enter(j, error) != TX_OK)
        return TX_EINVAL;
    rc = j->journal.is_unconfirmed ? err_set(&e, TX_EBUSY, "%s", j->journal.apply_error.msg) : use(arg, &e);
    journal_unlock(j);
    return rc == 0 ? TX_OK : err_set(error, rc, "%s", journal_reason(&e, "the function", rc));
}
