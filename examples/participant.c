/* participant: keeps notes, a file for each transaction. A file's directory is the state of its branch. */
#include <errno.h>
#include <error.h>
#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <libtx_participant.h>

static int active, prepared, committed; /* the directories */
static tx_participant *p;

/* Exits after an error: only the next start can tell what is on the disk. */
static int must(int result, const char *what)
{
    if (result < 0)
        error(1, errno, "%s", what);
    return result;
}

static int has(int directory, const char *branch)
{
    return faccessat(directory, branch, F_OK, 0) == 0 || must(errno == ENOENT ? 0 : -1, branch);
}

/* Syncs even if the file has moved before, because a crash may have interrupted that call. */
static int move(int from, int to, const char *branch)
{
    if (has(from, branch))
        must(renameat(from, branch, to, branch), "rename");
    must(fsync(to) ? -1 : fsync(from), "fsync");
    return has(to, branch);
}

static int exec(void *arg, const char *branch, const char *note, int n, const char *const *values, char *result,
                size_t size)
{
    if (has(prepared, branch) || has(committed, branch))
        return tx_participant_fail(p, TX_ESTATEMENT, "duplicate request");
    int file = must(openat(active, branch, O_WRONLY | O_CREAT | O_APPEND, 0600), branch);
    must(dprintf(file, "%s\n", note) < 0 || fsync(file) < 0 ? -1 : close(file), branch);
    return TX_OK;
}

static int prepare(void *arg, const char *branch)
{
    return move(active, prepared, branch) || has(committed, branch) ? TX_OK : TX_EROLLBACK;
}

static int commit(void *arg, const char *branch)
{
    return move(prepared, committed, branch) ? TX_OK : TX_ENOTFOUND;
}

static int rollback(void *arg, const char *branch)
{
    if (move(prepared, active, branch))
        must(unlinkat(active, branch, 0), branch);
    return has(committed, branch) ? TX_EHEURISTIC : TX_OK;
}

static int list_in_doubt(void *arg, void (*found)(void *list, const char *branch, uint64_t age_ms), void *list)
{
    glob_t files;
    int rc = glob("prepared/*", GLOB_ERR, NULL, &files);

    for (size_t i = 0; rc == 0 && i < files.gl_pathc; i++)
        found(list, basename(files.gl_pathv[i]), 0);
    globfree(&files);
    return rc == 0 || rc == GLOB_NOMATCH ? TX_OK : TX_EIO;
}

static int open_directory(const char *name)
{
    mkdir(name, 0700);
    return must(open(name, O_RDONLY | O_DIRECTORY), name);
}

static void print(void *arg, const char *line)
{
    error(0, 0, "%s", line);
}

int main(int argc, char **argv)
{
    struct tx_participant_options options = {.resource = "notes", .listen = argv[1], .log = print};
    struct tx_participant_callbacks callbacks = {NULL, prepare, commit, rollback, list_in_doubt, exec};
    struct tx_error e;
    glob_t unprepared;

    if (argc != 2)
        error(2, 0, "usage: participant tcp://HOST:PORT");
    active = open_directory("active");
    prepared = open_directory("prepared");
    committed = open_directory("committed");
    must(flock(prepared, LOCK_EX | LOCK_NB), "another participant runs here");
    if (glob("active/*", 0, NULL, &unprepared) == 0) /* a restart ends these branches */
        for (size_t i = 0; i < unprepared.gl_pathc; i++)
            must(unlink(unprepared.gl_pathv[i]), "active");
    globfree(&unprepared);
    must(fsync(open_directory(".")) || fsync(committed) ? -1 : fsync(prepared), "fsync");
    if (tx_participant_open(&p, &options, &callbacks, &e) != TX_OK || tx_participant_start(p, &e) != TX_OK)
        error(1, 0, "%s", e.msg);
    pause();
}
