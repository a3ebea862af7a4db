/* connections: see connections.h.
 *
 * The kernel gives out the lowest descriptor that is free. So a connection whose number is above the bound is
 * one too many, and everything above stays for files. It is closed before nanomsg sees it; ECONNABORTED says to
 * nanomsg (and by accept(2) to anybody) that the connection was gone already, and that the next one may come.
 *
 * It will come: nanomsg's callers dial again. To have room for it then, those are ended that were taken and
 * have said nothing: by shutdown(), which nanomsg sees as any other end of a connection. Whoever is ended
 * unjustly dials again, too.
 */
#include "libtx/shared/daemon/connections.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "libtx/shared/daemon/silence.h"
#include "libtx/shared/log/log.h"

enum {
    WATCH_MS = 1000,
    FILES_MIN = 256, /* nanomsg gives up with less than its own */
    FILES_OWN = 128, /* descriptors for the daemon's own files, databases and peers */
    GREETING = 8,    /* bytes that a caller of nanomsg's begins with; then comes his handshake */
    ROOM_MS = 500,   /* between two looks for silent ones, as each looks at all */
    /* Silence that costs a place which somebody else wants: of who has said no more than that greeting, and of
     * whoever it is. Agents, nodes, and callers with a session speak more often. */
    STRANGER_MS = 2000,
    SILENT_MS = 60000,
};

static atomic_int bound;               /* of descriptors; 0: none yet */
static _Atomic ino_t *taken;           /* by descriptor, so many: the connection taken last under it; 0: none */
static atomic_uint_fast64_t refused;   /* since the start */
static atomic_uint_fast64_t ended;     /* since that was logged */
static atomic_uint_fast64_t looked_ms; /* when somebody was looked for who may be ended */
static uv_timer_t watch;
static bool watching;

int connections_limit(unsigned max, struct tx_error *e)
{
    struct rlimit files;

    if (getrlimit(RLIMIT_NOFILE, &files) != 0)
        return err_set(e, TX_EIO, "limit of open files: %s", strerror(errno));
    if (files.rlim_max < FILES_MIN)
        return err_set(e, TX_EIO,
                       "limit of open files: %lu are too few, for each connection is one; allow %d at least "
                       "(ulimit -n, LimitNOFILE)",
                       (unsigned long)files.rlim_max, FILES_MIN);
    files.rlim_cur = files.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &files) != 0)
        return err_set(e, TX_EIO, "limit of open files: cannot raise it to %lu: %s",
                       (unsigned long)files.rlim_max, strerror(errno));
    if (files.rlim_max - FILES_OWN < max)
        max = (unsigned)files.rlim_max - FILES_OWN;
    taken = calloc(max + FILES_OWN / 2, sizeof *taken);
    if (taken == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    bound = (int)max + FILES_OWN / 2;
    return TX_OK;
}

static void on_watch(uv_timer_t *timer)
{
    static uint_fast64_t told;
    uint_fast64_t now = refused;

    (void)timer;
    if (now > told)
        log_line(LOG_WARN, "connections",
                 "refused=%" PRIuFAST64 " ended=%" PRIuFAST64
                 " text=\"as many are open as max_connections, or the limit of open files, "
                 "allows; silent ones make room\"",
                 now - told, atomic_exchange(&ended, 0));
    told = now;
}

void connections_watch(uv_loop_t *loop)
{
    uv_timer_init(loop, &watch);
    uv_timer_start(&watch, on_watch, WATCH_MS, WATCH_MS);
    uv_unref((uv_handle_t *)&watch);
    watching = true;
}

void connections_unwatch(void)
{
    if (watching)
        uv_close((uv_handle_t *)&watch, NULL);
    watching = false;
}

/* Room */

static ino_t socket_number(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 ? st.st_ino : 0;
}

/* None on a socket file, of whose silence nothing is known: they are this machine's own. */
static bool may_be_ended(int fd)
{
    struct silence s;

    return taken[fd] != 0 && taken[fd] == socket_number(fd) && silence_of(fd, &s) &&
           s.ms >= (s.bytes > GREETING ? SILENT_MS : STRANGER_MS);
}

static void make_room(void)
{
    uint_fast64_t now = uv_hrtime() / 1000000, before = looked_ms;

    if (now - before < ROOM_MS || !atomic_compare_exchange_strong(&looked_ms, &before, now))
        return;
    for (int fd = 0; fd < bound; fd++) {
        if (may_be_ended(fd) && shutdown(fd, SHUT_RDWR) == 0)
            ended++;
    }
}

__attribute__((visibility("default"))) int accept4(int listener, struct sockaddr *address, socklen_t *size,
                                                   int flags)
{
    int fd = (int)syscall(SYS_accept4, listener, address, size, flags);

    if (fd < 0 || bound == 0)
        return fd;
    if (fd < bound) {
        taken[fd] = socket_number(fd);
        return fd;
    }
    close(fd);
    refused++;
    make_room();
    errno = ECONNABORTED;
    return -1;
}
