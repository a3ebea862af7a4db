/* daily_backup: a timer that starts the thread of a due backup, and collects its result. */
#include "coordinator/group/daily_backup.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "coordinator/ledger/backup_file.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/thread.h"

enum {
    TICK_MS = 200,
    /* After a backup, the next waits PAUSE_MS, and at least PAUSE_FACTOR times as long as the backup took. That
     * bounds the load while an operator adds many keys. */
    PAUSE_MS = 1000,
    PAUSE_FACTOR = 5,
    RETRY_LIMIT_MS = 60000, /* the pause after a failure doubles up to this */
    STUCK_MS = 60000,       /* a backup that runs this long is reported as failed until it ends */
    WAIT_LIMIT_MS = 300000, /* a backup that cannot begin for this long is reported as failed */
    STOP_WAIT_S = 1,
};

/* The thread owns a job until it is joined. */
struct backup_job {
    pthread_t thread;
    char directory[BACKUP_DIR_LIMIT + 1], date[BACKUP_DIR_DATE_SIZE];
    uint64_t group, index, began_ms;
    struct buf snapshot;
    int rc;
    struct tx_error error;
};

static void *write_job(void *arg)
{
    struct backup_job *job = arg;
    struct buf file;

    buf_init(&file);
    backup_write(
        &(struct backup){
            .group = job->group, .index = job->index, .ledger = job->snapshot.data, .len = job->snapshot.len},
        &file);
    if (job->snapshot.failed || file.failed)
        job->rc = err_set(&job->error, TX_ENOMEM, "out of memory");
    buf_release(&job->snapshot);
    if (job->rc == TX_OK)
        job->rc = backup_dir_store(job->directory, job->date, &file, &job->error);
    buf_release(&file);
    return NULL;
}

/* Results */

/* Logs only a new cause, because the attempts go on until the operator acts. */
static void report_failure(struct daily_backup *b, const char *cause)
{
    char error[sizeof b->report.error];

    snprintf(error, sizeof error, "%.*s: %s", GROUP_BACKUP_PATH_SHOWN, b->directory, cause);
    if (strcmp(error, b->report.error) == 0)
        return;
    log_line(LOG_WARN, "backup_failed", "directory=\"%s\" error=\"%s\"", b->directory, cause);
    strcpy(b->report.error, error);
    group_set_own_backup(b->group, &b->report);
}

static void clear_failure(struct daily_backup *b)
{
    if (*b->report.error == '\0')
        return;
    *b->report.error = '\0';
    group_set_own_backup(b->group, &b->report);
}

static void note_waiting(struct daily_backup *b, uint64_t now)
{
    if (b->overdue_ms == 0)
        b->overdue_ms = now + WAIT_LIMIT_MS;
    if (now >= b->overdue_ms)
        report_failure(b, "the node has not caught up with a leader for five minutes. Check txadmin node list");
}

static void plan_retry(struct daily_backup *b, uint64_t now, const char *cause)
{
    report_failure(b, cause);
    *b->date = '\0';
    b->retry_ms = b->retry_ms == 0 ? PAUSE_MS : MIN(2 * b->retry_ms, RETRY_LIMIT_MS);
    b->not_before_ms = now + b->retry_ms;
}

static void report_success(struct daily_backup *b, uint64_t now)
{
    log_line(LOG_INFO, "backup", "directory=\"%s\" index=%" PRIu64, b->directory, b->job->index);
    b->report = (struct group_backup){.is_on = true, .time_s = (uint64_t)time(NULL)};
    group_set_own_backup(b->group, &b->report);
    b->retry_ms = 0;
    b->not_before_ms = now + MIN(MAX(PAUSE_MS, PAUSE_FACTOR * (now - b->job->began_ms)), RETRY_LIMIT_MS);
}

static void collect_job(struct daily_backup *b, uint64_t now)
{
    if (pthread_tryjoin_np(b->job->thread, NULL) != 0) {
        if (now - b->job->began_ms >= STUCK_MS)
            report_failure(b, "the backup has not ended after a minute. Check the directory's disk or mount");
        return;
    }
    if (b->job->rc == TX_OK)
        report_success(b, now);
    else
        plan_retry(b, now, b->job->error.msg);
    free(b->job);
    b->job = NULL;
}

/* Starting a backup */

static void begin_job(struct daily_backup *b, uint64_t now, uint64_t index)
{
    const struct ledger *l = leader_ledger(b->leader);
    struct backup_job *job = calloc(1, sizeof *job);

    if (job == NULL) {
        plan_retry(b, now, "out of memory");
        return;
    }
    *job = (struct backup_job){.group = ledger_group(l), .index = index, .began_ms = now};
    strcpy(job->directory, b->directory);
    strcpy(job->date, b->date);
    buf_init(&job->snapshot);
    ledger_snapshot(l, &job->snapshot);
    if (thread_start(&job->thread, write_job, job) == 0) {
        b->job = job;
        return;
    }
    buf_release(&job->snapshot);
    free(job);
    plan_retry(b, now, "cannot start a thread. Raise the limit on tasks (TasksMax)");
}

/* A follower's own commit index cannot show that it lags, so it waits for the end of the leader's log. It keeps
 * that target, because under load the end moves on all the time. */
static bool has_caught_up(struct daily_backup *b, const struct replog_status *log)
{
    uint64_t leader_index;

    if (log->role == REPLOG_LEADER)
        return leader_is_active(b->leader) && leader_check_old_image(b->leader, NULL) == TX_OK;
    if (log->removed || log->is_behind || !group_find_stored_index(b->group, log->leader_id, &leader_index)) {
        b->target_term = 0;
        return false;
    }
    if (b->target_term != log->term) {
        b->target_term = log->term;
        b->target_index = leader_index;
    }
    return log->applied_index >= b->target_index;
}

static void format_today(char out[BACKUP_DIR_DATE_SIZE])
{
    const time_t now = time(NULL);
    struct tm tm;

    if (localtime_r(&now, &tm) == NULL || strftime(out, BACKUP_DIR_DATE_SIZE, "%F", &tm) == 0)
        strcpy(out, "9999-12-31");
}

static void on_tick(uv_timer_t *timer)
{
    struct daily_backup *b = timer->data;
    uint64_t now = uv_now(timer->loop);
    char today[BACKUP_DIR_DATE_SIZE];
    struct replog_status log;

    if (b->job != NULL) {
        collect_job(b, now);
        return;
    }
    format_today(today);
    if (now < b->not_before_ms || strcmp(today, b->date) == 0)
        return;
    replog_get_status(b->replog, &log);
    if (!has_caught_up(b, &log)) {
        note_waiting(b, now);
        return;
    }
    b->target_term = 0;
    b->overdue_ms = 0;
    /* Leave the files alone, because the restore may be a rehearsal, or from the wrong file. */
    if (ledger_awaits_confirmation(leader_ledger(b->leader))) {
        clear_failure(b);
        return;
    }
    strcpy(b->date, today);
    begin_job(b, now, log.applied_index);
}

void daily_backup_note_record(struct daily_backup *b, enum record_type type)
{
    switch (type) {
    case RECORD_ADD_KEY:
    case RECORD_REVOKE_KEY:
    case RECORD_GRANT_KEY:
    case RECORD_STATEMENT_GRANT:
    case RECORD_ADD_RESOURCE:
    case RECORD_DECLARE_RESOURCE:
    case RECORD_ALTER_RESOURCE:
    case RECORD_REMOVE_RESOURCE:
    case RECORD_OLD_IMAGE:
    case RECORD_CONFIRM_RESTORE:
        *b->date = '\0';
        break;
    default:
        break;
    }
}

int daily_backup_init(struct daily_backup *b, const char *directory, const char *data_dir, struct tx_error *e)
{
    const char *suffix = "";
    char resolved[PATH_MAX];

    if (directory == NULL)
        directory = getenv(DAILY_BACKUP_VARIABLE);
    if (directory == NULL || *directory == '\0') {
        directory = realpath(data_dir, resolved) != NULL ? resolved : data_dir;
        suffix = BACKUP_FILE_DIR_SUFFIX;
    }
    if (snprintf(b->directory, sizeof b->directory, "%s%s", directory, suffix) > BACKUP_DIR_LIMIT)
        return err_set(e, TX_EINVAL, "backup_dir: choose a path of at most %d bytes", BACKUP_DIR_LIMIT);
    return TX_OK;
}

void daily_backup_start(struct daily_backup *b, uv_loop_t *loop, struct group *group,
                        const struct replog *replog, const struct leader *leader)
{
    if (*b->directory == '\0')
        return;
    b->group = group;
    b->replog = replog;
    b->leader = leader;
    b->report.is_on = true;
    group_set_own_backup(group, &b->report);
    uv_timer_init(loop, &b->timer);
    b->timer.data = b;
    uv_timer_start(&b->timer, on_tick, 0, TICK_MS);
}

void daily_backup_stop(struct daily_backup *b)
{
    struct timespec limit;

    if (b->group == NULL)
        return;
    b->group = NULL;
    uv_close((uv_handle_t *)&b->timer, NULL);
    if (b->job == NULL)
        return;
    clock_gettime(CLOCK_REALTIME, &limit);
    limit.tv_sec += STOP_WAIT_S;
    if (pthread_timedjoin_np(b->job->thread, NULL, &limit) == 0)
        free(b->job);
    else
        pthread_detach(b->job->thread);
    b->job = NULL;
}
