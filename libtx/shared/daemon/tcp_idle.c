/* tcp_idle: reads a connection's idle time from the kernel's TCP_INFO. */
#include "libtx/shared/daemon/tcp_idle.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

bool silence_of(int fd, struct silence *out)
{
    struct tcp_info i;
    socklen_t size = sizeof i;

    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &i, &size) != 0)
        return false;
    *out = (struct silence){.ms = i.tcpi_last_data_recv, .bytes = i.tcpi_bytes_received};
    return true;
}
