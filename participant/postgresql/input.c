/* input: limits how much libpq reads at a time; see input.h.
 *
 * Within a long message, PQconsumeInput() reads until the socket is empty. If the server is faster than the
 * agent, one call reads a whole row of up to 1 GB, and blocks the event loop for seconds. libpq has no setting
 * or hook for this. But it reads only with recv(), also below TLS, so this file replaces that function. */
#undef _FORTIFY_SOURCE /* it would define recv() too */

#include "participant/postgresql/input.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/socket.h>

static _Thread_local int limited_fd = -1;
static _Thread_local size_t left_bytes;

__attribute__((visibility("default"))) ssize_t recv(int fd, void *buf, size_t n, int flags)
{
    ssize_t got;

    if (fd < 0 || fd != limited_fd)
        return recvfrom(fd, buf, n, flags, NULL, NULL);
    if (left_bytes == 0) {
        errno = EAGAIN;
        return -1;
    }
    got = recvfrom(fd, buf, MIN(n, left_bytes), flags, NULL, NULL);
    if (got > 0)
        left_bytes -= (size_t)got;
    return got;
}

static bool input_consume(PGconn *pg, size_t limit_bytes)
{
    bool ok;

    limited_fd = PQsocket(pg);
    left_bytes = limit_bytes;
    ok = PQconsumeInput(pg) == 1;
    limited_fd = -1;
    return ok;
}

bool pg_input_consume(PGconn *pg, uint64_t *total_bytes)
{
    bool ok = input_consume(pg, PG_INPUT_MAX_BYTES);

    *total_bytes += PG_INPUT_MAX_BYTES - left_bytes;
    return ok;
}

/* One call is enough: libpq makes room for 8 kB before each read, and a record has at most 16 kB. */
bool pg_input_consume_decrypted(PGconn *pg)
{
    return input_consume(pg, 0);
}
