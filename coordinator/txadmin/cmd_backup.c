/* cmd_backup: saves the group's ledger to a file, or writes it to standard output. It refuses a backup that is
 * worse than the one whose place it would take. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "coordinator/ledger/backup.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"
#include "coordinator/txadmin/save.h"
#include "libtx/client/servers.h"
#include "libtx/shared/util/json.h"

struct backup_job {
    const struct arguments *arguments;
    const char *path; /* NULL: standard output */
    struct ledger_fetch fetch;
    cJSON *description;        /* the coordinator's first answer */
    const char *previous_name; /* NULL without --previous */
    struct backup previous;
    char kept_path[PATH_MAX]; /* the new name of a replaced backup from before a restore; "": none */
};

/* Earlier backups */

static int load_previous(struct backup_job *job, struct tx_error *e)
{
    job->previous_name = job->arguments->previous;
    if (job->previous_name == NULL)
        return TX_OK;
    if (strcmp(job->previous_name, "-") != 0)
        return backup_load(&job->previous, job->previous_name, e);
    job->previous_name = "standard input";
    if (backup_read(&job->previous, stdin, job->previous_name, e) == TX_OK)
        return TX_OK;
    if (job->previous.file.len == 0)
        return err_set(e, TX_EINVAL, "--previous: standard input is empty. Use -i with kubectl or docker");
    return e->code;
}

static int check_successor(const struct backup *old, const char *name, const struct saved_bytes *bytes,
                           bool *is_new_log, struct tx_error *e)
{
    struct backup fresh;
    int rc = backup_decode(&fresh, bytes->data, bytes->size, "the new backup", e);

    if (rc == TX_OK)
        rc = backup_check_successor(old, &fresh, is_new_log, e);
    backup_release(&fresh);
    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", name);
}

static int check_previous(const struct backup_job *job, const struct saved_bytes *bytes, struct tx_error *e)
{
    const cJSON *salvage = json_member(job->description, "salvage");
    bool is_new_log = false;
    int rc = check_successor(&job->previous, job->previous_name, bytes, &is_new_log, e);

    /* The caller replaces the file, so keep_old_backup() cannot copy it. */
    if (is_new_log && job->path == NULL && !job->arguments->salvage)
        return err_set(e, TX_EREFUSED,
                       "%s: this backup is from before a restore, and may have decisions that the group lacks. "
                       "Keep it under another name, and take one backup without --previous",
                       job->previous_name);
    if (rc != TX_OK || !job->arguments->salvage || is_new_log)
        return rc;
    rc = backup_check_salvage(&job->previous, number_of(salvage, "confirmed_index"), e);
    return rc == TX_OK ? rc : err_wrap(e, rc, "%s", job->previous_name);
}

static enum exit_status write_copy(void *backup, FILE *f)
{
    const struct backup *b = backup;

    fwrite(b->file.data, 1, b->file.len, f);
    return EXIT_DONE;
}

/* The group may have been restored from an older backup than this one, which then has decisions that no later
 * backup has. */
static int keep_old_backup(struct backup_job *job, struct backup *old, struct tx_error *e)
{
    for (unsigned n = 1; n == 1 || access(job->kept_path, F_OK) == 0; n++) {
        if (snprintf(job->kept_path, PATH_MAX, "%s.before-restore-%u", job->path, n) >= PATH_MAX)
            return err_set(e, TX_EINVAL, "the file's path is too long");
    }
    if (save_file(job->kept_path, write_copy, old) == EXIT_DONE)
        return TX_OK;
    return err_set(e, TX_EIO, "%s is from before a restore, and cannot be copied. Move it away", job->path);
}

/* A damaged file may be replaced. One that this program cannot read may be a good backup. */
static int prepare_replacement(struct backup_job *job, const struct saved_bytes *bytes, struct tx_error *e)
{
    bool is_new_log = false;
    struct backup old;
    int rc;

    if (job->path == NULL || (access(job->path, F_OK) < 0 && errno == ENOENT))
        return TX_OK;
    rc = backup_load(&old, job->path, e);
    if (rc == TX_ECORRUPT)
        rc = TX_OK;
    else if (rc != TX_OK)
        err_wrap(e, rc, "cannot check whether the file has a newer backup");
    else if (job->arguments->salvage)
        rc = err_set(e, TX_EREFUSED,
                     "--salvage never replaces a backup. Name a new file, and add --previous %s", job->path);
    else
        rc = check_successor(&old, job->path, bytes, &is_new_log, e);
    if (rc == TX_OK && is_new_log)
        rc = keep_old_backup(job, &old, e);
    backup_release(&old);
    return rc;
}

/* Fetching */

/* Before 0.4.0 every node answers, and only warns if it has no leader or is far behind. */
static enum exit_status begin_fetch(struct backup_job *job)
{
    const struct arguments *a = job->arguments;
    enum exit_status status;
    struct tx_error e;

    cJSON_Delete(job->description);
    status = request_ask(a, request_question(job->fetch.command), &job->description);
    if (status == EXIT_SILENCE && !a->salvage)
        complain("no backup was made. If a majority is lost for good, use --salvage on a node that is left");
    if (status != EXIT_DONE)
        return status;
    if (*json_text(job->description, "warning") != '\0') {
        err_set(&e, TX_EREFUSED, "%s. If a majority is lost for good, upgrade this node and use --salvage",
                json_text(job->description, "warning"));
        return request_report_error(a, EXIT_REFUSED, &e);
    }
    job->fetch.answer = cJSON_Duplicate(job->description, true);
    return EXIT_DONE;
}

static enum exit_status check_backup(struct backup_job *job, const struct saved_bytes *bytes)
{
    struct tx_error e;
    int rc = TX_OK;

    if (job->previous_name != NULL)
        rc = check_previous(job, bytes, &e);
    if (rc == TX_OK)
        rc = prepare_replacement(job, bytes, &e);
    return rc == TX_OK ? EXIT_DONE : request_report_error(job->arguments, EXIT_REFUSED, &e);
}

static enum exit_status write_backup(void *arg, FILE *f)
{
    struct backup_job *job = arg;
    struct saved_bytes bytes = {0};
    enum exit_status status = begin_fetch(job);

    if (status == EXIT_DONE)
        status = save_to_memory(&bytes, save_ledger, &job->fetch);
    if (status == EXIT_DONE)
        status = check_backup(job, &bytes);
    if (status == EXIT_DONE)
        fwrite(bytes.data, 1, bytes.size, f);
    free(bytes.data);
    return status;
}

static enum exit_status attempt_backup(struct backup_job *job)
{
    job->fetch.is_dropped = false;
    return job->path == NULL ? save_to_output(write_backup, job) : save_file(job->path, write_backup, job);
}

/* Printing */

static void print_salvage(FILE *f, const cJSON *salvage, uint64_t index)
{
    const cJSON *d, *listed = json_member(salvage, "unconfirmed");
    uint64_t total = number_of(salvage, "unconfirmed_total"), n = (uint64_t)cJSON_GetArraySize(listed);

    if (number_of(salvage, "confirmed_index") < index)
        fprintf(f,
                "Entries after index %" PRIu64
                " may not have been committed. The backup has only their changes of keys and resources.\n",
                number_of(salvage, "confirmed_index"));
    if (total > 0)
        fprintf(f, "It leaves out %s. Keep this list for txadmin resolve:\n",
                count_text(total, "unconfirmed decision"));
    cJSON_ArrayForEach(d, listed)
    {
        fprintf(f, "  %s %s\n", json_text(d, "id"), json_text(d, "decision"));
    }
    if (total > n)
        fprintf(f, "  and %" PRIu64 " more\n", total - n);
}

static void print_json(struct backup_job *job)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddTrueToObject(o, "ok");
    cJSON_AddStringToObject(o, "file", job->path);
    json_add_number(o, "index", number_of(job->description, "index"));
    cJSON_AddNullToObject(o, "warning"); /* scripts for earlier releases read it */
    if (*job->kept_path != '\0')
        cJSON_AddStringToObject(o, "kept", job->kept_path);
    if (job->arguments->salvage)
        cJSON_AddItemToObject(o, "salvage", cJSON_DetachItemFromObject(job->description, "salvage"));
    (void)request_print_answer(o);
}

static void print_text(const struct backup_job *job)
{
    uint64_t index = number_of(job->description, "index");

    if (job->path == NULL)
        complain("the backup is the ledger as of log index %" PRIu64, index);
    else
        printf("%s is the ledger as of log index %" PRIu64 ".\n", job->path, index);
    if (*job->kept_path != '\0')
        printf("The backup from before the restore is now %s.\n", job->kept_path);
    if (job->arguments->salvage)
        print_salvage(job->path != NULL ? stdout : stderr, json_member(job->description, "salvage"), index);
}

static enum exit_status run_job(struct backup_job *job)
{
    const struct arguments *a = job->arguments;
    enum exit_status status;
    struct tx_error e;

    if (load_previous(job, &e) != TX_OK)
        return request_report_error(a, EXIT_USAGE, &e);
    job->fetch = (struct ledger_fetch){.arguments = a,
                                       .command = a->salvage ? "salvage" : "backup",
                                       .deadline_ms = clock_now_ms() + a->timeout_ms};
    do {
        status = attempt_backup(job);
    } while (job->fetch.is_dropped);
    if (status == EXIT_DONE && a->json)
        print_json(job);
    else if (status == EXIT_DONE)
        print_text(job);
    return status;
}

enum exit_status cmd_backup(const struct arguments *a)
{
    struct backup_job job = {.arguments = a, .path = strcmp(a->operands[0], "-") != 0 ? a->operands[0] : NULL};
    enum exit_status status;

    if (job.path == NULL && !save_may_use_output(a, "a backup"))
        return EXIT_USAGE;
    status = run_job(&job);
    cJSON_Delete(job.description);
    cJSON_Delete(job.fetch.answer);
    backup_release(&job.previous);
    return status;
}
