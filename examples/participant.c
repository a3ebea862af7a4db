/* participant: keeps notes, in a file for each transaction. withdraw.c calls it, and docs/guide/participant.md
 * explains the callbacks.
 *
 *   cc -o participant participant.c $(pkg-config --cflags --libs libtx)
 *   participant tcp://HOST:PORT
 *
 * A file has its branch's name, and its directory is the branch's state: active, prepared or committed. So one
 * rename changes the state atomically. The program runs until SIGINT or SIGTERM.
 */
#include <errno.h>
#include <error.h>
#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <libtx_participant.h>

enum { EXIT_USAGE = 2 };

struct notes {
    int active, prepared, committed; /* the directories' descriptors */
    tx_participant *participant;
};

/* Files. These functions exit after an error, because only the next start can tell what is on the disk. */

static void sync_or_exit(int fd)
{
    if (fsync(fd) != 0)
        error(EXIT_FAILURE, errno, "fsync");
}

static bool has_file(int directory, const char *name)
{
    if (faccessat(directory, name, F_OK, 0) == 0)
        return true;
    if (errno != ENOENT)
        error(EXIT_FAILURE, errno, "%s", name);
    return false;
}

static void append_line(int directory, const char *name, const char *line)
{
    int file = openat(directory, name, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

    if (file < 0)
        error(EXIT_FAILURE, errno, "%s", name);
    if (dprintf(file, "%s\n", line) < 0)
        error(EXIT_FAILURE, errno, "%s", name);
    sync_or_exit(file);
    if (close(file) != 0)
        error(EXIT_FAILURE, errno, "%s", name);
}

static void remove_file(int directory, const char *name)
{
    if (unlinkat(directory, name, 0) != 0)
        error(EXIT_FAILURE, errno, "%s", name);
}

/* Moves the file if it is in `from`. Syncs in any case, because a crash may have interrupted an earlier move.
 */
static void move_file(int from, int to, const char *name)
{
    if (has_file(from, name)) {
        if (renameat(from, name, to, name) != 0)
            error(EXIT_FAILURE, errno, "rename");
    }
    sync_or_exit(to);
    sync_or_exit(from);
}

/* The callbacks. libtx makes one at a time, and may repeat each. */

/* Adds the statement of a txn_exec() to its branch's file, as a note. */
static int exec(void *arg, const char *branch, const char *note, int n_values, const char *const *values,
                char *result, size_t size)
{
    const struct notes *notes = arg;

    (void)n_values;
    (void)values;
    if (has_file(notes->prepared, branch) || has_file(notes->committed, branch))
        return tx_participant_fail(notes->participant, TX_ESTATEMENT, "duplicate request");
    append_line(notes->active, branch, note);
    if (size > 0)
        result[0] = '\0'; /* a note has no answer */
    return TX_OK;
}

static int prepare(void *arg, const char *branch)
{
    const struct notes *notes = arg;

    move_file(notes->active, notes->prepared, branch);
    if (has_file(notes->prepared, branch) || has_file(notes->committed, branch))
        return TX_OK;
    return TX_EROLLBACK; /* a restart has dropped the branch */
}

static int commit(void *arg, const char *branch)
{
    const struct notes *notes = arg;

    move_file(notes->prepared, notes->committed, branch);
    if (!has_file(notes->committed, branch))
        return TX_ENOTFOUND;
    return TX_OK;
}

static int rollback(void *arg, const char *branch)
{
    const struct notes *notes = arg;

    /* The move is the durable step, because a start removes every active file. */
    move_file(notes->prepared, notes->active, branch);
    if (has_file(notes->active, branch))
        remove_file(notes->active, branch);
    if (has_file(notes->committed, branch))
        return TX_EHEURISTIC;
    return TX_OK;
}

static int list_in_doubt(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    glob_t files;
    int rc = glob("prepared/*", GLOB_ERR, NULL, &files);

    (void)arg;
    for (size_t i = 0; rc == 0 && i < files.gl_pathc; i++)
        found(list, basename(files.gl_pathv[i]), 0);
    globfree(&files);
    if (rc != 0 && rc != GLOB_NOMATCH)
        return TX_EIO;
    return TX_OK;
}

/* The service */

/* Creates the directory if it is missing. */
static int open_directory(const char *name)
{
    int directory;

    if (mkdir(name, 0700) != 0 && errno != EEXIST)
        error(EXIT_FAILURE, errno, "%s", name);
    directory = open(name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0)
        error(EXIT_FAILURE, errno, "%s", name);
    return directory;
}

/* Removes the branches that the last process had not prepared. Their transactions roll back. */
static void drop_active_branches(void)
{
    glob_t files;
    int rc = glob("active/*", GLOB_ERR, NULL, &files);

    if (rc != 0 && rc != GLOB_NOMATCH)
        error(EXIT_FAILURE, 0, "cannot list the directory active");
    for (size_t i = 0; rc == 0 && i < files.gl_pathc; i++)
        remove_file(AT_FDCWD, files.gl_pathv[i]);
    globfree(&files);
}

static void open_store(struct notes *notes)
{
    int parent = open_directory(".");

    notes->active = open_directory("active");
    notes->prepared = open_directory("prepared");
    notes->committed = open_directory("committed");
    if (flock(notes->prepared, LOCK_EX | LOCK_NB) != 0)
        error(EXIT_FAILURE, errno, "another participant runs here");
    drop_active_branches();

    /* Sync the new directories, and any move that the last process left unsynced, before libtx relies on it. */
    sync_or_exit(parent);
    sync_or_exit(notes->committed);
    sync_or_exit(notes->prepared);
    close(parent);
}

static void close_store(const struct notes *notes)
{
    close(notes->active);
    close(notes->prepared);
    close(notes->committed);
}

static void print_log(void *arg, const char *line)
{
    (void)arg;
    error(0, 0, "%s", line);
}

/* Serves the resource "notes" on libtx's own thread. */
static void start_participant(struct notes *notes, const char *address)
{
    const struct tx_participant_options options = {.resource = "notes", .listen = address, .log = print_log};
    const struct tx_participant_callbacks callbacks = {
        .arg = notes,
        .exec = exec,
        .prepare = prepare,
        .commit = commit,
        .rollback = rollback,
        .list_in_doubt = list_in_doubt,
    };
    struct tx_error e;

    if (tx_participant_open(&notes->participant, &options, &callbacks, &e) != TX_OK)
        error(EXIT_FAILURE, 0, "%s", e.msg);
    if (tx_participant_start(notes->participant, &e) != TX_OK)
        error(EXIT_FAILURE, 0, "%s", e.msg);
}

int main(int argc, char **argv)
{
    struct notes notes;
    sigset_t stop;
    int received;

    if (argc != 2)
        error(EXIT_USAGE, 0, "usage: participant tcp://HOST:PORT");

    /* Block the signals first, so that an early one waits for sigwait(). */
    sigemptyset(&stop);
    sigaddset(&stop, SIGINT);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, NULL);

    open_store(&notes);
    start_participant(&notes, argv[1]);
    sigwait(&stop, &received);
    tx_participant_close(notes.participant); /* first, because it rolls back the active branches */
    close_store(&notes);
    return EXIT_SUCCESS;
}
