/* directory: claims and removes the directory of a run, finds it from another terminal, and picks ports. */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "coordinator/txadmin/dev/dev.h"

#define LOCK_FILE "dev.lock"

/* A run locks these bytes of LOCK_FILE. Unlike files, locks disappear when it is killed. */
enum lock_byte { BYTE_RUNNING, BYTE_READY };
/* The ports differ from the defaults, which a real node on this machine may need. */
enum { FIRST_PORT = 7601, LAST_PORT = 7999 };

static int name_directory(struct dev *d, struct tx_error *e)
{
    const char *given = getenv("TMPDIR"), *parent = given != NULL && *given != '\0' ? given : "/tmp";
    char path[PATH_MAX];

    if (realpath(parent, path) == NULL)
        return err_set(e, TX_EINVAL, "cannot use %s: %s. Set TMPDIR to a directory", parent, strerror(errno));
    if (snprintf(d->directory, sizeof d->directory, "%s/" TXADMIN_DEV_PREFIX "%u", path, geteuid()) >=
            (int)sizeof d->directory ||
        strchr(path, '\\') != NULL)
        return err_set(e, TX_EINVAL, "TMPDIR is too long, or contains a backslash. Choose another directory");
    return setup_check_text("TMPDIR", path, e);
}

/* Opens a file only if the directory is the user's alone. Anybody can create that name in /tmp, and the user's
 * shell evaluates a file in it. TX_ENOTFOUND: the directory or the file does not exist. */
static int open_own_file(const struct dev *d, const char *name, int flags, int *out, struct tx_error *e)
{
    int directory = open(d->directory, O_PATH | O_NOFOLLOW | O_CLOEXEC), rc = TX_OK;
    struct stat st;

    *out = -1;
    if (directory >= 0 && (fstat(directory, &st) != 0 || !S_ISDIR(st.st_mode) || st.st_uid != geteuid() ||
                           (st.st_mode & 022) != 0))
        rc =
            err_set(e, TX_EREFUSED,
                    "%s is not a directory that only you can write to. Remove it, or set TMPDIR", d->directory);
    else if (directory < 0 || (*out = openat(directory, name, flags | O_CLOEXEC, 0600)) < 0)
        rc = err_set(e, errno == ENOENT ? TX_ENOTFOUND : TX_EIO, "cannot open %s/%s: %s", d->directory, name,
                     strerror(errno));
    if (directory >= 0)
        close(directory);
    return rc;
}

static bool set_lock(int fd, enum lock_byte byte, short type)
{
    return fcntl(fd, F_SETLK, &(struct flock){.l_type = type, .l_start = byte, .l_len = 1}) == 0;
}

static bool is_locked(int fd, enum lock_byte byte)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = byte, .l_len = 1};

    return fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

int dev_lock_directory(struct dev *d, struct tx_error *e)
{
    struct stat st;

    if (name_directory(d, e) != TX_OK)
        return e->code;
    if (mkdir(d->directory, 0700) != 0 && errno != EEXIST)
        return err_set(e, TX_EIO, "cannot create %s: %s. Set TMPDIR to another directory", d->directory,
                       strerror(errno));
    if (open_own_file(d, LOCK_FILE, O_RDWR | O_CREAT, &d->lock_file, e) != TX_OK)
        return e->code;
    /* Check that the locked file still has a name, because a run that was just ending may have removed it. */
    if (set_lock(d->lock_file, BYTE_RUNNING, F_WRLCK) && fstat(d->lock_file, &st) == 0 && st.st_nlink > 0)
        return TX_OK;
    return err_set(
        e, TX_EBUSY,
        "txadmin dev already runs in %s. Use it with txadmin dev --env, or give a second one another "
        "TMPDIR",
        d->directory);
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    (void)type;
    return at->level == 0 || (at->level == 1 && strcmp(path + at->base, LOCK_FILE) == 0) ? 0 : remove(path);
}

int dev_empty_directory(const struct dev *d, struct tx_error *e)
{
    char path[PATH_MAX];

    unlink(setup_path(&d->setup, DEV_IN_USE, path)); /* first, so that no later run starts half a node */
    dev_remove_scratch(d);
    if (nftw(d->directory, remove_entry, 16, FTW_DEPTH | FTW_PHYS) != 0)
        return err_set(e, TX_EIO, "cannot empty %s: %s. Remove it", d->directory, strerror(errno));
    return TX_OK;
}

int dev_remove_directory(const struct dev *d, struct tx_error *e)
{
    char path[PATH_MAX];

    if (dev_empty_directory(d, e) != TX_OK)
        return e->code;
    snprintf(path, sizeof path, "%s/" LOCK_FILE, d->directory);
    unlink(path);
    rmdir(d->directory); /* fails if the next run has begun */
    return TX_OK;
}

void dev_set_ready(const struct dev *d, bool is_ready)
{
    set_lock(d->lock_file, BYTE_READY, is_ready ? F_WRLCK : F_UNLCK);
}

/* TX_ENOTFOUND: there is no run; TX_EBUSY: it is starting or stopping. */
static int check_ready(const struct dev *d, struct tx_error *e)
{
    int fd, rc = open_own_file(d, LOCK_FILE, O_RDONLY, &fd, e);

    if (rc != TX_OK)
        return rc;
    if (!is_locked(fd, BYTE_READY))
        rc = is_locked(fd, BYTE_RUNNING) ? TX_EBUSY : TX_ENOTFOUND;
    close(fd);
    return rc;
}

/* Does not count the time in which a run is starting, because that run has timeouts of its own. */
static int await_ready(const struct dev *d, unsigned timeout_ms, struct tx_error *e)
{
    for (unsigned absent_ms = 0; absent_ms < timeout_ms; poll(NULL, 0, DEV_POLL_MS)) {
        int rc = check_ready(d, e);

        if (rc != TX_ENOTFOUND && rc != TX_EBUSY)
            return rc;
        if (rc == TX_ENOTFOUND && (absent_ms += DEV_POLL_MS) == 1000)
            fprintf(stderr, "Waiting for txadmin dev to start\n");
    }
    return err_set(
        e, TX_ENOTFOUND,
        "txadmin dev does not run in %s. Start it in another terminal, with the same user and TMPDIR",
        d->directory);
}

/* The caller's shell may have settings for another group. */
static void print_tls_reset(void)
{
    static const char *const variables[] = {DEV_TLS_VARIABLES};

    for (size_t i = 0; i < sizeof variables / sizeof *variables; i++) {
        if (getenv(variables[i]) != NULL)
            printf("export %s=\n", variables[i]);
    }
}

int dev_print_environment(struct dev *d, unsigned timeout_ms, struct tx_error *e)
{
    char text[BUFSIZ];
    int fd;

    if (name_directory(d, e) != TX_OK || await_ready(d, timeout_ms, e) != TX_OK ||
        open_own_file(d, DEV_ENVIRONMENT, O_RDONLY, &fd, e) != TX_OK)
        return e->code;
    print_tls_reset();
    for (ssize_t n; (n = read(fd, text, sizeof text)) > 0;)
        fwrite(text, 1, (size_t)n, stdout);
    close(fd);
    return TX_OK;
}

/* Returns a socket with this address, or -1. */
static int bind_socket(const struct sockaddr *address, socklen_t length)
{
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return -1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(fd, address, length) == 0)
        return fd;
    close(fd);
    return -1;
}

/* Marks the port as taken with an abstract socket that stays open, because the server binds it only later. */
int dev_reserve_port(unsigned *out, struct tx_error *e)
{
    for (*out = FIRST_PORT; *out <= LAST_PORT; ++*out) {
        const struct sockaddr_in port = {
            .sin_family = AF_INET, .sin_port = htons((uint16_t)*out), .sin_addr = {htonl(INADDR_LOOPBACK)}};
        struct sockaddr_un mark = {.sun_family = AF_UNIX};
        int fd = bind_socket((const struct sockaddr *)&port, sizeof port);

        if (fd < 0)
            continue;
        close(fd);
        snprintf(mark.sun_path + 1, sizeof mark.sun_path - 1, "assent-dev-%u", *out);
        if (bind_socket((const struct sockaddr *)&mark, sizeof mark) >= 0)
            return TX_OK;
    }
    return err_set(e, TX_EBUSY, "no port from %d to %d is free on 127.0.0.1: %s", FIRST_PORT, LAST_PORT,
                   strerror(errno));
}
