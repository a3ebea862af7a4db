/* tcp_idle: how long a connection has received nothing. This is separate from conn_limit.c because it needs the
 * kernel's own header, the only one with the complete tcp_info, and that header conflicts with libuv's.
 */
#ifndef ASSENT_DAEMON_TCP_IDLE_H
#define ASSENT_DAEMON_TCP_IDLE_H

#include <stdbool.h>
#include <stdint.h>

struct silence {
    uint32_t ms;    /* time since the last received data, or since the connection began */
    uint64_t bytes; /* received in total */
};

/* Returns false if `fd` is not a TCP connection. */
bool silence_of(int fd, struct silence *out);

#endif
